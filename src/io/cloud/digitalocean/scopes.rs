//! Finds out which scopes the token lacks. The API does not list them, but it checks them before
//! anything else. So each scope is tried with a request that cannot have an effect, because it
//! refers to a resource that does not exist.

use futures::future;
use serde_json::json;

use super::client::Client;
use crate::io::cloud::{ApiRequest, CloudError, CloudErrorKind, Result};
use crate::model::cluster::LoadBalancerId;

/// No droplet or snapshot has this id. It is the largest integer that every JSON parser reads
/// exactly.
const NO_DROPLET: u64 = 9_007_199_254_740_991;
const NO_LOAD_BALANCER: &str = "00000000-0000-4000-8000-000000000000";
const NO_TAG: &str = "dropscale:scope-check";

/// The result of checking which scopes the token has.
#[derive(Debug, Default)]
pub(crate) struct ScopeCheck {
    pub missing: Vec<&'static str>,
    /// A refusal that no scope would solve, such as one for an unpaid bill.
    pub refusal: Option<CloudError>,
    /// A failure that leaves a scope unknown.
    pub failure: Option<CloudError>,
}

impl Client {
    /// Returns the scopes for reading that the token lacks.
    pub(crate) async fn missing_read_scopes(&self) -> Vec<&'static str> {
        let lists = [
            ("account", "account:read"),
            ("droplets", "droplet:read"),
            ("tags", "tag:read"),
            ("load_balancers", "load_balancer:read"),
            ("snapshots", "snapshot:read"),
        ];
        let load =
            ApiRequest::get(&["monitoring", "metrics", "droplet", "load_1"], "monitoring:read");
        let load = load.with("host_id", NO_DROPLET).with("start", 0).with("end", 0);

        let requests = lists.map(|(list, scope)| ApiRequest::get(&[list], scope));
        self.check_scopes(requests.into_iter().chain([load])).await.missing
    }

    pub(crate) async fn check_write_scopes(&self) -> ScopeCheck {
        let new_droplet =
            json!({"name": "scope-check", "region": "nyc3", "size": "none", "image": 1});
        let no_balancer = LoadBalancerId(NO_LOAD_BALANCER.to_owned());
        // The API also rejects this load balancer for lack of forwarding rules.
        let new_balancer = json!({"name": "scope-check", "region": "none"});

        let requests = [
            ApiRequest::get(&["images"], "image:read").with("private", "true").with("per_page", 1),
            ApiRequest::get(&["vpcs"], "vpc:read").with("per_page", 1),
            ApiRequest::shut_down(NO_DROPLET),
            ApiRequest::delete_droplet(NO_DROPLET),
            ApiRequest::post(&["droplets"], "droplet:create", new_droplet),
            ApiRequest::tag_droplet(NO_TAG, NO_DROPLET),
            ApiRequest::delete_tag(NO_TAG),
            ApiRequest::attach(&no_balancer, &[NO_DROPLET]),
            ApiRequest::take_snapshot(NO_DROPLET, "scope-check"),
            ApiRequest::post(&["load_balancers"], "load_balancer:create", new_balancer),
        ];
        let mut check = self.check_scopes(requests).await;

        Self::forget_unproven_scopes(&mut check);
        check
    }

    /// Removes the scopes that may only seem to be missing. The API also denies a request if the
    /// token lacks another scope that the request depends on.
    fn forget_unproven_scopes(check: &mut ScopeCheck) {
        for (scope, prerequisite) in [
            ("droplet:create", "image:read"),
            ("tag:create", "droplet:update"),
            ("image:create", "droplet:update"),
        ] {
            if check.missing.contains(&prerequisite) {
                check.missing.retain(|found| *found != scope);
            }
        }
    }

    /// Checks for `block_storage:read`, without which droplets seem to have no volumes.
    pub(crate) async fn check_volume_scope(&self) -> Result<()> {
        let request = ApiRequest::get(&["volumes"], "block_storage:read").with("per_page", 1);
        match self.connection.execute(&request).await {
            Err(error) if error.is_not_found() => Ok(()),
            result => result,
        }
    }

    pub(crate) async fn may_delete_snapshots(&self) -> bool {
        self.check_scopes([ApiRequest::delete_snapshot(NO_DROPLET)]).await.missing.is_empty()
    }

    async fn check_scopes(&self, requests: impl IntoIterator<Item = ApiRequest>) -> ScopeCheck {
        let requests: Vec<ApiRequest> = requests.into_iter().collect();
        let connection = self.connection.probing();
        let results =
            future::join_all(requests.iter().map(|request| connection.execute(request))).await;

        let mut check = ScopeCheck::default();
        for (request, result) in requests.iter().zip(results) {
            let Err(error) = result else { continue };
            let is_for_scaling = !["image:create", "load_balancer:create"].contains(&request.scope);
            let forbids_scaling = is_for_scaling && error.status == Some(403);

            match error.kind {
                CloudErrorKind::MissingScope { scope } => check.missing.push(scope),
                _ if error.is_transient() => check.failure = Some(error),
                _ if error.is_account_blocked() || forbids_scaling => {
                    check.refusal = Some(error);
                }
                // The requests are invalid on purpose.
                _ => {}
            }
        }
        check
    }
}
