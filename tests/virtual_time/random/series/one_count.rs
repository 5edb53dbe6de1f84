//! One droplet leaves the load balancer and returns at DigitalOcean's pace, while another machine
//! watches. These laws are checked against what the simulated load balancer really does:
//!
//! 1. The count of serving droplets falls once and rises once, and not before the droplet serves.
//! 2. Autoscaling buys no clone for a droplet that returns in working order.
//! 3. A droplet that has returned broken never lets the last working one be taken out.

use std::future::{pending, ready};
use std::sync::Arc;
use std::time::Duration;

use dropscale::cloud::RebootMethod;
use dropscale::cluster::DropletId;
use dropscale::policy::Refusal;
use dropscale::scaling::{Change, Operation, RollingTask};
use dropscale::simulator::World;
use futures::FutureExt;
use tokio::time::sleep;

use crate::api_variants::site::{MINUTE, Site, TARGET};
use crate::random::seeds::{chosen_seeds, try_seeds};
use crate::support::driving::Drive;

const TICK: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Work {
    Reboot,
    Command,
    /// A person takes the droplet out, and puts it back some minutes later.
    Attach,
}

#[derive(Debug)]
struct Day {
    work: Work,
    droplets: usize,
    /// When the work starts, within a step of the metrics.
    phase: Duration,
    metrics_lag_s: u64,
    /// How long the load balancer takes to admit a droplet.
    admission_s: u64,
    /// How long after the droplet's return the person presses Ctrl-C, if at all.
    interruption: Option<Duration>,
}

impl Day {
    fn draw(seed: u64) -> Self {
        let mut rng = fastrand::Rng::with_seed(seed);
        let works = [Work::Reboot, Work::Reboot, Work::Command, Work::Attach];
        let delay = Duration::from_secs(rng.u64(4..40));
        Self {
            work: works[rng.usize(..works.len())],
            droplets: rng.usize(3..=5),
            phase: Duration::from_secs(rng.u64(..120)),
            metrics_lag_s: rng.u64(10..=60),
            admission_s: rng.u64(20..=70),
            interruption: rng.bool().then_some(delay),
        }
    }

    /// Returns a site whose target needs exactly its droplets.
    fn site(&self) -> Site {
        let scenario = format!(
            "cluster.clones = {}\nworkload.base = {}.0\nmetrics.lag = '{}s'\nmetrics.past = '1h'\n\
             load_balancer.healthy_after = '{}s'",
            self.droplets - 1,
            self.droplets * 48,
            self.metrics_lag_s,
            self.admission_s,
        );
        Site::new(&scenario, &format!("min = 1\n{TARGET}"))
    }
}

fn count_serving(world: &World) -> usize {
    world.balancers()[0].members.values().filter(|member| member.healthy).count()
}

fn is_behind_balancer(site: &Site, id: DropletId) -> bool {
    site.world.with(|world| world.balancers()[0].members.contains_key(&id.0))
}

fn ids(site: &Site) -> Vec<DropletId> {
    site.world.with(|world| world.droplets().map(|droplet| DropletId(droplet.id)).collect())
}

/// Returns a rolling command, which stops the droplet's application if it `breaks` it.
fn command(site: &Site, id: DropletId, breaks: bool) -> Change {
    let world = site.world.clone();
    let run = move |_| {
        world.with(|world| world.set_unhealthy(id.0, breaks));
        ready(true).boxed()
    };
    Change::Roll(RollingTask { droplets: vec![id], run: Arc::new(run) })
}

/// Makes a change that ends with the return of this droplet. After an interruption, a recovery follows.
async fn bring_back(site: &Site, id: DropletId, change: Change, interruption: Option<Duration>) {
    let stop = async {
        let Some(delay) = interruption else { return pending().await };
        for is_behind in [true, false] {
            while is_behind_balancer(site, id) == is_behind {
                sleep(TICK).await;
            }
        }
        sleep(delay).await;
    };
    let mut controller = site.controller();
    controller.evaluate().await.unwrap();
    Box::pin(controller.run(Operation::requested(change), Arc::new(|_| {}), stop)).await;
    Box::pin(controller.request(Change::Recover)).await;
}

async fn play(day: &Day) -> Vec<String> {
    let site = day.site();
    let before = ids(&site);
    let id = before[1];
    // Autoscaling rightly replaces a droplet that a person has taken out.
    let control_loop = site.start(day.work != Work::Attach);
    sleep(MINUTE + day.phase).await;

    let work = async {
        let change = match day.work {
            Work::Reboot => Change::Reboot(id, RebootMethod::Graceful),
            Work::Command => command(&site, id, false),
            Work::Attach => {
                assert!(site.change(Change::Detach(id)).await.is_done());
                sleep(MINUTE + day.phase * 2).await;
                Change::Attach(id)
            }
        };
        bring_back(&site, id, change, day.interruption).await;
        sleep(MINUTE * 8).await;
    };

    let mut faults = Vec::new();
    let mut course = vec![day.droplets];
    let watch = async {
        loop {
            let state = Arc::clone(&control_loop.state.borrow());
            let shown = state.clusters[0].observation().unwrap().serving().count();
            let last = course[course.len() - 1];
            if shown > last && shown > site.world.with(|world| count_serving(world)) {
                faults.push(format!("law 1: the count has risen to {shown} too early"));
            }
            if shown != last {
                course.push(shown);
            }
            sleep(TICK).await;
        }
    };
    tokio::select! {
        biased;
        () = watch => unreachable!(),
        () = Box::pin(work) => {}
    }

    if course != [day.droplets, day.droplets - 1, day.droplets] {
        faults.push(format!("law 1: the count was {course:?}"));
    }
    if ids(&site) != before {
        faults.push(format!("law 2: the droplets {before:?} have become {:?}", ids(&site)));
    }
    faults
}

fn try_seed(seed: u64) -> Option<String> {
    let day = Day::draw(seed);
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    let faults = runtime.block_on(Box::pin(play(&day)));
    (!faults.is_empty()).then(|| format!("seed {seed}: {}\n  {day:?}", faults.join("; ")))
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_count_falls_once_and_rises_once_on_random_days() {
    try_seeds((0..16).collect(), try_seed, "many_seeds_of_returns");
}

#[tokio::test(start_paused = true)]
async fn a_droplet_is_only_cover_once_it_has_passed_a_check_since_its_return() {
    for (phase_s, breaks) in [(0, true), (60, true), (30, false)] {
        let site = Site::new("cluster.clones = 1\nworkload.base = 20.0", "min = 1");
        let [base, clone] = ids(&site)[..] else { panic!("the site has two droplets") };
        sleep(Duration::from_secs(phase_s)).await;
        bring_back(&site, clone, command(&site, clone, breaks), Some(TICK * 5)).await;

        let early = site.change(command(&site, base, false)).await;
        assert!(early.text().plain().contains("cannot be spared yet"), "law 3: {early:?}");
        sleep(MINUTE * 4).await;
        let late = site.change(command(&site, base, false)).await;
        assert_eq!(late.is_done(), !breaks, "law 3: {late:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn without_any_health_results_a_returning_droplet_counts_at_once() {
    let site = Site::new("reports.health = 'missing'", "min = 1");
    let id = ids(&site)[1];
    bring_back(&site, id, Change::Reboot(id, RebootMethod::Graceful), Some(TICK * 2)).await;
    let observation = site.controller().evaluate().await.unwrap().observation;
    assert_eq!(observation.serving().count(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_droplet_that_returns_broken_only_delays_its_substitute() {
    let site = Site::new("metrics.past = '1h'", &format!("min = 1\n{TARGET}"));
    let before = ids(&site);
    bring_back(&site, before[1], command(&site, before[1], true), Some(TICK * 5)).await;
    site.serve(sleep(MINUTE * 10)).await;
    assert!(ids(&site).iter().any(|id| !before.contains(id)));
}

#[tokio::test(start_paused = true)]
async fn autoscaling_removes_no_working_clone_beside_a_returning_droplet() {
    let site = Site::new("workload.base = 20.0", "min = 1\nscale_up.cpu = 80\nscale_down.cpu = 40");
    let id = ids(&site)[1];
    bring_back(&site, id, command(&site, id, true), Some(TICK * 5)).await;
    let decision = site.controller().evaluate().await.unwrap().decision;
    let is_waiting = |refusal: &Refusal| matches!(refusal, Refusal::NoneToSpareYet { .. });
    assert!(decision.blocked_by.iter().any(is_waiting), "{decision:?}");
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "takes many minutes"]
    fn many_seeds_of_returns() {
        try_seeds(chosen_seeds(), try_seed, "many_seeds_of_returns");
    }
}
