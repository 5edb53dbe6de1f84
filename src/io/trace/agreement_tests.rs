//! `logs`, its summary and `backtest` find the same requests in a log.

use std::fmt::Write as _;

use fastrand::Rng;
use jiff::Timestamp;
use proptest::prelude::*;
use proptest::sample::select;

use super::{TraceOptions, read};
use crate::io::logs::summary_tests::{count_errors, docker_records, summarise};
use crate::model::cluster::LogSource;

const REQUESTS: usize = 30;

/// The lines with which a request ends. `%t` is the time, `%p` the path, `%s` the status, and `%x` a stack
/// trace if the request has failed.
const ENDS: &[&str] = &[
    r#"{"time":"%t","method":"GET","path":"%p","status":%s}"#,
    r#"{"time":"%t","stack":"%x","method":"GET","path":"%p","status":%s,"msg":"done"}"#,
    r#"{"time":"%t","method":"GET","path":"%p","response_code":%s}"#,
    r#"{"time":"%t","level":30,"req":{"method":"GET","url":"%p"},"res":{"statusCode":%s}}"#,
    r#"{"time":"%t","level":30,"res":{"statusCode":%s},"responseTime":7,"msg":"done"}"#,
    r#"192.0.2.1 - - [%t] "GET %p HTTP/1.1" %s 512"#,
    "[%t] 192.0.2.1 GET %p %s 7 ms",
    "%t INFO GET %p %s 7 ms",
    "%t INFO Completed %s OK in 7ms",
    r#"{"@timestamp":"%t","http.request.method":"GET","url.original":"%p","http.response.status_code":%s}"#,
    r#"{"time":"%t","method":"GET","requestPath":"%p","statusCode":%s}"#,
    r#"{"timestamp":"%t","fields":{"message":"done","status":%s},"span":{"method":"GET","uri":"%p"}}"#,
];

/// The lines with which a request can start. `%u` is the ID of a user.
const STARTS: &[&str] = &[
    r#"{"time":"%t","method":"GET","path":"%p","action":"start"}"#,
    r#"{"time":"%t","method":"GET","path":"%p","user":%u}"#,
    r#"{"time":"%t","level":30,"req":{"method":"GET","url":"%p"},"msg":"arrived"}"#,
    "[%t] 192.0.2.1 GET %p started",
    "%t INFO GET %p",
];

/// What an application logs in between. `%c` is the status of a call, and `%l` the level that fits it.
const OTHERS: &[&str] = &[
    r#"{"time":"%t","level":"%l","url":"https://mail.example/send","status_code":%c}"#,
    r#"{"time":"%t","level":"%l","msg":"upstream call","method":"POST","url":"https://mail.example/send","status":%c}"#,
    r#"{"time":"%t","level":"%l","method":"POST","uri":"https://mail.example/a","response_code":%c}"#,
    r#"{"time":"%t","level":"%l","msg":"job done","status":%c}"#,
    r#"%t [%l] HTTP Request: GET https://mail.example/send "HTTP/1.1 %c OK""#,
    r#"%t [%l] https://mail.example:443 "GET /send HTTP/1.1" %c 5"#,
    "%t INFO cache miss",
];

/// Returns a log with these lines for each request, of which every `nth` fails.
fn log_of(formats: &[&str], nth: usize, is_in_docker: bool, seed: u64) -> String {
    let mut rng = Rng::with_seed(seed);
    let mut log = String::new();
    for (second, number) in (0..).zip(1..=REQUESTS) {
        let at = Timestamp::from_second(second).unwrap();
        let has_failed = number.is_multiple_of(nth);
        let path = rng.choice(["/", "/cart", "/items/7"]).unwrap();
        let frames = if has_failed { 620 } else { 0 };
        for format in formats {
            let (level, status) = rng.choice([("info", "200"), ("warn", "503")]).unwrap();
            let line = format
                .replace("%t", &at.to_string())
                .replace("%p", path)
                .replace("%s", if has_failed { "502" } else { "200" })
                .replace("%u", &rng.u32(400..600).to_string())
                .replace("%c", status)
                .replace("%l", level)
                .replace("%x", &r"    at Cart.add (/app/cart.js:7)\n".repeat(frames));
            if is_in_docker {
                log += &docker_records(&line, at);
            } else {
                writeln!(log, "{line}").unwrap();
            }
        }
    }
    log
}

/// Returns a log in which the requests for whose number `is_other` holds have another format.
fn log_of_two(usual: &str, other: &str, is_other: impl Fn(usize) -> bool) -> String {
    let [usual, other] = [usual, other].map(|format| log_of(&[format], 10, false, 1));
    let mut log = String::new();
    for (number, (usual, other)) in (1..).zip(usual.lines().zip(other.lines())) {
        writeln!(log, "{}", if is_other(number) { other } else { usual }).unwrap();
    }
    log
}

/// What the three commands find in a log.
#[derive(Debug, PartialEq)]
struct Figures {
    errors_in_logs: usize,
    requests_in_summary: usize,
    /// `None` if the summary says that the failures are unknown.
    failures_in_summary: Option<usize>,
    requests_in_backtest: String,
}

impl Figures {
    fn of(log: &str) -> Self {
        let source = LogSource::Command(String::new());
        let total = summarise(&source, [log.to_owned()]).total;
        let requests_in_backtest = match read(log.as_bytes(), &TraceOptions::default()) {
            Ok((trace, _)) => {
                let rates: f64 = trace.samples.iter().map(|sample| sample.value).sum();
                format!("{:.0}", rates * trace.step.as_secs_f64())
            }
            Err(error) => error.to_string(),
        };
        Self {
            errors_in_logs: count_errors(&source, log),
            requests_in_summary: total.requests,
            failures_in_summary: (total.with_status > 0).then_some(total.failed),
            requests_in_backtest,
        }
    }

    fn with_failures(failures: Option<usize>) -> Self {
        Self {
            errors_in_logs: failures.unwrap_or(0),
            requests_in_summary: REQUESTS,
            failures_in_summary: failures,
            requests_in_backtest: REQUESTS.to_string(),
        }
    }
}

/// Checks the figures of a log in which every tenth request fails.
#[track_caller]
fn expect(formats: &[&str], is_in_docker: bool, failures: Option<usize>) {
    let figures = Figures::of(&log_of(formats, 10, is_in_docker, 1));
    assert_eq!(figures, Figures::with_failures(failures), "{formats:?}");
}

#[test]
fn a_line_that_docker_has_split_is_one_request() {
    expect(&[ENDS[1]], true, Some(3));
}

#[test]
fn each_format_is_read_alone() {
    for end in ENDS {
        expect(&[end], false, Some(3));
    }
}

#[test]
fn a_request_with_a_start_and_an_end_counts_once() {
    for (start, end) in [(0, 0), (0, 2), (1, 2), (3, 6), (3, 7)] {
        expect(&[STARTS[start], ENDS[end]], false, Some(3));
    }
}

#[test]
fn a_call_is_no_request() {
    for other in OTHERS {
        expect(&[other, ENDS[0]], false, Some(3));
    }
}

#[test]
fn a_request_may_name_the_call_that_has_made_it_fail() {
    let log = log_of(&[ENDS[7]], 10, false, 1);
    let with_causes = log.replace("502 7 ms", "502 7 ms, GET https://mail.example/send timed out");
    assert_eq!(Figures::of(&with_causes), Figures::with_failures(Some(3)));
}

#[test]
fn an_answer_without_a_path_only_counts_if_no_request_has_one() {
    let answer = r#"{"time":"%t","level":"%l","msg":"answered","status":%c,"duration_ms":7}"#;
    expect(&[answer, ENDS[0]], false, Some(3));
    expect(&[STARTS[0], &answer.replace("%c", "%s").replace("%l", "info")], false, Some(3));
}

#[test]
fn a_request_that_was_refused_can_have_the_level_of_an_error() {
    let log = log_of(&["%t %s 7 ms"], 10, false, 1)
        .replace(" 200 ", " INFO GET /cart 200 ")
        .replace(" 502 ", " ERROR GET /cart 404 ");
    assert_eq!(Figures::of(&log), Figures { errors_in_logs: 3, ..Figures::with_failures(Some(0)) });
}

#[test]
fn a_log_can_mix_json_and_text() {
    expect(&[STARTS[2], OTHERS[4], ENDS[0]], false, Some(3));
}

#[test]
fn the_id_of_a_user_is_no_status() {
    for id in ["503", "%u"] {
        let line = format!(r#"{{"time":"%t","method":"GET","path":"/cart","user":{id}}}"#);
        expect(&[&line], false, None);
    }
}

#[test]
fn a_status_can_have_a_name_that_says_nothing() {
    expect(&[r#"{"time":"%t","method":"GET","path":"%p","ergebnis":%s}"#], false, Some(3));
}

#[test]
fn a_message_that_starts_with_a_request_counts_if_nothing_else_does() {
    expect(&["%t INFO GET %p"], false, None);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_log_can_change_its_format() {
    let of_nginx =
        r#"{"time":"%t","remote_addr":"192.0.2.1","request":"GET %p HTTP/1.1","status":%s}"#;
    for (before, after) in [(ENDS[5], of_nginx), (ENDS[6], ENDS[0]), (ENDS[7], ENDS[0])] {
        for last_before in [8, 15, 22] {
            let log = log_of_two(before, after, |number| number > last_before);
            assert_eq!(Figures::of(&log), Figures::with_failures(Some(3)), "{log}");
        }
    }
    let two_sites = log_of_two(ENDS[5], of_nginx, |number| number % 3 != 1);
    assert_eq!(Figures::of(&two_sites), Figures::with_failures(Some(3)));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn no_droplet_loses_its_requests_to_the_format_of_another() {
    let source = LogSource::Command(String::new());
    for (first, second) in ENDS.iter().flat_map(|first| ENDS.iter().map(move |it| (first, it))) {
        let logs = [first, second].map(|format| log_of(&[format], 10, false, 1));
        let total = summarise(&source, logs).total;
        assert_eq!((total.requests, total.failed), (2 * REQUESTS, 6), "{first}\n{second}");
    }
}

/// Returns a log with a further line after every `nth` request.
fn log_with_rare(end: &str, rare: &str, nth: usize) -> String {
    let [ends, rare] = [end, rare].map(|format| log_of(&[format], 10, false, 1));
    let mut log = String::new();
    for (number, (end, rare)) in (1_usize..).zip(ends.lines().zip(rare.lines())) {
        writeln!(log, "{end}").unwrap();
        if number.is_multiple_of(nth) {
            writeln!(log, "{rare}").unwrap();
        }
    }
    log
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn rare_lines_never_take_the_place_of_the_requests() {
    let ends = [
        r#"%t "GET http://shop.example%p HTTP/1.1" from 203.0.113.5:4312 - %s 512B in 1.2ms"#,
        "time=%t level=info method=GET url=https://shop.example%p status=%s duration=3ms",
        r#"{"time":"%t","level":"info","message":"GET %p","status":%s,"duration":3}"#,
        r#"{"time":"%t","level":"info","route":"/products/:id","status":%s,"duration":3}"#,
        r#"{"time":"%t","level":"info","operation":"getCart","status":%s,"duration":3}"#,
    ];
    let rare_lines = [
        ("%t INFO POST /hooks/stripe received", 10),
        ("%t INFO mail sent status=202 duration=40ms", 10),
        (
            r#"{"time":"%t","level":"warn","message":"not found","path":"/x","status":404,"duration":1}"#,
            4,
        ),
    ];
    for end in ends {
        for (rare, nth) in rare_lines {
            let figures = Figures::of(&log_with_rare(end, rare, nth));
            let possible = REQUESTS..=REQUESTS + REQUESTS / nth;
            let in_backtest = figures.requests_in_backtest.parse().unwrap_or(0);
            assert!(possible.contains(&figures.requests_in_summary), "{end}\n{rare}\n{figures:?}");
            assert!(possible.contains(&in_backtest), "{end}\n{rare}\n{figures:?}");
            assert_eq!(figures.failures_in_summary, Some(3), "{end}\n{rare}");
        }
    }
}

#[test]
fn a_few_warnings_do_not_make_all_other_requests_their_starts() {
    let warning = r#"{"time":"%t","level":"warn","method":"GET","path":"/x","status":404}"#;
    let figures = Figures::of(&log_with_rare(STARTS[0], warning, 10));
    assert!(figures.requests_in_summary >= REQUESTS, "{figures:?}");
}

#[test]
fn a_url_in_the_query_makes_no_call() {
    let usual = "time=%t level=info status=%s method=GET path=%p duration=3ms";
    let with_url = usual.replace("%p", "%p?url=https://a.example/x");
    let log = log_of_two(usual, &with_url, |number| number.is_multiple_of(3));
    assert_eq!(Figures::of(&log), Figures::with_failures(Some(3)));
}

#[test]
fn a_record_without_a_message_is_a_request_at_any_level() {
    let refused = r#"{"time":"%t","level":"error","method":"GET","path":"%p","status":404}"#;
    let figures = Figures::of(&log_of_two(ENDS[0], refused, |number| number % 3 == 1));
    assert_eq!((figures.requests_in_summary, &*figures.requests_in_backtest), (REQUESTS, "30"));
}

#[test]
fn what_is_left_out_is_named() {
    let call =
        r#"{"time":"%t","level":"warn","url":"https://mail.example/send","status_code":503}"#;
    let summary = summarise(&LogSource::Command(String::new()), [log_with_rare(ENDS[0], call, 5)]);
    assert_eq!((summary.total.failed, summary.calls.failures_left_out), (3, 6));

    let errors = log_of(&["%t ERROR GET %p 502 7 ms"], 10, false, 1);
    assert!(Figures::of(&errors).requests_in_backtest.contains("only names requests in its error"));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_path_in_the_record_of_a_client_or_an_error_handler_is_no_request() {
    let ends = [ENDS[0], ENDS[8], ENDS[11]];
    let others = [
        r#"{"time":"%t","level":"error","msg":"failed","config":{"method":"post","url":"/v1/charges"},"status":503}"#,
        r#"{"time":"%t","level":"warn","msg":"failed","method":"POST","endpoint":"/v1/charges","status":503}"#,
        r#"{"time":"%t","level":"info","msg":"call","context":{"method":"POST","uri":"/v1/charges","status":200}}"#,
    ];
    for end in ends {
        for other in others {
            let figures = Figures::of(&log_with_rare(end, other, 4));
            let counted = (figures.requests_in_summary, figures.failures_in_summary);
            assert_eq!(counted, (REQUESTS, Some(3)), "{end}\n{other}");
        }
    }
}

#[test]
fn whole_urls_only_give_way_to_enough_requests_beside_them() {
    let end =
        r#"{"time":"%t","level":"info","method":"GET","url":"https://shop.example%p","status":%s}"#;
    let with_metrics = Figures::of(&log_with_rare(end, &ENDS[0].replace("%s", "200"), 10));
    assert_eq!((with_metrics.requests_in_summary, with_metrics.failures_in_summary), (33, Some(3)));

    let logs = [end, ENDS[0]].map(|format| log_of(&[format], 10, false, 1));
    assert_eq!(summarise(&LogSource::Command(String::new()), logs).total.failed, 6);

    let changed = log_of_two(ENDS[0], end, |number| number > 15);
    assert_eq!(Figures::of(&changed), Figures::with_failures(Some(3)));
}

#[test]
fn a_droplet_that_only_starts_requests_has_served_none() {
    for (start, end) in [(STARTS[0], ENDS[0]), (STARTS[4], ENDS[8])] {
        let logs = [&[start][..], &[start, end]].map(|formats| log_of(formats, 10, false, 1));
        let summary = summarise(&LogSource::Command(String::new()), logs);
        assert_eq!((summary.total.requests, summary.silent.len()), (REQUESTS, 1), "{start}");
    }
}

/// Lines that servers write as well as clients. `%p` is the path, and `%s` the status.
const AMBIGUOUS: &[&str] = &[
    r#"{"time":"%t","msg":"done","method":"GET","url":"%p","status":%s}"#,
    r#"{"time":"%t","msg":"done","method":"GET","path":"%p","status":%s,"duration_ms":7}"#,
    r#"{"time":"%t","msg":"done","method":"GET","url":"https://a.example%p","status":%s}"#,
    r#"{"time":"%t","msg":"done","method":"GET","originalUrl":"%p","status":%s}"#,
    r#"{"time":"%t","msg":"done","method":"GET","endpoint":"%p","status":%s,"duration_ms":7}"#,
    r#"{"time":"%t","msg":"done","context":{"method":"GET","uri":"%p","status":%s}}"#,
    r#"{"time":"%t","message":"HTTP GET %p","meta":{"req":{"url":"%p","method":"GET"},"res":{"statusCode":%s}}}"#,
    r#"{"time":"%t","msg":"done","status":%s,"duration_ms":7}"#,
    "time=%t level=info method=GET url=https://a.example%p status=%s duration=7ms",
];

#[test]
fn a_call_that_says_nothing_else_is_left_out_beside_as_many_requests() {
    let call =
        r#"{"time":"%t","level":"%l","method":"POST","url":"https://a.example/b","status":%c}"#;
    expect(&[call, ENDS[0]], false, Some(3));

    let of_visitor = r#"{"time":"%t","ip":"192.0.2.1","method":"GET","path":"%p","status":%s}"#;
    expect(&[call, call, call, of_visitor], false, Some(3));
}

#[test]
fn lines_that_may_be_calls_and_outnumber_the_requests_count_and_are_named() {
    let log = log_of(&[AMBIGUOUS[2], AMBIGUOUS[2], ENDS[0]], 1000, false, 1);
    let summary = summarise(&LogSource::Command(String::new()), [log]);
    assert_eq!((summary.total.requests, summary.calls.doubtful), (3 * REQUESTS, 2 * REQUESTS));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_few_calls_with_a_relative_url_never_replace_the_requests() {
    let call = AMBIGUOUS[0].replace("%s", "200");
    for end in AMBIGUOUS {
        let figures = Figures::of(&log_with_rare(end, &call, 3));
        assert_eq!(
            (figures.requests_in_summary, figures.failures_in_summary),
            (40, Some(3)),
            "{end}"
        );
        assert_eq!(figures.requests_in_backtest, "40", "{end}");
    }
}

#[test]
fn an_error_handler_may_describe_its_request_in_another_way() {
    for handler in AMBIGUOUS {
        let handler = handler.replace("%s", "500");
        let log = log_of_two(ENDS[0], &handler, |number| number.is_multiple_of(10));
        assert_eq!(Figures::of(&log), Figures::with_failures(Some(3)), "{handler}");
    }
}

#[test]
fn a_request_that_looks_like_a_call_may_blame_one() {
    for end in [AMBIGUOUS[2], AMBIGUOUS[7]] {
        let failure = end.replace("done", "upstream timeout");
        let log = log_of_two(end, &failure, |number| number.is_multiple_of(10));
        assert_eq!(Figures::of(&log), Figures::with_failures(Some(3)), "{end}");
    }
}

#[test]
fn an_error_that_mentions_its_request_stays_an_error() {
    for error in [
        r#"{"Timestamp":"%t","LogLevel":"Error","Message":"no stock","State":{"Method":"GET","Path":"%p"}}"#,
        r#"{"@timestamp":"%t","@level":"error","@message":"no stock","method":"GET","path":"%p"}"#,
        r#"{"time":"%t","severity_text":"ERROR","body":"no stock","attributes":{"method":"GET","path":"%p"}}"#,
        r#"{"time":"%t","error":"no stock","method":"GET","path":"%p"}"#,
    ] {
        let log = log_of(&[error], 10, false, 1);
        let source = LogSource::Command(String::new());
        assert_eq!(count_errors(&source, &log), REQUESTS, "{error}");
        let summary = summarise(&source, [log]);
        assert_eq!((summary.total.requests, summary.errors.len()), (0, 1), "{error}");
    }

    let refused = r#"{"time":"%t","logLevel":"error","method":"GET","path":"%p","status":404}"#;
    assert_eq!(Figures::of(&log_of(&[refused], 10, false, 1)).errors_in_logs, REQUESTS);
}

#[test]
fn a_call_is_no_request_although_its_logger_adds_the_request() {
    let of_monolog = r#"{"message":"no mail","context":{"status":503},"level":300,"datetime":"%t","extra":{"url":"%p","ip":"192.0.2.1","http_method":"GET"}}"#;
    for call in [
        r#"{"timestamp":"%t","level":"%l","fields":{"message":"mail","url":"https://a.example/b","status_code":%c},"span":{"method":"GET","uri":"%p"}}"#,
        r#"{"time":"%t","level":"%l","req":{"method":"GET","url":"%p","remoteAddress":"::1"},"url":"https://a.example/b","status_code":%c,"msg":"mail"}"#,
        of_monolog,
    ] {
        for end in [ENDS[3], ENDS[11]] {
            expect(&[call, end], false, Some(3));
        }
    }
    assert_eq!(Figures::of(&log_of(&[of_monolog], 10, false, 1)).requests_in_summary, 0);
}

#[test]
fn a_failed_request_may_be_a_warning() {
    for end in [
        r#"{"time":"%t","level":"warn","msg":"done","method":"GET","url":"https://a.example%p","status":%s,"duration_ms":7}"#,
        r#"{"time":"%t","level":"warn","msg":"done","context":{"method":"GET","uri":"%p","status":%s,"duration":7}}"#,
    ] {
        let figures = Figures::of(&log_of(&[end], 1, false, 1));
        assert_eq!(figures.failures_in_summary, Some(REQUESTS), "{end}");
    }
}

#[test]
fn a_result_is_a_status_even_if_all_requests_fail() {
    let log = log_of(&[r#"{"time":"%t","method":"GET","path":"%p","result":%s}"#], 1, false, 1);
    assert_eq!(Figures::of(&log), Figures::with_failures(Some(REQUESTS)));
}

#[test]
fn ids_that_look_like_statuses_cost_no_requests() {
    let [usual, other] =
        [17, 200].map(|id| format!(r#"{{"time":"%t","method":"GET","path":"%p","user":{id}}}"#));
    let figures = Figures::of(&log_of_two(&usual, &other, |number| number.is_multiple_of(2)));
    assert_eq!(figures.requests_in_summary, REQUESTS);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(ProptestConfig::default().cases / 16))]

    #[test]
    fn no_number_of_other_lines_hides_a_failure(
        end in select(AMBIGUOUS),
        others in prop::collection::vec(select(AMBIGUOUS), 1..6),
        nth in select(&[1_usize, 2, 10][..]),
        is_own_failure: bool,
    ) {
        let others: Vec<_> = others.iter().map(|other| other.replace("%s", "200")).collect();
        let formats: Vec<&str> = others.iter().map(String::as_str).chain([end]).collect();
        let mut log = log_of(&formats, nth, false, 1);
        if is_own_failure {
            log = log.replace("502", "500");
        }

        let summary = summarise(&LogSource::Command(String::new()), [log]);
        let named = if is_own_failure { 0 } else { summary.calls.failures_left_out };
        prop_assert_eq!(summary.total.failed + named, REQUESTS / nth);
    }

    #[test]
    #[ignore = "slow: .ci/run runs it"]
    fn all_three_agree_on_any_mixture(
        start in prop::option::of(select(STARTS)),
        others in prop::collection::vec(select(OTHERS), 0..4),
        end in select(ENDS),
        nth in select(&[2_usize, 10, 1000][..]),
        is_in_docker: bool,
        seed: u64,
    ) {
        let formats: Vec<&str> = start.into_iter().chain(others).chain([end]).collect();
        let figures = Figures::of(&log_of(&formats, nth, is_in_docker, seed));
        prop_assert_eq!(figures, Figures::with_failures(Some(REQUESTS / nth)));
    }
}
