//! What a diagnosis means for one decision: which evidence has set the count, and what else a person
//! should know. These are facts, whose words are in `findings::load`.

use super::adjust::{Adjustment, Basis, needed_now};
use super::spread::{Burden, Busiest, Spread};
use super::visitors::{Limit, VisitorTrial};
use super::{LoadDiagnosis, LoadSource, TrialStep};
use crate::model::cluster::{DropletId, Metric, Reservation};
use crate::model::policy::rule::forecast::planned_limit;
use crate::model::policy::{
    Decision, ForecastMode, Hold, HoldCause, HoldEnd, Policy, Reason, ScalingAction,
};

/// One result of the diagnosis that is worth telling.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Concern {
    pub basis: Basis,
    pub topic: Topic,
    pub cause: LoadSource,
    pub droplet: Option<DropletId>,
    /// Whether the concern harms visitors or costs money.
    pub needs_attention: bool,
}

/// What a concern is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Topic {
    Load,
    /// A clone that was only tried.
    Trial,
    /// The load at which the application is full.
    Limit,
}

/// Droplets that the diagnosis wants beyond what the metrics ask for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Floor {
    pub droplets: usize,
    /// The evidence that needs the droplets, or `None` if the tag of a command keeps them.
    pub basis: Option<Basis>,
}

impl LoadDiagnosis {
    /// Returns the concern that decides the count, and then the others, the worst first.
    pub fn concerns(&self, decision: &Decision) -> Vec<Concern> {
        let mut bases = Vec::new();
        if let Some(trial) = &self.health_trial
            && (decision.is_held_by_health_check()
                || matches!(trial.step, TrialStep::Failed { .. }))
        {
            bases.push(Basis::HealthTrial);
        }

        let deciding = self.deciding(decision).map(|adjustment| adjustment.basis);
        // The reason of such an addition says all that there is to say.
        let is_only_reason = matches!(deciding, Some(Basis::Overload | Basis::VisitorTrial))
            && decision.wanted == ScalingAction::Up;
        if !is_only_reason {
            bases.extend(deciding);
        }

        let others = self.notable_bases(decision).into_iter();
        bases.extend(others.filter(|basis| Some(*basis) != deciding));
        bases.into_iter().filter_map(|basis| self.concern(basis, decision)).collect()
    }

    /// Returns the evidence that matters even if it does not decide the count.
    fn notable_bases(&self, decision: &Decision) -> Vec<Basis> {
        let mut bases = Vec::new();
        if self.is_stall() {
            bases.push(Basis::Harm);
        }
        bases.extend((0..self.metric_trials.len()).map(Basis::Trial));
        if self.is_spread_notable() {
            bases.push(Basis::Spread);
        }
        if self.has_bottleneck() {
            bases.push(Basis::Bottleneck);
        } else if matches!(self.visitors.trial, Some(VisitorTrial::Halted { .. })) {
            bases.push(Basis::VisitorTrial);
        }
        if self.binding_limit().is_some_and(|limit| !self.is_permanent(limit, decision)) {
            bases.push(Basis::Limit);
        }
        bases
    }

    fn concern(&self, basis: Basis, decision: &Decision) -> Option<Concern> {
        let note =
            |topic, cause| Concern { basis, topic, cause, droplet: None, needs_attention: false };
        let warning = |topic, cause| Concern { needs_attention: true, ..note(topic, cause) };

        Some(match basis {
            Basis::Harm if self.is_stall() => warning(Topic::Load, LoadSource::Shared),
            Basis::Harm => note(Topic::Load, LoadSource::Unknown),
            Basis::Overload => note(Topic::Load, LoadSource::Traffic),
            Basis::Outage => note(Topic::Load, LoadSource::Shared),
            Basis::Limit => note(Topic::Limit, LoadSource::Traffic),
            Basis::Bottleneck | Basis::HealthTrial => warning(Topic::Trial, LoadSource::Shared),
            Basis::VisitorTrial => match self.visitors.trial? {
                VisitorTrial::Halted { .. } => Concern {
                    needs_attention: self.visitors.harm.as_ref()?.is_serious(),
                    ..note(Topic::Trial, LoadSource::Shared)
                },
                _ => note(Topic::Trial, LoadSource::Unknown),
            },
            Basis::Trial(index) => match self.metric_trials.get(index)?.step {
                TrialStep::Running { .. } => note(Topic::Trial, LoadSource::Unknown),
                _ => warning(Topic::Trial, LoadSource::Shared),
            },
            Basis::OnlyDroplet => Concern {
                droplet: Some(self.only_droplet.as_ref()?.id),
                ..note(Topic::Load, LoadSource::OneDroplet)
            },
            Basis::Spread => match &self.spread {
                Spread::Even => return None,
                Spread::Uneven(_) => warning(Topic::Load, LoadSource::UnevenWork),
                Spread::Busiest(busiest) => Concern {
                    droplet: Some(busiest.id),
                    needs_attention: busiest.needs_attention(decision),
                    ..note(Topic::Load, LoadSource::OneDroplet)
                },
            },
            Basis::Noise | Basis::SmallSteps | Basis::ErroredBalancer => return None,
        })
    }

    pub fn cause(&self, decision: &Decision) -> LoadSource {
        match self.concerns(decision).iter().find(|concern| concern.topic != Topic::Limit) {
            Some(concern) => concern.cause,
            None if self.is_measured => LoadSource::Traffic,
            None => LoadSource::Unknown,
        }
    }

    /// Returns true while a trial decides the count, so that it is open whether more clones help.
    pub fn is_trying(&self, decision: &Decision) -> bool {
        let concerns = self.concerns(decision);
        concerns.first().is_some_and(|first| first.topic == Topic::Trial && !first.needs_attention)
    }

    pub fn floor(&self, decision: &Decision) -> Option<Floor> {
        if self.deciding_hold(decision).is_some() {
            let droplets = decision.current;
            return Some(Floor { droplets, basis: None });
        }

        let Adjustment { droplets, basis } = self.adjustment(&decision.rules, decision.current)?;
        if droplets <= needed_now(&decision.rules, decision.current)? {
            return None;
        }
        Some(Floor { droplets, basis: Some(basis) })
    }

    /// Returns what keeps all droplets, however low the load gets.
    pub fn hold(&self) -> Option<Hold> {
        if self.errored_balancer.is_some() {
            return Some(Hold::new(HoldCause::ErroredBalancer, HoldEnd::Open));
        }
        if self.reservation.is_some() {
            return Some(Hold::new(HoldCause::Command, HoldEnd::Open));
        }
        if let Some(harm) = &self.visitors.harm
            && let Some(end) = harm.hold_ends_at
        {
            if harm.has_ended {
                return Some(Hold::new(HoldCause::RecentTrouble, HoldEnd::Open));
            }
            return Some(Hold::new(HoldCause::Trouble, HoldEnd::Latest(end)));
        }
        Some(Hold::new(HoldCause::Outage, HoldEnd::Latest(self.outage?.hold_ends_at)))
    }

    /// Returns the hold of a series if it keeps droplets that the load does not need.
    pub fn deciding_hold(&self, decision: &Decision) -> Option<&Reservation> {
        let needed = needed_now(&decision.rules, decision.current)?.max(self.min_droplets);
        let is_kept = decision.wanted == ScalingAction::NoChange
            && decision.reason.can_be_low_load()
            && needed < decision.current;
        if is_kept { self.reservation.as_ref() } else { None }
    }

    /// Returns the adjustment that is the reason for a decision. One that has only made a change
    /// smaller is not.
    pub fn deciding(&self, decision: &Decision) -> Option<Adjustment> {
        let current = decision.current;
        let adjustment = self.adjustment(&decision.rules, current)?;
        let can_be_reason = match decision.reason {
            Reason::Target { .. } | Reason::Busy { .. } | Reason::Calm => true,
            // In an overload, so many droplets can fail their check that fewer than `min` serve.
            Reason::BelowMinimum { min } => {
                self.visitors.show_overload() && adjustment.droplets > min
            }
            _ => false,
        };
        if !can_be_reason {
            return None;
        }
        let is_reason = match decision.wanted {
            ScalingAction::NoChange => adjustment.droplets == current,
            ScalingAction::Up => {
                let is_for_visitors =
                    matches!(adjustment.basis, Basis::Overload | Basis::VisitorTrial);
                is_for_visitors
                    || needed_now(&decision.rules, current)
                        .is_none_or(|needed| adjustment.droplets > needed)
            }
            ScalingAction::Down => matches!(adjustment.basis, Basis::Trial(_) | Basis::Bottleneck),
        };
        is_reason.then_some(adjustment)
    }

    /// Returns false for a small difference between droplets, or a brief job such as a backup.
    fn is_spread_notable(&self) -> bool {
        self.busiest().is_none_or(|busiest| match busiest.burden {
            Burden::Extra => busiest.is_notable(),
            Burden::Own { .. } => busiest.is_lasting,
        })
    }

    /// Returns how many droplets are only there for a limit.
    pub fn droplets_kept_by(&self, limit: &Limit, decision: &Decision) -> usize {
        let current = decision.current;
        let needed = needed_now(&decision.rules, current).unwrap_or(current).max(self.min_droplets);
        limit.droplets_to_keep(current).min(current).saturating_sub(needed)
    }

    /// Returns true if a target for requests stays below a limit, which is then no news.
    fn is_permanent(&self, limit: &Limit, decision: &Decision) -> bool {
        let requests = decision.rules.iter().find(|rule| rule.metric == Metric::Requests);
        let target = requests.and_then(|rule| rule.target);
        target.is_some_and(|target| target * self.requests_allowance < limit.learned.load)
    }
}

impl Busiest {
    /// Returns true if the base droplet seems to get requests that bypass the load balancer.
    pub fn may_bypass_balancer(&self) -> bool {
        self.burden == (Burden::Own { are_others_idle: true }) && self.is_base() && self.is_lasting
    }

    /// Returns how many current or planned droplets only the busiest droplet needs.
    pub fn extra_droplets(&self, decision: &Decision) -> usize {
        let needed = needed_now(&decision.rules, decision.current).unwrap_or(decision.current);
        let planned = decision.current.max(decision.desired);
        self.droplets_needed(planned).saturating_sub(needed.max(1))
    }

    fn needs_attention(&self, decision: &Decision) -> bool {
        match self.burden {
            Burden::Own { .. } => self.may_bypass_balancer(),
            Burden::Extra => self.is_notable() && self.extra_droplets(decision) > 0,
        }
    }
}

/// Returns by which factor a policy lets known traffic exceed a target for requests.
pub(super) fn requests_allowance(policy: &Policy) -> f64 {
    if policy.forecast == ForecastMode::Full { planned_limit(Metric::Requests, 1.0) } else { 1.0 }
}
