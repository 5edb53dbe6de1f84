//! The logs of simulated droplets: a shop behind nginx. They are derived from the recorded load and
//! health, so they fit the charts.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use futures::future::BoxFuture;
use jiff::Timestamp;
use tokio::time::sleep;

use super::{LabelledSamples, SharedWorld, World};
use crate::io::logs::{
    LogEnd, LogLine, LogNotice, LogOrigin, LogQuery, LogReader, LogReport, LogSink, Severity,
};
use crate::model::cluster::{self, DropletSeries, LoadBalancerSeries};
use crate::util::text::contains_ignoring_case;

const REQUESTS: [&str; 6] = [
    "GET /",
    "GET /products?page=3",
    "GET /cart",
    "GET /search?q=kettle",
    "POST /login",
    "POST /checkout",
];

/// The load per vCPU from which on requests wait, and from which on they fail.
const BUSY_LOAD: f64 = 0.85;
const OVERLOAD: f64 = 1.3;

/// What a droplet is doing during one second.
#[derive(Clone, Copy)]
enum Condition {
    Starting,
    /// It serves with this load per vCPU.
    Serving(f64),
    AnswersErrors,
    Unhealthy,
    /// It fails while a program runs away.
    Starved,
}

/// A program, and what it writes.
type Message = (&'static str, Severity, String);

impl LogReader for SharedWorld {
    fn read(
        &self,
        _droplet: cluster::Droplet,
        query: LogQuery,
        sink: LogSink,
    ) -> BoxFuture<'static, ()> {
        let world = self.clone();
        Box::pin(async move {
            let now = || world.clock().now().as_second();
            let lines = |seconds| {
                let mut lines = world.with(|world| log_lines(world, &sink.origin, seconds));
                lines.retain(|line| {
                    line.at >= query.since && contains_ignoring_case(&line.text, &query.grep)
                });
                lines
            };
            sink.notify(LogNotice::Connected).await;
            let mut until =
                if let LogEnd::At(end) = query.end { end.as_second().min(now()) } else { now() };
            let mut past = lines(query.since.as_second()..until);
            if past.drain(..past.len().saturating_sub(query.max_past_lines)).count() > 0 {
                sink.notify(LogNotice::Truncated(query.max_past_lines)).await;
            }
            sink.send(LogReport::Past(past)).await;
            if query.end != LogEnd::Never {
                return;
            }
            loop {
                sleep(Duration::from_secs(1)).await;
                let since = std::mem::replace(&mut until, now());
                for line in lines(since..until) {
                    sink.send(LogReport::Line(line)).await;
                }
            }
        })
    }
}

impl World {
    /// Returns the last minute of a droplet's journal.
    pub(crate) fn last_log_lines(&self, droplet: &cluster::Droplet) -> Vec<String> {
        let (origin, now) = (LogOrigin::new(droplet), self.now_ms() / 1000);
        let format = |line: &LogLine| {
            format!("{:.0} {} {}: {}", line.at, droplet.name, line.source, line.text)
        };
        log_lines(self, &origin, now - 60..now).iter().map(format).collect()
    }
}

/// Returns the lines of a droplet in these seconds since 1970.
fn log_lines(world: &World, origin: &Arc<LogOrigin>, seconds: Range<i64>) -> Vec<LogLine> {
    let mut lines = Vec::new();
    for (second, condition) in conditions(world, origin.id.0, seconds).unwrap_or_default() {
        let mut rng = Rng::with_seed(Rng::with_seed(origin.id.0).u64(..) ^ second.unsigned_abs());
        let at = Timestamp::new(second, rng.i32(0..1_000_000_000)).unwrap_or_default();
        let line = |(source, severity, text): Message| LogLine {
            at,
            origin: Arc::clone(origin),
            source: source.to_owned(),
            severity,
            text,
        };
        lines.extend(messages(condition, &mut rng).into_iter().map(line));
    }
    lines
}

fn conditions(world: &World, id: u64, seconds: Range<i64>) -> Option<Vec<(i64, Condition)>> {
    let droplet = world.droplet(id).ok()?;
    let ready_at = droplet.ready_at_ms? / 1000;
    let start = seconds.start - i64::try_from(world.scenario().metrics.step.as_secs()).ok()? * 3;
    let load = world.droplet_series(id, DropletSeries::Load1, start, seconds.end).pop();
    let checks = world.balancers().last().filter(|_| droplet.unhealthy).and_then(|balancer| {
        let all = world.balancer_series(
            &balancer.id,
            LoadBalancerSeries::HealthChecks,
            start,
            seconds.end,
        );
        all.into_iter().find(|(labels, _)| labels.get("server") == Some(&format!("node-{id}")))
    });
    let condition = |second| {
        if second == ready_at {
            Condition::Starting
        } else if droplet.answers_errors
            && droplet.machine.runaway_since_s.is_some_and(|since| since < second)
        {
            Condition::Starved
        } else if droplet.unhealthy
            && value_at(checks.as_ref(), second).is_none_or(|result| result == 0.0)
        {
            Condition::Unhealthy
        } else if droplet.answers_errors {
            Condition::AnswersErrors
        } else {
            let load = value_at(load.as_ref(), second).unwrap_or(BUSY_LOAD / 2.0);
            Condition::Serving(load / f64::from(droplet.size.vcpus))
        }
    };
    Some(
        (seconds.start.max(ready_at)..seconds.end)
            .map(|second| (second, condition(second)))
            .collect(),
    )
}

/// Returns the last sample up to a second, or else the first one.
pub(super) fn value_at(series: Option<&LabelledSamples>, second: i64) -> Option<f64> {
    let (_, samples) = series?;
    samples
        .get(samples.partition_point(|(at, _)| *at <= second).saturating_sub(1))
        .map(|(_, value)| *value)
}

fn messages(condition: Condition, rng: &mut Rng) -> Vec<Message> {
    let (request, variation) = (REQUESTS[rng.usize(..REQUESTS.len())], 0.5 + rng.f64());
    let shop = |severity, text: &str| ("shop", severity, text.to_owned());
    let response = |status: u16, ms: f64| {
        (
            "nginx",
            if status >= 500 { Severity::Error } else { Severity::Info },
            format!("{request} {status} {ms:.0} ms"),
        )
    };
    match condition {
        Condition::Starting => vec![shop(Severity::Info, "listening on port 8080 with 8 workers")],
        Condition::Unhealthy => vec![
            shop(Severity::Error, "cannot connect to the database: too many open files"),
            ("nginx", Severity::Error, "GET /health 503 2 ms".to_owned()),
        ],
        Condition::Starved => match rng.u8(..3) {
            0 => vec![shop(Severity::Info, "still resizing upload 8841 (212 MB)")],
            1 => vec![shop(Severity::Error, "error: no free worker after 30s")],
            _ => vec![response(504, 30_000.0)],
        },
        Condition::AnswersErrors => {
            vec![
                shop(Severity::Error, "column \"discount\" does not exist"),
                response(500, 9.0 * variation),
            ]
        }
        Condition::Serving(OVERLOAD..) => {
            vec![
                shop(Severity::Error, &format!("timeout: no free worker for {request}")),
                response(504, 3000.0 + 9.0 * variation),
            ]
        }
        Condition::Serving(load @ BUSY_LOAD..) => {
            vec![
                shop(Severity::Warning, "all 8 workers are busy"),
                response(200, 500.0 * load * variation),
            ]
        }
        Condition::Serving(_) if rng.u8(..6) == 0 => {
            vec![shop(Severity::Info, &format!("order {} paid", rng.u32(40_000..50_000)))]
        }
        Condition::Serving(load) => vec![response(200, 30.0 / (1.0 - load) * variation)],
    }
}
