//! Whether DigitalOcean creates clones without an SSH key. It refuses if their image has no root
//! password, and the API does not say which images have one.

use crate::io::cloud::Cloud;
use crate::io::cloud::digitalocean::Client;
use crate::model::cluster::{Droplet, Image};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyNeed {
    /// Clones get a root password instead.
    Optional,
    /// `image` is a description, such as "a custom image".
    Required {
        image: &'static str,
    },
    Unknown {
        distribution: Option<String>,
    },
}

impl KeyNeed {
    /// Judges the image of clones. `snapshot` is `None` if it has yet to be taken.
    pub async fn read(client: &Client, base: &Droplet, snapshot: Option<&Image>) -> Self {
        // A snapshot does not show that its droplet came from a custom image.
        let image = match snapshot {
            Some(snapshot) if snapshot.droplet != Some(base.id) => {
                client.image(snapshot.id).await.ok()
            }
            _ => client.droplet(base.id).await.ok().and_then(|base| base.image),
        };
        Self::of(image.as_ref())
    }

    pub fn of(image: Option<&Image>) -> Self {
        let Some(image) = image else { return Self::Unknown { distribution: None } };
        if image.is_custom {
            return Self::Required { image: "a custom image" };
        }
        match image.distribution.as_deref() {
            Some("Ubuntu") => Self::Optional,
            Some("Fedora") => Self::Required { image: "Fedora" },
            Some("" | "Unknown" | "Unknown OS") => Self::Unknown { distribution: None },
            _ => Self::Unknown { distribution: image.distribution.clone() },
        }
    }

    /// Says what happens to clones without a key.
    pub fn consequence(&self) -> String {
        const PASSWORD: &str =
            "emails an expired root password for each of them, and `run` and `logs` can fail there";

        match self {
            Self::Optional => format!("DigitalOcean {PASSWORD}."),
            Self::Required { image } => format!(
                "They come from {image}, which has no root password, so DigitalOcean refuses to \
                 create them."
            ),
            Self::Unknown { distribution } => format!(
                "It is unknown whether DigitalOcean allows that for {}. If it does, it {PASSWORD}.",
                distribution.as_deref().unwrap_or("their image")
            ),
        }
    }
}
