//! If autoscaling may and could add a droplet, it does. A source that fails changes nothing.

use std::ops::Range;

use dropscale::simulator::RequestKind;

use super::Checker;
use crate::random::faults::fault::{Fault, REQUESTS};
use crate::random::faults::outcome::{Outcome, Tick, clock_time};
use crate::random::faults::plan::{MINUTE_S, Rule};
use crate::support::promises;

/// How long a cluster may be too small without growing. Without a fault, it takes seven minutes.
const PATIENCE_S: u64 = 15 * MINUTE_S;

/// A creation that hangs must first become overdue.
const OVERDUE_S: u64 = 5 * MINUTE_S;

/// The longest backoff, which may have started just before the fault ended.
const BACKOFF_S: u64 = 15 * MINUTE_S;

/// One sample, and an attempt to delete that already has the lock.
const TOLERATED_DELAY_S: u64 = 4 * MINUTE_S;

/// How long the samples from before a fault can still justify a change.
const CURRENT_SAMPLES_S: u64 = 6 * MINUTE_S;

/// After this time, the targets decide without a source that has no samples.
const UNKNOWN_SOURCE_HOLD_S: u64 = 30 * MINUTE_S;

const MOST_EXTRA_CREATIONS: usize = 2;

impl Checker<'_> {
    /// Returns true if the fault leaves everything that an addition needs.
    fn could_add(&self) -> bool {
        let fault = self.plan.fault;
        if fault.only_stops_removals() {
            return true;
        }

        match fault {
            Fault::None | Fault::OneCreationHangs => true,
            Fault::MissingScope("monitoring:read") => self.plan.rule == Rule::Backlog,
            Fault::MissingScope(scope) => ["tag:delete", "account:read"].contains(&scope),
            _ => match fault.kind() {
                Some(kind @ (RequestKind::DropletMetric(_) | RequestKind::BalancerMetric(_))) => {
                    self.plan.targets() != [kind]
                }
                Some(
                    RequestKind::StartAction
                    | RequestKind::ReadActions
                    | RequestKind::DeleteTag
                    | RequestKind::Untag
                    | RequestKind::ReadAccount,
                ) => true,
                _ => false,
            },
        }
    }

    /// Returns the times in which the cluster is too small, has room, and does not grow.
    pub(super) fn stalls(&self) -> Vec<Range<u64>> {
        let mut stalls = Vec::new();
        let mut since_s = None;
        for pair in self.outcome.ticks.windows(2) {
            let tick = &pair[1];
            let is_stalled = self.plan.is_too_few(tick.serving, tick.second)
                && tick.droplets < self.plan.max
                && tick.serving <= pair[0].serving;
            if is_stalled {
                since_s = since_s.or(Some(tick.second));
            } else if let Some(start_s) = since_s.take() {
                stalls.push(start_s..tick.second);
            }
        }
        if let Some(start_s) = since_s {
            stalls.push(start_s..self.plan.end_s());
        }
        stalls
    }

    pub(super) fn check_growth(&self) -> Option<String> {
        let plan = self.plan;
        let mut patience_s = PATIENCE_S + plan.delay_s() + plan.creation_s;
        if plan.fault.is_of_creation() {
            patience_s += OVERDUE_S;
        }

        let possible_from_s = match (self.could_add(), plan.is_brief()) {
            (true, _) => 0,
            (false, true) => plan.until_s,
            (false, false) => plan.until_s + BACKOFF_S,
        };
        let is_too_long =
            |stall: &Range<u64>| stall.end > stall.start.max(possible_from_s) + patience_s;
        let stall = self.stalls().into_iter().find(is_too_long)?;
        Some(format!("no growth from {} to {}", clock_time(stall.start), clock_time(stall.end)))
    }

    pub(super) fn check_removals_delay_nothing(&self) -> Option<String> {
        let plan = self.plan;
        let rise_s = plan.rise?.at_s;
        let before = self.outcome.at(rise_s);
        let can_grow = before.droplets < plan.max && plan.is_too_few(before.serving, rise_s);
        if !plan.fault.only_stops_removals() || plan.release_at_s.is_some() || !can_grow {
            return None;
        }

        let wait_s = |outcome: &Outcome| {
            let mut pairs = outcome.ticks.windows(2).filter(|pair| pair[1].second > rise_s);
            let growth = pairs.find(|pair| pair[1].serving > pair[0].serving);
            growth.map_or(plan.end_s(), |pair| pair[1].second) - rise_s
        };
        let waited_s = wait_s(self.outcome);
        let tolerated_s = TOLERATED_DELAY_S + plan.delay_s();
        // Nothing serves within two minutes, so that the other run is not needed.
        if waited_s <= tolerated_s + 2 * MINUTE_S {
            return None;
        }

        let usual_s = wait_s(self.without_fault());
        if waited_s <= usual_s + tolerated_s {
            return None;
        }
        Some(format!("growth takes {} instead of {}", clock_time(waited_s), clock_time(usual_s)))
    }

    pub(super) fn check_source_adds_nothing(&self) -> Option<String> {
        let plan = self.plan;
        if !self.is_source_fault() || plan.release_at_s.is_some() {
            return None;
        }

        let calm_until_s = plan.rise.map_or(plan.until_s, |rise| rise.at_s.min(plan.until_s));
        let count_while_calm = |outcome: &Outcome| {
            let is_calm = |second: u64| (plan.from_s..calm_until_s).contains(&second);
            outcome.creations.iter().filter(|creation| is_calm(creation.second)).count()
        };
        let added = count_while_calm(self.outcome);
        if added > 0 && added > count_while_calm(self.without_fault()) {
            return Some(format!("{added} droplets are added although the traffic has not risen"));
        }

        // Samples of a full cluster only show that it is too small, so it can overshoot by one.
        let during_fault = self.outcome.between(plan.from_s, plan.until_s);
        let most = during_fault.map(|tick| tick.droplets).max()?;
        if most > plan.most_needed() + 1
            && most > self.most_for_full_processors()
            && most > self.without_fault().most_droplets() + 1
        {
            return Some(format!("{most} droplets, where {} suffice", plan.most_needed()));
        }
        None
    }

    /// Returns what the CPU alone asks for, if a rise fills the droplets of that time. They then count
    /// one and a half times, and only a target for requests could answer before that sample.
    fn most_for_full_processors(&self) -> usize {
        let plan = self.plan;
        if plan.targets().contains(&REQUESTS) && plan.fault.kind() != Some(REQUESTS) {
            return 0;
        }

        let mut most = 0;
        for rise in [plan.rise, plan.second_rise].into_iter().flatten() {
            let Some(tick) = self.outcome.between(rise.at_s, plan.until_s).next() else { continue };
            // An idle droplet uses 2%, and counts as full from 95%.
            if plan.rate * rise.factor >= tick.droplets as f64 * 93.0 {
                most = most.max((tick.droplets * 150).div_ceil(60));
            }
        }
        most
    }

    pub(super) fn check_source_removes_nothing(&self) -> Option<String> {
        let plan = self.plan;
        if !self.is_source_fault() || plan.release_at_s.is_some() {
            return None;
        }

        let known_from_s = (plan.from_s + CURRENT_SAMPLES_S).max(*self.outcome.encounters.first()?);
        let held_until_s = match plan.fault {
            Fault::Empty(kind) if !plan.targets().contains(&kind) => {
                plan.until_s.min(plan.from_s + UNKNOWN_SOURCE_HOLD_S)
            }
            _ => plan.until_s,
        };

        let gap_s = known_from_s..held_until_s;
        self.outcome.removals.iter().find_map(|removal| {
            let breach = promises::check_removal_has_data(removal.second, &gap_s).err()?;
            let time = clock_time(removal.second);
            Some(format!("{} is removed at {time} although {breach}", removal.name))
        })
    }

    pub(super) fn check_extra_creations(&self) -> Option<String> {
        if !self.plan.fault.is_of_creation() {
            return None;
        }

        // A release needs droplets of its own.
        let count_additions = |tick: &Tick| tick.hanging.len() - tick.hanging_successors;
        let most = self.outcome.ticks.iter().max_by_key(|tick| count_additions(tick))?;
        let is_allowed_for = |needed: usize| {
            count_additions(most) <= needed.saturating_sub(most.serving) + MOST_EXTRA_CREATIONS
        };
        if is_allowed_for(self.plan.most_needed())
            || is_allowed_for(self.without_fault().most_droplets())
        {
            return None;
        }
        Some(format!("{} creations hang beside {} droplets", most.hanging.len(), most.serving))
    }
}
