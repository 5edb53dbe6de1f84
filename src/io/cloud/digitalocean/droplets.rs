//! Lists droplets. Operations need every droplet with its tags, so they fail on an incomplete list,
//! while watching shows whatever can be read.

use futures::future;
use serde_json::Value;

use super::client::{Client, PER_PAGE, remove_duplicates};
use super::wire;
use crate::io::cloud::{ApiRequest, CloudError, CloudErrorKind, DropletListing, Result};
use crate::model::cluster::Droplet;

pub fn droplets_request() -> ApiRequest {
    ApiRequest::get(&["droplets"], "droplet:read")
}

impl Client {
    /// Returns all droplets as JSON, and the error if listing the GPU droplets failed. The API
    /// lists GPU droplets separately, unless the request filters by tag.
    pub(super) async fn account_documents(&self) -> Result<(Vec<Value>, Option<CloudError>)> {
        let list = async |request| self.documents(&request, "droplets", PER_PAGE).await;
        let (items, gpus) =
            future::join(list(droplets_request()), list(droplets_request().with("type", "gpus")))
                .await;

        let mut items = items?;
        let mut gpu_error = None;
        match gpus {
            Ok(gpus) => items.extend(gpus),
            Err(error) => gpu_error = Some(error),
        }
        remove_duplicates(&mut items);
        Ok((items, gpu_error))
    }

    /// Fails unless each droplet can be read with its tags.
    pub(super) fn parse_droplets(&self, items: Vec<Value>) -> Result<Vec<Droplet>> {
        match self.hidden_tags(&items) {
            Some(error) => Err(error),
            None => self.parse_all::<wire::Droplet, _>(&droplets_request(), items),
        }
    }

    pub(super) async fn list_readable_droplets(&self) -> Result<DropletListing> {
        let (items, gpu_error) = self.account_documents().await?;
        let hidden_tags = self.hidden_tags(&items);

        let mut droplets = Vec::new();
        let mut invalid = None;
        for mut item in items {
            // A droplet with hidden tags is shown as having none.
            if let Some(fields) = item.as_object_mut() {
                fields.entry("tags").or_insert(Value::Null);
            }
            match self.parse_all::<wire::Droplet, _>(&droplets_request(), vec![item]) {
                Ok(droplet) => droplets.extend(droplet),
                Err(error) => invalid = Some(error),
            }
        }

        match invalid {
            Some(error) if droplets.is_empty() => Err(error),
            invalid => Ok(DropletListing { droplets, gpu_error, hidden_tags, invalid }),
        }
    }

    /// Returns an error if droplets lack their tags. The scope is only known to be missing if all
    /// of them do.
    fn hidden_tags(&self, items: &[Value]) -> Option<CloudError> {
        let hidden = items
            .iter()
            .filter(|item| item.get("id").is_some() && item.get("tags").is_none())
            .count();
        if hidden == 0 {
            return None;
        }

        let message = format!(
            "{hidden} of {} droplets lack their tags, which need the scope tag:read",
            items.len()
        );
        let mut error = self.connection.invalid_response(&droplets_request(), 200, &message);
        if hidden == items.len() {
            error.kind = CloudErrorKind::MissingScope { scope: "tag:read" };
            error.status = None;
        }
        Some(error)
    }
}
