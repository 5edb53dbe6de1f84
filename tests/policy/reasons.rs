//! The sentence of a decision names its cause, and its numbers lead to its count.

use dropscale::cluster::{Metric, Reading};
use dropscale::policy::{Reason, decide};
use proptest::prelude::*;
use regex::Regex;

use super::target::{history, policy, with_history};
use super::{at, spec};

fn why(steps: &[(f64, f64)], serving: usize) -> Option<String> {
    let mut seen = with_history(history(Metric::Cpu, steps));
    seen.members.truncate(serving);
    let decision = decide(&seen, &spec(), &policy());
    matches!(decision.reason, Reason::Target { .. }).then(|| decision.why())
}

#[test]
fn a_value_that_differs_from_the_table_says_which_it_is() {
    let mut seen = with_history(history(Metric::Cpu, &[(4.0, 84.0); 10]));
    for (mean, text) in [(84.2, "CPU 84%, target"), (65.0, "CPU 84% in the last sample, target")] {
        for member in &mut seen.members {
            member.readings.insert(Metric::Cpu, Reading { value: mean, at: at(-60) });
        }
        assert!(decide(&seen, &spec(), &policy()).why().starts_with(text));
    }
}

#[test]
fn lost_droplets_are_the_cause_and_not_the_load() {
    assert_eq!(why(&[(6.0, 58.0); 10], 5).unwrap(), "only 5 of 6 droplets still serve, and CPU needs 6");
}

proptest! {
    #[test]
    fn a_reader_can_calculate_the_count(steps in prop::collection::vec((10..120_u8, 1.0..100.0_f64), 1..12), lost in 0..2_usize) {
        let steps: Vec<(f64, f64)> = steps.into_iter().map(|(tenths, cpu)| (f64::from(tenths) / 10.0, cpu)).collect();
        let serving = with_history(history(Metric::Cpu, &steps)).members.len().saturating_sub(lost).max(1);
        let text = why(&steps, serving).unwrap();
        let lost = Regex::new("^only ([0-9]+) of ([0-9]+) droplets still serve, and CPU needs ([0-9]+)$").unwrap();
        let counted = Regex::new("^CPU (?:was )?(just over )?([0-9]+)%(?: with ([0-9.]+) droplets?)?, target 60%, needs ([0-9]+) droplets?(.*)").unwrap();
        if let Some(found) = lost.captures(&text) {
            let [now, before, needed] = [1, 2, 3].map(|index| found[index].parse::<usize>().unwrap());
            prop_assert!(now == serving && now < needed && needed <= before, "{text}");
            return Ok(());
        }
        let found = counted.captures(&text).ok_or_else(|| TestCaseError::fail(text.clone()))?;
        let number = |index| found.get(index).map(|it| it.as_str().parse::<f64>().unwrap());
        let (value, needed) = (number(2).unwrap(), number(4).unwrap());
        let count = |value: f64| (value * number(3).unwrap_or(serving as f64) / 60.0 - 1e-6).ceil().max(1.0);
        // Only "just over" may need more than the printed value does, and only rounding up may need less.
        let highest = count(if found.get(1).is_some() { value + 0.5 } else { value });
        prop_assert!((count(value - 0.5)..=highest).contains(&needed) || found[5].contains("a full CPU"), "{text}");
    }
}
