//! The sentence of a decision, for the screen, `status`, the log and notifications. It starts with
//! the change and its cause, and fits one line: `8 → 7: requests fell to 144/s, CPU 25%`.

use std::fmt;

use unicode_width::UnicodeWidthStr;

use super::refusal::titles;
use super::target::round_up;
use super::{Decision, Reason, Refusal, Rule, ScalingAction, Vote, stepwise};
use crate::model::cluster::{
    Absence, Health, Loss, Member, Metric, Observation, RecordedReason, Role, Stage, elapsed,
    format_duration, format_time_left, short_list,
};
use crate::util::text::{fit, fit_name};

/// What a line of 80 columns leaves after `1000 → 1000: `.
const CAUSE_WIDTH: usize = 67;

pub(super) const NAME_WIDTH: usize = 24;

/// What a decision changes and why, in words and for its scaling record.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Explanation {
    /// The numbers of droplets before and after. As in a scaling record, they include droplets that
    /// do not serve.
    counts: [usize; 2],
    pub cause: String,
    pub recorded: RecordedReason,
}

impl fmt::Display for Explanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.counts {
            [from, to] if from == to => f.write_str(&self.cause),
            [from, to] => write!(f, "{from} → {to}: {}", self.cause),
        }
    }
}

/// Returns the first text that fits, or else the start of the last one.
pub(super) fn first_fitting<const N: usize>(texts: [String; N]) -> String {
    let text = texts
        .into_iter()
        .reduce(|text, next| if text.width() <= CAUSE_WIDTH { text } else { next });
    text.map(|text| fit(&text, CAUSE_WIDTH)).unwrap_or_default()
}

impl Decision {
    /// Explains why `wanted` is what it is, with the values behind it.
    pub fn why(&self) -> String {
        self.why_with(Metric::format)
    }

    /// Like [`Self::why`], with another format for values.
    pub fn why_with(&self, format: impl Fn(Metric, f64) -> String) -> String {
        self.cause(None, &format)
    }

    /// With the observation, the cause can be a change of the traffic, or a droplet that has
    /// stopped serving.
    pub(crate) fn explain(&self, observation: Option<&Observation>) -> Explanation {
        let leaving =
            observation.map_or(0, |seen| seen.members.iter().filter(|it| it.is_draining()).count());
        let (from, change) = (self.count.saturating_sub(leaving), self.change());
        let to = if self.action == ScalingAction::Up {
            from + change
        } else {
            from.saturating_sub(change)
        };
        let (cause, recorded) = match observation.and_then(|seen| self.explain_loss(seen)) {
            Some(explained) => explained,
            None => (self.cause(observation, &Metric::format), self.logged_reason()),
        };
        Explanation { counts: [from, to], cause, recorded }
    }

    fn cause(
        &self,
        observation: Option<&Observation>,
        format: &dyn Fn(Metric, f64) -> String,
    ) -> String {
        let list = |is_named: &dyn Fn(&Rule) -> bool, explain: &dyn Fn(&Rule) -> String| {
            let texts = self.rules.iter().filter(|rule| is_named(rule)).map(explain);
            texts
                .reduce(|all, next| first_fitting([format!("{all}, {next}"), all]))
                .unwrap_or_default()
        };
        match &self.reason {
            Reason::Busy { metrics } => {
                list(&|rule| metrics.contains(&rule.metric), &|rule| rule.explain_busy(format))
            }
            Reason::Calm => {
                list(&|rule| rule.vote == Vote::Down, &|rule| rule.explain_calm(format))
            }
            Reason::Between => "all metrics are between their thresholds".to_owned(),
            Reason::NotAllCalm { others, .. } => {
                list(&|rule| others.contains(&rule.metric), &|rule| rule.explain_not_calm(format))
            }
            Reason::Target { need } => self.named_need(need).explain(self, observation),
            Reason::Forecast { forecast } => forecast
                .explain_growth()
                .unwrap_or_else(|| format!("the forecast needs {}", forecast.droplets)),
            Reason::Surge { surge } if surge.droplets > self.desired => {
                format!("{surge}, needs {} droplets", surge.droplets)
            }
            Reason::Surge { surge } => surge.to_string(),
            Reason::BelowMinimum { min } if self.desired > *min => {
                format!("the load needs more than the minimum of {min}")
            }
            Reason::BelowMinimum { min } => {
                format!("fewer droplets are serving than the minimum of {min}")
            }
            Reason::AboveMaximum { max } => {
                format!("there are more droplets than the maximum of {max}")
            }
            Reason::Unhealthy { name, failing_for, .. } => {
                format!(
                    "{} has failed its health check for {}",
                    fit_name(name, NAME_WIDTH),
                    format_duration(*failing_for)
                )
            }
            Reason::Unknown { metrics, droplets } => explain_missing_data(metrics, droplets),
            Reason::WaitingForSamples { metrics, until } => {
                let waiting = format!(
                    "waiting up to {} for new samples",
                    format_time_left(elapsed(self.at, *until))
                );
                first_fitting([format!("{waiting} of {}", titles(metrics)), waiting])
            }
            Reason::NoThresholds => "no thresholds are set".to_owned(),
            Reason::NoneServing => "no droplet is serving".to_owned(),
            // Its advice is worth a second line.
            Reason::NoLoadBalancer { problem } => problem.to_string(),
        }
    }

    /// Names the droplets that an addition makes up for, if the load would not need it otherwise.
    fn explain_loss(&self, observation: &Observation) -> Option<(String, RecordedReason)> {
        let (needed, effect, is_load_same) = match self.reason {
            Reason::Target { need } if !stepwise::applies_to(need.metric) => {
                (need.droplets, need.measured(self), need.droplets <= round_up(need.serving))
            }
            Reason::BelowMinimum { min } => (min, format!("and the minimum is {min}"), true),
            _ => return None,
        };
        // One that has been off for long does not explain a higher load.
        let is_cause = |loss: &Loss| is_load_same || *loss == Loss::Failed;
        let missing = observation
            .members
            .iter()
            .filter_map(|member| Some((member, loss(member).filter(is_cause)?)));
        let missing: Vec<(&Member, Loss)> = missing.collect();
        let (_, loss) = *missing.first()?;
        if self.wanted != ScalingAction::Up || needed > self.current + missing.len() {
            return None;
        }
        let loss =
            if missing.iter().all(|(_, other)| *other == loss) { loss } else { Loss::Various };
        let names: Vec<&str> =
            missing.iter().map(|(member, _)| member.droplet.name.as_str()).collect();
        let recorded = RecordedReason::loss(&names, loss);
        Some((first_fitting([format!("{recorded}, {effect}"), recorded.to_string()]), recorded))
    }

    /// Like its `Display`, with the cause that the observation shows.
    #[doc(hidden)]
    pub fn describe(&self, observation: &Observation) -> String {
        self.sentence(&self.explain(Some(observation)))
    }

    pub(crate) fn sentence(&self, explanation: &Explanation) -> String {
        match self.explain_refusals() {
            // What prevents the action comes first, because narrow screens cut off the end.
            Some(refusals) => format!("{refusals} (would {}: {})", self.wanted, explanation.cause),
            None if self.action == ScalingAction::NoChange => {
                format!("{}: {}", self.action, explanation.cause)
            }
            None => explanation.to_string(),
        }
    }

    /// Says what prevents the wanted action, if anything does.
    pub(crate) fn explain_refusals(&self) -> Option<String> {
        let explain = |refusal: &Refusal| match refusal {
            Refusal::MassFailure(_) if self.is_held_by_health_check() => {
                format!("{refusal}; the newest clone fails it too, and the load is low")
            }
            _ => refusal.to_string(),
        };
        let refusals: Vec<String> = self.blocked_by.iter().map(explain).collect();
        (self.action != self.wanted).then(|| format!("{}: {}", self.action, refusals.join("; ")))
    }
}

fn loss(member: &Member) -> Option<Loss> {
    match member.stage() {
        Stage::InService if member.health == Health::Unhealthy => Some(Loss::Failed),
        Stage::Off => Some(Loss::Off),
        // A release may have retired the base droplet long ago.
        Stage::Out(Absence::TakenOut) if member.role == Role::Base => None,
        stage => stage.is_detached().then_some(Loss::Detached),
    }
}

fn explain_missing_data(metrics: &[Metric], droplets: &[String]) -> String {
    let (metrics, names) =
        (titles(metrics), short_list(droplets, |name| fit_name(name, NAME_WIDTH)));
    if droplets.is_empty() {
        return first_fitting([format!("no data for {metrics}")]);
    }
    first_fitting([
        format!("no data for {metrics} from {names}"),
        format!("no data from {names}"),
        format!("no data from {} droplets", droplets.len()),
    ])
}

impl fmt::Display for Decision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.sentence(&self.explain(None)))
    }
}
