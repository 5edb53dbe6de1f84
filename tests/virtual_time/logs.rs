//! Merging the logs of many droplets, in virtual time.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dropscale::cloud::{Clock, Cloud};
use dropscale::cluster::{Droplet, LogSource};
use dropscale::io::logs::{
    Collector, LogBatch, LogEnd, LogLine, LogQuery, LogReader, LogReport, LogSink, Severity,
};
use dropscale::simulator::{SharedWorld, SimulatedCloud, TokioClock, World};
use futures::future::BoxFuture;
use jiff::Timestamp;
use tokio::time::{Instant, sleep, timeout_at};

use crate::support::common::scenario;

const SECOND: Duration = Duration::from_secs(1);

async fn cluster(clones: u32) -> (SharedWorld, Vec<Droplet>, LogQuery) {
    let clock = Arc::new(TokioClock::starting_at(Timestamp::from_second(1_780_000_000).unwrap()));
    let world = SharedWorld::new(&scenario(clones, 0.3), 1, clock.clone()).unwrap();
    let droplets = SimulatedCloud::new(world.clone(), clock.clone()).droplets("web").await.unwrap();
    let (source, since) = (LogSource::default(), clock.now() - SECOND * 5);
    (
        world,
        droplets,
        LogQuery { source, since, end: LogEnd::Never, grep: String::new(), max_past_lines: 10_000 },
    )
}

async fn collect(collector: &mut Collector, seconds: u32) -> LogBatch {
    let (mut all, deadline) = (LogBatch::default(), Instant::now() + SECOND * seconds);
    while let Ok(Some(batch)) = timeout_at(deadline, collector.next()).await {
        all = LogBatch { lines: [all.lines, batch.lines].concat(), ..batch };
    }
    all
}

/// Each droplet writes a line at the start and one ten seconds later. The slower the droplet, the
/// older its lines.
struct Slow;

impl LogReader for Slow {
    fn read(&self, droplet: Droplet, query: LogQuery, sink: LogSink) -> BoxFuture<'static, ()> {
        let delay = match droplet.name.as_str() {
            "base" => Duration::ZERO,
            "web001" => SECOND * 9 / 10,
            _ => SECOND * 4,
        };
        let (source, text, origin) = (String::new(), droplet.name, sink.origin.clone());
        let line =
            LogLine { at: query.since - delay, origin, source, severity: Severity::Info, text };
        Box::pin(async move {
            sleep(delay).await;
            sink.send(LogReport::Past(vec![line.clone()])).await;
            sleep(SECOND * 10).await;
            sink.send(LogReport::Line(LogLine { at: line.at + SECOND * 10, ..line })).await;
        })
    }
}

#[tokio::test(start_paused = true)]
async fn lines_wait_one_second_for_slow_droplets_and_later_ones_are_not_lost() {
    let (_, droplets, query) = cluster(2).await;
    let mut collector = Collector::new(Arc::new(Slow), query);
    collector.set_droplets(&droplets.iter().collect::<Vec<_>>());
    for (seconds, expected) in
        [(3, "web001 base"), (7, "web002"), (2, "web001 base"), (5, "web002")]
    {
        let texts: Vec<String> = collect(&mut collector, seconds)
            .await
            .lines
            .into_iter()
            .map(|line| line.text)
            .collect();
        assert_eq!(texts.join(" "), expected);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn only_the_first_fifty_droplets_are_read_and_one_that_returns_repeats_nothing() {
    let (world, droplets, query) = cluster(59).await;
    let (mut collector, mut droplets) =
        (Collector::new(Arc::new(world), query), droplets.iter().collect::<Vec<_>>());
    let mut seen = BTreeSet::new();
    for _ in 0..3 {
        collector.set_droplets(&droplets);
        let (first, later) = (collect(&mut collector, 3).await, collect(&mut collector, 3).await);
        let read: BTreeSet<_> = later.lines.iter().map(|line| line.origin.id).collect();
        assert_eq!(
            (read, later.left_out),
            (droplets[..50].iter().map(|droplet| droplet.id).collect(), 10)
        );
        assert!(
            first
                .lines
                .iter()
                .chain(&later.lines)
                .all(|line| seen.insert((line.origin.id, line.at)))
        );
        droplets.reverse();
    }
}

#[tokio::test(start_paused = true)]
async fn simulated_logs_fit_the_state_of_their_droplets() {
    let (world, droplets, query) = cluster(2).await;
    let mut collector = Collector::new(Arc::new(world.clone()), query);
    collector.set_droplets(&droplets.iter().collect::<Vec<_>>());
    let mut failing = async || {
        let errors = collect(&mut collector, 10)
            .await
            .lines
            .into_iter()
            .filter(|line| line.severity == Severity::Error);
        errors.map(|line| line.origin.id).collect::<BTreeSet<_>>()
    };
    assert_eq!(failing().await, [].into());
    world.with(|world| world.set_unhealthy(droplets[1].id.0, true));
    assert_eq!(failing().await, [droplets[1].id].into());
    world.with(|world| world.set_load_factor(5.0));
    assert_eq!(failing().await.len(), 3);
}

#[tokio::test(start_paused = true)]
async fn simulated_logs_have_the_requests_and_errors_of_the_load_balancer() {
    let troubles: [fn(&mut World, u64); 3] = [
        |world, _| world.stall_database(true),
        |world, id| world.set_errors(id, true),
        |world, _| world.set_crawler(true),
    ];
    for start_trouble in troubles {
        let (world, droplets, query) = cluster(2).await;
        world.with(|world| start_trouble(world, droplets[1].id.0));
        let query = LogQuery { since: world.clock().now(), end: LogEnd::Now, ..query };
        sleep(SECOND * 20).await;
        let traffic = world.with(|world| world.balancers().last().unwrap().traffic);

        let mut collector = Collector::new(Arc::new(world), query);
        collector.set_droplets(&droplets.iter().collect::<Vec<_>>());
        let lines = collect(&mut collector, 5).await.lines;
        for (text, rate) in
            [("HTTP/1.1", traffic.requests_per_second), ("\" 200 ", traffic.responses_per_second)]
        {
            let logged = lines.iter().filter(|line| line.text.contains(text)).count() as f64 / 20.0;
            assert!((logged / rate - 1.0).abs() < 0.05, "{text}: {logged} instead of {rate}");
        }
    }
}
