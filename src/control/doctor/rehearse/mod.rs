//! Measures how long an account takes for what dropscale can only assume, while a clone is added
//! and removed again, and compares that with the configured timeouts. Nothing here has names,
//! addresses or ids, so that people can publish it.
//!
//! A rehearsal that succeeds promises that the next `up` and `down` do too. So it also tests what
//! one addition and removal would not show: `tag_room` whether a droplet can have enough tags,
//! `refusals` whether a write was refused that the operations did without, and `removal` whether
//! visitors noticed the removal.

mod refusals;
mod removal;
mod tag_room;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;
use tokio::time::{Instant, sleep};

pub use self::refusals::{RefusalEnd, RefusalSummary};
pub use self::removal::{RemovalErrors, read_removal_errors};
pub use self::tag_room::{TagFill, TagRoom};
use crate::control::scaling::{Phase, PhaseState};
use crate::io::cloud::{Cloud, DropletAction};
use crate::model::cluster::{ClusterSpec, Droplet, DropletId, Lock, Nonce, Timing, elapsed};

/// A proposed timeout is this many times longer than what was measured once.
const SAFETY_FACTOR: u32 = 3;
/// The shortest delay between two requests of a measurement.
const MIN_INTERVAL: Duration = Duration::from_millis(200);
const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);

/// A step of adding or removing a clone, whose duration a rehearsal measures.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    /// From writing a tag until the droplet shows it.
    TagReadable,
    /// From writing a tag until a list of droplets shows it.
    TagListed,
    /// From the response to the create request until the droplet can be read.
    DropletReadable,
    /// From the response to the create request until a list shows the droplet.
    DropletListed,
    /// The creation from the snapshot, by the times of its action.
    Restore,
    /// From the end of the creation until the droplet is ready.
    Boot,
    /// Joining the load balancer.
    Attach,
    /// From joining the load balancer until the first healthy result.
    Health,
    /// Leaving the load balancer.
    Detach,
    Shutdown,
    /// From the request to delete the droplet until it is gone.
    Delete,
}

impl Step {
    /// Describes the step in a few words.
    pub fn describe(self) -> &'static str {
        match self {
            Self::TagReadable => "new tag readable",
            Self::TagListed => "new tag in lists",
            Self::DropletReadable => "new droplet readable",
            Self::DropletListed => "new droplet in lists",
            Self::Restore => "restoring the snapshot",
            Self::Boot => "booting",
            Self::Attach => "joining the load balancer",
            Self::Health => "first healthy result",
            Self::Detach => "leaving the load balancer",
            Self::Shutdown => "shutting down",
            Self::Delete => "deleting",
        }
    }

    fn of_phase(phase: Phase) -> Option<Self> {
        match phase {
            Phase::Boot => Some(Self::Boot),
            Phase::Attach => Some(Self::Attach),
            Phase::Health => Some(Self::Health),
            Phase::Detach => Some(Self::Detach),
            Phase::Shutdown => Some(Self::Shutdown),
            Phase::Delete => Some(Self::Delete),
            Phase::Lock
            | Phase::Create
            | Phase::Mark
            | Phase::Drain
            | Phase::Command
            | Phase::Cleanup => None,
        }
    }
}

/// What a rehearsal has found out besides its durations. `None` means that it did not get that far.
#[derive(Debug, Default)]
pub struct Findings {
    pub tag_room: Option<TagRoom>,
    pub removal_errors: Option<RemovalErrors>,
    /// Each write that DigitalOcean has refused.
    pub refusals: Vec<RefusalSummary>,
    /// Whether a clone was added and removed, so that every kind of write was tried.
    pub is_complete: bool,
}

impl Findings {
    /// Returns the first necessary write that stays refused.
    pub fn lasting_refusal(&self) -> Option<&RefusalSummary> {
        self.refusals.iter().find(|refusal| refusal.end == RefusalEnd::Lasting)
    }

    pub fn lacking_room(&self) -> Option<&TagRoom> {
        self.tag_room.as_ref().filter(|room| !room.is_enough())
    }

    /// Returns true if a later operation may fail, even if those of the rehearsal have succeeded.
    pub fn has_obstacle(&self) -> bool {
        self.lasting_refusal().is_some() || self.lacking_room().is_some()
    }
}

/// How long each step took. Steps that were not measured are missing.
pub type Durations = BTreeMap<Step, Duration>;

/// Measures how soon a new tag on the base droplet is visible. The tag is a lock that has already
/// expired: it blocks no operation, and if this program is killed, the next one deletes it.
pub async fn measure_tag(
    cloud: &dyn Cloud,
    spec: &ClusterSpec,
    base: DropletId,
    nonce: Nonce,
    durations: &RefCell<Durations>,
) {
    let now = cloud.clock().now();
    let expired_at = now.checked_sub(Lock::LEASE + MINUTE).unwrap_or(now);
    let tag = Lock::new(expired_at, nonce).tag(&spec.clone_prefix);

    if cloud.add_tag(&tag, base).await.is_ok() {
        let has_tag = |droplet: &Droplet| droplet.id == base && droplet.has_tag(&tag);
        measure_visibility(
            cloud,
            spec,
            base,
            has_tag,
            [Step::TagReadable, Step::TagListed],
            durations,
        )
        .await;
    }
    // If this fails, the next operation deletes it.
    let _ = cloud.delete_tag(&tag).await;
}

/// Measures how soon a droplet is visible that was created just now.
pub async fn measure_droplet(
    cloud: &dyn Cloud,
    spec: &ClusterSpec,
    id: DropletId,
    durations: &RefCell<Durations>,
) {
    let is_new = |droplet: &Droplet| droplet.id == id;
    measure_visibility(
        cloud,
        spec,
        id,
        is_new,
        [Step::DropletReadable, Step::DropletListed],
        durations,
    )
    .await;
}

/// Measures when a change of a droplet is visible in the droplet itself, and in the list of the
/// cluster's droplets.
async fn measure_visibility(
    cloud: &dyn Cloud,
    spec: &ClusterSpec,
    id: DropletId,
    is_changed: impl Fn(&Droplet) -> bool,
    [readable, listed]: [Step; 2],
    durations: &RefCell<Durations>,
) {
    let is_readable = async || cloud.droplet(id).await.is_ok_and(|droplet| is_changed(&droplet));
    let is_listed = async || {
        cloud.droplets(&spec.tag).await.is_ok_and(|droplets| droplets.iter().any(&is_changed))
    };

    // Each duration is stored at once, because the rehearsal may end before both are known.
    let measure_read = async {
        let duration = time_until(is_readable).await;
        durations.borrow_mut().insert(readable, duration);
    };
    let measure_list = async {
        let duration = time_until(is_listed).await;
        durations.borrow_mut().insert(listed, duration);
    };
    futures::join!(measure_read, measure_list);
}

/// Repeats a request until it returns true, and returns how long that took. It may be a tenth too
/// long.
async fn time_until(is_true: impl AsyncFn() -> bool) -> Duration {
    let started_at = Instant::now();
    while !is_true().await {
        sleep((started_at.elapsed() / 10).max(MIN_INTERVAL)).await;
    }
    started_at.elapsed()
}

/// Measures the phases of the operations on a clone, which was created by this action.
pub fn measure_phases<'a>(
    phases: impl IntoIterator<Item = &'a PhaseState>,
    creation: Option<&DropletAction>,
) -> Durations {
    let mut durations = Durations::new();
    let restored_at = creation.and_then(|action| action.completed_at);
    if let Some(creation) = creation
        && let Some(restored_at) = restored_at
    {
        durations.insert(Step::Restore, elapsed(creation.started_at, restored_at));
    }

    for phase in phases {
        let Some(step) = Step::of_phase(phase.phase) else { continue };
        let Some(ended_at) = phase.ended_at else { continue };
        let started_at = match restored_at {
            // A droplet only boots once its snapshot is restored.
            Some(restored_at) if step == Step::Boot => restored_at.max(phase.started_at),
            _ => phase.started_at,
        };
        durations.insert(step, elapsed(started_at, ended_at));
    }
    durations
}

/// A timeout in the configuration, compared with what it is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timeout {
    pub setting: &'static str,
    pub configured: Duration,
    /// How much of the timeout the rehearsal needed.
    pub needed: Duration,
    /// A better timeout, if the needed time is near the configured one, above it, or far below it.
    pub proposed: Option<Duration>,
}

/// Compares the configured timeouts with what was measured.
pub fn compare(durations: &Durations, timing: &Timing) -> Vec<Timeout> {
    let took = |step| durations.get(&step).copied();
    let boot = time_to_boot(durations, timing);
    // A health result can be two steps old. The operation waits that long on top of the timeout.
    let health = took(Step::Health).map(|health| health.saturating_sub(timing.metrics_step * 2));
    let attach = [Step::Attach, Step::Detach].into_iter().filter_map(took).max();

    let default = Timing::default();
    // The setting, its configured, default and longest value, and the time that was needed.
    let timeouts = [
        ("lock_settle", timing.lock_settle, default.lock_settle, MINUTE, took(Step::TagReadable)),
        ("create", timing.create, default.create, HOUR, took(Step::DropletListed)),
        ("boot", timing.boot, default.boot, HOUR, boot),
        ("attach", timing.attach, default.attach, HOUR, attach),
        ("health", timing.health, default.health, HOUR, health),
        ("shutdown", timing.shutdown, default.shutdown, HOUR, took(Step::Shutdown)),
        ("delete", timing.delete, default.delete, HOUR, took(Step::Delete)),
    ];

    let mut compared = Vec::new();
    for (setting, configured, default, longest, needed) in timeouts {
        let Some(needed) = needed else { continue };
        let proposed = propose(configured, needed, default, longest);
        compared.push(Timeout { setting, configured, needed, proposed });
    }
    compared
}

/// Returns the time that the timeout `boot` has to cover, which includes restoring the snapshot.
fn time_to_boot(durations: &Durations, timing: &Timing) -> Option<Duration> {
    let boot = *durations.get(&Step::Boot)?;
    let restore = durations.get(&Step::Restore).copied().unwrap_or_default();
    if restore >= timing.boot {
        // A creation that outlasts the timeout is continued later, so it needs no longer one.
        return None;
    }
    Some(restore + boot)
}

/// Returns a better timeout, unless the configured one fits. One measurement is no reason to go
/// below the default.
fn propose(
    configured: Duration,
    needed: Duration,
    default: Duration,
    longest: Duration,
) -> Option<Duration> {
    let ample = round_up(needed * SAFETY_FACTOR).min(longest);
    let needs_over_two_thirds = needed * 3 > configured * 2;
    if needs_over_two_thirds {
        return (ample > configured).then_some(ample);
    }

    let lowered = ample.max(default);
    let is_far_too_long = configured >= lowered * 2;
    is_far_too_long.then_some(lowered)
}

/// Rounds up to whole seconds, and from a minute on to half minutes.
fn round_up(duration: Duration) -> Duration {
    let unit = if duration > MINUTE { 30 } else { 1 };
    let mut seconds = duration.as_secs();
    if duration.subsec_nanos() > 0 {
        seconds += 1;
    }
    Duration::from_secs(seconds.next_multiple_of(unit))
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::io::cloud::{ActionId, ActionStatus};

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn proposals(durations: &[(Step, u64)], timing: &Timing) -> Vec<(&'static str, Duration)> {
        let durations = durations.iter().map(|(step, time)| (*step, seconds(*time))).collect();
        let proposed = |timeout: Timeout| Some((timeout.setting, timeout.proposed?));
        compare(&durations, timing).into_iter().filter_map(proposed).collect()
    }

    #[test]
    fn timeouts_that_fit_are_kept() {
        let usual = [
            (Step::TagReadable, 1),
            (Step::DropletListed, 10),
            (Step::Restore, 45),
            (Step::Boot, 4),
            (Step::Attach, 4),
            (Step::Health, 200),
            (Step::Detach, 4),
            (Step::Shutdown, 8),
            (Step::Delete, 5),
        ];
        assert_eq!(proposals(&usual, &Timing::default()), []);
        assert_eq!(compare(&Durations::new(), &Timing::default()), []);
    }

    #[test]
    fn a_timeout_that_was_almost_reached_is_raised() {
        let slow = [
            (Step::TagReadable, 2),
            (Step::Restore, 200),
            (Step::Boot, 15),
            (Step::Attach, 4),
            (Step::Detach, 90),
        ];
        let expected =
            [("lock_settle", seconds(6)), ("boot", seconds(660)), ("attach", seconds(270))];
        assert_eq!(proposals(&slow, &Timing::default()), expected);
        let slowest = [(Step::TagReadable, 40), (Step::Delete, 3000)];
        assert_eq!(
            proposals(&slowest, &Timing::default()),
            [("lock_settle", MINUTE), ("delete", HOUR)]
        );
    }

    #[test]
    fn a_timeout_that_is_much_too_long_is_lowered_to_the_default_at_most() {
        let timing = Timing {
            boot: seconds(3600),
            delete: seconds(600),
            shutdown: seconds(90),
            ..Timing::default()
        };
        let measured =
            [(Step::Restore, 200), (Step::Boot, 10), (Step::Shutdown, 5), (Step::Delete, 5)];
        assert_eq!(
            proposals(&measured, &timing),
            [("boot", seconds(630)), ("delete", seconds(120))]
        );
    }

    #[test]
    fn a_creation_that_is_continued_later_needs_no_longer_timeout() {
        assert_eq!(proposals(&[(Step::Restore, 1500), (Step::Boot, 4)], &Timing::default()), []);
    }

    #[test]
    fn booting_starts_when_the_snapshot_is_restored() {
        let at = |second: i64| Timestamp::from_second(1_780_000_000 + second).unwrap();
        let phase = |phase, start, end| PhaseState {
            phase,
            started_at: at(start),
            ended_at: Some(at(end)),
            note: None,
        };
        let creation = DropletAction {
            id: ActionId(1),
            droplet: Some(DropletId(1)),
            kind: "create".to_owned(),
            status: ActionStatus::Completed,
            started_at: at(1),
            completed_at: Some(at(50)),
        };
        let phases =
            [phase(Phase::Lock, 0, 1), phase(Phase::Boot, 2, 54), phase(Phase::Attach, 54, 58)];
        let expected =
            [(Step::Restore, seconds(49)), (Step::Boot, seconds(4)), (Step::Attach, seconds(4))];
        assert_eq!(measure_phases(&phases, Some(&creation)), expected.into());
    }
}
