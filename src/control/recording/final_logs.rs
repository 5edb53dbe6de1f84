//! Reads the final logs of a failed clone, before it is removed.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, join};
use jiff::Timestamp;
use tokio::time::timeout;

use super::Recorder;
use super::entry::{LastWords, RecordedDroplet, RecordedEntry};
use crate::io::cloud::SystemClock;
use crate::io::hook::{CloneCall, CloneHooks, FailedClone, HookCall, HookEnd, HookError, Hooks};
use crate::io::live::{LiveSample, Sampler, StoredSample};
use crate::io::logs::read_last_lines;
use crate::io::ssh::{ConfiguredHooks, Ssh};
use crate::model::cluster::{ClusterSpec, Droplet, Member, Nonce, Outliers, Role};

/// The removal waits ten seconds at most.
const READING_TIME: Duration = Duration::from_secs(8);

/// Adds the reading of final logs to the configured hooks.
#[derive(Debug)]
pub struct FinalLogsHooks {
    hooks: Arc<ConfiguredHooks>,
    recorder: Option<Arc<Recorder>>,
    /// `Some` if a command wants them, whatever the configuration says.
    collected: Arc<Mutex<Option<Vec<LastWords>>>>,
}

impl FinalLogsHooks {
    pub fn new(hooks: Arc<ConfiguredHooks>, recorder: Option<Arc<Recorder>>) -> Self {
        Self { hooks, recorder, collected: Arc::default() }
    }

    /// Reads final logs from now on, and collects them for [`Self::take`].
    pub fn start_collecting(&self) {
        *lock(&self.collected) = Some(Vec::new());
    }

    pub fn take(&self) -> Vec<LastWords> {
        lock(&self.collected).take().unwrap_or_default()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Hooks for FinalLogsHooks {
    fn run(&self, call: HookCall) -> BoxFuture<'static, Result<String, HookError>> {
        self.hooks.run(call)
    }

    fn of_cluster(&self, name: &str) -> CloneHooks {
        let hooks = self.hooks.of_cluster(name);
        let is_collecting = lock(&self.collected).is_some();
        CloneHooks { records: is_collecting || (hooks.records && self.recorder.is_some()), ..hooks }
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
        let (ssh, spec) = (self.hooks.ssh(), spec.clone());
        let (recorder, collected) = (self.recorder.clone(), Arc::clone(&self.collected));
        async move {
            let lines = read_last_lines(&ssh, &clone.droplet, &spec.logs, READING_TIME);
            let (lines, sample) =
                join(lines, timeout(READING_TIME, sample(&ssh, &clone.droplet))).await;
            let words = LastWords::new(&clone, lines);
            if let Some(recorder) = recorder {
                recorder.keep_final_logs(&spec.name, &clone, &words, sample.ok().flatten());
            }
            if let Some(all) = lock(&collected).as_mut() {
                // A worker can be read before and after its last job.
                all.retain(|earlier| earlier.droplet != words.droplet || words.log.is_empty());
                all.push(words);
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
        words: &LastWords,
        sample: Option<LiveSample>,
    ) {
        let (at, droplet) = (words.at, RecordedDroplet::of(&as_member(&clone.droplet)));
        // The local clock may differ from the server's.
        let sample = sample.map(|sample| {
            RecordedEntry::Live(words.droplet, StoredSample::of(&sample, None).at(at))
        });
        let entries = [RecordedEntry::Droplet(droplet), RecordedEntry::LastWords(words.clone())];
        let key = self.key(cluster, clone.account.as_deref());
        self.append(key, at, entries.into_iter().chain(sample).map(|entry| (at, entry)).collect());
    }
}

fn as_member(droplet: &Droplet) -> Member {
    Member::new(droplet.clone(), Role::Clone, false)
}

async fn sample(ssh: &Ssh, droplet: &Droplet) -> Option<LiveSample> {
    let member = &as_member(droplet);
    let mut sampler = Sampler::new(Arc::new(ssh.clone()), Arc::new(SystemClock));
    sampler.set_members(
        [member],
        &[],
        &Outliers::new(std::slice::from_ref(member), Timestamp::UNIX_EPOCH, Duration::ZERO),
    );
    loop {
        let mut update =
            sampler.next().await.updates.pop().filter(|update| update.error.is_none())?;
        if let Some(sample) = update.samples.pop() {
            return Some(sample);
        }
    }
}
