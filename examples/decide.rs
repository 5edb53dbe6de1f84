//! Decides like `dropscale auto`, for tools that judge autoscalers on recorded traffic.
//!
//! Reads one JSON object per line and answers each with the desired number of droplets, or `null`
//! for no change. An object has `now`, `serving`, `booting`, `leaving` and `samples`, which are
//! only the new ones. A sample has `at`, `cpu`, `load`, `requests`, `p95`, `serving` and
//! `reporting`. Times are in seconds, `cpu` is from 0 to 1, and `requests` are per second at the
//! load balancer, or null.
//!
//! `cargo run --profile dist --example decide` uses the defaults of a new configuration. Arguments
//! set another CPU target or turn the forecast on: `decide 70 full`. The policy gets what the API
//! has: the CPU usage of the last 90 minutes, and the requests of two weeks.

use std::collections::BTreeMap;
use std::error::Error;
use std::io::{BufRead, Write, stdin, stdout};
use std::sync::Arc;
use std::time::Duration;

use dropscale::backtest::cluster;
use dropscale::cluster::{
    ClusterSpec, Estimate, LoadSample, Metric, Nonce, Observation, OperationTag, Sample, Series,
};
use dropscale::policy::{FORECAST_RANGE, ForecastMode, Policy, ScalingAction, decide};
use dropscale::simulator::Scenario;
use jiff::Timestamp;
use serde::Deserialize;

/// How long the CPU usage is kept.
const LOOKBACK: Duration = Duration::from_mins(90);

#[derive(Deserialize)]
struct Input {
    now: i64,
    serving: usize,
    booting: usize,
    leaving: usize,
    samples: Vec<SampleInput>,
}

#[derive(Deserialize)]
struct SampleInput {
    at: i64,
    cpu: f64,
    load: f64,
    requests: Option<f64>,
    p95: f64,
    serving: f64,
    reporting: usize,
}

impl SampleInput {
    fn into_load(self) -> Result<LoadSample, jiff::Error> {
        let values = [
            Some((Metric::Cpu, self.cpu * 100.0)),
            Some((Metric::Load, self.load)),
            self.requests.map(|requests| (Metric::Requests, requests / self.serving)),
            Some((Metric::ResponseTime, self.p95)),
        ];
        Ok(LoadSample {
            at: Timestamp::from_second(self.at)?,
            serving: self.serving,
            reporting: self.reporting,
            missing: 0,
            values: values
                .into_iter()
                .flatten()
                .map(|(metric, value)| (metric, Estimate::exact(value)))
                .collect(),
        })
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let spec = Scenario::named("demo")?.cluster_spec();
    let mut policy =
        Policy { max: 1000, targets: BTreeMap::from([(Metric::Cpu, 60.0)]), ..Policy::default() };
    for argument in std::env::args().skip(1) {
        match argument.as_str() {
            "on" => policy.forecast = ForecastMode::On,
            "full" => policy.forecast = ForecastMode::Full,
            target => policy.targets = BTreeMap::from([(Metric::Cpu, target.parse()?)]),
        }
    }
    let (mut history, mut requests, mut last) = (Vec::new(), Arc::<Series>::default(), None);
    let mut newest = (0, Timestamp::default());
    for line in stdin().lock().lines() {
        let input: Input = serde_json::from_str(&line?)?;
        let at = Timestamp::from_second(input.now)?;
        let counts = [input.serving, input.booting, input.leaving];
        if input.serving + input.booting > newest.0 {
            newest.1 = at;
        }
        newest.0 = input.serving + input.booting;
        // Nothing is new between two samples.
        if let Some((_, answer)) =
            last.as_ref().filter(|(known, _)| *known == counts && input.samples.is_empty())
        {
            writeln!(stdout(), "{answer}")?;
            continue;
        }
        for sample in input.samples {
            let at = Timestamp::from_second(sample.at)?;
            Arc::make_mut(&mut requests).merge(sample.requests.map(|value| Sample { at, value }));
            history.push(sample.into_load()?);
        }
        history.retain(|sample| sample.at >= at - LOOKBACK);
        Arc::make_mut(&mut requests).forget_before(at - FORECAST_RANGE);
        let mut observation = Observation { history, requests, ..observe(&spec, at, counts) };
        for member in observation.members.iter_mut().skip(1) {
            member.droplet.created_at = newest.1;
        }
        let decision = decide(&observation, &spec, &policy);
        let answer = (decision.action != ScalingAction::NoChange).then_some(decision.desired);
        (history, requests) =
            (std::mem::take(&mut observation.history), std::mem::take(&mut observation.requests));
        let answer = serde_json::to_string(&answer)?;
        writeln!(stdout(), "{answer}")?;
        last = Some((counts, answer));
    }
    Ok(())
}

/// A healthy cluster with so many droplets that serve, start and leave.
fn observe(
    spec: &ClusterSpec,
    at: Timestamp,
    [serving, booting, leaving]: [usize; 3],
) -> Observation {
    let mut observation = cluster::observe(spec, at, serving + booting + leaving, None);
    let operation = OperationTag { at, nonce: Nonce::new(1) };
    for (index, member) in observation.members.iter_mut().enumerate().skip(serving) {
        member.droplet.tags.push(if index < serving + booting {
            operation.pending()
        } else {
            operation.draining()
        });
    }
    observation
}
