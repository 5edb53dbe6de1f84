//! Recorded requests that a scenario replays.

use std::fs::File;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use crate::io::trace::{self, TraceOptions};
use crate::model::cluster::{Sample, elapsed};

/// A recorded trace, in any format that `backtest --trace` reads. Without times, each row has the
/// requests of a minute.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Trace {
    /// The file, relative to the scenario.
    pub file: PathBuf,
    /// How many times faster than recorded the trace is replayed.
    #[serde(default = "one")]
    pub(crate) speed: f64,
    /// The factor by which each recorded rate is multiplied.
    #[serde(default = "one")]
    pub(crate) scale: f64,
    /// How to read the file, if that is ambiguous.
    #[serde(default)]
    pub(crate) format: TraceOptions,
}

fn one() -> f64 {
    1.0
}

/// The requests of a trace at any time.
#[derive(Debug, Clone)]
pub struct Recording {
    /// Requests per second, by the seconds since the start.
    samples: Vec<(f64, f64)>,
    /// The length of the trace in seconds.
    length: f64,
    speed: f64,
    scale: f64,
    /// How the file was understood.
    pub summary: String,
}

impl Recording {
    /// Reads a trace whose file is relative to `folder`.
    pub fn read(trace: &Trace, folder: Option<&Path>) -> Result<Self, String> {
        let path = match folder {
            Some(folder) => folder.join(&trace.file),
            None => trace.file.clone(),
        };
        let shown = path.display();
        let file =
            File::open(&path).map_err(|error| format!("cannot read the trace {shown}: {error}"))?;

        let options = TraceOptions { rows_are_minutes: true, ..trace.format.clone() };
        let format_setting = |name: &str, value: &str| format!("format = {{ {name} = {value:?} }}");
        let (recorded, source) = trace::read(file, &options)
            .map_err(|error| format!("the trace {shown}: {}", error.explain(format_setting)))?;

        let start = recorded.samples.first().map_or_default(|sample| sample.at);
        let since_start = |sample: &Sample| (elapsed(start, sample.at).as_secs_f64(), sample.value);
        let samples: Vec<(f64, f64)> = recorded.samples.iter().map(since_start).collect();
        let length = samples.last().map_or(0.0, |(end, _)| end + recorded.step.as_secs_f64());
        let summary = match source.describe_missing_numbers() {
            Some(remark) => format!("{shown}: {recorded}; {remark}"),
            None => format!("{shown}: {recorded}"),
        };
        Ok(Self { samples, length, speed: trace.speed, scale: trace.scale, summary })
    }

    /// Interpolates between the samples, and repeats the trace at its end.
    pub fn requests_per_second(&self, seconds_since_start: f64) -> f64 {
        let Some(&(_, first_value)) = self.samples.first() else { return 0.0 };
        let t = (seconds_since_start * self.speed).rem_euclid(self.length);
        let next = self.samples.partition_point(|(second, _)| *second <= t);
        let (start, value) = self.samples[next.saturating_sub(1)];
        let (end, next_value) =
            self.samples.get(next).copied().unwrap_or((self.length, first_value));
        (value + (next_value - value) * (t - start) / (end - start)) * self.scale
    }
}
