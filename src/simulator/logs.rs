//! The logs of simulated droplets: a shop behind nginx. They are derived from the recorded load and
//! health, so they fit the charts.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use futures::future::BoxFuture;
use jiff::Timestamp;
use tokio::time::sleep;

use super::{Droplet, LabelledSamples, SharedWorld, World};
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
struct Message {
    program: &'static str,
    severity: Severity,
    text: String,
}

impl LogReader for SharedWorld {
    fn read(
        &self,
        _droplet: cluster::Droplet,
        query: LogQuery,
        sink: LogSink,
    ) -> BoxFuture<'static, ()> {
        Box::pin(send_logs(self.clone(), query, sink))
    }
}

async fn send_logs(world: SharedWorld, query: LogQuery, sink: LogSink) {
    sink.notify(LogNotice::Connected).await;

    let now_s = world.clock().now().as_second();
    let past_end_s =
        if let LogEnd::At(end) = query.end { end.as_second().min(now_s) } else { now_s };
    send_past(&world, &query, &sink, past_end_s).await;

    if query.end == LogEnd::Never {
        follow(&world, &query, &sink, past_end_s).await;
    }
}

async fn send_past(world: &SharedWorld, query: &LogQuery, sink: &LogSink, end_s: i64) {
    let lines = matching_lines(world, query, &sink.origin, query.since.as_second()..end_s);
    let excess = lines.len().saturating_sub(query.max_past_lines);
    if excess > 0 {
        sink.notify(LogNotice::Truncated(query.max_past_lines)).await;
    }
    let newest = lines.into_iter().skip(excess).collect();
    sink.send(LogReport::Past(newest)).await;
}

/// Sends the new lines once a second, and never returns.
async fn follow(world: &SharedWorld, query: &LogQuery, sink: &LogSink, mut sent_until_s: i64) {
    loop {
        sleep(Duration::from_secs(1)).await;
        let now_s = world.clock().now().as_second();
        for line in matching_lines(world, query, &sink.origin, sent_until_s..now_s) {
            sink.send(LogReport::Line(line)).await;
        }
        sent_until_s = now_s;
    }
}

fn matching_lines(
    world: &SharedWorld,
    query: &LogQuery,
    origin: &Arc<LogOrigin>,
    seconds: Range<i64>,
) -> Vec<LogLine> {
    let mut lines = world.with(|world| log_lines(world, origin, seconds));
    lines.retain(|line| line.at >= query.since && contains_ignoring_case(&line.text, &query.grep));
    lines
}

impl World {
    /// Returns the last minute of a droplet's journal.
    pub(crate) fn last_log_lines(&self, droplet: &cluster::Droplet) -> Vec<String> {
        let origin = LogOrigin::new(droplet);
        let now = self.now_ms() / 1000;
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
        let mut rng = rng_for_second(origin.id.0, second);
        let at = Timestamp::new(second, rng.i32(0..1_000_000_000)).unwrap_or_default();
        for Message { program, severity, text } in messages(condition, &mut rng) {
            let source = program.to_owned();
            lines.push(LogLine { at, origin: Arc::clone(origin), source, severity, text });
        }
    }
    lines
}

/// Returns random numbers that depend only on the droplet and the second, so that each read of that
/// second gives the same result.
pub(super) fn rng_for_second(id: u64, second: i64) -> Rng {
    Rng::with_seed(Rng::with_seed(id).u64(..) ^ second.unsigned_abs())
}

fn conditions(world: &World, id: u64, seconds: Range<i64>) -> Option<Vec<(i64, Condition)>> {
    let droplet = world.droplet(id).ok()?;
    let ready_at_ms = droplet.ready_at_ms?;
    let ready_at = ready_at_ms / 1000;

    // The first seconds need a sample from before them.
    let step_s = i64::try_from(world.scenario().metrics.step.as_secs()).ok()?;
    let start = seconds.start - step_s * 3;
    let loads = world.droplet_series(id, DropletSeries::Load1, start, seconds.end).pop();
    let checks =
        if droplet.unhealthy { health_checks(world, id, start, seconds.end) } else { None };

    let mut conditions = Vec::new();
    for second in seconds.start.max(ready_at)..seconds.end {
        let condition = if second == ready_at {
            Condition::Starting
        } else {
            running_condition(droplet, second, loads.as_ref(), checks.as_ref())
        };
        conditions.push((second, condition));
    }
    Some(conditions)
}

fn health_checks(world: &World, id: u64, start: i64, end: i64) -> Option<LabelledSamples> {
    let balancer = world.balancers().last()?;
    let all = world.balancer_series(&balancer.id, LoadBalancerSeries::HealthChecks, start, end);
    let server = format!("node-{id}");
    all.into_iter().find(|(labels, _)| labels.get("server") == Some(&server))
}

fn running_condition(
    droplet: &Droplet,
    second: i64,
    loads: Option<&LabelledSamples>,
    checks: Option<&LabelledSamples>,
) -> Condition {
    let has_runaway = droplet.machine.runaway_since_s.is_some_and(|since| since < second);
    let passed_check = value_at(checks, second).is_some_and(|result| result != 0.0);

    if droplet.answers_errors && has_runaway {
        Condition::Starved
    } else if droplet.unhealthy && !passed_check {
        Condition::Unhealthy
    } else if droplet.answers_errors {
        Condition::AnswersErrors
    } else {
        let load = value_at(loads, second).unwrap_or(BUSY_LOAD / 2.0);
        Condition::Serving(load / f64::from(droplet.size.vcpus))
    }
}

/// Returns the last sample up to a second, or else the first one.
pub(super) fn value_at(series: Option<&LabelledSamples>, second: i64) -> Option<f64> {
    let (_, samples) = series?;
    samples
        .get(samples.partition_point(|(at, _)| *at <= second).saturating_sub(1))
        .map(|(_, value)| *value)
}

fn messages(condition: Condition, rng: &mut Rng) -> Vec<Message> {
    let request = REQUESTS[rng.usize(..REQUESTS.len())];
    let variation = 0.5 + rng.f64();
    let response = |status, ms| nginx(request, status, ms);

    match condition {
        Condition::Starting => vec![shop(Severity::Info, "listening on port 8080 with 8 workers")],
        Condition::Unhealthy => vec![
            shop(Severity::Error, "cannot connect to the database: too many open files"),
            nginx("GET /health", 503, 2.0),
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

fn shop(severity: Severity, text: &str) -> Message {
    Message { program: "shop", severity, text: text.to_owned() }
}

fn nginx(request: &str, status: u16, ms: f64) -> Message {
    let severity = if status >= 500 { Severity::Error } else { Severity::Info };
    Message { program: "nginx", severity, text: format!("{request} {status} {ms:.0} ms") }
}
