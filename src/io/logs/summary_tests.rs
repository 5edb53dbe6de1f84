//! From the output of the script to the sentences of the summary.

use std::fmt::Write as _;
use std::ops::Range;

use fastrand::Rng;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use proptest::prelude::*;

use super::parse::{LineParser, Purpose};
use super::{Digest, LineRules, LogBatch, LogLine, LogOrigin, ParsedBatch, Severity};
use crate::model::cluster::{Droplet, LogSource};
use crate::model::log_summary::{Expected, Summary, Suspect, Topic};

const DROPLETS: u64 = 3;
const FAILING: u64 = 2;
const PERIOD_S: i64 = 200;
const BROWSER: &str = "Mozilla/5.0 Firefox/140.0";

/// What differs between sites, and should not matter.
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is changed on its own")]
struct Setup {
    file: &'static str,
    is_rotated: bool,
    has_words_in_paths: bool,
    has_stray_errors: bool,
    proxy: Option<&'static str>,
    has_scanner: bool,
    second_layer: Option<&'static str>,
    has_copy: bool,
    has_other_site: bool,
}

fn any_setup() -> impl Strategy<Value = Setup> {
    use proptest::{option, sample::select};

    let file =
        select(&["/var/log/nginx/access.log", "/srv/shop.log", "/srv/node.example/web_log"][..]);
    let proxy = option::of(select(&["172.70.34.9", "203.0.113.5"][..]));
    let second_layer = option::of(select(&["/var/log/gunicorn/access.log", "/srv/back.log"][..]));
    (file, proxy, second_layer, any::<[bool; 6]>()).prop_map(
        |(file, proxy, second_layer, flags)| Setup {
            file,
            is_rotated: flags[0],
            has_words_in_paths: flags[1],
            has_stray_errors: flags[2],
            proxy,
            has_scanner: flags[3],
            second_layer,
            has_copy: flags[4],
            has_other_site: flags[5],
        },
    )
}

fn access(second: i64, request: &str, status: u16, agent: &str, hops: &str) -> String {
    let time = Timestamp::from_second(second).unwrap().strftime("%d/%b/%Y:%T +0000");
    format!(r#"10.0.0.2 - - [{time}] "{request} HTTP/1.1" {status} 5 "-" "{agent}" "{hops}""#)
}

fn word(number: u32) -> String {
    number.to_string().bytes().map(|digit| char::from(digit - b'0' + b'a')).collect()
}

/// Returns what `tail` prints on a droplet. If the site has a fault, its pages get that status.
fn output(setup: &Setup, seed: u64, droplet: u64, fault: Option<u16>) -> String {
    // The site's own requests don't depend on the setup.
    let mut site = Rng::with_seed(seed ^ droplet);
    let mut noise = Rng::with_seed(!seed ^ droplet);
    let mut output = String::new();
    let mut log = |file: &str, line: String| writeln!(output, "==> {file} <==\n{line}").unwrap();

    for second in (0..PERIOD_S).flat_map(|second| [second; 2]) {
        let item = site.u32(..100_000);
        let item = if setup.has_words_in_paths { word(item) } else { item.to_string() };
        let product = format!("GET /products/{item}");
        let request = site.choice([&*product, &product, "GET /", "GET /app.css"]).unwrap();
        let hops = format!("192.0.2.{}, {}", site.u8(..), setup.proxy.unwrap_or_default());
        let status = match fault {
            Some(status) if droplet == FAILING && !request.ends_with("css") => status,
            _ if setup.has_stray_errors && noise.u32(..300) == 0 => 500,
            _ => 200,
        };

        let line = access(second, request, status, BROWSER, &hops);
        let is_before_rotation = setup.is_rotated && droplet != FAILING && second < PERIOD_S / 2;
        log(&format!("{}{}", setup.file, if is_before_rotation { ".1" } else { "" }), line.clone());
        if setup.has_copy {
            log("/srv/all.log", line);
        }
        if let Some(file) = setup.second_layer {
            // The application never learns that the visitor has given up.
            log(
                file,
                access(second, request, if status == 499 { 200 } else { status }, BROWSER, &hops),
            );
        }
        if setup.has_scanner && droplet == 1 && noise.u8(..4) == 0 {
            let request = format!("GET /{}.php", word(noise.u32(..)));
            log(setup.file, access(second, &request, 404, "zgrab/0.x", "198.51.100.7"));
        }
        if setup.has_other_site {
            for _ in 0..noise.u8(..4) {
                let request = noise.choice(["GET /", "GET /about", "GET /feed"]).unwrap();
                log("/srv/blog.log", access(second, request, 200, BROWSER, "-"));
            }
        }
    }
    output
}

fn parse(source: &LogSource, id: u64, purpose: Purpose, output: &str) -> Vec<LogLine> {
    let origin = LogOrigin::new(&Droplet::example(id, &format!("web{id}")));
    let mut parser = LineParser::new(source.clone(), origin, "200 +0000 0").unwrap();
    parser.purpose = purpose;
    output.lines().flat_map(|text| parser.parse(text).unwrap()).collect()
}

/// Returns how many lines `logs` shows as errors.
pub(crate) fn count_errors(source: &LogSource, output: &str) -> usize {
    let lines = parse(source, 1, Purpose::Lines, output);
    lines.iter().filter(|line| line.severity == Severity::Error).count()
}

pub(crate) fn summarise(source: &LogSource, outputs: impl IntoIterator<Item = String>) -> Summary {
    let mut batch = LogBatch::default();
    for (id, output) in (1..).zip(outputs) {
        batch.lines.extend(parse(source, id, Purpose::Summary, &output));
    }

    let mut digest = Digest::default();
    for part in ParsedBatch::parts(batch, LineRules::new(source, None)) {
        digest.add(&part);
    }
    let until = Timestamp::from_second(PERIOD_S).unwrap();
    digest.summarise(Timestamp::UNIX_EPOCH, until, &[], &Expected::default())
}

fn summarise_site(setup: &Setup, seed: u64, fault: Option<u16>) -> Summary {
    let outputs = (1..=DROPLETS).map(|droplet| output(setup, seed, droplet, fault));
    summarise(&LogSource::Files(Vec::new()), outputs)
}

/// Returns the first sentence without its numbers, which further requests change.
fn gist(summary: &Summary) -> String {
    let sentence = summary.sentences(&TimeZone::UTC).remove(0);
    if sentence.topic == Topic::Total {
        return "calm".to_owned();
    }
    sentence.to_string().split(' ').filter(|word| !word.contains('%')).collect::<Vec<_>>().join(" ")
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(ProptestConfig::default().cases / 16))]

    #[test]
    #[ignore = "slow: .ci/run runs it"]
    fn the_setup_of_a_site_does_not_change_the_sentence(setup in any_setup(), seed: u64, hangs: bool) {
        let fault = if hangs {
            (499, "web2 leaves of its requests unanswered, the others")
        } else {
            (502, "web2 fails of its requests, the others")
        };
        for (status, expected) in [(None, "calm"), (Some(fault.0), fault.1)] {
            let summary = summarise_site(&setup, seed, status);
            prop_assert_eq!(gist(&summary), expected);
            prop_assert!(!matches!(summary.suspect, Some(Suspect::Client(_))));
            if !setup.has_scanner && !setup.has_other_site {
                prop_assert_eq!(summary.total.requests, 1200);
            }
        }
    }
}

#[test]
fn a_droplet_is_named_although_the_others_count_another_copy_of_its_log() {
    let setup = Setup {
        file: "/var/log/nginx/access.log",
        is_rotated: true,
        second_layer: Some("/srv/back.log"),
        has_other_site: true,
        ..Setup::default()
    };
    assert!(gist(&summarise_site(&setup, 1, Some(499))).starts_with("web2 leaves"));
}

#[test]
fn two_sites_with_the_same_paths_both_count() {
    let mut rng = Rng::with_seed(1);
    let mut output = String::new();
    for file in ["/a.log", "/b.log"] {
        writeln!(output, "==> {file} <==").unwrap();
        for second in (0..PERIOD_S).flat_map(|second| [second; 20]) {
            let request = rng.choice(["GET /", "GET /cart", "GET /search"]).unwrap();
            writeln!(output, "{}", access(second, request, 200, BROWSER, "-")).unwrap();
        }
    }
    assert_eq!(summarise(&LogSource::Files(Vec::new()), [output]).total.requests, 8000);
}

#[test]
fn the_services_of_compose_count_once_and_are_named_with_their_errors() {
    let mut output = String::new();
    for second in 0..100 {
        let time = Timestamp::from_second(second).unwrap();
        let line = access(second, &format!("GET /{second}"), 200, BROWSER, "-");
        writeln!(output, "front-1  | {time} {line}\nshop-{}   | {time} {line}", second % 2)
            .unwrap();
    }
    output.push_str("shop-1   | 1970-01-01T00:01:00Z     raise KeyError(name)\n");
    output.push_str("shop-1   | 1970-01-01T00:01:00Z KeyError: cart\n");

    let summary = summarise(&LogSource::Command(String::new()), [output]);
    let errors: Vec<_> = summary.errors.iter().map(|it| (&*it.program, &*it.pattern)).collect();
    assert_eq!((summary.total.requests, errors), (100, vec![("shop", "KeyError: cart")]));
}

#[test]
fn failed_logins_are_only_listed_if_their_unit_was_asked_for() {
    let entry = serde_json::json!({
        "__REALTIME_TIMESTAMP": "7000000", "PRIORITY": "3",
        "SYSLOG_IDENTIFIER": "sshd", "MESSAGE": "error: kex_exchange_identification",
    });
    for (units, rows) in [(vec![], 0), (vec!["ssh".to_owned()], 1)] {
        assert_eq!(summarise(&LogSource::Journal(units), [entry.to_string()]).errors.len(), rows);
    }
}

#[test]
fn a_log_of_only_the_failures_never_replaces_the_complete_one() {
    let mut output = String::new();
    for second in 0..PERIOD_S {
        let failure = access(second, "GET /pay", 500, BROWSER, "-");
        writeln!(output, "==> /5xx.log <==\n{failure}").unwrap();
        // The complete log is 20 seconds behind.
        if second < PERIOD_S - 20 {
            let success = access(second, "GET /", 200, BROWSER, "-") + "\n";
            write!(output, "==> /all.log <==\n{failure}\n{}", success.repeat(4)).unwrap();
        }
    }
    assert_eq!(summarise(&LogSource::Files(Vec::new()), [output]).total.requests, 900);
}

#[test]
fn an_exception_of_rails_is_the_only_row_of_its_entry() {
    for tag in ["", "[5b1c0e7a-41f2-4c3d-9a55-0d6f1e2b7c90] "] {
        let output = format!(
            "==> /srv/production.log <==\n\
             F, [1970-01-01T00:01:00.000000 #7] FATAL -- : {tag}  \n\
             {tag}NoMethodError (undefined method 'total' for nil):\n\
             {tag}  \n\
             {tag}app/controllers/carts_controller.rb:7:in 'show'\n"
        );
        let errors = summarise(&LogSource::Files(Vec::new()), [output]).errors;
        let patterns: Vec<_> = errors.iter().map(|error| &error.pattern).collect();
        assert!(matches!(patterns[..], [only] if only.contains("NoMethodError")), "{patterns:?}");
    }
}

/// Returns the records that Docker's JSON file has for a line.
pub(crate) fn docker_records(line: &str, at: Timestamp) -> String {
    let mut records = String::new();
    for part in format!("{line}\n").as_bytes().chunks(16 * 1024) {
        let log = String::from_utf8_lossy(part);
        let record = serde_json::json!({ "log": log, "stream": "stdout", "time": at });
        writeln!(records, "{record}").unwrap();
    }
    records
}

#[test]
fn a_request_that_docker_has_split_counts_with_its_failure() {
    let mut output = "==> /var/lib/docker/containers/a/a-json.log <==\n".to_owned();
    for second in 0..120 {
        let record = if second % 10 == 0 {
            let stack = "    at Cart.add (/app/cart.js:7)\n".repeat(600);
            serde_json::json!({
                "level": "error", "msg": "no stock", "stack": stack,
                "method": "GET", "path": "/cart", "status": 500,
            })
        } else {
            serde_json::json!({ "level": "info", "method": "GET", "path": "/cart", "status": 200 })
        };
        output += &docker_records(&record.to_string(), Timestamp::from_second(second).unwrap());
    }

    let Summary { total, errors, .. } = summarise(&LogSource::Files(Vec::new()), [output]);
    let errors: Vec<_> = errors.iter().map(|error| (&*error.pattern, error.count)).collect();
    assert_eq!((total.requests, total.failed, errors), (120, 12, vec![("no stock", 12)]));
}

/// Summarises four requests a second, of which every `nth` fails. Each is logged in each of these files, in a
/// format in which `@` is the time, `%r` the request, `%s` the status and `%b` the size.
fn summarise_formats(formats: &[(&str, &str)], nth: u32, sizes: Range<u32>) -> Summary {
    let mut rng = Rng::with_seed(1);
    let mut output = String::new();
    for number in 1..=200_u32 {
        let at = Timestamp::from_second((number / 4).into()).unwrap();
        let request = rng.choice(["GET / HTTP/1.1", "GET /cart HTTP/1.1"]).unwrap();
        let size = rng.u32(sizes.clone()).to_string();
        for (file, format) in formats {
            let line = format
                .replace('@', &at.strftime("%d/%b/%Y:%T +0000").to_string())
                .replace("%r", request)
                .replace("%s", if number.is_multiple_of(nth) { "502" } else { "200" })
                .replace("%b", &size);
            writeln!(output, "==> /var/log/httpd/{file} <==\n{line}").unwrap();
        }
    }
    summarise(&LogSource::Files(Vec::new()), [output])
}

const COMMON_FORMAT: &str = r#"192.0.2.1 - - [@] "%r" %s %b"#;
const TLS_FORMAT: &str = r#"[@] 192.0.2.1 TLSv1.3 TLS_AES_256_GCM_SHA384 "%r" %b"#;

/// Formats without a status, each with sizes that can pass for one.
const SIZES_AT_THE_END: [(&str, Range<u32>); 3] =
    [(TLS_FORMAT, 500..600), (TLS_FORMAT, 500..2000), (r#"[@] 192.0.2.1 "%r" %b"#, 500..2000)];

#[test]
fn a_size_is_no_status() {
    for (format, sizes) in SIZES_AT_THE_END {
        let total = summarise_formats(&[("ssl_request_log", format)], 2, sizes).total;
        assert_eq!((total.requests, total.share(total.failed)), (200, None), "{format}");
    }

    let with_status = TLS_FORMAT.replace("%b", "%s %b");
    assert_eq!(summarise_formats(&[("ssl_log", &with_status)], 2, 100..900).total.failed, 100);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_log_without_statuses_gives_way_to_its_copy_with_them() {
    for (format, sizes) in SIZES_AT_THE_END {
        for nth in [2, 1000] {
            let mut logs = [("ssl_request_log", format), ("ssl_access_log", COMMON_FORMAT)];
            for _ in 0..2 {
                logs.reverse();
                let total = summarise_formats(&logs, nth, sizes.clone()).total;
                let counts = (total.requests, total.with_status, total.failed);
                assert_eq!(counts, (200, 200, 200 / nth as usize), "{logs:?}");
            }
        }
    }
}

#[test]
fn a_container_that_logs_each_request_in_two_formats_counts_it_once() {
    let total =
        summarise_formats(&[("out", COMMON_FORMAT), ("out", TLS_FORMAT)], 2, 500..600).total;
    assert_eq!((total.requests, total.with_status, total.failed), (200, 200, 100));
}

#[test]
fn a_log_in_json_has_its_failures_or_says_that_they_are_unknown() {
    for (fields, sentence) in [
        (r#""response_code":%s,"bytes_sent":%b"#, "200 requests, 2 failed"),
        (r#""bytes_sent":%b"#, "200 requests. Most lines have no status, so failures are unknown"),
        (r#""out":%b"#, "200 requests. Most lines have no status, so failures are unknown"),
    ] {
        let format = format!(r#"{{"method":"GET","path":"/cart",{fields},"start_time":"@"}}"#);
        let summary = summarise_formats(&[("envoy_log", &format)], 100, 500..560);
        assert_eq!(summary.total.sentence().to_string(), sentence);
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn further_records_about_a_request_hide_no_failure() {
    let step = r#"{"time":"@","method":"GET","path":"/cart","action":"start"}"#;
    let end = r#"{"time":"@","method":"GET","path":"/cart","status":%s}"#;
    for steps in 0..10 {
        let mut lines = vec![("app_log", step); steps];
        lines.push(("app_log", end));
        let total = summarise_formats(&lines, 5, 500..600).total;
        assert_eq!((total.requests, total.failed), (200, 40), "{steps}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_few_records_with_a_known_name_for_the_status_do_not_stand_for_their_log() {
    let request = r#"{"time":"@","method":"GET","path":"/cart","response_code":%s}"#;
    let step = r#"{"time":"@","method":"GET","path":"/cart","action":"start"}"#;
    for status in [200, 503] {
        let named = format!(r#"{{"time":"@","method":"GET","path":"/cart","status":{status}}}"#);
        let mut lines = vec![("app_log", request); 3];
        lines.push(("app_log", &named));
        let total = summarise_formats(&lines, 5, 500..600).total;
        assert_eq!((total.requests, total.failed), (600, 120), "{status}");
    }

    let error = r#"{"time":"@","method":"GET","path":"/cart","status":503}"#;
    let mut lines = vec![("app_log", step); 9];
    lines.push(("app_log", error));
    assert_eq!(summarise_formats(&lines, 5, 500..600).total.with_status, 0);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn messages_about_calls_to_a_backend_hide_no_failure() {
    let call = r#"{"time":"@","msg":"called","method":"GET","url":"/stock","response_code":200}"#;
    let end = r#"{"time":"@","msg":"done","method":"GET","path":"/cart","status":%s}"#;
    for calls in 0..10 {
        let mut lines = vec![("app_log", call); calls];
        lines.push(("app_log", end));
        let total = summarise_formats(&lines, 5, 500..600).total;
        assert_eq!((total.requests, total.failed), (200, 40), "{calls}");
    }

    // In an outage, some of the calls fail too.
    let failing_call = call.replace(":200", ":%s");
    let failed = end.replace("%s", "500");
    let lines = [("app_log", &*failing_call), ("app_log", call), ("app_log", &failed)];
    let total = summarise_formats(&lines, 20, 500..600).total;
    assert_eq!((total.requests, total.failed), (200, 200));

    // The calls can also be what has the known name for its status.
    let named_call = call.replace("response_code", "status");
    let unnamed_end = end.replace("status", "response_code");
    let lines = [("app_log", &*named_call), ("app_log", &unnamed_end), ("app_log", &unnamed_end)];
    assert_eq!(summarise_formats(&lines, 5, 500..600).total.failed, 80);
}

/// What applications log about their calls to other services. `%c` is the status of the call.
const CALLS: [&str; 9] = [
    r#"{"time":"@","level":"warn","url":"https://mail.example/send","status_code":%c}"#,
    r#"{"time":"@","msg":"outgoing request","method":"POST","url":"https://mail.example/send","status":%c}"#,
    r#"{"time":"@","msg":"called","method":"POST","uri":"https://mail.example/send","statusCode":%c}"#,
    r#"{"time":"@","url":"https://mail.example/send","duration":7,"http_status":%c}"#,
    r#"{"time":"@","method":"GET","url":"http://stock.example/a","response_code":%c}"#,
    r#"{"time":"@","method":"GET","url":"https://stock.example/a","Status":%c,"msg":"called"}"#,
    r#"{"time":"@","req":{"method":"GET","url":"/cart"},"err":{"status":%c},"msg":"fell back"}"#,
    r#"{"time":"@","method":"GET","path":"/cart","error":"S3 StatusCode: %c","msg":"not cached"}"#,
    r#"{"time":"@","method":"GET","path":"/cart","exception":{"code":%c},"msg":"fell back"}"#,
];

proptest! {
    #![proptest_config(ProptestConfig::with_cases(ProptestConfig::default().cases / 4))]

    #[test]
    #[ignore = "slow: .ci/run runs it"]
    fn calls_to_other_services_change_no_count(
        name in prop::sample::select(&["status", "response_code"][..]),
        nth in prop::sample::select(&[1_u32, 5, 1000][..]),
        calls in prop::collection::vec(
            (
                prop::sample::select(&["app_log", "calls_log"][..]),
                prop::sample::select(&CALLS[..]),
                prop::sample::select(&["200", "503", "%s"][..]),
            ),
            1..5,
        ),
    ) {
        let end = format!(r#"{{"time":"@","method":"GET","path":"/cart","{name}":%s}}"#);
        let calls: Vec<_> =
            calls.iter().map(|(log, call, status)| (*log, call.replace("%c", status))).collect();
        let mut lines: Vec<_> = calls.iter().map(|(log, call)| (*log, call.as_str())).collect();
        lines.push(("app_log", &end));

        let total = summarise_formats(&lines, nth, 500..600).total;
        prop_assert_eq!((total.requests, total.failed), (200, 200 / nth as usize));
    }
}

#[test]
fn requests_may_look_like_calls_if_nothing_else_is_logged() {
    let whole_url = CALLS[4].replace("%c", "%s");
    let with_error = r#"{"time":"@","msg":"done","method":"GET","path":"/","code":%s,"error":"x"}"#;
    for format in [&whole_url, with_error] {
        let total = summarise_formats(&[("app_log", format)], 5, 500..600).total;
        assert_eq!((total.requests, total.failed), (200, 40), "{format}");
    }
}

#[test]
fn one_good_call_for_each_request_does_not_halve_an_outage() {
    let end = r#"{"time":"@","method":"GET","path":"/cart","status":500}"#;
    for result in [r#""response_code":200"#, r#""upstream":{"status":200}"#] {
        let call = format!(r#"{{"time":"@","msg":"called","method":"GET","url":"/a",{result}}}"#);
        let total = summarise_formats(&[("app_log", &call), ("app_log", end)], 1, 500..600).total;
        assert_eq!((total.requests, total.failed), (200, 200), "{result}");
    }
}

#[test]
fn the_messages_of_an_application_do_not_hide_the_requests_of_its_killed_workers() {
    let mut output = String::new();
    for second in 0..PERIOD_S {
        let status = if second % 5 == 0 { 500 } else { 200 };
        let line = access(second, "GET /", status, BROWSER, "-");
        writeln!(output, "==> /srv/gunicorn.log <==\n{line}").unwrap();
        if status == 200 {
            let message = serde_json::json!({
                "timestamp": Timestamp::from_second(second).unwrap(),
                "request": "GET /", "code": 200, "event": "request_finished", "ip": "192.0.2.1",
            });
            writeln!(output, "==> /srv/json.log <==\n{message}").unwrap();
        }
    }
    let total = summarise(&LogSource::Files(Vec::new()), [output]).total;
    assert_eq!((total.requests, total.failed), (200, 40));
}
