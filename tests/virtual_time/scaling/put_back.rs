//! A person takes back a removal, through the control loop.

use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::{DETACHED_TAG, DropletId, Nonce, PROTECT_TAG};
use dropscale::io::hook::Processes;
use dropscale::scaling::{Change, Phase, Resize, Selection};
use dropscale::simulator::{ApiError, ApiFault, World};
use dropscale::worker::{ClusterSetup, ClusterState, Command, Handle, Setup, start};
use tokio::time::{Instant, sleep};

use super::bench::Bench;
use crate::support::sample::{pairs, sample};

const BY_ID: &str = "load_balancer = { healthy_after = '3s' }";
const BY_TAG: &str = "load_balancer = { tag = 'web', healthy_after = '3s' }";

const TERMINAL: u32 = 1;

struct Terminal<'a> {
    bench: &'a Bench,
    control_loop: Handle,
}

impl<'a> Terminal<'a> {
    /// Confirms the removal of these clones.
    async fn removing(names: &[&str], bench: &'a Bench) -> Self {
        let spec = Arc::clone(&bench.spec);
        let cluster = ClusterSetup { spec, policy: Arc::clone(&bench.policy), auto: false };
        let setup = Setup::new(vec![cluster], Arc::new(|| Nonce::new(0xfeed)));
        let control_loop = start(bench.cloud(TERMINAL), Arc::new(Processes), setup);
        let mut terminal = Self { bench, control_loop };
        terminal.wait_until(|cluster| cluster.observation().is_some()).await;

        let change = Change::Down(Selection::Droplets(terminal.ids(names)));
        let resize = Resize { count: bench.count() - names.len(), change, keep: None };
        terminal.send(Command::Resize { cluster: 0, resize: Some(resize) }).await;
        terminal
    }

    fn ids(&self, names: &[&str]) -> Vec<DropletId> {
        names.iter().map(|name| self.bench.by_hand(name, |_, id| DropletId(id))).collect()
    }

    async fn send(&self, command: Command) {
        self.control_loop.commands.send(command).await.unwrap();
    }

    async fn put_back(&self, names: &[&str]) {
        self.send(Command::PutBack { cluster: 0, droplets: self.ids(names) }).await;
    }

    async fn wait_until(&mut self, is_reached: impl Fn(&ClusterState) -> bool) {
        let state = self.control_loop.state.wait_for(|state| is_reached(&state.clusters[0]));
        tokio::time::timeout(Duration::from_secs(3600), state).await.unwrap().unwrap();
    }

    async fn wait_for_phase(&mut self, phase: Phase) {
        self.wait_until(|cluster| {
            let clones = cluster.running().map_or(&[][..], |operation| &operation.clones);
            clones.iter().flat_map(|clone| &clone.phases).any(|state| state.phase == phase)
        })
        .await;
    }

    /// Returns the events.
    async fn wait_for_end(&mut self) -> String {
        self.wait_until(|cluster| cluster.operation.is_some() && !cluster.is_operating()).await;
        sleep(Duration::from_secs(1)).await;
        let state = self.control_loop.state.borrow();
        let texts: Vec<String> =
            state.clusters[0].events.iter().map(|it| it.kind.text().plain()).collect();
        texts.join("\n")
    }
}

fn was_shut_down(bench: &Bench) -> bool {
    bench.mutations().iter().any(|request| request.ends_with("/actions"))
}

#[tokio::test(start_paused = true)]
async fn a_draining_clone_returns_at_once_and_leaves_no_trace() {
    for (balancer, phase) in pairs([BY_ID, BY_TAG], [Phase::Mark, Phase::Detach, Phase::Drain]) {
        let bench = Bench::new(balancer);
        let before = bench.clones();
        let mut terminal = Terminal::removing(&["web001"], &bench).await;
        terminal.wait_for_phase(phase).await;

        let asked_at = Instant::now();
        terminal.put_back(&["web001"]).await;
        let events = terminal.wait_for_end().await;
        assert!(events.contains("web001 was put back") && !events.contains("refused"), "{events}");
        assert!(asked_at.elapsed() < bench.spec.timing.drain, "{:?}", asked_at.elapsed());
        assert_eq!(bench.clones(), before, "{balancer} {phase:?}");
        assert_eq!(bench.traces(), [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn at_any_moment_the_answer_is_true() {
    let mut answers = [0, 0];
    for delay_ms in sample(5, (0..80).map(|step| step * 100)) {
        let mut bench = Bench::new(BY_ID);
        Arc::make_mut(&mut bench.spec).timing.drain = Duration::from_secs(1);
        let mut terminal = Terminal::removing(&["web001"], &bench).await;
        let droplets = terminal.ids(&["web001"]);
        terminal.wait_for_phase(Phase::Drain).await;
        sleep(Duration::from_millis(delay_ms)).await;
        terminal.send(Command::PutBack { cluster: 0, droplets }).await;

        let events = terminal.wait_for_end().await;
        let is_too_late = events.contains("It is too late for web001");
        assert_eq!(events.contains("Putting web001 back"), !is_too_late, "{events}");
        assert_eq!(was_shut_down(&bench), is_too_late, "{events}");
        assert_eq!(bench.names().is_empty(), is_too_late, "{events}");
        bench.check_settled(&events);
        answers[usize::from(is_too_late)] += 1;
    }
    assert!(!answers.contains(&0), "{answers:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn only_the_named_clone_stays_also_before_its_turn() {
    for (kept, phase) in pairs(["web001", "web002"], [Phase::Mark, Phase::Drain]) {
        let bench = Bench::new(&format!("{BY_ID}\ncluster = {{ clones = 2 }}"));
        let mut terminal = Terminal::removing(&["web001", "web002"], &bench).await;
        terminal.wait_for_phase(phase).await;
        terminal.put_back(&[kept]).await;

        let events = terminal.wait_for_end().await;
        assert_eq!(bench.names(), [kept], "{events}");
        bench.check_settled(&events);
    }
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_did_not_serve_returns_to_where_it_was() {
    let absences: [fn(&mut World, u64); 2] =
        [|world, id| _ = world.power_off(id), World::detach_by_hand];
    for (balancer, detach) in [(BY_ID, absences[0]), (BY_TAG, absences[0]), (BY_ID, absences[1])] {
        let bench = Bench::new(balancer);
        bench.by_hand("web001", detach);
        sleep(Duration::from_secs(60)).await;
        let before = bench.clones();
        let mut terminal = Terminal::removing(&["web001"], &bench).await;
        terminal.wait_for_phase(Phase::Drain).await;
        terminal.put_back(&["web001"]).await;

        let events = terminal.wait_for_end().await;
        assert_eq!(bench.clones(), before, "{balancer}: {events}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_clone_that_the_load_balancer_refuses_stays_detached() {
    for status in [422, 500] {
        let bench = Bench::new(BY_ID);
        let events = put_back_despite(status, &["/v2/load_balancers/"], &bench).await;
        bench.settle().await;
        assert_eq!(bench.names(), ["web001"], "{events}");
        assert!(events.contains("`dropscale attach ") && !events.contains("doctor"), "{events}");

        let clone = bench.clones().remove(0);
        assert!(!clone.attached && !was_shut_down(&bench));
        assert_eq!(clone.tags, [DETACHED_TAG, PROTECT_TAG, "web"]);
    }
}

/// Takes a removal back while each POST to these paths fails. Returns the events.
async fn put_back_despite(status: u16, paths: &'static [&str], bench: &Bench) -> String {
    let mut terminal = Terminal::removing(&["web001"], bench).await;
    terminal.wait_for_phase(Phase::Drain).await;
    bench.world.with(|world| {
        world.inject(move |call| {
            let is_affected = paths.iter().any(|path| call.path.contains(path));
            if call.method == "POST" && is_affected {
                return ApiFault::Error(ApiError::new(status, "It did not work"));
            }
            ApiFault::None
        });
    });
    terminal.put_back(&["web001"]).await;
    terminal.wait_for_end().await
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_can_neither_return_nor_be_tagged_says_how_to_keep_it() {
    let bench = Bench::new(BY_ID);
    let events = put_back_despite(500, &["/v2/load_balancers/", "detached"], &bench).await;
    assert!(events.contains("could not be put back") && events.contains("dropscale:protect"));
    assert!(!was_shut_down(&bench), "{events}");
    bench.settle().await;
    bench.check_settled(&events);
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_is_not_being_removed_is_reported() {
    let bench = Bench::new(&format!("{BY_ID}\ncluster = {{ clones = 2 }}"));
    let mut terminal = Terminal::removing(&["web001"], &bench).await;
    terminal.wait_for_phase(Phase::Drain).await;
    terminal.put_back(&["web002"]).await;

    let events = terminal.wait_for_end().await;
    assert!(events.contains("Cannot put droplet"), "{events}");
    assert_eq!(bench.names(), ["web002"]);
}

/// Kills the terminal at this request after the key. Returns false if it makes fewer.
async fn put_back_until_killed(bench: &Bench, request: usize, done: bool) -> bool {
    let mut terminal = Terminal::removing(&["web001"], bench).await;
    terminal.wait_for_phase(Phase::Drain).await;

    let (killer, mut is_killed) = tokio::sync::watch::channel(false);
    let mut requests = 0;
    bench.world.with(|world| {
        world.inject(move |call| {
            requests += usize::from(call.caller == TERMINAL);
            if call.caller != TERMINAL || requests < request {
                return ApiFault::None;
            }
            killer.send_replace(true);
            ApiFault::CallerKilled { done: done && requests == request }
        });
    });
    terminal.put_back(&["web001"]).await;
    tokio::select! {
        biased;
        _ = is_killed.wait_for(|is_killed| *is_killed) => true,
        _ = terminal.wait_for_end() => false,
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_kill_at_any_request_leaves_the_clone_serving_or_on_its_way_out() {
    for (balancer, done) in sample(3, pairs([BY_ID, BY_TAG], [true, false])) {
        let mut remaining = Vec::new();
        for request in 1.. {
            let bench = Bench::new(balancer);
            if !put_back_until_killed(&bench, request, done).await {
                break;
            }
            bench.settle().await;
            bench.check_settled(&format!("{balancer}, killed at {request}, done: {done}"));
            remaining.push(bench.names().len());
        }
        assert!(remaining.is_sorted() && remaining.contains(&0) && remaining.contains(&1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_removal_is_withdrawn_at_any_moment_of_its_start() {
    for delay_ms in sample(5, (0..40).map(|step| step * 100)) {
        let bench = Bench::new(BY_ID);
        let mut terminal = Terminal::removing(&["web001"], &bench).await;
        sleep(Duration::from_millis(delay_ms)).await;
        terminal.put_back(&["web001"]).await;

        let events = terminal.wait_for_end().await;
        assert_eq!(bench.names(), ["web001"], "{delay_ms} ms: {events}");
        assert!(!events.contains("Cannot") && !events.contains("refused"), "{events}");
        bench.check_settled(&events);
    }
}

#[tokio::test(start_paused = true)]
async fn another_clone_withdraws_no_waiting_removal() {
    let bench = Bench::new(&format!("{BY_ID}\ncluster = {{ clones = 2 }}"));
    let mut terminal = Terminal::removing(&["web001"], &bench).await;
    terminal.put_back(&["web002"]).await;
    terminal.wait_for_end().await;
    assert_eq!(bench.names(), ["web002"]);
}

#[tokio::test(start_paused = true)]
async fn a_clone_returns_although_the_user_quits_at_once() {
    let bench = Bench::new(BY_ID);
    let mut terminal = Terminal::removing(&["web001"], &bench).await;
    terminal.wait_for_phase(Phase::Drain).await;
    terminal.put_back(&["web001"]).await;
    terminal.control_loop.stop(Duration::from_secs(5)).await;

    bench.settle().await;
    assert_eq!(bench.names(), ["web001"]);
    bench.check_settled("after quitting");
}
