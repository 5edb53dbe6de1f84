//! Snapshots, and the templates that can refer to them.

use serde_json::Value;

use super::client::{Client, PER_PAGE};
use super::wire;
use crate::io::cloud::{ApiRequest, Result, SnapshotListing};
use crate::model::cluster::{Image, PROTECT_TAG};

impl Client {
    pub(super) async fn list_snapshots(&self) -> Result<SnapshotListing> {
        let request =
            ApiRequest::get(&["snapshots"], "snapshot:read").with("resource_type", "droplet");
        let mut items = self.documents(&request, "snapshots", PER_PAGE).await?;
        // Volume snapshots have other ids, and no droplet can be created from them.
        items.retain(|item| item.get("resource_type").is_none_or(|kind| kind == "droplet"));
        let sizes: Vec<Option<f64>> =
            items.iter().map(|item| item["size_gigabytes"].as_f64()).collect();
        let protections: Vec<bool> = items.iter().map(may_be_protected).collect();
        let images: Vec<Image> = self.parse_all::<wire::Image, _>(&request, items)?;
        let sizes_gb =
            images.iter().zip(sizes).filter_map(|(image, size)| Some((image.id, size?))).collect();
        let protected = images
            .iter()
            .zip(protections)
            .filter(|(_, is_protected)| *is_protected)
            .map(|(image, _)| image.id)
            .collect();
        Ok(SnapshotListing { images, sizes_gb, protected })
    }

    /// Fails if a template has no image, since that could be any.
    pub(super) async fn list_pool_images(&self) -> Result<Vec<String>> {
        let request = ApiRequest::get(&["droplets", "autoscale"], "droplet:read");
        let image = |pool: &Value| match &pool["droplet_template"]["image"] {
            Value::String(name) if !name.is_empty() => Ok(name.clone()),
            Value::Number(id) => Ok(id.to_string()),
            _ => Err(self.connection.invalid_response(
                &request,
                200,
                "the template of a pool has no image",
            )),
        };
        self.documents(&request, "autoscale_pools", PER_PAGE).await?.iter().map(image).collect()
    }
}

/// Returns true if a snapshot has the protection tag, or tags that cannot be read.
fn may_be_protected(snapshot: &Value) -> bool {
    match &snapshot["tags"] {
        Value::Null => false,
        Value::Array(tags) => tags
            .iter()
            .any(|tag| tag.as_str().is_none_or(|tag| tag.eq_ignore_ascii_case(PROTECT_TAG))),
        _ => true,
    }
}
