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
            Self::Changing => "no removal while droplets are being added or removed",
            Self::Growing => "the load for the next addition is only known once all droplets serve",
            Self::Visitors => "errors and response times decide for now",
            Self::NotOfLoad => "the load alone would not cause this change",
            Self::UnconfirmedLimit => {
                "no addition until errors or slow responses confirm the learned limit"
            }
            Self::ErroredBalancer => "no removal while the load balancer has an error",
            Self::Command => "no removal while a command works on droplets",
            Self::RecentTrouble => "no removal until visitors have stayed fine for a few samples",
            Self::Trouble => "no removal while visitors suffer",
            Self::Outage => "no removal during a possible outage",
        };
        words.into()
    }
}

impl Floor {
    /// Says why the droplets are needed. `None` if the evidence only limits or undoes an addition.
    pub fn describe(self) -> Option<&'static str> {
        let Some(basis) = self.basis else { return Some("kept while a command runs") };
        Some(match basis {
            Basis::Harm => "kept during trouble",
            Basis::Overload => "back to a load that worked",
            Basis::VisitorTrial => "added to see if it helps",
            Basis::Limit => "the learned limit",
            Basis::SmallSteps => "one step at a time",
            Basis::ErroredBalancer => "load balancer error",
            Basis::Outage => "may be an outage",
            Basis::Spread => "relieves the busiest one",
            Basis::Noise => "room for random peaks",
            Basis::OnlyDroplet | Basis::Trial(_) | Basis::HealthTrial | Basis::Bottleneck => {
                return None;
            }
        })
    }
}
