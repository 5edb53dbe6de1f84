//! The logs of common programs, and random mixtures of them, have the right figures or say what they lack.

use std::fmt::Write as _;

use fastrand::Rng;
use jiff::Timestamp;
use proptest::prelude::ProptestConfig;

use super::log_counts::MAX_SAMPLE;
use super::{TraceOptions, read};
use crate::io::logs::summary_tests::summarise;
use crate::model::cluster::LogSource;
use crate::model::log_summary::Summary;
use crate::util::text::group_digits;

// In these formats, `%t` is the time, `%r` and `%a` are the time as Rails and Apache write it, `%p` is the path,
// and `%s` the status.
const RAILS: &str = "%t [7f3a] Completed %s OK in 12ms (Views: 3.1ms)";
const RAILS_WITHOUT_TIME: &str = "[7f3a] Started GET \"%p\" for 192.0.2.1 at %r\n\
                                  [7f3a] Processing by CartsController#show as HTML\n\
                                  [7f3a] Completed %s OK in 12ms (Views: 3.1ms)";
const THRUSTER: &str = r#"{"time":"%t","level":"INFO","msg":"Request","path":"%p","status":%s,"dur":12,"method":"GET"}"#;
const KAMAL: &str = r#"{"time":"%t","level":"INFO","msg":"Request","path":"%p","status":%s,"duration":12345000,"method":"GET"}"#;
const PINO: &str = r#"{"level":30,"time":"%t","req":{"method":"GET","url":"%p"},"res":{"statusCode":%s},"responseTime":12}"#;
const MORGAN: &str = "%t GET %p %s 12.1 ms - 512";
const GIN: &str = r#"%t [GIN] | %s | 12ms | 192.0.2.1 | GET "%p""#;
const NGINX: &str = r#"192.0.2.1 - - [%t] "GET %p HTTP/1.1" %s 512"#;

/// Lines of error handlers that have the whole URL.
const HANDLERS: [&str; 5] = [
    r#"{"time":"%t","level":"error","msg":"failed","method":"GET","url":"https://shop.example%p","status":%s}"#,
    r#"{"time":"%t","level":"error","msg":"failed","url":"https://shop.example%p","status":%s}"#,
    r#"{"time":"%t","level":"warn","msg":"failed","method":"GET","url":"https://shop.example%p","status":%s}"#,
    "time=%t level=error method=GET url=https://shop.example%p status=%s duration=12ms",
    "time=%t level=error url=https://shop.example%p status=%s",
];

#[derive(Clone, Copy)]
struct Visit {
    at_ms: i64,
    path: &'static str,
    status: u16,
}

/// Returns requests at random times in the first 100 seconds, of which every tenth fails.
fn visits(rng: &mut Rng, count: usize, paths: &[&'static str]) -> Vec<Visit> {
    let visit = |number| Visit {
        at_ms: rng.i64(0..100_000),
        path: paths[rng.usize(..paths.len())],
        status: if number % 10 == 0 { 503 } else { 200 },
    };
    (0..count).map(visit).collect()
}

fn shop(seed: u64, count: usize) -> Vec<Visit> {
    visits(&mut Rng::with_seed(seed), count, &["/", "/cart", "/items/7"])
}

/// Returns a log in which each format reports its visits, a millisecond after the previous format.
fn log_of(programs: &[(&str, &[Visit])]) -> String {
    let mut lines = Vec::new();
    for (delay_ms, (format, visits)) in (0..).zip(programs) {
        for visit in *visits {
            let at = Timestamp::from_millisecond(visit.at_ms + delay_ms).unwrap();
            let line = format
                .replace("%t", &at.to_string())
                .replace("%r", &at.strftime("%F %T +0000").to_string())
                .replace("%a", &at.strftime("%d/%b/%Y:%T +0000").to_string())
                .replace("%p", visit.path)
                .replace("%s", &visit.status.to_string());
            lines.push((at, line));
        }
    }
    lines.sort();
    lines.iter().fold(String::new(), |mut log, (_, line)| {
        writeln!(log, "{line}").unwrap();
        log
    })
}

fn summary_of(log: &str) -> Summary {
    summarise(&LogSource::Command(String::new()), [log.to_owned()])
}

fn replay(log: &str) -> String {
    match read(log.as_bytes(), &TraceOptions::default()) {
        Ok((_, source)) => source.to_string(),
        Err(error) => error.to_string(),
    }
}

#[track_caller]
fn expect(programs: &[(&str, &[Visit])], sentence: &str) {
    let formats: Vec<_> = programs.iter().map(|(format, _)| format).collect();
    let log = log_of(programs);
    let summary = summary_of(&log);
    assert_eq!(summary.total.sentence().to_string(), sentence, "{formats:#?}");
    assert_eq!(
        (summary.calls.failures_left_out, summary.uncounted_failures),
        (0, 0),
        "{formats:#?}"
    );

    let replayed = replay(&log);
    let requests = sentence.split(' ').next().unwrap();
    assert!(replayed.starts_with(&format!("Counted {requests} of")), "{replayed}\n{formats:#?}");
}

fn split_failures(visits: &[Visit]) -> (Vec<Visit>, Vec<Visit>) {
    visits.iter().partition(|visit| visit.status == 200)
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_request_that_two_programs_log_counts_once() {
    let formats = [RAILS, THRUSTER, KAMAL, PINO, MORGAN, GIN];
    let visits = shop(1, 40);
    for (index, first) in formats.into_iter().enumerate() {
        for second in &formats[index + 1..] {
            expect(&[(first, &visits), (second, &visits)], "40 requests, 4 failed");
        }
    }
    expect(&formats.map(|format| (format, &visits[..])), "40 requests, 4 failed");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_proxy_of_rails_counts_with_its_paths_and_its_static_files() {
    let pages = shop(1, 200);
    let mut all = visits(&mut Rng::with_seed(2), 300, &["/app.css"]);
    all.extend(&pages);
    for rails in [RAILS, RAILS_WITHOUT_TIME] {
        expect(&[(rails, &pages), (THRUSTER, &all)], "500 requests, 50 failed");
    }
    let paths = summary_of(&log_of(&[(RAILS, &pages), (THRUSTER, &pages)])).paths;
    assert!(paths.iter().any(|row| row.name == "GET /cart"));
}

#[test]
fn one_call_for_each_request_does_not_replace_the_requests() {
    let call = r#"{"time":"%t","method":"POST","url":"https://mail.example/send","status":%s}"#;
    let visits = shop(1, 40);
    let summary = summary_of(&log_of(&[(RAILS, &visits), (call, &visits)]));
    assert_eq!((summary.total.requests, summary.droplets[0].p95_ms), (40, Some(12.0)));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_shop_and_its_api_both_count() {
    let of_api = |count| visits(&mut Rng::with_seed(2), count, &["/api/stock"]);
    expect(&[(RAILS, &shop(1, 100)), (THRUSTER, &of_api(100))], "200 requests, 20 failed");
    // In a busy log, nearly every line has a partner by chance.
    let [pages, calls] = [shop(1, 420), of_api(480)].map(|visits| {
        visits.iter().map(|it| Visit { at_ms: it.at_ms / 10, ..*it }).collect::<Vec<_>>()
    });
    expect(&[(RAILS, &pages), (THRUSTER, &calls)], "900 requests, 90 failed");

    let pages = shop(1, 100);
    let calls: Vec<_> = pages.iter().map(|it| Visit { path: "/api/stock", ..*it }).collect();
    for format in [MORGAN, "[%t] 192.0.2.1 GET %p %s 7 ms"] {
        expect(&[(format, &pages), (THRUSTER, &calls)], "200 requests, 20 failed");
    }
}

#[test]
#[ignore = "reads 45,000 lines"]
fn a_long_log_is_replayed_without_its_copies() {
    // Only a sample of each format is compared, and the proxy's is full sooner.
    let line = |format: &str, number: i64| {
        let at = Timestamp::from_second(number / 3).unwrap().to_string();
        format.replace("%t", &at).replace("%s", "200").replace("%p", "/cart") + "\n"
    };
    let mut log = String::new();
    for number in 0..i64::try_from(MAX_SAMPLE).unwrap() * 3 / 4 {
        log += &line(PINO, number);
        log += &line(THRUSTER, number);
        log += &line(&THRUSTER.replace("%p", "/app.css"), number);
    }
    let requests = group_digits(MAX_SAMPLE * 3 / 2);
    assert!(replay(&log).starts_with(&format!("Counted {requests} of")), "{}", replay(&log));
}

#[test]
fn a_whole_url_with_a_path_of_the_site_is_no_call() {
    let visits = shop(1, 100);
    let (successes, failures) = split_failures(&visits);
    for handler in HANDLERS {
        expect(&[(THRUSTER, &successes), (handler, &failures)], "100 requests, 10 failed");
        expect(&[(THRUSTER, &visits), (handler, &failures)], "100 requests, 10 failed");

        let of_mailer = handler.replace("shop.example%p", "mail.example/send");
        let summary = summary_of(&log_of(&[(THRUSTER, &successes), (&of_mailer, &failures)]));
        assert_eq!((summary.total.failed, summary.calls.failures_left_out), (0, 10), "{handler}");
    }
}

#[test]
fn a_call_to_a_front_page_or_to_an_inner_host_is_no_request() {
    let (successes, failures) = split_failures(&shop(1, 100));
    for handler in HANDLERS {
        for url in ["geo.example/?ip=1", "hooks.example", "inventory:8080%p"] {
            let call = handler.replace("shop.example%p", url);
            let log = log_of(&[(THRUSTER, &successes), (&call, &failures)]);
            let Summary { total, calls, .. } = summary_of(&log);
            assert_eq!((total.requests, calls.failures_left_out), (90, 10), "{call}");
            assert!(replay(&log).starts_with("Counted 90 of"), "{call}");

            let all = [(THRUSTER, &successes[..]), (handler, &failures), (&call, &failures)];
            let Summary { total, calls, .. } = summary_of(&log_of(&all));
            assert_eq!((total.failed, calls.failures_left_out), (10, 10), "{call}");
        }

        let own = handler.replace("shop.example", "localhost:3000");
        expect(&[(THRUSTER, &successes), (&own, &failures)], "100 requests, 10 failed");
    }
}

#[test]
fn a_host_is_not_the_site_for_sharing_a_few_paths() {
    let mut rng = Rng::with_seed(1);
    let (successes, _) = split_failures(&visits(&mut rng, 100, &["/", "/health", "/graphql"]));
    for paths in [&["/health"][..], &["/graphql", "/repos", "/users", "/gists", "/orgs"]] {
        let (_, failures) = split_failures(&visits(&mut rng, 200, paths));
        let log = log_of(&[(THRUSTER, &successes), (HANDLERS[0], &failures)]);
        let Summary { total, calls, .. } = summary_of(&log);
        assert_eq!((total.failed, calls.failures_left_out), (0, 20), "{paths:?}");
    }
}

#[test]
fn an_application_may_log_its_own_failures_with_the_name_of_its_upstream() {
    let (successes, failures) = split_failures(&shop(1, 100));
    let failures: Vec<_> = failures.iter().map(|it| Visit { status: 500, ..*it }).collect();
    let handler = HANDLERS[0].replace("shop.example", "app:3000");
    expect(&[(THRUSTER, &successes), (&handler, &failures)], "100 requests, 10 failed");
}

#[test]
fn a_500_for_a_path_that_the_site_does_not_serve_is_never_counted_in_silence() {
    let (successes, failures) = split_failures(&shop(1, 100));
    let calls: Vec<_> =
        failures.iter().map(|it| Visit { status: 500, path: "/v1/stock", ..*it }).collect();
    let figures = |host| {
        let call = HANDLERS[0].replace("shop.example", host);
        let Summary { total, calls, .. } =
            summary_of(&log_of(&[(THRUSTER, &successes), (&call, &calls)]));
        (total.failed, calls.doubtful, calls.failures_left_out)
    };
    assert_eq!(figures("inventory:8080"), (0, 0, 10));
    assert_eq!(figures("api.vendor.example"), (10, 10, 0));
}

#[test]
fn a_page_that_always_fails_counts_like_the_others_of_its_host() {
    let (successes, failures) = split_failures(&shop(1, 200));
    for dead in [&["/checkout"][..], &["/orders/a3f", "/orders/be7", "/orders/c0d"]] {
        let mut failures: Vec<_> =
            failures.iter().map(|it| Visit { path: "/cart", ..*it }).collect();
        for (failure, path) in failures.iter_mut().skip(5).zip(dead.iter().cycle()) {
            failure.path = path;
        }
        expect(&[(THRUSTER, &successes), (HANDLERS[0], &failures)], "200 requests, 20 failed");
    }
}

#[test]
fn of_two_equal_copies_an_access_log_counts_for_its_visitors() {
    let access = r#"127.0.0.1 - - [%a] "GET %p HTTP/1.1" %s 512 "-" "GPTBot/1.2""#;
    let visits = shop(1, 40);
    let summary = summary_of(&log_of(&[(access, &visits), (PINO, &visits)]));
    assert_eq!(summary.total.requests, 40);
    assert!(summary.clients.iter().any(|row| row.name == "GPTBot"), "{:?}", summary.clients);
}

#[test]
fn of_two_other_copies_the_one_with_durations_counts() {
    let uvicorn = r#"%t INFO:     10.0.0.2:5123 - "GET %p HTTP/1.1" %s OK"#;
    let visits = shop(1, 40);
    let summary = summary_of(&log_of(&[(uvicorn, &visits), (PINO, &visits)]));
    assert_eq!((summary.total.requests, summary.droplets[0].p95_ms), (40, Some(12.0)));
}

/// Returns 60 requests a second for one path.
fn busy_endpoint(seed: u64) -> Vec<Visit> {
    let visits = visits(&mut Rng::with_seed(seed), 600, &["/graphql"]);
    visits.iter().map(|it| Visit { at_ms: it.at_ms / 10, status: 200, ..*it }).collect()
}

fn delayed(visits: &[Visit], max_ms: i64) -> Vec<Visit> {
    let mut rng = Rng::with_seed(1);
    visits.iter().map(|it| Visit { at_ms: it.at_ms + rng.i64(0..max_ms), ..*it }).collect()
}

#[test]
fn the_formats_of_a_busy_endpoint_are_no_copies_by_chance() {
    let [first, second] = [1, 2].map(busy_endpoint);
    expect(&[(PINO, &first), (THRUSTER, &second)], "1,200 requests, 0 failed");
    expect(&[(PINO, &first), (THRUSTER, &first)], "600 requests, 0 failed");
}

#[test]
fn an_application_repeats_its_access_log_with_routes_or_later() {
    let access = NGINX.replace("192.0.2.1", "127.0.0.1");
    let pages = shop(1, 100);
    let renamed = |path| -> Vec<_> {
        let rename = |it: &Visit| if it.path == "/items/7" { Visit { path, ..*it } } else { *it };
        pages.iter().map(rename).collect()
    };
    for route in ["/items/:id", "/items/{id}", "/items/<int:id>", "/items/[id]", "/:id"] {
        expect(&[(&access, &pages), (PINO, &renamed(route))], "100 requests, 10 failed");
    }
    expect(&[(&access, &pages), (PINO, &delayed(&pages, 900))], "100 requests, 10 failed");

    for (access, route) in [(&*access, "/7"), (&access, "/items/*"), (NGINX, "/7")] {
        let Summary { total, uncounted_failures, .. } =
            summary_of(&log_of(&[(access, &pages), (PINO, &renamed(route))]));
        assert_eq!((total.requests, total.failed, uncounted_failures), (100, 10, 0), "{route}");
    }

    let of_api: Vec<_> = pages.iter().map(|it| Visit { path: "/api/:id", ..*it }).collect();
    let total = summary_of(&log_of(&[(&access, &pages), (PINO, &of_api)])).total;
    assert_eq!((total.requests, total.failed), (200, 20));
}

#[test]
fn a_health_check_that_only_the_proxy_logs_does_not_hide_a_copy() {
    let pages = shop(1, 100);
    let checks = (0..70).map(|second| Visit { at_ms: second * 1000, path: "/up", status: 200 });
    let all: Vec<_> = pages.iter().copied().chain(checks).collect();
    for of_rails in [&pages, &all] {
        expect(&[(RAILS, of_rails), (THRUSTER, &all)], "170 requests, 10 failed");
    }
}

#[test]
fn a_line_with_dashes_before_each_answer_is_the_start_of_its_request() {
    let answer = NGINX.replace("%t", "%a");
    let dashes = answer.replace("%s 512", "- -");
    let visits = shop(1, 100);
    let (answered, _) = split_failures(&visits);
    for (start, end) in [("%t GET %p - - ms - -", MORGAN), (&dashes, &answer)] {
        expect(&[(start, &visits), (end, &visits)], "100 requests, 10 failed");
        expect(&[(start, &visits), (end, &answered)], "100 requests, 0 failed, 10 unanswered");
        let total = summary_of(&log_of(&[(start, &visits), (end, &delayed(&visits, 900))])).total;
        assert_eq!((total.requests, total.unanswered), (100, 0));

        // If half of a busy endpoint's requests hang, nearly all have a partner by chance.
        let [hung, others] = [1, 2].map(busy_endpoint);
        expect(&[(start, &hung), (end, &others)], "1,200 requests, 0 failed, 600 unanswered");
    }
}

#[test]
fn a_slow_site_has_a_percentile_unless_its_numbers_can_be_microseconds() {
    let [slow, slower] = ["2400", "48000"].map(|duration| KAMAL.replace("12345000", duration));
    let visits = shop(1, 40);
    assert_eq!(summary_of(&log_of(&[(&slow, &visits)])).droplets[0].p95_ms, Some(2400.0));
    let log = log_of(&[(&slow, &visits), (&slower, &visits)]);
    assert_eq!(summary_of(&log).droplets[0].p95_ms, None);
}

#[test]
fn a_duration_in_an_unknown_unit_gives_no_percentile() {
    for (duration, p95_ms) in
        [("12345000", None), ("12345", None), ("0.012", None), ("12", Some(12.0))]
    {
        let log = log_of(&[(&KAMAL.replace("12345000", duration), &shop(1, 40))]);
        assert_eq!(summary_of(&log).droplets[0].p95_ms, p95_ms, "{duration}");
    }
}

#[test]
fn a_request_without_a_response_is_unanswered() {
    let visits = shop(1, 60);
    let (answered, _) = split_failures(&visits);
    let hung: Vec<_> = answered.iter().map(|it| Visit { path: "/checkout", ..*it }).collect();
    for (usual, unanswered) in [
        (MORGAN, "%t GET %p - - ms - -"),
        (MORGAN, "%t GET %p - - - - ms"),
        (MORGAN, "%t 192.0.2.1 - GET %p HTTP/1.1 - - - - ms"),
        (
            r#"::1 - - [01/Jan/1970:00:00:07 +0000] "GET %p HTTP/1.1" %s 5 "-" "Chrome/120.0""#,
            r#"::1 - - [01/Jan/1970:00:00:07 +0000] "GET %p HTTP/1.1" - - "-" "Chrome/120.0""#,
        ),
        (PINO, &PINO.replace("%s", "null")),
    ] {
        // Even in the same seconds, these are other requests than those that were answered.
        expect(&[(usual, &answered), (unanswered, &hung)], "108 requests, 0 failed, 54 unanswered");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_start_and_the_end_of_a_request_in_asp_net_count_once() {
    let visits = shop(1, 40);
    for prefix in ["%t ", "%t       ", "%t info: Microsoft.AspNetCore.Hosting.Diagnostics[1] "] {
        for (start, end) in
            [("", "- %s"), ("- - 512", "- %s - - 123.4ms"), ("- 512", "- 512 - %s 0 - 9ms")]
        {
            let request = "HTTP/1.1 GET http://shop.example%p";
            let start = format!("{prefix}Request starting {request} {start}");
            let end = format!("{prefix}Request finished {request} {end}");
            expect(&[(&start, &visits), (&end, &visits)], "40 requests, 4 failed");
        }
    }
}

#[test]
fn a_request_can_have_its_time_in_its_first_line() {
    expect(&[(RAILS_WITHOUT_TIME, &shop(1, 40))], "40 requests, 4 failed");
}

#[test]
fn a_log_without_times_is_refused_for_that() {
    for format in [RAILS, MORGAN, "Request finished HTTP/1.1 GET http://shop.example%p - %s"] {
        let lines = log_of(&[(format.trim_start_matches("%t "), &shop(1, 40))]);
        let refusal = replay(&format!("2026-03-02T10:00:00Z listening\n{lines}"));
        assert!(refusal.contains("have no date and time"), "{refusal}");
    }
}

/// Each program has requests of its own, so no line repeats another one.
#[test]
fn each_failure_in_any_mixture_is_counted_or_named() {
    let others = [
        r#"{"time":"%t","level":"warn","msg":"upstream call","method":"GET","url":"https://a.example%p","status":%s}"#,
        r#"{"time":"%t","method":"GET","path":"%p","response_code":%s}"#,
        r#"{"time":"%t","msg":"done","method":"GET","path":"%p","code":%s}"#,
        r#"{"time":"%t","msg":"done","method":"GET","originalUrl":"%p","status":%s}"#,
        r#"{"time":"%t","msg":"done","status":%s,"duration_ms":7}"#,
        "%t ERROR GET %p %s 7 ms",
    ];
    let servers = [RAILS, THRUSTER, KAMAL, PINO, MORGAN, GIN, NGINX];
    let formats = [&servers[..], &HANDLERS, &others].concat();

    // `PROPTEST_CASES` tries further seeds.
    for seed in 0..u64::from(ProptestConfig::default().cases / 16) {
        let mut rng = Rng::with_seed(seed);
        let mut programs = Vec::new();
        let mut failures = 0;
        for turn in 0..rng.i64(1..=5) {
            let count = rng.usize(1..60);
            let failing_share = rng.choice([0.0, 0.1, 0.5, 1.0]).unwrap();
            let mut visits = visits(&mut rng, count, &["/", "/cart", "/items/7"]);
            for visit in &mut visits {
                // The programs fail in turns, because two failures at the same time can be the same one.
                let has_failed = rng.f64() < failing_share;
                visit.status = if has_failed { rng.choice([499, 500, 503]).unwrap() } else { 200 };
                if has_failed {
                    visit.at_ms = turn * 20_000 + visit.at_ms / 7;
                    failures += 1;
                }
            }
            programs.push((formats[rng.usize(..formats.len())], visits));
        }

        let programs: Vec<_> = programs.iter().map(|(format, it)| (*format, &it[..])).collect();
        let Summary { total, calls, uncounted_failures, .. } = summary_of(&log_of(&programs));
        let formats: Vec<_> = programs.iter().map(|(format, _)| format).collect();
        let named = calls.failures_left_out + uncounted_failures;
        assert_eq!(total.failed + total.unanswered + named, failures, "seed {seed}: {formats:#?}");
    }
}
