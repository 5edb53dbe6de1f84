//! Error responses, worded like DigitalOcean's.

use std::time::Duration;

use crate::io::cloud::{CloudError, CloudErrorKind};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiError {
    pub status: u16,
    /// The `id` in the body.
    pub id: &'static str,
    /// The `message` in the body.
    pub message: String,
    pub(crate) retry_after_s: Option<u64>,
    /// The kind of error that the real client reports for this response.
    kind: CloudErrorKind,
}

impl ApiError {
    pub fn new(status: u16, message: impl Into<String>) -> Self {
        let (id, kind) = match status {
            400 => ("bad_request", CloudErrorKind::Rejected),
            401 => ("unauthorized", CloudErrorKind::InvalidToken),
            403 => ("forbidden", CloudErrorKind::MissingScope { scope: "droplet:read" }),
            404 => ("not_found", CloudErrorKind::NotFound),
            429 => ("too_many_requests", CloudErrorKind::RateLimited { retry_after: None }),
            503 => ("service_unavailable", CloudErrorKind::Temporary),
            500.. => ("server_error", CloudErrorKind::Temporary),
            _ => ("unprocessable_entity", CloudErrorKind::Rejected),
        };
        Self { status, id, message: message.into(), retry_after_s: None, kind }
    }

    /// The resource does not exist.
    pub fn not_found() -> Self {
        Self::new(404, "The resource you were accessing could not be found.")
    }

    /// The request is invalid.
    pub fn unprocessable(message: impl Into<String>) -> Self {
        Self::new(422, message)
    }

    /// The token is missing or wrong.
    pub fn unauthorized() -> Self {
        Self::new(401, "Unable to authenticate you.")
    }

    /// The token lacks a scope. The capital letter is DigitalOcean's.
    pub fn missing_scope() -> Self {
        Self {
            id: "Forbidden",
            ..Self::new(403, "You are not authorized to perform this operation")
        }
    }

    /// Like [`Self::missing_scope`], with the scope that the real client reports.
    pub(super) fn missing_named_scope(scope: &'static str) -> Self {
        Self { kind: CloudErrorKind::MissingScope { scope }, ..Self::missing_scope() }
    }

    /// The load balancer still applies the last change.
    pub fn balancer_busy() -> Self {
        let message = "Load Balancer can't be updated while it processes previous actions";
        Self { kind: CloudErrorKind::Temporary, ..Self::new(403, message) }
    }

    /// Another action runs on the droplet. DigitalOcean words this in two ways.
    pub fn pending_event(is_plural: bool) -> Self {
        let message = if is_plural {
            "there are currently blocking events processing for one or more of the droplets"
        } else {
            "Droplet already has a pending event."
        };
        Self { kind: CloudErrorKind::Temporary, ..Self::unprocessable(message) }
    }

    /// The account has as many droplets as it may have.
    pub(crate) fn droplet_limit() -> Self {
        let message = "creating this/these droplet(s) will exceed your droplet limit";
        Self { kind: CloudErrorKind::AccountLimit, ..Self::unprocessable(message) }
    }

    /// The droplet size is sold out in the region.
    pub fn size_unavailable() -> Self {
        let message = "Size is not available in this region.";
        Self { kind: CloudErrorKind::SizeUnavailable, ..Self::unprocessable(message) }
    }

    /// The droplet size does not exist, or is no longer sold.
    pub fn invalid_size() -> Self {
        let message = "You specified an invalid size for Droplet creation.";
        Self { kind: CloudErrorKind::SizeUnavailable, ..Self::unprocessable(message) }
    }

    /// The account creates as many droplets as it may at the same time.
    pub(crate) fn too_many_new_droplets() -> Self {
        Self::unprocessable("Only 10 Droplets can be created at the same time.")
    }

    /// The image cannot get the metrics agent.
    pub fn monitoring_unsupported() -> Self {
        Self::unprocessable(
            "Monitoring is not supported for this configuration, please try a different region or \
             distribution.",
        )
    }

    /// The account does not have these SSH keys.
    pub fn invalid_key_identifiers(keys: &str) -> Self {
        Self::unprocessable(format!("{keys} are invalid key identifiers for Droplet creation."))
    }

    /// Another wording of [`Self::invalid_key_identifiers`], from
    /// <https://github.com/motdotla/digitalocean/issues/45>.
    pub fn invalid_ssh_key_ids() -> Self {
        Self::unprocessable("You specified invalid ssh key ids for Droplet creation.")
    }

    pub fn ipv6_unsupported() -> Self {
        Self::unprocessable("image is not compatible with ipv6")
    }

    pub fn disk_too_small() -> Self {
        Self::unprocessable("Cannot create a droplet with a smaller disk than the image.")
    }

    /// The region takes no new droplets.
    pub fn region_closed(region: &str) -> Self {
        Self::unprocessable(format!("{region} is unavailable."))
    }

    pub fn balancer_name_taken() -> Self {
        Self::unprocessable("There is already a load balancer with that name")
    }

    /// The account has as many load balancers as it may have. The status is that of a rate limit.
    pub fn balancer_limit() -> Self {
        let message = "You have reached your load balancer limit.";
        Self { kind: CloudErrorKind::AccountLimit, ..Self::new(429, message) }
    }

    /// A tag has invalid characters. This is the one error without an `id`.
    pub(crate) fn invalid_tag(tag: &str) -> Self {
        let message = format!("Error validating resource tag: {tag} contains invalid characters");
        Self { id: "", ..Self::new(400, message) }
    }

    /// A rate limit is reached: the minute's with a time to wait, the hour's without.
    pub fn rate_limited(retry_after_s: Option<u64>) -> Self {
        let kind =
            CloudErrorKind::RateLimited { retry_after: retry_after_s.map(Duration::from_secs) };
        Self { retry_after_s, kind, ..Self::new(429, "API Rate limit exceeded.") }
    }

    /// Returns the error that the real client reports for this response.
    pub(super) fn into_cloud_error(self, request: String) -> CloudError {
        CloudError { kind: self.kind, request, status: Some(self.status), message: self.message }
    }
}
