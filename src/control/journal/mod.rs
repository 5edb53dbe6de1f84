//! The journal: a local file that records what was done to a cluster, by whom and why. It has one
//! line of JSON per step of an operation. No decision reads it, and scaling continues if it cannot
//! be written.
//!
//! [`Journal`] records operations, `steps` finds out what is new in an operation, [`Record`] is a
//! line, [`JournalWriter`] writes lines from its own thread, `file` rotates the files, and [`read`]
//! reads them.

mod author;
mod file;
mod legacy;
mod reader;
mod record;
mod steps;
mod writer;

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};

pub use author::Author;
pub use reader::{Contents, Tail, read};
use record::OUTPUT_PHASE;
pub use record::{Record, RecordKind};
use steps::Steps;
pub use writer::JournalWriter;

use crate::control::scaling::{Operation, OperationState, OutputRecorder, Reporter};
use crate::io::cloud::{RecentRequests, ServerClock};
use crate::model::cluster::{Droplet, DropletId, Nonce};
use crate::util::hang::{FILE_LIMIT, unless_hanging};

/// The state folder of the systemd unit.
pub(crate) const SERVICE_FOLDER: &str = "/var/lib/dropscale";

#[derive(Clone)]
pub struct Journal {
    cluster: String,
    /// The id of the account, if known: clusters of different accounts can have the same name.
    account: Option<String>,
    clock: ServerClock,
    writer: Option<Arc<JournalWriter>>,
}

impl Journal {
    /// The journal of this cluster. Without a writer, nothing is recorded.
    pub fn new(cluster: &str, clock: ServerClock, writer: Option<Arc<JournalWriter>>) -> Self {
        Self { cluster: cluster.to_owned(), account: None, clock, writer }
    }

    /// Updates the account id. `None` keeps the last known one.
    pub fn set_account(&mut self, account: Option<String>) {
        self.account = account.or_else(|| self.account.take());
    }

    /// Returns the clones that version `2f7c62e` created, as far as the journal names them and they
    /// were not adopted since.
    pub fn clones_of_first_release(&self) -> BTreeSet<DropletId> {
        let contents = self.writer.as_ref().and_then(|writer| writer.read().ok());
        contents.map_or_else(BTreeSet::new, |contents| legacy::clones(&contents.records))
    }

    /// Like [`Self::clones_of_first_release`], but fails if the file hangs.
    pub(crate) async fn try_clones_of_first_release(&self) -> io::Result<BTreeSet<DropletId>> {
        if self.writer.is_none() {
            return Ok(BTreeSet::new());
        }
        let journal = self.clone();
        unless_hanging("the history file".to_owned(), FILE_LIMIT, move || {
            journal.clones_of_first_release()
        })
        .await
    }

    /// Records that a clone of version `2f7c62e` was adopted.
    pub fn adopted(&self, droplet: &Droplet, nonce: &Nonce) {
        if let Some(writer) = &self.writer {
            let record = legacy::adoption(&self.cluster, droplet, nonce, self.clock.now());
            writer.write(Record { account: self.account.clone(), ..record });
        }
    }

    /// Returns what records the output of `clone.prepare`, as a note.
    pub(crate) fn output_recorder(&self) -> Option<OutputRecorder> {
        let Self { cluster, account, clock, writer } = self.clone();
        let writer = writer?;
        Some(Arc::new(move |state, clone, output| {
            let note = Record::from_operation(
                &cluster,
                state,
                std::slice::from_ref(clone),
                clock.now(),
                RecordKind::Note,
            );
            let (phase, text) = (Some(OUTPUT_PHASE.to_owned()), Some(output.to_owned()));
            writer.write(Record { account: account.clone(), phase, text, ..note });
        }))
    }

    /// Returns a reporter that records each step of an operation, with its recent requests. First
    /// it records the decision that led to the operation. `report` receives the steps as well.
    pub(crate) fn record_operation(
        &self,
        operation: &Operation,
        recent: RecentRequests,
        report: Reporter,
    ) -> Reporter {
        let Some(writer) = self.writer.clone() else { return report };
        let (cluster, account, clock) =
            (self.cluster.clone(), self.account.clone(), self.clock.clone());
        if let Some((decision, why)) = operation.decision.as_ref().zip(operation.explanation()) {
            let record = Record::from_decision(&cluster, decision, why, operation.kind());
            writer.write(Record { account: account.clone(), ..record });
        }
        let (steps, shortfall) = (Mutex::new(Steps::default()), operation.shortfall.clone());
        Arc::new(move |state: &OperationState| {
            let mut steps = steps.lock().unwrap_or_else(PoisonError::into_inner);
            for record in steps.new_records(&cluster, state, clock.now(), &recent) {
                let outcome = state.outcome.as_ref().filter(|_| record.event == RecordKind::Ended);
                let record = match outcome {
                    Some(outcome) => {
                        record.outcome(&outcome.clone().short_of(shortfall.as_deref()))
                    }
                    None => record,
                };
                writer.write(Record { account: account.clone(), ..record });
            }
            report(state);
        })
    }
}
