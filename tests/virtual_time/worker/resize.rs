//! Numbers of droplets that are confirmed while an operation runs, here or on another machine.

use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::{DropletId, TemporaryLimits};
use dropscale::io::hook::Processes;
use dropscale::scaling::{Change, Kind, Operation, Resize, Selection};
use dropscale::simulator::{SharedWorld, SimulatedCloud};
use dropscale::worker::ClusterState;
use dropscale::worker::{Command, ConfirmedReplacement, EventKind, Handle, Setup, start};
use tokio::time::sleep;

use super::{cluster, count, nonces, serving, started, world};

const MAX: usize = 6;

/// The clones of an operation have been requested by then, but have not booted.
const UNTIL_BOOTING: Duration = Duration::from_secs(3);
const UNTIL_QUIET: Duration = Duration::from_secs(90);

struct Machine(Handle);

impl Machine {
    async fn start(cloud: &Arc<SimulatedCloud>) -> Self {
        Self::with_maximum(MAX, cloud).await
    }

    async fn with_maximum(max: usize, cloud: &Arc<SimulatedCloud>) -> Self {
        let mut cluster = cluster(false);
        Arc::make_mut(&mut cluster.policy).max = max;
        let setup = Setup::new(vec![cluster], nonces());
        let mut handle = start(Arc::clone(cloud), Arc::new(Processes), setup);
        handle.state.wait_for(|state| state.clusters[0].observation().is_some()).await.unwrap();
        Self(handle)
    }

    async fn send(&self, resize: Option<Resize>) {
        self.0.commands.send(Command::Resize { cluster: 0, resize }).await.unwrap();
    }

    async fn resize(&self, count: usize, change: Change) {
        self.send(Some(Resize { count, change, keep: None })).await;
    }

    fn state(&self) -> ClusterState {
        self.0.state.borrow().clusters[0].clone()
    }

    fn dropped(&self) -> usize {
        count(&self.state(), |event| matches!(event, EventKind::OperationDropped(_)))
    }
}

fn droplets(world: &SharedWorld) -> Vec<u64> {
    world.with(|world| world.droplets_tagged("web").iter().map(|droplet| droplet.id).collect())
}

fn remove(id: u64) -> Change {
    Change::Down(Selection::Droplets(vec![DropletId(id)]))
}

/// Returns a machine that is adding two clones to the base droplet.
async fn scaling_up() -> (SharedWorld, Arc<SimulatedCloud>, Machine) {
    let (world, cloud) = world();
    let machine = Machine::start(&cloud).await;
    machine.resize(3, Change::Up(2)).await;
    sleep(UNTIL_BOOTING).await;
    assert_eq!(droplets(&world).len(), 3);
    (world, cloud, machine)
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn more_clones_join_the_running_operation_up_to_the_maximum() {
    let (world, _, here) = scaling_up().await;
    here.resize(5, Change::Up(2)).await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(droplets(&world).len(), 5);
    assert!(!here.state().has_waiting_change());

    here.resize(8, Change::Up(3)).await;
    sleep(UNTIL_QUIET).await;
    assert_eq!(serving(&here.state()), MAX);
    assert_eq!(started(&here.state(), Kind::Up), 1);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn starting_clones_count_towards_the_limit_of_the_load_balancer() {
    let (world, cloud) = world();
    let here = Machine::with_maximum(20, &cloud).await;
    here.resize(8, Change::Up(7)).await;
    sleep(UNTIL_BOOTING).await;
    here.resize(13, Change::Up(5)).await;
    sleep(UNTIL_QUIET).await;

    assert_eq!(serving(&here.state()), 10);
    let creations =
        world.with(|world| world.all_actions().filter(|action| action.kind == "create").count());
    assert!(creations <= 10, "{creations} droplets were created");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_number_that_is_changed_while_locking_counts_once() {
    let (world, cloud) = world();
    let here = Machine::start(&cloud).await;
    here.resize(4, Change::Up(3)).await;
    here.resize(2, Change::Up(1)).await;
    sleep(UNTIL_QUIET).await;
    assert_eq!(droplets(&world).len(), 2);
    assert_eq!(here.dropped(), 0);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_removal_waits_for_any_machine_and_deletes_only_what_it_named() {
    for is_same_machine in [true, false] {
        let (world, cloud, first) = scaling_up().await;
        let second = Machine::start(&cloud).await;
        let here = if is_same_machine { &first } else { &second };
        let before = droplets(&world);

        here.resize(2, remove(before[1])).await;
        sleep(Duration::from_secs(1)).await;
        assert!(here.state().has_waiting_change());

        sleep(UNTIL_QUIET).await;
        assert_eq!(droplets(&world), [before[0], before[2]], "{:#?}", here.state().events);
        assert_eq!(started(&here.state(), Kind::Recover), 0);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_withdrawn_removal_deletes_nothing() {
    let (world, _, here) = scaling_up().await;
    // The first one waits, and the second one is locking the cluster.
    for _ in 0..2 {
        here.resize(2, remove(droplets(&world)[1])).await;
        here.send(None).await;
        sleep(UNTIL_QUIET).await;
        assert_eq!(serving(&here.state()), 3);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_removal_that_no_longer_fits_has_to_be_confirmed_again() {
    let (world, cloud, other) = scaling_up().await;
    let here = Machine::start(&cloud).await;
    here.resize(2, remove(droplets(&world)[1])).await;
    other.resize(4, Change::Up(1)).await;
    sleep(UNTIL_QUIET).await;
    assert_eq!(droplets(&world).len(), 4);
    assert_eq!(here.dropped(), 1);
    assert!(!here.state().has_waiting_change());
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_addition_that_would_miss_its_number_has_to_be_confirmed_again() {
    let (world, cloud, other) = scaling_up().await;
    sleep(UNTIL_QUIET).await;
    let here = Machine::start(&cloud).await;
    other.resize(2, remove(droplets(&world)[1])).await;
    sleep(UNTIL_QUIET).await;

    here.resize(5, Change::Up(2)).await;
    sleep(UNTIL_QUIET).await;
    assert_eq!((droplets(&world).len(), here.dropped()), (2, 1));

    here.resize(5, Change::Up(3)).await;
    sleep(UNTIL_QUIET).await;
    assert_eq!((droplets(&world).len(), here.dropped()), (5, 1));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_addition_counts_what_a_faster_machine_has_added_and_keeps_the_number() {
    for added_elsewhere in [1, 2] {
        let (world, cloud) = world();
        let here = Machine::start(&cloud).await;
        let other = Machine::start(&cloud).await;
        let operation = Operation::requested(Change::Up(added_elsewhere));
        other.0.commands.send(Command::Run { cluster: 0, operation }).await.unwrap();
        sleep(Duration::from_millis(200)).await;

        let at = here.state().observation().unwrap().at;
        let until = at + Duration::from_secs(3600);
        let keep = Some(TemporaryLimits { at, until, min: 3, max: MAX });
        here.send(Some(Resize { count: 3, change: Change::Up(2), keep })).await;
        sleep(UNTIL_QUIET).await;

        assert_eq!(droplets(&world).len(), 3);
        assert_eq!(here.dropped(), 0);
        assert_eq!(other.state().policy.min, 3);
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_reports_what_was_waiting() {
    let (world, _, here) = scaling_up().await;
    here.resize(2, remove(droplets(&world)[1])).await;
    sleep(Duration::from_secs(1)).await;
    here.0.stop(Duration::from_secs(5)).await;
    assert_eq!(here.dropped(), 1);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_confirmed_replacement_runs_both_steps_and_refuses_a_second_one_meanwhile() {
    let (world, _cloud, machine) = scaling_up().await;
    sleep(UNTIL_QUIET).await;
    let before = droplets(&world);

    for id in [before[1], before[2]] {
        let replace =
            Command::Replace { cluster: 0, confirmed: ConfirmedReplacement::of(DropletId(id)) };
        machine.0.commands.send(replace).await.unwrap();
    }
    sleep(UNTIL_BOOTING).await;
    assert!(machine.state().is_operating());
    sleep(UNTIL_QUIET).await;

    let after = droplets(&world);
    assert_eq!((after.len(), &after[..2]), (3, &[before[0], before[2]][..]));
    let events: Vec<String> =
        machine.state().events.iter().map(|it| it.kind.text().plain()).collect();
    for text in ["web001 is still running", "web001 was replaced by web003"] {
        assert!(events.iter().any(|event| event.contains(text)), "{text}: {events:#?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_addition_waits_for_the_running_step_of_a_replacement() {
    let (world, _cloud, machine) = scaling_up().await;
    sleep(UNTIL_QUIET).await;
    let droplet = DropletId(droplets(&world)[1]);
    let replace = Command::Replace { cluster: 0, confirmed: ConfirmedReplacement::of(droplet) };
    machine.0.commands.send(replace).await.unwrap();
    sleep(UNTIL_BOOTING * 2).await;

    machine.resize(5, Change::Up(1)).await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(started(&machine.state(), Kind::Up), 2);
    sleep(UNTIL_QUIET * 2).await;
    assert_eq!((droplets(&world).len(), droplets(&world).contains(&droplet.0)), (4, false));
}
