//! The command `backtest`, with files and with the simulated API.

use std::path::Path;

use dropscale::simulator::Scenario;
use serde_json::Value;

use crate::launcher;
use crate::simulated_api::Api;
use crate::support::sample::{sample, small_or_full};

fn program(home: &Path, api: Option<&str>, arguments: &[&str]) -> (i32, String, String) {
    let mut command = launcher::dropscale(home);
    command.arg("backtest").args(arguments);
    if let Some(api) = api {
        let names = [
            "API_TOKEN",
            "BASE_DROPLET",
            "SNAPSHOT",
            "CLUSTER_TAG",
            "CLONE_PREFIX",
            "LOAD_BALANCER",
        ];
        command.envs(names.into_iter().zip([
            "dop_v1_0123456789abcdef",
            "base",
            "snap",
            "web",
            "web",
            "lb",
        ]));
        command.env("DIGITALOCEAN_API_URL", api);
    }
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

/// Three droplets with this many hours of daily waves in the metrics.
fn with_history(hours: u32) -> Scenario {
    let text = r#"
        description = "history"
        cluster = { base = "base", snapshot = "snap", size = "s-1vcpu-2gb", clones = 2 }
        load_balancer = { name = "lb", healthy_after = "0s" }
        metrics = { past = "HOURSh" }
        limits = { hour = 0, minute = 0 }
        workload = { base = 150.0, wave = { period = "24h", amplitude = 0.7 }, noise = 0.05 }
    "#;
    Scenario::parse(&text.replace("HOURS", &hours.to_string()), "test").unwrap()
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_clusters_own_history_is_replayed_with_few_requests_and_no_change() {
    let hours = small_or_full(26, 168);
    let api = Api::of(&with_history(hours));
    let home = tempfile::tempdir().unwrap();
    let (code, out, err) = program(home.path(), Some(&api.url), &["--targets", "40,80"]);
    assert_eq!((code, err.as_str()), (0, ""));
    let document: Value = serde_json::from_str(&out).unwrap();
    let number = |value: &Value| value.as_f64().unwrap();
    let capacity = number(&document["capacity"]["requests_per_second"]);
    assert!((80.0..120.0).contains(&capacity), "{capacity}");
    let results = document["results"].as_array().unwrap();
    assert!(
        number(&results[0]["outcome"]["droplet_hours"])
            > number(&results[1]["outcome"]["droplet_hours"])
    );
    assert!(
        (number(&document["actual"]["droplet_hours"]) - 3.0 * f64::from(hours)).abs() < 5.0,
        "{}",
        document["actual"]
    );
    assert!(api.is_unchanged());
    assert!(api.requests().len() < 40, "{}", api.requests().len());

    let (code, out, _) = program(home.path(), Some(&api.url), &["--output", "text", "--ascii"]);
    assert_eq!(code, 0);
    assert!(out.is_ascii() && out.lines().all(|line| line.len() <= 80), "{out}");
}

#[test]
fn a_new_cluster_has_too_little_history() {
    let api = Api::new(1, 0.25);
    let home = tempfile::tempdir().unwrap();
    let (code, _, err) = program(home.path(), Some(&api.url), &[]);
    assert_eq!(code, 1);
    assert!(err.contains("too short"), "{err}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_file_needs_neither_configuration_nor_token() {
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("requests.csv");
    let lines: Vec<String> =
        (0..2000).map(|minute| format!("{},{}\n", minute * 60, 600 + minute % 700)).collect();
    std::fs::write(&file, lines.concat()).unwrap();
    let file = file.to_str().unwrap();
    let (code, out, err) = program(home.path(), None, &["--trace", file, "--capacity", "5"]);
    assert_eq!(code, 0, "{err}");
    let document: Value = serde_json::from_str(&out).unwrap();
    assert_eq!(document["price"], Value::Null);
    assert!(
        document["results"].as_array().unwrap().iter().any(|row| row["is_configured"] == true),
        "{document}"
    );

    std::fs::write(file, "time,requests\n0,1\n60,x\n").unwrap();
    let (code, _, err) = program(home.path(), None, &["--trace", file]);
    assert_eq!(code, 2);
    assert!(err.contains("requests.csv: line 3: \"x\" is not a number of requests"), "{err}");
}

#[test]
fn an_ambiguous_file_is_refused_with_the_option_that_settles_it() {
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("requests.csv");
    let rows: Vec<String> =
        (0..60).map(|minute| format!("2026-03-02 10:{minute:02},{}.5\n", 90 - minute)).collect();
    std::fs::write(&file, format!("time,requests_total\n{}", rows.concat())).unwrap();
    let file = file.to_str().unwrap();
    let (code, _, err) = program(home.path(), None, &["--trace", file]);
    assert_eq!(code, 2, "{err}");
    assert!(
        err.contains("Use --unit second or --unit minute or --unit hour or --unit row"),
        "{err}"
    );
    let (code, _, err) = program(
        home.path(),
        None,
        &["--trace", file, "--unit", "second", "--time-zone", "Europe/Berlin"],
    );
    assert_eq!(code, 0, "{err}");
    assert!(
        err.contains(
            "requests.csv: 60 rows, one a minute, requests per second, 2 March 2026, UTC\n"
        ),
        "{err}"
    );
}

#[test]
fn the_columns_that_were_read_are_named() {
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("requests.csv");
    let cases = [
        (
            "Timestamp,Requests/s,Total Request Count\n0,5,0\n60,5,300\n",
            r#"Read the requests from "Requests/s", with the time from "Timestamp""#,
        ),
        (
            "time,a,b\u{1b},cpu\n0,5,5,1\n60,5,5,1\n",
            r#"Added up the requests in "a" and "b\u{1b}", with the time from "time""#,
        ),
        ("0,5\n60,5\n", "Read the requests from column 2, with the time from column 1"),
        (
            "at,path\n2026-03-02 10:00:01,/\n2026-03-02 10:01:07,/cart\n",
            r#"Counted each line as one request, with the time from "at""#,
        ),
        (
            "2026-03-02T10:00:01Z GET / 200\nready\n2026-03-02T10:01:07Z GET / 200\n",
            "Counted 2 of 3 lines as requests",
        ),
    ];
    for (text, expected) in sample(4, cases) {
        std::fs::write(&file, text).unwrap();
        let (code, _, err) = program(home.path(), None, &["--trace", file.to_str().unwrap()]);
        assert_eq!(code, 0, "{err}");
        assert!(err.contains(&format!("{expected}\n")), "{err}");
    }
}

/// Returns the exit code and the messages of a backtest of this file.
fn replay(text: &str, flags: &[&str]) -> (i32, String) {
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("requests.csv");
    std::fs::write(&file, text).unwrap();
    let arguments = [&["--trace", file.to_str().unwrap()], flags].concat();
    let (code, _, err) = program(home.path(), None, &arguments);
    (code, err)
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn numbers_and_units_are_not_ignored_in_silence() {
    let rows = "1772445601,GET,/,7\n1772445630,GET,/,9\n1772445641,GET,/,4\n1772445735,GET,/,8\n";
    let (_, err) = replay(&format!("at,method,path,web\n{rows}"), &[]);
    assert!(err.contains(r#"If the numbers in "web" count requests, pass --unit"#), "{err}");

    let requests = format!("at,method,path,bytes\n{rows}");
    let (_, err) = replay(&requests, &["--unit", "second"]);
    assert!(err.contains("--unit has no effect"), "{err}");
    let (code, err) = replay(&requests, &[]);
    assert!(code == 0 && !err.contains("--unit"), "{err}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn numbers_that_a_sum_lacks_are_counted_but_gaps_are_not() {
    let columns = "time,a,b\n0,5,5\n60,5,\n120,5,NaN\n180,5,n/a\n240,,\n300,5,5\n";
    let (code, err) = replay(columns, &[]);
    assert!(code == 0 && err.contains("warning: counted 3 cells without a number as 0"), "{err}");

    let rows = "time,host,rps\n1772445600,a,5\n1772445600,b,5\n1772445660,a,5\n1772445660,b,NaN\n";
    let (code, err) = replay(rows, &[]);
    assert!(code == 0 && err.contains("warning: counted 1 cell without a number as 0"), "{err}");

    let (code, err) = replay("time,a,b\n0,5,5\n60,5,0\n120,,\n180,5,5\n240,5,5\n", &[]);
    assert!(code == 0 && !err.contains("warning"), "{err}");
}

#[test]
fn traffic_that_is_too_short_is_not_called_missing() {
    let k6 = "metric_name,timestamp,metric_value,method,status\n".to_owned()
        + &"http_reqs,1772445601,1,GET,200\nhttp_reqs,1772445622,1,GET,200\n".repeat(3);
    for (text, expected) in [
        (k6.as_str(), "the traffic is too short to replay, because it covers at most 1m"),
        ("time,rps\n0,5\n60,5\n120,5\n180,5\n9000000,5\n", "the last 7 days is too short"),
        (
            "time,rps\n2026-01-01,5\n2026-02-01,5\n2026-03-01,5\n2026-04-01,5\n",
            "rows are 31d apart",
        ),
        ("time,rps\n2026-01-01,5\n2026-01-08,5\n2026-01-15,5\n", "rows are 7d apart"),
        ("time,rps\n0,0\n60,0\n", "there are no requests in the last 7 days"),
    ] {
        let (code, err) = replay(text, &[]);
        assert!(code == 2 && err.contains(expected), "{err}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_text_says_when_a_higher_target_would_change_nothing() {
    let home = tempfile::tempdir().unwrap();
    let path = |name: &str| home.path().join(name).to_str().unwrap().to_owned();
    let rows: Vec<String> = (0..120).map(|minute| format!("{minute},6000\n")).collect();
    std::fs::write(path("steady.csv"), format!("minute,requests per minute\n{}", rows.concat()))
        .unwrap();
    let names = "[clusters.web]\ntag='web'\nbase_droplet='base'\nsnapshot='snap'\nclone_prefix='\
                 web'\nload_balancer='lb'\n";
    let text = |settings: &str, capacity: &str| {
        std::fs::write(path("config.toml"), format!("{names}{settings}")).unwrap();
        let (config, trace) = (path("config.toml"), path("steady.csv"));
        let arguments =
            ["--config", &config, "--trace", &trace, "--capacity", capacity, "--output", "text"];
        let (code, out, err) = program(home.path(), None, &arguments);
        assert_eq!(code, 0, "{err}");
        out
    };
    assert!(
        text("target.cpu = 60\nforecast = 'full'", "50")
            .contains("all targets from 54% to 80% plan for 80% CPU")
    );
    assert!(text("target.cpu = 60", "1000").contains("the targets above 60% change nothing"));
    for settings in ["target.cpu = 60", "target.cpu = 50\nforecast = 'full'"] {
        let out = text(settings, "50");
        assert!(
            !out.contains("change nothing") && !out.contains("changes almost nothing"),
            "{out}"
        );
    }
}

#[test]
fn the_time_without_a_forecast_is_named() {
    let home = tempfile::tempdir().unwrap();
    let write = |name: &str, text: String| {
        let path = home.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    };
    let names = "tag = 'web'\nbase_droplet = 'base'\nsnapshot = 'snap'\nclone_prefix = 'web'";
    let settings = "load_balancer = 'lb'\ntarget.cpu = 60\nforecast = 'full'";
    let config = write("config.toml", format!("[clusters.web]\n{names}\n{settings}"));

    for (at_night, has_gap) in [(0, true), (600, false)] {
        let row = |minute: u32| {
            let requests = if minute < 60 { at_night } else { 600 };
            format!("2026-03-02 {:02}:{:02},{requests}\n", minute / 60, minute % 60)
        };
        let trace =
            write("trace.csv", format!("time,requests\n{}", (0..90).map(row).collect::<String>()));
        let arguments =
            ["--config", &config, "--trace", &trace, "--capacity", "20", "--targets", "60"];
        let (code, _, errors) = program(home.path(), None, &arguments);
        assert_eq!(
            (code, errors.contains("forecast was not in use for 1h")),
            (0, has_gap),
            "{errors}"
        );
    }
}
