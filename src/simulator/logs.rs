//! The logs of simulated droplets: a shop behind nginx. They are derived from the recorded
//! [`Access`], so they fit the charts.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use futures::future::BoxFuture;
use jiff::Timestamp;
use tokio::time::sleep;

use super::access::{Access, FailureReason};
use super::{LabelledSamples, SharedWorld, World};
use crate::io::logs::{
    LogEnd, LogLine, LogNotice, LogOrigin, LogQuery, LogReader, LogReport, LogSink, Severity,
};
use crate::model::cluster;
use crate::util::text::contains_ignoring_case;

/// The pages, each with its percentage of the visitors' requests and its relative duration. `#`
/// stands for a number.
const PAGES: [(&str, u8, f64); 7] = [
    (PRODUCT, 36, 1.0),
    ("GET /", 22, 0.6),
    ("GET /search?q=kettle", 17, 1.2),
    ("GET /cart", 11, 0.8),
    ("POST /checkout", 7, 1.4),
    ("POST /login", 5, 1.1),
    ("GET /orders/#", 2, 0.9),
];
const PRODUCT: &str = "GET /products/#";

const BROWSER: &str = "Mozilla/5.0 Firefox/140.0";
const CRAWLER: &str = "Mozilla/5.0 (compatible; ExampleBot/2.1)";

/// The response time from which the shop logs a warning that all its workers are busy.
const BUSY_P95_S: f64 = 0.5;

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
    let lines = matching_lines(
        world,
        query,
        &sink.origin,
        query.since.as_second()..end_s,
        query.max_past_lines,
    );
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
        for line in matching_lines(world, query, &sink.origin, sent_until_s..now_s, usize::MAX) {
            sink.send(LogReport::Line(line)).await;
        }
        sent_until_s = now_s;
    }
}

/// Returns the lines that match a query. Leaves out earlier seconds once it has more than `enough`.
fn matching_lines(
    world: &SharedWorld,
    query: &LogQuery,
    origin: &Arc<LogOrigin>,
    seconds: Range<i64>,
    enough: usize,
) -> Vec<LogLine> {
    // Writing the lines takes a while, in which the world must not be locked.
    let activity = world.with(|world| activity(world, origin.id.0, seconds));
    let mut newest_first = Vec::new();
    for second in activity.iter().rev() {
        let lines = second.lines(origin).into_iter().rev();
        newest_first.extend(lines.filter(|line| {
            line.at >= query.since && contains_ignoring_case(&line.text, &query.grep)
        }));
        if newest_first.len() > enough {
            break;
        }
    }
    newest_first.reverse();
    newest_first
}

impl World {
    /// Returns the last minute of a droplet's journal, which has none of nginx's requests.
    pub(crate) fn last_log_lines(&self, droplet: &cluster::Droplet) -> Vec<String> {
        let origin = LogOrigin::new(droplet);
        let now = self.now_ms() / 1000;
        let mut texts = Vec::new();
        for mut second in activity(self, droplet.id.0, now - 60..now) {
            // One request a second is enough to show the failures.
            second.access.requests_per_second = second.access.requests_per_second.min(1.0);
            for line in second.lines(&origin).iter().filter(|line| line.source != "nginx") {
                texts.push(format!(
                    "{:.0} {} {}: {}",
                    line.at, droplet.name, line.source, line.text
                ));
            }
        }
        texts
    }
}

/// What a droplet does during one second.
struct Second {
    at: Timestamp,
    is_first: bool,
    access: Access,
}

fn activity(world: &World, id: u64, seconds: Range<i64>) -> Vec<Second> {
    let Ok(droplet) = world.droplet(id) else { return Vec::new() };
    let Some(ready_at_s) = droplet.ready_at_ms.map(|ms| ms / 1000) else { return Vec::new() };
    let history = world.access_history(id, seconds.start, seconds.end);
    let current = droplet.machine.snapshot().access;

    let running = seconds.start.max(ready_at_s)..seconds.end;
    let activity = running.map(|second| {
        let next_sample = history.get(history.partition_point(|(at, _)| *at <= second));
        Second {
            at: Timestamp::from_second(second).unwrap_or_default(),
            is_first: second == ready_at_s,
            access: next_sample.map_or(current, |(_, access)| *access),
        }
    });
    activity.collect()
}

/// Returns random numbers that depend only on the droplet and the second, so that each read of that
/// second gives the same result.
pub(super) fn rng_for_second(id: u64, second: i64) -> Rng {
    Rng::with_seed(Rng::with_seed(id).u64(..) ^ second.unsigned_abs())
}

/// Returns the last sample up to a second, or else the first one.
pub(super) fn value_at(series: Option<&LabelledSamples>, second: i64) -> Option<f64> {
    let (_, samples) = series?;
    samples
        .get(samples.partition_point(|(at, _)| *at <= second).saturating_sub(1))
        .map(|(_, value)| *value)
}

impl Second {
    fn lines(&self, origin: &Arc<LogOrigin>) -> Vec<LogLine> {
        let mut rng = rng_for_second(origin.id.0, self.at.as_second());
        let mut messages = Vec::from_iter(self.background(&mut rng));

        let stamp = self.at.strftime("%d/%b/%Y:%T +0000").to_string();
        let mut remaining = self.access.requests_per_second + rng.f64();
        while remaining >= 1.0 {
            self.add_request(&mut messages, &stamp, &mut rng);
            remaining -= 1.0;
        }

        let interval = Duration::from_secs(1).div_f64(messages.len() as f64 + 1.0);
        let lines =
            (0..).zip(messages).map(|(index, Message { program, severity, text })| LogLine {
                at: self.at.checked_add(interval * index).unwrap_or(self.at),
                origin: Arc::clone(origin),
                source: program.to_owned(),
                severity,
                text,
            });
        lines.collect()
    }

    /// Returns what the shop writes apart from failed requests.
    fn background(&self, rng: &mut Rng) -> Option<Message> {
        let message = match self.access.cause {
            _ if self.is_first => shop(Severity::Info, "listening on port 8080 with 8 workers"),
            FailureReason::Down => failure(FailureReason::Down, rng).1,
            FailureReason::Runaway if rng.bool() => {
                shop(Severity::Info, "still resizing upload 8841 (212 MB)")
            }
            FailureReason::Runaway => failure(FailureReason::Runaway, rng).1,
            FailureReason::Bug => return None,
            _ if self.access.p95_s >= BUSY_P95_S => {
                shop(Severity::Warning, "all 8 workers are busy")
            }
            _ if rng.u8(..6) == 0 => {
                shop(Severity::Info, &format!("order {} paid", rng.u32(40_000..50_000)))
            }
            _ => return None,
        };
        Some(message)
    }

    fn add_request(&self, messages: &mut Vec<Message>, stamp: &str, rng: &mut Rng) {
        let is_crawler = rng.f64() < self.access.crawler_share;
        let (page, slowness) = if is_crawler { (PRODUCT, 1.0) } else { choose_page(rng) };
        let page = page.replace('#', &rng.u16(1000..3000).to_string());
        let agent = match rng.u8(..100) {
            _ if is_crawler => CRAWLER,
            0..15 => "shop-app/4.2",
            15..18 => "curl/8.5.0",
            _ => BROWSER,
        };

        let mut status = 200;
        let mut severity = Severity::Info;
        if rng.f64() < self.access.failing_share {
            let (failed_status, message) = failure(self.access.cause, rng);
            messages.push(message);
            status = failed_status;
            severity = Severity::Error;
        }

        let seconds = self.access.p95_s * slowness * (0.15 + 0.8 * rng.f64());
        let text = format!(
            r#"198.19.0.1 - - [{stamp}] "{page} HTTP/1.1" {status} 512 "-" "{agent}" {seconds:.3}"#
        );
        messages.push(Message { program: "nginx", severity, text });
    }
}

fn choose_page(rng: &mut Rng) -> (&'static str, f64) {
    let mut rest = rng.u8(..100);
    for (page, percent, slowness) in PAGES {
        if rest < percent {
            return (page, slowness);
        }
        rest -= percent;
    }
    (PRODUCT, 1.0)
}

/// Returns the status of a failed request, and what the shop says about it.
fn failure(cause: FailureReason, rng: &mut Rng) -> (u16, Message) {
    let (status, text) = match cause {
        FailureReason::Overload => (504, "timeout: no free worker"),
        FailureReason::Database => {
            (500, &*format!("pool: no connection to db after {} ms", rng.u8(28..40)))
        }
        FailureReason::Bug => (500, "column \"discount\" does not exist"),
        FailureReason::Runaway => (504, "error: no free worker after 30s"),
        FailureReason::Down => (503, "cannot connect to the database: too many open files"),
    };
    (status, shop(Severity::Error, text))
}

fn shop(severity: Severity, text: &str) -> Message {
    Message { program: "shop", severity, text: text.to_owned() }
}
