//! The sentence of a decision, for the screen, `status`, the log and notifications. It starts with
//! the change and its cause, and fits one line: `8 → 7: requests fell to 144/s, CPU 25%`.

use std::fmt;

use unicode_width::UnicodeWidthStr;

use crate::model::cluster::{
    Advice, Member, Metric, Observation, PROTECT_TAG, Role, ScalingReason, ToAdvice, advise,
    elapsed, format_duration, format_time_left, short_list,
};
use crate::model::policy::refusal::titles;
use crate::model::policy::{Decision, Reason, Refusal, ScalingAction, Vote};
use crate::util::text::{fit, fit_name};

/// The width left for the cause in a line of 80 columns, after `1000 → 1000: `.
const CAUSE_WIDTH: usize = 67;

pub(crate) const NAME_WIDTH: usize = 24;

/// What a decision changes and why, in words and for its scaling record.
#[derive(Debug, Clone, PartialEq)]
pub struct Explanation {
    /// The serving droplets before and after. They are equal if they would not show the change.
    pub(crate) counts: [usize; 2],
    pub(crate) cause: Advice,
    /// What the rule has chosen for the scaling record.
    pub(crate) scaling_reason: ScalingReason,
    /// The droplets that stay because of the diagnosis, although the rule asks for a change.
    pub(crate) keeps: Option<usize>,
}

impl ToAdvice for Explanation {
    fn to_advice(&self) -> Advice {
        match self.counts {
            [from, to] if from == to => self.cause.clone(),
            [from, to] => advise!("{from} → {to}: {}", self.cause),
        }
    }
}

/// Returns the first text that fits, or else the start of the last one.
pub(crate) fn first_fitting<const N: usize>(texts: [String; N]) -> String {
    let mut chosen = String::new();
    for text in texts {
        chosen = text;
        if chosen.width() <= CAUSE_WIDTH {
            break;
        }
    }
    fit(&chosen, CAUSE_WIDTH)
}

/// Lists the first text, and those of the others that still fit.
fn list_fitting(mut texts: impl Iterator<Item = String>) -> String {
    let mut list = texts.next().unwrap_or_default();
    for text in texts {
        list = first_fitting([format!("{list}, {text}"), list]);
    }
    list
}

fn is_dead_clone(member: &Member) -> bool {
    member.role == Role::Clone
        && member.is_in_rotation()
        && member.fails_check()
        && !member.droplet.has_tag(PROTECT_TAG)
}

impl Decision {
    /// Explains why `wanted` is what it is, with the values behind it.
    pub fn why(&self) -> String {
        self.why_with(Metric::format)
    }

    /// Like [`Self::why`], with another format for values.
    pub(crate) fn why_with(&self, format: impl Fn(Metric, f64) -> String) -> String {
        self.cause(None, &format).plain()
    }

    /// Explains the decision. With an observation, the cause can also be a change of the traffic,
    /// or a droplet that has stopped serving.
    pub(crate) fn explain(&self, observation: Option<&Observation>) -> Explanation {
        let cause = match observation.and_then(|it| self.loss_to_make_up_for(it)) {
            Some(loss) => self.explain_loss(loss).into(),
            None => self.cause(observation, &Metric::format),
        };
        Explanation {
            counts: self.serving_counts(observation),
            cause,
            scaling_reason: self.scaling_reason(observation),
            keeps: None,
        }
    }

    fn serving_counts(&self, observation: Option<&Observation>) -> [usize; 2] {
        // A canary and the droplet that it replaces both serve, but count as one in `current`.
        let mut after = self.desired + self.serving.saturating_sub(self.current);
        if self.action == ScalingAction::Down
            && self.target().is_none()
            && let Some(observation) = observation
        {
            // Unhealthy clones leave first, and each of them spares one that serves.
            after += observation.members.iter().filter(|it| is_dead_clone(it)).count();
        }
        let is_visible = match self.action {
            ScalingAction::Up => after > self.serving,
            ScalingAction::Down => after < self.serving,
            ScalingAction::NoChange => false,
        };
        [self.serving, if is_visible { after } else { self.serving }]
    }

    /// Returns the numbers of droplets before and after, including those that do not serve.
    pub(crate) fn total_counts(&self, observation: &Observation) -> [usize; 2] {
        let leaving = observation.members.iter().filter(|member| member.is_draining()).count();
        let from = self.count.saturating_sub(leaving);
        if self.action == ScalingAction::Up {
            [from, from + self.change()]
        } else {
            [from, from.saturating_sub(self.change())]
        }
    }

    fn cause(
        &self,
        observation: Option<&Observation>,
        format: &dyn Fn(Metric, f64) -> String,
    ) -> Advice {
        let words = match &self.reason {
            Reason::Busy { metrics } => {
                let busy = self.rules.iter().filter(|rule| metrics.contains(&rule.metric));
                list_fitting(busy.map(|rule| rule.explain_busy(format)))
            }
            Reason::Calm => {
                let calm = self.rules.iter().filter(|rule| rule.vote == Vote::Down);
                list_fitting(calm.map(|rule| rule.explain_calm(format)))
            }
            Reason::Between => "all metrics are between their thresholds".to_owned(),
            Reason::NotAllCalm { others, .. } => {
                let not_calm = self.rules.iter().filter(|rule| others.contains(&rule.metric));
                list_fitting(not_calm.map(|rule| rule.explain_not_calm(format)))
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
            Reason::FailsHook { names, .. } => match &names[..] {
                [name] => format!("{} keeps failing `clone.check`", fit_name(name, NAME_WIDTH)),
                all => format!("{} unchecked clones keep failing `clone.check`", all.len()),
            },
            Reason::HarmfulDroplet { name, .. } => {
                format!("requests fail with {} beyond the maximum", fit_name(name, NAME_WIDTH))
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
            // The text is not cut, because its advice is worth a second line.
            Reason::NoLoadBalancer { problem } => return problem.to_advice(),
        };
        words.into()
    }

    /// Names the droplets that an addition makes up for, and what their loss has done.
    fn explain_loss(&self, scaling_reason: ScalingReason) -> String {
        let lost = scaling_reason.describe();
        let effect = match self.reason {
            Reason::Target { need } => need.measured(self),
            Reason::BelowMinimum { min } => format!("and the minimum is {min}"),
            _ => return lost,
        };
        first_fitting([format!("{lost}, {effect}"), lost])
    }

    /// Describes the decision like `Display` does, with the cause that the observation shows.
    pub fn describe(&self, observation: &Observation) -> Advice {
        self.sentence(&self.explain(Some(observation)))
    }

    pub(crate) fn sentence(&self, explanation: &Explanation) -> Advice {
        if let Some(droplets) = explanation.keeps {
            return advise!("Keeping {droplets}: {}", explanation.cause);
        }
        let [from, to] = explanation.counts;
        match self.explain_refusals() {
            // What prevents the action comes first, because narrow screens cut off the end.
            Some(refusals) => {
                advise!("{} (would {}: {})", refusals, self.wanted.to_string(), explanation.cause)
            }
            None if from == to => {
                advise!("{}: {}", self.action.to_string(), explanation.cause)
            }
            None => explanation.to_advice(),
        }
    }

    /// Says what prevents the wanted action, if anything does.
    pub(crate) fn explain_refusals(&self) -> Option<Advice> {
        if self.action == self.wanted {
            return None;
        }

        let explain = |refusal: &Refusal| match refusal {
            Refusal::MassFailure(_) if self.is_held_by_health_check() => {
                advise!("{}; a new clone has failed it too, and the load is low", refusal)
            }
            _ => refusal.to_advice(),
        };
        let refusals = Advice::join(self.blocked_by.iter().map(explain), "; ");
        Some(advise!("{}: {}", self.action.to_string(), refusals))
    }
}

fn explain_missing_data(metrics: &[Metric], droplets: &[String]) -> String {
    let metrics = titles(metrics);
    let names = short_list(droplets, |name| fit_name(name, NAME_WIDTH));
    if droplets.is_empty() {
        return first_fitting([format!("no data for {metrics}")]);
    }
    first_fitting([
        format!("no data for {metrics} from {names}"),
        format!("no data from {names}"),
        format!("no data from {} droplets", droplets.len()),
    ])
}

impl ToAdvice for Decision {
    fn to_advice(&self) -> Advice {
        self.sentence(&self.explain(None))
    }
}

/// Writes the decision as a sentence. Its commands have no flags, so outputs use `ToAdvice` instead.
impl fmt::Display for Decision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_advice().plain())
    }
}
