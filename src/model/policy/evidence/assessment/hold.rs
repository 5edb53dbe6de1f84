//! What keeps autoscaling from adding or removing a droplet, whatever the traffic.

use std::time::Duration;

use jiff::Timestamp;

use crate::model::policy::diagnosis::{Evidence, LoadDiagnosis};
use crate::model::policy::evidence::quiet::new_clones_stay_until;
use crate::model::policy::rule::decide::refusals_down;
use crate::model::policy::{Decision, Reason, Refusal, ScalingAction};

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Hold {
    pub why: String,
    pub end: HoldEnd,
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
    pub fn new(why: impl Into<String>, end: HoldEnd) -> Self {
        Self { why: why.into(), end }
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
            holds.push(Self::new("new clones stay", HoldEnd::At(until)));
        }
        longest(holds.into_iter())
    }

    fn of_refusal(refusal: &Refusal, now: Timestamp) -> Option<Self> {
        let wait =
            |why, time: Duration| Some(Self::new(why, HoldEnd::At(now.checked_add(time).ok()?)));
        let open = |why| Some(Self::new(why, HoldEnd::Open));
        match *refusal {
            Refusal::Cooldown { remaining } => wait("cooldown", remaining),
            Refusal::BackingOff { remaining, .. } => wait("waiting after a failure", remaining),
            Refusal::Paused { remaining } => wait("paused", remaining),
            Refusal::AtMinimum { .. } => open("the minimum is reached"),
            Refusal::AtMaximum { .. } => open("the maximum is reached"),
            Refusal::UpOnly => open("scaling down is off"),
            Refusal::Unfinished { .. } => open("an operation is unfinished"),
            // These pass in a moment, or leave the marks true.
            Refusal::InFlight { .. }
            | Refusal::BeingCreated { .. }
            | Refusal::WouldOverload { .. }
            | Refusal::AdviseOnly => None,
            _ => Some(Self::new(refusal.to_string(), HoldEnd::Open)),
        }
    }
}

/// Of equally long holds, the first counts.
fn longest(holds: impl DoubleEndedIterator<Item = Hold>) -> Option<Hold> {
    holds.rev().max_by_key(|hold| match hold.end {
        HoldEnd::At(at) | HoldEnd::Latest(at) => (!hold.only_delays(), at),
        HoldEnd::Open => (true, Timestamp::MAX),
    })
}
