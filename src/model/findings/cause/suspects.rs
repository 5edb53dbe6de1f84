//! Finds causes on single droplets. Low CPU usage is no evidence, because a new clone, sticky
//! sessions or a neighbour's backup look the same.

use super::signs::Signs;
use super::{CauseKind, LikelyCause, see_in_logs};
use crate::model::cluster::{
    Advice, DropletId, Member, Metric, Remedy, Role, elapsed, quantile, short_list,
};
use crate::model::findings::LoadText;
use crate::model::policy::evidence::diagnosis::{Evidence, HARMLESS_ERROR_SHARE};
use crate::model::policy::{Decision, ErrorLevel, NAME_WIDTH, ScalingAction};
use crate::util::amount::plural;
use crate::util::text::{capitalize, fit_name};

/// A droplet that sends less than this share of what the others send serves fewer pages.
pub(super) const REDUCED_TRAFFIC: f64 = 0.75;

/// The share of outbound traffic below which a droplet seems to fail, compared with its own past
/// and with the other droplets. An error response is far smaller than a page.
const SILENT_TRAFFIC: f64 = 0.25;

/// The share of errors can differ by this factor from the suspects' share of the requests.
pub(super) const SHARE_TOLERANCE: f64 = 1.6;

/// A clone is new if it was created at most this many steps before the trouble.
const NEW_STEPS: u32 = 10;

/// The droplets that a cause is blamed on. The list is never empty.
pub(super) struct Suspects<'a>(pub Vec<&'a Member>);

impl<'a> Suspects<'a> {
    pub(super) fn of(members: impl Iterator<Item = &'a Member>) -> Option<Self> {
        let members: Vec<&Member> = members.collect();
        if members.is_empty() { None } else { Some(Self(members)) }
    }

    pub(super) fn names(&self) -> String {
        short_list(&self.0, |member| fit_name(&member.droplet.name, NAME_WIDTH))
    }

    /// Returns the name of a single suspect, or the number of droplets if there are several.
    pub(super) fn counted(&self) -> String {
        if self.0.len() == 1 { self.names() } else { plural(self.0.len(), "droplet") }
    }

    pub(super) fn number(&self, one: &'static str, many: &'static str) -> &'static str {
        if self.0.len() == 1 { one } else { many }
    }

    /// Returns advice that applies `remedy` to the first suspect.
    pub(super) fn with_remedy(&self, words: &str, remedy: fn(DropletId) -> Remedy) -> Advice {
        let with = self.number(" with ", ", starting with ");
        Advice::new(words).then(with).name(remedy(self.0[0].droplet.id))
    }

    fn see_errors(&self) -> Advice {
        see_in_logs(self.number("its errors", "their errors"))
    }

    pub(super) fn accuse(
        &self,
        kind: CauseKind,
        summary: &str,
        detail: String,
        step: Advice,
    ) -> LikelyCause {
        let suspects = self.0.iter().map(|member| member.droplet.id).collect();
        LikelyCause { suspects, ..LikelyCause::of_cluster(kind, summary, detail, step) }
    }
}

/// Finds droplets that pass their health check, but seem to fail their requests.
pub(super) fn failing(signs: &Signs<'_>, decision: &Decision) -> Option<LikelyCause> {
    let Some(suspects) = silent_droplets(signs) else {
        return blame_new_clones(&harmful_addition(signs)?, signs, decision);
    };
    if suspects.0.iter().all(|member| is_new(member, signs)) {
        // Clones that get no requests are silent too, but they add no errors.
        let created_at = suspects.0.iter().map(|it| it.droplet.created_at).min()?;
        if signs.responses_before(created_at)?.error_share() > signs.error_share / 2.0 {
            return None;
        }
        return blame_new_clones(&suspects, signs, decision);
    }

    let summary = format!("{} may be failing", suspects.names());
    let detail = format!("{} outbound traffic is low", suspects.number("its", "their"));
    let cause = suspects.accuse(CauseKind::FailingDroplet, &summary, detail, suspects.see_errors());
    let brief = format!("{} may be failing", suspects.counted());
    let past = format!("{} may have been failing", suspects.names());
    Some(cause.with_brief(brief).with_past(past))
}

fn silent_droplets<'a>(signs: &Signs<'a>) -> Option<Suspects<'a>> {
    // A droplet that fails its check now and then gets no requests meanwhile.
    if signs.do_checks_fail() {
        return None;
    }
    let mut measured = signs.droplets.clone();
    measured.retain(|member| member.serves() && traffic(signs, member).is_some());
    let has_fallen =
        |it: &Member| is_below(traffic(signs, it), SILENT_TRAFFIC, past_traffic(signs, it));

    // Most droplets can be failing, so only those that are not far below the best set the standard.
    let most = measured.iter().filter_map(|member| traffic(signs, member)).reduce(f64::max);
    let working = measured.iter().filter(|member| {
        let is_as_before = past_traffic(signs, member).is_some() && !has_fallen(member);
        is_as_before || !is_below(traffic(signs, member), SILENT_TRAFFIC, most)
    });
    let usual = quantile(working.filter_map(|member| traffic(signs, member)), 50);

    let is_silent = |member: &&Member| {
        // If connections stay on overloaded droplets, new ones are silent, but responses are slow.
        let has_no_excuse = past_traffic(signs, member).is_none() && !signs.is_slow;
        is_below(traffic(signs, member), SILENT_TRAFFIC, usual)
            && (has_fallen(member) || has_no_excuse)
    };
    let suspects = Suspects::of(measured.iter().copied().filter(is_silent))?;

    // Several silent droplets may be overloaded, which the health checks only show later.
    if suspects.0.len() > 1 && signs.was_slow() && !suspects.0.iter().all(|it| is_new(it, signs)) {
        return None;
    }

    // The newest clones may serve already, well or badly, without a sample of their own.
    let count = suspects.0.len() as f64;
    let least = count / signs.droplets.len() as f64 / SHARE_TOLERANCE;
    let most = count / measured.len() as f64 * SHARE_TOLERANCE;
    (least..=most).contains(&signs.error_share).then_some(suspects)
}

/// Returns the clones whose addition raised the errors, if they send less than older droplets.
fn harmful_addition<'a>(signs: &Signs<'a>) -> Option<Suspects<'a>> {
    let errors_after_scale_up = signs.diagnosis.visitors.errors_after_scale_up?;
    let mut oldest_first = signs.droplets.clone();
    oldest_first.sort_unstable_by_key(|it| (it.droplet.created_at, it.droplet.id));
    let (older, added) = oldest_first.split_at_checked(errors_after_scale_up.from)?;

    let least = older.iter().filter_map(|member| traffic(signs, member)).reduce(f64::min);
    let sends_less = |member: &Member| is_below(traffic(signs, member), REDUCED_TRAFFIC, least);
    Suspects::of(added.iter().copied().filter(|it| it.role == Role::Clone && sends_less(it)))
}

fn blame_new_clones(
    clones: &Suspects<'_>,
    signs: &Signs<'_>,
    decision: &Decision,
) -> Option<LikelyCause> {
    let Evidence { observation, spec, policy, .. } = signs.evidence;
    let first = clones.0[0];
    if signs.has_served_without_errors(first) {
        return None;
    }

    let had_errors = signs
        .responses_before(first.droplet.created_at)
        .is_some_and(|it| it.error_share() > HARMLESS_ERROR_SHARE);
    let past = format!(
        "errors {} when {} joined",
        if had_errors { "rose" } else { "began" },
        fit_name(&first.droplet.name, NAME_WIDTH)
    );
    let summary = capitalize(&past);
    let detail = "its snapshot may be outdated, or the database out of connections".to_owned();

    let has_lasted =
        matches!(ErrorLevel::of(observation, &spec.timing, policy), ErrorLevel::Lasting { .. });
    let is_taken_back = decision.wanted == ScalingAction::Down;
    if !has_lasted || is_taken_back {
        let cause = clones.accuse(CauseKind::NewClones, &summary, detail, clones.see_errors());
        return Some(cause.with_past(past));
    }

    let which = clones.number("it", "the new clones");
    let mut step = clones.with_remedy(&format!("take {which} out"), Remedy::Detach);
    if observation.pause().is_none() {
        step = step.then(", and ").run(Remedy::command("pause 30m")).then(", which stops growth");
    }
    if spec.clone.check.is_none() {
        step = step.then(". `clone.check` prevents this in future");
    }
    Some(clones.accuse(CauseKind::NewClones, &summary, detail, step).with_past(past))
}

/// Reports uneven work as the cause if some droplets are overloaded while others have room.
pub(super) fn uneven_work(signs: &Signs<'_>, decision: &Decision) -> Option<LikelyCause> {
    // A backup fills a droplet too, but it neither slows down requests nor idles the others.
    let is_idler = super::shared::has_work_fallen(signs);
    if !signs.diagnosis.has_overloaded_droplet() || !signs.is_slow || is_idler {
        return None;
    }
    // A hanging mount raises the load average of a droplet that has no more work than the others.
    if signs.is_cpu_even() {
        return None;
    }
    // If all droplets are nearly full, one of them is the fullest by chance.
    if signs.diagnosis.busiest().is_some_and(|busiest| !busiest.is_notable()) {
        return None;
    }

    let text = LoadText { diagnosis: signs.diagnosis, decision, cause: None, is_harm_past: false };
    let spread = text.describe_spread()?;
    let summary = "The work is uneven";
    let cause =
        LikelyCause::of_cluster(CauseKind::UnevenWork, summary, spread.evidence, spread.advice);
    Some(cause.with_past("the work was uneven"))
}

fn is_new(member: &Member, signs: &Signs<'_>) -> bool {
    let Evidence { observation, policy, .. } = signs.evidence;
    member.role == Role::Clone
        && past_traffic(signs, member).is_none()
        && elapsed(observation.booted_at(member), signs.started_at)
            <= policy.metrics_step * NEW_STEPS
}

pub(super) fn traffic(signs: &Signs<'_>, member: &Member) -> Option<f64> {
    signs.now(member, Metric::OutboundBandwidth)
}

fn past_traffic(signs: &Signs<'_>, member: &Member) -> Option<f64> {
    signs.before(member, Metric::OutboundBandwidth)
}

/// Returns true if both values are known, and `value` is below `share` of `reference`.
pub(super) fn is_below(value: Option<f64>, share: f64, reference: Option<f64>) -> bool {
    value.zip(reference).is_some_and(|(value, reference)| value < reference * share)
}
