//! The interface with the real worker, in virtual time and with the API's limits.

use std::sync::Arc;
use std::time::Duration;

use crossterm::event::KeyCode;
use dropscale::cluster::{Metric, Nonce};
use dropscale::io::hook::Processes;
use dropscale::policy::Policy;
use dropscale::scaling::{Change, Operation};
use dropscale::simulator::{
    ApiError, ApiFault, Call, Scenario, SharedWorld, SimulatedCloud, TokioClock, World,
};
use dropscale::tui::task::Task;
use dropscale::tui::{Options, fixtures};
use dropscale::worker::{self, AccountSetup, AppState, ClusterSetup, Command, Handle, Setup};
use tokio::time::{Instant, sleep, timeout_at};

use crate::tui::screen::{Screen, snapshot};

const ROUND_TRIP: Duration = Duration::from_millis(100);
const MINUTE: Duration = Duration::from_secs(60);
const VISITOR: u32 = 1;

struct Visit {
    world: SharedWorld,
    clock: TokioClock,
    worker: Handle,
    screen: Screen,
    started_at: Instant,
    /// What the interface has asked for besides commands.
    tasks: Vec<Task>,
}

fn account() -> Scenario {
    let mut scenario = Scenario::named("account").unwrap();
    // A week is enough, and takes less time to generate.
    scenario.metrics.past = Duration::from_hours(7 * 24);
    scenario
}

fn cluster_of(droplets: u32) -> Scenario {
    let text = format!(
        "description = ''\nhistory = '10m'\ncluster.clones = {}\nload_balancer.tag = \
         'web'\nworkload.base = {}.0",
        droplets.max(1) - 1,
        droplets * 50
    );
    let mut scenario = Scenario::parse(&text, "test").unwrap();
    scenario.cluster.plain = droplets <= 1;
    scenario
}

fn autoscaler(world: &SharedWorld) -> ClusterSetup {
    let spec = Arc::new(world.with(|world| world.scenario().cluster_spec()));
    let policy = Policy { max: 2000, scale_up: [(Metric::Cpu, 90.0)].into(), ..Policy::default() };
    ClusterSetup { spec, policy: Arc::new(policy), auto: true }
}

impl Visit {
    fn start(scenario: Scenario, size: (u16, u16)) -> Self {
        Self::with(scenario, size, |_| Vec::new())
    }

    fn with(
        mut scenario: Scenario,
        size: (u16, u16),
        prepare: impl FnOnce(&SharedWorld) -> Vec<ClusterSetup>,
    ) -> Self {
        (scenario.latency.min, scenario.latency.max) = (ROUND_TRIP, ROUND_TRIP);
        let clock = TokioClock::starting_at(fixtures::now());
        let world = SharedWorld::new(&scenario, 1, Arc::new(clock)).unwrap();
        world.with(World::keep_log);
        let cloud = SimulatedCloud::new(world.clone(), Arc::new(clock)).with_caller(VISITOR);
        let setup = Setup::new(prepare(&world), Arc::new(|| Nonce::new(1)));
        let worker = worker::start(
            Arc::new(cloud),
            Arc::new(Processes),
            Setup { account: Some(AccountSetup::default()), ..setup },
        );
        let options = Options { clock: Arc::new(clock), is_live: true, ..fixtures::options() };
        let screen = Screen::with(AppState::clone(&worker.state.borrow()), options, size);
        Self { world, clock, worker, screen, started_at: Instant::now(), tasks: Vec::new() }
    }

    fn run(&mut self, tasks: Vec<Task>) {
        for task in tasks.into_iter().chain(self.screen.app.drain_tasks()) {
            match task {
                Task::Send(command) => self.worker.commands.try_send(command).unwrap(),
                task => self.tasks.push(task),
            }
        }
    }

    fn press(&mut self, key: KeyCode) {
        let tasks = self.screen.press(key);
        self.run(tasks);
    }

    fn keys(&mut self, keys: &str) {
        keys.chars().for_each(|key| self.press(KeyCode::Char(key)));
    }

    /// Shows each new state until the screen is as wanted, or the time is over.
    async fn follow(&mut self, time: Duration, is_done: impl Fn(&str) -> bool) -> bool {
        let deadline = Instant::now() + time;
        while !is_done(&self.screen.text()) {
            let Ok(changed) = timeout_at(deadline, self.worker.state.changed()).await else {
                return false;
            };
            changed.unwrap();
            self.show_latest();
        }
        true
    }

    fn show_latest(&mut self) {
        self.screen.app.show_state(Arc::clone(&self.worker.state.borrow_and_update()));
        self.screen.draw();
        self.run(Vec::new());
    }

    /// Returns how many round trips have passed since the start.
    async fn until(&mut self, is_done: impl Fn(&str) -> bool) -> f64 {
        assert!(self.follow(MINUTE * 3, is_done).await, "{}", self.screen.text());
        self.started_at.elapsed().div_duration_f64(ROUND_TRIP).round()
    }

    async fn expect(&mut self, text: &str) -> f64 {
        self.until(|screen| screen.contains(text)).await
    }

    fn calls(&self) -> Vec<Call> {
        self.world.with(|world| {
            world.log().iter().filter(|call| call.caller == VISITOR).cloned().collect()
        })
    }

    fn has_only_read(&self) -> bool {
        self.calls().iter().all(|call| call.method == "GET")
    }
}

/// Returns true if each running droplet with an agent has its three values.
fn has_metrics(screen: &str) -> bool {
    let mut rows = screen
        .lines()
        .filter(|line| line.starts_with("   ") && line.contains('●') && !line.contains("bastion"))
        .peekable();
    rows.peek().is_some() && rows.all(|row| row.matches('%').count() == 3)
}

fn most_within(calls: &[Call], time: Duration) -> usize {
    let length = i64::try_from(time.as_millis()).unwrap();
    let count = |(index, first): (usize, &Call)| {
        calls[index..].partition_point(|call| call.at_ms < first.at_ms + length)
    };
    calls.iter().enumerate().map(count).max().unwrap_or(0)
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn names_take_two_round_trips_and_visible_metrics_four() {
    for (scenario, summary) in [
        (cluster_of(1), "1 droplet in"),
        (account(), "14 droplets in"),
        (cluster_of(1000), "1000 droplets in"),
    ] {
        let mut visit = Visit::start(scenario, (120, 36));
        let (names, metrics) = (visit.expect(summary).await, visit.until(has_metrics).await);
        println!(
            "{summary}: names after {names} round trips, metrics after {metrics}, {} requests",
            visit.calls().len()
        );
        assert!(
            names <= 2.0 && metrics <= 4.0 && visit.calls().len() < 130 && visit.has_only_read()
        );
    }
    let mut visit = Visit::with(cluster_of(0), (80, 24), |world| {
        world.with(|world| world.delete_by_hand(world.droplets().map(|it| it.id).max().unwrap()));
        Vec::new()
    });
    assert!(visit.expect("This account has no droplets").await <= 2.0);
    visit.keys("pTcouahlxy\t");
    assert!(!visit.tasks.iter().any(|task| matches!(task, Task::ReadLive(_) | Task::ReadLogs(_))));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_first_screen_says_what_it_costs_what_is_sick_and_what_would_be_saved() {
    let mut visit = Visit::start(account(), (120, 36));
    visit.expect("would have saved about $").await;
    for text in [
        "old-staging is off and still billed ($48/mo)",
        "worker-2 is 94% full",
        "bastion sends no metrics",
        "dropscale init --droplet shop000",
    ] {
        visit.screen.expect(text);
    }
    snapshot("account_120x36", &visit.screen);
    visit.screen.resize(80, 24);
    snapshot("account_80x24", &visit.screen);
    for (width, height) in [(1, 1), (50, 12), (60, 20), (200, 60)] {
        visit.screen.resize(width, height);
    }
    let sick =
        visit.world.with(|world| world.droplets().find(|it| it.name == "shop002").unwrap().id);
    visit.world.with(|world| world.set_unhealthy(sick, true));
    visit.follow(MINUTE * 6, |screen| screen.contains("fails health checks")).await;
    visit.screen.expect("shop002 fails the load balancer's health check");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_estimate_also_says_nothing_or_why_there_is_none() {
    let mut steady = account();
    (steady.workload.night, steady.workload.base) = (0.0, 780.0);
    Visit::start(steady, (120, 36)).expect("would have saved nothing: ").await;
    let mut young = cluster_of(3);
    young.cluster.foreign = true;
    Visit::start(young, (120, 36))
        .expect("No estimate of savings: the load balancer has recorded less than a day")
        .await;
    let mut managed = Visit::start(cluster_of(3), (120, 36));
    managed.expect("load balancer, managed by dropscale").await;
    managed.screen.expect_absent("sav");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_group_has_the_usual_pages_and_no_way_to_change_anything() {
    let mut visit = Visit::start(account(), (120, 36));
    visit.until(has_metrics).await;
    visit.keys("jj");
    visit.press(KeyCode::Enter);
    visit.expect("Response p95").await;
    visit.expect("would have saved about").await;
    snapshot("watched_group", &visit.screen);
    assert_eq!(visit.tasks, [], "the setting `live` is only for configured clusters");
    for key in "udaLDAPNtRw".chars() {
        visit.press(KeyCode::Char(key));
        visit.screen.expect("To autoscale it: dropscale init --droplet shop000");
        visit.keys("y");
        visit.press(KeyCode::Esc);
    }
    for cluster in 0..3 {
        let operation = Operation::requested(Change::Up(1));
        visit.run(
            [Command::Run { cluster, operation }, Command::Auto { cluster, on: true }]
                .map(Task::Send)
                .to_vec(),
        );
    }
    visit.press(KeyCode::Enter);
    visit.expect("GB left").await;
    visit.keys("S");
    assert!(matches!(&visit.tasks[..], [Task::Ssh(droplet)] if droplet.name == "shop001"));
    visit.keys("0p");
    assert!(
        matches!(visit.tasks.last(), Some(Task::ReadLive(Some(request))) if request.cluster == 1),
        "only the selected group"
    );
    visit.follow(MINUTE * 5, |_| false).await;
    assert!(visit.has_only_read());
}

#[tokio::test(start_paused = true)]
async fn a_pool_shows_its_limits_its_target_and_its_history() {
    let mut visit = Visit::start(account(), (120, 36));
    visit.expect("14 droplets").await;
    visit.keys("/api");
    visit.press(KeyCode::Enter);
    visit.keys("u");
    visit.screen.expect("DigitalOcean scales these droplets");
    visit.press(KeyCode::Esc);
    visit.press(KeyCode::Enter);
    visit.expect("The pool scaled from 2 to 3 droplets").await;
    visit.screen.expect("Autoscale Pool, 1 to 5 droplets, CPU target 50%");
    visit.press(KeyCode::Esc);
    visit.screen.expect("clear filter");
}

fn outages() -> Scenario {
    Scenario::parse(include_str!("outages.toml"), "outages").unwrap()
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn server_errors_and_a_failed_pool_lead_the_page_and_mark_their_rows() {
    let mut visit = Visit::start(outages(), (80, 24));
    visit.expect("are server errors").await;
    visit.until(|screen| screen.contains("94% full") && !screen.contains("Estimating")).await;
    snapshot("account_outages", &visit.screen);
    visit.screen.expect_absent("load balancer's health check");

    visit.screen.resize(200, 40);
    visit.keys("/api");
    visit.press(KeyCode::Enter);
    visit.press(KeyCode::Enter);
    visit.expect("The pool failed to scale from 3 to 4 droplets (\"creating").await;
    let text = visit.screen.text();
    assert!(text.lines().nth(1).unwrap().contains("reports an error"), "{text}");
    visit.screen.expect_absent("load balancer's health check");

    visit.world.with(|world| world.set_droplet_limit(20));
    visit.until(|screen| !screen.contains("reports an error")).await;
}

#[tokio::test(start_paused = true)]
async fn errors_that_were_not_read_are_unknown_and_a_calm_account_has_no_word_about_them() {
    let mut visit = Visit::with(cluster_of(3), (120, 36), |world| {
        world.with(|world| {
            world.inject(|call| {
                if call.path.contains("Responses") {
                    ApiFault::Error(ApiError::new(500, "broken"))
                } else {
                    ApiFault::None
                }
            });
        });
        Vec::new()
    });
    visit.expect("Metrics cannot be read").await;
    visit.screen.expect("web-lb  errors unknown");
    let text = visit.screen.text();
    assert!(text.lines().next().is_some_and(|header| !header.contains("healthy")), "{text}");

    visit.world.with(World::clear_injection);
    visit.until(|screen| !screen.contains("error")).await;
}

fn visit_without_members(requests_per_second: f64) -> Visit {
    let mut scenario = cluster_of(3);
    scenario.workload.base = requests_per_second;
    Visit::with(scenario, (120, 36), |world| {
        world.with(|world| world.delete_tag("web").unwrap());
        Vec::new()
    })
}

#[tokio::test(start_paused = true)]
async fn a_load_balancer_without_droplets_is_an_outage_if_it_has_visitors() {
    let mut visit = visit_without_members(1.5);
    visit.follow(MINUTE * 10, |screen| screen.contains("✗ 100.0% errors")).await;
    visit
        .screen
        .expect("\"web-lb\" has no droplets, and 100.0% of its responses are server errors");
    visit.screen.expect("web-lb  ✗ 100.0% errors");

    visit.press(KeyCode::Home);
    visit.press(KeyCode::Enter);
    visit.expect("100% of requests fail  The load balancer has no droplets").await;
}

#[tokio::test(start_paused = true)]
async fn scanners_make_no_outage_of_a_forgotten_load_balancer() {
    let mut visit = visit_without_members(0.6);
    visit.until(has_metrics).await;
    let is_alarming = |screen: &str| screen.contains("% errors") || screen.contains("responses");
    assert!(!visit.follow(MINUTE * 10, is_alarming).await, "{}", visit.screen.text());
    visit.screen.expect_absent("error");
}

#[tokio::test(start_paused = true)]
async fn an_errored_load_balancer_leads_the_page_and_marks_its_row() {
    let text = "description = ''\nhistory = '10m'\nload_balancer.errored_from = '0s'\nworkload.base = 50.0";
    let mut visit = Visit::start(Scenario::parse(text, "test").unwrap(), (120, 36));
    visit.expect("load balancer \"web-lb\" has an error").await;
    visit.screen.expect("✗ load balancer has failed");
    visit.screen.expect_absent("removes none");
}

/// Opens an account with this many load balancers of two droplets each. The failing `shop-lb` is
/// the last one on the page.
fn visit_load_balancers(count: u32, size: (u16, u16)) -> Visit {
    let mut scenario = outages();
    scenario.droplets.clear();
    scenario.others.load_balancers = count - 1;
    scenario.others.droplets = (count - 1) * 2;
    Visit::with(scenario, size, |world| {
        world.with(|world| {
            let others = world.droplets().filter(|droplet| droplet.tags.contains("other"));
            let ids: Vec<u64> = others.map(|droplet| droplet.id).collect();
            for (index, members) in ids.chunks(2).enumerate() {
                let balancer = world.balancers()[index].id.clone();
                world.add_members(&balancer, members).unwrap();
            }
        });
        Vec::new()
    })
}

#[tokio::test(start_paused = true)]
async fn an_outage_below_the_screen_leads_the_page_too() {
    let mut visit = visit_load_balancers(12, (80, 24));
    visit.expect("of the responses of \"shop-lb\" are server errors").await;
    visit.screen.expect_absent("shop000");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn many_load_balancers_take_a_third_of_the_requests_at_most_and_hide_no_outage() {
    for (count, size) in [(3, (120, 36)), (50, (120, 36)), (50, (200, 60))] {
        let mut visit = visit_load_balancers(count, size);
        visit.expect("are server errors").await;
        let mut totals = Vec::new();
        for _ in 0..2 {
            for _ in 0..60 {
                sleep(MINUTE).await;
                visit.show_latest();
                visit.screen.expect("are server errors");
            }
            totals.push(visit.calls().len());
        }

        let (first_hour, second_hour) = (totals[0], totals[1] - totals[0]);
        println!("{count} load balancers at {size:?}: {first_hour} requests, then {second_hour}");
        assert!(most_within(&visit.calls(), MINUTE * 60) <= 5000 / 3);
    }
}

#[tokio::test(start_paused = true)]
async fn nodes_of_kubernetes_are_folded_and_cost_no_requests() {
    let text = "description = ''\nworkload.base = 1.0\ncluster.plain = true\n[[droplets]]\nname = \
                'node'\ncount = 40\ntags = ['k8s', 'k8s:worker']";
    let mut visit = Visit::start(Scenario::parse(text, "test").unwrap(), (80, 24));
    visit.expect("Kubernetes …  40 droplets").await;
    visit.follow(MINUTE / 2, |_| false).await;
    assert!(visit.calls().len() < 10, "{:?}", visit.calls());
    visit.keys("Gl");
    visit.screen.expect("node-1");
}

#[tokio::test(start_paused = true)]
async fn failures_are_named_and_end_by_themselves() {
    let mut visit = Visit::with(account(), (120, 36), |world| {
        world.with(|world| world.set_outage(true));
        Vec::new()
    });
    visit.expect("HTTP 503").await;
    visit.screen.expect_absent("no droplets");
    visit.world.with(|world| {
        world.set_outage(false);
        world.inject(|call| match call.path.as_str() {
            path if path.contains("/load_balancers") => {
                ApiFault::Error(ApiError::new(500, "broken"))
            }
            path if path.contains("/metrics/") => ApiFault::Error(ApiError::new(500, "broken")),
            _ => ApiFault::None,
        });
    });
    visit.expect("Metrics cannot be read").await;
    visit.screen.expect("Load balancers cannot be read");
    visit.screen.expect_absent("agent");
    visit.world.with(World::clear_injection);
    visit
        .until(|screen| {
            has_metrics(screen) && screen.contains("shop-lb") && !screen.contains("cannot")
        })
        .await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn with_a_configuration_the_account_is_one_key_away_and_costs_nothing_until_then() {
    let mut visit =
        Visit::with(Scenario::named("shop").unwrap(), (120, 36), |world| vec![autoscaler(world)]);
    visit.expect("web005").await;
    assert!(!visit.calls().iter().any(|call| call.path.contains("autoscale")));
    visit.keys("0");
    visit.expect("load balancer of the cluster web").await;
    visit.screen.expect("WATCHING  web autoscales");
    visit.press(KeyCode::Enter);
    visit.screen.expect("u scale up");
    visit.keys("0G");
    visit.press(KeyCode::Enter);
    visit.screen.expect("account / Others");
    visit.press(KeyCode::Esc);
    visit.press(KeyCode::Esc);
    visit.screen.expect("u scale up");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_hour_of_scrolling_beside_an_autoscaler_takes_a_third_of_the_requests_at_most() {
    for droplets in [14, 1000] {
        let mut visit = Visit::start(cluster_of(droplets), (120, 36));
        let cloud = Arc::new(SimulatedCloud::new(visit.world.clone(), Arc::new(visit.clock)));
        let setup = Setup::new(vec![autoscaler(&visit.world)], Arc::new(|| Nonce::new(2)));
        let service = worker::start(
            cloud,
            Arc::new(Processes),
            Setup { focus: None, range: Duration::ZERO, ..setup },
        );
        for _ in 0..30 {
            // Drawing each state of a thousand droplets would take minutes.
            sleep(MINUTE * 2).await;
            visit.show_latest();
            visit.screen.expect_absent("no metrics");
            visit.press(KeyCode::PageDown);
            let state = Arc::clone(&service.state.borrow());
            assert_eq!(state.clusters[0].observation().unwrap().problems, []);
        }
        let (own, all) = (visit.calls(), visit.world.with(|world| world.log().to_vec()));
        let (hour, minute) = (most_within(&all, MINUTE * 60), most_within(&all, MINUTE));
        println!(
            "{droplets} droplets: {} own requests. With the autoscaler {hour} an hour, at most \
             {minute} a minute",
            own.len()
        );
        assert!(own.len() <= 5000 / 3 && hour < 5000 && minute <= 250 && visit.has_only_read());
        sleep(MINUTE * 8).await;
        visit.show_latest();
        let screen = visit.screen.text();
        assert!(has_metrics(&screen) && screen.contains("● healthy"), "{screen}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_key_that_scales_names_the_init_command_on_every_row_but_those_of_a_pool() {
    let mut visit = Visit::start(account(), (80, 24));
    visit.expect("shop000").await;
    for _ in 0..20 {
        visit.keys("u");
        let text = visit.screen.text();
        let mut dialog = text.lines().filter(|line| line.contains('│'));
        let is_pool = text.contains("pool is only watched here");
        assert_eq!(dialog.clone().any(|line| line.contains("dropscale init")), !is_pool, "{text}");
        assert_eq!(dialog.any(|line| line.contains("Change the pool")), is_pool, "{text}");
        visit.press(KeyCode::Esc);
        visit.keys("j");
    }
}

#[tokio::test(start_paused = true)]
async fn the_room_below_a_short_list_has_the_charts_of_the_selected_droplet() {
    let charts_of = |name: &'static str| {
        move |screen: &str| {
            let is_title = |line: &str| line.starts_with("╭ CPU ") && line.contains(name);
            screen.lines().any(is_title) && screen.contains('⣿')
        }
    };
    for size in [(80, 24), (120, 36)] {
        let mut visit = Visit::start(cluster_of(2), size);
        visit.until(charts_of("web-base")).await;
        visit.keys("G");
        visit.until(charts_of("web001")).await;
    }
}
