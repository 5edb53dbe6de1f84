//! `logs --summary`, and the logs of web servers.

use std::fs::{self, OpenOptions};
use std::io::Write;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::fleet::Fleet;
use super::web_servers::{DROPLETS, WebServers};
use crate::rewritten_api::{items, rewritten};
use crate::simulated_api::scenario;

const BROWSER: &str = "Mozilla/5.0 (X11; Linux x86_64) Firefox/140.0";

/// Returns droplets whose load balancer has no visitors, because the tests write the logs.
fn quiet_fleet(clones: u32) -> Fleet {
    let mut scenario = scenario(clones, 0.02);
    scenario.load_balancer.tag = Some("web".to_owned());
    Fleet::of(&scenario)
}

fn stock_fleet(clones: u32) -> Fleet {
    without_setting(quiet_fleet(clones))
}

/// Removes the setting `logs`, and gives the droplets an empty journal.
fn without_setting(fleet: Fleet) -> Fleet {
    let config = fs::read_to_string(fleet.path("config.toml")).unwrap();
    fleet.write("config.toml", &config.replace("logs.files = ['~/*.log']", ""));
    for name in fleet.api.droplets() {
        fleet.write_program(&format!("{name}/journalctl"), "case $* in *--system*) echo x;; esac");
        fs::create_dir_all(fleet.path(&format!("{name}/log/nginx"))).unwrap();
    }
    fleet
}

fn summary(fleet: &Fleet, flags: &[&str]) -> (i32, Value) {
    let (code, out, err) = fleet.run(&[&["logs", "--summary", "-o", "json"], flags].concat());
    assert!(!out.contains("secret"), "{out}");
    (code, serde_json::from_str(&out).unwrap_or_else(|_| panic!("{out}{err}")))
}

fn requests(count: usize, seconds_ago: i64, target: &str, status: u16) -> String {
    let at = (Timestamp::now() - SignedDuration::from_secs(seconds_ago)).strftime("%d/%b/%Y:%T %z");
    format!("10.0.0.2 - - [{at}] \"GET {target} HTTP/1.1\" {status} 5 \"-\" \"{BROWSER}\"\n")
        .repeat(count)
}

#[test]
#[ignore = "needs Linux, sshd, haproxy, nginx, apache2, caddy and logrotate"]
fn the_logs_of_real_servers_show_who_is_behind_a_problem() {
    let fleet = stock_fleet(3);
    let mut servers = WebServers::start(&fleet);
    let mut summary_after = |count, droplets: &[&str], request, agent, action| {
        servers.clear_access_logs();
        for droplet in DROPLETS {
            servers.send(20, droplet, "GET /", BROWSER, "200");
            servers.send(20, droplet, "GET /items/7?key=secret", BROWSER, "200");
        }
        for droplet in droplets {
            servers.send(count, droplet, request, agent, action);
        }
        servers.wait_for_logs();
        let (code, document) = summary(&fleet, &["--since", "5m"]);
        // Emptying the logs has the effect of a rotation to another folder. On a busy machine, one
        // droplet also gets its requests many seconds before the next one, or between two batches.
        let about_time = [
            "only known since",
            "requests logged before",
            "requests logged since",
            "requests logged from",
        ];
        let mut notes = document["notes"].as_array().unwrap().iter().map(Value::to_string);
        let has_other_notes = notes.any(|note| !about_time.iter().any(|it| note.contains(it)));
        assert!(code == 0 && !has_other_notes, "{document:#}");
        document
    };

    let calm = summary_after(2, &["web001"], "GET /", BROWSER, "500");
    assert_eq!(calm["sentence"], "162 requests, 2 failed");
    assert_eq!(calm["suspect"], Value::Null);

    let failing = summary_after(40, &["web002"], "GET /", BROWSER, "500");
    expect_start(&failing, "web002 fails 100% of its requests, the others 0%, since ");

    let hanging = summary_after(10, &["web001"], "GET /", BROWSER, "hang");
    expect_start(&hanging, "web001 leaves 100% of its requests unanswered, the others 0%, since ");

    let behind_caddy = summary_after(40, &["web003"], "GET /", BROWSER, "crash");
    expect_start(&behind_caddy, "web003 fails 100% of its requests, the others 0%, since ");

    let path = summary_after(10, &DROPLETS, "POST /checkout?key=secret", BROWSER, "crash");
    assert_eq!(path["sentence"], "POST /checkout fails on all droplets, in 100% of its requests");
    let errors = &path["errors"];
    assert!(errors[0]["pattern"].as_str().unwrap().starts_with("upstream prematurely"), "{errors}");
    assert_eq!(errors[0]["droplets"], json!(["base", "web001"]));
    assert_eq!(errors[1]["droplets"], json!(["web002"]));

    let bot = "Mozilla/5.0 (compatible; ExampleBot/2.1)";
    let crawled = summary_after(160, &DROPLETS, "GET /items/8", bot, "200");
    assert_eq!(crawled["sentence"], "ExampleBot sends 80% of the requests");

    servers.rotate("web001/log/nginx/shop.example.log", "");
    servers.rotate("base/log/nginx/access.log", "dateext");
    for flags in [&[][..], &["--file", "~/log/*/*.log", "--on", "base,web001,web002"]] {
        let (_, rotated) = summary(&fleet, flags);
        let droplets = rotated["droplets"].as_array().unwrap();
        assert!(droplets.iter().all(|droplet| droplet["requests"] == 200), "{rotated:#}");
    }

    // The period is shortened to whole seconds, so it could still hold requests of the bot.
    servers.wait_for_later_check("web002/log/apache2/access.log");
    servers.rotate("web002/log/apache2/access.log", "compress");
    for flags in [&[][..], &["--file", "~/log/*/*.log", "--on", "base,web002"]] {
        let (_, compressed) = summary(&fleet, flags);
        assert_eq!(
            (&compressed["shortened"], &compressed["suspect"]),
            (&json!(true), &Value::Null)
        );
    }
}

#[test]
#[ignore = "needs Linux and sshd"]
fn the_period_is_found_in_a_long_log_and_its_rotated_part() {
    let fleet = stock_fleet(0);
    let rotated = requests(3000, 7200, "/old", 500) + &requests(400, 60, "/a?key=secret", 200);
    fleet.write("base/log/nginx/access.log.1", &rotated);
    fleet.write("base/log/nginx/access.log", &requests(3, 1, "/b\x1b[2J", 502));

    let (code, out, err) = fleet.run(&["logs", "--summary"]);
    assert!(code == 0 && out.starts_with("403 requests, 3 failed\n"), "{out}{err}");
    assert!(out.contains("GET /a ") && out.contains(r"GET /b\x1b[2J"), "{out}");
}

#[test]
#[ignore = "needs Linux and sshd"]
fn stock_logs_are_only_read_for_a_summary_without_a_source() {
    let fleet = stock_fleet(0);
    fleet.write("base/log/nginx/access.log", &requests(3, 1, "/a", 200));
    fleet.write("base/app.log", &(requests(5, 1, "/a", 200) + &requests(2, 1, "/b", 200)));

    assert_eq!(fleet.run(&["logs"]).1, "");
    let count = |flags| summary(&fleet, flags).1["total"]["requests"].clone();
    assert_eq!(count(&["base"]), 3);
    assert_eq!(count(&["--file", "~/app.log"]), 7);
    assert_eq!(count(&["--file", "~/app.log", "--grep", "get /B"]), 2);

    let (_, empty) = summary(&fleet, &["--unit", "shop"]);
    assert_eq!(empty["sentence"], "No requests found");
    assert!(empty["notes"].to_string().contains("logs.files"), "{empty}");
}

#[test]
#[ignore = "needs Linux and sshd"]
fn silent_unreachable_and_forbidden_logs_are_named_and_never_zero() {
    let fleet = quiet_fleet(3);
    fleet.write("base/app.log", &requests(5, 1, "/a", 200));
    fleet.refuse_key("web002");
    let refusal = "echo \"tail: cannot open 'app.log' for reading: Permission denied\"; exit 1";
    fleet.write_program("web003/tail", refusal);

    let (code, document) = summary(&fleet, &[]);
    let droplets = document["droplets"].as_array().unwrap();
    let counts: Value = droplets.iter().map(|droplet| droplet["requests"].clone()).collect();
    assert_eq!((code, counts), (1, json!([5, null, null, null])));
    for note in ["\"web001: no requests logged", "web002: permission denied", "usually adm"] {
        assert!(document["notes"].to_string().contains(note), "{document:#}");
    }
    assert_eq!(document["shortened"], false);
}

#[test]
#[ignore = "needs Linux and sshd"]
fn the_tab_follows_the_stock_logs_and_counts_each_line_once() {
    let fleet = stock_fleet(0);
    let log = "base/log/nginx/access.log";
    fleet.write(log, &requests(1500, 5, "/a", 200));
    let mut pty = fleet.in_terminal(&[]);
    pty.expect("base");
    pty.keys("T");
    pty.expect("1,500 requests, 0 failed");

    let mut file = OpenOptions::new().append(true).open(fleet.path(log)).unwrap();
    file.write_all(requests(2, 0, "/b", 502).as_bytes()).unwrap();
    pty.expect("1,502 requests, 2 failed");
    pty.expect("502  GET /b");
}

#[test]
#[ignore = "needs Linux and sshd"]
fn with_sticky_sessions_one_visitor_may_be_the_cause() {
    let mut fleet = quiet_fleet(1);
    fleet.write("base/app.log", &requests(20, 1, "/a", 200));
    fleet.write("web001/app.log", &requests(20, 1, "/a", 500));
    let proxy = rewritten(&fleet.api, |path, body| {
        if path.starts_with("load_balancers") {
            for balancer in items(body, "load_balancers") {
                balancer["sticky_sessions"] = json!({ "type": "cookies" });
            }
        }
    });
    fleet.api.url.clone_from(&proxy.address);

    let (_, document) = summary(&fleet, &[]);
    assert_eq!(document["suspect"], json!({ "kind": "droplets", "names": ["web001"] }));
    assert!(document["notes"].to_string().contains("one visitor may be"), "{document:#}");
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_rotated_log_that_is_not_read_shortens_the_period() {
    let fleet = stock_fleet(0);
    fleet.write("base/log/nginx/access.log.2.gz", "older requests");
    fleet.write("base/log/nginx/access.log.1", &requests(4, 3600, "/a", 200));
    fleet.write("base/log/nginx/access.log", &requests(3, 1, "/a", 200));

    let (_, long) = summary(&fleet, &["--since", "5h"]);
    assert_eq!((&long["shortened"], &long["total"]["requests"]), (&json!(true), &json!(7)));
    let note = "base: older rotated logs are not read";
    assert_eq!(long["notes"], json!([note]));

    let (_, short) = summary(&fleet, &["--since", "5m"]);
    assert_eq!((&short["shortened"], &short["notes"]), (&json!(false), &json!([])));
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_log_that_begins_inside_the_period_says_from_when_it_is_known() {
    let fleet = stock_fleet(0);
    let is_noted = |flags: &[&str]| {
        let (_, document) = summary(&fleet, &[flags, &["--since", "1h"]].concat());
        document["notes"].to_string().contains("base: requests are only known since ")
    };
    let (old, new) = (requests(1, 7200, "/a", 200), requests(3, 60, "/a", 200));

    for flags in [&[][..], &["--file", "~/log/nginx/access.log"]] {
        fleet.write("base/log/nginx/access.log", &new);
        assert!(is_noted(flags));
        fleet.write("base/log/nginx/access.log", &format!("{old}{new}"));
        assert!(!is_noted(flags));
    }

    fleet.write("base/log/nginx/access.log.1", &old);
    fleet.write("base/log/nginx/access.log", &new);
    assert!(!is_noted(&[]));
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_log_that_lacks_the_requests_of_the_load_balancer_says_so_first() {
    let mut fleet = without_setting(Fleet::start(0));
    fleet.write("base/log/nginx/access.log", &requests(3, 1, "/.env", 404));

    let (code, document) = summary(&fleet, &[]);
    assert!(
        document["sentence"].as_str().unwrap().starts_with("The logs lack most requests"),
        "{document:#}"
    );
    assert!(code == 0 && document["notes"][0].as_str().unwrap().contains("Caddy"), "{document:#}");
    assert_eq!(summary(&fleet, &["--grep", "env"]).1["sentence"], "3 requests, 0 failed");

    let proxy = rewritten(&fleet.api, |path, body| {
        if path.starts_with("monitoring") {
            *body = json!("garbage");
        }
    });
    fleet.api.url.clone_from(&proxy.address);
    let (code, document) = summary(&fleet, &[]);
    assert_eq!((code, &document["sentence"]), (0, &json!("3 requests, 0 failed")));
    assert!(document["notes"].to_string().contains("not compared"), "{document:#}");
}

#[test]
#[ignore = "needs Linux and sshd"]
fn all_current_logs_in_a_folder_are_read_once_and_nothing_else() {
    let fleet = stock_fleet(0);
    fs::create_dir(fleet.path("base/log/nginx/my shop")).unwrap();
    for (count, file) in [
        (1, "blog-2.example.log"),
        (2, "shop:443"),
        (4, "my shop/access.log"),
        (8, "my shop/access.log-20270101"),
        (16, "modsec_audit.log"),
    ] {
        fleet.write(&format!("base/log/nginx/{file}"), &requests(count, 1, "/a", 200));
    }
    let time = Timestamp::now().strftime("%d/%b/%Y:%T %z");
    fleet.write("base/log/nginx/stream.log", &format!("10.0.0.2 [{time}] TCP 200 5 5 0.001\n"));
    assert_eq!(summary(&fleet, &[]).1["sentence"], "15 requests, 0 failed");
}

#[track_caller]
fn expect_start(summary: &Value, start: &str) {
    assert!(summary["sentence"].as_str().unwrap().starts_with(start), "{summary:#}");
}
