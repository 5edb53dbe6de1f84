//! Checks that could not be made. Without a note, they would look like checks that passed.

use super::{Diagnosis, Topic};
use crate::io::cloud::{CloudError, CloudErrorKind};
use crate::model::cluster::{Advice, advise};
use crate::model::findings::Level;
use crate::util::advice::dropscale;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AccountPart {
    Firewalls,
    Databases,
    LoadBalancers,
    ReservedAddresses,
    Volumes,
    Status,
    OtherDroplets,
    BaseActions,
    Sizes,
    SshKeys,
    Scopes,
}

impl AccountPart {
    pub fn unless_read<T>(self, read: &Result<T, CloudError>) -> Option<Unchecked> {
        let error = read.as_ref().err()?.clone();
        Some(Unchecked { part: self, error })
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Firewalls => "firewalls",
            Self::Databases => "managed databases",
            Self::LoadBalancers => "other load balancers",
            Self::ReservedAddresses => "reserved IPs",
            Self::Volumes => "volumes",
            Self::Status => "the account's status and droplet limit",
            Self::OtherDroplets => "droplets outside the cluster",
            Self::BaseActions => "the base droplet's history",
            Self::Sizes => "droplet sizes",
            Self::SshKeys => "SSH keys",
            Self::Scopes => "the token's scopes",
        }
    }

    fn risk(self) -> &'static str {
        match self {
            Self::Firewalls => "A firewall may block clones, or leave them open.",
            Self::Databases => "A database may refuse clones.",
            Self::LoadBalancers => "A load balancer may refuse clones.",
            Self::ReservedAddresses => "A rule may admit only the base droplet's reserved IP.",
            Self::Volumes => "Clones may lack a volume.",
            Self::Status => "The account may be locked or full.",
            Self::OtherDroplets => "Other droplets may use up the droplet limit.",
            Self::BaseActions => "The snapshot may be out of date.",
            Self::Sizes => "The size of clones may not be on sale.",
            Self::SshKeys => "An SSH key of clones may not exist.",
            Self::Scopes => "Scaling may fail for lack of a scope.",
        }
    }
}

/// A part of the account that could not be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unchecked {
    pub(crate) part: AccountPart,
    pub error: CloudError,
}

impl Unchecked {
    pub fn missing_scope(&self) -> Option<&'static str> {
        match self.error.kind {
            CloudErrorKind::MissingScope { scope } => Some(scope),
            _ => None,
        }
    }

    /// Returns a note for each failure, and one for all missing scopes, which one new token solves.
    pub(crate) fn notes(all: &[Self]) -> Vec<Diagnosis> {
        let (forbidden, failed): (Vec<_>, Vec<_>) =
            all.iter().partition(|gap| gap.missing_scope().is_some());
        let mut notes: Vec<Diagnosis> = failed.into_iter().map(explain_failure).collect();
        if !forbidden.is_empty() {
            notes.push(explain_missing_scopes(&forbidden));
        }
        notes
    }
}

fn explain_failure(Unchecked { part, error }: &Unchecked) -> Diagnosis {
    let problem = format!("not checked: {}. {error}", part.name());
    Diagnosis::new(Level::Info, Topic::BaseDroplet, problem, part.risk(), how_to_read(error))
}

fn explain_missing_scopes(gaps: &[&Unchecked]) -> Diagnosis {
    let names: Vec<&str> = gaps.iter().map(|gap| gap.part.name()).collect();
    let risks: Vec<&str> = gaps.iter().map(|gap| gap.part.risk()).collect();
    let scopes: Vec<&str> = gaps.iter().filter_map(|gap| gap.missing_scope()).collect();

    let problem = format!("not checked, because the token may not read them: {}", names.join(", "));
    let solution = advise!(
        "Run {} once with a token that also has {}",
        dropscale("doctor"),
        scopes.join(", ")
    );
    Diagnosis::new(Level::Info, Topic::Token, problem, &risks.join(" "), solution)
}

/// Returns what to do about a read that failed.
pub(super) fn how_to_read(error: &CloudError) -> Advice {
    match error.kind {
        CloudErrorKind::MissingScope { scope } => advise!("Create a token that also has {scope}"),
        _ if error.is_transient() || error.is_not_found() => {
            advise!("Run {} later", dropscale("doctor"))
        }
        _ => error.advice().into(),
    }
}
