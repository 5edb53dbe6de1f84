//! Files with recorded traffic, as other programs write them. All samples are invented.

use dropscale::trace::{self, DateOrder, RequestUnit, Trace, TraceError, TraceOptions};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use proptest::prelude::*;

use crate::sample::small_or_full;

fn read_with(text: &str, options: &TraceOptions) -> Result<Trace, TraceError> {
    trace::read(text.as_bytes(), options)
}

fn read(text: &str) -> Result<Trace, TraceError> {
    read_with(text, &TraceOptions::default())
}

fn rates(trace: &Trace) -> Vec<f64> {
    trace.samples.iter().map(|sample| (sample.value * 1e6).round() / 1e6).collect()
}

fn refusal(text: &str) -> String {
    let write = |name: &str, value: &str| format!("--{name} {value}");
    read(text)
        .map_or_else(|error| error.explain(write), |trace| panic!("{text}\nis read as {trace}"))
}

/// Each file has 20, 30 and 40 requests per second in three minutes from 2 March 2026, 10:00 UTC.
const MINUTES: &[(&str, &str)] = &[
    (
        "Grafana",
        "\"Time\",\"sum(rate(http_requests_total[5m]))\"\n1772445600000,20\n1772445660000,30\n\
         1772445720000,40\n",
    ),
    (
        "Grafana for Excel",
        "sep=,\r\n\"Time\",\"rps\"\r\n\"2026-03-02 10:00:00\",20\r\n\"2026-03-02 \
         10:01:00\",30\r\n\"2026-03-02 10:02:00\",40\r\n",
    ),
    (
        "Grafana, joined",
        "Time,a,b\n1772445600000,5.5,14.5\n1772445660000,15,15\n1772445720000,20,20\n",
    ),
    (
        "Grafana, series in rows",
        "\"Series\";\"Time\";\"Value\"\na;2026-03-02T10:00:00+00:00;5.5\na;2026-03-02T10:01:00+00:\
         00;10\na;2026-03-02T10:02:00+00:00;10\nb;2026-03-02T10:00:00+00:00;14.5\nb;2026-03-02T10:\
         01:00+00:00;20\nb;2026-03-02T10:02:00+00:00;30\n",
    ),
    (
        "Grafana, formatted",
        "Time,web\n2026-03-02 10:00:00,20 req/s\n2026-03-02 10:01:00,30 req/s\n2026-03-02 \
         10:02:00,0.04K req/s\n",
    ),
    (
        "Grafana, formatted per minute",
        "Time,web\n2026-03-02 10:00:00,1.2K req/min\n2026-03-02 10:01:00,1.8K req/min\n2026-03-02 \
         10:02:00,2.4K req/min\n",
    ),
    (
        "thousands",
        "Time;requests per \
         minute\n2026-03-02T10:00:00Z;1,200\n2026-03-02T10:01:00Z;1,800\n2026-03-02T10:02:00Z;2,\
         400\n",
    ),
    (
        "German Excel",
        "Zeit;Anfragen pro Sekunde\r\n02.03.2026 10:00;20,0\r\n02.03.2026 \
         10:01;30,0\r\n02.03.2026 10:02;40,0\r\n",
    ),
    (
        "German Excel, thousands",
        "Zeit;Anfragen\r\n02.03.2026 10:00;1.200\r\n02.03.2026 10:01;1.800\r\n02.03.2026 \
         10:02;2.400\r\n",
    ),
    (
        "Excel",
        "Time,Requests\r\n3/2/2026 10:00,1200\r\n3/2/2026 10:01,1800\r\n3/2/2026 10:02,2400\r\n",
    ),
    (
        "old Mac",
        "Time,Requests\r3/2/2026 10:00 AM,1200\r3/2/2026 10:01 AM,1800\r3/2/2026 10:02 AM,2400\r",
    ),
    (
        "American date and time",
        "Date,Time,Requests\n3/2/2026,10:00:00 AM,\"1,200\"\n3/2/2026,10:01:00 \
         AM,\"1,800\"\n3/2/2026,10:02:00 AM,\"2,400\"\n",
    ),
    (
        "date and time",
        "Datum;Uhrzeit;Anfragen\n02.03.2026;10:00;1200\n02.03.2026;10:01;1800\n02.03.2026;10:02;\
         2400\n",
    ),
    (
        "titles, totals and notes",
        "Traffic report;\n;\nTime;Requests\n2026-03-02 10:00;1200\n2026-03-02 \
         10:01;1800\n\n2026-03-02 10:02;2400\nTotal;5400\nExported by hand;\n",
    ),
    (
        "titles again",
        "time,requests\n2026-03-02 10:00,1200\n2026-03-02 10:01,1800\ntime,requests\n2026-03-02 \
         10:02,2400\n",
    ),
    (
        "psql",
        " minute | count \n---------------------+-------\n 2026-03-02 10:00:00 |  1200\n \
         2026-03-02 10:01:00 |  1800\n 2026-03-02 10:02:00 |  2400\n(3 rows)\n",
    ),
    (
        "index",
        ",time,requests\n0,2026-03-02 10:00,1200\n1,2026-03-02 10:01,1800\n2,2026-03-02 \
         10:02,2400\n",
    ),
    (
        "newest first",
        "time,requests\n2026-03-02 10:02,2400\n2026-03-02 10:01,1800\n2026-03-02 10:00,1200\n",
    ),
    (
        "reversed columns",
        "requests,time\n1200,2026-03-02 10:00\n1800,2026-03-02 10:01\n2400,2026-03-02 10:02\n",
    ),
    (
        "status codes",
        "minute,status,count\n2026-03-02 10:00:00 UTC,200,1100\n2026-03-02 10:00:00 \
         UTC,404,100\n2026-03-02 10:01:00 UTC,200,1800\n2026-03-02 10:02:00 UTC,200,2400\n",
    ),
    (
        "other columns",
        "time,requests,errors,latency_ms,users\n2026-03-02 10:00,1200,1,12.5,7\n2026-03-02 \
         10:01,1800,2,13.5,8\n2026-03-02 10:02,2400,3,11,9\n",
    ),
    (
        "total next to its parts",
        "time,total requests,cached requests\n2026-03-02 10:00,1200,7\n2026-03-02 \
         10:01,1800,8\n2026-03-02 10:02,2400,9\n",
    ),
    (
        "CloudWatch",
        "Id,m1\nFull label,RequestCount\nStatistic,Sum\nPeriod,60\n2026/03/02 \
         10:00:00,1200\n2026/03/02 10:01:00,1800\n2026/03/02 10:02:00,2400\n",
    ),
    (
        "InfluxDB",
        "time,rps\n1772445600000000000,20\n1772445660000000000,30\n1772445720000000000,40\n",
    ),
    (
        "VictoriaMetrics",
        "http_requests:rate,20.0,1772445600000\nhttp_requests:rate,30.5,1772445660000\n\
         http_requests:rate,40,1772445720000\n",
    ),
    (
        "dropscale",
        "at,requests,serving\r\n2026-03-02T10:00:00Z,10,2\r\n2026-03-02T10:01:00Z,10,3\r\n\
         2026-03-02T10:02:00Z,20,2\r\n",
    ),
    (
        "dropscale, JSON",
        r#"[{"at": "2026-03-02T10:00:00Z", "requests": 10.0, "serving": 2.0}, {"at": "2026-03-02T10:01:00Z", "requests": 10.0, "serving": 3.0}, {"at": "2026-03-02T10:02:00Z", "requests": 20.0, "serving": 2.0}]"#,
    ),
    (
        "Prometheus",
        r#"{"status":"success","data":{"resultType":"matrix","result":[{"metric":{"job":"a"},"values":[[1772445600,"5.5"],[1772445660,"10"],[1772445720,"20"]]},{"metric":{"job":"b"},"values":[[1772445600,"14.5"],[1772445660,"20"],[1772445720,"20"]]}]}}"#,
    ),
    (
        "CloudWatch, JSON",
        r#"{"Label":"RequestCount","Datapoints":[{"Timestamp":"2026-03-02T10:02:00+00:00","Sum":2400.0,"Unit":"Count"},{"Timestamp":"2026-03-02T10:00:00+00:00","Sum":1200.0,"Unit":"Count"},{"Timestamp":"2026-03-02T10:01:00+00:00","Sum":1800.0,"Unit":"Count"}]}"#,
    ),
    (
        "CloudWatch, lists",
        r#"{"MetricDataResults":[{"Id":"m1","Label":"RequestCount","Timestamps":["2026-03-02T10:02:00+00:00","2026-03-02T10:01:00+00:00","2026-03-02T10:00:00+00:00"],"Values":[2400.0,1800.0,1200.0],"StatusCode":"Complete"}],"Messages":[]}"#,
    ),
    (
        "JSON lines",
        "{\"minute\":\"2026-03-02 10:00:00\",\"requests\":\"1200\"}\n{\"minute\":\"2026-03-02 \
         10:01:00\",\"requests\":\"1800\"}\n{\"minute\":\"2026-03-02 \
         10:02:00\",\"requests\":\"2400\"}\n",
    ),
];

#[test]
fn exports_of_many_programs_are_read() {
    let start: Timestamp = "2026-03-02T10:00:00Z".parse().unwrap();
    for (name, text) in MINUTES {
        let trace = read(text).unwrap_or_else(|error| panic!("{name}: {error:?}"));
        let expected =
            if *name == "VictoriaMetrics" { [20.0, 30.5, 40.0] } else { [20.0, 30.0, 40.0] };
        assert_eq!(rates(&trace), expected, "{name}");
        assert_eq!(trace.samples[0].at, start, "{name}");
        assert!(
            trace.to_string().starts_with("3 rows, one a minute, requests "),
            "{name}: {trace}"
        );
    }
}

#[test]
fn files_that_released_versions_read_have_the_same_result() {
    for (text, expected) in [
        ("0,60\n60,120\n120,0\n", vec![(0, 1.0), (60, 2.0), (120, 0.0)]),
        ("time,visits\n0,60\n60,120\n", vec![(0, 1.0), (60, 2.0)]),
        ("time,requests per second\n0,60\n60,120\n", vec![(0, 60.0), (60, 120.0)]),
        ("# note\nminute;RPM\n1;60\n2;\n\n3;120\n", vec![(60, 1.0), (180, 2.0)]),
        (
            "\"2026-01-31T13:00+01:00\"\t60\n2026-01-31T12:01:00Z\t120\n",
            vec![(1_769_860_800, 1.0), (1_769_860_860, 2.0)],
        ),
    ] {
        let trace = read(text).unwrap();
        let times = trace.samples.iter().map(|sample| sample.at.as_second());
        assert_eq!(times.zip(rates(&trace)).collect::<Vec<_>>(), expected, "{text}");
    }
}

#[test]
fn the_summary_names_rows_unit_and_time() {
    let minutes: Vec<String> =
        (0..10_080).map(|minute| format!("{},20.5\n", 1_772_409_600 + minute * 60)).collect();
    for (text, expected) in [
        (
            format!("time,rps\n{}", minutes.concat()),
            "10,080 rows, one a minute, requests per second, 2 to 8 March 2026, UTC",
        ),
        (
            "time,requests\n0,5\n60,6\n".to_owned(),
            "2 rows, one a minute, requests since the previous row, without dates",
        ),
        (
            "day,requests per hour\n2026-02-28,5\n2026-03-01,6\n2026-03-02,6\n".to_owned(),
            "3 rows, one a day, requests per hour, 28 February to 2 March 2026, read as UTC",
        ),
        (
            "# Start date: 20260302\nNth hour,Views\n0000,3600\n0001,7200\n".to_owned(),
            "2 rows, one an hour, requests since the previous row, without dates",
        ),
        (
            "Time,Requests\n46083,86400\n46084,86400\n".to_owned(),
            "2 rows, one a day, requests since the previous row, 2 to 3 March 2026, read as UTC",
        ),
    ] {
        assert_eq!(read(&text).unwrap().to_string(), expected);
    }
}

#[test]
fn reports_of_goaccess_are_read() {
    let csv = "\"0\",,\"general\",,,,,,,,\"2026-03-02\",\"date_time\"\n\"0\",,\"visitors\",\"\
               86400\",\"50%\",\"9\",\"50%\",\"7\",\"1%\",,,,,,\"02/Mar/2026\"\n\"1\",,\"visitors\"\
               ,\"172800\",\"50%\",\"9\",\"50%\",\"7\",\"1%\",,,,,,\"03/Mar/2026\"\n\"0\",,\"\
               requests\",\"9\",\"50%\",\"9\",\"50%\",\"7\",\"1%\",,,,\"GET\",\"HTTP/1.1\",\"/\"\n";
    let json = r#"{"general": {"total_requests": 9}, "visitors": {"metadata": {"hits": {"total": {"value": 9}}}, "data": [
        {"hits": {"count": 172800, "percent": "50"}, "visitors": {"count": 9}, "data": "20260303"},
        {"hits": {"count": 86400, "percent": "50"}, "visitors": {"count": 9}, "data": "20260302"}
    ]}, "requests": {"data": [{"hits": {"count": 9, "percent": "50"}, "data": "/"}]}}"#;
    for text in [csv, json] {
        let trace = read(text).unwrap();
        assert_eq!(rates(&trace), [1.0, 2.0]);
        assert!(
            trace.to_string().starts_with(
                "2 rows, one a day, requests since the previous row, 2 to 3 March 2026"
            ),
            "{trace}"
        );
    }
}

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
fn a_log_in_json_is_read_line_by_line_and_so_has_no_largest_size() {
    for fields in [r#""path":"/","status":200"#, r#""RequestPath":"/","DownstreamStatus":200"#] {
        let log = log_of(&format!(r#"{{"time":"%FT%TZ",{fields}}}"#)).repeat(12);
        let trace = read(&format!("{log}{{\"time\":\"2026-"));
        assert_eq!(trace.map(|trace| rates(&trace)), Ok(vec![12.0; 2]), "{fields}");
    }
}

#[test]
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

/// Returns twelve hours of a table, with these cells after each time.
fn hours(titles: &str, cells: &[&str]) -> String {
    let rows = (0..12).flat_map(|hour| {
        cells.iter().map(move |cells| format!("2026-03-02 {hour:02}:00,{cells}\n"))
    });
    format!("time,{titles}\n{}", rows.collect::<String>())
}

#[test]
fn only_series_of_one_kind_are_added_up() {
    for (titles, cells, names) in [
        ("sessions,bounce_rate", &["3600,0.41"][..], r#""sessions" and "bounce_rate""#),
        ("Sessions,Bounce rate (mean)", &["3600,41"], r#""Sessions" and "Bounce rate (mean)""#),
        ("users,sessions", &["900,3600"], r#""users" and "sessions""#),
        ("hits,views", &["3600,900"], r#""hits" and "views""#),
        ("web,humidity", &["3600,41.5"], r#""web" and "humidity""#),
        ("metric,value", &["sessions,3600", "bounce_rate,0.4"], r#""bounce_rate" and "sessions""#),
        ("metric,value", &["requests,3600", "cpu,40"], r#""cpu" and "requests""#),
    ] {
        let refusal = refusal(&hours(titles, cells));
        assert!(refusal.contains(&format!("{names} measure different things")), "{refusal}");
    }
    assert!(refusal(&hours("requests,total", &["3600,3600"])).contains("in different units"));
    assert!(refusal(&hours("bounce_rate", &["0.41"])).starts_with("no column counts requests"));

    for (titles, cells) in [
        ("web-1,web-2", &["1800,1800"][..]),
        ("eu,us,spare", &["2700,900,0"]),
        ("sessions_eu,sessions_us", &["1800,1800"]),
        ("users requests,orders requests", &["1800,1800"]),
        ("requests,bounce_rate", &["3600,0.41"]),
        ("series,value", &["/users,1800", "/orders,1800"]),
    ] {
        assert_eq!(rates(&read(&hours(titles, cells)).unwrap()), [1.0; 12], "{titles}");
    }
}

#[test]
fn a_file_whose_step_is_unknown_is_refused() {
    for text in [
        "requests\n120\n240\n180\n",
        "120\n240\n180\n",
        "requests per second\n2\n4\n3\n",
        ",requests\n0,120\n1,240\n2,180\n",
        "week,requests\n1,120\n2,240\n3,180\n",
        "users,requests\n100,120\n150,240\n220,180\n",
    ] {
        assert!(refusal(text).starts_with("the time between two rows is unknown"), "{text}");
    }
    let irregular = "time,requests\n0,5\n20,5\n80,5\n200,5\n500,5\n1400,5\n";
    assert!(refusal(irregular).starts_with("the rows have no regular step"));

    for (text, step_s) in [
        ("requests per minute\n120\n120\n", 60),
        ("requests per hour\n7200\n7200\n", 3600),
        (",rpm\n0,120\n1,120\n", 60),
        ("minute,requests\n1,120\n2,120\n", 60),
    ] {
        let trace = read(text).unwrap();
        assert_eq!((rates(&trace), trace.step.as_secs()), (vec![2.0; 2], step_s), "{text}");
    }
}

fn per_second() -> TraceOptions {
    TraceOptions { unit: Some(RequestUnit::Second), ..TraceOptions::default() }
}

#[test]
fn small_times_beside_requests_per_second_are_seconds() {
    for (text, step_s) in [
        ("time,requests\n0,7\n1,7\n2,7\n", 1),
        ("elapsed,web\n0,7\n5,7\n10,7\n", 5),
        ("Elapsed time,web\n4,7\n2,7\n0,7\n", 2),
        ("0,7\n5,7\n10,7\n", 5),
    ] {
        let trace = read_with(text, &per_second()).unwrap();
        assert_eq!((rates(&trace), trace.step.as_secs()), (vec![7.0; 3], step_s), "{text}");
    }
    assert_eq!(read("time,rps\n0,7\n1,7\n2,7\n").unwrap().step.as_secs(), 1);
    assert_eq!(read("time,rpm\n0,7\n1,7\n2,7\n").unwrap().step.as_secs(), 60);

    for text in [
        ",requests\n0,7\n1,7\n2,7\n",
        "week,requests\n1,7\n2,7\n3,7\n",
        "response time,requests\n3,7\n1,7\n4,7\n2,7\n5,7\n",
    ] {
        let problem = read_with(text, &per_second()).unwrap_err().problem;
        assert!(problem.starts_with("the time between two rows is unknown"), "{text}");
    }
}

#[test]
fn services_are_added_up_whatever_their_names_are() {
    for (titles, cells) in [
        ("users req/s,orders req/s", &["1,2"][..]),
        ("users rps,Orders (requests per second)", &["1,2"]),
        ("users req/min,orders requests per minute", &["60,120"]),
        ("users hits,orders hits", &["3600,7200"]),
        ("users,orders", &["1 req/s,2 req/s"]),
        ("user-service,order-service", &["3600,7200"]),
        ("www,download.example.com,status.example.com", &["3600,3600,3600"]),
        ("www,price-api", &["3600,7200"]),
        ("users qps,orders qps", &["1,2"]),
        ("/users,/orders", &["3600,7200"]),
        ("eu,us,asia", &["2,0.5,0.5"]),
        ("series,value", &["users req/s,1", "orders req/s,2"]),
        ("name,requests", &["users,3600", "orders,7200"]),
    ] {
        let trace = read(&hours(titles, cells)).unwrap_or_else(|error| panic!("{titles}: {error}"));
        assert_eq!(rates(&trace), [3.0; 12], "{titles}");
    }
    assert_eq!(rates(&read(&hours("web-1,web-2", &["90,0.5"])).unwrap()), [90.5; 12]);

    for titles in ["www,download", "users,orders", "web,canary"] {
        let text = hours(titles, &["90,0.5"]);
        assert!(refusal(&text).contains("Use --unit second"), "{titles}");
        assert_eq!(rates(&read_with(&text, &per_second()).unwrap()), [90.5; 12], "{titles}");
    }
}

#[test]
fn a_unit_does_not_make_different_things_alike() {
    for titles in [
        "web,bounce_rate",
        "users,sessions",
        "app users,app sessions",
        "sessions,pages",
        "avg req/s,max req/s",
        "ga.users,ga.sessions",
    ] {
        let error = read_with(&hours(titles, &["90,41"]), &per_second()).unwrap_err();
        assert!(error.problem.contains("measure different things"), "{titles}: {error}");
        assert!(error.choices.is_empty(), "{titles}");
    }
}

/// Returns a table with the rows of each of 120 seconds. `@` stands for the time.
fn seconds(titles: &str, rows: impl Fn(u32) -> String) -> String {
    let rows = (0..120).map(|second| {
        let at = 1_772_445_600 + second;
        format!("{}\n", rows(second).replace('@', &at.to_string()))
    });
    format!("{titles}\n{}", rows.collect::<String>())
}

#[test]
fn a_rate_is_read_rather_than_the_running_total_beside_it() {
    for titles in [
        "Timestamp,Requests/s,Total Request Count",
        "time,rps,requests",
        "time,Throughput,Total",
        "time,HTTP rate (5m),http_requests_total",
        "time,web req/s,count",
    ] {
        let text = seconds(titles, |second| format!("@,20,{}", second * 20));
        let restarted = seconds(titles, |second| format!("@,20,{}", second % 50 * 20));
        let mut newest_first: Vec<&str> = text.lines().collect();
        newest_first[1..].reverse();
        for text in [&text, &restarted, &newest_first.join("\n")] {
            assert_eq!(rates(&read(text).unwrap()), [20.0; 120], "{titles}");
        }
    }

    let hosts =
        seconds("time,host,rps,total", |second| format!("@,a,19,{}\n@,b,1,{second}", second * 19));
    assert_eq!(rates(&read(&hosts).unwrap()), [20.0; 120]);

    let ramp = seconds("time,rps,total", |second| format!("@,{second},{}", second * second / 2));
    assert_eq!(rates(&read(&ramp).unwrap())[..3], [0.0, 1.0, 2.0]);
}

#[test]
fn rising_traffic_is_not_dropped_for_a_rate_that_does_not_explain_it() {
    let per_row = TraceOptions { unit: Some(RequestUnit::Row), ..TraceOptions::default() };
    for titles in ["time,requests,bot req/s", "time,Total requests,bot req/s"] {
        let morning = seconds(titles, |second| format!("@,{},2", 100 + second * 7));
        let refusal = refusal(&morning);
        assert!(refusal.contains(r#"not at the rate in "bot req/s""#), "{refusal}");
        assert!(refusal.ends_with("--unit row"), "{refusal}");
        assert_eq!(rates(&read_with(&morning, &per_row).unwrap())[..2], [100.0, 107.0]);
    }

    let morning = seconds("time,requests,bot req/s", |second| format!("@,{},2", 100 + second * 7));
    assert_eq!(rates(&read_with(&morning, &per_second()).unwrap())[..2], [100.0, 107.0]);

    let waves = seconds("time,requests,bot req/s", |second| format!("@,{},2", 100 + second % 3));
    assert_eq!(rates(&read(&waves).unwrap())[..2], [100.0, 101.0]);
}

#[test]
fn a_total_is_proven_by_rates_in_any_unit_and_by_smoothed_ones() {
    for (titles, rates_in_file) in
        [("time,web req/min,count", "1200"), ("time,eu req/s,us req/s,count", "15,5")]
    {
        let text = seconds(titles, |second| format!("@,{rates_in_file},{}", second * 20));
        assert_eq!(rates(&read(&text).unwrap()), [20.0; 120], "{titles}");
    }

    let bursts =
        |titles| seconds(titles, |second| format!("@,20,{}", second * 20 + second % 2 * 9));
    assert_eq!(rates(&read(&bursts("time,web req/s,Total requests")).unwrap()), [20.0; 120]);
    assert!(refusal(&bursts("time,web req/s,requests")).contains("like a running total"));
}

#[test]
fn the_history_of_locust_is_read() {
    let titles = "Timestamp,User Count,Type,Name,Requests/s,Failures/s,50%,100%,Total Request \
                  Count,Total Failure Count,Total Median Response Time,Total Average Content Size";
    let row = |name: &str, rate: u32, second: u32| {
        format!("@,{second},{name},{rate}.000000,1.000000,N/A,9,{},{second},5,80.5", second * rate)
    };
    let short = seconds(titles, |second| row(",Aggregated", 20, second));
    let full = seconds(titles, |second| {
        let names = [("GET,/", 15), ("POST,log in", 5), (",Aggregated", 20)];
        names.map(|(name, rate)| row(name, rate, second)).join("\n")
    });
    let only_rates = seconds("Timestamp,User Count,Requests/s,Failures/s", |_| "@,5,20,1".into());
    for text in [short, full, only_rates] {
        assert_eq!(rates(&read(&text).unwrap()), [20.0; 120]);
    }
}

#[test]
fn a_running_total_alone_is_refused_but_rising_traffic_is_not() {
    let rising = |titles| seconds(titles, |second| format!("@,{second}"));
    let refusal = refusal(&rising("time,Total Request Count"));
    assert!(refusal.contains("running total") && refusal.ends_with("Use --unit row"), "{refusal}");

    let per_row = TraceOptions { unit: Some(RequestUnit::Row), ..TraceOptions::default() };
    assert!(read_with(&rising("time,Total Request Count"), &per_row).is_ok());
    assert!(read_with(&rising("time,Total requests"), &per_second()).is_ok());
    let beside_server = seconds("time,web,Total requests", |second| format!("@,1,{second}"));
    assert!(read_with(&beside_server, &per_second()).is_err());
    assert!(read(&rising("time,requests")).is_ok());
    assert!(read(&rising("time,total requests/s")).is_ok());
    assert!(read(&seconds("time,Total requests", |second| format!("@,{}", second % 50))).is_ok());
}

#[test]
fn the_rows_of_a_table_of_requests_are_counted() {
    for (titles, row) in [
        ("time", "@"),
        ("time;path", "@;/cart"),
        ("time,status", "@,200"),
        ("time,duration_ms", "@,#"),
        ("request_id,time,user_id", "90000000#,@,#"),
        ("time,requests", "@,1"),
        ("time,path,response", "@,/,#"),
        ("request,time,path,status", "#,@,/,200"),
        (",time,path", "#,@,/"),
        ("ip,time,method,path,status,shard", "10.1.20.3,@,GET,/,200,#"),
        ("", "@,GET,/cart,200,#"),
        (
            "timeStamp,elapsed,label,responseCode,threadName,success,bytes,allThreads,Latency,Connect",
            "@123,#,Home,200,Users 1-#,true,512,10,#,2",
        ),
        (
            "type,time,client_ip,client_port,request_processing_time,elb_status_code,request_url",
            "https,@,192.0.2.1,4#,0.00#,200,https://example.com/",
        ),
        (
            "metric_name,timestamp,metric_value,method,status,url",
            "http_reqs,@,1.000000,GET,200,http://a/\nhttp_req_duration,@,#.5,GET,200,http://a/",
        ),
    ] {
        let text = seconds(titles, |second| {
            [0, 1, 2].map(|index| row.replace('#', &(second * 3 + index).to_string())).join("\n")
        });
        let trace = read(&text).unwrap_or_else(|error| panic!("{titles}: {error}"));
        assert_eq!(rates(&trace), [3.0; 2], "{titles}");
    }

    let quiet = "date,time,path,port\n2026-03-02,10:00:01,/,80\n2026-03-02,10:00:01,/,80\n\
                 2026-03-02,10:02:47,/,80\n";
    assert_eq!(
        read(quiet).unwrap().to_string(),
        "3 rows, one a minute, requests per minute, 2 March 2026, read as UTC"
    );
}

#[test]
fn subrequests_belong_to_one_request_unless_the_rows_are_groups() {
    let json = r#"{"ClientIP":"192.0.2.1","ClientRequestMethod":"GET","ClientRequestURI":"/cart","EdgeResponseStatus":200,"EdgeStartTimestamp":"@","WorkerSubrequestCount":#}"#;
    let titles = "EdgeStartTimestamp,ClientRequestMethod,ClientRequestURI,WorkerSubrequestCount";
    for (titles, row) in [("", json), (titles, "@,GET,/cart,#")] {
        let text = seconds(titles, |_| ["0", "7", "0"].map(|it| row.replace('#', it)).join("\n"));
        assert_eq!(rates(&read(text.trim_start()).unwrap()), [3.0; 2], "{row}");
    }

    for (titles, row, rate) in [
        ("time,path,status,subrequests", "@,/,200,20", 20.0),
        ("time,path,status,requests", "@,/,200,20", 20.0),
        ("time,subrequest_count", "@,20", 20.0),
    ] {
        let text = seconds(titles, |_| row.to_owned());
        assert_eq!(rates(&read(&text).unwrap()), [rate; 120], "{titles}");
    }
}

#[test]
fn a_unit_makes_numbers_at_irregular_times_rates() {
    let rows = [0, 30, 40, 95, 101, 160, 230, 241].map(|second| {
        let at = 1_772_445_600 + second;
        format!("{at},GET,200,120\n{at},POST,200,24\n")
    });
    let text = format!("time,method,status,web\n{}", rows.concat());
    assert_eq!(rates(&read_with(&text, &per_second()).unwrap()), [144.0; 8]);

    let requests = text.replace("web", "duration_ms");
    assert_eq!(read_with(&requests, &per_second()), read(&requests));
    assert!(read(&requests).is_ok());
}

#[test]
fn rows_of_measurements_are_not_counted() {
    let minutes = |titles: &str, rows: &str| {
        seconds(titles, |minute| rows.replace('@', &(1_772_445_600 + minute * 60).to_string()))
    };
    for text in [
        seconds("time,cpu", |_| "@,5\n@,6\n@,7".into()),
        seconds("time,latency_ms", |_| "@,5".into()),
        seconds("time,host,latency_ms", |_| "@000,a,5\n@170,b,5".into()),
        minutes("time,method,path,latency_ms", "@,GET,/,5\n@,GET,/cart,5"),
        minutes("time,status", "@,200"),
        hours("path,status", &["/,200"; 3]),
    ] {
        assert!(refusal(&text).starts_with("no column counts requests"), "{text}");
    }

    let no_numbers = "time,requests\n2026-03-02 10:00:01,\n2026-03-02 10:00:01,\n";
    assert!(refusal(no_numbers).starts_with("there are no rows with a date and a number"));

    for titles in ["time,method,status,count", "time,method,status,n", "time,method,status,web"] {
        let text = seconds(titles, |_| "@,GET,200,15\n@,POST,200,5".into());
        assert_eq!(rates(&read(&text).unwrap()), [20.0; 120], "{titles}");
    }
}

#[test]
fn a_time_zone_is_only_suggested_for_times_that_repeat_at_night() {
    let refusal = refusal("time,web\n2026-03-02 10:00:01,5\n2026-03-02 10:00:01,7\n");
    assert!(refusal.ends_with("If each row is one request, export only the times"), "{refusal}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(small_or_full(24, 256)))]

    #[test]
    fn a_table_of_requests_gives_the_same_traffic_as_their_log(
        seconds in prop::collection::vec(0..600_i64, 20..200),
    ) {
        let lines = |format: &str| -> String {
            let at = |second: &i64| Timestamp::from_second(1_772_445_600 + second).unwrap();
            seconds.iter().map(|second| at(second).strftime(format).to_string()).collect()
        };
        let log = lines("a - - [%d/%b/%Y:%H:%M:%S +0000] \"GET / HTTP/1.1\" 200 5\n");
        let table = format!("time,path,status,bytes\n{}", lines("%FT%TZ,/,200,5\n"));
        prop_assert_eq!(read(&table), read(&log));
    }
}

#[test]
fn an_empty_row_does_not_make_other_numbers_the_names_of_series() {
    for divider in ["  ", ",,", "---,---,---"] {
        let rows = ["1772445600,2,7", "1772445660,2,8", "1772445720,2,9"];
        let text = format!("time,rps,errors\n{}", rows.join(&format!("\n{divider}\n")));
        assert_eq!(rates(&read(&text).unwrap()), [2.0; 3], "{divider}");
    }
}

#[test]
fn missing_values_are_gaps() {
    for missing in ["", "null", "NaN", "n/a", "-"] {
        let trace = read(&format!("time,rps\n0,1.5\n60,{missing}\n120,2\n180,3\n240,4\n")).unwrap();
        assert_eq!(rates(&trace), [1.5, 2.0, 3.0, 4.0], "{missing}");
    }
}

#[test]
fn what_is_ambiguous_is_refused_with_the_option_that_settles_it() {
    for (text, message) in [
        (
            "time,requests_total\n0,6.5\n60,6\n",
            "the numbers can be a rate, a count or an average. Use --unit second",
        ),
        (
            "time,rps\r\n0,\"7,200\"\r\n",
            "line 2: 7,200 can be 7200 or 7.2. Use --decimal point or --decimal comma",
        ),
        (
            "time;rps\n0;7.200\n60;8.400\n",
            "line 2: 7.200 can be 7.2 or 7200. Use --decimal point or --decimal comma",
        ),
        (
            "time,requests\n01/02/2026 10:00,5\n01/02/2026 10:01,5\n",
            "line 2: 01/02/2026 10:00 can be 1 February or 2 January. Use --date_order day-first",
        ),
        (
            "time,requests\n2026-10-25 02:59,5\n2026-10-25 02:00,5\n2026-10-25 02:59,5\n",
            "line 4: this row has the same time as line 2. Use --time_zone",
        ),
        (
            "time,requests_total\n0,5\n60,6\n120,7\n",
            "the numbers only grow, as if they counted all requests since a server started. \
             Export their rate instead",
        ),
        (
            "time,a,requests per minute,requests per second\n0,1,5,5\n60,1,6,6\n",
            "the columns \"requests per minute\" and \"requests per second\" count in different \
             units.",
        ),
        ("time,cpu\n0,5.5\n60,6\n", "no column counts requests."),
        (
            "time,web-1,web-2\n0,5.5,\n30,,6\n60,5,\n90,,6\n120,5,\n",
            "the series have values at different times",
        ),
        ("time,rps\n0,5.5\n60,about 6\n", "line 3: \"about 6\" is not a number of requests"),
        ("time,rps\n0,5.5\n60,-6\n", "line 3: \"-6\" is not a number of requests"),
        (
            "time,rps\n0,5.5\nnoon,6\n60,7\n",
            "line 3: \"noon\" is not a time like those in the other rows",
        ),
        ("time,rps\n", "there are no rows with a date and a number of requests"),
        ("", "the file is empty"),
    ] {
        let refusal = refusal(text);
        assert!(refusal.starts_with(message), "{text}{refusal}");
    }
}

#[test]
fn options_settle_what_is_ambiguous() {
    let options = TraceOptions {
        unit: Some(RequestUnit::Minute),
        time_zone: TimeZone::get("Europe/Berlin").ok(),
        date_order: Some(DateOrder::DayFirst),
        ..TraceOptions::default()
    };
    let trace =
        read_with("time,web\n01/02/2026 10:00,60\n01/02/2026 10:01,120\n", &options).unwrap();
    assert_eq!(
        (rates(&trace), trace.samples[0].at.to_string().as_str()),
        (vec![1.0, 2.0], "2026-02-01T09:00:00Z")
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(small_or_full(48, ProptestConfig::default().cases)))]

    #[test]
    fn any_format_gives_the_same_traffic(
        rows in proptest::collection::vec(0..5_000_000_u32, 3..40),
        start in 15_000_000..30_000_000_i64,
        time in prop::sample::select(vec![
            "%Y-%m-%dT%H:%M:%SZ", "%Y-%m-%d %H:%M", "%d.%m.%Y %H:%M", "%d/%b/%Y:%H:%M:%S +0000", "%s", "%s000",
        ]),
        (separator, comma, thousands) in prop::sample::select(vec![(",", ".", ""), (";", ",", "."), (";", ",", ""), ("\t", ".", ","), ("|", ".", " ")]),
        is_descending in any::<bool>(),
        has_title in any::<bool>(),
    ) {
        let mut lines: Vec<String> = rows.iter().zip(start..).map(|(hundredths, minute)| {
            let at = Timestamp::from_second(minute * 60).unwrap().strftime(time).to_string();
            let whole = (hundredths / 100).to_string();
            let groups: Vec<&str> = whole.as_bytes().rchunks(3).rev().map(|group| std::str::from_utf8(group).unwrap()).collect();
            format!("{at}{separator}{}{comma}{:02}\n", groups.join(thousands), hundredths % 100)
        }).collect();
        if is_descending {
            lines.reverse();
        }
        let title = if has_title { "Report\n\n" } else { "" };
        let text = format!("{title}time{separator}requests per second\n{}", lines.concat());
        let trace = read(&text).map_err(|error| TestCaseError::fail(format!("{error:?}\n{text}")))?;
        let expected: Vec<f64> = rows.iter().map(|hundredths| f64::from(*hundredths) / 100.0).collect();
        prop_assert_eq!(rates(&trace), expected, "{}", text);
        prop_assert_eq!(trace.samples[0].at.as_second(), start * 60);
    }

    #[test]
    fn any_file_is_read_or_refused(bytes in prop::collection::vec(any::<u8>(), 0..200), text in "[0-9a-z\\[{\",;:.\n\t /+-]{0,200}") {
        for file in [&bytes[..], text.as_bytes()] {
            for rows_are_minutes in [false, true] {
                let trace = trace::read(file, &TraceOptions { rows_are_minutes, ..TraceOptions::default() });
                let samples = trace.map_or_else(|_| Vec::new(), |trace| trace.samples);
                prop_assert!(samples.iter().all(|sample| sample.value.is_finite() && sample.value >= 0.0));
            }
        }
    }
}

#[test]
fn a_unit_counts_wherever_the_file_states_it() {
    for (text, is_assumed) in [
        ("time,requests\n0,120 req/s\n60,120 req/s\n", false),
        ("#time,requests per second,errors\n0,120,1\n60,120,1\n", false),
        ("# in requests per second\ntime,requests\n0,120\n60,120\n", false),
        ("time,requests,unit\n1772445600,120,req/s\n1772445660,120,req/s\n", false),
        ("elapsed_ms,requests\n0,7200\n60000,7200\n", true),
        ("time,requests\n0,7200\n60,7200.5\n", true),
    ] {
        let trace = read(text).unwrap();
        assert_eq!((rates(&trace)[0], trace.is_unit_assumed), (120.0, is_assumed), "{text}");
    }
}

#[test]
fn an_endless_line_is_refused() {
    for start in ["", "time,requests\n0,1\n", "a - - [02/Mar/2026:13:05:00 +0100] \"GET /\"\n"] {
        let input = std::io::Read::chain(start.as_bytes(), std::io::repeat(b'x'));
        let error = trace::read(input, &TraceOptions::default()).unwrap_err();
        assert!(format!("{error:?}").contains("a line is larger than 1 MiB"), "{error:?}");
    }
}
