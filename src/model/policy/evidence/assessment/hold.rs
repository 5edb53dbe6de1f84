//! What keeps autoscaling from adding or removing a droplet, whatever the traffic.

use jiff::Timestamp;

use crate::model::policy::evidence::diagnosis::{Evidence, LoadDiagnosis};
use crate::model::policy::evidence::quiet::new_clones_stay_until;
use crate::model::policy::rule::decide::refusals_down;
use crate::model::policy::{Decision, Reason, Refusal, ScalingAction};

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Hold {
    pub cause: HoldCause,
    pub end: HoldEnd,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum HoldCause {
    Refused(Refusal),
    /// A full forecast keeps new clones for a while.
    NewClones,
    ErroredBalancer,
    /// A series, a replacement, `attach` or `power-on` has left its tag.
    Command,
    Trouble,
    RecentTrouble,
    Outage,
    /// Not all droplets serve, so there is no mark for a removal.
    Changing,
    /// Not all droplets serve, so there is no mark for an addition.
    Growing,
    /// Errors or slow responses decide on additions, and the load does not.
    Visitors,
    /// No load would lead to the change.
    NotOfLoad,
    /// Only a confirmed limit adds droplets.
    UnconfirmedLimit,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum HoldEnd {
    /// The change only has to wait for this time.
    At(Timestamp),
    /// The hold ends with its cause, or else at this time.
    Latest(Timestamp),
    Open,
}

impl Hold {
    pub fn new(cause: HoldCause, end: HoldEnd) -> Self {
        Self { cause, end }
    }

    pub fn only_delays(&self) -> bool {
        matches!(self.end, HoldEnd::At(_))
    }

    pub(super) fn of_addition(decision: &Decision, evidence: Evidence<'_>) -> Option<Self> {
        let Evidence { observation, spec, policy, .. } = evidence;
        let mut refusals = Vec::new();
        if let (0, limit) = policy.room_for_clones(observation, spec) {
            refusals.push(limit);
        }
        if let Some(remaining) = observation.pause() {
            refusals.push(Refusal::Paused { remaining });
        }
        if decision.wanted == ScalingAction::Up {
            refusals.extend_from_slice(&decision.blocked_by);
        }
        longest(refusals.iter().filter_map(|refusal| Self::of_refusal(refusal, decision.at)))
    }

    pub(super) fn of_removal(
        decision: &Decision,
        diagnosis: &LoadDiagnosis,
        evidence: Evidence<'_>,
    ) -> Option<Self> {
        let Evidence { observation, spec, policy, .. } = evidence;
        let mut refusals = refusals_down(&decision.rules, &Reason::Calm, observation, spec, policy);
        if decision.wanted == ScalingAction::Down {
            refusals.extend_from_slice(&decision.blocked_by);
        }

        let mut holds: Vec<Self> =
            refusals.iter().filter_map(|refusal| Self::of_refusal(refusal, decision.at)).collect();
        holds.extend(diagnosis.hold());
        if decision.has_full_forecast()
            && let Some(until) = new_clones_stay_until(observation)
        {
            holds.push(Self::new(HoldCause::NewClones, HoldEnd::At(until)));
        }
        longest(holds.into_iter())
    }

    fn of_refusal(refusal: &Refusal, now: Timestamp) -> Option<Self> {
        let end = match *refusal {
            Refusal::Cooldown { remaining }
            | Refusal::BackingOff { remaining, .. }
            | Refusal::Paused { remaining } => HoldEnd::At(now.checked_add(remaining).ok()?),
            // These refusals end soon, or do not change the load at which scaling starts.
            Refusal::Locked(_)
            | Refusal::Reserved(_)
            | Refusal::PersonWaiting(_)
            | Refusal::Busy
            | Refusal::BeingCreated { .. }
            | Refusal::WouldOverload { .. }
            | Refusal::AdviseOnly => return None,
            _ => HoldEnd::Open,
        };
        Some(Self::new(HoldCause::Refused(refusal.clone()), end))
    }
}

/// Returns the hold that lasts longest, and the first one in a tie.
fn longest(holds: impl DoubleEndedIterator<Item = Hold>) -> Option<Hold> {
    holds.rev().max_by_key(|hold| match hold.end {
        HoldEnd::At(at) | HoldEnd::Latest(at) => (!hold.only_delays(), at),
        HoldEnd::Open => (true, Timestamp::MAX),
    })
}
