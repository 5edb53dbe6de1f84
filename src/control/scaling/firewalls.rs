//! Extends the base droplet's firewalls to its clones, for `init` and before an addition. Either
//! all of them get the ownership tag or none does, because the rules of firewalls add up: a clone
//! that only has the one for SSH could not serve.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::run::{DropletWork, Run};
use crate::io::cloud::{ApiRequest, Cloud, CloudError};
use crate::model::cluster::{Firewall, FirewallExtension, Observation};

/// How long a request is repeated. DigitalOcean may not know a tag that was just created.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Why the firewalls were not extended.
#[derive(Debug, Clone)]
pub(crate) struct FirewallError {
    pub cause: CloudError,
    extension: FirewallExtension,
    /// Whether some firewalls may have kept the tag, because it could not be removed again.
    is_partial: bool,
}

impl FirewallError {
    /// Says what has failed and what to do.
    pub fn explain(&self) -> String {
        let Self { cause, extension, is_partial } = self;
        let leftover = if *is_partial { " Some of them may have the tag now." } else { "" };
        format!(
            "cannot extend {} to clones: {cause}.{leftover} {}",
            extension.names(),
            extension.advice()
        )
    }
}

impl FirewallExtension {
    pub(crate) fn requests(&self) -> Vec<ApiRequest> {
        let tag = &self.ownership_tag;
        let mut requests = vec![ApiRequest::create_tag(tag)];
        for firewall in &self.firewalls {
            requests.push(ApiRequest::add_firewall_tag(&firewall.id, tag));
        }
        requests
    }

    /// Adds the ownership tag to all firewalls. If one refuses, removes it from the others again.
    pub(crate) async fn apply(&self, cloud: &dyn Cloud) -> Result<(), Box<FirewallError>> {
        let fail = |cause, is_partial| {
            Err(Box::new(FirewallError { cause, extension: self.clone(), is_partial }))
        };
        let tag = &self.ownership_tag;
        if let Err(cause) = retry(|| cloud.create_tag(tag), CloudError::is_transient).await {
            return fail(cause, false);
        }

        for (index, firewall) in self.firewalls.iter().enumerate() {
            let Err(cause) = add_tag(cloud, firewall, tag).await else { continue };
            // A single firewall is either extended or not, so there is nothing to undo.
            let may_be_changed = cause.may_have_succeeded() && self.firewalls.len() > 1;
            let changed = &self.firewalls[..index + usize::from(may_be_changed)];
            let is_undone = remove_tag(cloud, changed, tag).await;
            return fail(cause, !is_undone);
        }
        Ok(())
    }
}

async fn add_tag(cloud: &dyn Cloud, firewall: &Firewall, tag: &str) -> Result<(), CloudError> {
    let may_pass = |error: &CloudError| !error.is_unauthorized() && !firewall.is_full();
    let Err(error) = retry(|| cloud.add_firewall_tag(&firewall.id, tag), may_pass).await else {
        return Ok(());
    };

    // The API may also refuse a tag that the firewall has already.
    let current = cloud.firewalls().await.unwrap_or_default();
    let has_tag = current.iter().any(|other| other.id == firewall.id && other.selects(tag));
    if has_tag { Ok(()) } else { Err(error) }
}

/// Removes the tag from as many of the firewalls as possible. Returns true if that is all of them.
async fn remove_tag(cloud: &dyn Cloud, firewalls: &[Firewall], tag: &str) -> bool {
    let mut is_removed = true;
    for firewall in firewalls {
        let request = || cloud.remove_firewall_tag(&firewall.id, tag);
        is_removed &= retry(request, CloudError::is_transient).await.is_ok();
    }
    is_removed
}

async fn retry<A: Future<Output = Result<(), CloudError>>>(
    request: impl Fn() -> A,
    may_pass: impl Fn(&CloudError) -> bool,
) -> Result<(), CloudError> {
    let deadline = Instant::now() + RETRY_TIMEOUT;
    loop {
        match request().await {
            Err(error) if may_pass(&error) && Instant::now() < deadline => {
                sleep(RETRY_INTERVAL).await;
            }
            result => return result,
        }
    }
}

impl Run {
    /// Extends the firewalls if new clones would have none, once for the whole operation. A rush
    /// must get its droplets, so a failure only returns a remark for their results.
    pub(super) async fn protect_clones(
        &self,
        work: &DropletWork<'_>,
        observation: &Observation,
    ) -> Option<String> {
        let planned = observation.due_firewall_extension(&self.spec)?;
        let extend = || async {
            // The observation's firewalls are cached, and someone may have changed them since.
            let extension = match self.cloud.firewalls().await {
                Ok(all) => FirewallExtension::for_cluster(&all, observation, &self.spec)?,
                Err(_) => planned,
            };
            // Without the lock, no clone is created either.
            work.check_lock().await.ok()?;

            let Err(error) = extension.apply(&*self.cloud).await else {
                tracing::info!("Extended {} to clones", extension.names());
                return None;
            };
            Some(format!("without a firewall, because dropscale {}", error.explain()))
        };
        self.firewall_remark.get_or_init(extend).await.clone()
    }
}
