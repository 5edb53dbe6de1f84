//! All outputs tell the same story, and the marks of the ruler hold.

use std::collections::HashSet;
use std::sync::Mutex;

use dropscale::app::commands::outputs::CommandOutputs;
use dropscale::tui::fixtures;

use super::day::{Day, Driver, Kind, Rule, Trouble};
use super::outputs::{Moment, end_without_scaling, moments, visits};
use super::random::draw;
use crate::random::seeds::{chosen_seeds, on_all_cores, try_seeds};
use crate::support::sample::sample;
use crate::tui::screen::snapshot;

/// Traffic is this far beyond a mark, because the samples of a day have up to 10% of noise.
const BEYOND: f64 = 0.1;

/// The minutes within which a mark has to lead to its change, once the API shows the traffic.
const ADDITION_MINUTES: u32 = 10;
const REMOVAL_MINUTES: u32 = 30;

/// Words of each cause, but for the guess of an overload.
const CAUSES: [&str; 13] = [
    "Overloaded. ",
    "Full at the maximum",
    "Traffic rose from",
    "seem to wait for something",
    "More droplets did not help",
    "may have stopped",
    "may be failing:",
    "Errors began when",
    "out of memory:",
    "The disk of",
    "The disks of",
    "CPU time",
    "The work is uneven",
];

fn has_any(text: &str, words: &[&str]) -> bool {
    words.iter().any(|word| text.contains(word))
}

/// Returns the words for slow responses in `status` and in `doctor`, and for errors in `doctor`.
fn words_of_harm(is_past: bool) -> [&'static [&'static str]; 3] {
    if !is_past {
        return [
            &["Slow responses:"],
            &["slow responses ("],
            &["requests fail (", "are server errors"],
        ];
    }
    [
        &["Slow responses before", "Slow responses when"],
        &["slow responses before", "slow responses when"],
        &["requests failed before", "requests failed when", "errors before", "errors when"],
    ]
}

/// Returns true for the words that stand in place of a cause.
pub fn is_unknown(cause: &str) -> bool {
    cause == "No cause is known" || cause.starts_with("No sample with")
}

/// Compares the screen with what the commands would say if they knew as much as its control loop.
fn contradiction(moment: &Moment) -> Option<String> {
    find_contradiction(moment, moment.commands(), false)
}

/// Compares the screen with commands that have read the cluster for themselves.
pub fn contradiction_with(moment: &Moment, commands: CommandOutputs) -> Option<String> {
    find_contradiction(moment, commands, CommandOutputs::is_cause_kept(&moment.0))
}

/// Commands that `may_know_less` cannot name a cause that rests on earlier samples, but name no other one.
fn find_contradiction(
    moment: &Moment,
    commands: CommandOutputs,
    may_know_less: bool,
) -> Option<String> {
    let CommandOutputs { status, status_json, doctor, warnings_of_down } = commands;
    let mut screen = moment.screen("");
    let overview = screen.text();
    screen.keys("d");
    let dialog = screen.text();
    let doctor = doctor.join("\n");
    let header = overview.lines().next().unwrap();
    let headline = overview.lines().nth(1).unwrap().trim();

    let title = headline.split("  ").next().unwrap();
    let is_slow = title.starts_with("! Slow") || title.starts_with("! Was slow");
    let is_overloaded = title.starts_with("! Overloaded, ");
    let has_errors =
        title.contains('%') && (title.contains(" fail") || title.contains(" unanswered"));
    let is_down = title == "✗ Down";
    let has_harm = is_slow || is_overloaded || has_errors || is_down;
    let is_diagnosed = has_any(&status, &["responses take", "responses took", "requests fail"]);

    // Every output must have the tense of the headline.
    let is_past = has_any(title, &[" failed", " were unanswered", "Was slow"]);
    let [slow_in_status, slow_in_doctor, errors_in_doctor] = words_of_harm(is_past);
    let doctor_has_errors = has_any(&doctor, errors_in_doctor);

    let capacity_in = |text: &str| {
        let forms = ["/s of about ", "/s, capacity about ", "/s, capacity "];
        let (_, rest) = forms.iter().find_map(|form| text.split_once(form))?;
        Some(rest.split_once("/s")?.0.to_owned())
    };
    // Only programs get an estimate that the traffic has left behind.
    let capacity = &status_json["capacity"];
    let is_capacity_exceeded = capacity["requestsPerSecond"].as_f64() > capacity["fullAt"].as_f64();
    let does_json_agree = match capacity_in(&status) {
        Some(_) => !capacity.is_null(),
        None => capacity.is_null() || (is_capacity_exceeded && !has_harm),
    };
    let has_chart = overview.contains("╭ Requests");
    // During an operation, the dialog plans for the droplets after it, and `down` has no plan.
    let has_plan = dialog.contains("Deletes") && !dialog.contains("Starts    after");
    let down_overloads = warnings_of_down.iter().any(|(name, text)| {
        dialog.contains(&format!("Deletes   {name}")) && text.contains("would be overloaded")
    });
    // The dialog describes the cluster afterwards, but `down` only warns of what it takes away.
    let mut serving = moment.0.clusters[0].observation().unwrap().serving();
    let takes_capacity =
        serving.any(|member| dialog.contains(&format!("Deletes   {}", member.droplet.name)));
    let dialog_overloads = dialog.contains(", overloaded") || dialog.contains("→ overloaded");

    let cause = CommandOutputs::cause_in(&moment.0).unwrap_or_default();
    let agrees = |text: &str| {
        text.contains(cause) || (may_know_less && !CAUSES.iter().any(|other| text.contains(other)))
    };
    let checks = [
        ("cause in the headline", !has_harm || is_unknown(cause) || overview.contains(cause)),
        ("cause in status", agrees(&status)),
        ("cause in doctor", agrees(&doctor)),
        ("healthy during harm", !(has_harm && header.contains('●'))),
        ("harm only in the diagnosis", has_harm || !is_diagnosed || status.contains(" recently")),
        ("slow in status", is_slow == has_any(&status, slow_in_status)),
        ("slow in doctor", is_slow == has_any(&doctor, slow_in_doctor)),
        (
            "overload in status",
            is_overloaded == status.lines().any(|line| line.starts_with("Overloaded:")),
        ),
        ("overload in doctor", is_overloaded == doctor.contains("is overloaded")),
        ("errors in doctor", is_down || has_errors == doctor_has_errors),
        ("room during harm", !(has_harm && status.contains("Room for"))),
        ("capacity", !has_chart || capacity_in(&overview) == capacity_in(&status)),
        ("capacity in JSON", does_json_agree),
        ("removal", !has_plan || down_overloads == (takes_capacity && dialog_overloads)),
    ];
    let (name, _) = checks.into_iter().find(|(_, holds)| !holds)?;
    Some(format!("{name}\n{overview}\n{dialog}\n{status}\n{doctor}"))
}

/// Repeats a day with the traffic just beyond each mark that the ruler has at its end.
fn wrong_mark(day: &Day, end: &Moment) -> Option<String> {
    let rate = day.rate + day.steps.iter().map(|step| step.add).sum::<f64>();
    let [removal, addition] = end.marks();
    let cases = [(removal, -BEYOND, REMOVAL_MINUTES), (addition, BEYOND, ADDITION_MINUTES)];

    let lag_s = day.reports.extra_lags_s.into_iter().max().unwrap();
    let lag_minutes = lag_s / 60;

    for (mark, beyond, minutes) in cases {
        let Some(mark) = mark else { continue };
        let longer = Day { minutes: day.minutes + lag_minutes + minutes, ..day.clone() };
        let (after, outcome) =
            moments(&longer.with_step(day.minutes, mark * (1.0 + beyond) - rate), true);

        let mut later = outcome.scalings.iter().filter(|it| it.minute + 1 >= day.minutes);
        if !later.any(|scaling| (scaling.to > scaling.from) == (beyond > 0.0)) {
            return Some(format!(
                "no change beyond {mark}/s\n{}\n{}\n{outcome}",
                end.screen("w").text(),
                after.last().unwrap().screen("w").text()
            ));
        }
    }
    None
}

/// Returns a random day that ends half an hour after its last change.
fn settled_day(seed: u64) -> Day {
    let mut day = draw(seed);
    day.minutes = day.last_change(u32::MAX) + 30;
    day
}

fn try_outputs(seed: u64) -> Option<String> {
    let day = settled_day(seed);
    let mut visits = visits(&day, 9).into_iter();
    let fault = visits.find_map(|(moment, commands)| contradiction_with(&moment, commands))?;
    Some(format!("seed {seed}: {fault}\n{day:?}"))
}

/// Numbers of days. The ruler has no mark while something holds both changes back.
#[derive(Debug, Default)]
struct MarkScore {
    right: usize,
    wrong: usize,
    without_mark: usize,
}

fn score_marks(seeds: Vec<u64>) -> MarkScore {
    let score = Mutex::new(MarkScore::default());
    on_all_cores(seeds, |seed| {
        let day = settled_day(seed);
        let end = moments(&day, true).0.pop().unwrap();
        if end.marks() == [None; 2] {
            score.lock().unwrap().without_mark += 1;
        } else if let Some(fault) = wrong_mark(&day, &end) {
            println!("seed {seed}: {fault}\n{day:?}");
            score.lock().unwrap().wrong += 1;
        } else {
            score.lock().unwrap().right += 1;
        }
    });
    let score = score.into_inner().unwrap();
    println!("{score:?}");
    assert!(score.without_mark * 3 <= score.right, "too few days have a readable mark");
    score
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn along_random_days_the_outputs_agree_and_the_marks_hold() {
    let seeds: Vec<u64> = (1994..2006).collect();
    try_seeds(seeds.clone(), try_outputs, "many_seeds_of_consistency");
    assert_eq!(score_marks(seeds).wrong, 0);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn all_outputs_of_a_control_loop_name_the_cause_that_it_has_kept() {
    let database = Trouble::always(Kind::Throughput { rate: 170.0, timeout_s: 2 });
    let days = [
        Day::new(3, 50.0, 40).with(Trouble::since(Kind::SlowDatabase, 2)),
        Day::new(3, 50.0, 40).with(Trouble::since(Kind::OutdatedSnapshot, 2)).with_step(2, 110.0),
        Day::new(3, 50.0, 40)
            .with(database)
            .with(Trouble::always(Kind::Collapse))
            .with_step(2, 70.0),
    ];
    let mut moments: Vec<Moment> = days.iter().flat_map(|day| moments(day, true).0).collect();
    moments.retain(|moment| CommandOutputs::is_cause_kept(&moment.0));
    assert!(!moments.is_empty());
    assert_eq!(moments.iter().find_map(contradiction), None);
}

/// The first two days have large clusters, whose visits exceed the request limit of one token. The
/// traffic of the last day is beyond its estimated capacity.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_outputs_agree_in_a_large_cluster_and_beyond_its_capacity() {
    try_seeds(vec![4, 11, 101], try_outputs, "many_seeds_of_consistency");
}

/// A sample arrives after the control loop has read, and a removal concerns a clone that does not serve.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_outputs_agree_with_late_metrics() {
    try_seeds(vec![90_005, 90_007, 90_043], try_outputs, "many_seeds_of_consistency");
}

#[test]
fn an_overload_that_only_the_dialog_foresees_is_a_contradiction() {
    let end = end_without_scaling(&Day::new(2, 70.0, 2));
    assert_eq!(contradiction(&end), None);

    let mut commands = end.commands();
    commands.warnings_of_down.clear();
    let fault = contradiction_with(&end, commands).unwrap();
    assert!(fault.starts_with("removal\n"), "{fault}");
}

#[test]
fn a_capacity_that_one_output_lacks_is_a_contradiction() {
    let end = end_without_scaling(&Day::new(3, 55.0, 2));
    assert_eq!(contradiction(&end), None);
    let fault_of = |change: fn(&mut CommandOutputs)| {
        let mut commands = end.commands();
        change(&mut commands);
        contradiction_with(&end, commands).unwrap()
    };

    let fault = fault_of(|commands| commands.status_json["capacity"] = serde_json::Value::Null);
    assert!(fault.starts_with("capacity in JSON\n"), "{fault}");
    let fault = fault_of(|commands| commands.status = commands.status.replace("/s of about", ""));
    assert!(fault.starts_with("capacity\n"), "{fault}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn traffic_between_the_marks_changes_nothing() {
    let day = Day::new(5, 54.0, 10).by(Rule::Cpu, Driver::Service);
    let [removal, addition] = end_without_scaling(&day).marks().map(Option::unwrap);

    for rate in sample(2, [removal * 1.05, addition * 0.93]) {
        let longer = Day { minutes: 30, ..day.clone() }.with_step(10, rate - day.rate);
        assert_eq!(moments(&longer, true).1.counts(), [5], "{rate}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_learned_limit_moves_the_marks_and_warns_of_a_removal() {
    let day = Day { stored_limit: Some((26.0, 1)), ..Day::new(5, 22.0, 2) };
    let end = end_without_scaling(&day);

    let [removal, addition] = end.marks().map(Option::unwrap);
    assert!(
        (85.0..=89.0).contains(&removal) && (119.0..=123.0).contains(&addition),
        "{removal} {addition}"
    );
    assert!(end.commands().status.contains("of about 130/s, by the learned limit"));
    assert!(end.commands().warnings_of_down["web004"].contains("4 droplets can take about 100/s"));

    end.screen(":forget").expect("asks first");

    let dialog = end.screen("dd");
    dialog.expect("of about 78/s, overloaded");
    let green = fixtures::options().theme.ok.fg;
    assert!(
        !dialog.buffer().content.iter().any(|cell| cell.symbol() == "%" && Some(cell.fg) == green)
    );
}

#[test]
fn slowness_without_a_target_shows_but_is_no_problem() {
    let end =
        end_without_scaling(&Day::new(4, 50.0, 10).with(Trouble::since(Kind::ThirdParty(4000), 2)));

    let why = end.screen("w");
    why.expect("! Slow, ");
    why.expect("▼ no removal while visitors suffer, until ");
    why.expect_absent("of about");
    assert_eq!(contradiction(&end), None);

    let findings = &end.commands().status_json["findings"];
    assert!(findings.as_array().unwrap().iter().all(|it| it["level"] == "info"), "{findings}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_loss_of_a_droplet_is_not_just_tight_while_visitors_suffer() {
    let day = Day { stored_limit: Some((26.0, 1)), ..Day::new(5, 22.0, 10) };
    end_without_scaling(&day).screen("w").expect("tight");

    let day = day.with(Trouble::since(Kind::ThirdParty(4000), 2));
    end_without_scaling(&day).screen("w").expect_absent("tight");
}

#[test]
fn one_busy_droplet_of_four_stands_out() {
    let day = Day::new(4, 40.0, 2);
    end_without_scaling(&day).screen("").expect_absent("others");

    let day = day.with(Trouble::always(Kind::Backup).on("web002"));
    let screen = end_without_scaling(&day).screen("");
    screen.expect("CPU high, others");

    // The first row is selected, and `d` would propose it for removal.
    screen.expect_absent("problems first");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn after_a_scale_up_the_dialog_starts_from_the_expected_load() {
    let (moments, _) = moments(&Day::new(5, 84.0, 12).by(Rule::Cpu, Driver::Service), true);
    let expecting = moments.iter().find(|it| it.commands().status.contains("will be ")).unwrap();
    expecting.screen("d").expect("will be ");

    for moment in &moments {
        moment.screen("").expect_absent("CPU low");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_steps_follow_a_wave() {
    let day = Day::new(3, 55.0, 50).by(Rule::Cpu, Driver::Service);
    let (moments, _) = moments(&day.with_ramp(2, 20, 200.0).with_ramp(26, 8, -100.0), true);

    let mut why = moments.last().unwrap().screen("w");
    snapshot("why-capacity-120x36", &why);
    why.resize(80, 24);
    snapshot("why-capacity-80x24", &why);
    for (width, height) in [(50, 12), (60, 20), (300, 100)] {
        why.resize(width, height);
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn traffic_beyond_the_capacity_is_warm() {
    let colours = |add| {
        let end = end_without_scaling(&Day::new(3, 55.0, 8).with_step(1, add));
        assert_eq!(contradiction(&end), None);
        let why = end.screen("w");
        let area = why.buffer().content.iter().filter(|cell| cell.symbol() == "⣿");
        area.map(|cell| cell.fg).collect::<HashSet<_>>()
    };
    assert!(!colours(200.0).is_subset(&colours(60.0)));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_wait_names_its_end() {
    let day = Day { min: 2, ..Day::new(1, 30.0, 8) };
    let (moments, _) = moments(&day, true);
    let end = moments.last().unwrap();

    let status = end.commands().status;
    assert!(status.contains("but new clones stay for 10m more"), "{status}");
    end.screen("w").expect("▼ the minimum is reached");
}

#[test]
fn what_autoscaling_would_do_is_no_event() {
    let day = Day { min: 3, ..Day::new(3, 20.0, 2) }.by(Rule::Cpu, Driver::Service);
    let end = moments(&day, true).0.pop().unwrap();

    assert!(
        end.0.clusters[0]
            .events
            .iter()
            .any(|event| event.text().plain().contains("would scale down"))
    );
    end.screen("e").expect_absent("would scale down");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_droplets_that_a_forecast_plans_for_are_not_too_few() {
    let day = Day::new(6, 72.0, 2);
    let end = end_without_scaling(&day);
    end.screen("w").expect("the forecast needs 6 droplets");
    end.screen("w").expect("Shortage    none");
    end.screen("d").expect("this load needs 6 droplets");

    end_without_scaling(&day.by(Rule::Cpu, Driver::Service))
        .screen("w")
        .expect("Shortage    too few");
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "takes many minutes"]
    fn many_seeds_of_consistency() {
        try_seeds(chosen_seeds(), try_outputs, "many_seeds_of_consistency");
    }
}

mod measurements {
    use super::*;

    /// A mark is an estimate, which cannot know of a bottleneck that the site has never reached.
    #[test]
    #[ignore = "takes many minutes"]
    fn the_score_of_the_marks() {
        let MarkScore { right, wrong, .. } = score_marks(chosen_seeds());
        assert!(wrong * 20 <= right + wrong, "more than 5% of the marks are wrong");
    }
}
