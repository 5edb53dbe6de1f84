//! The sentence of a decision starts with the change and its cause, is true, and fits a line.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use dropscale::cluster::{
    DropletStatus, Estimate, Health, Member, Metric, Nonce, Observation, OperationTag, Role,
    Sample, Series,
};
use dropscale::policy::{ForecastMode, Policy, ScalingAction, decide};
use proptest::prelude::*;
use regex::Regex;

use super::target::{history, policy, with_history};
use super::{loads, spec};

/// A cluster after these steps, each with its droplets, the mean of a metric, and all requests.
fn after(metric: Metric, steps: &[(f64, f64, f64)]) -> Observation {
    let history = history(
        metric,
        &steps.iter().map(|(serving, value, _)| (*serving, *value)).collect::<Vec<_>>(),
    );
    let requests = history
        .iter()
        .zip(steps)
        .map(|(sample, (.., rate))| Sample { at: sample.at, value: *rate });
    Observation { requests: Arc::new(Series::new(requests)), ..with_history(history) }
}

/// Half an hour in which CPU and requests have moved evenly between two values, and then stayed for
/// 12 minutes.
fn moving(serving: f64, cpu: [f64; 2], requests: [f64; 2]) -> Observation {
    let between =
        |[from, to]: [f64; 2], step: i32| from + (to - from) * f64::from(step.min(9)) / 9.0;
    after(
        Metric::Cpu,
        &(0..16)
            .map(|step| (serving, between(cpu, step), between(requests, step)))
            .collect::<Vec<_>>(),
    )
}

fn sentence(seen: &Observation) -> String {
    decide(seen, &spec(), &policy()).describe(seen).plain()
}

#[test]
fn requests_are_the_cause_only_if_they_moved_with_the_load() {
    for (cpu, requests, text) in [
        ([55.0, 70.0], [200.0, 250.0], "4 → 5: requests rose to 250/s, CPU 70%"),
        ([55.0, 70.0], [200.0, 200.0], "4 → 5: CPU rose to 70%, target 60%"),
        ([50.0, 70.0], [200.0, 222.0], "4 → 5: CPU rose to 70%, target 60%"),
        ([55.0, 40.0], [200.0, 144.0], "4 → 3: requests fell to 144/s, CPU 40%"),
        ([55.0, 40.0], [144.0, 200.0], "4 → 3: CPU fell to 40%, target 60%"),
        ([40.0, 40.0], [144.0, 144.0], "4 → 3: CPU 40%, target 60%"),
    ] {
        assert_eq!(sentence(&moving(4.0, cpu, requests)), text);
    }
}

#[test]
fn a_dead_clone_that_leaves_first_takes_no_serving_droplet_away() {
    let mut seen = moving(4.0, [40.0, 40.0], [144.0, 144.0]);
    let mut dead = seen.members.last().unwrap().clone();
    dead.droplet.id.0 += 1;
    dead.health = Health::Unhealthy;
    seen.members.push(dead);
    assert_eq!(sentence(&seen), "scale down: CPU 40%, target 60%");

    seen.members.last_mut().unwrap().droplet.tags.push("dropscale:protect".to_owned());
    assert_eq!(sentence(&seen), "4 → 3: CPU 40%, target 60%");
}

#[test]
fn a_short_response_time_is_not_the_cause_of_a_removal() {
    let mut seen = moving(8.0, [40.0, 25.0], [230.0, 144.0]);
    for sample in &mut seen.history {
        sample.values.insert(Metric::ResponseTime, Estimate::exact(97.0));
    }
    let policy = Policy {
        targets: BTreeMap::from([(Metric::Cpu, 60.0), (Metric::ResponseTime, 250.0)]),
        ..policy()
    };
    let decision = decide(&seen, &spec(), &policy);
    assert_eq!(decision.describe(&seen), "8 → 7: requests fell to 144/s, CPU 25%");
    assert_eq!(decision.logged_reason().to_string(), "CPU 25%, target 60%");
}

#[test]
fn lost_droplets_are_the_cause_and_not_the_load() {
    let with = |change: fn(&mut Vec<Member>)| {
        let mut seen = moving(4.0, [58.0; 2], [200.0; 2]);
        change(&mut seen.members);
        sentence(&seen)
    };
    assert_eq!(
        with(|all| all[2].droplet.status = DropletStatus::Off),
        "3 → 4: web002 is off, CPU would be 77%"
    );
    assert_eq!(
        with(|all| all[2].health = Health::Unhealthy),
        "3 → 4: web002 failed, CPU would be 77%"
    );
    assert_eq!(with(|all| all[2].attached = false), "3 → 4: web002 is out, CPU would be 77%");
    assert_eq!(
        with(|all| all.truncate(3)),
        "3 → 4: the load of 4 droplets is now on 3, CPU would be 77%"
    );
}

fn any_cluster() -> impl Strategy<Value = (Observation, Policy)> {
    let targets = [
        (Metric::Cpu, 60.0),
        (Metric::Load, 60.0),
        (Metric::Requests, 40.0),
        (Metric::OutboundBandwidth, 50.0),
        (Metric::ResponseTime, 50.0),
        (Metric::Memory, 80.0),
    ];
    let modes = [ForecastMode::Off, ForecastMode::On, ForecastMode::Full];
    let steps = prop::collection::vec((2..60_u8, 1.0..100.0_f64, 1.0..50_000.0_f64), 1..14);
    let parts = (
        prop::sample::select(targets.to_vec()),
        prop::sample::select(modes.to_vec()),
        steps,
        0..6_usize,
        1..60_usize,
    );
    parts.prop_map(|((metric, target), forecast, steps, trouble, name_length)| {
        let steps: Vec<_> = steps
            .into_iter()
            .map(|(halves, value, rate)| (f64::from(halves) / 2.0, value, rate))
            .collect();
        let mut seen = after(metric, &steps);
        let last = seen.members.last_mut().unwrap();
        last.droplet.name = "w".repeat(name_length);
        match trouble {
            0 => last.droplet.status = DropletStatus::Off,
            1 => last.health = Health::Unhealthy,
            2 => seen.history.last_mut().unwrap().missing = 1,
            _ => {}
        }
        (
            seen,
            Policy {
                targets: BTreeMap::from([(metric, target)]),
                forecast,
                min: 2,
                max: 40,
                ..policy()
            },
        )
    })
}

static STATISTICS: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\.[0-9]+ droplet|certain|±|sampled|last sample").unwrap());
static COMPARED: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("([0-9]+)%(?: expected)?, target 60%").unwrap());
static COUNTED: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new("^no change: CPU (?:will be )?([0-9]+)%, target 60%, needs ([0-9]+) droplets?$")
        .unwrap()
});

proptest! {
    #[test]
    fn a_reason_starts_with_the_change_and_fits_80_columns((seen, policy) in any_cluster()) {
        let decision = decide(&seen, &spec(), &policy);
        // A refusal comes with advice of any length.
        let text = if decision.action == decision.wanted { decision.describe(&seen).plain() } else { format!("no change: {}", decision.why()) };
        let serving = seen.serving().count();
        let dead_clones = seen.members.iter().filter(|it| it.role == Role::Clone && it.health == Health::Unhealthy);
        let after_removal = decision.desired + dead_clones.count();
        let start = match decision.action {
            ScalingAction::Up => format!("{serving} → {}: ", decision.desired),
            ScalingAction::Down if decision.target().is_none() && after_removal < serving => format!("{serving} → {after_removal}: "),
            action => format!("{action}: "),
        };
        prop_assert!(text.starts_with(&start) && text.matches('→').count() <= 1, "{text}");
        prop_assert!(text.chars().count() <= 80 && !text.ends_with('…') && !STATISTICS.is_match(&text), "{text}");
    }

    #[test]
    fn a_reason_is_true((seen, policy) in any_cluster()) {
        let decision = decide(&seen, &spec(), &policy);
        let (text, (now, earlier)) = (decision.describe(&seen).plain(), seen.requests.samples().split_last().unwrap());
        for (verb, sign) in [("rose", 1.0), ("fell", -1.0)] {
            let has_moved = earlier.iter().any(|then| (now.value - then.value) * sign > 0.0)
                && text.contains(&format!("{verb} to {}", Metric::Requests.format(now.value)));
            prop_assert!(has_moved || !text.contains(&format!("requests {verb}")), "{text}");
        }
        if let Some((_, numbers)) = COUNTED.captures(&text).map(|found| found.extract::<2>()) {
            let [value, needed] = numbers.map(|number| number.parse::<f64>().unwrap());
            let count = |value: f64| (value * decision.serving as f64 / 60.0).ceil().max(1.0);
            prop_assert!((count(value - 0.5)..=count(value + 0.5)).contains(&needed), "{text}");
        }
    }

    #[test]
    fn a_scale_up_never_quotes_a_value_below_its_target((seen, policy) in any_cluster()) {
        let decision = decide(&seen, &spec(), &policy);
        for text in [decision.why(), decision.logged_reason().to_string()] {
            if decision.wanted == ScalingAction::Up && let Some(found) = COMPARED.captures(&text) {
                prop_assert!(found[1].parse::<u32>().unwrap() >= 60, "{text}");
            }
        }
    }

    #[test]
    fn thresholds_fit_80_columns(load in 0.0..2.0_f64, count in 1..5_usize) {
        let mut seen = loads(&vec![load; count]);
        let metrics = [Metric::Load, Metric::Cpu, Metric::Memory, Metric::OutboundBandwidth];
        for member in &mut seen.members {
            member.readings = metrics.map(|metric| (metric, member.readings[&Metric::Load])).into();
        }
        let [scale_up, scale_down] = [1.2, 0.6].map(|limit| metrics.map(|metric| (metric, limit)).into());
        let why = decide(&seen, &spec(), &Policy { scale_up, scale_down, ..super::policy() }).why();
        prop_assert!(why.chars().count() <= 67 && !why.is_empty() && !why.ends_with('…'), "{why}");
    }
}

#[test]
fn a_high_expected_value_is_not_explained_by_the_wait_for_a_removal() {
    let policy = Policy { forecast: ForecastMode::Full, ..policy() };
    let mut seen = moving(4.0, [90.0, 41.0], [300.0, 200.0]);
    let operation = OperationTag { at: seen.at, nonce: Nonce::new(1) };
    for member in &mut seen.members[2..] {
        member.droplet.tags.push(operation.pending());
    }
    let text = decide(&seen, &spec(), &policy).describe(&seen).plain();
    assert!(text.contains("CPU is expected to reach 82% with 2 droplets serving"), "{text}");
}
