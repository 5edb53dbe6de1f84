//! What real accounts refuse, often although the API's description allows it. Each rule names its
//! source. Where the source lacks DigitalOcean's words, the status and the message are assumed.

use super::{BaseImage, Image, World};
use crate::io::cloud::{NewDroplet, NewLoadBalancer};
use crate::simulator::{ApiError, Size};

/// The ID of the account's first SSH key.
const FIRST_SSH_KEY: u32 = 289_794;

/// The numbers of a health check, with their lowest and highest values.
///
/// The API's description gives them defaults, but a test against a real account had to send all
/// four: <https://github.com/alchemy-run/alchemy/commit/eb7feddf0f>. The message is assumed.
const HEALTH_CHECK_NUMBERS: [(&str, u64, u64); 4] = [
    ("check_interval_seconds", 3, 300),
    ("response_timeout_seconds", 3, 300),
    ("healthy_threshold", 2, 10),
    ("unhealthy_threshold", 2, 10),
];

/// Returns the ID and the fingerprint of the account's SSH key with this number.
pub fn ssh_key_identifiers(number: u32) -> (u32, String) {
    (FIRST_SSH_KEY + number, format!("3b:16:e4:bf:8b:00:8b:b8:59:8c:a9:d3:f0:19:{number:02x}:45"))
}

/// Refuses a health check that lacks one of its numbers. A request may leave out the whole check.
pub fn check_health_check(check: &serde_json::Value) -> Result<(), ApiError> {
    if check.is_null() {
        return Ok(());
    }
    for (name, lowest, highest) in HEALTH_CHECK_NUMBERS {
        if !check[name].as_u64().is_some_and(|number| (lowest..=highest).contains(&number)) {
            return Err(ApiError::unprocessable(format!(
                "invalid health check: {name} must be between {lowest} and {highest}"
            )));
        }
    }
    Ok(())
}

impl World {
    pub(super) fn check_new_droplet(&self, new: &NewDroplet, size: Size) -> Result<(), ApiError> {
        let invalid = |what| {
            ApiError::unprocessable(format!(
                "You specified an invalid {what} for Droplet creation."
            ))
        };
        // https://github.com/digitalocean/api-v2/issues/52
        if new.region != self.scenario.region {
            return Err(invalid("region"));
        }
        let image = self.images.iter().find(|image| image.id == new.image);
        let image = image.ok_or_else(|| invalid("image"))?;

        self.check_ssh_keys(&new.ssh_keys)?;
        self.check_image(image, new, size)?;

        // The API's description has the remaining rules, in `name`, `tags` and `public_networking`.
        // The words of the last two are assumed.
        if !is_hostname(&new.name) {
            return Err(ApiError::unprocessable(
                "Only valid hostname characters are allowed. (a-z, A-Z, 0-9, . and -)",
            ));
        }
        if let Some(tag) = new.tags.iter().find(|tag| !super::tags::is_valid(tag)) {
            return Err(ApiError::unprocessable(format!("Tag {tag} contains invalid characters")));
        }
        if new.is_private && new.has_ipv6 {
            return Err(ApiError::unprocessable(
                "ipv6 must be false if public_networking is false",
            ));
        }
        Ok(())
    }

    fn check_ssh_keys(&self, keys: &[String]) -> Result<(), ApiError> {
        // https://docs.digitalocean.com/products/custom-images/details/limits/
        if keys.is_empty() && !self.base_image().has_root_password() {
            return Err(ApiError::unprocessable(
                "The image for this droplet does not use root passwords, please use an SSH key.",
            ));
        }

        // https://github.com/digitalocean/terraform-provider-digitalocean/issues/331
        let unknown: Vec<&str> =
            keys.iter().map(String::as_str).filter(|key| !self.has_ssh_key(key)).collect();
        if !unknown.is_empty() {
            return Err(ApiError::invalid_key_identifiers(&unknown.join(", ")));
        }
        Ok(())
    }

    fn has_ssh_key(&self, key: &str) -> bool {
        let mut known = (0..self.scenario.account.ssh_keys).map(ssh_key_identifiers);
        known.any(|(id, fingerprint)| key == id.to_string() || key == fingerprint)
    }

    fn check_image(&self, image: &Image, new: &NewDroplet, size: Size) -> Result<(), ApiError> {
        // The API's description, in an image's `min_disk_size`.
        if size.disk_gib < image.min_disk_gib {
            return Err(ApiError::disk_too_small());
        }

        // https://docs.digitalocean.com/products/custom-images/details/limits/
        // We assume that a snapshot inherits both limits.
        let is_custom = self.base_image() == BaseImage::Custom;
        if is_custom && new.monitoring {
            return Err(ApiError::monitoring_unsupported());
        }
        if is_custom && new.has_ipv6 {
            return Err(ApiError::ipv6_unsupported());
        }
        Ok(())
    }

    pub(super) fn check_new_balancer(&self, new: &NewLoadBalancer) -> Result<(), ApiError> {
        // https://github.com/kelda/kelda/issues/1359 has the words, for a droplet.
        if new.region != self.scenario.region {
            return Err(ApiError::unprocessable("Region is not available"));
        }

        // The rule of the Kubernetes controller. The words are assumed.
        // https://github.com/digitalocean/digitalocean-cloud-controller-manager/blob/master/docs/controllers/services/annotations.md
        if !is_balancer_name(&new.name) {
            return Err(ApiError::unprocessable(
                "name must consist of letters, digits, dots and inner dashes",
            ));
        }
        // The API's description and the Kubernetes controller start the path with a slash.
        // The refusal is assumed.
        if !new.health_path.starts_with('/') {
            return Err(ApiError::unprocessable("invalid health check: path must start with /"));
        }
        // The words are from a public report of a real account, to which we have no link.
        if self.balancers.iter().any(|balancer| balancer.name == new.name) {
            return Err(ApiError::balancer_name_taken());
        }
        Ok(())
    }
}

fn is_hostname(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '.' || c == '-')
}

fn is_balancer_name(name: &str) -> bool {
    is_hostname(name)
        && name.len() <= 255
        && name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && !name.ends_with('-')
}
