//! A person's change beside autoscaling's addition, with default timings.

mod disturbed;
mod open_lock;
mod remedies;
mod resumed;
mod rollbacks;
mod waiting;

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use dropscale::cloud::Clock;
use dropscale::cloud::RebootMethod;
use dropscale::cluster::{DropletId, Metric, Nonce};
use dropscale::io::hook::Processes;
use dropscale::scaling::{Change, Operation, Outcome, Resize};
use dropscale::simulator::{ApiFault, Call};
use dropscale::worker::{
    ClusterSetup, Command, ConfirmedReplacement, EventKind, Handle, Setup, start,
};
use dropscale::worker::{ClusterState, Controller};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::bench::Bench;
use super::faults::faults;
use super::reboot::room::busy_cluster;
use crate::deploy::driver::MINUTE;
use crate::support::driving;
use crate::support::driving::Drive;
use crate::support::sample::{pairs, sample};

const SECOND: Duration = Duration::from_secs(1);
const SERVICE: u32 = 10;
const PERSON: u32 = 11;
const SUSPECT: &str = "web001";

const BY_ID: &str = "load_balancer.healthy_after = '2m'";
const BY_TAG: &str = "load_balancer = { tag = 'serving', healthy_after = '2m' }";

/// When the person asks, after the clones were requested.
const WHILE_CREATED: Duration = Duration::from_secs(20);
const WHILE_CHECKED: Duration = Duration::from_secs(150);

#[derive(Debug, Clone, Copy)]
enum Way {
    Command,
    KeyElsewhere,
    KeyInSameProcess,
}

const WAYS: [Way; 3] = [Way::Command, Way::KeyElsewhere, Way::KeyInSameProcess];

/// Three droplets, to which autoscaling is about to add two, and then no more.
async fn rush(balancer: &str) -> Bench {
    let mut bench = busy_cluster(3, 80.0, &format!("boot.time = '2m'\n{balancer}")).await;
    bench.configure().targets = [(Metric::Cpu, 50.0)].into();
    bench.configure().max = 5;
    if balancer == BY_TAG {
        bench.world.with(|world| {
            world.create_tag("serving").unwrap();
            let ids: Vec<u64> = world.droplets().map(|droplet| droplet.id).collect();
            for id in ids {
                world.tag_droplet("serving", id).unwrap();
            }
        });
        sleep(MINUTE * 15).await;
    }
    bench
}

impl Bench {
    fn control_loop(&self, caller: u32, auto: bool) -> Handle {
        let cluster = ClusterSetup { spec: self.spec.clone(), policy: self.policy.clone(), auto };
        let setup = Setup::new(vec![cluster], Arc::new(|| Nonce::new(fastrand::u64(..))));
        start(self.cloud(caller), Arc::new(Processes), setup)
    }

    fn controller_of(&self, caller: u32) -> Controller {
        let nonces = Arc::new(|| Nonce::new(fastrand::u64(..)));
        let (spec, policy) = (self.spec.clone(), self.policy.clone());
        driving::controller(self.cloud(caller), spec, policy, nonces)
    }

    fn suspect(&self) -> DropletId {
        self.by_hand(SUSPECT, |_, id| DropletId(id))
    }

    fn is_suspect_out(&self) -> bool {
        self.clones().iter().any(|clone| clone.name == SUSPECT && !clone.attached)
    }

    /// Returns how long it took.
    async fn time_until(&self, is_true: impl Fn(&Self) -> bool) -> Duration {
        let started_at = Instant::now();
        while !is_true(self) {
            assert!(started_at.elapsed() < MINUTE * 30, "{:#?}", self.clones());
            sleep(SECOND).await;
        }
        started_at.elapsed()
    }

    async fn addition_has_run_for(&self, time: Duration) {
        self.time_until(|bench| bench.count() == 5).await;
        sleep(time).await;
    }

    async fn detach_by_command(&self) -> Option<Outcome> {
        let mut controller = self.controller_of(PERSON);
        Box::pin(controller.request(Change::Detach(self.suspect()))).await?.outcome
    }

    /// Only counts those on droplets. The hourly clean-up deletes the others.
    fn tags_starting_with(&self, start: &str) -> usize {
        self.world.with(|world| {
            let tags = world.droplets().flat_map(|droplet| &droplet.tags);
            tags.filter(|tag| tag.starts_with(start)).count()
        })
    }

    /// Both new clones serve, and neither has needed a substitute.
    #[track_caller]
    fn assert_addition_is_finished(&self, context: &str) {
        self.assert_two_new_clones_serve(context);
        assert_eq!(self.creates(), 2, "{context}");
    }

    #[track_caller]
    fn assert_two_new_clones_serve(&self, context: &str) {
        let clones = self.clones();
        for clone in clones.iter().filter(|clone| clone.name != SUSPECT) {
            let is_marked = clone.tags.iter().any(|tag| tag.starts_with("dropscale:"));
            assert!(clone.attached && !is_marked, "{context}: {clone:?}");
        }
        assert_eq!(clones.len(), 4, "{context}");
        for start in ["dropscale-waiting:", "dropscale:claim:"] {
            assert_eq!(self.tags_starting_with(start), 0, "{context}: {start}");
        }
    }
}

#[track_caller]
fn assert_done(outcome: Option<&Outcome>) {
    assert!(outcome.is_some_and(Outcome::is_done), "{outcome:?}");
}

async fn send(handle: &Handle, change: Change) {
    let command = Command::Run { cluster: 0, operation: Operation::requested(change) };
    handle.commands.send(command).await.unwrap();
}

fn state(handle: &Handle) -> ClusterState {
    handle.state.borrow().clusters[0].clone()
}

fn started(handle: &Handle) -> Vec<&'static str> {
    let name = |event: &dropscale::worker::Event| match &event.kind {
        EventKind::OperationStarted { kind, .. } => Some(kind.key()),
        _ => None,
    };
    state(handle).events.iter().filter_map(name).collect()
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_droplet_is_out_within_twenty_seconds_and_the_addition_is_finished_afterwards() {
    let ways = [Way::Command, Way::KeyElsewhere, Way::KeyInSameProcess];
    let days: Vec<_> = pairs([BY_ID, BY_TAG], [WHILE_CREATED, WHILE_CHECKED]).collect();
    for (way, (balancer, moment)) in pairs(ways, days) {
        let context = format!("{way:?} after {moment:?} with {balancer}");
        let bench = rush(balancer).await;
        let service = bench.control_loop(SERVICE, true);
        let laptop = bench.control_loop(PERSON, false);
        bench.addition_has_run_for(moment).await;

        let ask = async {
            match way {
                Way::Command => assert_done(bench.detach_by_command().await.as_ref()),
                Way::KeyElsewhere => send(&laptop, Change::Detach(bench.suspect())).await,
                Way::KeyInSameProcess => send(&service, Change::Detach(bench.suspect())).await,
            }
        };
        let ((), time) = tokio::join!(ask, bench.time_until(Bench::is_suspect_out));
        assert!(time <= SECOND * 20, "{context}: {time:?}\n{:#?}", state(&service).events);

        sleep(MINUTE * 10).await;
        bench.assert_addition_is_finished(&context);
        assert_eq!(bench.tags_starting_with("dropscale:backoff:"), 0, "{context}");
        assert_eq!(bench.failure_tags(), [""; 0], "{context}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn with_a_shortened_time_for_the_health_check_a_failing_clone_still_leaves_soon() {
    let mut bench = rush(BY_ID).await;
    Arc::make_mut(&mut bench.spec).timing.health = MINUTE * 2;
    let _service = bench.control_loop(SERVICE, true);
    bench.addition_has_run_for(WHILE_CHECKED).await;
    let failing = bench.by_hand("web004", |world, id| {
        world.set_unhealthy(id, true);
        id
    });

    let (_, time) =
        tokio::join!(bench.detach_by_command(), bench.time_until(Bench::is_suspect_out));
    assert!(time <= SECOND * 20, "{time:?}");
    let is_gone = |bench: &Bench| bench.world.with(|world| world.droplet(failing).is_err());
    let time = bench.time_until(is_gone).await;
    assert!(time <= MINUTE * 16, "{time:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_addition_steps_aside_even_if_reads_are_later_than_a_persons_tag_lasts() {
    let bench = rush("load_balancer.healthy_after = '2m'\nconsistency.lag = '50s'").await;
    let _service = bench.control_loop(SERVICE, true);
    bench.time_until(|bench| bench.clones().iter().filter(|it| it.attached).count() == 4).await;

    let handover =
        bench.time_until(|bench| bench.tags_starting_with("dropscale-unconfirmed:") == 2);
    let (outcome, time) = tokio::join!(bench.detach_by_command(), handover);
    assert_done(outcome.as_ref());
    // The last attachment, the person's tag and a renewal of the lock can each be late.
    assert!(time <= SECOND * 150, "{time:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_recovery_of_the_clones_steps_aside_too() {
    let bench = rush(BY_ID).await;
    let _service = bench.control_loop(SERVICE, true);
    bench.addition_has_run_for(WHILE_CREATED).await;
    bench.detach_by_command().await;

    sleep(WHILE_CHECKED.saturating_sub(WHILE_CREATED)).await;
    assert_eq!(bench.tags_starting_with("dropscale:claim:"), 1);
    let mut controller = bench.controller_of(PERSON);
    let attach = Box::pin(controller.request(Change::Attach(bench.suspect())));
    let (_, time) = tokio::join!(attach, bench.time_until(|bench| !bench.is_suspect_out()));
    assert!(time <= SECOND * 20, "{time:?}");

    sleep(MINUTE * 10).await;
    bench.assert_addition_is_finished("after attach");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_single_round_of_autoscaling_still_finishes_its_clones_and_reports_them() {
    for moment in [WHILE_CREATED, WHILE_CHECKED] {
        let bench = rush(BY_ID).await;
        let mut timer = bench.controller_of(SERVICE);
        let evaluation = timer.evaluate().await.unwrap();
        let round = Box::pin(timer.act(&evaluation, Arc::new(|_| {}), pending()));
        let person = async {
            bench.addition_has_run_for(moment).await;
            tokio::join!(bench.detach_by_command(), bench.time_until(Bench::is_suspect_out)).1
        };
        let (addition, time) = tokio::join!(round, person);

        assert!(time <= SECOND * 20, "{time:?}");
        let addition = addition.unwrap();
        let outcome = addition.outcome.unwrap();
        assert_eq!(addition.kind.key(), "up");
        assert!(outcome.is_done() && outcome.text().plain().contains("web003"), "{outcome:?}");
        bench.assert_addition_is_finished(&format!("{moment:?}"));
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_droplet_that_the_minimum_needs_leaves_when_a_clone_serves() {
    for way in [Way::Command, Way::KeyElsewhere, Way::KeyInSameProcess] {
        let mut bench = rush(BY_ID).await;
        bench.configure().min = 3;
        let service = bench.control_loop(SERVICE, true);
        let laptop = bench.control_loop(PERSON, false);
        bench.addition_has_run_for(WHILE_CREATED).await;
        sleep(MINUTE).await;

        let ask = async {
            match way {
                Way::Command => assert_done(bench.detach_by_command().await.as_ref()),
                Way::KeyElsewhere => send(&laptop, Change::Detach(bench.suspect())).await,
                Way::KeyInSameProcess => send(&service, Change::Detach(bench.suspect())).await,
            }
        };
        let watch = async {
            bench.time_until(Bench::is_suspect_out).await;
            bench.look().await.serving().count()
        };
        assert!(tokio::join!(ask, watch).1 >= 3, "{way:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn another_change_lets_the_addition_end_and_goes_before_the_next_one() {
    for is_same_process in [true, false] {
        let mut bench = rush(BY_ID).await;
        bench.configure().max = 8;
        bench.configure().scaling_interval = SECOND * 10;
        let service = bench.control_loop(SERVICE, true);
        let laptop = bench.control_loop(PERSON, false);
        bench.addition_has_run_for(WHILE_CREATED).await;

        bench.set_cpu(8, 90.0);
        let reboot = Change::Reboot(bench.suspect(), RebootMethod::Graceful);
        send(if is_same_process { &service } else { &laptop }, reboot).await;
        bench.time_until(Bench::is_suspect_out).await;

        assert_eq!(bench.count(), 5, "{:?}", started(&service));
        assert_eq!(bench.look().await.serving().count(), 4);
        assert!(!started(&service).contains(&"recover"));
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_withdrawn_change_never_starts() {
    let bench = rush(BY_ID).await;
    let _service = bench.control_loop(SERVICE, true);
    let laptop = bench.control_loop(PERSON, false);
    bench.addition_has_run_for(MINUTE).await;

    send(&laptop, Change::Reboot(bench.suspect(), RebootMethod::Graceful)).await;
    sleep(SECOND * 10).await;
    assert_eq!(bench.tags_starting_with("dropscale-waiting:"), 1);
    laptop.commands.send(Command::Withdraw { cluster: 0 }).await.unwrap();

    sleep(MINUTE * 10).await;
    assert!(!bench.mutations().iter().any(|request| request.ends_with("/actions")));
    bench.assert_addition_is_finished("withdrawn");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn withdrawing_a_replacement_leaves_a_waiting_number_of_droplets() {
    let mut bench = rush(BY_ID).await;
    let _service = bench.control_loop(SERVICE, true);
    bench.configure().max = 7;
    let laptop = bench.control_loop(PERSON, false);
    bench.addition_has_run_for(MINUTE).await;

    let suspect = bench.suspect();
    let resize = Some(Resize { count: 6, change: Change::Up(1), keep: None });
    for command in [
        Command::Resize { cluster: 0, resize },
        Command::Replace { cluster: 0, confirmed: ConfirmedReplacement::of(suspect) },
        Command::Withdraw { cluster: 0 },
    ] {
        laptop.commands.send(command).await.unwrap();
    }
    bench.time_until(|bench| bench.count() == 6).await;
    sleep(MINUTE * 3).await;
    assert_eq!((bench.creates(), bench.suspect()), (3, suspect));
}

#[tokio::test(start_paused = true)]
async fn a_lock_request_delays_autoscaling_by_a_minute_at_most() {
    // The second one was written with a wrong clock.
    for (ends_in_s, is_obeyed) in [(45, true), (3600, false)] {
        let bench = rush(BY_ID).await;
        let until = bench.clock.now().as_second() + ends_in_s;
        bench.tag_base(&format!("dropscale-waiting:web:{until}:now:00000000000000aa:laptop"));
        let _service = bench.control_loop(SERVICE, true);

        let delay = bench.time_until(|bench| bench.count() == 5).await;
        assert!(delay <= MINUTE && (delay >= SECOND * 45) == is_obeyed, "{delay:?}");
    }
}

/// A request that fails, counted from the moment at which the person asks.
#[derive(Debug, Clone)]
struct Disturbance {
    side: u32,
    number: usize,
    fault: ApiFault,
    is_killed: bool,
}

impl Disturbance {
    /// Runs both sides to their end. The person acts once `moment` has come. Returns whether there
    /// was such a request within `window`.
    async fn run(
        &self,
        bench: &Bench,
        window: Duration,
        service: impl Future<Output = ()>,
        moment: impl Future<Output = ()>,
        person: impl Future<Output = ()>,
    ) -> bool {
        let Self { side, number, is_killed, .. } = *self;
        let (has_hit, mut hit) = watch::channel(false);
        let person = async {
            moment.await;
            let (fault, has_hit) = (self.fault.clone(), has_hit.clone());
            let end_ms = (bench.clock.now() + window).as_millisecond();
            let mut requests = 0;
            bench.world.with(|world| {
                world.inject(move |call: &Call| {
                    requests += usize::from(call.caller == side);
                    if call.caller != side || requests != number || call.at_ms > end_ms {
                        return ApiFault::None;
                    }
                    has_hit.send_replace(true);
                    fault.clone()
                });
            });
            person.await;
        };
        let killed = async |victim: u32| {
            if is_killed && victim == side {
                drop(has_hit.subscribe().wait_for(|has_hit| *has_hit).await);
            } else {
                pending::<()>().await;
            }
        };
        let both = async {
            tokio::join!(
                async {
                    tokio::select! { biased; () = killed(SERVICE) => {}, () = Box::pin(service) => {} }
                },
                async {
                    tokio::select! { biased; () = killed(PERSON) => {}, () = Box::pin(person) => {} }
                },
            )
        };
        timeout(MINUTE * 60, both).await.unwrap_or_else(|_| panic!("{self:?}: it has not ended"));
        *hit.borrow_and_update()
    }
}

impl Bench {
    async fn one_round_of_autoscaling(&self) {
        let mut controller = self.controller_of(SERVICE);
        let evaluation = controller.evaluate().await.unwrap();
        Box::pin(controller.act(&evaluation, Arc::new(|_| {}), pending())).await;
    }
}

async fn disturb(disturbance: Disturbance, day: (&str, Duration)) -> bool {
    let (balancer, moment) = day;
    let context = format!("{disturbance:?}, {day:?}");
    let bench = rush(balancer).await;

    let service = bench.one_round_of_autoscaling();
    let moment = bench.addition_has_run_for(moment);
    let person = async { drop(bench.detach_by_command().await) };
    let has_hit = Box::pin(disturbance.run(&bench, SECOND * 30, service, moment, person)).await;

    let Disturbance { side, fault, .. } = disturbance;
    let _next = bench.control_loop(SERVICE + 2, true);
    sleep(MINUTE * 20).await;
    // Any addition gives a clone up if DigitalOcean refuses to tell about it.
    let is_refusal = matches!(fault, ApiFault::Error(error) if error.status == 422);
    if side == SERVICE && is_refusal {
        bench.assert_two_new_clones_serve(&context);
    } else {
        bench.assert_addition_is_finished(&context);
    }
    // Nothing that goes wrong for the service keeps the person from the droplet.
    assert!(side == PERSON || bench.is_suspect_out(), "{context}");
    has_hit
}

async fn disturb_each_request(
    faults: Vec<ApiFault>,
    is_killed: bool,
    step: usize,
    requests_apart: usize,
) {
    let days = [(BY_ID, WHILE_CREATED), (BY_TAG, WHILE_CHECKED)];
    let sides: Vec<_> = pairs([SERVICE, PERSON], days).collect();
    for (index, (fault, (side, day))) in sample(step, pairs(faults, sides)).enumerate() {
        let mut number = 1 + index % requests_apart;
        let at = |number| Disturbance { side, number, fault: fault.clone(), is_killed };
        while Box::pin(disturb(at(number), day)).await {
            number += requests_apart;
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn no_clone_is_lost_when_a_request_of_stepping_aside_fails() {
    disturb_each_request(faults(), false, 1, 4).await;
}

#[tokio::test(start_paused = true)]
async fn no_clone_is_lost_when_either_side_is_killed() {
    let faults = vec![ApiFault::ConnectionLost, ApiFault::ResponseLost];
    disturb_each_request(faults, true, 3, crate::support::sample::small_or_full(19, 1)).await;
}

mod nightly {
    use super::*;

    #[tokio::test(start_paused = true)]
    #[ignore = "takes a minute"]
    async fn no_clone_is_lost_whichever_request_of_stepping_aside_fails() {
        disturb_each_request(faults(), false, 1, 1).await;
    }
}
