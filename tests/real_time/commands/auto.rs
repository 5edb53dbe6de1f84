//! `auto`, with cooldown, pause and limits.

use std::process::Stdio;
use std::time::Duration;

use dropscale::cluster::{Nonce, OperationTag};
use jiff::{SignedDuration, Timestamp};
use serde_json::json;

use super::{AMPLE_TIME, program, quick, quick_config, run, terminate};
use crate::poll;
use crate::simulated_api::{Api, scenario};
use crate::support::sample::sample;

#[test]
fn auto_waits_for_the_cooldown_and_succeeds() {
    let server = Api::new(1, 0.9);
    server.tag("base", &format!("scaling-web-{}", Timestamp::now().as_second() - 30));
    let (code, document, _) = run(&server.url, &["auto"]);
    assert_eq!(
        (code, &document["status"]["clusterMetrics"]["valid"]),
        (0, &json!(false)),
        "{document}"
    );
    assert_eq!(document["scaleUp"], json!({ "success": false, "msg": "" }));
    // A requested operation ignores it.
    let (_, document, _) = run(&server.url, &["up", "--dry-run"]);
    assert_eq!(document["plan"]["warnings"], json!([]), "{document}");
    assert!(server.is_unchanged());
}

#[test]
fn auto_scales_up_under_load() {
    let cloud = Api::new(1, 0.9);
    let (code, document, err) = quick(&cloud, &["auto"]);
    assert_eq!((code, &document["scaleUp"]["success"]), (0, &json!(true)), "{document} {err}");
    assert_eq!(
        (&document["status"]["scaleUp"], &document["scaleDown"]["success"]),
        (&json!(true), &json!(false))
    );
    assert_eq!(cloud.members(), ["base", "web001", "web002"]);
    let (code, document, _) = quick(&cloud, &["auto"]);
    assert_eq!((code, &document["scaleUp"]["success"]), (0, &json!(false)), "it cools down");
    assert_eq!(cloud.droplets().len(), 3);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn auto_gives_no_advice_on_the_operation_that_it_has_finished() {
    let [pending, draining] = [OperationTag::pending, OperationTag::draining];
    let cases = [
        (pending, "json", "\"recovery\""),
        (pending, "text", "done: "),
        (draining, "json", "\"recovery\""),
        (draining, "text", "done: "),
    ];
    for (tag, format, result) in sample(2, cases) {
        let (cloud, home) = (Api::new(2, 0.25), tempfile::tempdir().unwrap());
        let at = Timestamp::now() - SignedDuration::from_mins(1);
        cloud.tag("web002", &tag(&OperationTag { at, nonce: Nonce::new(1) }));

        let config = quick_config(home.path(), AMPLE_TIME);
        let arguments = ["--config", &config, "auto", "-o", format];
        let output = program(home.path(), &cloud.url, &arguments).output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(text.contains(result) && !text.contains("doctor --fix"), "{text}");
    }
}

#[test]
fn every_command_takes_times_in_words_and_says_how_it_read_one_with_two_meanings() {
    let (cloud, home) = (Api::new(1, 0.25), tempfile::tempdir().unwrap());
    let cases = [
        (&["pause", "tomorrow 6pm"][..], " 18:00 UTC on every machine"),
        (&["pause", "18:00:00"], "read as a duration of 18h"),
        (&["limits", "--max", "4", "--until", "18:00:00"], "read as a time of day"),
        (&["limits", "--max", "4", "--until", "mon 8am EST"], " 13:00"),
        (&["history", "--since", "yesterday"], " 00:00 UTC"),
        (&["history", "--since", "-2h"], "limits"),
        (&["history", "--since", "08:02:00"], "write \"at 08:02:00\""),
    ];
    for (arguments, expected) in sample(7, cases) {
        let output =
            program(home.path(), &cloud.url, arguments).args(["-o", "text"]).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.success() && text.contains(expected), "{arguments:?}: {text}");
    }
}

#[test]
fn a_pause_from_the_command_line_is_in_the_history() {
    let (api, home) = (Api::new(1, 0.25), tempfile::tempdir().unwrap());
    let run =
        |arguments: &[&str]| super::program(home.path(), &api.url, arguments).output().unwrap();
    for arguments in [&["pause", "2h"][..], &["resume"], &["resume"]] {
        assert_eq!(run(arguments).status.code(), Some(0));
    }
    let history = String::from_utf8(run(&["history", "-o", "text"]).stdout).unwrap();
    assert_eq!(
        [" pause ", " resume "].map(|kind| history.matches(kind).count()),
        [1, 1],
        "{history}"
    );
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_pause_stops_autoscaling_but_not_manual_commands_until_it_ends() {
    let cloud = Api::new(1, 0.9);
    let (code, document, err) = quick(&cloud, &["pause", "2h"]);
    assert_eq!((code, &document["success"]), (0, &json!(true)), "{document} {err}");
    assert_eq!(cloud.tags("base", "dropscale:pause:web:").len(), 1);
    let (code, document, _) = quick(&cloud, &["auto"]);
    assert_eq!((code, &document["scaleUp"]["success"]), (0, &json!(false)), "{document}");
    let recommendation = document["status"]["recommendation"].as_str().unwrap();
    assert!(
        recommendation.starts_with("no change: autoscaling is paused for another"),
        "{recommendation}"
    );
    assert!(
        (7100..=7200).contains(&document["status"]["pauseRemaining"].as_u64().unwrap()),
        "{document}"
    );
    let (code, document, _) = quick(&cloud, &["doctor"]);
    assert!(
        code == 0 && document["checks"].to_string().contains("`dropscale resume --config"),
        "{document}"
    );
    let (_, document, _) = quick(&cloud, &["up", "--dry-run"]);
    assert!(
        document["plan"]["warnings"][0].as_str().unwrap().contains("autoscaling is paused"),
        "{document}"
    );

    quick(&cloud, &["pause", "1h"]);
    assert_eq!(
        cloud.tags("base", "dropscale:pause:web:").len(),
        1,
        "a new pause replaces the previous one"
    );
    let (code, document, _) = quick(&cloud, &["resume"]);
    assert_eq!((code, cloud.tags("base", "dropscale:pause:").len()), (0, 0), "{document}");
    assert_eq!(quick(&cloud, &["resume"]).1["msg"], "Autoscaling of web was not paused");
    let (_, document, _) = quick(&cloud, &["auto"]);
    assert_eq!(document["scaleUp"]["success"], true, "{document}");
}

#[test]
fn a_target_adds_as_many_clones_as_needed_at_once() {
    let cloud = Api::new(1, 0.9);
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), AMPLE_TIME);
    let text = std::fs::read_to_string(&path).unwrap();
    // The simulated account has a sample each second.
    let text =
        text.replace("[clusters.web]", "[clusters.web]\ntarget.cpu = 40") + "metrics_step = '1s'\n";
    std::fs::write(&path, text).unwrap();
    let (code, document, err) = run(&cloud.url, &["--config", &path, "auto"]);
    assert_eq!((code, &document["scaleUp"]["success"]), (0, &json!(true)), "{document} {err}");
    let recommendation = document["status"]["recommendation"].as_str().unwrap();
    assert!(
        recommendation.starts_with("scale up: 2 → 5: CPU ")
            && recommendation.contains("target 40%"),
        "{recommendation}"
    );
    let mut members = cloud.members();
    members.sort();
    assert_eq!(members, ["base", "web001", "web002", "web003", "web004"]);
}

#[test]
fn advice_changes_nothing() {
    let cloud = Api::new(1, 0.9);
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), AMPLE_TIME);
    let text = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, text.replace("[clusters.web]", "[clusters.web]\nmode = 'advise'"))
        .unwrap();
    cloud.tag("base", "dropscale:pause:web:1700000000");
    let (code, document, _) = run(&cloud.url, &["--config", &path, "auto"]);
    let recommendation = document["status"]["recommendation"].as_str().unwrap();
    assert!(code == 0 && recommendation.contains("would scale up"), "{recommendation}");
    assert!(cloud.is_unchanged());
}

#[test]
fn the_spending_limit_counts_the_price_of_the_new_clone() {
    // Two droplets for $12 each. A clone of the configured size costs $24.
    let cloud = Api::new(1, 0.9);
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), AMPLE_TIME);
    let text = std::fs::read_to_string(&path).unwrap();
    let auto = |limit: u32| {
        let settings =
            format!("[clusters.web]\nmax_monthly_cost = {limit}\nclone.size = 's-2vcpu-4gb'");
        std::fs::write(&path, text.replace("[clusters.web]", &settings)).unwrap();
        run(&cloud.url, &["--config", &path, "auto", "--dry-run"]).1
    };
    let refused = auto(47);
    let recommendation = refused["status"]["recommendation"].as_str().unwrap();
    assert!(
        recommendation.contains("another droplet would exceed the spending limit of $47/mo"),
        "{recommendation}"
    );
    let planned = auto(48);
    assert_eq!(planned["scaleUp"]["plan"]["price"]["monthly"], 24.0, "{planned}");
}

#[test]
fn status_shows_the_limits_of_the_schedule() {
    let cloud = Api::new(1, 0.25);
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), AMPLE_TIME);
    let text = std::fs::read_to_string(&path).unwrap();
    // One entry began an hour ago, and the other one begins in an hour.
    let at = |hours: i64| {
        (Timestamp::now() + SignedDuration::from_hours(hours)).strftime("%H:%M").to_string()
    };
    let entries =
        format!("{{ at = '{}', min = 2, max = 7 }}, {{ at = '{}', max = 3 }}", at(-1), at(1));
    let settings = format!("[clusters.web]\nschedule = [{entries}]");
    std::fs::write(&path, text.replace("[clusters.web]", &settings)).unwrap();
    let (_, status, _) = run(&cloud.url, &["--config", &path, "status"]);
    assert_eq!(
        (&status["nextLimits"]["min"], &status["nextLimits"]["max"]),
        (&json!(1), &json!(3)),
        "{status}"
    );
    let mut command =
        program(home.path(), &cloud.url, &["--config", &path, "status", "--output", "text"]);
    let shown = String::from_utf8(command.output().unwrap().stdout).unwrap();
    assert!(
        shown.contains("(min 2, max 7)") && shown.contains("Next limits: min 1, max 3 from "),
        "{shown}"
    );
}

#[test]
fn pausing_respects_dry_run_and_read_only() {
    let cloud = Api::new(1, 0.25);
    let (code, document, _) = run(&cloud.url, &["pause", "2h", "--dry-run"]);
    assert_eq!(
        (code, &document["plan"]["requests"][0]["path"]),
        (0, &json!("/v2/tags")),
        "{document}"
    );
    assert_eq!(run(&cloud.url, &["pause", "2h", "--read-only"]).0, 3);
    assert_eq!(run(&cloud.url, &["resume", "--read-only"]).0, 3);
    assert!(cloud.is_unchanged());
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_next_command_knows_the_requests_of_two_weeks() {
    let mut scenario = scenario(2, 0.3);
    scenario.metrics.step = Duration::from_secs(120);
    scenario.metrics.past = Duration::from_hours(15 * 24);
    let api = Api::of(&scenario);
    let home = tempfile::tempdir().unwrap();
    let config = home.path().join("config.toml");
    let cluster = "[clusters.web]\ntag = 'web'\nbase_droplet = 'base'\nsnapshot = \
                   'snap'\nclone_prefix = 'web'\nload_balancer = 'lb'\n";
    std::fs::write(&config, format!("{cluster}target.cpu = 60\nforecast = 'full'\n")).unwrap();
    let count = || {
        api.requests()
            .iter()
            .filter(|request| request.contains("frontend_http_requests_per_second"))
            .count()
    };
    let mut read = Vec::new();
    for _ in 0..2 {
        let before = count();
        let status =
            program(home.path(), &api.url, &["status", "--config", config.to_str().unwrap()])
                .output()
                .unwrap();
        assert!(status.status.success(), "{status:?}");
        read.push(count() - before);
    }
    assert!(read[0] >= 26 && read[1] <= 2, "{read:?}");
}

#[test]
fn a_limit_that_is_not_named_follows_the_schedule() {
    let (api, home) = (Api::new(1, 0.1), tempfile::tempdir().unwrap());
    let config = home.path().join("config.toml");
    let [from, until] =
        [1, 2].map(|hours| jiff::Timestamp::now() + Duration::from_secs(hours * 3600));
    let cluster = "[clusters.web]\ntag = 'web'\nbase_droplet = 'base'\nsnapshot = \
                   'snap'\nclone_prefix = 'web'\nload_balancer = 'lb'\n";
    std::fs::write(
        &config,
        format!("{cluster}schedule = [{{ at = '{from}', until = '{until}', min = 4 }}]"),
    )
    .unwrap();
    let limits = |flags: &[&str]| {
        let output = program(home.path(), &api.url, &["limits", "-o", "text"])
            .arg("--config")
            .arg(&config)
            .args(flags)
            .output()
            .unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    let set = limits(&["--max", "200", "--until", "2d", "--yes"]);
    assert!(set.contains("the account allows only") && set.contains("lb takes only"), "{set}");
    let shown = limits(&[]);
    assert!(shown.starts_with("min 1, max 200") && shown.contains("min 4, max 200"), "{shown}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn every_command_says_that_the_droplet_limit_of_the_account_is_reached() {
    for others in sample(2, [0, 2]) {
        let mut full = scenario(1, 0.9);
        (full.others.droplets, full.account.droplet_limit) = (others, 2 + others as usize);
        let (api, home) = (Api::of(&full), tempfile::tempdir().unwrap());
        let reached = format!("the account's limit of {} droplets is reached", 2 + others);
        for line in ["status", "auto --dry-run", "auto"] {
            let (code, document, _) = quick(&api, &line.split(' ').collect::<Vec<_>>());
            let status = document.get("status").unwrap_or(&document);
            assert_eq!((code, &status["scaleUp"]), (0, &json!(false)), "{line}: {document}");
            assert_eq!(
                status["decision"]["stopped_by"][0]["reason"], "droplet_limit",
                "{line}: {document}"
            );
        }
        for (line, code) in [("status", 0), ("auto", 0), ("doctor", 1), ("up --yes", 3)] {
            let output = program(home.path(), &api.url, &["--output", "text"])
                .args(line.split(' '))
                .output()
                .unwrap();
            let text =
                String::from_utf8([output.stdout, output.stderr].concat()).unwrap().to_lowercase();
            assert!(
                output.status.code() == Some(code) && text.contains(&reached),
                "{line}: {text}"
            );
        }
        assert_eq!(api.tags("base", "dropscale:backoff:"), [""; 0], "nothing was tried");
    }
}

#[test]
fn a_single_run_is_told_from_a_service() {
    let server = Api::new(0, 0.1);
    let status = || {
        let home = tempfile::tempdir().unwrap();
        let output = program(home.path(), &server.url, &["status", "-o", "text"]).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    let count_runs = || {
        let tags = server.tags("base", "dropscale-seen:");
        tags.iter().filter(|tag| tag.contains(":once:")).count()
    };
    let count_writes = || server.requests().iter().filter(|it| !it.starts_with("GET ")).count();
    assert_eq!(run(&server.url, &["auto"]).0, 0);
    let writes = count_writes();
    assert_eq!(run(&server.url, &["auto"]).0, 0);
    assert_eq!((count_runs(), count_writes()), (1, writes));
    assert!(status().contains("Autoscaling last ran "), "{}", status());

    let home = tempfile::tempdir().unwrap();
    let mut command = program(home.path(), &server.url, &["auto", "--watch"]);
    let mut service = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    poll::until("the end of the single run's tag", || count_runs() == 0);
    let text = status();
    terminate(&service);
    service.wait().unwrap();
    assert!(!text.contains("Autoscaling last ran "), "{text}");
}
