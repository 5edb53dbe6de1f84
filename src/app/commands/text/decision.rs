//! A decision in `status`: its sentence, and the table of its metrics.

use super::{Cell, TextTable, age, colored, or_unknown, plain};
use crate::app::program::cluster_flags::ClusterFlags;
use crate::app::program::console::{Style, safe};
use crate::app::program::json::DropletHistory;
use crate::model::cluster::{Metric, Observation, Reading, Sample, Scope};
use crate::model::policy::{Decision, Explanation, Rule, ScalingAction, Vote};
use crate::util::ink::Ink;

/// Returns one line, and a second one if something prevents the change.
pub fn sentence(
    decision: &Decision,
    explanation: &Explanation,
    flags: &ClusterFlags,
    style: Style,
) -> String {
    let ink = match decision.action {
        ScalingAction::Up => Ink::Warning,
        ScalingAction::Down => Ink::Good,
        ScalingAction::NoChange => Ink::Strong,
    };

    if let Some(refusals) = decision.explain_refusals() {
        let refusals = style.paint(ink, &safe(&flags.complete(refusals), style));
        let cause = safe(&flags.complete(&explanation.cause), style);
        return format!("{refusals}\nwould {}: {cause}\n", decision.wanted);
    }

    format!("{}\n", style.paint(ink, &safe(&flags.complete(decision.sentence(explanation)), style)))
}

/// Gives each droplet its value from the sample that a target decided on, since a mean could
/// contradict the decision. Where a scaling has outdated the means, the last sample is shown.
pub fn with_decisive_readings(
    observation: &Observation,
    decision: &Decision,
    history: &DropletHistory,
) -> Observation {
    let mut shown = observation.clone();
    for member in &mut shown.members {
        let Some(series) = history.get(&member.droplet.id) else { continue };
        for need in decision.rules.iter().filter_map(|rule| rule.need) {
            if let Some(reading) = member.readings.get_mut(&need.metric)
                && let Some(value) = series.get(&need.metric).and_then(|series| series.at(need.at))
            {
                reading.value = value;
            }
        }
        for (metric, series) in series {
            if member.is_sampled
                && member.stage().is_running()
                && let Some(Sample { at, value }) = series.last()
                && observation.last_scaled_at().is_some_and(|scaled_at| at <= scaled_at)
            {
                member.readings.entry(*metric).or_insert(Reading { value, at });
            }
        }
    }
    shown
}

/// Returns a note if the metrics come from only a sample of the droplets.
pub fn note_on_sample(decision: &Decision, style: Style) -> String {
    let mut rules = decision.rules.iter().filter(|rule| rule.metric.scope() == Scope::Droplet);
    let Some(rule) = rules.find(|rule| rule.serving < decision.serving) else {
        return String::new();
    };
    let note = format!(
        "Metrics are read from a sample of {} of {} droplets.",
        rule.serving, decision.serving
    );
    format!("{}\n", style.paint(Ink::Faint, &note))
}

pub fn rules(decision: &Decision, style: Style) -> String {
    if decision.rules.is_empty() {
        return "No targets are set.\n".to_owned();
    }
    if decision.rules.iter().any(|rule| rule.target.is_some()) {
        return targets(decision, style);
    }
    thresholds(decision, style)
}

fn thresholds(decision: &Decision, style: Style) -> String {
    let titles = ["METRIC", "VALUE", "SCALE UP", "SCALE DOWN", "WITH ONE LESS", "RESULT", "AGE"];
    let mut table = TextTable::new(&titles).fitted("RESULT", &["WITH ONE LESS", "AGE"]);

    for rule in &decision.rules {
        let metric = rule.metric;
        let higher_is_busier = metric.is_busier(1.0, 0.0);
        let (up_sign, down_sign) = if higher_is_busier { ('>', '<') } else { ('<', '>') };
        table.row(vec![
            plain(metric.title()),
            or_unknown(rule.value.map(|value| metric.format_mean(value, rule.margin))),
            threshold(metric, up_sign, rule.up),
            threshold(metric, down_sign, rule.down),
            projection(rule),
            vote(rule),
            plain(rule.at.map_or_else(String::new, |at| age(at, decision.at))),
        ]);
    }
    table.render(style)
}

fn threshold(metric: Metric, sign: char, value: Option<f64>) -> Cell {
    match value {
        Some(value) => plain(format!("{sign} {}", metric.format(value))),
        None => plain("off"),
    }
}

/// Returns the value that is expected with one droplet less.
fn projection(rule: &Rule) -> Cell {
    let Some(projected) = rule.projected else { return plain("") };
    let value = rule.metric.format(projected.value);
    if projected.too_busy { colored(value, Ink::Warning) } else { plain(value) }
}

fn targets(decision: &Decision, style: Style) -> String {
    let mut table = TextTable::new(&["METRIC", "VALUE", "TARGET", "RESULT", "AGE"]);
    for rule in &decision.rules {
        let at = rule.need.map(|need| need.at).or(rule.at);
        table.row(vec![
            plain(rule.metric.title()),
            or_unknown(decision.format_value(rule)),
            or_unknown(rule.target.map(|target| rule.metric.format(target))),
            vote(rule),
            plain(at.map_or_else(String::new, |at| age(at, decision.at))),
        ]);
    }
    table.render(style)
}

fn vote(rule: &Rule) -> Cell {
    match rule.vote {
        Vote::Up => colored("scale up", Ink::Warning),
        Vote::Down => colored("scale down", Ink::Good),
        Vote::NoChange => plain("no change"),
        Vote::Unknown => match rule.explain_unknown() {
            Some(cause) => colored(format!("unknown ({cause})"), Ink::Bad),
            None => {
                colored(format!("unknown (data from {} of {})", rule.known, rule.serving), Ink::Bad)
            }
        },
        Vote::Ignored => colored("ignored: out of reach for this size", Ink::Faint),
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::control::scaling::tests::spec;
    use crate::model::cluster::{Droplet, Estimate, LoadSample, Member, Role, Series};
    use crate::model::policy::{Policy, decide};

    /// Returns both tables for two droplets whose mean is 69%, after a sample of 51%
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
        let series = Series::new([Sample { at, value: 51.0 }]);
        let history = [(seen.members[0].droplet.id, [(Metric::Cpu, series)].into())].into();
        let shown = with_decisive_readings(&seen, &decision, &history);
        let style = Style::default();
        rules(&decision, style) + &super::super::members(&shown, &[], None, style).render(style)
    }

    #[test]
    fn both_tables_have_the_value_that_decides() {
        let [same, detached] = [2.0, 3.0].map(after_sample);
        assert!(
            same.contains("CPU     51%    60%     no change") && same.matches("51%").count() == 3,
            "{same}"
        );
        assert!(detached.contains("CPU     will be 76%  60%     scale up"), "{detached}");
    }
}
