//! A reason to reconsider a plan. A confirmed change that has waited is asked about again if it has gained
//! one, so a warning has a kind that stays the same while its figures change.

use std::ops::Deref;

use serde::{Serialize, Serializer};

use crate::model::cluster::{Advice, ToAdvice, advise};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    kind: WarningKind,
    pub(crate) claim: Advice,
    /// The measurements that follow the claim, after a colon.
    pub(crate) figures: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WarningKind {
    Load(Strain),
    MassFailure,
    Unfinished,
    SetAside,
    Paused,
    EarlierFailure,
    /// A limit makes a replacement remove the old clone before it adds the new one.
    NoRoomFirst,
    /// A queue worker is removed although nothing tells whether it has jobs.
    NoDrain,
    /// A removal takes the last clones that run the version in use.
    LastOfVersion,
    /// A new snapshot of the base droplet replaces a version that was built elsewhere.
    ReplacesBuild,
    /// A warning that is identified by its whole claim. Use it only if the claim has no figures
    /// that change, or if its change never waits.
    Fixed,
}

/// How hard the droplets that remain would have to work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Strain {
    AboveTarget,
    Tight,
    Overloaded,
}

impl Warning {
    pub(crate) fn new(kind: WarningKind, claim: impl Into<Advice>) -> Self {
        Self { kind, claim: claim.into(), figures: None }
    }

    pub(crate) fn of_load(strain: Strain, claim: impl Into<Advice>, figures: String) -> Self {
        Self { figures: Some(figures), ..Self::new(WarningKind::Load(strain), claim) }
    }

    /// Removes the measurements from a warning about the load, and only keeps how bad that load is.
    pub(crate) fn drop_load_figures(&mut self) {
        match self.kind {
            WarningKind::Load(Strain::Overloaded) => {
                self.figures = Some("the remaining droplets would be overloaded".to_owned());
            }
            WarningKind::Load(_) => self.figures = None,
            _ => {}
        }
    }

    pub(crate) fn is_of(&self, kind: WarningKind) -> bool {
        self.kind == kind
    }

    /// Returns true if a person who has accepted this warning has accepted the later one, too.
    pub(crate) fn covers(&self, later: &Self) -> bool {
        match (self.kind, later.kind) {
            (WarningKind::Load(accepted), WarningKind::Load(strain)) => strain <= accepted,
            (WarningKind::Fixed, WarningKind::Fixed) => self.claim == later.claim,
            (accepted, kind) => accepted == kind,
        }
    }
}

impl From<String> for Warning {
    fn from(claim: String) -> Self {
        Self::new(WarningKind::Fixed, claim)
    }
}

impl From<Advice> for Warning {
    fn from(claim: Advice) -> Self {
        Self::new(WarningKind::Fixed, claim)
    }
}

impl ToAdvice for Warning {
    fn to_advice(&self) -> Advice {
        match &self.figures {
            Some(figures) => advise!("{}: {figures}", self.claim),
            None => self.claim.clone(),
        }
    }
}

impl Serialize for Warning {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_advice().serialize(serializer)
    }
}

/// The warnings of a plan. A plain text is added as a warning without figures.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Warnings(pub Vec<Warning>);

impl Warnings {
    pub fn push(&mut self, warning: impl Into<Warning>) {
        self.0.push(warning.into());
    }

    pub fn extend(&mut self, warnings: impl IntoIterator<Item = impl Into<Warning>>) {
        self.0.extend(warnings.into_iter().map(Into::into));
    }

    pub fn texts(&self) -> Vec<Advice> {
        self.iter().map(Warning::to_advice).collect()
    }
}

impl Deref for Warnings {
    type Target = [Warning];

    fn deref(&self) -> &[Warning] {
        &self.0
    }
}
