//! `reboot`: what it does and refuses, and what remains after a failure or a kill at each request.

mod busy;
mod recovery;
pub mod room;
mod series;
mod temporary_clone;

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::cloud::Cloud;
use dropscale::cloud::RebootMethod::{self, Graceful, PowerCycle};
use dropscale::cluster::WorkResult;
use dropscale::cluster::{DropletId, Nonce};
use dropscale::scaling::Operation;
use dropscale::scaling::{Change, OperationState, Outcome, Phase, Reporter, Selection};
use dropscale::simulator::{ApiError, ApiFault, World};
use tokio::sync::watch;
use tokio::time::sleep;

use super::bench::Bench;
use super::faults::faults;
use crate::deploy::driver::{MINUTE, cluster};
use crate::support::driving::Operate;
use crate::support::sample::{pairs, sample};

const REBOOTED: &str = "was rebooted and is back in service";
const LATE: [&str; 2] =
    ["consistency = { lag = '60s' }", "consistency = { lag = '60s', late_share = 0.5 }"];

/// Each droplet with its status, its tags and whether the load balancer has it.
type Droplets = Vec<(u64, &'static str, Vec<String>, bool)>;

impl Bench {
    pub async fn reboot(&self, name: &str, method: RebootMethod) -> OperationState {
        self.reboot_reporting(name, method, Arc::new(|_| {})).await
    }

    async fn reboot_reporting(
        &self,
        name: &str,
        method: RebootMethod,
        report: Reporter,
    ) -> OperationState {
        let (cloud, id) = (self.cloud(1), self.by_hand(name, |_, id| DropletId(id)));
        let requested = Operation::requested(Change::Reboot(id, method));
        Box::pin(self.scaler(&cloud).operate(self.observer(&cloud), requested, report)).await
    }

    /// Reboots a clone, and lets something happen a second after a phase has started.
    async fn reboot_and(&self, phase: Phase, event: impl FnOnce()) -> OperationState {
        let (report, started) = watch_for(phase);
        let event = async {
            started.await;
            event();
        };
        tokio::join!(self.reboot_reporting("web001", Graceful, report), event).0
    }

    /// Kills the reboot of a clone a second after a phase has started.
    async fn kill_reboot(&self, phase: Phase) {
        let (report, started) = watch_for(phase);
        tokio::select! {
            () = started => {}
            state = self.reboot_reporting("web001", Graceful, report) => unreachable!("{state:?}"),
        }
    }

    /// The reboots and power cycles of all droplets.
    pub fn reboots(&self) -> Vec<&'static str> {
        let kinds = self
            .world
            .with(|world| world.all_actions().map(|action| action.kind).collect::<Vec<_>>());
        kinds.into_iter().filter(|kind| ["reboot", "power_cycle"].contains(kind)).collect()
    }

    /// Leaves out the tags that the base droplet has for the whole cluster.
    pub fn droplets(&self) -> Droplets {
        let is_own = |tag: &&String| {
            let of_cluster = ["dropscale-seen:", "dropscale:claim:", "dropscale-work:"];
            !of_cluster.iter().any(|it| tag.starts_with(it))
        };
        self.world.with(|world| {
            let members = &world.balancers().last().unwrap().members;
            let droplets =
                world.droplets().map(|it| (it, it.tags.iter().filter(is_own).cloned().collect()));
            droplets
                .map(|(it, tags)| (it.id, it.status(), tags, members.contains_key(&it.id)))
                .collect()
        })
    }

    /// Collects the tags that this droplet has after any request.
    pub fn watch_tags(&self, name: &str) -> Arc<Mutex<BTreeSet<String>>> {
        let tags = Arc::new(Mutex::new(BTreeSet::new()));
        let seen = Arc::clone(&tags);
        self.by_hand(name, |world, id| {
            world.after_each_call(move |_, world| {
                seen.lock().unwrap().extend(world.droplet(id).unwrap().tags.clone());
            });
        });
        tags
    }
}

pub fn watch_for(phase: Phase) -> (Reporter, impl Future<Output = ()>) {
    let (sender, mut current) = watch::channel(None);
    let started = async move {
        current.wait_for(|current| *current == Some(phase)).await.unwrap();
        sleep(Duration::from_secs(1)).await;
    };
    (Arc::new(move |state| _ = sender.send_replace(state.current().map(|it| it.phase))), started)
}

pub fn text(operation: &OperationState) -> String {
    operation.outcome.as_ref().map_or_default(Outcome::text).plain()
}

#[track_caller]
pub fn assert_failed(operation: &OperationState, part: &str) {
    assert!(
        matches!(&operation.outcome, Some(Outcome::Failed(text)) if text.plain().contains(part)),
        "{}",
        text(operation)
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_droplet_leaves_reboots_and_comes_back_healthy() {
    let by_tag = "load_balancer.tag = 'web'";
    let cases = [
        ("", "web-base"),
        ("", "web001"),
        (by_tag, "web001"),
        (LATE[0], "web001"),
        (LATE[1], "web-base"),
    ];
    for ((settings, name), method) in
        cases.into_iter().flat_map(|it| [(it, Graceful), (it, PowerCycle)])
    {
        let bench = cluster(1, settings);
        let before = bench.droplets();
        let left_at = Arc::new(Mutex::new(0));
        bench.by_hand(name, |world, id| {
            world.before_each_call(move |call, world| {
                let mut left_at = left_at.lock().unwrap();
                if world.balancers()[0].members.contains_key(&id) {
                    *left_at = world.now_ms();
                }
                let is_reboot = call.method == "POST" && call.path.ends_with("/actions");
                assert!(
                    !is_reboot || world.now_ms() - *left_at >= 60_000,
                    "its connections have not ended"
                );
            });
        });
        assert_eq!(
            text(&bench.reboot(name, method).await),
            format!("{name} {REBOOTED}"),
            "{settings}"
        );
        assert_eq!(bench.reboots(), [if method == Graceful { "reboot" } else { "power_cycle" }]);
        assert!(
            bench.by_hand(name, |world, id| world.balancers()[0].members[&id].healthy),
            "{settings}"
        );
        assert_eq!(bench.droplets(), before, "{settings}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_health_check_from_before_the_reboot_does_not_count() {
    for settings in ["", LATE[0]] {
        let mut bench =
            cluster(1, &format!("boot = {{ shutdown = '1s', ready_after = '24h' }}\n{settings}"));
        Arc::make_mut(&mut bench.spec).timing.drain = Duration::ZERO;
        let before = bench.droplets();
        assert_failed(
            &bench.reboot("web001", Graceful).await,
            "the reboot has ended. web001 was not healthy",
        );
        assert_eq!(bench.droplets(), before);
    }
}

#[tokio::test(start_paused = true)]
async fn a_healthy_droplet_that_the_minimum_needs_is_refused_with_the_way_to_make_room() {
    let mut bench = cluster(1, "");
    bench.configure().min = 2;
    let refusal = "without web001, fewer than the minimum of 2 would serve. Add a droplet with \
                   `dropscale up`, or lower the minimum with `dropscale limits`";
    assert_eq!(
        bench.reboot("web001", PowerCycle).await.outcome,
        Some(Outcome::Refused(refusal.into()))
    );
    assert_eq!(bench.mutations(), [""; 0]);
    bench.up().await;
    assert!(text(&bench.reboot("web001", Graceful).await).ends_with(REBOOTED));

    let alone = cluster(0, "").reboot("web-base", Graceful).await;
    assert!(
        text(&alone).ends_with("Add a droplet with `dropscale up`"),
        "no minimum is lower: {}",
        text(&alone)
    );
}

#[tokio::test(start_paused = true)]
async fn an_unhealthy_droplet_is_rebooted_even_at_the_minimum() {
    let bench = cluster(0, "");
    bench.by_hand("web-base", |world, id| world.set_unhealthy(id, true));
    sleep(MINUTE).await;
    assert_eq!(text(&bench.reboot("web-base", Graceful).await), format!("web-base {REBOOTED}"));
}

#[tokio::test(start_paused = true)]
async fn a_droplet_returns_without_a_reboot_if_the_others_fail_while_it_drains() {
    let bench = cluster(1, "");
    let before = bench.droplets();
    let others_fail = || bench.by_hand("web-base", |world, id| world.set_unhealthy(id, true));
    let outcome = bench.reboot_and(Phase::Drain, others_fail).await.outcome;
    assert!(matches!(outcome, Some(Outcome::Refused(_))), "{outcome:?}");
    assert_eq!((bench.reboots(), bench.droplets()), (Vec::new(), before));
}

#[tokio::test(start_paused = true)]
async fn the_power_is_only_cut_on_request() {
    for (boot, why) in [
        ("ignored_shutdowns = 1.0", "could not reboot"),
        ("shutdown = '1h'", "did not finish the reboot"),
    ] {
        let bench = cluster(1, &format!("boot.{boot}"));
        let (before, operation) = (bench.droplets(), bench.reboot("web001", Graceful).await);
        assert_failed(&operation, why);
        let id = bench.by_hand("web001", |_, id| id);
        assert_failed(
            &operation,
            &format!(
                "web001 was put back. To cut its power, run `dropscale reboot {id} --power-cycle`"
            ),
        );
        assert_eq!((bench.reboots(), bench.droplets()), (vec!["reboot"], before));
    }
    let bench = cluster(1, "boot.ignored_shutdowns = 1.0");
    assert!(text(&bench.reboot("web001", PowerCycle).await).ends_with(REBOOTED));
}

#[tokio::test(start_paused = true)]
async fn other_droplets_are_refused_with_the_reason() {
    let bench = cluster(2, "load_balancer.tag = 'web'");
    bench.make("db-1", &["web"]);
    bench.by_hand("web002", World::power_off);
    sleep(MINUTE).await;
    for (name, reason) in [
        ("db-1", "`doctl compute droplet-action power-cycle "),
        ("web002", "it is off"),
        ("web-base", "which the base droplet must keep"),
    ] {
        let operation = bench.reboot(name, PowerCycle).await;
        assert!(
            operation.was_refused_at_start() && text(&operation).contains(reason),
            "{}",
            text(&operation)
        );
    }
    assert_eq!(bench.mutations(), [""; 0]);
    let bench = cluster(1, "");
    bench.start("a").await;
    assert!(text(&bench.reboot("web001", Graceful).await).starts_with("a release is running"));
}

#[tokio::test(start_paused = true)]
async fn a_droplet_that_a_person_has_taken_out_stays_out() {
    for name in ["web-base", "web001"] {
        let bench = cluster(1, "");
        bench.run(Change::Detach(bench.by_hand(name, |_, id| DropletId(id)))).await;
        let before = bench.droplets();
        assert_eq!(
            text(&bench.reboot(name, Graceful).await),
            format!("{name} was rebooted and stays out of service")
        );
        assert_eq!((bench.reboots(), bench.droplets()), (vec!["reboot"], before));
    }
}

#[tokio::test(start_paused = true)]
async fn a_droplet_that_the_reboot_leaves_off_is_powered_on() {
    let bench = cluster(1, "");
    let (before, stop) = (bench.droplets(), || assert!(bench.by_hand("web001", World::power_off)));
    assert!(text(&bench.reboot_and(Phase::Boot, stop).await).ends_with(REBOOTED));
    bench.kill_reboot(Phase::Boot).await;
    stop();
    sleep(MINUTE * 6).await;
    bench.reports("a reboot or a rolling command was interrupted on web001").await;
    bench.serve_for(MINUTE).await;
    assert_eq!(bench.droplets(), before);
}

#[tokio::test(start_paused = true)]
async fn recovery_does_not_power_on_what_a_person_has_powered_off() {
    let bench = cluster(1, "");
    bench.kill_reboot(Phase::Drain).await;
    bench.by_hand("web001", World::cut_power).unwrap();
    sleep(MINUTE).await;
    bench
        .cloud(2)
        .take_snapshot(bench.by_hand("web001", |_, id| DropletId(id)), "backup")
        .await
        .unwrap();
    sleep(MINUTE * 20).await;
    assert_eq!(
        text(&bench.run(Change::Recover).await),
        "web001 was powered off, taken out or deleted meanwhile"
    );
    let clone = &bench.clones()[0];
    assert_eq!((clone.status, &clone.tags[..]), ("off", &["web".to_owned()][..]));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_reboot_whose_response_is_lost_is_not_repeated() {
    let cases = [
        (ApiFault::ResponseLost, 1, REBOOTED),
        (ApiFault::ConnectionLost, 0, "shows no reboot of web001"),
    ];
    for (settings, (fault, count, expected)) in
        ["", LATE[0], LATE[1]].into_iter().flat_map(|it| cases.clone().map(|case| (it, case)))
    {
        let bench = cluster(1, settings);
        // An earlier one must not be taken for it.
        bench.reboot("web001", Graceful).await;
        sleep(MINUTE).await;
        let before = bench.droplets();
        let is_reboot = |call: &dropscale::simulator::Call| {
            call.method == "POST" && call.path.ends_with("/actions")
        };
        bench.world.with(|world| {
            world.inject(move |call| if is_reboot(call) { fault.clone() } else { ApiFault::None });
        });
        let operation = bench.reboot("web001", Graceful).await;
        assert!(text(&operation).contains(expected), "{settings}: {}", text(&operation));
        assert_eq!(
            bench.mutations().iter().filter(|request| request.ends_with("/actions")).count(),
            2
        );
        assert_eq!((bench.reboots().len(), bench.droplets()), (1 + count, before));
    }
}

/// Lets autoscaling run after a disturbed reboot. Every droplet must be as before, and may only
/// have had tags that lead to no removal.
pub async fn check_recovery(
    bench: &Bench,
    name: &str,
    allowed: &[&str],
    context: &str,
    run: impl Future<Output = ()>,
) {
    let (before, tags) = (bench.droplets(), bench.watch_tags(name));
    let mut known = bench.by_hand(name, |world, id| world.droplet(id).unwrap().tags.clone());
    known.extend(allowed.iter().map(|tag| (*tag).to_owned()));
    run.await;
    bench.world.with(World::clear_injection);
    sleep(MINUTE * 6).await;
    bench.serve_for(MINUTE).await;
    assert_eq!(bench.droplets(), before, "{context}");
    assert!(bench.reboots().len() <= 1, "{context}");
    for record in bench.look().await.work_records.iter() {
        let is_refused = record.end.is_some_and(|end| end.result == WorkResult::Refused);
        assert!(!is_refused, "{context}: {record:?}");
    }
    let is_of_base = |tag: &&String| {
        name == "web-base"
            && [":claim:", "-series:", "-seen:", "-work:"].iter().any(|kind| tag.contains(kind))
    };
    let tags = tags.lock().unwrap();
    assert_eq!(tags.difference(&known).find(|tag| !is_of_base(tag)), None, "{context}");
}
