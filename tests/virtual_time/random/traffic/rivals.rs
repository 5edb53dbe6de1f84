//! The rules of Autoscale Pools and of Kubernetes on the same days. Both get the samples that
//! dropscale gets, a target of 60%, and dropscale's way to add and remove droplets.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::Metric;
use dropscale::scaling::{Change, Operation, Selection};
use tokio::time::{Instant, sleep};

use super::day::{Day, Kind, Rule, Trouble};
use super::run::{MINUTE, Outcome, Stage, run, run_with};
use super::shared;
use crate::support::driving::Drive;

const TARGET: f64 = 60.0;
const POOL_COOLDOWN: Duration = Duration::from_secs(600);
const KUBERNETES_TOLERANCE: f64 = 0.1;
const KUBERNETES_WINDOW: Duration = Duration::from_secs(300);

/// The number of droplets, and the newest CPU usage of those that served during its whole step.
struct Reading {
    droplets: usize,
    usages: Vec<f64>,
}

impl Reading {
    fn mean(&self) -> f64 {
        self.usages.iter().sum::<f64>() / self.usages.len() as f64
    }
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a few droplets")]
fn round_up(droplets: f64) -> usize {
    (droplets.ceil() as usize).max(1)
}

/// The count times the usage over the target, with a cooldown for both directions.
fn pools() -> impl FnMut(&Reading) -> usize {
    let mut scaled_at: Option<Instant> = None;
    move |reading| {
        if scaled_at.is_some_and(|at| at.elapsed() < POOL_COOLDOWN) {
            return reading.droplets;
        }
        let wanted = round_up(reading.droplets as f64 * reading.mean() / TARGET);
        if wanted != reading.droplets {
            scaled_at = Some(Instant::now());
        }
        wanted
    }
}

/// The same with a tolerance. Droplets without a sample count against a change, and it only scales
/// down to the highest count of the last five minutes.
fn kubernetes() -> impl FnMut(&Reading) -> usize {
    let mut recent: Vec<(Instant, usize)> = Vec::new();
    move |reading| {
        let count = reading.droplets;
        let known_share = reading.usages.len() as f64 / count as f64;
        let measured = reading.mean() / TARGET;
        let ratio = if measured > 1.0 {
            (measured * known_share).max(1.0)
        } else {
            measured * known_share + 1.0 - known_share
        };
        let is_tolerated = (ratio - 1.0).abs() <= KUBERNETES_TOLERANCE;
        let wanted = if is_tolerated { count } else { round_up(count as f64 * ratio) };

        recent.retain(|(at, _)| at.elapsed() < KUBERNETES_WINDOW);
        recent.push((Instant::now(), wanted));
        if wanted > count {
            return wanted.min((count + 4).max(count * 2));
        }
        recent.iter().map(|(_, wanted)| *wanted).max().unwrap().min(count)
    }
}

async fn follow(stage: &Stage, mut rule: impl FnMut(&Reading) -> usize) {
    let mut controller = stage.controller();
    loop {
        sleep(MINUTE).await;
        let observation = controller.evaluate().await.unwrap().observation;
        let (samples, _) = controller.history();
        let usages = observation.serving().filter_map(|member| {
            let newest = samples.droplets().get(&member.droplet.id)?.get(&Metric::Cpu)?.last()?;
            let is_settled = newest.at > member.droplet.created_at + MINUTE * 3;
            is_settled.then_some(newest.value)
        });
        let reading = Reading { droplets: observation.count(), usages: usages.collect() };

        if reading.usages.is_empty() {
            continue;
        }

        let wanted = rule(&reading).clamp(stage.setup.policy.min, stage.setup.policy.max);
        let change = match wanted.cmp(&reading.droplets) {
            std::cmp::Ordering::Greater => Change::Up(wanted - reading.droplets),
            std::cmp::Ordering::Less => Change::Down(Selection::Count(reading.droplets - wanted)),
            std::cmp::Ordering::Equal => continue,
        };
        controller.run(Operation::requested(change), Arc::new(|_| {}), pending()).await;
    }
}

pub fn run_kubernetes(day: &Day) -> Outcome {
    let plain = Day { rule: Rule::Cpu, ..day.clone() };
    run_with(&plain, async |stage| follow(stage, kubernetes()).await)
}

fn cell(outcome: &Outcome) -> String {
    format!("{:.0} / {:.0}", outcome.failed_requests / 1000.0, outcome.droplet_hours)
}

mod measurements {
    use super::*;

    /// Prints a table, from which `docs/measurements.md` quotes our losses.
    #[test]
    #[ignore = "takes minutes"]
    fn a_good_day_and_the_bad_ones() {
        let good = Day::good();
        let with = |trouble| good.clone().with(trouble);
        let days = [
            ("good", good.clone()),
            (
                "the database stalls for 40 minutes",
                with(Trouble::between(Kind::FailingDatabase(0.4), 60, 100)),
            ),
            (
                "the base droplet has a job of 45%",
                with(Trouble::always(Kind::Job(0.45)).on("web-base")),
            ),
            (
                "a backup runs for three hours",
                with(Trouble::between(Kind::Backup, 660, 840).on("web-base")),
            ),
            (
                "connections stay from night to noon",
                with(Trouble::between(Kind::Sticky, 780, 1440)),
            ),
            ("full at 50% CPU", Day::with_one_thread()),
            ("a fifth droplet gets too few connections (2 hours)", shared::few_connections()),
            (
                "the database serves 400 of 500 requests a second (3 hours)",
                shared::full_database(30, 5),
            ),
            ("a third party is slow while traffic rises (2 hours)", shared::slow_third_party()),
            ("1% of the requests fail in bursts", with(Trouble::always(Kind::Bursts(0.3)))),
        ];

        println!("| day | dropscale | without the forecast | Autoscale Pools | Kubernetes |");
        println!("|---|---|---|---|---|");
        for (name, day) in days {
            let plain = Day { rule: Rule::Cpu, ..day.clone() };
            let outcomes = [
                run(&day),
                run(&plain),
                run_with(&plain, async |stage| follow(stage, pools()).await),
                run_kubernetes(&day),
            ];
            println!("| {name} | {} |", outcomes.each_ref().map(cell).join(" | "));
            // On a short day, the CPU may give a rule no reason to scale.
            if day.minutes == good.minutes {
                assert!(outcomes.iter().all(|outcome| !outcome.scalings.is_empty()), "{name}");
            }
        }
    }
}
