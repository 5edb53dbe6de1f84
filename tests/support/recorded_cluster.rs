//! A cluster whose time passes at will, and which is recorded as by the service. The benchmark uses
//! it, too.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::{DropletId, Health, Member, Metric, Sample, Series};
use dropscale::control::recording::{LiveRecorder, Recorder, RecordingLimits, StateRecorder};
use dropscale::io::live::{Disk, Gauge, LiveBatch, LiveSample, LiveUpdate, ProgramUsage, Scan};
use dropscale::model::findings::Level;
use dropscale::tui::fixtures::Fixture;
use dropscale::worker::{ClusterState, Event, EventKind, PastMetrics};
use jiff::Timestamp;

pub const API: &str = "http://api";
pub const HOUR_S: i64 = 3600;
pub const RETENTION: RecordingLimits =
    RecordingLimits { hours: 7 * 24, bytes: 200_000_000, reserve_bytes: 0 };

const METRICS: [Metric; 5] =
    [Metric::Load, Metric::Cpu, Metric::FreeMemory, Metric::Memory, Metric::OutboundBandwidth];
const PROGRAMS: [&str; 8] =
    ["puma", "nginx", "sidekiq", "systemd-journal", "do-agent", "sshd", "systemd", "[kernel]"];

pub struct RecordedCluster {
    pub recorder: Recorder,
    pub state: ClusterState,
    pub members: Vec<Member>,
    pub second: i64,
    /// With `record = true`.
    pub live: Option<LiveRecorder>,
    /// The number of droplets that have live samples.
    pub max_sampled: usize,
    /// The droplet on which `convert` runs.
    pub runaway: Option<DropletId>,
    watch: StateRecorder,
    /// As the sampler has them: a droplet is shared until the next refresh.
    sampled: Vec<Arc<Member>>,
    last_samples: BTreeMap<DropletId, LiveSample>,
}

pub fn time(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

impl RecordedCluster {
    pub fn new(
        droplets: usize,
        second: i64,
        folder: &Path,
        run: &str,
        retention: RecordingLimits,
    ) -> Self {
        let mut state = Fixture::new(droplets).build().clusters.remove(0);
        state.events = Arc::default();
        let mut members = state.observation().unwrap().members.clone();
        for member in &mut members {
            member.droplet.created_at = time(second - HOUR_S);
        }
        let recorder = Recorder::new(folder, API, run, retention);
        Self {
            recorder,
            state,
            members,
            second,
            live: None,
            max_sampled: usize::MAX,
            runaway: None,
            watch: StateRecorder::default(),
            sampled: Vec::new(),
            last_samples: BTreeMap::new(),
        }
    }

    pub fn report(&mut self, level: Level, text: &str) {
        let events = Arc::make_mut(&mut self.state.events);
        let id = events.last().map_or(0, |event| event.id + 1);
        let kind = EventKind::Finding { level, droplet: None, text: text.into() };
        *events = vec![Event::new(id, time(self.second), kind)];
    }

    /// Refreshes every 30 seconds, and waits for the disk.
    pub fn pass(&mut self, seconds: i64) {
        let step = if self.live.is_some() { 1 } else { 30 };
        for _ in 0..seconds / step {
            if self.second % 30 == 0 {
                self.refresh();
            }
            if self.live.is_some() {
                self.record_samples();
            }
            self.second += step;
            if self.second % 120 == 0 {
                self.recorder.flush(Duration::from_secs(60));
            }
        }
        self.recorder.flush(Duration::from_secs(60));
    }

    fn cpu_percent(&self, id: DropletId) -> f64 {
        let noise = fastrand::Rng::with_seed(id.0 ^ self.second.unsigned_abs()).f64() * 10.0;
        if self.runaway == Some(id) { 100.0 } else { 25.0 + noise }
    }

    fn refresh(&mut self) {
        let seen = Arc::make_mut(&mut self.state.evaluation.as_mut().unwrap().observation);
        (seen.at, seen.members) = (time(self.second), self.members.clone());
        self.sampled = self.members.iter().take(self.max_sampled).cloned().map(Arc::new).collect();
        self.state.next_refresh = Some(time(self.second + 30));
        if self.second % 120 == 0 {
            let metrics = |member: &Member| {
                let sample =
                    Sample { at: time(self.second), value: self.cpu_percent(member.droplet.id) };
                (member.droplet.id, METRICS.map(|metric| (metric, Series::new([sample]))).into())
            };
            self.state.history = Arc::new(PastMetrics {
                droplets: self.members.iter().map(metrics).collect(),
                ..PastMetrics::default()
            });
        }
        self.watch.record(&self.state, &self.recorder);
    }

    fn record_samples(&mut self) {
        let mut updates = Vec::new();
        for member in &self.sampled {
            let sample = self.sample(member.droplet.id);
            self.last_samples.insert(member.droplet.id, sample.clone());
            updates.push(LiveUpdate {
                member: Arc::clone(member),
                samples: vec![sample],
                error: None,
            });
        }
        self.live.as_mut().unwrap().record(
            LiveBatch { second: self.second, updates },
            &self.state,
            &self.recorder,
        );
    }

    fn sample(&self, id: DropletId) -> LiveSample {
        let (second, last, cpu) = (self.second, self.last_samples.get(&id), self.cpu_percent(id));
        let last_scan = last.and_then(|last| last.scan.as_ref());
        let scan = last_scan
            .filter(|_| second % 4 > 0)
            .cloned()
            .unwrap_or_else(|| self.scan(id, last_scan));
        let disk = || Disk {
            path: "/".to_owned(),
            used_bytes: 9e9,
            available_bytes: 4e10,
            inodes_percent: Some(6.0),
            is_read_only: false,
        };
        let disks = last
            .filter(|_| second % 20 > 0)
            .map_or_else(|| Arc::new(vec![disk()]), |last| last.disks.clone());
        let sample = LiveSample::new(second, 864_000.0, Some(scan), disks);
        let small = [
            Gauge::Steal,
            Gauge::IoWait,
            Gauge::CpuPressure,
            Gauge::MemoryPressure,
            Gauge::IoPressure,
            Gauge::Load,
        ];
        let large = [
            Gauge::Cpu,
            Gauge::Memory,
            Gauge::FreeMemory,
            Gauge::Inbound,
            Gauge::Outbound,
            Gauge::Connections,
        ];
        let values =
            small.map(|it| (it, cpu / 50.0)).into_iter().chain(large.map(|it| (it, cpu.min(80.0))));
        values.fold(sample.with(Gauge::OomKills, 0.0), |sample, (gauge, value)| {
            sample.with(gauge, value)
        })
    }

    /// The three busiest programs differ from the previous scan.
    fn scan(&self, id: DropletId, previous: Option<&Arc<Scan>>) -> Arc<Scan> {
        let program = |name: &str, cpu_percent, memory_kib| ProgramUsage {
            name: name.into(),
            processes: 1,
            cpu_percent,
            memory_kib,
            counts_shared_once: true,
            started_s: 12,
            pid: 4711,
        };
        let memory_kib = |rank: u32| 160_000 / rank + u32::from(rank <= 3 && self.second % 8 == 0);
        let usual = (1..)
            .zip(PROGRAMS)
            .map(|(rank, name)| program(name, 24.0 / f64::from(rank * rank), memory_kib(rank)));
        let runaway = (self.runaway == Some(id)).then(|| program("convert", 71.0, 798_000));
        Arc::new(Scan::new(
            (self.second - 4, self.second),
            2.0,
            true,
            usual.chain(runaway).collect(),
            previous.map(Arc::as_ref),
        ))
    }

    /// A program runs away on the last clone, which then fails and is deleted. This takes ten
    /// minutes.
    pub fn lose_a_clone(&mut self) -> DropletId {
        let id = self.members.last().unwrap().droplet.id;
        self.runaway = Some(id);
        self.pass(240);
        self.members.last_mut().unwrap().health = Health::Unhealthy;
        self.report(Level::Error, "a clone fails its health check");
        self.pass(240);
        self.members.pop();
        self.pass(120);
        id
    }
}
