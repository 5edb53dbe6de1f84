//! The words for a metric with a target.

use super::explain::{NAME_WIDTH, first_fitting};
use super::trend::Trend;
use crate::model::cluster::{Metric, Observation, elapsed, format_duration};
use crate::model::policy::evidence::quiet::new_clones_stay_until;
use crate::model::policy::rule::forecast::SETTLED_AFTER;
use crate::model::policy::rule::stepwise::NO_SAY;
use crate::model::policy::rule::target::{is_saturated, round_up};
use crate::model::policy::{Decision, Forecast, Need, Rule, ScalingAction};
use crate::util::amount::plural;
use crate::util::text::fit_name;

impl Decision {
    /// Returns the need that explains the decision best.
    pub(crate) fn named_need(&self, most_demanding: &Need) -> Need {
        // A metric that stays above its target matters more than one that is fine.
        let mut needs = self.rules.iter().filter_map(|rule| rule.need);
        if self.wanted == ScalingAction::NoChange
            && let Some(need) = needs.find(|need| need.explain_patience().is_some())
        {
            return need;
        }
        self.deciding_need(most_demanding)
    }

    /// Returns the forecast that needs the most droplets, whatever the mode.
    pub(crate) fn any_forecast(&self) -> Option<Forecast> {
        let of_needs = self.rules.iter().filter_map(|rule| rule.need?.forecast);
        of_needs.chain(self.forecast).max_by_key(|forecast| forecast.droplets)
    }

    /// Returns true if the forecast also decides about removals.
    pub(crate) fn has_full_forecast(&self) -> bool {
        self.rules.iter().filter_map(|rule| rule.need).any(|need| need.forecast.is_some())
    }

    /// Returns the busiest metric whose load the droplets share, or else any: `CPU 25%, target 60%`.
    pub(crate) fn quote_load(&self) -> String {
        let needs = self.rules.iter().filter_map(|rule| rule.need);
        let Some(need) = needs.max_by_key(|need| (need.is_shared(), need.droplets)) else {
            return String::new();
        };
        format!("{}, target {}", need.measured(self), need.metric.format(need.target))
    }

    /// Formats the value that a rule has decided on.
    pub(crate) fn format_value(&self, rule: &Rule) -> Option<String> {
        Some(match rule.need {
            Some(need) => need.format_value(self),
            None => rule.metric.format_mean(rule.value?, rule.margin),
        })
    }
}

/// Says why a full forecast removes nothing yet, and for how long.
pub(crate) fn explain_wait(observation: Option<&Observation>) -> String {
    let Some(observation) = observation else {
        return format!("new clones stay for {}", format_duration(SETTLED_AFTER));
    };
    match new_clones_stay_until(observation) {
        Some(until) => {
            let minutes = elapsed(observation.at, until).as_secs().div_ceil(60).max(1);
            format!("new clones stay for {minutes}m more")
        }
        None => "the request count is late".to_owned(),
    }
}

impl Need {
    fn title(&self) -> String {
        fit_name(self.metric.title(), NAME_WIDTH)
    }

    fn format_value(&self, decision: &Decision) -> String {
        match self.expected(decision) {
            // If droplets are added or removed, the expected value is the one without that change.
            Some(value) if decision.action != ScalingAction::NoChange => {
                format!("would be {}", self.metric.format(value))
            }
            Some(value) => format!("will be {}", self.metric.format(value)),
            None => self.metric.format(self.value),
        }
    }

    /// Returns the metric with its value: `CPU 84%`.
    pub(crate) fn measured(&self, decision: &Decision) -> String {
        format!("{} {}", self.title(), self.format_value(decision))
    }

    pub(crate) fn explain(&self, decision: &Decision, observation: Option<&Observation>) -> String {
        match decision.wanted {
            ScalingAction::NoChange if self.is_shared() => {
                self.explain_count(decision, observation)
            }
            ScalingAction::NoChange => self.explain_step(decision),
            ScalingAction::Up | ScalingAction::Down => self.explain_change(decision, observation),
        }
    }

    fn explain_change(&self, decision: &Decision, observation: Option<&Observation>) -> String {
        // Only the diagnosis, which a decision does not carry, knows why it asks for more.
        if decision.wanted == ScalingAction::Up
            && self.droplets <= decision.current
            && self.looks_low(decision)
        {
            return "more is needed than the targets ask for".to_owned();
        }
        if decision.wanted != ScalingAction::Up || !self.is_shared() {
            return self.explain_load(decision, observation);
        }

        let measured = self.measured(decision);
        let fits_now = self.plain_count() <= decision.current;
        if fits_now && let Some(text) = self.explain_headroom(&measured) {
            return text;
        }

        // During a release, droplets that are about to be removed still share the load.
        if decision.serving > decision.current && self.looks_low(decision) {
            let lack = format!("the load needs {} without those that leave", self.droplets);
            return first_fitting([format!("{lack}, {measured}"), lack]);
        }

        let served_before = round_up(self.serving);
        if self.droplets <= served_before && decision.serving < served_before {
            let shift =
                format!("the load of {served_before} droplets is now on {}", decision.serving);
            return first_fitting([format!("{shift}, {measured}"), shift]);
        }
        self.explain_load(decision, observation)
    }

    /// Names the change of the load, as far as the samples show one.
    fn explain_load(&self, decision: &Decision, observation: Option<&Observation>) -> String {
        let trend =
            observation.and_then(|observation| Trend::find(self, decision.wanted, observation));
        let remark = self.remark(decision);
        // The forecast plans for more than the target, so the target would confuse its remark.
        let is_confusing = self.forecast.is_some() && remark.is_some();
        let contradicts = decision.wanted == ScalingAction::Up && self.looks_low(decision);
        let names_target = !is_confusing && !contradicts;

        let load = self.describe_load(decision, trend, names_target);
        let Some(remark) = remark else { return first_fitting([load]) };

        let remarked = format!("{load}, {remark}");
        if self.needs_more_for_peaks(decision) {
            let with_peaks = format!("{load}, needs {} with room for peaks", self.droplets);
            return first_fitting([with_peaks, remarked, load]);
        }
        first_fitting([remarked, load])
    }

    /// Returns true if an addition falls short of a need that the newest sample does not explain.
    fn needs_more_for_peaks(&self, decision: &Decision) -> bool {
        let falls_short = decision.wanted == ScalingAction::Up && self.droplets > decision.desired;
        falls_short && self.forecast.is_none() && self.droplets > self.plain_count()
    }

    fn describe_load(
        &self,
        decision: &Decision,
        trend: Option<Trend>,
        names_target: bool,
    ) -> String {
        let is_up = decision.wanted == ScalingAction::Up;
        let verb = if is_up { "rose" } else { "fell" };
        let value = self.format_value(decision);
        let target = self.metric.format(self.target);

        if let Some(Trend::Requests(rate)) = trend {
            let effect = if self.metric == Metric::Requests {
                format!("{value} per droplet")
            } else {
                self.measured(decision)
            };
            return format!("requests {verb} to {}, {effect}", Metric::Requests.format(rate));
        }
        if value == target {
            let side = if is_up { "just above" } else { "at" };
            return format!("{} is {side} its target of {target}", self.title());
        }

        let has_moved = matches!(trend, Some(Trend::Metric)) && self.expected(decision).is_none();
        let text = if has_moved {
            format!("{} {verb} to {value}", self.title())
        } else {
            self.measured(decision)
        };
        if names_target { format!("{text}, target {target}") } else { text }
    }

    /// Says why the new count is not the one that follows from the value and the target.
    fn remark(&self, decision: &Decision) -> Option<String> {
        if decision.wanted == ScalingAction::Down {
            let is_by_forecast = self.forecast.is_some() && self.recent == decision.desired;
            return is_by_forecast.then(|| format!("and the forecast needs only {}", self.recent));
        }
        if !self.is_shared() {
            return None;
        }
        if self.droplets > decision.desired {
            return Some(format!("needs {} droplets", self.droplets));
        }
        if is_saturated(self.metric, self.value) {
            return Some("and a full CPU hides some load".to_owned());
        }
        if self.droplets <= self.plain_count() {
            return None;
        }

        let remark = match self.forecast {
            Some(forecast) if forecast.is_usual => "and the load usually rises further",
            Some(_) => "with a reserve for unusual load",
            None => "with room for peaks",
        };
        Some(remark.to_owned())
    }

    /// Explains a scale-up for load that has not come yet, if peaks or the forecast ask for it.
    fn explain_headroom(&self, measured: &str) -> Option<String> {
        match self.forecast {
            None => Some(first_fitting([format!("{measured}, with too little room for peaks")])),
            Some(forecast) if forecast.is_usual => {
                let growth = forecast.explain_growth()?;
                Some(first_fitting([format!("{growth}, {measured}"), growth]))
            }
            Some(_) => None,
        }
    }

    /// Explains why the count stays.
    fn explain_count(&self, decision: &Decision, observation: Option<&Observation>) -> String {
        let measured = self.measured(decision);
        let target = self.metric.format(self.target);
        let without_target = |ending: &str| first_fitting([format!("{measured}{ending}")]);
        let with_target = |ending: &str| {
            first_fitting([
                format!("{measured}, target {target}{ending}"),
                format!("{measured}{ending}"),
            ])
        };
        let needed_now = self.droplets;
        let needed_recently = self.recent;
        let needed_by_sample = self.plain_count();

        if needed_now == NO_SAY {
            return without_target(", but most droplets sent no data");
        }

        if needed_now > decision.current {
            return without_target(", but more droplets may not help");
        }

        let is_kept_higher = needed_recently > needed_now;
        let is_rise_unconfirmed = needed_by_sample > decision.current;
        let needed = plural(needed_now, "droplet");
        if let Some(forecast) = self.forecast {
            if is_kept_higher && let Some(text) = self.explain_expected_load(decision) {
                return text;
            }
            if is_kept_higher {
                return match forecast.later {
                    Some(later) => {
                        without_target(&format!(", but {later} droplets may be needed soon"))
                    }
                    None => without_target(&format!(", but {}", explain_wait(observation))),
                };
            }
            if !is_rise_unconfirmed {
                return without_target(&format!(", and the forecast needs {needed}"));
            }
        }

        if is_rise_unconfirmed {
            return with_target(": waiting for more samples");
        }
        if is_kept_higher {
            let ago = format_duration(elapsed(self.recent_at, decision.at));
            let ending = format!(", but {needed_recently} droplets were needed {ago} ago");
            return without_target(&ending);
        }
        if needed_now > needed_by_sample {
            return without_target(&format!(" needs {needed} with room for peaks"));
        }
        with_target(&format!(", needs {}", plural(needed_by_sample, "droplet")))
    }

    /// Explains an unchanged count by the value that is expected after a recent scaling, if that
    /// value is too high for a removal.
    fn explain_expected_load(&self, decision: &Decision) -> Option<String> {
        let value = self.expected(decision)?;
        if value < self.limit() {
            return None;
        }

        let expectation =
            format!("{} is expected to reach {}", self.title(), self.metric.format(value));
        let serving = plural(decision.serving, "droplet");
        Some(first_fitting([format!("{expectation} with {serving} serving"), expectation]))
    }

    /// Explains why a metric from which no count can be calculated changes nothing.
    fn explain_step(&self, decision: &Decision) -> String {
        let measured = self.measured(decision);
        let target = self.metric.format(self.target);
        let because = |why: &str| {
            first_fitting([
                format!("{measured}, target {target}: {why}"),
                format!("{measured}: {why}"),
            ])
        };

        if let Some(why) = self.explain_patience() {
            return because(why);
        }
        let Some(calm_below) = self.calm_below() else {
            return because("this target only adds droplets");
        };
        if decision.current <= 1 {
            return because("one droplet is enough");
        }

        let limit = self.metric.format(calm_below);
        // The value and its limit can look the same after rounding.
        if self.metric.format(self.value) == limit {
            return first_fitting([format!("{measured} is too close to its limit to scale down")]);
        }
        if self.value < calm_below {
            return first_fitting([
                format!("{measured}, scaling down if it stays below {limit}"),
                format!("{measured} has to stay low"),
            ]);
        }
        let condition = format!("{measured} must fall below {limit}");
        first_fitting([format!("{condition} to scale down"), condition])
    }
}
