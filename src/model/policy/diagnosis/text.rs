//! The words of a diagnosis. `status`, the interface, the log and notifications all take them from
//! here. Causes are guesses, so they say "may" and come with their numbers.

use std::time::Duration;

use jiff::Timestamp;

use super::adjust::{Adjustment, Basis, needed_now};
use super::health_trial::HealthTrial;
use super::metric_trial::MetricTrial;
use super::only_droplet::OnlyDroplet;
use super::outage::{LostTraffic, Outage};
use super::spread::{Burden, Busiest, Spread, Uneven};
use super::visitor_text::compare_with_limit;
use super::visitors::VisitorTrial;
use super::{Cause, Diagnosis, TrialStep};
use crate::model::cluster::{
    DropletId, Metric, Observation, RecordedReason, Role, SeriesHold, dollars, elapsed,
    format_duration, plural, short_list,
};
use crate::model::policy::explain::NAME_WIDTH;
use crate::model::policy::{
    CauseKind, Decision, Explanation, Hold, HoldEnd, Reason, ScalingAction,
};
use crate::util::advice;
use crate::util::text::fit_name;

/// The description of one problem: its evidence, its effect and the advice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Report {
    pub cause: Cause,
    pub droplet: Option<DropletId>,
    pub topic: Topic,
    /// Whether it costs visitors or money.
    pub needs_attention: bool,
    /// The measurements, and what may have caused them.
    pub evidence: String,
    /// What autoscaling does about it, and until when.
    pub effect: String,
    pub advice: String,
}

/// What a report is about.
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
    /// In a few words.
    pub why: &'static str,
}

impl Diagnosis {
    pub fn floor(&self, decision: &Decision) -> Option<Floor> {
        if self.deciding_hold(decision).is_some() {
            let droplets = decision.current;
            return Some(Floor { droplets, why: "kept for a series" });
        }

        let Adjustment { droplets, basis } = self.adjustment(&decision.rules, decision.current)?;
        if droplets <= needed_now(&decision.rules, decision.current)? {
            return None;
        }
        let why = match basis {
            Basis::Harm => "kept during trouble",
            Basis::Overload => "a load that was fine",
            Basis::VisitorTrial => "tried for visitors",
            Basis::Limit => "the learned limit",
            Basis::SmallSteps => "one step at a time",
            Basis::ErroredBalancer => "load balancer error",
            Basis::Outage => "may be an outage",
            Basis::Spread => "the busiest droplet",
            Basis::Noise => "room for noise",
            Basis::OnlyDroplet | Basis::Trial(_) | Basis::Bottleneck => return None,
        };
        Some(Floor { droplets, why })
    }

    /// Returns what keeps all droplets, however low the load gets.
    pub fn hold(&self) -> Option<Hold> {
        if self.errored_balancer.is_some() {
            return Some(Hold::new("not while the load balancer has an error", HoldEnd::Open));
        }
        if self.series_hold.is_some() {
            return Some(Hold::new("not during a series", HoldEnd::Open));
        }
        if let Some(harm) = &self.visitors.harm
            && let Some(end) = harm.hold_ends_at
        {
            if harm.has_ended {
                return Some(Hold::new(
                    "not until visitors have stayed fine for a few samples",
                    HoldEnd::Open,
                ));
            }
            return Some(Hold::new("not while visitors suffer", HoldEnd::Latest(end)));
        }
        Some(Hold::new("not during a possible outage", HoldEnd::Latest(self.outage?.hold_ends_at)))
    }

    pub fn cause(&self, decision: &Decision) -> Cause {
        match self.reports(decision).iter().find(|report| report.topic != Topic::Limit) {
            Some(report) => report.cause,
            None if self.is_measured => Cause::Traffic,
            None => Cause::Unknown,
        }
    }

    /// Tells the trouble that decides the count, or else the worst one.
    pub fn report(&self, decision: &Decision) -> Option<Report> {
        self.reports(decision).into_iter().next()
    }

    /// Tells all problems, in that order.
    pub fn reports(&self, decision: &Decision) -> Vec<Report> {
        let mut reports = Vec::new();
        if let Some(trial) = &self.health_trial
            && (decision.is_held_by_health_check()
                || matches!(trial.step, TrialStep::Failed { .. }))
        {
            reports.push(self.report_health_trial(trial));
        }

        let deciding = self.deciding(decision).map(|adjustment| adjustment.basis);
        let mut others = Vec::new();
        if self.is_stall() {
            others.push(Basis::Harm);
        }
        others.extend((0..self.metric_trials.len()).map(Basis::Trial));
        if self.is_spread_notable() {
            others.push(Basis::Spread);
        }
        if self.has_bottleneck() {
            others.push(Basis::Bottleneck);
        } else if matches!(self.visitors.trial, Some(VisitorTrial::Useless { .. })) {
            others.push(Basis::VisitorTrial);
        }
        if self.binding_limit().is_some_and(|limit| !self.is_permanent(limit, decision)) {
            others.push(Basis::Limit);
        }
        others.retain(|basis| Some(*basis) != deciding);

        // The reason of such an addition says all that there is to say.
        let is_only_reason = |basis: &Basis| {
            matches!(basis, Basis::Overload | Basis::VisitorTrial)
                && decision.wanted == ScalingAction::Up
        };
        let bases = deciding.filter(|basis| !is_only_reason(basis)).into_iter().chain(others);
        reports.extend(bases.filter_map(|basis| self.report_of(basis, decision)));
        reports
    }

    /// Explains a decision. If the diagnosis has changed the count, it is the cause.
    pub fn explain(&self, decision: &Decision, observation: Option<&Observation>) -> Explanation {
        let mut explanation = decision.explain(observation);
        if let Some(trial) = &self.health_trial {
            trial.explain(decision, &mut explanation);
        }
        let Some(Adjustment { basis, .. }) = self.deciding(decision) else {
            if let Some(hold) = self.deciding_hold(decision) {
                explanation.cause = hold.describe(self.at);
                explanation.keeps = Some(decision.current);
            } else if let Some(cause) = self.describe_probe(decision) {
                explanation.cause = cause;
                explanation.recorded = RecordedReason::probe();
            }
            return explanation;
        };

        explanation.cause = self.describe_cause(basis, decision);
        match decision.wanted {
            ScalingAction::NoChange => explanation.keeps = Some(decision.current),
            ScalingAction::Up => explanation.recorded = self.recorded_addition(basis),
            ScalingAction::Down if basis == Basis::Bottleneck => {
                explanation.recorded = RecordedReason::addition_taken_back();
            }
            ScalingAction::Down => explanation.recorded = RecordedReason::did_not_help(),
        }
        explanation
    }

    fn describe_cause(&self, basis: Basis, decision: &Decision) -> String {
        // The reason for a change has to fit one line.
        if basis == Basis::Spread
            && decision.wanted == ScalingAction::Up
            && let Some(busiest) = self.busiest()
        {
            return compare(busiest);
        }
        if basis == Basis::Limit
            && let Some(limit) = &self.visitors.limit
        {
            return compare_with_limit(limit, decision.current);
        }
        if basis == Basis::ErroredBalancer
            && let Some(balancer) = &self.errored_balancer
        {
            return balancer.describe_error();
        }
        if let Basis::Trial(index) = basis
            && decision.wanted == ScalingAction::Down
            && let Some(MetricTrial { metric, value, .. }) = self.metric_trials.get(index)
        {
            return format!(
                "another droplet did not help: {} {}",
                metric.title(),
                metric.format(*value)
            );
        }
        if basis == Basis::SmallSteps {
            return self.describe_small_steps();
        }
        match self.report_of(basis, decision) {
            Some(report) => report.evidence,
            None => describe_noise(decision),
        }
    }

    fn recorded_addition(&self, basis: Basis) -> RecordedReason {
        let is_taken_back = self.visitors.overload.is_some_and(|it| it.is_taken_back);
        match basis {
            Basis::Overload if is_taken_back => RecordedReason::word("removal-taken-back"),
            Basis::Overload => RecordedReason::too_many_requests(),
            Basis::VisitorTrial => RecordedReason::trial_for_visitors(),
            Basis::Limit => RecordedReason::word("learned-limit"),
            _ => RecordedReason::busiest(),
        }
    }

    /// Returns the hold of a series if it keeps droplets that the load does not need.
    fn deciding_hold(&self, decision: &Decision) -> Option<&SeriesHold> {
        let needed = needed_now(&decision.rules, decision.current)?.max(self.min_droplets);
        let is_kept = decision.wanted == ScalingAction::NoChange
            && decision.reason.can_be_low_load()
            && needed < decision.current;
        if is_kept { self.series_hold.as_ref() } else { None }
    }

    /// Returns the adjustment that is the reason for a decision. One that has only made a change
    /// smaller is not.
    fn deciding(&self, decision: &Decision) -> Option<Adjustment> {
        let current = decision.current;
        let adjustment = self.adjustment(&decision.rules, current)?;
        let can_be_reason = match decision.reason {
            Reason::Target { .. } | Reason::Busy { .. } | Reason::Calm => true,
            // Overload can make so many droplets fail their check that the minimum is missed.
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
                is_for_visitors || Some(adjustment.droplets) > needed_now(&decision.rules, current)
            }
            ScalingAction::Down => matches!(adjustment.basis, Basis::Trial(_) | Basis::Bottleneck),
        };
        is_reason.then_some(adjustment)
    }

    fn report_of(&self, basis: Basis, decision: &Decision) -> Option<Report> {
        match basis {
            Basis::Harm => Some(self.report_harm(self.visitors.harm.as_ref()?)),
            Basis::Bottleneck => self.report_bottleneck(),
            Basis::Overload => self.report_overload(),
            Basis::VisitorTrial => self.report_visitor_trial(),
            Basis::Limit => Some(self.report_limit(self.visitors.limit.as_ref()?, decision)),
            Basis::OnlyDroplet => Some(report_only_droplet(self.only_droplet.as_ref()?)),
            Basis::Outage => Some(self.report_outage(self.outage?)),
            Basis::Trial(index) => Some(self.report_metric_trial(self.metric_trials.get(index)?)),
            Basis::Noise | Basis::SmallSteps | Basis::ErroredBalancer => None,
            Basis::Spread => self.report_spread(decision),
        }
    }

    /// Describes the droplets that are busier than the others. Beside a suspect, that needs no guess.
    pub(in crate::model::policy) fn report_spread(&self, decision: &Decision) -> Option<Report> {
        let (mut report, comparison) = match &self.spread {
            Spread::Even => return None,
            Spread::Uneven(uneven) => (report_uneven(uneven), compare_groups(uneven)),
            Spread::Busiest(busiest) => (self.report_busiest(busiest, decision), compare(busiest)),
        };
        let is_explained =
            self.likely_cause.is_some_and(|it| it.mark().is_some() || it == CauseKind::UnevenWork);
        // Droplets that fail in turns differ by chance.
        let may_be_chance = self.has_harm()
            && !self.has_overloaded_droplet()
            && self.busiest().is_some_and(|it| it.burden == Burden::Extra);
        if is_explained || may_be_chance {
            report.evidence = comparison;
            report.advice.clear();
        }
        Some(report)
    }

    /// A backup that holds nothing back is not worth a word until it has lasted.
    fn is_spread_notable(&self) -> bool {
        self.busiest().is_none_or(|busiest| match busiest.burden {
            Burden::Extra => busiest.is_notable(),
            Burden::Own { .. } => busiest.is_lasting,
        })
    }

    /// Describes a suspected outage, whether or not it keeps any droplets.
    pub fn report_lost_traffic(&self, lost: &LostTraffic) -> Report {
        self.report_outage(lost.outage)
    }

    fn report_outage(&self, outage: Outage) -> Report {
        let before = Metric::Requests.format(outage.rate_before);
        let fall = if outage.is_silent {
            format!("requests fell from {before} to none, unless only the metric is missing")
        } else {
            let now = Metric::Requests.format(outage.rate);
            format!("requests fell from {before} to {now}, far below the usual")
        };
        Report {
            cause: Cause::Shared,
            droplet: None,
            topic: Topic::Load,
            needs_attention: false,
            evidence: format!("this may be an outage: {fall}"),
            effect: format!(
                "Everyone may return at once, so autoscaling removes nothing for {}.",
                self.time_until(outage.hold_ends_at)
            ),
            advice: "check that visitors can reach the load balancer".to_owned(),
        }
    }

    fn report_busiest(&self, busiest: &Busiest, decision: &Decision) -> Report {
        let metric = busiest.metric;
        let name = fit_name(&busiest.name, NAME_WIDTH);
        let usage = format!("{} {}", metric.title(), metric.format(busiest.value));
        let others = metric.format(busiest.others_value);
        let compared = |guess| format!("{name} may {guess}: it has {usage}, the others {others}");
        let find_program = "find the busy program with `dropscale top`";
        let is_kept = decision.wanted == ScalingAction::NoChange;

        let report = Report {
            cause: Cause::OneDroplet,
            droplet: Some(busiest.id),
            topic: Topic::Load,
            needs_attention: true,
            evidence: compared("be running a backup or a runaway program"),
            effect: "Clones cannot take that work, so none are added for it while it lasts."
                .to_owned(),
            advice: find_program.to_owned(),
        };
        match busiest.burden {
            Burden::Own { are_others_idle: true } if busiest.is_base() && busiest.is_lasting => {
                Report {
                    evidence: format!(
                        "your domain may still point at {name}: it is busy ({usage}) beside idle clones"
                    ),
                    advice: format!(
                        "point the domain at the load balancer ({}), and check for an old AAAA record. \
                     If that is done, {find_program}",
                        self.balancer_address
                    ),
                    ..report
                }
            }
            // A load average also counts the programs that wait for a mount or a disk.
            Burden::Own { .. } if metric == Metric::Load => Report {
                needs_attention: false,
                evidence: compared("be running a backup, or waiting for a mount"),
                ..report
            },
            Burden::Own { .. } => Report { needs_attention: false, ..report },
            // Equal machines differ a little, too, which is no reason to name one.
            Burden::Extra if !busiest.is_notable() && is_kept => Report {
                needs_attention: false,
                evidence: describe_recent_load(decision),
                effect: "Autoscaling scales down once the load has stayed low.".to_owned(),
                advice: String::new(),
                ..report
            },
            Burden::Extra if !busiest.is_notable() => Report {
                needs_attention: false,
                evidence: compare(busiest),
                effect: self.describe_cost(0),
                advice: String::new(),
                ..report
            },
            Burden::Extra => {
                let extra = extra_droplets(busiest, decision);
                Report {
                    needs_attention: extra > 0,
                    evidence: compared("have other work, or be slower"),
                    effect: self.describe_cost(extra),
                    advice: format!(
                        "{find_program}, and move it off the cluster. If there is none, {}",
                        advise_other_machine(busiest)
                    ),
                    ..report
                }
            }
        }
    }

    fn describe_cost(&self, extra: usize) -> String {
        if extra == 0 {
            return "While that lasts, no removal takes it past 90%.".to_owned();
        }
        let price = self.clone_price.map(|price| dollars(price.monthly * extra as f64));
        let price = price.map(|amount| format!(" ({amount}/mo)")).unwrap_or_default();
        format!("While that lasts, relieving it costs {}{price}.", plural(extra, "more droplet"))
    }

    fn report_metric_trial(&self, trial: &MetricTrial) -> Report {
        let measured = format!("{} {}", trial.metric.title(), trial.metric.format(trial.value));
        let (guess, advice) = match trial.metric {
            Metric::Memory => ("a program may be leaking", "find it with `dropscale top`"),
            _ => ("the cause may be elsewhere", "check what the droplets share"),
        };
        let evidence = match &trial.step {
            TrialStep::Running { name } => format!("{measured}, and {name} is on trial"),
            _ => format!("{guess}: {measured}, and another droplet did not help"),
        };

        let is_running = matches!(trial.step, TrialStep::Running { .. });
        Report {
            cause: if is_running { Cause::Unknown } else { Cause::Shared },
            droplet: None,
            topic: Topic::Trial,
            needs_attention: !is_running,
            evidence,
            effect: self.describe_step(&trial.step),
            advice: if is_running { String::new() } else { advice.to_owned() },
        }
    }

    fn report_health_trial(&self, trial: &HealthTrial) -> Report {
        let advice = if self.likely_cause.is_some_and(CauseKind::is_beyond_scaling) {
            ""
        } else {
            "correct the check or the application, or try another clone with `dropscale up`"
        };
        Report {
            cause: Cause::Shared,
            droplet: None,
            topic: Topic::Trial,
            needs_attention: true,
            evidence: "a new clone has failed the health check too, and the load is low".to_owned(),
            effect: self.describe_step(&trial.step),
            advice: advice.to_owned(),
        }
    }

    fn describe_step(&self, step: &TrialStep) -> String {
        match step {
            TrialStep::Due => "Autoscaling tries one clone.".to_owned(),
            TrialStep::Running { name } => {
                format!("{name} leaves again if its first samples show no effect.")
            }
            TrialStep::Failed { name, .. } => {
                format!("Autoscaling removes {name} again, unless the load needs it.")
            }
            TrialStep::Waiting { until } => {
                format!("Autoscaling tries another clone in {}.", self.time_until(*until))
            }
        }
    }

    /// Longer times are given in whole minutes, so that the screen rarely changes.
    pub(super) fn time_until(&self, end: Timestamp) -> String {
        let seconds = elapsed(self.at, end).as_secs().max(1);
        let rounded = if seconds < 60 { seconds } else { seconds.next_multiple_of(60) };
        format_duration(Duration::from_secs(rounded))
    }
}

impl HealthTrial {
    fn explain(&self, decision: &Decision, explanation: &mut Explanation) {
        let is_addition = decision.wanted == ScalingAction::Up;
        match &self.step {
            TrialStep::Due if is_addition && self.limits(&decision.reason, &decision.rules) => {
                "most droplets fail the health check, so one clone is tried"
                    .clone_into(&mut explanation.cause);
                explanation.recorded = RecordedReason::trial();
            }
            TrialStep::Failed { id, name } if decision.target() == Some(*id) => {
                explanation.cause =
                    format!("{} fails the health check too", fit_name(name, NAME_WIDTH));
                explanation.recorded = RecordedReason::did_not_help();
            }
            _ => {}
        }
    }
}

fn advise_other_machine(busiest: &Busiest) -> String {
    if busiest.is_base() {
        return "resize the droplet".to_owned();
    }
    if busiest.role != Role::Clone {
        return "replace the droplet".to_owned();
    }
    // The next clone gets the name of one that was removed.
    format!("run `{}`", advice::command(["replace", &busiest.id.to_string()]))
}

fn compare(busiest: &Busiest) -> String {
    let metric = busiest.metric;
    format!(
        "{} has {} {}, the others {}",
        fit_name(&busiest.name, NAME_WIDTH),
        metric.title(),
        metric.format(busiest.value),
        metric.format(busiest.others_value)
    )
}

fn report_only_droplet(droplet: &OnlyDroplet) -> Report {
    let OnlyDroplet { id, name, metric, value } = droplet;
    let name = fit_name(name, NAME_WIDTH);
    Report {
        cause: Cause::OneDroplet,
        droplet: Some(*id),
        topic: Topic::Load,
        needs_attention: false,
        evidence: format!(
            "{name} may be running a backup: it has {} {}, but visitors are fine",
            metric.title(),
            metric.format(*value)
        ),
        effect: "It gets one clone, and more only if that one is busy too.".to_owned(),
        advice: "find the busy program with `dropscale top`".to_owned(),
    }
}

fn compare_groups(uneven: &Uneven) -> String {
    let group = |names: &[String], value| {
        let verb = if names.len() == 1 { "has" } else { "have" };
        let names = short_list(names, |name| fit_name(name, NAME_WIDTH));
        format!("{names} {verb} {} {}", uneven.metric.title(), uneven.metric.format(value))
    };
    format!(
        "{}, but {}",
        group(&uneven.busy, uneven.busy_value),
        group(&uneven.idle, uneven.idle_value)
    )
}

fn report_uneven(uneven: &Uneven) -> Report {
    Report {
        cause: Cause::UnevenWork,
        droplet: None,
        topic: Topic::Load,
        needs_attention: true,
        evidence: format!(
            "connections may stay on some droplets, or bypass the load balancer: {}",
            compare_groups(uneven)
        ),
        effect: "New clones may get none of that work.".to_owned(),
        advice: "check for sticky sessions, long connections, and DNS records of single droplets"
            .to_owned(),
    }
}

/// Returns how many droplets are only there, or about to be, for the busiest one.
fn extra_droplets(busiest: &Busiest, decision: &Decision) -> usize {
    let needed = needed_now(&decision.rules, decision.current).unwrap_or(decision.current);
    let planned = decision.current.max(decision.desired);
    busiest.droplets_needed(planned).saturating_sub(needed.max(1))
}

fn quote_load(decision: &Decision) -> String {
    if matches!(decision.reason, Reason::Target { .. }) {
        decision.quote_load()
    } else {
        decision.why()
    }
}

fn describe_recent_load(decision: &Decision) -> String {
    let fewer = plural(decision.current.saturating_sub(1), "droplet");
    format!("{}, but the recent load was too high for {fewer}", quote_load(decision))
}

fn describe_noise(decision: &Decision) -> String {
    let load = quote_load(decision);
    format!("{load}, but the load is steady and only varies by chance")
}
