//! Reads the final logs of a failed clone, before it is removed.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, join};
use jiff::Timestamp;
use tokio::time::timeout;

use super::Recorder;
use super::entry::{FinalLogs, RecordedDroplet, RecordedEntry};
use crate::io::cloud::SystemClock;
use crate::io::hook::{CloneCall, FailedClone, HookCall, HookEnd, HookError, Hooks};
use crate::io::live::{LiveSample, Sampler, StoredSample};
use crate::io::logs::fetch_final_logs;
use crate::io::ssh::{ConfiguredHooks, Ssh};
use crate::model::cluster::{ClusterSpec, Droplet, Member, Nonce, Outliers, Role};

/// The timeout for reading final logs. The clone's removal waits at most ten seconds for them.
const READING_TIME: Duration = Duration::from_secs(8);

/// Adds the reading of final logs to the configured hooks.
#[derive(Debug)]
pub struct FinalLogsHooks {
    hooks: Arc<ConfiguredHooks>,
    recorder: Option<Arc<Recorder>>,
    /// The final logs collected for a command. While `Some`, logs are read even without `record`.
    collected: Arc<Mutex<Option<Vec<FinalLogs>>>>,
}

impl FinalLogsHooks {
    pub fn new(hooks: Arc<ConfiguredHooks>, recorder: Option<Arc<Recorder>>) -> Self {
        Self { hooks, recorder, collected: Arc::default() }
    }

    /// Reads final logs from now on, and collects them for [`Self::take`].
    pub fn start_collecting(&self) {
        *lock(&self.collected) = Some(Vec::new());
    }

    pub fn take(&self) -> Vec<FinalLogs> {
        lock(&self.collected).take().unwrap_or_default()
    }

    /// Reads the logs of a clone that another machine may be about to remove.
    pub async fn read(&self, spec: &ClusterSpec, clone: &FailedClone) -> FinalLogs {
        let lines =
            fetch_final_logs(&self.hooks.ssh(), &clone.droplet, &spec.logs, READING_TIME).await;
        FinalLogs::new(clone, lines)
    }

    /// Keeps what [`Self::read`] has returned, unless this process has read the clone at its
    /// removal.
    pub fn keep(&self, spec: &ClusterSpec, clone: &FailedClone, final_logs: FinalLogs) {
        let mut collected = lock(&self.collected);
        let Some(collected) = collected.as_mut() else { return };
        if collected.iter().any(|earlier| earlier.droplet == final_logs.droplet) {
            return;
        }

        if let Some(recorder) = &self.recorder {
            recorder.keep_final_logs(&spec.name, clone, &final_logs, None);
        }
        collected.push(final_logs);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Hooks for FinalLogsHooks {
    fn run(&self, call: HookCall) -> BoxFuture<'static, Result<String, HookError>> {
        self.hooks.run(call)
    }

    fn wants_final_logs(&self, records: bool) -> bool {
        let is_collecting = lock(&self.collected).is_some();
        is_collecting || (records && self.recorder.is_some())
    }

    fn is_running(
        &self,
        droplet: &Droplet,
        mark: &Nonce,
    ) -> BoxFuture<'static, Result<bool, HookError>> {
        self.hooks.is_running(droplet, mark)
    }

    fn run_for(&self, call: CloneCall) -> BoxFuture<'static, HookEnd> {
        self.hooks.run_for(call)
    }

    fn keep_final_logs(&self, spec: &ClusterSpec, clone: FailedClone) -> BoxFuture<'static, ()> {
        let ssh = self.hooks.ssh();
        let spec = spec.clone();
        let recorder = self.recorder.clone();
        let collected = Arc::clone(&self.collected);

        async move {
            let read_lines = fetch_final_logs(&ssh, &clone.droplet, &spec.logs, READING_TIME);
            let read_sample = timeout(READING_TIME, sample(&ssh, &clone.droplet));
            let (lines, sample) = join(read_lines, read_sample).await;
            let final_logs = FinalLogs::new(&clone, lines);

            if let Some(recorder) = recorder {
                recorder.keep_final_logs(&spec.name, &clone, &final_logs, sample.ok().flatten());
            }
            if let Some(collected) = lock(&collected).as_mut() {
                // A queue worker can be read before and after its last job. The later log wins.
                if !final_logs.log.is_empty() {
                    collected.retain(|earlier| earlier.droplet != final_logs.droplet);
                }
                collected.push(final_logs);
            }
        }
        .boxed()
    }
}

impl Recorder {
    pub(crate) fn keep_final_logs(
        &self,
        cluster: &str,
        clone: &FailedClone,
        final_logs: &FinalLogs,
        sample: Option<LiveSample>,
    ) {
        let at = final_logs.at;
        let droplet = RecordedDroplet::of(&as_member(&clone.droplet));
        let mut entries = vec![
            (at, RecordedEntry::Droplet(droplet)),
            (at, RecordedEntry::FinalLogs(final_logs.clone())),
        ];
        if let Some(sample) = sample {
            // The sample gets the server's time, from which the local clock may differ.
            let stored = StoredSample::of(&sample, None).at(at);
            entries.push((at, RecordedEntry::Live(final_logs.droplet, stored)));
        }

        self.append(self.key(cluster, clone.account.as_deref()), at, entries);
    }
}

fn as_member(droplet: &Droplet) -> Member {
    Member::new(droplet.clone(), Role::Clone, false)
}

async fn sample(ssh: &Ssh, droplet: &Droplet) -> Option<LiveSample> {
    let members = [as_member(droplet)];
    let outliers = Outliers::new(&members, Timestamp::UNIX_EPOCH, Duration::ZERO);
    let mut sampler = Sampler::new(Arc::new(ssh.clone()), Arc::new(SystemClock));
    sampler.set_members(&members, &[], &outliers);

    loop {
        // The sampler has one droplet, so a batch has at most one update.
        let mut batch = sampler.next().await;
        let mut update = batch.updates.pop()?;
        if update.error.is_some() {
            return None;
        }
        if let Some(sample) = update.samples.pop() {
            return Some(sample);
        }
    }
}
