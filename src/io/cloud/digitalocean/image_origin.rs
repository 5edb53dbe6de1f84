//! Reads what kind of image a droplet or a snapshot has, which the released `Image` does not hold.

use serde::Deserialize;

use super::client::Client;
use crate::io::cloud::{ApiRequest, Result};
use crate::model::cluster::DropletId;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ImageOrigin {
    pub distribution: Option<String>,
    /// Whether the user has uploaded the image.
    pub is_custom: bool,
}

#[derive(Deserialize)]
struct DropletDocument {
    image: Option<ImageDocument>,
}

#[derive(Deserialize)]
struct ImageDocument {
    distribution: Option<String>,
    #[serde(rename = "type")]
    kind: Option<String>,
}

impl Client {
    pub(crate) async fn origin_of_droplet(&self, id: DropletId) -> Result<ImageOrigin> {
        let request = ApiRequest::get(&["droplets", &id.to_string()], "droplet:read");
        self.one::<DropletDocument, _>(request, "droplet").await
    }

    pub(crate) async fn origin_of_image(&self, id: u64) -> Result<ImageOrigin> {
        let request = ApiRequest::get(&["images", &id.to_string()], "image:read");
        self.one::<ImageDocument, _>(request, "image").await
    }
}

impl TryFrom<DropletDocument> for ImageOrigin {
    type Error = String;

    fn try_from(droplet: DropletDocument) -> std::result::Result<Self, String> {
        droplet.image.ok_or("the droplet has no image")?.try_into()
    }
}

impl TryFrom<ImageDocument> for ImageOrigin {
    type Error = String;

    fn try_from(image: ImageDocument) -> std::result::Result<Self, String> {
        let is_custom = image.kind.as_deref() == Some("custom");
        Ok(Self { distribution: image.distribution, is_custom })
    }
}
