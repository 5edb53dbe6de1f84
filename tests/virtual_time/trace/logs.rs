//! Access logs, whose lines are counted.

use dropscale::io::trace::TraceOptions;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use proptest::prelude::*;

use super::{rates, read, read_with, refusal, seconds};
use crate::support::sample::small_or_full;

#[test]
fn requests_in_an_access_log_are_counted() {
    let line = |time: &str| {
        format!(
            "192.0.2.1 - - [02/Mar/2026:{time} +0100] \"GET /[1] HTTP/1.1\" 200 5 \"-\" \"x\"\n"
        )
    };
    let text: String = ["10:00:01", "10:00:59", "10:03:00", "10:02:07"].map(line).concat();
    let trace = read(&text).unwrap();
    assert_eq!(
        trace.samples.iter().map(|sample| sample.value * 60.0).collect::<Vec<_>>(),
        [2.0, 0.0, 1.0, 1.0]
    );
    assert_eq!(trace.to_string(), "4 rows, one a minute, requests per minute, 2 March 2026, UTC");

    let json = |time: &str| {
        format!(
            "{{\"time\": \"2026-03-02T{time}+01:00\", \"request\": \"GET /\", \"status\": 200}}\n"
        )
    };
    let text_of_json: String = ["10:00:01", "10:00:59", "10:03:00", "10:02:07"].map(json).concat();
    assert_eq!(read(&text_of_json), Ok(trace));

    let quiet_hour = read(&format!("{text}half a line\n{}", line("11:00:00"))).unwrap();
    assert_eq!(rates(&quiet_hour)[4..60], [0.0; 56]);

    let next_year = line("11:00:00").replace("2026", "2027");
    assert_eq!(read(&format!("{text}{next_year}")).unwrap().samples.len(), 5, "a part is missing");
}

#[test]
fn requests_in_json_are_counted_although_their_headers_are_lists() {
    const CADDY: &str = r#"{"ts":@.25,"logger":"http.log.access","request":{"method":"GET","uri":"/","headers":{"Accept":["*/*"]}},"status":200,"resp_headers":{"Content-Length":["5"]}}"#;
    const OTHER: &str = r#"{"time":@,"method":"GET","path":"/","tags":["a","b"],"status":200}"#;
    let started = "{\"ts\":1772440000.5,\"logger\":\"tls\",\"msg\":\"cleaning\"}\n".repeat(20);
    let failure = CADDY.replace("http.log.access", "http.log.error");

    for (start, line) in [
        ("", CADDY.to_owned()),
        ("", CADDY.replace("@.25", "@250.5")),
        ("", CADDY.replace("@.25", "@250000000")),
        (&started, format!("{failure}\n{CADDY}")),
        ("", OTHER.to_owned()),
    ] {
        let lines = seconds("", |_| [line.as_str(); 3].join("\n"));
        let trace = read(&format!("{start}{}", lines.trim_start())).unwrap();
        assert_eq!(rates(&trace), [3.0; 2], "{line}");
    }
}

const SINATRA: &str = r#"192.0.2.1 - - [%d/%b/%Y %T] "GET / HTTP/1.1" 200 512 0.02"#;

/// Returns a line for each second of two minutes.
fn log_of(format: &str) -> String {
    let start: Timestamp = "2026-03-02T10:00:00Z".parse().unwrap();
    let times = (0..120).map(|second| start + jiff::SignedDuration::from_secs(second));
    times.map(|at| at.strftime(format).to_string() + "\n").collect()
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_requests_that_logs_knows_are_counted_without_other_lines() {
    for format in [
        SINATRA,
        r#"[%d/%b/%Y %T] "GET /cart HTTP/1.1" 200 512"#,
        r#"[GIN] %Y/%m/%d - %T | 200 | 2ms | 192.0.2.1 | GET "/""#,
        "I, [%FT%T.000 #7]  INFO -- : Completed 200 OK in 5ms",
        r#"{"time":"%FT%TZ","path":"/","status":200}"#,
        r#"{"time":"%FT%TZ","RequestPath":"/","RequestCount":1%M%S,"DownstreamStatus":200}"#,
        r#"{"time":%s000,"req":{"method":"GET","url":"/"},"res":{"statusCode":200}}"#,
    ] {
        let trace = read(&format!("Listening on port 80\n{}", log_of(format)));
        assert_eq!(trace.map(|trace| rates(&trace)), Ok(vec![1.0; 2]), "{format}");
    }
    refusal(&log_of("[%d/%b/%Y %T] job done"));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_log_in_json_is_read_line_by_line_and_so_has_no_largest_size() {
    for fields in [
        r#""path":"/","status":200"#,
        r#""RequestPath":"/","DownstreamStatus":200"#,
        r#""method":"GET","path":"/","response_code":200"#,
    ] {
        let log = log_of(&format!(r#"{{"time":"%FT%TZ",{fields}}}"#)).repeat(12);
        let trace = read(&format!("{log}{{\"time\":\"2026-"));
        assert_eq!(trace.map(|trace| rates(&trace)), Ok(vec![12.0; 2]), "{fields}");
    }
}

#[test]
fn a_report_in_json_is_no_log_although_it_names_a_method_and_a_path() {
    for count in [200, 201, 7] {
        let row = format!(r#"{{"time":"%FT%TZ","method":"GET","uri":"/","requests":{count}}}"#);
        assert_eq!(rates(&read(&log_of(&row)).unwrap()), [f64::from(count); 120]);
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_request_with_several_lines_counts_once() {
    for lines in [
        [
            "%FT%T.120000+00:00 lb haproxy[81]: Proxy front started",
            r#"%FT%T.170000+00:00 lb haproxy[81]: 192.0.2.1:4 [%d/%b/%Y:%T.100] a b/c 0/0/1/9/10 200 5 - - ---- 1/1/0/0/0 0/0 "GET / HTTP/1.1""#,
        ],
        ["%FT%T.120+00:00 cache miss", "%FT%T.170+00:00 GET /item 200"],
        ["[%FT%T.798Z] [INFO] cache miss", "[%FT%T.798Z] [INFO] GET /item 200 11 ms"],
        [
            r#"{"level":30,"time":%s100,"req":{"method":"GET","url":"/"},"msg":"arrived"}"#,
            r#"{"level":30,"time":%s170,"res":{"statusCode":200},"msg":"answered"}"#,
        ],
    ] {
        assert_eq!(rates(&read(&log_of(&lines.join("\n"))).unwrap()), [1.0; 2], "{lines:?}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn an_application_may_log_a_level_and_no_status() {
    const FAILURE: &str = "[2026-03-02T13:00:30Z] ERROR GET /a 500";
    for format in [
        "[%FT%TZ] INFO GET /a from 192.0.2.7",
        "[%FT%TZ] [INFO] default - GET /a",
        "[%FT%TZ] INFO: GET /a 12ms",
        "%F %T DEBUG GET /a",
        "[%FT%TZ] INFO GET /a\n[%FT%TZ] INFO cache miss\n[%FT%TZ] WARN GET /a is slow",
        "[%FT%TZ] INFO GET /a\n[%FT%TZ] DEBUG GET /a is cached\n[%FT%TZ] INFO GET /a 200",
    ] {
        assert_eq!(rates(&read(&log_of(format)).unwrap()), [1.0; 2], "{format}");
    }

    let with_failure = format!("{FAILURE}\n{}", log_of("[%FT%TZ] INFO GET /a"));
    assert_eq!(rates(&read(&with_failure).unwrap()), [1.0; 2]);
    refusal(&log_of("[%FT%TZ] INFO started GET /a\n[%FT%TZ] INFO finished GET /a"));
    let calls = "\n[%FT%TZ] INFO upstream call GET /b".repeat(12);
    assert_eq!(
        rates(&read(&log_of(&format!("[%FT%TZ] INFO GET /a 200{calls}"))).unwrap()),
        [1.0; 2]
    );
    refusal(&log_of("[%FT%TZ] [error] upstream timed out, request: GET /a"));
}

#[test]
fn a_format_of_nginx_needs_no_status() {
    for format in [
        r#"192.0.2.1 - - [%d/%b/%Y:%T +0000] "GET / HTTP/1.1""#,
        "shop.example [%d/%b/%Y:%T +0000] /cart",
        r#"shop.example 192.0.2.1 [%FT%T+00:00] "GET / HTTP/1.1" "curl""#,
    ] {
        assert_eq!(rates(&read(&log_of(format)).unwrap()), [1.0; 2], "{format}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn an_access_log_of_an_unknown_format_is_called_that() {
    let of_aws = "https %FT%T.376735Z app/shop/0a1b 192.0.2.1:56398 10.0.0.7:80 0.001 0.020 0.000 \
                  200 200 125 859 \"GET https://shop.example:443/cart HTTP/1.1\"";
    for format in [
        "time:%FT%TZ\tmethod:GET\turi:/\tstatus:200",
        "%F %T ::1 GET / - 80 - 200 0",
        of_aws,
        &format!("{of_aws} \"Mozilla/5.0 (KHTML, like Gecko)\" - - \"Root=1-5833\" 0 %FT%T.3Z"),
    ] {
        let refusal = refusal(&log_of(format));
        assert!(refusal.contains("access log, but its format is unknown"), "{refusal}");
        assert!(refusal.contains("nginx"), "{refusal}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_format_of_nginx_has_its_fields_in_any_order() {
    for format in [
        "[%FT%T+00:00] | 192.0.2.1 | GET | /a | 200 | 5",
        "[%FT%T+00:00]\t192.0.2.1\tGET\t/a\t200\t5",
        "192.0.2.1 [%FT%T+00:00] 200 GET /a 0.003",
        "shop.info [%FT%T+00:00] GET /a 0.003",
        "[%FT%T+00:00] 192.0.2.1 GET shop.example/a 200 5",
        "[%FT%T+00:00] 192.0.2.1 /a 200 5",
        r#"[%FT%T+00:00] 192.0.2.1 "GET" "/a" "200" 5"#,
        r#"[shop.example] [%d/%b/%Y:%T +0000] 192.0.2.1 200 0.003 "GET /a HTTP/1.1""#,
    ] {
        assert_eq!(rates(&read(&log_of(format)).unwrap()), [1.0; 2], "{format}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_request_that_a_server_and_its_application_log_counts_once() {
    const NGINX: &str = r#"192.0.2.1 - - [%d/%b/%Y:%T +0000] "GET / HTTP/1.1" 200 5"#;
    const RAILS: &str = "%FT%TZ INFO Completed 200 OK in 2ms";
    const PINO: &str = r#"{"time":%s000,"req":{"url":"/"},"res":{"statusCode":200}}"#;
    const CADDY: &str = r#"{"ts":%s.1,"request":{"uri":"/"},"status":200}"#;
    const HANDLER: &str =
        r#"{"ts":%s.1,"logger":"http.handlers.reverse_proxy","request":{"uri":"/"},"status":200}"#;

    for lines in [
        [NGINX, RAILS],
        [RAILS, NGINX],
        [NGINX, PINO],
        [PINO, NGINX],
        [HANDLER, CADDY],
        ["192.0.2.1 [%FT%TZ] GET / 200", RAILS],
    ] {
        assert_eq!(rates(&read(&log_of(&lines.join("\n"))).unwrap()), [1.0; 2], "{lines:?}");
    }

    let with_stray = log_of(RAILS) + log_of(NGINX).lines().next().unwrap();
    assert_eq!(rates(&read(&with_stray).unwrap()), [1.0; 2]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_table_of_requests_keeps_the_rows_without_a_response() {
    for (titles, rows) in [
        ("time,message\n", ["%FT%T.120Z,GET /a 500 3ms", "%FT%T.170Z,GET /a"]),
        (
            "",
            [
                r#"{"time":"%FT%T.120Z","path":"/a","status":200}"#,
                r#"{"time":"%FT%T.170Z","path":"/a","status":0}"#,
            ],
        ),
    ] {
        let table = titles.to_owned() + &log_of(&rows.join("\n"));
        assert_eq!(rates(&read(&table).unwrap()), [2.0; 2], "{rows:?}");
    }
}

#[test]
fn a_log_can_have_any_line_ends() {
    for format in [SINATRA, r#"{"time":"%FT%TZ","uri":"/","status":200}"#] {
        for end in ["\r", "\r\n"] {
            let log = log_of(format).repeat(12).replace('\n', end);
            assert_eq!(rates(&read(&log).unwrap()), [12.0; 2], "{format} {end:?}");
        }
    }
}

#[test]
fn a_log_without_a_zone_takes_the_option() {
    let time_zone = Some(TimeZone::fixed(jiff::tz::offset(1)));
    let options = TraceOptions { time_zone, ..TraceOptions::default() };
    for (format, end) in
        [(SINATRA.to_owned(), "09:01"), (SINATRA.replace("%T", "%T +0000"), "10:01")]
    {
        let trace = read_with(&log_of(&format), &options).unwrap();
        assert_eq!(trace.samples[0].at.strftime("%R").to_string(), end);
    }
    assert!(read(&log_of(SINATRA)).unwrap().to_string().ends_with("read as UTC"));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_report_that_names_statuses_is_no_log() {
    let table = format!("time,series,rps\n{}", log_of("%FT%TZ,GET /cart 200,20"));
    let json = log_of(r#"{"time":"%FT%TZ","path":"/","status":200,"count":20}"#);
    for report in [&table, &json] {
        assert_eq!(rates(&read(report).unwrap()), [20.0; 120]);
    }
    refusal(&format!("{json}{{\"time"));
    refusal(&table.replace("rps", "cpu"));

    let long = json.replace("count", "web").replace('/', &"/shop".repeat(120));
    refusal(&format!("{long}{{\"time"));
}

#[test]
fn a_report_in_json_is_no_access_log() {
    let report = seconds("", |_| r#"{"ts":@,"uri":"/","status":200,"count":20}"#.into());
    assert_eq!(rates(&read(report.trim_start()).unwrap()), [20.0; 120]);

    let lists = r#"{"exported":"2026-03-03","times":["1772445600","1772445660"],"rps":["2","3"]}"#;
    assert_eq!(rates(&read(lists).unwrap()), [2.0, 3.0]);

    assert!(refusal(r#"{"data":{"result":[]}}"#).starts_with("the JSON has no rows"));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(small_or_full(12, 256)))]

    #[test]
    fn zero_bytes_between_the_lines_of_a_log_change_nothing(
        holes in prop::collection::vec(prop_oneof![0..3_usize, 0..2_000_000_usize], 3),
        line in prop::sample::select(&[
            "a - - [02/Mar/2026:10:0#:07 +0000] \"GET / HTTP/1.1\" 200 5\n",
            "{\"time\":\"2026-03-02T10:0#:07Z\",\"request\":\"GET /\",\"status\":200}\n",
        ]),
    ) {
        let lines = ["1", "2", "4"].map(|minute| line.replace('#', minute));
        let with_holes = holes.iter().zip(&lines).map(|(length, line)| "\0".repeat(*length) + line);
        let trace = read(&with_holes.collect::<String>());
        prop_assert_eq!(trace, Ok(read(&lines.concat()).unwrap()));
    }
}

#[test]
fn zero_bytes_end_a_line_but_make_no_text_of_other_files() {
    let line = "a - - [02/Mar/2026:10:00:07 +0000] \"GET / HTTP/1.1\" 200 5\n";
    assert_eq!(read(&format!("{line}a - - [02/M\0\0\0{line}")), read(&line.repeat(2)));
    assert_eq!(read(&line.replace("GET", "G\0ET")), Ok(read(line).unwrap()));
    assert!(refusal("PK\x03\x04\x14\0\0\0").starts_with("this is not a text file"));
}
