//! Corrects the number of droplets that targets or thresholds ask for. The minimum, the schedule
//! and the fast path come after this, so nothing here holds them back.

use super::metric_trial::MetricTrial;
use super::spread::Spread;
use super::{Diagnosis, TrialStep, is_of_processors};
use crate::model::policy::stepwise::NO_SAY;
use crate::model::policy::target::round_up;
use crate::model::policy::{Need, Rule, Vote};

/// The busiest droplet gets at most this many clones beyond what the mean needs.
const MAX_EXTRA_DROPLETS: usize = 2;

/// The evidence that has changed the count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Basis {
    Harm,
    Spread,
    Noise,
    Outage,
    /// An index into the trials of metrics.
    Trial(usize),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Adjustment {
    pub droplets: usize,
    pub basis: Basis,
}

impl Diagnosis {
    /// Lets a metric with a trial keep its clone until that is judged, and then ask for none.
    pub fn hold_for_trials(&self, needs: &mut [Need], current: usize) {
        for need in needs {
            let Some(trial) = self.metric_trials.iter().find(|it| it.metric == need.metric) else {
                continue;
            };
            let is_running = matches!(trial.step, TrialStep::Running { .. });
            need.droplets = if is_running { current } else { NO_SAY };
            need.recent = need.droplets;
        }
    }

    /// Returns the count instead of the one that the rules have `asked` for.
    pub fn adjust(&self, asked: usize, rules: &[Rule], current: usize) -> usize {
        let Some(Adjustment { droplets, basis }) = self.adjustment(rules, current) else {
            return asked;
        };
        let is_floor = asked <= current && droplets <= current;
        if is_floor && !matches!(basis, Basis::Trial(_)) { droplets.max(asked) } else { droplets }
    }

    /// Returns how the diagnosis differs from what the newest samples ask for.
    pub(super) fn adjustment(&self, rules: &[Rule], current: usize) -> Option<Adjustment> {
        let needed = needed_now(rules, current)?;
        let limited = self.limit_addition(rules, current).filter(|limit| limit.droplets < needed);
        let allowed = limited.map_or(needed, |limit| limit.droplets);

        if let Some(droplets) = self.relieve_busiest(rules, current)
            && droplets > allowed
        {
            return Some(Adjustment { droplets, basis: Basis::Spread });
        }
        if allowed <= current
            && let Some(index) = self.trial_to_end(rules, current)
        {
            return Some(Adjustment { droplets: current - 1, basis: Basis::Trial(index) });
        }
        if needed >= current || needed == NO_SAY {
            return limited;
        }
        self.limit_removal(rules, current).filter(|it| it.droplets > needed.max(self.min_droplets))
    }

    /// Returns the most droplets that any rule can use, if one of them asks for more.
    fn limit_addition(&self, rules: &[Rule], current: usize) -> Option<Adjustment> {
        let mut droplets = current;
        let mut basis = None;
        for rule in rules.iter().filter(|rule| rule.vote == Vote::Up) {
            let limit = self.limit_rule(rule, current);
            droplets = droplets.max(limit.map_or(asked_by(rule, current), |it| it.droplets));
            basis = basis.or(limit.map(|limit| limit.basis));
        }
        Some(Adjustment { droplets, basis: basis? })
    }

    fn limit_rule(&self, rule: &Rule, current: usize) -> Option<Adjustment> {
        let hold = |basis| Some(Adjustment { droplets: current, basis });
        if self.steady.get(&rule.metric).is_some_and(|steady| steady.explains(rule, current)) {
            return hold(Basis::Noise);
        }
        if !is_of_processors(rule.metric)
            || rule.need.is_some_and(|need| is_for_forecast(&need, current))
        {
            return None;
        }

        match &self.spread {
            // A single idle droplet may be broken, so a second one has to confirm it.
            Spread::Uneven(uneven) if uneven.idle.len() >= 2 => hold(Basis::Spread),
            Spread::Busiest(busiest)
                if busiest.is_beyond_help() && busiest.metric == rule.metric =>
            {
                let droplets = asked_by_others(rule, busiest.others_value, current);
                Some(Adjustment { droplets, basis: Basis::Spread })
            }
            _ => None,
        }
    }

    /// Only targets get more clones, because thresholds keep the rule of `scale.go`.
    fn relieve_busiest(&self, rules: &[Rule], current: usize) -> Option<usize> {
        let busiest = self.busiest()?;
        let need = rules.iter().find(|rule| rule.metric == busiest.metric)?.need?;
        busiest.droplets_for_relief(current, need.droplets + MAX_EXTRA_DROPLETS)
    }

    /// Returns the trial whose clone did not help, unless the load needs that clone by now.
    fn trial_to_end(&self, rules: &[Rule], current: usize) -> Option<usize> {
        let has_failed = |trial: &MetricTrial| matches!(trial.step, TrialStep::Failed { .. });
        let index = self.metric_trials.iter().position(has_failed)?;

        let others = rules.iter().filter(|rule| rule.metric != self.metric_trials[index].metric);
        let by_load = others.filter_map(|rule| rule.need).map(|need| need.droplets).max();
        let for_busiest = self.busiest().map(|busiest| busiest.droplets_needed(current));
        let needed = by_load.max(for_busiest).unwrap_or(0).max(self.min_droplets).max(1);
        (needed < current).then_some(index)
    }

    /// Returns the most droplets that any evidence keeps.
    fn limit_removal(&self, rules: &[Rule], current: usize) -> Option<Adjustment> {
        let mut floors = Vec::new();
        for need in rules.iter().filter_map(|rule| rule.need) {
            if let Some(steady) = self.steady.get(&need.metric) {
                floors.push((steady.droplets_to_keep(&need), Basis::Noise));
            }
        }
        if let Some(busiest) = self.busiest() {
            let need =
                rules.iter().find(|rule| rule.metric == busiest.metric).and_then(|it| it.need);
            let planned = need.map(|need| need.ceiling());
            floors.push((busiest.droplets_to_keep(current, planned), Basis::Spread));
        }
        if self.outage.is_some() {
            floors.push((current, Basis::Outage));
        }
        if let Some(harm) = &self.harm {
            floors.push((harm.needed, Basis::Harm));
        }

        // Of equal floors, the last one is named.
        let floors = floors.into_iter();
        let floors =
            floors.map(|(count, basis)| Adjustment { droplets: count.min(current), basis });
        floors.max_by_key(|floor| floor.droplets)
    }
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

/// Returns what a rule would ask for if all droplets had this value.
fn asked_by_others(rule: &Rule, value: f64, current: usize) -> usize {
    match rule.need {
        Some(need) => round_up(need.droplets as f64 * (value / need.value).min(1.0)),
        None if rule.up.is_some_and(|up| value > up) => current + 1,
        None => current,
    }
}

/// Returns true if the present load fits, and only the usual growth asks for more.
fn is_for_forecast(need: &Need, current: usize) -> bool {
    need.forecast.is_some_and(|forecast| forecast.is_usual) && need.plain_count() <= current
}
