//! The scopes of the token.

use super::{Diagnosis, Facts, Topic};
use crate::model::cluster::Membership;
use crate::model::cluster::advise;
use crate::model::findings::Level;
use crate::util::advice::dropscale;

/// The scopes that dropscale needs, except for those with which `init` creates a load balancer and
/// a snapshot.
pub const SCOPES: &str = "droplet:read droplet:create droplet:update droplet:delete tag:read \
                          tag:create tag:delete load_balancer:read load_balancer:update \
                          image:read snapshot:read monitoring:read vpc:read ssh_key:read \
                          regions:read sizes:read account:read firewall:read firewall:update";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingScopes(pub Vec<&'static str>);

pub fn check(facts: &Facts<'_>) -> Vec<Diagnosis> {
    let missing = &facts.program.missing_scopes;
    let mut found = Vec::new();

    let needed: Vec<_> = missing.iter().copied().filter(|scope| is_needed(scope, facts)).collect();
    if !needed.is_empty() {
        found.push(MissingScopes(needed).explain());
    }

    let can_change_droplets = !missing.contains(&"droplet:update");
    if can_change_droplets && missing.contains(&"image:create") {
        let consequence = advise!(
            "Without it, {} cannot take a snapshot, and only releases existing ones.",
            dropscale("deploy")
        );
        found.push(Diagnosis {
            level: Level::Info,
            consequence,
            ..MissingScopes(vec!["image:create"]).explain()
        });
    }
    found
}

/// Returns true if scaling this cluster takes the scope. `init` needs more.
fn is_needed(scope: &str, facts: &Facts<'_>) -> bool {
    if scope != "load_balancer:update" {
        return SCOPES.contains(scope);
    }

    // Droplets that join by their tag need no update of the load balancer.
    let balancer = facts.observation.load_balancer.as_ref();
    let is_by_tag = balancer.is_some_and(|balancer| balancer.membership != Membership::ById);
    facts.spec.has_load_balancer() && !is_by_tag
}

impl MissingScopes {
    pub fn explain(&self) -> Diagnosis {
        let Self(missing) = self;
        let noun = if missing.len() == 1 { "scope" } else { "scopes" };
        let consequence = if missing.iter().any(|scope| scope.ends_with(":read")) {
            "dropscale cannot read everything that it needs."
        } else {
            "DigitalOcean denied a test request, so scaling will probably fail."
        };

        // A scope for changes is tried on a resource that does not exist, and DigitalOcean may
        // deny that for another reason.
        let is_certain = missing.iter().all(|scope| scope.ends_with(":read"));
        let lacks = if is_certain { "lacks" } else { "probably lacks" };

        let mut scopes = vec![SCOPES, "image:create"];
        for &scope in missing {
            if !SCOPES.contains(scope) && scope != "image:create" {
                scopes.push(scope);
            }
        }

        Diagnosis::new(
            Level::Error,
            Topic::Token,
            format!("the token {lacks} the {noun} {}", missing.join(", ")),
            consequence,
            format!(
                "Create a token at https://cloud.digitalocean.com/account/api/tokens/new with the \
                 scopes {}",
                scopes.join(" ")
            ),
        )
    }
}
