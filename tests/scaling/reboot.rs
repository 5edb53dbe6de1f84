//! `reboot`: what it does and refuses, and what remains after a failure or a kill at each request.

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::cloud::Cloud;
use dropscale::cloud::RebootMethod::{self, Graceful, PowerCycle};
use dropscale::cluster::{DropletId, Nonce};
use dropscale::control::scaling as program;
use dropscale::scaling::{Change, OperationState, Outcome, Phase, Reporter, Selection};
use dropscale::simulator::{ApiError, ApiFault, World};
use dropscale::worker::Controller;
use tokio::sync::watch;
use tokio::time::sleep;

use super::bench::Bench;
use super::faults::faults;
use crate::release::driver::{MINUTE, cluster};
use crate::sample::{pairs, sample};

const REBOOTED: &str = "was rebooted and is back in service";
const LATE: [&str; 2] = ["consistency = { lag = '60s' }", "consistency = { lag = '60s', late_share = 0.5 }"];

/// Each droplet with its status, its tags and whether the load balancer has it.
type Droplets = Vec<(u64, &'static str, Vec<String>, bool)>;

impl Bench {
    pub async fn reboot(&self, name: &str, method: RebootMethod) -> OperationState {
        self.reboot_reporting(name, method, Arc::new(|_| {})).await
    }

    async fn reboot_reporting(&self, name: &str, method: RebootMethod, report: Reporter) -> OperationState {
        let (cloud, id) = (self.cloud(1), self.by_hand(name, |_, id| DropletId(id)));
        let requested = program::Operation::requested(program::Change::Reboot(id, method));
        Box::pin(self.scaler(&cloud).run_any(self.observer(&cloud), requested, report)).await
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
        let kinds = self.world.with(|world| world.all_actions().map(|action| action.kind).collect::<Vec<_>>());
        kinds.into_iter().filter(|kind| ["reboot", "power_cycle"].contains(kind)).collect()
    }

    /// Leaves out the tags that the base droplet has for the whole cluster.
    pub fn droplets(&self) -> Droplets {
        let is_own = |tag: &&String| !["dropscale-seen:", "dropscale:claim:"].iter().any(|it| tag.starts_with(it));
        self.world.with(|world| {
            let members = &world.balancers().last().unwrap().members;
            let droplets = world.droplets().map(|it| (it, it.tags.iter().filter(is_own).cloned().collect()));
            droplets.map(|(it, tags)| (it.id, it.status(), tags, members.contains_key(&it.id))).collect()
        })
    }

    /// Collects the tags that this droplet has after any request.
    pub fn watch_tags(&self, name: &str) -> Arc<Mutex<BTreeSet<String>>> {
        let tags = Arc::new(Mutex::new(BTreeSet::new()));
        let seen = Arc::clone(&tags);
        self.by_hand(name, |world, id| {
            world.after_each_call(move |_, world| seen.lock().unwrap().extend(world.droplet(id).unwrap().tags.clone()));
        });
        tags
    }
}

fn watch_for(phase: Phase) -> (Reporter, impl Future<Output = ()>) {
    let (sender, mut current) = watch::channel(None);
    let started = async move {
        current.wait_for(|current| *current == Some(phase)).await.unwrap();
        sleep(Duration::from_secs(1)).await;
    };
    (Arc::new(move |state| _ = sender.send_replace(state.current().map(|it| it.phase))), started)
}

pub fn text(operation: &OperationState) -> &str {
    operation.outcome.as_ref().map_or("", Outcome::text)
}

#[track_caller]
pub fn assert_failed(operation: &OperationState, part: &str) {
    assert!(matches!(&operation.outcome, Some(Outcome::Failed(text)) if text.contains(part)), "{}", text(operation));
}

#[tokio::test(start_paused = true)]
async fn a_droplet_leaves_reboots_and_comes_back_healthy() {
    let by_tag = "load_balancer.tag = 'web'";
    let cases = [("", "web-base"), ("", "web001"), (by_tag, "web001"), (LATE[0], "web001"), (LATE[1], "web-base")];
    for ((settings, name), method) in cases.into_iter().flat_map(|it| [(it, Graceful), (it, PowerCycle)]) {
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
                assert!(!is_reboot || world.now_ms() - *left_at >= 60_000, "its connections have not ended");
            });
        });
        assert_eq!(text(&bench.reboot(name, method).await), format!("{name} {REBOOTED}"), "{settings}");
        assert_eq!(bench.reboots(), [if method == Graceful { "reboot" } else { "power_cycle" }]);
        assert!(bench.by_hand(name, |world, id| world.balancers()[0].members[&id].healthy), "{settings}");
        assert_eq!(bench.droplets(), before, "{settings}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_health_check_from_before_the_reboot_does_not_count() {
    for settings in ["", LATE[0]] {
        let mut bench = cluster(1, &format!("boot = {{ shutdown = '1s', ready_after = '24h' }}\n{settings}"));
        Arc::make_mut(&mut bench.spec).timing.drain = Duration::ZERO;
        let before = bench.droplets();
        assert_failed(&bench.reboot("web001", Graceful).await, "the reboot has ended. web001 was not healthy");
        assert_eq!(bench.droplets(), before);
    }
}

#[tokio::test(start_paused = true)]
async fn a_healthy_droplet_that_the_minimum_needs_is_refused_with_the_way_to_make_room() {
    let mut bench = cluster(1, "");
    bench.configure().min = 2;
    let refusal = "without web001, fewer than the minimum of 2 would serve. Add a droplet with `dropscale up`, or lower the \
                   minimum with `dropscale limits`";
    assert_eq!(bench.reboot("web001", PowerCycle).await.outcome, Some(Outcome::Refused(refusal.to_owned())));
    assert_eq!(bench.mutations(), [""; 0]);
    bench.up().await;
    assert!(text(&bench.reboot("web001", Graceful).await).ends_with(REBOOTED));

    let alone = cluster(0, "").reboot("web-base", Graceful).await;
    assert!(text(&alone).ends_with("Add a droplet with `dropscale up`"), "no minimum is lower: {}", text(&alone));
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
    for (boot, why) in
        [("ignored_shutdowns = 1.0", "could not reboot"), ("shutdown = '1h'", "did not finish the reboot")]
    {
        let bench = cluster(1, &format!("boot.{boot}"));
        let (before, operation) = (bench.droplets(), bench.reboot("web001", Graceful).await);
        assert_failed(&operation, why);
        assert_failed(&operation, "web001 was put back. To cut its power, run `dropscale reboot web001 --power-cycle`");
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
        assert!(operation.was_refused_at_start() && text(&operation).contains(reason), "{}", text(&operation));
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
        assert_eq!(text(&bench.reboot(name, Graceful).await), format!("{name} was rebooted and stays out of service"));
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
    bench.cloud(2).take_snapshot(bench.by_hand("web001", |_, id| DropletId(id)), "backup").await.unwrap();
    sleep(MINUTE * 20).await;
    assert_eq!(text(&bench.run(Change::Recover).await), "web001 was powered off, taken out or deleted meanwhile");
    let clone = &bench.clones()[0];
    assert_eq!((clone.status, &clone.tags[..]), ("off", &["web".to_owned()][..]));
}

#[tokio::test(start_paused = true)]
async fn a_reboot_whose_response_is_lost_is_not_repeated() {
    let cases = [(ApiFault::ResponseLost, 1, REBOOTED), (ApiFault::ConnectionLost, 0, "shows no reboot of web001")];
    for (settings, (fault, count, expected)) in
        ["", LATE[0], LATE[1]].into_iter().flat_map(|it| cases.clone().map(|case| (it, case)))
    {
        let bench = cluster(1, settings);
        // An earlier one must not be taken for it.
        bench.reboot("web001", Graceful).await;
        sleep(MINUTE).await;
        let before = bench.droplets();
        let is_reboot = |call: &dropscale::simulator::Call| call.method == "POST" && call.path.ends_with("/actions");
        bench
            .world
            .with(|world| world.inject(move |call| if is_reboot(call) { fault.clone() } else { ApiFault::None }));
        let operation = bench.reboot("web001", Graceful).await;
        assert!(text(&operation).contains(expected), "{settings}: {}", text(&operation));
        assert_eq!(bench.mutations().iter().filter(|request| request.ends_with("/actions")).count(), 2);
        assert_eq!((bench.reboots().len(), bench.droplets()), (1 + count, before));
    }
}

/// Lets autoscaling run after a disturbed reboot. Every droplet must be as before, and may only have had tags that lead to no removal.
pub async fn check_recovery(bench: &Bench, name: &str, allowed: &[&str], context: &str, run: impl Future<Output = ()>) {
    let (before, tags) = (bench.droplets(), bench.watch_tags(name));
    let mut known = bench.by_hand(name, |world, id| world.droplet(id).unwrap().tags.clone());
    known.extend(allowed.iter().map(|tag| (*tag).to_owned()));
    run.await;
    bench.world.with(World::clear_injection);
    sleep(MINUTE * 6).await;
    bench.serve_for(MINUTE).await;
    assert_eq!(bench.droplets(), before, "{context}");
    assert!(bench.reboots().len() <= 1, "{context}");
    let is_of_base = |tag: &&String| name == "web-base" && (tag.contains(":claim:") || tag.contains("-seen:"));
    let tags = tags.lock().unwrap();
    assert_eq!(tags.difference(&known).find(|tag| !is_of_base(tag)), None, "{context}");
}

const TAGS: [&str; 2] = ["dropscale-rebooting", "dropscale-rolling"];

/// A cluster whose autoscaling replaces an unhealthy clone as early as it can.
fn impatient(settings: &str) -> Bench {
    let mut bench = cluster(1, settings);
    bench.configure().replace_unhealthy_after = Some(Duration::from_secs(1));
    bench
}

async fn count_calls(settings: &str, name: &str, method: RebootMethod) -> u64 {
    let bench = impatient(settings);
    bench.reboot(name, method).await;
    u64::try_from(bench.calls()).unwrap()
}

async fn dies_at_every_request(settings: &str, name: &str, method: RebootMethod) {
    for (number, is_done) in sample(13, pairs(1..=count_calls(settings, name, method).await, [false, true])) {
        let (bench, context) = (impatient(settings), format!("{name} {settings}: killed at {number}, {is_done}"));
        let run = Box::pin(bench.kill_at(number, is_done, bench.reboot(name, method)));
        check_recovery(&bench, name, &TAGS, &context, run).await;
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_kill_at_any_request_the_droplet_is_on_and_in_service() {
    dies_at_every_request("", "web001", Graceful).await;
    dies_at_every_request("", "web-base", PowerCycle).await;
    dies_at_every_request("load_balancer.tag = 'web'", "web001", PowerCycle).await;
}

#[tokio::test(start_paused = true)]
async fn after_a_kill_with_late_reads_the_droplet_is_on_and_in_service() {
    dies_at_every_request(LATE[0], "web001", PowerCycle).await;
    dies_at_every_request(&format!("{}\nload_balancer.tag = 'web'", LATE[1]), "web001", Graceful).await;
}

#[tokio::test(start_paused = true)]
async fn after_a_failure_of_any_request_the_droplet_is_on_and_in_service() {
    for (number, fault) in sample(17, pairs(1..=count_calls("", "web001", PowerCycle).await, faults())) {
        let (bench, context) = (impatient(""), format!("request {number}: {fault:?}"));
        bench.fail(number, fault);
        let run = async {
            let is_done = bench.reboot("web001", PowerCycle).await.outcome.unwrap().is_done();
            assert!(!is_done || bench.reboots().len() == 1, "{context}");
        };
        check_recovery(&bench, "web001", &TAGS, &context, run).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_reboot_is_recovered_at_once_even_if_reads_are_late() {
    let by_tag = format!("{}\nload_balancer.tag = 'web'", LATE[1]);
    let phases = [Phase::Drain, Phase::Boot, Phase::Health];
    for (settings, phase) in ["", LATE[0], &by_tag].into_iter().flat_map(|it| phases.map(|phase| (it, phase))) {
        let bench = impatient(settings);
        let (before, cloud, (report, started)) = (bench.droplets(), bench.cloud(1), watch_for(phase));
        let requested = program::Operation::requested(program::Change::Reboot(
            bench.by_hand("web001", |_, id| DropletId(id)),
            PowerCycle,
        ));
        let scaler = bench.scaler(&cloud);
        let stop = async {
            started.await;
            scaler.stop();
        };
        let (operation, ()) = tokio::join!(Box::pin(scaler.run_any(bench.observer(&cloud), requested, report)), stop);
        assert_failed(&operation, "To put it back now, run `dropscale doctor --fix`");
        bench.serve_for(MINUTE * 5).await;
        assert_eq!(bench.droplets(), before, "{settings} {phase:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn autoscaling_does_not_replace_a_clone_for_failing_its_check_while_it_boots() {
    let bench = impatient("boot.ready_after = '90s'");
    let (before, autoscale) = (bench.droplets(), Box::pin(bench.serve_for(MINUTE * 10)));
    let (operation, ()) = tokio::join!(bench.reboot("web001", PowerCycle), autoscale);
    assert!(text(&operation).ends_with(REBOOTED), "{}", text(&operation));
    assert_eq!(bench.droplets(), before);
}

#[tokio::test(start_paused = true)]
async fn a_version_that_ignores_the_tags_does_not_remove_the_clone_after_a_kill() {
    for phase in [Phase::Drain, Phase::Boot, Phase::Health] {
        let bench = impatient("boot.ready_after = '90s'");
        let (before, cloud) = (bench.droplets(), Arc::new((*bench.cloud(4)).clone().as_second_release()));
        let (spec, policy) = (Arc::clone(&bench.spec), Arc::clone(&bench.policy));
        let mut earlier = Controller::new(cloud, spec, policy, &[], Duration::ZERO, Arc::new(|| Nonce::new(99)));
        bench.kill_reboot(phase).await;
        for _ in 0..30 {
            let evaluation = earlier.evaluate().await.unwrap();
            assert_eq!(earlier.act(&evaluation, Arc::new(|_| {}), pending()).await, None, "{phase:?}");
            sleep(MINUTE / 2).await;
        }
        bench.serve_for(MINUTE).await;
        assert_eq!(bench.droplets(), before, "{phase:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_clone_is_only_removed_by_name_once_its_reboot_is_finished() {
    let bench = cluster(1, "");
    let remove = Change::Down(Selection::Droplets(vec![bench.by_hand("web001", |_, id| DropletId(id))]));
    bench.kill_reboot(Phase::Boot).await;
    sleep(MINUTE * 6).await;
    assert!(text(&bench.run(remove.clone()).await).contains("an earlier operation is unfinished (web001)"));
    bench.run(Change::Recover).await;
    bench.run(remove).await;
    assert_eq!(bench.names(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_droplet_that_4f3f7fc_has_found_off_is_still_put_back() {
    let bench = cluster(1, "");
    let before = bench.droplets();
    bench.kill_reboot(Phase::Boot).await;
    // That version then only removes the rolling tag.
    bench.by_hand("web001", World::power_off);
    bench.by_hand("web001", |world, id| world.untag_droplet("dropscale-rolling", id)).unwrap();
    bench.serve_for(MINUTE * 7).await;
    assert_eq!(bench.droplets(), before);
}

#[tokio::test(start_paused = true)]
async fn a_droplet_that_cannot_return_does_not_hold_up_scaling() {
    let mut bench = cluster(1, "");
    bench.kill_reboot(Phase::Boot).await;
    bench.by_hand("web001", |world, id| {
        world.power_off(id);
        world.inject(|call| match (call.method, call.path.ends_with("/actions")) {
            ("POST", true) => ApiFault::Error(ApiError::unprocessable("no capacity")),
            _ => ApiFault::None,
        });
    });
    bench.configure().min = 2;
    bench.serve_for(MINUTE * 30).await;
    assert_eq!(bench.names(), ["web001", "web002"]);
    bench.reports("web001 is off").await;
}

#[tokio::test(start_paused = true)]
async fn a_droplet_that_4f3f7fc_has_put_back_and_then_detached_stays_out() {
    let bench = cluster(1, "");
    bench.run(Change::Detach(bench.by_hand("web-base", |_, id| DropletId(id)))).await;
    let before = bench.droplets();
    // That version leaves this tag on it.
    let tag = "dropscale-rebooting";
    bench.by_hand("web-base", |world, id| world.create_tag(tag).and_then(|()| world.tag_droplet(tag, id))).unwrap();
    bench.serve_for(MINUTE * 7).await;
    assert_eq!(bench.droplets(), before);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn those_who_watch_see_the_droplet_healthy_as_soon_as_the_reboot_has_ended() {
    for delay in (0..10).map(Duration::from_secs) {
        let bench = cluster(1, "boot.ready_after = '40s'");
        let mut controller = bench.controller();
        let watch = async {
            sleep(delay).await;
            loop {
                controller.evaluate().await.unwrap();
                sleep(Duration::from_secs(2)).await;
            }
        };
        tokio::select! {
            operation = bench.reboot("web001", Graceful) => assert!(text(&operation).ends_with(REBOOTED)),
            _ = watch => {}
        }
        assert_eq!(controller.evaluate().await.unwrap().decision.serving, 2, "{delay:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn recovery_tries_again_to_attach_a_droplet_that_is_on() {
    let bench = cluster(1, "");
    let before = bench.droplets();
    bench.kill_reboot(Phase::Drain).await;
    sleep(MINUTE * 6).await;
    bench.world.with(|world| {
        world.inject(|call| match (call.method, call.path.starts_with("/v2/load_balancers/")) {
            ("POST", true) => ApiFault::Error(ApiError::unprocessable("no")),
            _ => ApiFault::None,
        });
    });
    assert_failed(&bench.run(Change::Recover).await, "dropscale doctor --fix");
    bench.world.with(World::clear_injection);
    bench.serve_for(MINUTE * 10).await;
    assert_eq!(bench.droplets(), before);
}
