//! Finds out what is new in an operation: reports contain its complete state, records only one
//! step.

use jiff::Timestamp;

use super::record::json_name;
use super::{Record, RecordKind};
use crate::control::scaling::{CloneProgress, OperationState};
use crate::io::cloud::RecentRequests;
use crate::model::cluster::elapsed;

/// The steps of an operation that have been recorded.
#[derive(Debug, Default)]
pub(super) struct Steps {
    clones: Vec<Recorded>,
    is_finished: bool,
}

/// The phases of a clone that have been recorded.
#[derive(Debug, Default)]
struct Recorded {
    started_phases: usize,
    ended_phases: usize,
    /// The last note of the current phase.
    note: Option<String>,
}

impl Steps {
    fn track_clones(&mut self, count: usize) {
        while self.clones.len() < count {
            let recorded = if self.clones.is_empty() {
                Recorded::default()
            } else {
                // All clones share the first phase, which is only recorded for the first clone.
                Recorded { started_phases: 1, ended_phases: 1, note: None }
            };
            self.clones.push(recorded);
        }
    }

    /// Returns records of what is new. The first one contains the requests since the last call.
    pub fn new_records(
        &mut self,
        cluster: &str,
        state: &OperationState,
        now: Timestamp,
        recent: &RecentRequests,
    ) -> Vec<Record> {
        self.track_clones(state.clones.len());

        let mut records = Vec::new();
        for (recorded, clone) in self.clones.iter_mut().zip(&state.clones) {
            recorded.add_records(cluster, state, clone, now, &mut records);
        }

        if !self.is_finished
            && let Some(outcome) = &state.outcome
        {
            let end = state.ended_at.unwrap_or(now);
            let seconds = Some(elapsed(state.started_at, end).as_secs_f64());
            let record =
                Record::from_operation(cluster, state, &state.clones, end, RecordKind::Ended);
            records.push(
                Record { seconds, unchecked: state.is_unchecked(), ..record }.outcome(outcome),
            );
            self.is_finished = true;
        }

        if let Some(first) = records.first_mut() {
            first.requests = recent.take();
        }
        records
    }
}

impl Recorded {
    fn add_records(
        &mut self,
        cluster: &str,
        state: &OperationState,
        clone: &CloneProgress,
        now: Timestamp,
        records: &mut Vec<Record>,
    ) {
        for (index, phase) in clone.phases.iter().enumerate().skip(self.ended_phases) {
            let record = |at, event| Record {
                phase: json_name(&phase.phase),
                ..Record::from_operation(cluster, state, std::slice::from_ref(clone), at, event)
            };

            let is_new_phase = index >= self.started_phases;
            if is_new_phase {
                records.push(record(phase.started_at, RecordKind::PhaseBegun));
                self.started_phases = index + 1;
                self.note = None;
            }
            if phase.note != self.note {
                self.note.clone_from(&phase.note);
                records.push(Record { text: phase.note.clone(), ..record(now, RecordKind::Note) });
            }
            if let Some(end) = phase.ended_at {
                let seconds = Some(elapsed(phase.started_at, end).as_secs_f64());
                records.push(Record { seconds, ..record(end, RecordKind::PhaseEnded) });
                self.ended_phases = index + 1;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::scaling::{Kind, Outcome, Phase, PhaseState};
    use crate::model::cluster::{DropletId, Nonce};

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_763_985_600 + second).unwrap()
    }

    fn phase(phase: Phase, from: i64, to: Option<i64>, note: Option<&str>) -> PhaseState {
        PhaseState {
            phase,
            started_at: at(from),
            ended_at: to.map(at),
            note: note.map(str::to_owned),
        }
    }

    #[test]
    fn each_step_is_recorded_once() {
        let mut steps = Steps::default();
        let mut state = OperationState {
            nonce: Nonce::new(7),
            kind: Kind::Up,
            reason: "by hand".to_owned(),
            started_at: at(0),
            clones: vec![CloneProgress {
                phases: vec![phase(Phase::Lock, 0, None, None)],
                ..CloneProgress::default()
            }],
            outcome: None,
            ended_at: None,
        };
        let mut recorded = Vec::new();
        let mut report = |state: &OperationState| {
            for record in steps.new_records("web", state, at(99), &RecentRequests::default()) {
                let phase = record.phase.unwrap_or_default();
                let text = record.text.unwrap_or_default();
                recorded.push(format!("{:?} {phase}{text} {:?}", record.event, record.seconds));
                assert_eq!(
                    (record.kind.as_deref(), record.droplet),
                    (Some("up"), state.droplet().map(|id| id.0))
                );
            }
        };
        report(&state);
        report(&state);
        state.clones[0].phases[0].note = Some("busy".to_owned());
        report(&state);
        state.clones[0].phases[0].ended_at = Some(at(4));
        state.clones[0].phases.push(phase(Phase::Create, 4, None, None));
        report(&state);
        state.clones[0].droplet = Some(DropletId(3));
        report(&state);
        state.clones[0].phases[1].ended_at = Some(at(6));
        state.outcome = Some(Outcome::Done("it serves".into()));
        state.ended_at = Some(at(6));
        report(&state);
        report(&state);
        let expected = [
            "PhaseBegun lock None",
            "Note lockbusy None",
            "PhaseEnded lock Some(4.0)",
            "PhaseBegun create None",
            "PhaseEnded create Some(2.0)",
            "Ended it serves Some(6.0)",
        ];
        assert_eq!(recorded, expected);
    }

    #[test]
    fn the_phases_of_each_clone_are_recorded_and_the_shared_one_once() {
        let clone = |name: &str| CloneProgress {
            name: Some(name.to_owned()),
            phases: vec![phase(Phase::Lock, 0, Some(2), None), phase(Phase::Create, 2, None, None)],
            ..CloneProgress::default()
        };
        let state = OperationState {
            nonce: Nonce::new(7),
            kind: Kind::Up,
            reason: "by hand".to_owned(),
            started_at: at(0),
            clones: vec![clone("web001"), clone("web002")],
            outcome: None,
            ended_at: None,
        };
        let records =
            Steps::default().new_records("web", &state, at(9), &RecentRequests::default());
        let steps: Vec<_> =
            records.iter().map(|r| (r.droplet_name.as_deref(), r.phase.as_deref())).collect();
        let lock = (Some("web001"), Some("lock"));
        assert_eq!(
            steps,
            [lock, lock, (Some("web001"), Some("create")), (Some("web002"), Some("create"))]
        );
    }
}
