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
        let images: Vec<Image> = self.parse_all::<wire::Image, _>(&request, items.clone())?;

        let mut listing = SnapshotListing::default();
        for (image, item) in images.into_iter().zip(&items) {
            if let Some(size_gb) = item["size_gigabytes"].as_f64() {
                listing.sizes_gb.insert(image.id, size_gb);
            }
            if may_be_protected(item) {
                listing.protected.insert(image.id);
            }
            listing.images.push(image);
        }
        Ok(listing)
    }

    /// Returns the image of each Autoscale Pool. Fails if one is unknown, since it could be any.
    pub(super) async fn list_pool_images(&self) -> Result<Vec<String>> {
        let request = ApiRequest::get(&["droplets", "autoscale"], "droplet:read");
        let pools = self.documents(&request, "autoscale_pools", PER_PAGE).await?;

        let mut images = Vec::new();
        for pool in pools {
            match &pool["droplet_template"]["image"] {
                Value::String(name) if !name.is_empty() => images.push(name.clone()),
                Value::Number(id) => images.push(id.to_string()),
                _ => {
                    let message = "the template of a pool has no image";
                    return Err(self.connection.invalid_response(&request, 200, message));
                }
            }
        }
        Ok(images)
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
