//! The sentence of a decision, for the screen, `status`, the log and notifications. Its numbers lead to its count.

use std::fmt;

use super::refusal::titles;
use super::target::{is_saturated, round_up};
use super::{Decision, Need, Reason, Rule, ScalingAction, stepwise};
use crate::model::cluster::{
    Health, Member, Metric, Observation, elapsed, format_duration, format_time_left, plural, short_list,
};

impl Need {
    /// Says what the metric asks for.
    fn explain(&self, decision: &Decision) -> String {
        let (title, is_addition) = (self.metric.title(), decision.wanted == ScalingAction::Up);
        match self.forecast {
            Some(forecast) if decision.wanted == ScalingAction::Down => forecast.explain_removal(),
            Some(forecast) if !is_addition && self.recent > self.droplets => match forecast.later {
                Some(later) => format!("{forecast}, and usually {later} soon"),
                None => format!("{forecast}, but what comes next is not known yet"),
            },
            Some(forecast) => forecast.to_string(),
            None if stepwise::applies_to(self.metric) => self.explain_step(decision),
            None if is_addition && self.droplets > decision.current && self.droplets <= round_up(self.serving) => {
                let (now, before) = (decision.serving, round_up(self.serving));
                format!("only {now} of {before} droplets still serve, and {title} needs {}", self.droplets)
            }
            None if self.recent > self.droplets && !is_addition => {
                let ago = format_duration(elapsed(self.recent_at, decision.at));
                format!("{}, but {} were needed {ago} ago", self.explain_count(decision), self.recent)
            }
            None => self.explain_count(decision),
        }
    }

    /// Returns the metric with its value. Tables show the mean of several samples, which can be another one.
    fn measured(&self, decision: &Decision, qualifier: &str) -> String {
        let (value, rule) = (self.metric.format(self.value), decision.rules.iter().find(|it| it.metric == self.metric));
        let is_mean = rule.and_then(|rule| rule.value).is_none_or(|mean| self.metric.format(mean) == value);
        format!("{} {qualifier}{value}{}", self.metric.title(), if is_mean { "" } else { " in the last sample" })
    }

    /// Calculates the count: `CPU 84%, target 60%, needs 12 droplets`.
    fn explain_count(&self, decision: &Decision) -> String {
        let Self { metric, value, target, serving, droplets, .. } = *self;
        let plain = round_up(value * serving / target);
        // After rounding, the value can look as if one droplet less were enough.
        let printed = metric.format_number(value).parse().unwrap_or(value);
        let is_just_over = round_up(printed * serving / target) < plain;
        let just_over = if is_just_over { "just over " } else { "" };
        let measured = match format!("{serving:.1}").trim_end_matches(".0") {
            count if count == decision.serving.to_string() => self.measured(decision, just_over),
            // The cluster was scaled during or after the newest sample.
            count => {
                let unit = if count == "1" { "droplet" } else { "droplets" };
                format!("{} was {just_over}{} with {count} {unit}", metric.title(), metric.format(value))
            }
        };
        let needs = match droplets {
            0 => ", but most droplets sent no data".to_owned(),
            _ if droplets == plain => format!(", needs {}", plural(plain, "droplet")),
            _ if droplets < plain => format!(", needs {}, of which {droplets} are certain", plural(plain, "droplet")),
            _ if is_saturated(metric, value) => {
                format!(", needs {droplets} droplets, since a full CPU hides some load")
            }
            _ => format!(", needs {}, and {droplets} with room for peaks", plural(plain, "droplet")),
        };
        format!("{measured}, target {}{needs}", metric.format(target))
    }

    /// Explains a metric from which no count can be calculated.
    fn explain_step(&self, decision: &Decision) -> String {
        let (measured, target) = (self.measured(decision, ""), self.metric.format(self.target));
        let why = match (self.explain_patience(), self.calm_below()) {
            _ if self.droplets > decision.current => "one more droplet may help".to_owned(),
            (Some(why), _) => why.to_owned(),
            (None, None) => "this target only adds droplets".to_owned(),
            _ if decision.current <= 1 => "one droplet is enough".to_owned(),
            (None, Some(limit)) if self.droplets < decision.current => {
                format!("it has stayed below {}", self.metric.format(limit))
            }
            (None, Some(limit)) if self.value < limit => {
                format!("it has not stayed below {} for long enough to scale down", self.metric.format(limit))
            }
            (None, Some(limit)) => format!("it must fall below {} to scale down", self.metric.format(limit)),
        };
        format!("{measured}, target {target}: {why}")
    }
}

impl Decision {
    /// Explains why `wanted` is what it is, with the values behind it.
    pub fn why(&self) -> String {
        self.why_with(Metric::format)
    }

    /// Like [`Self::why`], with another format for values.
    pub fn why_with(&self, format: impl Fn(Metric, f64) -> String) -> String {
        let explain = |metrics: &[Metric], explain: &dyn Fn(&Rule) -> String| {
            let rules = self.rules.iter().filter(|rule| metrics.contains(&rule.metric));
            rules.map(explain).collect::<Vec<_>>().join(", ")
        };
        let text = match &self.reason {
            Reason::Busy { metrics } => explain(metrics, &|rule| rule.explain_busy(&format)),
            Reason::Calm => "all metrics are beyond their scale-down thresholds".to_owned(),
            Reason::Between => "all metrics are between their thresholds".to_owned(),
            Reason::NotAllCalm { others, .. } => explain(others, &|rule| rule.explain_not_calm(&format)),
            Reason::Target { need } => {
                // A metric that stays above its target matters more than one that is fine.
                let mut needs = self.rules.iter().filter_map(|rule| rule.need);
                let busy = needs.find(|it| self.wanted == ScalingAction::NoChange && it.explain_patience().is_some());
                busy.unwrap_or(*need).explain(self)
            }
            Reason::Forecast { forecast } => forecast.to_string(),
            Reason::Surge { surge } => surge.to_string(),
            Reason::BelowMinimum { min } => format!("fewer droplets are serving than the minimum of {min}"),
            Reason::AboveMaximum { max } => format!("there are more droplets than the maximum of {max}"),
            Reason::Unhealthy { name, failing_for, .. } => {
                format!("{name} has failed its health check for {}", format_duration(*failing_for))
            }
            Reason::Unknown { metrics, droplets } if droplets.is_empty() => format!("no data for {}", titles(metrics)),
            Reason::Unknown { metrics, droplets } => {
                format!("no data for {} from {}", titles(metrics), short_list(droplets, String::clone))
            }
            Reason::WaitingForSamples { metrics, until } => {
                let left = format_time_left(elapsed(self.at, *until));
                format!("waiting up to {left} for new samples of {}", titles(metrics))
            }
            Reason::NoThresholds => "no thresholds are set".to_owned(),
            Reason::NoneServing => "no droplet is serving".to_owned(),
            Reason::NoLoadBalancer { problem } => problem.to_string(),
        };
        // Only the droplets in a sample should have data.
        let sampled = self.rules.iter().find(|rule| rule.serving < self.serving);
        let Some((rule, value)) = sampled.and_then(|rule| Some((rule, rule.value?))) else { return text };
        let mean = rule.metric.format_mean(value, rule.margin);
        let is_named = text.starts_with(rule.metric.title());
        let name = if is_named { String::new() } else { format!("{} ", rule.metric.title()) };
        format!("{text} ({} of {} sampled: {name}{mean})", rule.serving, self.serving)
    }

    /// Like [`Self::why`], and names the droplets whose failure is the cause.
    pub(crate) fn why_in(&self, observation: &Observation) -> String {
        let (count, needs, is_load_same) = match self.reason {
            Reason::Target { need } if !stepwise::applies_to(need.metric) => (
                need.droplets,
                format!("{} needs {}", need.metric.title(), need.droplets),
                need.droplets <= round_up(need.serving),
            ),
            Reason::BelowMinimum { min } => (min, format!("the minimum is {min}"), true),
            _ => return self.why(),
        };
        let members = || observation.members.iter().filter(|member| !member.is_draining());
        let failed: Vec<&Member> =
            members().filter(|it| it.is_in_rotation() && it.health == Health::Unhealthy).collect();
        // One that has been off for long does not explain a higher load.
        let off: Vec<&Member> = members().filter(|member| member.is_off() && is_load_same).collect();
        let lost = failed.len() + off.len();
        if self.wanted != ScalingAction::Up || lost == 0 || count > self.current + lost {
            return self.why();
        }
        let say = |(members, verb): (&[&Member], &str)| {
            (!members.is_empty()).then(|| format!("{} {verb}", short_list(members, |it| it.droplet.name.clone())))
        };
        let causes = [(&failed[..], "failed"), (&off, if off.len() == 1 { "is off" } else { "are off" })].map(say);
        let causes: Vec<String> = causes.into_iter().flatten().collect();
        format!("{}: {} of {} serve, and {needs}", causes.join(", and "), self.serving, self.serving + lost)
    }

    /// Like its `Display`, with the reason of [`Self::why_in`].
    pub(crate) fn describe(&self, observation: &Observation) -> String {
        self.sentence(&self.why_in(observation))
    }

    pub(crate) fn sentence(&self, why: &str) -> String {
        if self.action != self.wanted {
            // What prevents the action comes first, because narrow screens cut off the end.
            let refusals: Vec<String> = self.blocked_by.iter().map(ToString::to_string).collect();
            return format!("{}: {} (would {}: {why})", self.action, refusals.join("; "), self.wanted);
        }
        // Limits, the largest step or an earlier need may allow less than the metric asks for.
        let is_other_count = match self.reason {
            Reason::Target { need } => ![need.droplets, self.current].contains(&self.desired),
            Reason::Surge { surge } => surge.droplets != self.desired,
            Reason::BelowMinimum { min } => self.desired > min,
            _ => false,
        };
        let count = if is_other_count { format!(" to {}", self.desired) } else { String::new() };
        format!("{}{count}: {why}", self.action)
    }
}

impl fmt::Display for Decision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.sentence(&self.why()))
    }
}
