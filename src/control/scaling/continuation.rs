//! Merges the progress of an operation with that of the later ones that have finished its work,
//! possibly on other machines, so that a person sees one result.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::{CloneProgress, OperationState, Outcome, Phase};
use crate::model::cluster::{Advice, Arrival, DropletId, Message, Observation, advise};
use crate::util::advice::dropscale;

impl OperationState {
    /// Returns the new clones whose addition a later operation has to finish.
    pub(crate) fn on_their_way(&self) -> Vec<DropletId> {
        let clones = self.clones.iter().filter(|it| self.kind.is_scaling() && it.is_on_its_way());
        clones.filter_map(|clone| clone.droplet).collect()
    }

    pub(crate) fn has_unconfirmed(&self) -> bool {
        self.kind.is_scaling() && self.clones.iter().any(CloneProgress::is_left_to_balancer)
    }

    /// Adds the phases and the result of a later operation that has continued this one.
    pub(crate) fn append(&mut self, rest: Self) {
        for clone in &mut self.clones {
            if let Some(continued) = rest.clones.iter().find(|it| it.droplet == clone.droplet) {
                clone.phases.extend_from_slice(&continued.phases);
                clone.outcome.clone_from(&continued.outcome);
            }
        }
        self.outcome = rest.outcome;
        self.ended_at = rest.ended_at;
    }

    /// Sets the final result of an addition that ended early and left its clones to later
    /// operations. `later` holds the operations that this process has run since, and the
    /// observation shows what other processes have done.
    pub(crate) fn conclude_addition(&mut self, later: Vec<Self>, observation: &Observation) {
        let awaited = self.on_their_way();
        let was_complete = self.outcome.as_ref().is_some_and(Outcome::is_done);
        let earlier_clones = self.outcomes_of_other_clones(&later);
        for operation in later {
            self.append(operation);
        }
        for clone in &mut self.clones {
            if let Some(id) = clone.droplet
                && awaited.contains(&id)
            {
                clone.conclude_addition(observation.arrival(id), observation.at);
            }
        }

        let outcomes: Vec<&Outcome> =
            self.clones.iter().filter_map(|it| it.outcome.as_ref()).collect();
        let mut texts: Vec<&Message> = outcomes.iter().map(|outcome| outcome.message()).collect();
        texts.extend(earlier_clones.values().map(Outcome::message));
        texts.dedup();
        let text = match texts[..] {
            [only] => only.clone(),
            _ => Advice::join(texts, "; ").into(),
        };
        self.outcome = Some(if outcomes.iter().any(|it| matches!(it, Outcome::Failed(_))) {
            Outcome::Failed(text)
        } else if was_complete && outcomes.iter().all(|it| it.is_done()) {
            Outcome::Done(text)
        } else {
            Outcome::Refused(advise!("{}. That is less than requested", text).into())
        });
        self.ended_at = self.ended_at.max(Some(observation.at));
    }

    /// Returns the last outcome of each clone that only the later operations have worked on.
    fn outcomes_of_other_clones(&self, later: &[Self]) -> BTreeMap<DropletId, Outcome> {
        let mut outcomes = BTreeMap::new();
        for clone in later.iter().flat_map(|operation| &operation.clones) {
            if let (Some(id), Some(outcome)) = (clone.droplet, &clone.outcome)
                && !self.clones.iter().any(|own| own.droplet == Some(id))
            {
                outcomes.insert(id, outcome.clone());
            }
        }
        outcomes
    }
}

impl CloneProgress {
    fn conclude_addition(&mut self, arrival: Arrival, now: Timestamp) {
        let is_complete = arrival == Arrival::Complete;
        if !self.is_on_its_way() {
            // A recovery reports an undone addition as a success, but the addition has failed.
            if !is_complete && let Some(Outcome::Done(text)) = &self.outcome {
                self.outcome = Some(Outcome::Failed(text.clone()));
            }
            return;
        }

        let name = self.name.clone().unwrap_or_default();
        if arrival == Arrival::Pending {
            return;
        }
        if is_complete {
            self.enter(Phase::Cleanup, now);
            self.end_phase(now);
            self.outcome = Some(Outcome::Done(format!("{name} was added").into()));
        } else {
            let text =
                advise!("{name} did not go into service. Check with {}", dropscale("status"));
            self.outcome = Some(Outcome::Failed(text.into()));
        }
    }
}
