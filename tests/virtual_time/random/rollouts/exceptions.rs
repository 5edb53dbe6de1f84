//! A rush in which clones serve by exception: beyond `max` with a database that has no connections left
//! for them, or unchecked because `clone.check` cannot pass. The laws:
//!
//! - No clone stays unchecked while another droplet passes the hook.
//! - A droplet that finds no connections leaves during the rush.
//! - No request fails once the rush is over, and the hook works.

use std::fmt;
use std::sync::Mutex;
use std::time::Duration;

use dropscale::io::hook::{CloneCall, HookCall, HookEnd, HookError, Hooks};
use dropscale::simulator::{Droplet, SharedWorld, World};
use fastrand::Rng;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep};

use super::run::{Outcome, TICK_S, Tick};
use super::shift::{Shift, Task};

const UNCHECKED_TAG: &str = "dropscale-unchecked";

/// How long the shift goes on after its rush.
pub const AFTERMATH: Duration = Duration::from_mins(30);

/// How long the hook takes to fail.
const TIMEOUT: Duration = Duration::from_secs(10);

/// From this usage of its processors on, a droplet is too slow for [`Hook::SlowUnderLoad`].
const SLOW_DEMAND: f64 = 0.75;

/// An unreliable hook fails everywhere for this long, and then passes one run in three.
const UNRELIABLE_OUTAGE: Duration = Duration::from_mins(15);

const LONGEST_UNCHECKED_S: u64 = 20 * 60;

/// The last part of a period, in which no request may fail any more.
const SETTLED_S: u64 = 4 * 60;

/// How `clone.check` behaves from the start of the rush on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Hook {
    Right,
    /// It is corrected when the rush ends.
    Mistyped,
    Unreliable,
    SlowUnderLoad,
}

#[derive(Debug, Clone, Copy)]
pub struct Exception {
    hook: Hook,
    /// Whether the clones of the rush fail every request, which only the hook sees.
    pub are_clones_broken: bool,
    /// Whether the database only has connections for `max` droplets.
    pub lacks_connections: bool,
}

impl Exception {
    pub fn draw(shift: &mut Shift, rng: &mut Rng) {
        let hooks = [Hook::Right, Hook::Mistyped, Hook::Unreliable, Hook::SlowUnderLoad];
        let hook = rng.choice(hooks).unwrap();
        // Beside a full database, the release would already have failed its canary.
        let lacks_connections = shift.max > shift.droplets && rng.bool();
        let are_clones_broken = !lacks_connections && hook != Hook::Unreliable && rng.bool();

        shift.rule = if rng.u8(..4) == 0 {
            "scale_up.cpu = 65\nscale_down.cpu = 20\nclone.check = 'true'"
        } else {
            "target.cpu = 60\nclone.check = 'true'"
        };
        shift.exception = Some(Self { hook, are_clones_broken, lacks_connections });
    }

    /// Returns the requests per second of a rush that wants `max` droplets, but that one fewer can serve.
    pub fn rate_with_spare(max: usize) -> f64 {
        (max - 1) as f64 * 80.0
    }
}

struct Rush {
    started_at: Instant,
    is_over: bool,
    /// The highest ID of the droplets from before the rush.
    last_old_id: u64,
    dice: Rng,
}

/// The `clone.check` of a shift. It always passes until the rush starts.
pub struct Check {
    world: SharedWorld,
    exception: Exception,
    rush: Mutex<Option<Rush>>,
}

impl fmt::Debug for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.exception.fmt(f)
    }
}

impl Check {
    pub fn new(world: SharedWorld, exception: Exception) -> Self {
        Self { world, exception, rush: Mutex::default() }
    }

    pub fn start_rush(&self, shift: &Shift) {
        let last_old_id = self.world.with(|world| world.droplets().map(|it| it.id).max().unwrap());
        let dice = Rng::with_seed(shift.seed);
        *self.rush.lock().unwrap() =
            Some(Rush { started_at: Instant::now(), is_over: false, last_old_id, dice });

        if self.exception.lacks_connections {
            let trouble = format!("kind = 'connections'\neach = 5\nlimit = {}", shift.max * 5 + 2);
            self.world.with(|world| world.add_trouble(toml::from_str(&trouble).unwrap()));
        }
    }

    pub fn end_rush(&self) {
        self.rush.lock().unwrap().as_mut().unwrap().is_over = true;
    }

    /// Returns true if a clone serves unchecked, although the hook can pass for another droplet.
    pub fn has_needless_mark(&self, world: &World) -> bool {
        let Some(rush) = &*self.rush.lock().unwrap() else { return false };
        let members = &world.balancers()[0].members;
        let (unchecked, others): (Vec<&Droplet>, Vec<&Droplet>) = world
            .droplets()
            .filter(|droplet| members.contains_key(&droplet.id))
            .partition(|droplet| droplet.tags.contains(UNCHECKED_TAG));
        !unchecked.is_empty() && others.iter().any(|droplet| self.can_pass(droplet, rush))
    }

    fn is_broken(&self, id: u64, rush: &Rush) -> bool {
        self.exception.are_clones_broken && id > rush.last_old_id
    }

    fn can_pass(&self, droplet: &Droplet, rush: &Rush) -> bool {
        let works = match self.exception.hook {
            Hook::Right => true,
            Hook::Mistyped => rush.is_over,
            Hook::Unreliable => rush.started_at.elapsed() > UNRELIABLE_OUTAGE,
            Hook::SlowUnderLoad => droplet.machine.demand() < SLOW_DEMAND,
        };
        works && !self.is_broken(droplet.id, rush)
    }

    fn passes(&self, id: u64) -> bool {
        self.world.with(|world| {
            let Some(rush) = &mut *self.rush.lock().unwrap() else { return true };
            let Ok(droplet) = world.droplet(id) else { return false };
            let can_pass = self.can_pass(droplet, rush);
            // Each clone is checked before it gets requests.
            if self.is_broken(id, rush) {
                world.set_error_share(id, 1.0);
            }
            can_pass && (self.exception.hook != Hook::Unreliable || rush.dice.u8(..3) == 0)
        })
    }
}

impl Hooks for Check {
    fn run(&self, _: HookCall) -> BoxFuture<'static, Result<String, HookError>> {
        async { Ok(String::new()) }.boxed()
    }

    fn run_for(&self, call: CloneCall) -> BoxFuture<'static, HookEnd> {
        if self.passes(call.droplet.id.0) {
            return async { Ok(String::new()).into() }.boxed();
        }
        sleep(TIMEOUT).map(|()| Err(HookError::TimedOut).into()).boxed()
    }
}

fn do_requests_fail_before(second: u64, outcome: &Outcome) -> bool {
    let [first, .., last] = outcome.between(second - SETTLED_S, second) else { return false };
    last.failed_requests - first.failed_requests > (last.requests - first.requests) * 0.01
}

/// Returns the faults.
pub fn check(shift: &Shift, outcome: &Outcome) -> Vec<String> {
    let Some(exception) = shift.exception else { return Vec::new() };
    let mut faults = Vec::new();

    let is_same = |a: &Tick, b: &Tick| a.has_needless_mark == b.has_needless_mark;
    for period in outcome.ticks.chunk_by(is_same).filter(|period| period[0].has_needless_mark) {
        if period.len() as u64 * TICK_S > LONGEST_UNCHECKED_S {
            faults.push(format!("a clone stays unchecked from minute {}", period[0].second / 60));
        }
    }

    let rush = outcome.attempts.iter().find(|attempt| attempt.task == Task::Rush).unwrap();
    if exception.lacks_connections && do_requests_fail_before(rush.until_second, outcome) {
        faults.push("a droplet without connections serves until the rush ends".to_owned());
    }
    if do_requests_fail_before(outcome.ticks.last().unwrap().second, outcome) {
        faults.push("requests still fail long after the rush".to_owned());
    }
    faults
}
