//! The few words that say what keeps droplets, or holds a change back.

use crate::model::cluster::{Advice, ToAdvice};
use crate::model::policy::evidence::diagnosis::{Basis, Floor};
use crate::model::policy::{HoldCause, Refusal};

impl ToAdvice for HoldCause {
    fn to_advice(&self) -> Advice {
        let words = match self {
            Self::Refused(Refusal::Cooldown { .. }) => "cooldown",
            Self::Refused(Refusal::BackingOff { .. }) => "waiting after a failure",
            Self::Refused(Refusal::Paused { .. }) => "paused",
            Self::Refused(Refusal::AtMinimum { .. }) => "the minimum is reached",
            Self::Refused(Refusal::AtMaximum { .. }) => "the maximum is reached",
            Self::Refused(Refusal::HarmfulDroplet { .. }) => "one more droplet caused errors",
            Self::Refused(Refusal::UpOnly) => "scaling down is off",
            Self::Refused(Refusal::Unfinished { .. }) => "an operation is unfinished",
            Self::Refused(other) => return other.to_advice(),
            Self::NewClones => "new clones stay",
            Self::Changing => "not while droplets come or go",
            Self::Growing => "the next mark follows once all droplets serve",
            Self::Visitors => "errors and response times decide for now",
            Self::NotOfLoad => "not for the load alone",
            Self::UnconfirmedLimit => "once visitors suffer, which would confirm the limit",
            Self::ErroredBalancer => "not while the load balancer has an error",
            Self::Command => "not while a command works on droplets",
            Self::RecentTrouble => "not until visitors have stayed fine for a few samples",
            Self::Trouble => "not while visitors suffer",
            Self::Outage => "not during a possible outage",
        };
        words.into()
    }
}

impl Floor {
    /// Says why the droplets are needed. `None` if the evidence only limits or undoes an addition.
    pub fn describe(self) -> Option<&'static str> {
        let Some(basis) = self.basis else { return Some("kept for a command") };
        Some(match basis {
            Basis::Harm => "kept during trouble",
            Basis::Overload => "a load that was fine",
            Basis::VisitorTrial => "tried for visitors",
            Basis::Limit => "the learned limit",
            Basis::SmallSteps => "one step at a time",
            Basis::ErroredBalancer => "load balancer error",
            Basis::Outage => "may be an outage",
            Basis::Spread => "the busiest droplet",
            Basis::Noise => "room for noise",
            Basis::OnlyDroplet | Basis::Trial(_) | Basis::HealthTrial | Basis::Bottleneck => {
                return None;
            }
        })
    }
}
