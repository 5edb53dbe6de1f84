//! Snapshots, which take a while, and the public image of the base droplet.

use serde::Deserialize;

use super::{Action, FIRST_IMAGE_ID, World, ms};
use crate::simulator::ApiError;
use crate::simulator::droplet::Droplet;

/// The billed size of every snapshot.
pub const SNAPSHOT_GB: f64 = 2.36;

/// What is wrong with the application in an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Flaw {
    /// The application works.
    #[default]
    None,
    /// The application never responds.
    Dead,
    /// The application passes the health check, but answers all other requests with an error.
    Errors,
}

/// What all droplets were installed from. Their snapshots inherit its distribution.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BaseImage {
    #[default]
    Ubuntu,
    Debian,
    Fedora,
    /// An Ubuntu that the user has uploaded.
    Custom,
}

impl BaseImage {
    pub(in crate::simulator) fn distribution(self) -> &'static str {
        match self {
            Self::Ubuntu | Self::Custom => "Ubuntu",
            Self::Debian => "Debian",
            Self::Fedora => "Fedora",
        }
    }

    /// Only public images have a slug.
    pub(in crate::simulator) fn slug(self) -> Option<&'static str> {
        match self {
            Self::Ubuntu => Some("ubuntu-24-04-x64"),
            Self::Debian => Some("debian-13-x64"),
            Self::Fedora => Some("fedora-42-x64"),
            Self::Custom => None,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Ubuntu => "24.04 (LTS) x64",
            Self::Debian => "13 x64",
            Self::Fedora => "42 x64",
            Self::Custom => "own-image",
        }
    }

    /// Returns true if droplets can be created without an SSH key. For Debian, this is a guess.
    pub(super) fn has_root_password(self) -> bool {
        matches!(self, Self::Ubuntu | Self::Debian)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Image {
    pub id: u64,
    pub name: String,
    /// When the image was created, in milliseconds since 1970.
    pub created_at_ms: i64,
    /// The ID of the droplet that the image was taken from.
    pub droplet: u64,
    /// The smallest disk that the image fits on.
    pub min_disk_gib: u64,
    /// The region in which droplets can be created from the image.
    pub region: String,
    pub flaw: Flaw,
}

impl World {
    pub fn images(&self) -> &[Image] {
        &self.images
    }

    pub(in crate::simulator) fn base_image(&self) -> BaseImage {
        self.scenario.image
    }

    /// Returns the image of a droplet. The base droplet has a public one, which is not in
    /// [`Self::images`].
    pub fn droplet_image(&self, droplet: &Droplet) -> Image {
        let private = self.images.iter().find(|image| image.id == droplet.image);
        private.cloned().unwrap_or_else(|| Image {
            id: droplet.image,
            name: self.base_image().name().to_owned(),
            created_at_ms: 0,
            droplet: 0,
            min_disk_gib: 7,
            region: droplet.region.clone(),
            flaw: Flaw::None,
        })
    }

    /// Starts a snapshot of a droplet.
    pub fn take_snapshot(&mut self, id: u64, name: &str) -> Result<Action, ApiError> {
        let droplet = self.idle_droplet(id)?;
        let min_disk_gib = droplet.size.disk_gib;
        let region = droplet.region.clone();
        let duration_ms = ms(self.scenario.snapshot.time);
        let image = Image {
            id: self.next_id() + FIRST_IMAGE_ID,
            name: name.to_owned(),
            created_at_ms: self.now_ms,
            droplet: id,
            min_disk_gib,
            region,
            flaw: self.installed.get(&id).copied().unwrap_or_default(),
        };

        self.unfinished_images.push((self.now_ms + duration_ms, image));
        let action = self.add_action(id, "snapshot", Some(duration_ms));
        self.finish_images();
        Ok(action)
    }

    pub(in crate::simulator) fn remove_snapshot(&mut self, id: u64) -> Result<(), ApiError> {
        if !self.images.iter().any(|image| image.id == id) {
            return Err(ApiError::not_found());
        }
        self.delete_snapshot(id);
        Ok(())
    }

    /// Makes the snapshots available that are complete.
    pub(super) fn finish_images(&mut self) {
        let now = self.now_ms;
        self.images.extend(
            self.unfinished_images.extract_if(.., |(at, _)| *at <= now).map(|(_, image)| image),
        );
    }
}
