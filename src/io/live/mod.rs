//! Live metrics: samples each droplet and its running programs once per second.
//!
//! A [`LiveSource`] reads one droplet. `remote` does that over SSH with `assets/probe.sh`, whose
//! counters `parse` turns into a `sample`. The `sampler` reads many droplets, and `timeline` keeps
//! their last 15 minutes. `programs`, `peers` and `anomaly` compare them. `periods` averages the
//! CPU usage for the fast path, and `stored` is the format of a sample in a recording.
//!
//! The probe is one `awk` process, which answers each input line and exits when its input closes.
//! Only one request is pending at a time, so an overloaded droplet gets no backlog. Rates are
//! calculated here, because `awk` prints large numbers badly. A separate thread polls all droplets
//! in the same second, even while the terminal is frozen or a shell is open.

mod anomaly;
mod parse;
mod peers;
mod periods;
mod programs;
mod remote;
mod sample;
mod sampler;
mod stored;
mod timeline;

pub(crate) use anomaly::{Anomaly, find_anomalies};
pub(crate) use periods::LoadWatch;
pub(crate) use programs::{ProgramTotal, sum_programs};
pub(crate) use remote::{ProbeFailure, try_probe};
pub use sample::{Disk, Gauge, LiveSample, ProgramUsage, Scan};
pub(crate) use sample::{SCAN_INTERVAL_S, format_bytes};
pub(crate) use sampler::Sampler;
pub use sampler::{LiveBatch, LiveSink, LiveSource, LiveUpdate};
pub(crate) use stored::StoredSample;
pub(crate) use timeline::{KEPT_S, Silence, Timeline, Track};

pub use crate::io::ssh::streams::MAX_STREAMS;
