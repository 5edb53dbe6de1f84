//! A machine with its name and its state folder, and the programs that run on it.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dropscale::control::journal::{self, Author, JournalWriter};
use dropscale::control::recording::{
    Playback, RecordedPeriod, Recorder, find_incidents, record_state,
};
use dropscale::scaling::Nonces;
use dropscale::simulator::SimulatedCloud;
use dropscale::tui::RecordedPast;
use dropscale::worker::{ClusterSetup, Controller, Handle, Setup};
use jiff::Timestamp;
use tempfile::TempDir;

use super::truth::{Ending, Operation, Process};
use super::words::Verb;
use crate::random::traffic::run::Stage;
use crate::support::driving;
use crate::support::recorded_cluster::{API, RETENTION};

/// How long a stalled machine may take to write a file.
const PATIENCE: Duration = Duration::from_secs(300);

/// `JournalWriter::flush` gives up after half a second, so a shorter call has succeeded.
const COMPLETE_FLUSH: Duration = Duration::from_millis(400);

/// One process. Those of the same machine share its folder.
pub struct Program {
    pub process: Process,
    folder: Arc<TempDir>,
    journal: Arc<JournalWriter>,
    recorder: Arc<Recorder>,
}

impl Program {
    pub fn on_new_machine(process: Process) -> Self {
        Self::in_folder(process, Arc::new(tempfile::tempdir().unwrap()))
    }

    /// Returns another program, which shares the folder if it has the same host.
    pub fn beside(&self, process: Process) -> Self {
        if process.host == self.process.host {
            return Self::in_folder(process, Arc::clone(&self.folder));
        }
        Self::on_new_machine(process)
    }

    fn in_folder(process: Process, folder: Arc<TempDir>) -> Self {
        let author = Author {
            user: Some("ann".to_owned()),
            host: Some(process.host.to_owned()),
            pid: 1,
            run: process.run.to_owned(),
        };
        let journal = Arc::new(JournalWriter::new(folder.path(), author));
        let recorder = Arc::new(Recorder::new(folder.path(), API, process.run, RETENTION));
        Self { process, folder, journal, recorder }
    }

    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    pub fn controller(&self, stage: &Stage) -> Controller {
        self.adopt(stage.controller())
    }

    /// Makes a controller run on this machine.
    pub fn adopt(&self, controller: Controller) -> Controller {
        let journal = Arc::clone(&self.journal);
        controller.with_host(self.process.host.into()).with_journal(Some(journal))
    }

    /// Starts the control loop of the service if `auto` is set, and otherwise that of an interface.
    pub fn start(&self, stage: &Stage, auto: bool) -> Handle {
        let cluster = ClusterSetup { auto, ..stage.setup.clone() };
        self.start_on(stage.cloud.clone(), cluster, stage.nonces.clone())
    }

    pub fn start_on(
        &self,
        cloud: Arc<SimulatedCloud>,
        cluster: ClusterSetup,
        nonces: Nonces,
    ) -> Handle {
        let setup = Setup {
            focus: if cluster.auto { None } else { Some(0) },
            host: self.process.host.into(),
            journal_writer: Some(Arc::clone(&self.journal)),
            ..Setup::new(vec![cluster], nonces)
        };
        let handle = driving::start(cloud, setup);
        tokio::spawn(record_state(Arc::clone(&self.recorder), handle.state.clone()));
        handle
    }

    /// Waits for the threads that write the files. They drop what virtual time produces too fast.
    pub fn flush(&self) {
        self.recorder.flush(PATIENCE);
        loop {
            let started_at = Instant::now();
            self.journal.flush();
            if started_at.elapsed() < COMPLETE_FLUSH {
                return;
            }
        }
    }

    /// Returns what the interface with this control loop would read of its machine's recording.
    pub fn read_past(&self, interface: &Handle, now: Timestamp) -> RecordedPast {
        let state = Arc::clone(&interface.state.borrow());
        let cluster = &state.clusters[0];
        let account = cluster.observation().and_then(|seen| seen.account_id.as_deref());

        let mut period = RecordedPeriod::default();
        period.read(self.folder(), self.recorder.key("web", account), [0, i64::MAX]).unwrap();
        let replay = Arc::new(Playback::new(&period, &cluster.history, self.process.run));
        let incidents = Arc::new(find_incidents(&period, &replay, &cluster.policy, now));
        RecordedPast { replay, incidents, ..RecordedPast::default() }
    }

    /// Returns the operations that this process has run on droplets.
    pub fn operations(&self) -> Vec<Operation> {
        let mut operations = Vec::<Operation>::new();
        for record in journal::read(self.folder()).unwrap().records {
            let (Some(nonce), Some(kind)) = (&record.operation, &record.kind) else { continue };
            if record.who.run != self.process.run {
                continue;
            }
            let nonce = &nonce.to_string();
            if operations.iter().all(|operation| operation.nonce != *nonce) {
                operations.push(Operation::new(nonce, kind, self.process, record.at));
            }

            let operation = operations.iter_mut().find(|it| it.nonce == *nonce).unwrap();
            if let (Some(id), Some(name)) = (record.droplet, &record.droplet_name) {
                operation.add_droplet(id, name, record.at);
            }
            if let Some(outcome) = &record.outcome {
                operation.end(outcome, record.at);
            }
        }
        // A scale-up can be interrupted before it has a clone, and then has a row on its own machine.
        operations.retain(|it| {
            !it.droplets.is_empty()
                || (it.verb == Some(Verb::Add) && it.ending == Some(Ending::Failed))
        });
        operations
    }
}
