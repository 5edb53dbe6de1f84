//! The one verb of each action on droplets, and the phrases that dialogs, the headline and the events
//! make of it.

use super::{Kind, OperationState};
use crate::model::cluster::short_list;

/// The forms of a verb, such as `put`, `putting`, `put` and ` back`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Verb {
    base: &'static str,
    ongoing: &'static str,
    past: &'static str,
    /// What follows the object, with its leading space.
    particle: &'static str,
}

impl Verb {
    pub const ADD: Self = Self::new("add", "adding", "added");
    pub const REMOVE: Self = Self::new("remove", "removing", "removed");
    pub const REPLACE: Self = Self::new("replace", "replacing", "replaced");
    pub const DELETE: Self = Self::new("delete", "deleting", "deleted");
    pub const RELEASE: Self = Self::new("release", "releasing", "released");
    pub const RENEW: Self = Self::new("renew", "renewing", "renewed");
    pub const ROLL_BACK: Self = Self::new("roll back to", "rolling back to", "rolled back to");
    pub const RUN: Self = Self::new("run", "running", "run");
    const TAKE_OUT: Self = Self { particle: " out", ..Self::new("take", "taking", "taken") };
    const PUT_BACK: Self = Self { particle: " back", ..Self::new("put", "putting", "put") };
    const POWER_ON: Self = Self { particle: " on", ..Self::new("power", "powering", "powered") };
    const REBOOT: Self = Self::new("reboot", "rebooting", "rebooted");
    const POWER_CYCLE: Self = Self::new("power-cycle", "power-cycling", "power-cycled");

    const fn new(base: &'static str, ongoing: &'static str, past: &'static str) -> Self {
        Self { base, ongoing, past, particle: "" }
    }

    /// Returns a phrase such as `put web001 back`.
    pub fn imperative(self, object: &str) -> String {
        format!("{} {object}{}", self.base, self.particle)
    }

    /// Returns a phrase such as `putting web001 back`.
    pub fn ongoing(self, object: &str) -> String {
        format!("{} {object}{}", self.ongoing, self.particle)
    }

    /// Returns a clause such as `web001 has been put back`, about this many droplets.
    pub fn completed(self, names: &str, count: usize) -> String {
        let has = if count == 1 { "has" } else { "have" };
        format!("{names} {has} been {}{}", self.past, self.particle)
    }
}

impl Kind {
    /// Returns the verb of an operation that does one thing to all of its droplets.
    pub(crate) fn verb(self) -> Option<Verb> {
        Some(match self.whole() {
            Self::Up => Verb::ADD,
            Self::Down => Verb::REMOVE,
            Self::Detach => Verb::TAKE_OUT,
            Self::Attach => Verb::PUT_BACK,
            Self::PowerOn => Verb::POWER_ON,
            Self::Reboot => Verb::REBOOT,
            Self::PowerCycle => Verb::POWER_CYCLE,
            _ => return None,
        })
    }
}

impl OperationState {
    /// Says what the operation does, such as `putting web001 back`.
    pub(crate) fn describe_work(&self) -> String {
        let names = self.names();
        let activity = self.kind.words().activity.to_lowercase();
        // The start of a release only writes tags to the base droplet.
        if names.is_empty() || self.kind == Kind::Deploy {
            return activity;
        }

        let names = short_list(&names, |name| *name);
        match self.kind.verb() {
            Some(verb) => verb.ongoing(&names),
            None => format!("{activity} on {names}"),
        }
    }
}
