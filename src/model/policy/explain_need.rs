//! The words and numbers for a metric with a target. Sentences, tables and charts all take its
//! value from here.

use super::explain::{NAME_WIDTH, first_fitting};
use super::forecast::planned_limit;
use super::target::{PEAK_ALLOWANCE, hidden_load, is_saturated, round_up};
use super::trend::Trend;
use super::{Decision, Forecast, Need, Rule, ScalingAction, stepwise};
use crate::model::cluster::{Metric, Observation, elapsed, format_duration, plural};
use crate::util::text::fit_name;

impl Decision {
    /// Returns the need that explains the decision best.
    pub(super) fn named_need(&self, most_demanding: &Need) -> Need {
        let mut needs = self.rules.iter().filter_map(|rule| rule.need);
        let named = match self.wanted {
            // A metric that stays above its target matters more than one that is fine.
            ScalingAction::NoChange => needs.find(|need| need.explain_patience().is_some()),
            // A short response time only permits a removal. The load is its cause.
            ScalingAction::Down => needs.filter(Need::is_shared).max_by_key(|need| need.recent),
            ScalingAction::Up => None,
        };
        named.unwrap_or(*most_demanding)
    }

    /// Returns the forecast that needs the most droplets, whatever the mode.
    pub(crate) fn any_forecast(&self) -> Option<Forecast> {
        let of_needs = self.rules.iter().filter_map(|rule| rule.need?.forecast);
        of_needs.chain(self.forecast).max_by_key(|forecast| forecast.droplets)
    }

    /// Formats the value that a rule has decided on.
    pub(crate) fn format_value(&self, rule: &Rule) -> Option<String> {
        Some(match rule.need {
            Some(need) => need.format_value(self),
            None => rule.metric.format_mean(rule.value?, rule.margin),
        })
    }
}

impl Need {
    /// Returns true if the droplets share its load, so that their number can be calculated.
    pub(crate) fn is_shared(&self) -> bool {
        !stepwise::applies_to(self.metric)
    }

    /// Returns the mean for the droplets that serve now, if their number has changed since the
    /// sample.
    pub(crate) fn expected(&self, decision: &Decision) -> Option<f64> {
        let (metric, serving) = (self.metric, decision.serving as f64);
        let has_changed =
            self.is_shared() && serving > 0.0 && (self.serving - serving).abs() > 0.01;
        let value = has_changed
            .then(|| self.value * hidden_load(metric, self.value) * self.serving / serving)?;
        let value = if metric == Metric::Cpu { value.min(100.0) } else { value };
        (metric.format(value) != metric.format(self.value)).then_some(value)
    }

    /// Returns the droplets for the newest sample alone: without peaks, growth or patience.
    pub(crate) fn plain_count(&self) -> usize {
        let by_target =
            || self.value * hidden_load(self.metric, self.value) * self.serving / self.target;
        round_up(self.forecast.map_or_else(by_target, |forecast| forecast.work))
    }

    /// Returns the mean that droplets are planned for. With a full forecast, it is above the
    /// target.
    pub(crate) fn limit(&self) -> f64 {
        if self.forecast.is_some() { planned_limit(self.metric, self.target) } else { self.target }
    }

    /// Estimates the mean from which another droplet is needed. Peaks and the usual growth lower
    /// it.
    pub(crate) fn ceiling(&self) -> f64 {
        let by_peak =
            |peak: f64| (peak / self.value.max(f64::MIN_POSITIVE)).min(2.0) / PEAK_ALLOWANCE;
        let reserve =
            self.forecast.map(|forecast| 1.0 + forecast.growth).or(self.peak.map(by_peak));
        self.limit() / reserve.unwrap_or(1.0).max(1.0)
    }

    fn title(&self) -> String {
        fit_name(self.metric.title(), NAME_WIDTH)
    }

    fn format_value(&self, decision: &Decision) -> String {
        let expected =
            self.expected(decision).map(|value| format!("{} expected", self.metric.format(value)));
        expected.unwrap_or_else(|| self.metric.format(self.value))
    }

    /// Returns the metric with its value: `CPU 84%`.
    pub(super) fn measured(&self, decision: &Decision) -> String {
        format!("{} {}", self.title(), self.format_value(decision))
    }

    pub(super) fn explain(&self, decision: &Decision, observation: Option<&Observation>) -> String {
        match decision.wanted {
            ScalingAction::NoChange if self.is_shared() => self.explain_count(decision),
            ScalingAction::NoChange => self.explain_step(decision),
            ScalingAction::Up | ScalingAction::Down => self.explain_change(decision, observation),
        }
    }

    fn explain_change(&self, decision: &Decision, observation: Option<&Observation>) -> String {
        let (measured, is_up) = (self.measured(decision), decision.wanted == ScalingAction::Up);
        let fits_now = is_up && self.is_shared() && self.plain_count() <= decision.current;
        let (now, before) = (decision.serving, round_up(self.serving));
        let (head, tail) = match self
            .forecast
            .filter(|forecast| forecast.is_usual)
            .and_then(|it| it.explain_growth())
        {
            Some(growth) if fits_now => (growth, Some(measured)),
            _ if fits_now && self.forecast.is_none() => {
                (format!("{measured} needs room for peaks"), None)
            }
            _ if is_up && self.is_shared() && self.droplets <= before => {
                (format!("the load of {before} droplets is now on {now}"), Some(measured))
            }
            _ => return self.explain_load(decision, observation),
        };
        first_fitting([[head.clone()].into_iter().chain(tail).collect::<Vec<_>>().join(", "), head])
    }

    /// Names the change of the load, as far as the samples show one.
    fn explain_load(&self, decision: &Decision, observation: Option<&Observation>) -> String {
        let (measured, target) = (self.measured(decision), self.metric.format(self.target));
        let verb = if decision.wanted == ScalingAction::Up { "rose" } else { "fell" };
        let (value, remark) = (self.format_value(decision), self.remark(decision));
        let with_target = |text: String| match self.forecast {
            // The forecast plans for more than the target.
            Some(_) if remark.is_some() => text,
            _ => format!("{text}, target {target}"),
        };
        let head = match observation.and_then(|seen| Trend::find(self, decision.wanted, seen)) {
            Some(Trend::Requests(rate)) => {
                let effect = if self.metric == Metric::Requests {
                    format!("{value} per droplet")
                } else {
                    measured
                };
                format!("requests {verb} to {}, {effect}", Metric::Requests.format(rate))
            }
            _ if value == target => {
                let side = if decision.wanted == ScalingAction::Up { "just above" } else { "at" };
                format!("{} is {side} its target of {target}", self.title())
            }
            Some(Trend::Metric) if self.expected(decision).is_none() => {
                with_target(format!("{} {verb} to {value}", self.title()))
            }
            _ => with_target(measured),
        };
        first_fitting([
            remark.map_or_else(|| head.clone(), |remark| format!("{head}, {remark}")),
            head,
        ])
    }

    /// Says why the new count is not the one that follows from the value and the target.
    fn remark(&self, decision: &Decision) -> Option<String> {
        if decision.wanted == ScalingAction::Down {
            let is_by_forecast = self.forecast.is_some() && self.recent == decision.desired;
            return is_by_forecast.then(|| format!("and the forecast needs only {}", self.recent));
        }
        let remark = match self.forecast {
            _ if !self.is_shared() => return None,
            _ if self.droplets > decision.desired => {
                return Some(format!("needs {} droplets", self.droplets));
            }
            _ if is_saturated(self.metric, self.value) => "and a full CPU hides some load",
            _ if self.droplets <= self.plain_count() => return None,
            Some(forecast) if forecast.is_usual => "and the load usually rises further",
            Some(_) => "with a reserve for unusual load",
            None => "with room for peaks",
        };
        Some(remark.to_owned())
    }

    /// Explains why the count stays.
    fn explain_count(&self, decision: &Decision) -> String {
        let (measured, needed) = (self.measured(decision), plural(self.droplets, "droplet"));
        let with_target = format!("{measured}, target {}", self.metric.format(self.target));
        let (head, tail) = match self.forecast {
            _ if self.droplets == 0 => (&measured, ", but most droplets sent no data".to_owned()),
            Some(forecast) if self.recent > self.droplets => match forecast.later {
                Some(later) => (&measured, format!(", but {later} droplets may be needed soon")),
                None => (&measured, ", but it is too early to scale down".to_owned()),
            },
            _ if self.plain_count() > decision.current => {
                (&with_target, ": waiting for more samples".to_owned())
            }
            Some(_) => (&measured, format!(", and the forecast needs {needed}")),
            None if self.recent > self.droplets => {
                let ago = format_duration(elapsed(self.recent_at, decision.at));
                (&measured, format!(", but {} droplets were needed {ago} ago", self.recent))
            }
            None if self.droplets > self.plain_count() => {
                (&measured, format!(" needs {needed} with room for peaks"))
            }
            None => (&with_target, format!(", needs {}", plural(self.plain_count(), "droplet"))),
        };
        first_fitting([format!("{head}{tail}"), format!("{measured}{tail}")])
    }

    /// Explains why a metric from which no count can be calculated changes nothing.
    fn explain_step(&self, decision: &Decision) -> String {
        let (measured, target) = (self.measured(decision), self.metric.format(self.target));
        let why = match (self.explain_patience(), self.calm_below()) {
            (Some(why), _) => why,
            (None, None) => "this target only adds droplets",
            _ if decision.current <= 1 => "one droplet is enough",
            (None, Some(limit)) => {
                let (verb, more) =
                    if self.value < limit { ("stay", " longer") } else { ("fall", "") };
                let condition =
                    format!("{measured} must {verb} below {}{more}", self.metric.format(limit));
                return first_fitting([format!("{condition} to scale down"), condition]);
            }
        };
        first_fitting([format!("{measured}, target {target}: {why}"), format!("{measured}: {why}")])
    }
}
