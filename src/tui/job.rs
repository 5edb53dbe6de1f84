//! A command that runs beside the interface, which shows its text in a pane. The commands are a higher
//! layer, so their runner is passed in.

use std::sync::Arc;
use std::time::Instant;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::view::Context;
use crate::config::Config;
use crate::io::ssh::RemoteCommand;
use crate::model::cluster::{Droplet, GroupId};

/// Why no other job starts while one runs a command on droplets.
pub(super) const STILL_RUNNING: &str =
    "A command is still running on the droplets. Wait for it, or cancel it in its pane";

#[derive(Debug, Clone, PartialEq)]
pub struct Job {
    pub title: String,
    pub kind: JobKind,
    /// What to do next. It stays in sight below the text.
    pub afterword: Option<String>,
}

impl Job {
    pub fn new(title: impl Into<String>, kind: JobKind) -> Self {
        Self { title: title.into(), kind, afterword: None }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub enum JobKind {
    /// A command that only reads, as the words of its line.
    Command(Vec<String>),
    /// Runs a line on these droplets at once.
    Run { droplets: Vec<Droplet>, command: RemoteCommand },
    /// Reads the configuration again, and lists what has changed.
    ConfigChanges,
}

/// What is on the screen when a job starts.
pub struct JobScope {
    pub subject: JobSubject,
    /// The last valid configuration. The demo has none.
    pub config: Option<Arc<Config>>,
    /// The other machine that scales the cluster, if there is one.
    pub other_scaler: Option<String>,
    /// The key of the palette, if commands that change the cluster can be typed there.
    pub palette_key: Option<String>,
    /// The columns of the pane.
    pub width: u16,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JobSubject {
    /// A configured cluster, by its name.
    Cluster(String),
    Group(GroupId),
}

/// What a job has printed so far.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JobOutput {
    /// The text, with the codes of its colours.
    pub text: Arc<String>,
    /// What the job does at the moment.
    pub progress: Option<String>,
    pub end: Option<JobEnd>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobEnd {
    Done,
    Failed,
    Cancelled,
}

pub trait JobRunner: Send + Sync {
    /// Starts a job, and returns at once. The last change of `output` sets its end.
    fn start(
        &self,
        job: Job,
        scope: JobScope,
        output: watch::Sender<JobOutput>,
        cancelled: CancellationToken,
    );
}

/// The running job, or the last one.
pub(crate) struct ShownJob {
    /// Counts the jobs.
    pub number: u64,
    pub job: Job,
    pub started_at: Instant,
    pub output: JobOutput,
}

impl ShownJob {
    pub fn is_running(&self) -> bool {
        self.output.end.is_none()
    }
}

impl Context<'_> {
    /// Returns true while a job runs a command on droplets, which nothing should cut off unasked.
    pub(super) fn runs_command(&self) -> bool {
        self.job.is_some_and(|it| it.is_running() && matches!(it.job.kind, JobKind::Run { .. }))
    }
}
