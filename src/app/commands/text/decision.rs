//! A decision in `status`: its sentence, and the table of its metrics.

use std::time::Duration;

use super::{Cell, TextTable, age, plain};
use crate::app::program::console::{Ink, Style, safe};
use crate::model::cluster::{Observation, Scope, format_duration};
use crate::model::policy::{Decision, Rule, ScalingAction, Vote};

/// Returns one line, and a second one if something prevents the change.
pub fn sentence(decision: &Decision, observation: &Observation, style: Style) -> String {
    let ink = match decision.action {
        ScalingAction::Up => Ink::Warning,
        ScalingAction::Down => Ink::Good,
        ScalingAction::NoChange => Ink::Strong,
    };
    let (explanation, line) = (decision.explain(Some(observation)), |text: &str| safe(text, style));
    match decision.explain_refusals() {
        Some(refusals) => {
            format!(
                "{}\nwould {}: {}\n",
                style.paint(ink, &line(&refusals)),
                decision.wanted,
                line(&explanation.cause)
            )
        }
        None => format!("{}\n", style.paint(ink, &line(&decision.sentence(&explanation)))),
    }
}

/// Says why the values of the droplets do not add up to those of the decision, if they don't.
pub fn note_on_values(decision: &Decision, window: Duration, style: Style) -> String {
    let mut rules = decision.rules.iter().filter(|rule| rule.metric.scope() == Scope::Droplet);
    let differs = |rule: &Rule| {
        rule.need
            .zip(rule.value)
            .is_some_and(|(need, mean)| rule.metric.format(need.value) != rule.metric.format(mean))
    };
    let note = match rules.clone().find(|rule| rule.serving < decision.serving) {
        Some(rule) => format!(
            "Metrics are read from a sample of {} of {} droplets.",
            rule.serving, decision.serving
        ),
        None if rules.any(differs) => {
            format!(
                "Droplets show their mean over {}. The decision uses a single sample.",
                format_duration(window)
            )
        }
        None => return String::new(),
    };
    format!("{}\n", style.paint(Ink::Faint, &note))
}

pub fn rules(decision: &Decision, style: Style) -> String {
    if decision.rules.is_empty() {
        return "No targets are set.\n".to_owned();
    }
    if decision.rules.iter().any(|rule| rule.target.is_some()) {
        return targets(decision, style);
    }
    let mut table = TextTable::new(&[
        "METRIC",
        "VALUE",
        "SCALE UP",
        "SCALE DOWN",
        "WITH ONE LESS",
        "RESULT",
        "AGE",
    ])
    .fitted("RESULT", &["WITH ONE LESS", "AGE"]);
    for rule in &decision.rules {
        let metric = rule.metric;
        let threshold = |threshold: Option<f64>, is_up: bool| {
            let sign = if metric.is_busier(1.0, 0.0) == is_up { ">" } else { "<" };
            plain(threshold.map_or_else(
                || "off".to_owned(),
                |value| format!("{sign} {}", metric.format(value)),
            ))
        };
        let projected =
            rule.projected.map_or_else(String::new, |projected| metric.format(projected.value));
        let is_too_busy = rule.projected.is_some_and(|projected| projected.too_busy);
        table.row(vec![
            plain(metric.title()),
            plain(rule.value.map_or_else(
                || "unknown".to_owned(),
                |value| metric.format_mean(value, rule.margin),
            )),
            threshold(rule.up, true),
            threshold(rule.down, false),
            (projected, is_too_busy.then_some(Ink::Warning)),
            vote(rule),
            plain(rule.at.map_or_else(String::new, |at| age(at, decision.at))),
        ]);
    }
    table.render(style)
}

fn targets(decision: &Decision, style: Style) -> String {
    let mut table = TextTable::new(&["METRIC", "VALUE", "TARGET", "RESULT", "AGE"]);
    for rule in &decision.rules {
        let known = |text: Option<String>| plain(text.unwrap_or_else(|| "unknown".to_owned()));
        let at = rule.need.map(|need| need.at).or(rule.at);
        table.row(vec![
            plain(rule.metric.title()),
            known(decision.format_value(rule)),
            known(rule.target.map(|target| rule.metric.format(target))),
            vote(rule),
            plain(at.map_or_else(String::new, |at| age(at, decision.at))),
        ]);
    }
    table.render(style)
}

fn vote(rule: &Rule) -> Cell {
    match rule.vote {
        Vote::Up => ("scale up".to_owned(), Some(Ink::Warning)),
        Vote::Down => ("scale down".to_owned(), Some(Ink::Good)),
        Vote::NoChange => plain("no change"),
        Vote::Unknown => match rule.explain_unknown() {
            Some(cause) => (format!("unknown ({cause})"), Some(Ink::Bad)),
            None => {
                (format!("unknown (data from {} of {})", rule.known, rule.serving), Some(Ink::Bad))
            }
        },
        Vote::Ignored => ("ignored: out of reach for this size".to_owned(), Some(Ink::Faint)),
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::control::scaling::tests::spec;
    use crate::model::cluster::{Droplet, Estimate, LoadSample, Member, Metric, Reading, Role};
    use crate::model::policy::{Policy, decide};

    /// Returns the table and the note for two droplets whose mean is 69%, after a sample of 51%
    /// with this many.
    fn after_sample(serving: f64) -> String {
        let at = Timestamp::UNIX_EPOCH;
        let readings = [(Metric::Cpu, Reading { value: 69.0, at })].into();
        let member =
            Member { readings, ..Member::new(Droplet::example(1, "web001"), Role::Clone, true) };
        let values = [(Metric::Cpu, Estimate::exact(51.0))].into();
        let history = vec![LoadSample { at, serving, reporting: 2, missing: 0, values }];
        let seen = Observation { members: vec![member; 2], history, ..Observation::empty(at) };
        let decision = decide(
            &seen,
            &spec(),
            &Policy { targets: [(Metric::Cpu, 60.0)].into(), ..Policy::default() },
        );
        rules(&decision, Style::default())
            + &note_on_values(&decision, Duration::from_secs(240), Style::default())
    }

    #[test]
    fn the_table_has_the_value_that_decides() {
        let [same, detached] = [2.0, 3.0].map(after_sample);
        assert!(
            same.contains("CPU     51%    60%     no change")
                && same.contains("their mean over 4m"),
            "{same}"
        );
        assert!(detached.contains("CPU     76% expected  60%     scale up"), "{detached}");
    }
}
