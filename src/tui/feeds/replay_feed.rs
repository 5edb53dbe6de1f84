//! Reads the recording for the interface. It has its own thread, so that a slow disk delays
//! nothing.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use std::{io, thread};

use tokio::sync::watch;

use crate::control::journal::{self, SERVICE_FOLDER};
use crate::control::recording::{
    FinalLogs, Incident, Playback, RecordedPeriod, Recorder, RecordingKey, find_present_incidents,
    read_live,
};
use crate::control::worker::{AppState, PastMetrics};
use crate::io::live::LiveBatch;
use crate::model::cluster::{DropletId, Observation};
use crate::util::amount::plural;

/// How often the files are checked for new lines.
const INTERVAL: Duration = Duration::from_secs(2);

/// Events go back at least this far, so that the last night is there in the morning.
const MIN_RANGE: Duration = Duration::from_hours(24);

/// What has left the range is forgotten this often.
const RESTART_S: i64 = 3600;

/// The live samples before and after a moment that are read.
const BEFORE_S: i64 = 600;
const AFTER_S: i64 = 240;

/// What the interface needs of the recording.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplayRequest {
    pub cluster: usize,
    /// The recording can only be found once the cluster has been read.
    pub is_observed: bool,
    pub range: Duration,
    /// The second around which live samples are wanted.
    pub moment: Option<i64>,
}

/// What is known of a cluster's past.
#[derive(Debug, Clone, Default)]
pub struct RecordedPast {
    /// The index of the cluster.
    pub cluster: usize,
    /// The cluster's recorded droplets and events.
    pub replay: Arc<Playback>,
    /// The incidents in the recording, the oldest first.
    pub incidents: Arc<Vec<Incident>>,
    /// The live samples around the requested moment.
    pub live: Arc<Vec<LiveBatch>>,
    /// Why something may be missing.
    pub problem: Option<String>,
}

impl RecordedPast {
    pub(crate) fn final_logs(&self, id: DropletId) -> Option<&FinalLogs> {
        self.replay.final_logs.iter().rfind(|logs| logs.droplet == id.0)
    }
}

/// Reads until it is dropped.
pub struct ReplayFeed {
    requests: mpsc::Sender<ReplayRequest>,
    requested: Option<ReplayRequest>,
    results: watch::Receiver<RecordedPast>,
}

impl ReplayFeed {
    pub fn start(
        recorder: Arc<Recorder>,
        state: watch::Receiver<Arc<AppState>>,
    ) -> io::Result<Self> {
        let (requests, received) = mpsc::channel();
        let (sender, results) = watch::channel(RecordedPast::default());

        let mut folders = vec![recorder.state_folder().to_owned(), SERVICE_FOLDER.into()];
        folders.dedup();
        let reader = PastReader {
            recorder,
            folders,
            state,
            loaded: None,
            recording: RecordedPeriod::default(),
            history: Arc::default(),
            moment: None,
        };

        thread::Builder::new()
            .name("replay".to_owned())
            .spawn(move || reader.serve(&received, &sender))?;
        Ok(Self { requests, requested: None, results })
    }

    pub fn request(&mut self, request: ReplayRequest) {
        if self.requested != Some(request) {
            self.requested = Some(request);
            let _ = self.requests.send(request);
        }
    }

    pub async fn next(&mut self) -> Option<RecordedPast> {
        self.results.changed().await.ok()?;
        Some(self.results.borrow_and_update().clone())
    }
}

/// Which part of which recording is in memory.
#[derive(Clone, Copy, PartialEq)]
struct Extent {
    key: RecordingKey,
    range: Duration,
    /// The hour in which reading started.
    hour: i64,
}

struct PastReader {
    recorder: Arc<Recorder>,
    folders: Vec<PathBuf>,
    state: watch::Receiver<Arc<AppState>>,
    loaded: Option<Extent>,
    recording: RecordedPeriod,
    history: Arc<PastMetrics>,
    moment: Option<i64>,
}

impl PastReader {
    fn serve(
        mut self,
        requests: &mpsc::Receiver<ReplayRequest>,
        results: &watch::Sender<RecordedPast>,
    ) {
        let Ok(mut request) = requests.recv() else { return };
        loop {
            let known = results.borrow().clone();
            if let Some(past) = self.read(request, known) {
                results.send_replace(past);
            }
            // Only the newest request counts. Without one, the last is repeated, as the files grow.
            request = match requests.recv_timeout(INTERVAL) {
                Ok(next) => requests.try_iter().last().unwrap_or(next),
                Err(RecvTimeoutError::Timeout) => request,
                Err(RecvTimeoutError::Disconnected) => return,
            };
        }
    }

    /// Returns `None` if nothing has changed.
    fn read(&mut self, request: ReplayRequest, known: RecordedPast) -> Option<RecordedPast> {
        let state = Arc::clone(&self.state.borrow());
        let cluster = state.clusters.get(request.cluster)?;
        let seen = cluster.observation()?;
        let key = self.recorder.key(&cluster.spec.name, seen.account_id.as_deref());
        let now = seen.at.as_second();
        let range = request.range.max(MIN_RANGE);

        // Reading starts over each hour, which forgets what has left the range.
        let extent = Extent { key, range, hour: now / RESTART_S };
        let has_restarted = self.prepare(extent, seen);
        let range_s = i64::try_from(range.as_secs()).ok()?;
        let start = now - range_s;
        let (has_news, problem) = self.read_files(key, [start, now + RESTART_S]);

        let has_new_history = !Arc::ptr_eq(&self.history, &cluster.history);
        let has_new_data = has_restarted || has_news || has_new_history;
        let has_changed = has_new_data || self.moment != request.moment || problem != known.problem;
        if !has_changed {
            return None;
        }

        self.moment = request.moment;
        self.history = Arc::clone(&cluster.history);
        let (replay, incidents) = if has_new_data {
            for cause in self.recorder.withheld_causes(key) {
                self.recording.add_cause(cause);
            }
            let replay = Playback::new(&self.recording, &self.history, self.recorder.run());
            let incidents = find_present_incidents(&self.recording, &replay, cluster, seen.at);
            (Arc::new(replay), Arc::new(incidents))
        } else {
            (known.replay, known.incidents)
        };
        let live = Arc::new(self.read_live_samples(key));
        Some(RecordedPast { cluster: request.cluster, replay, incidents, live, problem })
    }

    /// Tells the recording which droplets belong to the cluster. Returns true if reading starts
    /// over, because the extent has changed.
    fn prepare(&mut self, extent: Extent, observation: &Observation) -> bool {
        let droplets = observation.members.iter().map(|member| member.droplet.id.0);
        if self.loaded == Some(extent) {
            self.recording.identify(droplets);
            return false;
        }

        self.loaded = Some(extent);
        self.recording = RecordedPeriod::default();
        self.recording.identify(droplets);

        let journals = self.folders.iter().filter_map(|folder| journal::read(folder).ok());
        let records: Vec<_> = journals.flat_map(|journal| journal.records).collect();
        self.recording.identify_by_history(&records, observation.account_id.as_deref());
        true
    }

    /// Reads the samples of the cluster's droplets around the requested moment.
    fn read_live_samples(&self, key: RecordingKey) -> Vec<LiveBatch> {
        let Some(moment) = self.moment else { return Vec::new() };
        let droplets = &self.recording.droplets;
        let mut batches = read_live(&self.folders, key, [moment - BEFORE_S, moment + AFTER_S]);
        for batch in &mut batches {
            batch.updates.retain(|update| droplets.contains_key(&update.member.droplet.id.0));
        }
        batches
    }

    /// Returns whether the files had new lines, and the most important problem.
    fn read_files(&mut self, key: RecordingKey, period: [i64; 2]) -> (bool, Option<String>) {
        let mut problems = Vec::new();
        if let Some(why) = self.recorder.problem() {
            problems.push(format!("not recording: {why}"));
        }

        let mut has_news = false;
        for (index, folder) in self.folders.iter().enumerate() {
            let is_service_folder = index > 0;
            match self.recording.read(folder, key, period) {
                Ok(is_new) => has_news |= is_new,
                Err(_) if is_service_folder => {
                    problems.push("the service's recording needs sudo".to_owned());
                }
                Err(error) => problems.push(format!("cannot read the recording: {error}")),
            }
        }

        if self.recording.count_hidden_final_logs() > 0 {
            problems.push("final logs of an unknown account are hidden".to_owned());
        }
        if !self.recording.oversized.is_empty() {
            problems.push("a damaged file was skipped".to_owned());
        }
        if self.recording.damaged > 0 {
            problems.push(format!("{} skipped", plural(self.recording.damaged, "damaged line")));
        }
        (has_news, problems.into_iter().next())
    }
}
