//! Holds the tense and the age of the headline against the simulator, with samples that cover two
//! minutes and arrive late.
//!
//! 1. A minute after a change has ended the failures, the first row is in the past tense. It only
//!    names a change that has really happened in the last minutes.
//! 2. A sample that is over a minute old has its age on every tab.

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use dropscale::cloud::RebootMethod;
use dropscale::cluster::DropletId;
use dropscale::scaling::{Change, Deployment, Operation, Selection};
use dropscale::simulator::{Flaw, World};
use dropscale::tui::{Options, fixtures};
use dropscale::worker::{AppState, Command, Handle};
use fastrand::Rng;
use jiff::Timestamp;
use regex::Regex;
use tokio::time::sleep;

use super::second_screen::{SIZES, STEP, TABS};
use super::{figures, headline};
use crate::random::seeds::{chosen_seeds, try_seeds};
use crate::random::traffic::day::{Day, Kind, Trouble};
use crate::random::traffic::run::{MINUTE, Stage, run_with};
use crate::support::driving::Drive;
use crate::tui::screen::Screen;

/// How late the simulator publishes a sample.
const LAG: Duration = Duration::from_secs(45);

/// How long a published sample can take to reach the screen: until the next fetch and its refresh.
const TIME_TO_FETCH: Duration = Duration::from_secs(90);

/// How long a change can take to end the failures, because queues have to empty.
const TIME_TO_HELP: Duration = Duration::from_secs(60);

/// How long after a change the newest sample can still have responses from before it.
const LONGEST_TRACE: Duration = Duration::from_mins(8);

const FAILING_SHARE: f64 = 0.001;
const GLANCE: Duration = Duration::from_secs(20);
const VICTIM: &str = "web001";

fn pattern(text: &str) -> Regex {
    Regex::new(text).unwrap()
}

static PRESENT: LazyLock<Regex> =
    LazyLock::new(|| pattern("[✗!] [0-9.]+% (of requests )?(fail|unanswered)(  |$)"));
static PAST: LazyLock<Regex> =
    LazyLock::new(|| pattern(" (before|when) web[^ ]+ (and [0-9]+ more )?(left|joined)"));
static AGE: LazyLock<Regex> = LazyLock::new(|| pattern("([0-9]+)m old"));

/// When the droplets have really changed, and when requests have last failed.
#[derive(Default)]
pub struct Changes {
    requests: f64,
    failed_requests: f64,
    /// The droplets that the load balancer lists, each with whether it gets requests.
    members: BTreeSet<(u64, bool)>,
    times: Vec<Timestamp>,
    failed_at: Option<Timestamp>,
    trouble_ends: Vec<Timestamp>,
}

impl Changes {
    pub fn new(stage: &Stage) -> Self {
        Self { trouble_ends: stage.trouble_ends.clone(), ..Self::default() }
    }

    pub fn observe(&mut self, world: &World, now: Timestamp) {
        let totals = world.totals();
        let failed = totals.failed_requests - self.failed_requests;
        if failed > (totals.requests - self.requests) * FAILING_SHARE {
            self.failed_at = Some(now);
        }
        self.requests = totals.requests;
        self.failed_requests = totals.failed_requests;

        let balancer = world.balancers().last().unwrap();
        let members = balancer.members.iter().map(|(id, member)| (*id, member.healthy)).collect();
        if !self.members.is_empty() && self.members != members {
            self.times.push(now);
        }
        self.members = members;
    }

    pub fn find_wrong_tense(&self, screen: &str, now: Timestamp) -> Option<&'static str> {
        let row = present_row(screen);
        if PAST.is_match(row) && self.times.iter().all(|at| *at + LONGEST_TRACE < now) {
            return Some("the first row names a change that has not happened lately");
        }

        let end = self.failed_at?;
        let is_just_before_end = |at: &Timestamp| (end - TIME_TO_HELP..=end + GLANCE).contains(at);
        // If the trouble was over at that time anyway, a change of the droplets was a coincidence.
        let is_ended_by_change = self.times.iter().any(is_just_before_end)
            && !self.trouble_ends.iter().any(is_just_before_end);
        if is_ended_by_change && now > end + MINUTE && PRESENT.is_match(row) {
            return Some("the first row says that requests fail, but a change has ended that");
        }
        None
    }
}

/// Returns the row about the present, which is the second one above a page that shows the past.
fn present_row(screen: &str) -> &str {
    headline::rows(screen)[usize::from(figures::shown_time(screen).is_some())]
}

pub fn find_wrong_age(screen: &str, now: Timestamp) -> Option<&'static str> {
    let since_step = (now - LAG).as_second().unsigned_abs() % STEP.as_secs();
    let least = LAG + Duration::from_secs(since_step);
    let rows = headline::rows(screen).join("\n");
    let Some(found) = AGE.captures(&rows) else {
        return (least >= MINUTE).then_some("the headline lacks the age of the data");
    };

    let shown = MINUTE * found[1].parse::<u32>().unwrap();
    let most = if least < LAG + TIME_TO_FETCH { least + STEP } else { least };
    (shown + MINUTE <= least || shown > most).then_some("the age of the data is wrong")
}

/// What ends the failures of a day.
#[derive(Debug, Clone, Copy)]
enum Cure {
    Rejection,
    RejectionElsewhere,
    Addition,
    Detach,
    Removal,
    Reboot,
}

const CURES: [Cure; 6] = [
    Cure::Rejection,
    Cure::RejectionElsewhere,
    Cure::Addition,
    Cure::Detach,
    Cure::Removal,
    Cure::Reboot,
];

impl Cure {
    fn draw_day(self, rng: &mut Rng) -> Day {
        let droplets = rng.u32(2..=5);
        let mut day = Day::new(droplets, f64::from(rng.u32(25..38)), 20);
        day.min = if matches!(self, Self::Removal) { 1 } else { droplets as usize };
        day.past_hours = 2;
        day.has_default_timing = true;
        day.balancer_tag = None;
        match self {
            Self::Rejection | Self::RejectionElsewhere => day,
            Self::Addition => day.with_step(2, f64::from(droplets * rng.u32(85..110))),
            Self::Detach | Self::Removal | Self::Reboot => {
                day.with(Trouble::since(Kind::Broken, 1).on(VICTIM))
            }
        }
    }

    async fn apply(self, stage: &Stage, interface: &Handle, delay: Duration) {
        sleep(delay).await;
        let world = stage.cloud.world();
        let victim = world.with(|world| world.droplets().find(|it| it.name == VICTIM).unwrap().id);
        let change = match self {
            Self::Addition => return,
            Self::Detach => Change::Detach(DropletId(victim)),
            Self::Removal => Change::Down(Selection::Droplets(vec![DropletId(victim)])),
            Self::Reboot => Change::Reboot(DropletId(victim), RebootMethod::Graceful),
            Self::Rejection | Self::RejectionElsewhere => {
                let id = world.with(|world| world.add_built_image("web-v2", Flaw::Errors));
                let mut controller = stage.controller();
                let seen = controller.read_for_release().await.unwrap();
                let image = seen.snapshots.iter().find(|image| image.id == id).unwrap();
                let deployment = Deployment::of(image, None, &seen, &stage.setup.spec).unwrap();
                if matches!(self, Self::RejectionElsewhere) {
                    Box::pin(controller.deploy(&deployment, &|_| {}, Arc::new(|_| {}), pending()))
                        .await;
                    return;
                }
                Change::Deploy(deployment)
            }
        };
        let operation = Operation::requested(change);
        interface.commands.send(Command::Run { cluster: 0, operation }).await.unwrap();
    }
}

/// Looks at one tab after another, and keeps the first fault of each kind.
async fn watch(stage: &Stage, interface: &Handle, faults: &mut Vec<(&'static str, String)>) {
    let world = stage.cloud.world();
    let options = Options { clock: Arc::clone(world.clock()), ..fixtures::options() };
    let published = AppState::clone(&interface.state.borrow());
    let mut screen = Screen::of_published(published, options, SIZES[0]);
    let mut changes = Changes::new(stage);
    for glance in 0..usize::MAX {
        sleep(GLANCE).await;
        let now = world.clock().now();
        world.with(|world| changes.observe(world, now));
        screen.app.show_state(Arc::clone(&interface.state.borrow()));
        screen.keys(&format!("i{}", TABS[glance % TABS.len()]));
        screen.resize(SIZES[glance % 2].0, 14);

        let text = screen.text();
        for fault in [changes.find_wrong_tense(&text, now), find_wrong_age(&text, now)] {
            if let Some(fault) = fault
                && faults.iter().all(|(known, _)| *known != fault)
            {
                faults.push((fault, format!("{now}\n{}", headline::rows(&text).join("\n"))));
            }
        }
    }
}

fn try_seed(seed: u64) -> Option<String> {
    let rng = &mut Rng::with_seed(seed);
    let cure = CURES[usize::try_from(seed).unwrap() % CURES.len()];
    let day = Day { seed, ..cure.draw_day(rng) };
    let delay = Duration::from_secs(rng.u64(120..420));

    let mut faults = Vec::new();
    run_with(&day, async |stage| {
        let interface = stage.start_interface(true);
        let cure = Box::pin(cure.apply(stage, &interface, delay));
        tokio::join!(cure, Box::pin(watch(stage, &interface, &mut faults)));
    });
    let faults: Vec<String> = faults.iter().map(|(what, rows)| format!("{what}: {rows}")).collect();
    (!faults.is_empty()).then(|| format!("seed {seed}, {cure:?}: {}", faults.join("\n")))
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_headline_has_the_right_tense_and_age() {
    try_seeds((0..6).collect(), try_seed, "many_seeds_of_the_real_pace");
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "takes many minutes"]
    fn many_seeds_of_the_real_pace() {
        try_seeds(chosen_seeds(), try_seed, "many_seeds_of_the_real_pace");
    }
}
