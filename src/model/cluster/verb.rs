//! The one verb of each action on droplets, and the phrases that dialogs, the headline and the events
//! make of it.

/// The forms of a verb, such as `put`, `putting`, `put` and ` back`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Verb {
    base: &'static str,
    ongoing: &'static str,
    past: &'static str,
    participle: &'static str,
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
    pub const COMPLETE: Self = Self::new("complete", "completing", "completed");
    pub const ROLL_BACK: Self = Self::new("roll back to", "rolling back to", "rolled back to");
    pub const RUN: Self = Self { participle: "run", ..Self::new("run", "running", "ran") };
    pub const RUN_COMMAND: Self = Self {
        participle: "run a command on",
        ..Self::new("run a command on", "running a command on", "ran a command on")
    };
    pub const TAKE_OUT: Self =
        Self { participle: "taken", particle: " out", ..Self::new("take", "taking", "took") };
    pub const PUT_BACK: Self = Self { particle: " back", ..Self::new("put", "putting", "put") };
    pub const POWER_ON: Self =
        Self { particle: " on", ..Self::new("power", "powering", "powered") };
    pub const REBOOT: Self = Self::new("reboot", "rebooting", "rebooted");
    pub const POWER_CYCLE: Self = Self::new("power-cycle", "power-cycling", "power-cycled");
    pub const PAUSE: Self = Self::new("pause", "pausing", "paused");
    pub const RESUME: Self = Self::new("resume", "resuming", "resumed");
    pub const SET: Self = Self::new("set", "setting", "set");
    pub const END: Self = Self::new("end", "ending", "ended");
    pub const FORGET: Self =
        Self { participle: "forgotten", ..Self::new("forget", "forgetting", "forgot") };

    const fn new(base: &'static str, ongoing: &'static str, past: &'static str) -> Self {
        Self { base, ongoing, past, participle: past, particle: "" }
    }

    /// Returns a phrase such as `put web001 back`.
    pub fn imperative(self, object: &str) -> String {
        format!("{} {object}{}", self.base, self.particle)
    }

    /// Returns a phrase such as `putting web001 back`.
    pub fn ongoing(self, object: &str) -> String {
        format!("{} {object}{}", self.ongoing, self.particle)
    }

    /// Returns a phrase such as `took web001 out`.
    pub fn past(self, object: &str) -> String {
        format!("{} {object}{}", self.past, self.particle)
    }

    /// Returns a phrase that follows `has`, such as `taken web001 out`.
    pub fn perfect(self, object: &str) -> String {
        format!("{} {object}{}", self.participle, self.particle)
    }

    /// Returns a clause such as `web001 has been put back`, about this many droplets.
    pub fn completed(self, names: &str, count: usize) -> String {
        if self == Self::RUN_COMMAND {
            return format!("a command has run on {names}");
        }
        let has = if count == 1 { "has" } else { "have" };
        format!("{names} {has} been {}{}", self.participle, self.particle)
    }
}
