//! A rush in which clones serve by exception: beyond `max` with a database that has no connections left
//! for them, or unchecked because `clone.check` cannot pass. On some days, requests also fail for a
//! reason that has nothing to do with those clones. The laws:
//!
//! - No clone stays unchecked while it can pass the hook, or while it is broken and another droplet can.
//! - No sound clone is deleted while the load needs it.
//! - A droplet that finds no connections leaves during the rush.
//! - No request fails once the rush is over, and the hook works.

use std::collections::BTreeSet;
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

const BASE_NAME: &str = "web-base";
const UNCHECKED_TAG: &str = "dropscale-unchecked";

/// How long the shift goes on after its rush.
pub const AFTERMATH: Duration = Duration::from_mins(30);

/// How long the hook takes to fail.
const TIMEOUT: Duration = Duration::from_secs(10);

/// From this usage of its processors on, a droplet is too slow for [`Hook::SlowUnderLoad`].
const SLOW_DEMAND: f64 = 0.75;

/// An unreliable hook fails everywhere for this long, and then passes one run in three.
const UNRELIABLE_OUTAGE: Duration = Duration::from_mins(15);

/// [`Hook::OnlyBase`] fails everywhere for this long, so that clones join unchecked.
const LOCKOUT: Duration = Duration::from_mins(14);

/// The load needs a clone if each sound droplet gets more requests a second without it. Both the target
/// and the threshold add a droplet at this load.
const NEEDED_ABOVE_RATE: f64 = 65.0;

/// An error takes this share of the CPU time of a page, as it does with an outdated snapshot.
const ERROR_WORK: f64 = 0.3;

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
    /// It cannot reach the clones until the rush ends, and at first not the base droplet either.
    OnlyBase,
}

/// A share of the requests fails for a while, although the health check passes.
#[derive(Debug, Clone, Copy)]
struct Failures {
    share: f64,
    /// The start, counted from that of the rush.
    after_s: u64,
    length_s: u64,
}

impl Failures {
    fn draw(share: f64, rng: &mut Rng) -> Self {
        Self { share, after_s: rng.u64(2 * 60..26 * 60), length_s: rng.u64(4 * 60..16 * 60) }
    }

    fn go_on_at(self, since_rush_s: u64) -> bool {
        (self.after_s..self.after_s + self.length_s).contains(&since_rush_s)
    }

    fn trouble(self, rush_second: u64) -> String {
        let from_s = rush_second + self.after_s;
        let until_s = from_s + self.length_s;
        let work = 1.0 - self.share * (1.0 - ERROR_WORK);
        format!(
            "kind = 'database'\nfailing = {:?}\nwork = {work:?}\nfrom = '{from_s}s'\nuntil = '{until_s}s'",
            self.share
        )
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Exception {
    hook: Hook,
    /// Whether the clones of the rush fail every request, which only the hook sees.
    pub are_clones_broken: bool,
    /// Whether the database only has connections for `max` droplets.
    pub lacks_connections: bool,
    /// The failures of the oldest clone.
    sickness: Option<Failures>,
    /// The failures of all droplets alike.
    outage: Option<Failures>,
}

impl Exception {
    pub fn draw(shift: &mut Shift, rng: &mut Rng) {
        let hooks = [Hook::Right, Hook::Mistyped, Hook::Unreliable, Hook::SlowUnderLoad];
        let hook = if rng.u8(..4) == 0 { Hook::OnlyBase } else { rng.choice(hooks).unwrap() };
        if hook == Hook::OnlyBase {
            // A release would retire the only droplet that passes.
            shift.tasks = vec![Task::Rush];
            shift.max = shift.max.max(shift.droplets + 1);
        }
        // Beside a full database, the release would already have failed its canary.
        let lacks_connections = hook != Hook::OnlyBase && shift.max > shift.droplets && rng.bool();
        let are_clones_broken = !lacks_connections && hook != Hook::Unreliable && rng.u8(..3) == 0;

        let has_clone = hook != Hook::OnlyBase || shift.droplets > 1;
        let (mut sickness, mut outage) = (None, None);
        match rng.u8(..3) {
            0 if has_clone && !lacks_connections => sickness = Some(Failures::draw(1.0, rng)),
            // From 2% to all requests, with as many small outages as large ones.
            1 => outage = Some(Failures::draw(0.02 * 50_f64.powf(rng.f64()), rng)),
            _ => {}
        }

        shift.rule = if rng.u8(..4) == 0 {
            "scale_up.cpu = 65\nscale_down.cpu = 20\nclone.check = 'true'"
        } else {
            "target.cpu = 60\nclone.check = 'true'"
        };
        shift.exception =
            Some(Self { hook, are_clones_broken, lacks_connections, sickness, outage });
    }

    /// Returns true if sound clones can join during the whole rush.
    pub fn can_grow(self) -> bool {
        !self.are_clones_broken && self.hook != Hook::OnlyBase
    }

    /// Returns true if the rush has to end with `max` droplets. Errors lower the CPU usage, so that fewer
    /// droplets can meet the target.
    pub fn fills_maximum(self) -> bool {
        self.can_grow()
            && !self.lacks_connections
            && self.sickness.is_none()
            && self.outage.is_none()
    }

    /// Returns the kinds of days that this one counts for in a score.
    pub fn kinds(self) -> Vec<&'static str> {
        let kinds = [
            (true, "all days"),
            (self.sickness.is_some(), "a sick older clone"),
            (self.outage.is_some(), "an unrelated outage"),
            (self.hook == Hook::OnlyBase, "only the base droplet passes the hook"),
            (self.are_clones_broken, "broken clones"),
            (self.lacks_connections, "a full database"),
        ];
        kinds.into_iter().filter(|(applies, _)| *applies).map(|(_, kind)| kind).collect()
    }

    /// Returns the members that fail requests for a reason of their own. `start` is the rush's first tick.
    fn faulty_members(self, tick: &Tick, start: &Tick, max: usize) -> BTreeSet<u64> {
        let mut faulty = BTreeSet::new();
        if self.are_clones_broken {
            faulty.extend(tick.members.difference(&start.members));
        }
        if self.lacks_connections && tick.droplets > max {
            faulty.extend(tick.members.last());
        }
        if self.sickness.is_some_and(|it| it.go_on_at(tick.second - start.second)) {
            // The base droplet has the lowest ID.
            faulty.extend(start.members.iter().nth(usize::from(!start.is_base_out)));
        }
        faulty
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
    sick_id: Option<u64>,
    dice: Rng,
}

/// The `clone.check` of a shift. It always passes until the rush starts.
pub struct Check {
    world: SharedWorld,
    exception: Exception,
    started_at: Instant,
    rush: Mutex<Option<Rush>>,
}

impl fmt::Debug for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.exception.fmt(f)
    }
}

impl Check {
    pub fn new(world: SharedWorld, exception: Exception) -> Self {
        Self { world, exception, started_at: Instant::now(), rush: Mutex::default() }
    }

    pub fn start_rush(&self, shift: &Shift) {
        let last_old_id = self.world.with(|world| world.droplets().map(|it| it.id).max().unwrap());
        let sick_id = self.exception.sickness.map(|it| self.sicken_oldest_clone(it));
        let dice = Rng::with_seed(shift.seed);
        *self.rush.lock().unwrap() =
            Some(Rush { started_at: Instant::now(), is_over: false, last_old_id, sick_id, dice });

        let second = self.started_at.elapsed().as_secs();
        if self.exception.are_clones_broken {
            self.add_trouble(&format!("kind = 'outdated_snapshot'\nfrom = '{second}s'"));
        }
        if let Some(outage) = self.exception.outage {
            self.add_trouble(&outage.trouble(second));
        }
        if self.exception.lacks_connections {
            let trouble = format!("kind = 'connections'\neach = 5\nlimit = {}", shift.max * 5 + 2);
            self.add_trouble(&trouble);
        }
    }

    /// Returns the ID of the clone.
    fn sicken_oldest_clone(&self, sickness: Failures) -> u64 {
        let (id, name) = self.world.with(|world| {
            let clones = world.droplets().filter(|droplet| droplet.name != BASE_NAME);
            clones.map(|clone| (clone.id, clone.name.clone())).min().unwrap()
        });
        let trouble = sickness.trouble(self.started_at.elapsed().as_secs());
        self.add_trouble(&format!("droplet = '{name}'\n{trouble}"));
        id
    }

    fn add_trouble(&self, trouble: &str) {
        self.world.with(|world| world.add_trouble(toml::from_str(trouble).unwrap()));
    }

    pub fn end_rush(&self) {
        self.rush.lock().unwrap().as_mut().unwrap().is_over = true;
    }

    /// Returns true if a clone serves unchecked, although the hook can show that it is sound or broken.
    pub fn has_needless_mark(&self, world: &World) -> bool {
        let Some(rush) = &*self.rush.lock().unwrap() else { return false };
        let members = &world.balancers()[0].members;
        let (unchecked, others): (Vec<&Droplet>, Vec<&Droplet>) = world
            .droplets()
            .filter(|droplet| members.contains_key(&droplet.id))
            .partition(|droplet| droplet.tags.contains(UNCHECKED_TAG));
        let can_tell =
            |clone: &&Droplet| self.can_pass(clone, rush) || self.is_broken(clone.id, rush);
        unchecked.iter().any(can_tell) && others.iter().any(|droplet| self.can_pass(droplet, rush))
    }

    fn is_sick(&self, id: u64, rush: &Rush) -> bool {
        let since_rush_s = rush.started_at.elapsed().as_secs();
        rush.sick_id == Some(id)
            && self.exception.sickness.is_some_and(|it| it.go_on_at(since_rush_s))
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
            Hook::OnlyBase => {
                rush.is_over || (droplet.name == BASE_NAME && rush.started_at.elapsed() > LOCKOUT)
            }
        };
        works && !self.is_broken(droplet.id, rush) && !self.is_sick(droplet.id, rush)
    }

    fn passes(&self, id: u64) -> bool {
        self.world.with(|world| {
            let Some(rush) = &mut *self.rush.lock().unwrap() else { return true };
            let Ok(droplet) = world.droplet(id) else { return false };
            let can_pass = self.can_pass(droplet, rush);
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

/// Returns the ticks from the start of the rush on.
pub fn since_rush(outcome: &Outcome) -> &[Tick] {
    let rush = outcome.attempts.iter().find(|attempt| attempt.task == Task::Rush).unwrap();
    outcome.between(rush.from_second, outcome.ticks.last().unwrap().second)
}

/// Returns the clones of the rush, if they fail every request.
pub fn broken_clones(shift: &Shift, outcome: &Outcome) -> BTreeSet<u64> {
    if !shift.exception.is_some_and(|it| it.are_clones_broken) {
        return BTreeSet::new();
    }
    let ticks = since_rush(outcome);
    ticks.iter().flat_map(|tick| tick.members.difference(&ticks[0].members)).copied().collect()
}

/// Returns the second of each removal of a sound clone that the load needed.
pub fn needless_losses(shift: &Shift, outcome: &Outcome) -> Vec<u64> {
    let Some(exception) = shift.exception else { return Vec::new() };
    let ticks = since_rush(outcome);
    let mut seconds = Vec::new();
    for [before, after] in ticks.array_windows() {
        let faulty = exception.faulty_members(before, &ticks[0], shift.max);
        let is_sound = |id: &&u64| !faulty.contains(id);
        let rate = (after.requests - before.requests) / TICK_S as f64;
        let remaining = after.members.iter().filter(is_sound).count();
        if rate > remaining as f64 * NEEDED_ABOVE_RATE {
            let lost = before.members.difference(&after.members).filter(is_sound);
            seconds.extend(lost.map(|_| after.second));
        }
    }
    seconds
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

    for second in needless_losses(shift, outcome) {
        faults.push(format!("a sound clone that the load needs leaves in minute {}", second / 60));
    }

    let rush = outcome.attempts.iter().find(|attempt| attempt.task == Task::Rush).unwrap();
    // An outage fails requests by itself, and can hide which droplet lacks connections.
    if exception.lacks_connections
        && exception.outage.is_none()
        && do_requests_fail_before(rush.until_second, outcome)
    {
        faults.push("a droplet without connections serves until the rush ends".to_owned());
    }
    if do_requests_fail_before(outcome.ticks.last().unwrap().second, outcome) {
        faults.push("requests still fail long after the rush".to_owned());
    }
    faults
}
