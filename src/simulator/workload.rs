//! The requests per second: a base rate with a wave, ramps, bursts and noise, or a recorded trace.

use std::path::Path;
use std::time::Duration;

use jiff::fmt::serde::unsigned_duration::required;
use serde::Deserialize;

use super::recording::{Recording, Trace};
use super::trouble::Trouble;

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WorkloadConfig {
    /// Requests per second.
    pub base: f64,
    /// A wave around the base.
    #[serde(default)]
    pub(crate) wave: Option<Wave>,
    /// How much lower the traffic is at night, from 0 to 1. The scenario starts in the middle of
    /// the day.
    #[serde(default)]
    pub night: f64,
    /// Permanent changes.
    #[serde(default)]
    pub ramps: Vec<Ramp>,
    #[serde(default)]
    pub(crate) bursts: Option<Bursts>,
    /// Random variation from second to second, relative to the rate.
    #[serde(default)]
    pub noise: f64,
    /// Recorded requests, which replace base and wave.
    #[serde(default)]
    pub trace: Option<Trace>,
    /// The workload before the start, if different.
    #[serde(default)]
    pub before: Option<Box<WorkloadConfig>>,
    #[serde(default)]
    pub troubles: Vec<Trouble>,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Wave {
    #[serde(deserialize_with = "required::deserialize")]
    pub period: Duration,
    /// The height relative to the base, from 0 to 1.
    pub(crate) amplitude: f64,
    /// Where in its period the wave starts, from 0 to 1. At 0, it is rising through the base rate.
    #[serde(default)]
    pub phase: f64,
    /// How much lower single peaks can be, from 0 to 1.
    #[serde(default)]
    pub(crate) variation: f64,
}

/// A permanent rise or fall.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ramp {
    #[serde(deserialize_with = "required::deserialize")]
    pub at: Duration,
    /// How long the rise or fall takes.
    #[serde(deserialize_with = "required::deserialize")]
    pub over: Duration,
    /// The additional requests per second.
    pub add: f64,
}

impl Ramp {
    /// Returns how much of the change has happened, from 0 to 1.
    fn progress(&self, seconds_since_start: f64) -> f64 {
        let elapsed = seconds_since_start - self.at.as_secs_f64();
        if self.over.is_zero() {
            return if elapsed >= 0.0 { 1.0 } else { 0.0 };
        }
        (elapsed / self.over.as_secs_f64()).clamp(0.0, 1.0)
    }
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bursts {
    /// The time between two bursts.
    #[serde(deserialize_with = "required::deserialize")]
    pub every: Duration,
    /// How long a burst lasts.
    #[serde(deserialize_with = "required::deserialize")]
    pub length: Duration,
    /// How many times the usual rate arrives.
    pub factor: f64,
}

/// The number of requests at any time.
#[derive(Debug, Clone)]
pub struct Workload {
    config: WorkloadConfig,
    seed: u64,
    /// The requests of a trace, which replace the base and the wave.
    pub recording: Option<Recording>,
    before: Option<Box<Workload>>,
}

impl Workload {
    /// Checks a configuration and loads its trace from `folder`.
    pub fn new(config: &WorkloadConfig, folder: Option<&Path>, seed: u64) -> Result<Self, String> {
        check(config)?;
        let recording = match &config.trace {
            Some(trace) => Some(Recording::read(trace, folder)?),
            None => None,
        };
        let before = match &config.before {
            Some(before) => Some(Box::new(Self::new(before, folder, seed)?)),
            None => None,
        };
        Ok(Self { config: config.clone(), seed, recording, before })
    }

    /// Returns the requests per second. The time may be before the start.
    pub fn requests_per_second(&self, seconds_since_start: f64) -> f64 {
        let t = seconds_since_start;
        let noise = match &self.before {
            Some(before) if t < 0.0 => before.noise(t),
            _ => self.noise(t),
        };
        self.usual_requests_per_second(t) * noise.max(0.0)
    }

    /// Returns the requests per second without random variation.
    pub fn usual_requests_per_second(&self, seconds_since_start: f64) -> f64 {
        let t = seconds_since_start;
        if t < 0.0
            && let Some(before) = &self.before
        {
            return before.usual_requests_per_second(t);
        }
        let base = match &self.recording {
            Some(recording) => recording.requests_per_second(t),
            None => self.config.base * self.wave(t) * self.daylight(t),
        };
        ((base + self.ramped(t)) * self.burst(t)).max(0.0)
    }

    fn wave(&self, t: f64) -> f64 {
        let Some(wave) = &self.config.wave else { return 1.0 };
        let turns = t / wave.period.as_secs_f64() + wave.phase;
        let height = (turns * std::f64::consts::TAU).sin();
        // Peaks start and end at the base, so each can have its own height.
        let share = if height > 0.0 {
            1.0 - wave.variation * self.random(turns.floor()).f64()
        } else {
            1.0
        };
        1.0 + wave.amplitude * height * share
    }

    /// Returns 1 in the middle of the day and the least at midnight.
    fn daylight(&self, t: f64) -> f64 {
        let height = (t / 86_400.0 * std::f64::consts::TAU).cos();
        1.0 - self.config.night * (1.0 - height) / 2.0
    }

    fn ramped(&self, t: f64) -> f64 {
        self.config.ramps.iter().map(|ramp| ramp.add * ramp.progress(t)).sum()
    }

    fn burst(&self, t: f64) -> f64 {
        let Some(bursts) = &self.config.bursts else { return 1.0 };
        let every = bursts.every.as_secs_f64();
        let is_in_burst = t >= every && t.rem_euclid(every) < bursts.length.as_secs_f64();
        if is_in_burst { bursts.factor } else { 1.0 }
    }

    /// Returns random numbers that depend on the seed and this number only.
    #[expect(clippy::cast_possible_truncation, reason = "times in seconds are far below 2^63")]
    fn random(&self, number: f64) -> fastrand::Rng {
        fastrand::Rng::with_seed(
            self.seed ^ (number as i64).cast_unsigned().wrapping_mul(0x9e37_79b9_7f4a_7c15),
        )
    }

    /// Returns the random factor for the rate, which depends only on the second and the seed.
    fn noise(&self, t: f64) -> f64 {
        if self.config.noise == 0.0 {
            return 1.0;
        }
        let mut rng = self.random(t.floor());
        // The sum of three is roughly normally distributed.
        let bell = (rng.f64() + rng.f64() + rng.f64()) * 2.0 - 3.0;
        1.0 + self.config.noise * bell
    }
}

fn check(config: &WorkloadConfig) -> Result<(), String> {
    check_not_negative("base", config.base)?;
    check_not_negative("noise", config.noise)?;
    check_share("night", config.night)?;
    for trouble in &config.troubles {
        trouble.check()?;
    }
    for ramp in &config.ramps {
        check_finite("ramps.add", ramp.add)?;
    }

    if let Some(wave) = &config.wave {
        check_finite("wave.phase", wave.phase)?;
        check_share("wave.amplitude", wave.amplitude)?;
        check_share("wave.variation", wave.variation)?;
        if wave.period.is_zero() {
            return Err("workload.wave.period must be more than 0".to_owned());
        }
    }

    if let Some(bursts) = &config.bursts {
        check_not_negative("bursts.factor", bursts.factor)?;
        if bursts.every.is_zero() || bursts.length > bursts.every {
            return Err(
                "workload.bursts.every must be more than 0 and not less than its length".to_owned()
            );
        }
    }

    if let Some(trace) = &config.trace {
        check_not_negative("trace.speed", trace.speed)?;
        check_not_negative("trace.scale", trace.scale)?;
    }
    Ok(())
}

fn check_not_negative(name: &str, value: f64) -> Result<(), String> {
    if !value.is_finite() || value < 0.0 {
        return Err(format!("workload.{name} is {value}, but must be 0 or more"));
    }
    Ok(())
}

fn check_finite(name: &str, value: f64) -> Result<(), String> {
    if !value.is_finite() {
        return Err(format!("workload.{name} is {value}, but must be a finite number"));
    }
    Ok(())
}

fn check_share(name: &str, value: f64) -> Result<(), String> {
    if !(0.0..=1.0).contains(&value) {
        return Err(format!("workload.{name} is {value}, but must be from 0 to 1"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn workload(text: &str, seed: u64) -> Workload {
        Workload::new(&toml::from_str(text).unwrap(), None, seed).unwrap()
    }

    fn rates(workload: &Workload, seconds: &[f64]) -> Vec<f64> {
        seconds.iter().map(|t| workload.requests_per_second(*t)).collect()
    }

    #[test]
    fn the_wave_swings_around_the_base() {
        let wave = workload("base = 100.0\nwave = { period = \"100s\", amplitude = 0.5 }", 1);
        let rates: Vec<f64> =
            [0.0, 25.0, 50.0, 75.0].map(|t| wave.requests_per_second(t).round()).into();
        assert_eq!(rates, [100.0, 150.0, 100.0, 50.0]);
    }

    #[test]
    fn the_workload_before_the_start_can_differ() {
        let both = workload(
            "base = 100.0\nbefore = { base = 10.0, wave = { period = \"40s\", amplitude = 0.5 } }",
            1,
        );
        assert_eq!(rates(&both, &[-10.0, -30.0, 0.0, 10.0]), [5.0, 15.0, 100.0, 100.0]);
        let wrong = toml::from_str("base = 1.0\nbefore = { base = -1.0 }").unwrap();
        assert!(Workload::new(&wrong, None, 1).unwrap_err().contains("base"));
    }

    #[test]
    fn ramps_stay_and_bursts_pass() {
        let ramp =
            workload("base = 10.0\nramps = [{ at = \"10s\", over = \"10s\", add = 20.0 }]", 1);
        assert_eq!(rates(&ramp, &[0.0, 15.0, 60.0]), [10.0, 20.0, 30.0]);
        let burst =
            workload("base = 10.0\nbursts = { every = \"60s\", length = \"5s\", factor = 3.0 }", 1);
        assert_eq!(rates(&burst, &[0.0, 59.0, 61.0, 66.0, 121.0]), [10.0, 10.0, 30.0, 10.0, 30.0]);
    }

    #[test]
    fn noise_depends_on_the_seed_only() {
        let noisy = "base = 100.0\nnoise = 0.1";
        let a = workload(noisy, 1);
        let b = workload(noisy, 1);
        let c = workload(noisy, 2);
        let mut backwards = rates(&b, &[3.0, 2.0, 1.0]);
        backwards.reverse();
        assert_eq!(rates(&a, &[1.0, 2.0, 3.0]), backwards);
        assert_ne!(rates(&a, &[1.0, 2.0]), rates(&c, &[1.0, 2.0]));
        assert!(
            (0..1000).map(f64::from).all(|t| (60.0..140.0).contains(&a.requests_per_second(t)))
        );
    }

    #[test]
    fn a_trace_repeats() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("t.csv"), "minute,requests\n0,60\n1,120\n").unwrap();
        let config =
            toml::from_str("base = 0.0\ntrace = { file = \"t.csv\", scale = 2.0 }").unwrap();
        let trace = Workload::new(&config, Some(folder.path()), 1).unwrap();
        assert_eq!(rates(&trace, &[0.0, 30.0, 60.0, 120.0]), [2.0, 3.0, 4.0, 2.0]);
        std::fs::write(folder.path().join("t.csv"), "0,60\n1,many\n").unwrap();
        let wrong = Workload::new(&config, Some(folder.path()), 1).unwrap_err();
        assert!(wrong.contains("line 2"), "{wrong}");
    }

    #[test]
    fn an_invalid_trace_is_reported_with_its_line() {
        let folder = tempfile::tempdir().unwrap();
        let config: WorkloadConfig =
            toml::from_str("base = 0.0\ntrace = { file = \"t.csv\" }").unwrap();
        let read = |text: &str| {
            std::fs::write(folder.path().join("t.csv"), text).unwrap();
            Workload::new(&config, Some(folder.path()), 1)
        };
        for text in [
            "# requests of a server\nminute,requests\n0,42\n1,62\n",
            "42\n62\n",
            "minute,users,requests\n5,7,42\n9,8,62\n",
        ] {
            assert_eq!(rates(&read(text).unwrap(), &[0.0, 60.0]), [0.7, 62.0 / 60.0], "{text}");
        }
        for (text, message) in [
            ("0,many\n1,2\n", "line 1"),
            ("minute,requests\n0,1\n1,-3\n", "line 3"),
            ("0,1\n1,inf\n", "line 2"),
            ("# a note\nminute,requests\n\n# another\n0,1\n\n1,x\n", "line 7"),
            ("# a note\n0,1\n# another\n1,x\n", "line 4"),
            ("minute,requests\n", "no rows"),
        ] {
            let wrong = read(text).unwrap_err();
            assert!(wrong.contains(message), "{text:?}: {wrong}");
        }
        let ambiguous = read("time;rps\n0;7,200\n").unwrap_err();
        assert!(
            ambiguous.ends_with(
                "Use format = { decimal = \"point\" } or format = { decimal = \"comma\" }"
            ),
            "{ambiguous}"
        );
        std::fs::remove_file(folder.path().join("t.csv")).unwrap();
        assert!(
            Workload::new(&config, Some(folder.path()), 1).unwrap_err().contains("cannot read")
        );
    }

    #[test]
    fn invalid_numbers_are_reported_by_name() {
        for (text, named) in [
            ("base = nan", "base"),
            ("base = -1.0", "base"),
            ("base = 1.0\nnoise = inf", "noise"),
            ("base = 1.0\nwave = { period = \"60s\", amplitude = 1.5 }", "wave.amplitude"),
            ("base = 1.0\nwave = { period = \"60s\", amplitude = nan }", "wave.amplitude"),
            ("base = 1.0\nwave = { period = \"60s\", amplitude = 0.5, phase = inf }", "wave.phase"),
            ("base = 1.0\nwave = { period = \"0s\", amplitude = 0.5 }", "wave.period"),
            ("base = 1.0\nramps = [{ at = \"0s\", over = \"1s\", add = nan }]", "ramps.add"),
            (
                "base = 1.0\nbursts = { every = \"5s\", length = \"9s\", factor = 2.0 }",
                "bursts.every",
            ),
        ] {
            let wrong = Workload::new(&toml::from_str(text).unwrap(), None, 1).unwrap_err();
            assert!(wrong.contains(named), "{text}: {wrong}");
        }
    }
}
