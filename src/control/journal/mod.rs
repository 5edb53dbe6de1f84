//! The history file, called the journal in code: a local file that records what was done to a
//! cluster, by whom and why. It has one line of JSON per step of an operation. No decision reads
//! it, and scaling continues if it cannot be written.
//!
//! [`Journal`] records operations, `steps` finds out what is new in an operation, `Record` is a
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
pub use reader::read;
pub(crate) use reader::{Contents, Tail, is_full};
use record::OUTPUT_PHASE;
pub(crate) use record::Record;
pub use record::RecordKind;
use steps::Steps;
pub use writer::JournalWriter;

use crate::control::scaling::{
    Kind, Operation, OperationState, Origin, Outcome, OutputRecorder, Reporter,
};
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
    pub(crate) fn set_account(&mut self, account: Option<String>) {
        if account.is_some() {
            self.account = account;
        }
    }

    /// Returns the clones that version `2f7c62e` created, as far as the journal names them and they
    /// were not adopted since.
    pub(crate) fn clones_of_first_release(&self) -> BTreeSet<DropletId> {
        if let Some(writer) = &self.writer
            && let Ok(contents) = writer.read()
        {
            return legacy::clones(&contents.records);
        }
        BTreeSet::new()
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
    pub(crate) fn adopted(&self, droplet: &Droplet, nonce: &Nonce) {
        if let Some(writer) = &self.writer {
            let record = legacy::adoption(&self.cluster, droplet, nonce, self.clock.now());
            writer.write(Record { account: self.account.clone(), ..record });
        }
    }

    /// Records an end that is not that of any operation, such as the cancellation of a confirmed change.
    /// Its record looks like an operation without steps.
    pub(crate) fn record_end(
        &self,
        kind: Kind,
        droplet: Option<&Droplet>,
        nonce: &Nonce,
        outcome: &Outcome,
    ) {
        let Some(writer) = &self.writer else { return };
        let record = Record {
            account: self.account.clone(),
            operation: Some(nonce.clone()),
            kind: Some(kind.key().to_owned()),
            reason: Some("requested by hand".to_owned()),
            droplet: droplet.map(|droplet| droplet.id.0),
            droplet_name: droplet.map(|droplet| droplet.name.clone()),
            ..Record::new(self.clock.now(), &self.cluster, RecordKind::Ended)
        };
        writer.write(record.outcome(outcome));
    }

    /// Returns a callback that records the output of `clone.prepare` as a note.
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
            writer.write(Record {
                account: account.clone(),
                phase: Some(OUTPUT_PHASE.to_owned()),
                text: Some(output.to_owned()),
                ..note
            });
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
        let Self { cluster, account, clock, writer } = self.clone();
        let Some(writer) = writer else { return report };

        if let Some(decision) = operation.decision()
            && let Some(why) = operation.explanation()
        {
            let record = Record::from_decision(&cluster, decision, &why, operation.kind());
            writer.write(Record { account: account.clone(), ..record });
        }

        let steps = Mutex::new(Steps::default());
        let shortfall = match &operation.origin {
            Origin::Command { shortfall, .. } => shortfall.clone(),
            _ => None,
        };
        Arc::new(move |state: &OperationState| {
            let mut steps = steps.lock().unwrap_or_else(PoisonError::into_inner);
            for mut record in steps.new_records(&cluster, state, clock.now(), &recent) {
                if record.event == RecordKind::Ended
                    && let Some(outcome) = state.outcome.clone()
                {
                    record = record.outcome(&outcome.short_of(shortfall.as_ref()));
                }
                writer.write(Record { account: account.clone(), ..record });
            }
            report(state);
        })
    }
}
