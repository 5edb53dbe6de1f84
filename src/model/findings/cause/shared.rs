//! Causes that affect all droplets. What they do with their processors tells them apart: overloaded
//! droplets work as hard as ever, and those that wait for something work less.
//!
//! A database that fails requests at once looks the same as a bad version of the application, so the
//! cause then stays unknown.

use super::signs::{Rise, Signs};
use super::{CauseKind, LikelyCause, see_in_logs};
use crate::model::cluster::{Advice, Metric, Remedy, elapsed};
use crate::model::policy::evidence::diagnosis::Evidence;
use crate::model::policy::evidence::levels::BUSY_PERCENT;
use crate::model::policy::{CLEARLY_MORE, Harm, Refusal, format_rate, is_mostly_served};
use crate::util::amount::plural;
use crate::util::text::capitalize;

/// Thresholds for CPU usage, as shares of the usage before the trouble. Failed health checks or
/// visitors who give up can explain a fall to `LESS_WORK`, but not one to `HARDLY_ANY_WORK`.
const LESS_WORK: f64 = 0.85;
const HARDLY_ANY_WORK: f64 = 0.35;

/// A request takes at least this share of its usual CPU time while only the traffic has changed.
const SAME_WORK: f64 = 0.9;

/// How many mostly successful samples prove that a failing health check used to pass.
const PROVING_SAMPLES: usize = 5;

const MOST_FAIL: f64 = 0.5;
const TOO_MANY_FAIL_TO_BE_BUSY: f64 = 0.75;
const ALL_FAIL: f64 = 0.99;

pub(super) fn find(signs: &Signs<'_>, harm: Option<Harm>) -> Option<LikelyCause> {
    let do_requests_queue = signs.is_slow || signs.do_checks_fail();
    if matches!(harm, Some(Harm::Overloaded { .. })) && !signs.has_errors {
        if signs.diagnosis.suspects_backup() {
            return None;
        }
        let cause = overload(signs);
        if signs.are_processors_full() && cause.kind == CauseKind::AtLimit {
            return Some(cause);
        }
        return traffic(signs);
    }
    // A backup can fill the only droplet, and slow it down.
    let may_be_backup = signs.count_before() == 1 && !signs.diagnosis.visitors.has_load_risen;
    if signs.are_processors_full() && !may_be_backup {
        if may_be_bug(signs) {
            return None;
        }
        return Some(overload(signs));
    }
    if let Some(detail) = evidence_of_waiting(signs) {
        let summary = "All droplets seem to wait for something, such as a database";
        let step = see_in_logs("their errors");
        let cause = LikelyCause::of_cluster(CauseKind::Waiting, summary, detail, step);
        let brief = "All droplets seem to wait, maybe for a database";
        let past = "all droplets seemed to wait, maybe for a database";
        return Some(cause.with_brief(brief).with_past(past));
    }

    if !signs.has_errors {
        return traffic(signs);
    }

    // Quick errors do not prove an overload, because bots, a bug or a crash cause them too.
    let are_working = work_share(signs).is_some_and(|share| share >= HARDLY_ANY_WORK);
    if !do_requests_queue || !(signs.was_slow() || are_working) {
        return None;
    }
    if has_application_stopped(signs) {
        return None;
    }
    if let Some(detail) = evidence_of_bottleneck(signs) {
        // Droplets that get no requests say nothing about what they share.
        if signs.are_added_ones_idle() {
            return None;
        }
        let step =
            see_in_logs("their errors").then(", and check what they share, such as a database");
        let summary = "More droplets did not help";
        let cause = LikelyCause::of_cluster(CauseKind::Bottleneck, summary, detail, step);
        return Some(cause.with_past("more droplets did not help"));
    }
    is_overloaded(signs).then(|| overload(signs))
}

/// Reports a stopped application if no droplet passes a health check that used to pass.
pub(super) fn stopped(signs: &Signs<'_>) -> Option<LikelyCause> {
    let Evidence { observation, spec, .. } = signs.evidence;
    if observation.mass_failure().is_none() || observation.serving().next().is_some() {
        return None;
    }
    // An overload can also make all droplets fail their health check at the same moment.
    let has_load_risen = signs.diagnosis.visitors.has_load_risen || signs.rise().is_some();
    if signs.was_slow() && (has_load_risen || !is_each_nearly_idle(signs)) {
        return None;
    }

    let failing_since = signs.droplets.iter().filter_map(|member| member.failing_since).min()?;
    let may_be_reboot = signs.droplets.len() == 1
        && elapsed(failing_since, observation.at) < spec.timing.longest_reboot_trace();
    let earlier = observation.responses.iter().flatten().filter(|step| step.at < failing_since);
    let served = earlier.filter(|step| step.all > 0.0 && is_mostly_served(step));
    if may_be_reboot || served.count() < PROVING_SAMPLES {
        return None;
    }

    let summary = "The application or its database may have stopped";
    let detail = "the health check used to pass".to_owned();
    let step = see_in_logs("its errors")
        .then(". If it works, see whether the check or a firewall was changed");
    let cause = LikelyCause::of_cluster(CauseKind::Stopped, summary, detail, step);
    let cause = cause.with_past("the application or its database may have stopped");
    Some(LikelyCause { explains_checks: true, ..cause })
}

/// Returns the successful responses, as a share of those before the trouble.
fn served_share(signs: &Signs<'_>) -> Option<f64> {
    signs.change_of(|step| step.all - step.server_errors)
}

/// Returns true if a restart loop may explain the high CPU usage: fewer requests succeed than
/// before, although the load has not risen and responses were not slow.
fn may_be_bug(signs: &Signs<'_>) -> bool {
    let serves_less = served_share(signs).is_some_and(|share| share * CLEARLY_MORE < 1.0);
    serves_less && !signs.was_slow() && !signs.diagnosis.visitors.has_load_risen
}

/// Returns the work of the whole cluster, as a share of that before the trouble.
fn work_share(signs: &Signs<'_>) -> Option<f64> {
    let now = signs.cpu_percent()? * signs.droplets.len() as f64;
    Some(now / (signs.cpu_percent_before()? * signs.count_before() as f64))
}

pub(super) fn has_work_fallen(signs: &Signs<'_>) -> bool {
    work_share(signs).is_some_and(|share| share < LESS_WORK)
}

pub(super) fn is_each_idler(signs: &Signs<'_>) -> bool {
    let percents = signs.cpu_percent().zip(signs.cpu_percent_before());
    percents.is_none_or(|(now, before)| now < before * LESS_WORK)
}

fn is_each_nearly_idle(signs: &Signs<'_>) -> bool {
    let percents = signs.cpu_percent().zip(signs.cpu_percent_before());
    percents.is_some_and(|(now, before)| now < before * HARDLY_ANY_WORK)
}

/// Returns true if nearly all requests fail quickly while the droplets are almost idle.
pub(super) fn has_application_stopped(signs: &Signs<'_>) -> bool {
    let Evidence { observation, spec, .. } = signs.evidence;
    let recent = observation.recent_responses(&spec.timing).unwrap_or_default();
    let do_all_fail_quickly = recent.iter().all(|step| {
        step.error_share() > ALL_FAIL && signs.last_slow_at.is_none_or(|at| at < step.at)
    });
    do_all_fail_quickly && is_each_nearly_idle(signs)
}

fn was_slow_while_idle(signs: &Signs<'_>) -> bool {
    let percent = signs.last_slow_at.and_then(|at| signs.cpu_percent_at(at));
    percent.zip(signs.cpu_percent_before()).is_some_and(|(then, before)| then < before * LESS_WORK)
}

/// Returns true if most droplets use less CPU than the added droplets alone would explain.
fn do_most_work_less(signs: &Signs<'_>) -> bool {
    let share = signs.count_before() as f64 / signs.droplets.len() as f64;
    let unchanged = signs.droplets.iter().filter(|member| {
        let percents = signs.now(member, Metric::Cpu).zip(signs.before(member, Metric::Cpu));
        percents.is_some_and(|(now, before)| now >= before * share * LESS_WORK)
    });
    unchanged.count() * 2 < signs.count_before()
}

fn evidence_of_waiting(signs: &Signs<'_>) -> Option<String> {
    let percent = signs.cpu_percent()?;
    // An application that has crashed is idle too, and so is one whose health check is wrong.
    let may_be_down =
        signs.evidence.observation.mass_failure().is_some() || signs.error_share > ALL_FAIL;
    if may_be_down && !was_slow_while_idle(signs) {
        return None;
    }

    let is_nearly_idle = work_share(signs).is_some_and(|share| share < HARDLY_ANY_WORK);
    // Quick errors leave a droplet as idle as waiting does, so only slow responses count.
    let is_waiting = (is_nearly_idle && signs.was_slow())
        || (signs.diagnosis.is_stall() && has_work_fallen(signs));
    if is_waiting && do_most_work_less(signs) {
        return Some(format!("CPU fell from {:.0}% to {percent:.0}%", signs.cpu_percent_before()?));
    }

    let visitors = &signs.diagnosis.visitors;
    let is_load_usual = visitors.known_good_load.is_some() && !visitors.has_load_risen;
    let is_only_slow = signs.is_slow && !signs.has_errors && percent < BUSY_PERCENT;
    // Until a clone has been tried and got requests, the workers of the application may just be full.
    let was_clone_tried =
        signs.count_settled() > signs.count_before() && !signs.are_added_ones_idle();
    // One slower droplet whose workers are full is enough to make the slowest responses slow.
    let are_alike = signs.diagnosis.busiest().is_none_or(|busiest| !busiest.is_notable());
    if is_only_slow && is_load_usual && was_clone_tried && are_alike {
        return Some(format!("they are slow at a usual load, with CPU {percent:.0}%"));
    }
    None
}

fn evidence_of_bottleneck(signs: &Signs<'_>) -> Option<String> {
    // Each clone takes requests away from a droplet that fails some, so it does help.
    if signs.have_errors_fallen() {
        return None;
    }

    let before = signs.count_before();
    let now = signs.droplets.len();
    let is_each_idler = is_each_idler(signs);
    let visitors = &signs.diagnosis.visitors;

    // In a severe overload, successes stay flat too, so a plateau alone proves no bottleneck.
    let serves_as_before = served_share(signs).is_some_and(|share| share * CLEARLY_MORE >= 1.0);
    if let Some(plateau) = visitors.plateau
        && (is_each_idler || serves_as_before)
        && !signs.do_checks_fail()
    {
        let rate = format_rate(plateau.successes_per_second);
        return Some(format!(
            "about {rate} succeed with {} and with {}",
            plateau.fewer_droplets, plateau.droplets
        ));
    }
    // Retries inflate the load, so nearly idle droplets also count as enough. That does not hold if
    // most requests fail, because a surge of timeouts leaves droplets just as idle.
    let has_successes = signs.error_share < TOO_MANY_FAIL_TO_BE_BUSY;
    let are_enough =
        signs.are_settled_ones_enough() || (is_each_nearly_idle(signs) && has_successes);
    if signs.count_settled() >= before * 2 && is_each_idler && are_enough {
        return Some(format!("requests still fail after the growth from {before} to {now}"));
    }
    None
}

/// Returns true for a likely overload. An application can run out of workers before CPU.
fn is_overloaded(signs: &Signs<'_>) -> bool {
    let visitors = &signs.diagnosis.visitors;
    let is_each_as_busy = signs
        .cpu_percent()
        .zip(signs.cpu_percent_before())
        .is_some_and(|(now, before)| now * CLEARLY_MORE >= before);
    // Droplets that are still too few work as hard as before. Behind a full database, each works less.
    if signs.count_settled() > signs.count_before() && !is_each_as_busy {
        return false;
    }
    if signs.do_checks_fail() && signs.was_slow() && !signs.are_settled_ones_enough() {
        return true;
    }
    // Only a site that has collapsed gains nothing from one more droplet.
    if signs.diagnosis.has_failed_trial() && signs.error_share < MOST_FAIL {
        return false;
    }
    (visitors.has_load_risen || visitors.show_overload())
        && (is_each_as_busy || signs.do_checks_fail())
}

/// Reports a rise in traffic as the cause, which can slow responses well below full CPU usage.
fn traffic(signs: &Signs<'_>) -> Option<LikelyCause> {
    let rise = signs.rise()?;
    // If each request takes less CPU than before, the requests wait for something else.
    let work_per_request = work_share(signs).zip(signs.change_of(|step| step.all));
    let does_work_follow =
        work_per_request.is_some_and(|(work, requests)| work >= requests * SAME_WORK);
    let has_caused_it = (rise.came_first && does_work_follow) || signs.are_processors_full();
    let has_outlasted_clones =
        signs.count_settled() > signs.count_before() && !signs.are_processors_busy();
    if !has_caused_it || has_outlasted_clones || !signs.is_busier_with_traffic() {
        return None;
    }
    let Rise { from, to, .. } = rise;
    let decimals = usize::from(from < 10.0);
    let past = format!("traffic rose from {from:.decimals$} to {to:.decimals$} requests a second");
    let summary = capitalize(&past);
    let cause =
        LikelyCause::of_cluster(CauseKind::Traffic, &summary, String::new(), Advice::default());
    Some(cause.with_past(past))
}

pub(super) fn overload(signs: &Signs<'_>) -> LikelyCause {
    let Evidence { observation, spec, policy, .. } = signs.evidence;
    let is_certain = signs.are_processors_full();
    let summary = if is_certain { "Overloaded" } else { "Probably overloaded" };
    let was = if is_certain { "the cluster was" } else { "the cluster was probably" };
    let past = format!("{was} overloaded");
    let detail = describe_load(signs);
    let room = policy.room_for_clones(observation, spec);
    let further_limit = policy.limit_beyond_maximum(observation, spec);

    let coming = observation.members.iter().filter(|it| observation.is_expected(it)).count();
    if coming > 0 {
        let are = if coming == 1 { "is on its" } else { "are on their" };
        let mut step = Advice::new(format!("{} {are} way", plural(coming, "droplet")));
        // Mention the maximum now, because no further notification follows if the new droplets turn
        // out to be too few.
        if matches!(room, (0, Refusal::AtMaximum { .. })) && further_limit.is_none() {
            step = step
                .then(". If that is not enough, raise the maximum with ")
                .name(Remedy::RaiseMaximum);
        }
        return LikelyCause::of_cluster(CauseKind::Overload, summary, detail, step).with_past(past);
    }

    match room {
        (0, limit @ Refusal::AtMaximum { max, .. }) => {
            let detail = match limit.describe_leavers(observation) {
                Some(leavers) => format!("{detail}; {leavers}"),
                None => detail,
            };
            let full = if is_certain { "Full" } else { "Probably full" };
            let summary = format!("{full} at the maximum of {max}");
            let step = match further_limit {
                Some(limit) => {
                    Advice::new("raising it would not help, because ").then(limit.message())
                }
                None => Advice::new("raise it with ").name(Remedy::RaiseMaximum),
            };
            let past = format!("{was} full at the maximum of {max}");
            LikelyCause::of_cluster(CauseKind::AtLimit, &summary, detail, step).with_past(past)
        }
        (0, limit) => LikelyCause::of_cluster(CauseKind::AtLimit, summary, detail, limit.message())
            .with_past(past),
        _ => {
            let step = Advice::new("unless autoscaling adds droplets, ").run(Remedy::AddDroplet);
            LikelyCause::of_cluster(CauseKind::Overload, summary, detail, step).with_past(past)
        }
    }
}

fn describe_load(signs: &Signs<'_>) -> String {
    let visitors = &signs.diagnosis.visitors;
    if let Some(Rise { from, to, .. }) = signs.rise() {
        return format!("traffic rose from {} to {}", format_rate(from), format_rate(to));
    }
    if signs.are_processors_full() {
        return "the processors have no time left".to_owned();
    }
    match (&visitors.harm, visitors.known_good_load) {
        (Some(harm), Some(good)) if visitors.has_load_risen => {
            format!(
                "each droplet gets {}, but has only coped with {}",
                format_rate(harm.load),
                format_rate(good)
            )
        }
        _ => "requests wait and fail".to_owned(),
    }
}
