//! Corrects the number of droplets that targets or thresholds ask for. The minimum, the schedule
//! and the fast path come after this, so nothing here holds them back.
//!
//! The priorities are these, and the first that applies decides:
//!
//! 1. [`ADDITIONS`] can ask for more droplets than the metrics do.
//! 2. [`BRAKES`] can make an addition of the metrics smaller.
//! 3. Clones that were tried in vain, or did harm, leave again.
//! 4. [`HOLDS`] can make a removal smaller.

use super::metric_trial::MetricTrial;
use super::visitors::{Limit, VisitorTrial};
use super::{LoadDiagnosis, TrialStep, is_of_processors, only_droplet};
use crate::model::cluster::{Member, Metric};
use crate::model::policy::rule::stepwise::{self, NO_SAY};
use crate::model::policy::rule::target::round_up;
use crate::model::policy::{Need, Rule, Vote};

/// The evidence that can add droplets. The highest count wins, and the first one in a tie.
const ADDITIONS: [Basis; 4] = [Basis::Overload, Basis::VisitorTrial, Basis::Limit, Basis::Spread];

/// The evidence that can limit an addition. For each metric, the first that applies wins.
const BRAKES: [Basis; 3] = [Basis::Noise, Basis::Spread, Basis::OnlyDroplet];

/// The evidence that can limit a removal. The highest count wins, and the first one in a tie.
const HOLDS: [Basis; 7] = [
    Basis::ErroredBalancer,
    Basis::Harm,
    Basis::Outage,
    Basis::Limit,
    Basis::Spread,
    Basis::Noise,
    Basis::SmallSteps,
];

/// The busiest droplet gets at most this many clones beyond what the mean needs.
const MAX_EXTRA_DROPLETS: usize = 2;

/// The evidence that has changed the count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Basis {
    /// Visitors suffer, or did a moment ago.
    Harm,
    /// Visitors suffer at a load above the known-good one.
    Overload,
    /// Visitors suffer although the load does not explain it, and a clone may help.
    VisitorTrial,
    /// More droplets have not helped, or have caused errors.
    Bottleneck,
    /// The application is known to be full at some load.
    Limit,
    /// A removal would go far beyond the known-good load.
    SmallSteps,
    Spread,
    OnlyDroplet,
    Noise,
    Outage,
    ErroredBalancer,
    /// An index into the trials of metrics.
    Trial(usize),
    /// Most droplets fail the health check, so one clone is tried. This only limits an addition.
    HealthTrial,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Adjustment {
    pub droplets: usize,
    pub basis: Basis,
}

impl LoadDiagnosis {
    /// Makes a metric keep its trial clone until that is judged, and ask for none if it failed.
    pub fn hold_for_trials(&self, needs: &mut [Need], current: usize) {
        for need in needs {
            if let Some(droplets) = self.need_during_trial(need, current) {
                need.droplets = droplets;
                need.recent = droplets;
            }
        }
    }

    fn need_during_trial(&self, need: &Need, current: usize) -> Option<usize> {
        if let Some(trial) = self.metric_trials.iter().find(|it| it.metric == need.metric) {
            let is_running = matches!(trial.step, TrialStep::Running { .. });
            return Some(if is_running { current } else { NO_SAY });
        }

        let is_missed = need.metric == Metric::ResponseTime && need.value > need.target;
        if !is_missed || !self.visitors.are_known {
            return None;
        }
        if matches!(self.visitors.trial, Some(VisitorTrial::Halted { has_any_helped: false, .. })) {
            return Some(NO_SAY);
        }
        Some(self.ask(Basis::VisitorTrial, &[], current).unwrap_or(0).max(current))
    }

    /// Returns the droplet count that the rules have `asked` for, corrected by the diagnosis.
    pub fn adjust(&self, asked: usize, rules: &[Rule], current: usize) -> usize {
        let Some(Adjustment { droplets, basis }) = self.adjustment(rules, current) else {
            return asked;
        };
        let is_floor = asked <= current && droplets <= current;
        if is_floor && !matches!(basis, Basis::Trial(_) | Basis::Bottleneck) {
            droplets.max(asked)
        } else {
            droplets
        }
    }

    /// Returns how the diagnosis differs from what the newest samples ask for.
    pub(super) fn adjustment(&self, rules: &[Rule], current: usize) -> Option<Adjustment> {
        let addition = highest(ADDITIONS, |basis| self.ask(basis, rules, current));
        let addition = addition.filter(|addition| addition.droplets > current);
        let Some(needed) = needed_now(rules, current) else {
            // Droplets that all fail their check have no metrics, but the minimum adds some anyway.
            return if current < self.min_droplets { addition } else { None };
        };
        let brake = self.brake_addition(rules, current).filter(|brake| brake.droplets < needed);
        let allowed = brake.map_or(needed, |brake| brake.droplets);

        if addition.is_some_and(|addition| addition.droplets > allowed) {
            return addition;
        }
        if allowed <= current
            && let Some(droplets) = self.count_to_end_errors(rules, current)
        {
            return Some(Adjustment { droplets, basis: Basis::Bottleneck });
        }
        if allowed <= current
            && let Some(index) = self.trial_to_end(rules, current)
        {
            return Some(Adjustment { droplets: current - 1, basis: Basis::Trial(index) });
        }
        if needed >= current || needed == NO_SAY {
            return brake;
        }
        let hold = highest(HOLDS, |basis| Some(self.keep(basis, rules, current)?.min(current)));
        hold.filter(|hold| hold.droplets > needed.max(self.min_droplets))
    }

    /// Returns which of the clones that fail `clone.check` may leave, the idle ones first. The hook may be
    /// locked out of sound clones, so a clone that the load needs only leaves if it seems to be broken.
    pub fn removals_for_hook<'a>(
        &self,
        failing: Vec<&'a Member>,
        rules: &[Rule],
        current: usize,
    ) -> Vec<&'a Member> {
        let signs = &self.visitors.unchecked;
        let spare = current.saturating_sub(needed_now(rules, current).unwrap_or(current));
        let (mut leaving, working): (Vec<&Member>, Vec<&Member>) =
            failing.into_iter().partition(|clone| signs.idle_clones.contains(&clone.droplet.id));
        leaving.truncate(spare.max(usize::from(signs.has_errors_of_broken_clone)));

        let surely_spare = spare.min(current.saturating_sub(self.needed_in_trouble(current)));
        leaving.extend(working.into_iter().take(surely_spare.saturating_sub(leaving.len())));
        leaving
    }

    /// Returns the droplets that the requests need at the known-good load, or zero without trouble.
    /// Requests that fail or wait take little CPU, so the metrics then make needed droplets look spare.
    fn needed_in_trouble(&self, current: usize) -> usize {
        let Some(harm) = &self.visitors.harm else { return 0 };
        let Some(known_good) = self.visitors.known_good_load else { return current };
        round_up(harm.load * current as f64 / known_good)
    }

    pub fn binding_limit(&self) -> Option<&Limit> {
        self.visitors.limit.as_ref().filter(|limit| !limit.is_of_processors())
    }

    /// Returns the droplets that one of the [`ADDITIONS`] asks for.
    fn ask(&self, basis: Basis, rules: &[Rule], current: usize) -> Option<usize> {
        let harm = self.visitors.harm.as_ref();
        // Unlike the counts of these rules, `current` leaves out droplets that fail their check.
        let without_failing =
            |droplets: usize| Some(droplets.saturating_sub(harm?.failing_droplets));
        match basis {
            Basis::Overload => without_failing(self.visitors.overload?.droplets),
            Basis::VisitorTrial => without_failing(self.visitors.trial?.droplets()?),
            Basis::Limit if harm.is_none() => self.binding_limit()?.droplets_to_reach(current),
            Basis::Spread => {
                // Only targets get more clones, because thresholds keep the rule of `scale.go`.
                let busiest = self.busiest()?;
                let need = need_of(rules, busiest.metric)?;
                busiest.droplets_for_relief(current, need.droplets + MAX_EXTRA_DROPLETS)
            }
            _ => None,
        }
    }

    /// Returns the most droplets that any rule can use, if one of them asks for more.
    fn brake_addition(&self, rules: &[Rule], current: usize) -> Option<Adjustment> {
        let mut droplets = current;
        let mut basis = None;
        for rule in rules.iter().filter(|rule| rule.vote == Vote::Up) {
            let brake = BRAKES.into_iter().find_map(|basis| {
                Some(Adjustment { droplets: self.allow(basis, rule, current)?, basis })
            });
            droplets = droplets.max(brake.map_or(asked_by(rule, current), |it| it.droplets));
            basis = basis.or(brake.map(|brake| brake.basis));
        }
        Some(Adjustment { droplets, basis: basis? })
    }

    /// Returns the most droplets that one of the [`BRAKES`] allows a rule.
    fn allow(&self, basis: Basis, rule: &Rule, current: usize) -> Option<usize> {
        let is_for_present_work = is_of_processors(rule.metric)
            && !rule.need.is_some_and(|need| is_for_forecast(&need, current));
        match basis {
            Basis::Noise => {
                self.steady.get(&rule.metric)?.explains(rule, current).then_some(current)
            }
            Basis::Spread if is_for_present_work => {
                let busiest = self.busiest()?;
                let applies = busiest.is_beyond_help() && busiest.metric == rule.metric;
                applies.then(|| asked_by_others(rule, busiest.others_value, current))
            }
            Basis::OnlyDroplet if is_for_present_work => {
                self.only_droplet.as_ref().map(|_| only_droplet::MOST_DROPLETS)
            }
            _ => None,
        }
    }

    /// Returns the count without the clones that seem to cause errors, as far as the load allows.
    fn count_to_end_errors(&self, rules: &[Rule], current: usize) -> Option<usize> {
        let fewest = self.visitors.errors_after_scale_up?.undone_at?.max(self.min_droplets);
        let needs =
            rules.iter().filter(|it| !stepwise::applies_to(it.metric)).filter_map(|it| it.need);
        let droplets = needs.map(|need| need.plain_count()).fold(fewest, usize::max);
        (droplets < current).then_some(droplets)
    }

    /// Returns the trial whose clone did not help, unless the load needs that clone by now.
    fn trial_to_end(&self, rules: &[Rule], current: usize) -> Option<usize> {
        let index = self.metric_trials.iter().position(MetricTrial::can_end)?;

        let others = rules.iter().filter(|rule| rule.metric != self.metric_trials[index].metric);
        let by_load = others.filter_map(|rule| rule.need).map(|need| need.droplets).max();
        let for_busiest = self.busiest().map(|busiest| busiest.droplets_needed(current));
        let for_visitors = highest([Basis::Harm, Basis::Limit], |it| self.keep(it, rules, current));
        let needed = by_load.max(for_busiest).max(for_visitors.map(|hold| hold.droplets));
        (needed.unwrap_or(0).max(self.min_droplets).max(1) < current).then_some(index)
    }

    /// Returns the droplets that one of the [`HOLDS`] keeps.
    fn keep(&self, basis: Basis, rules: &[Rule], current: usize) -> Option<usize> {
        match basis {
            Basis::Harm => {
                self.visitors.harm.as_ref()?.hold_ends_at?;
                match self.visitors.errors_after_scale_up {
                    Some(errors_after_scale_up) if errors_after_scale_up.has_traffic_fallen => {
                        Some(errors_after_scale_up.from)
                    }
                    _ => Some(current),
                }
            }
            Basis::ErroredBalancer => self.errored_balancer.as_ref().map(|_| current),
            Basis::Outage => self.outage.map(|_| current),
            Basis::Limit => Some(self.binding_limit()?.droplets_to_keep(current)),
            Basis::Spread => {
                let busiest = self.busiest()?;
                let planned = need_of(rules, busiest.metric).map(|need| need.ceiling());
                Some(busiest.droplets_to_keep(current, planned))
            }
            Basis::Noise => {
                let needs = rules.iter().filter_map(|rule| rule.need);
                needs
                    .filter_map(|it| Some(self.steady.get(&it.metric)?.droplets_to_keep(&it)))
                    .max()
            }
            Basis::SmallSteps => self.visitors.fewest_after_removal,
            _ => None,
        }
    }
}

/// Returns the basis with the highest count, and the first one in a tie.
fn highest<const N: usize>(
    bases: [Basis; N],
    count: impl Fn(Basis) -> Option<usize>,
) -> Option<Adjustment> {
    let all =
        bases.into_iter().filter_map(|it| Some(Adjustment { droplets: count(it)?, basis: it }));
    all.rev().max_by_key(|adjustment| adjustment.droplets)
}

fn need_of(rules: &[Rule], metric: Metric) -> Option<Need> {
    rules.iter().find(|rule| rule.metric == metric)?.need
}

/// Returns the droplets that the newest samples need, before the patience of scaling down.
pub(super) fn needed_now(rules: &[Rule], current: usize) -> Option<usize> {
    let voters = rules.iter().filter(|rule| {
        rule.need.is_some()
            || rule.vote == Vote::Up
            || (rule.down.is_some() && rule.vote != Vote::Ignored)
    });
    voters.map(|rule| asked_by(rule, current)).max()
}

fn asked_by(rule: &Rule, current: usize) -> usize {
    match (rule.need, rule.vote) {
        (Some(need), _) => need.droplets,
        (None, Vote::Up) => current + 1,
        (None, Vote::Down) => current.saturating_sub(1).max(1),
        (None, _) => current,
    }
}

/// Returns what a rule would ask for if all droplets had this value. Within the target, that is no
/// addition, although scaling the rounded count of the rule could suggest one.
fn asked_by_others(rule: &Rule, value: f64, current: usize) -> usize {
    match rule.need {
        Some(need) if round_up(value * need.serving / need.target) <= current => current,
        Some(need) => round_up(need.droplets as f64 * (value / need.value).min(1.0)),
        None if rule.up.is_some_and(|up| value > up) => current + 1,
        None => current,
    }
}

/// Returns true if the present load fits, and only the usual growth asks for more.
fn is_for_forecast(need: &Need, current: usize) -> bool {
    need.forecast.is_some_and(|forecast| forecast.is_usual) && need.plain_count() <= current
}
