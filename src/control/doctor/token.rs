//! The scopes of the token.

use super::{Diagnosis, Facts, Topic};
use crate::model::cluster::Membership;
use crate::model::findings::Level;

/// The scopes that dropscale needs, except for those with which `init` creates a load balancer and
/// a snapshot.
pub const SCOPES: &str = "droplet:read droplet:create droplet:update droplet:delete tag:read \
                          tag:create tag:delete load_balancer:read load_balancer:update \
                          image:read snapshot:read monitoring:read vpc:read ssh_key:read \
                          regions:read sizes:read account:read";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingScopes(pub Vec<&'static str>);

pub fn check(facts: &Facts<'_>) -> Vec<Diagnosis> {
    let balancer = facts.observation.load_balancer.as_ref();
    let is_by_tag = balancer.is_some_and(|balancer| balancer.membership != Membership::ById);
    let mut missing = facts.program.missing_scopes.clone();
    let cannot_release = missing.contains(&"image:create") && !missing.contains(&"droplet:update");
    let release = cannot_release.then(|| Diagnosis {
        level: Level::Info,
        consequence: "`dropscale deploy` cannot take a snapshot, and only releases existing ones."
            .to_owned(),
        ..MissingScopes(vec!["image:create"]).explain()
    });
    // `init` needs more.
    missing.retain(|scope| SCOPES.contains(scope));
    // Droplets join such a load balancer by their tag.
    missing.retain(|scope| {
        !((is_by_tag || !facts.spec.has_load_balancer()) && *scope == "load_balancer:update")
    });
    let missing = Some(MissingScopes(missing)).filter(|missing| !missing.0.is_empty());
    missing.map(|missing| missing.explain()).into_iter().chain(release).collect()
}

impl MissingScopes {
    pub fn explain(&self) -> Diagnosis {
        let Self(missing) = self;
        let noun = if missing.len() == 1 { "scope" } else { "scopes" };
        let consequence = if missing.iter().any(|scope| scope.ends_with(":read")) {
            "dropscale cannot read everything that it needs."
        } else {
            "Scaling will fail."
        };
        let others = missing.iter().filter(|scope| !SCOPES.contains(*scope)).copied();
        let scopes = [SCOPES, "image:create"]
            .into_iter()
            .chain(others.filter(|scope| *scope != "image:create"))
            .collect::<Vec<_>>()
            .join(" ");
        Diagnosis::new(
            Level::Error,
            Topic::Token,
            format!("the token lacks the {noun} {}", missing.join(", ")),
            consequence,
            format!(
                "Create a token at https://cloud.digitalocean.com/account/api/tokens/new with the \
                 scopes {scopes}"
            ),
        )
    }
}
