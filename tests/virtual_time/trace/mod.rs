//! Files with recorded traffic, as other programs write them. All samples are invented.

mod encodings;
mod logs;
mod requests;
mod series;

use dropscale::io::trace::{self, DateOrder, RequestUnit, Trace, TraceError, TraceOptions};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use proptest::prelude::*;

use crate::support::sample::small_or_full;

fn read_with(text: &str, options: &TraceOptions) -> Result<Trace, TraceError> {
    trace::read(text.as_bytes(), options).map(|(trace, _)| trace)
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

fn per_second() -> TraceOptions {
    TraceOptions { unit: Some(RequestUnit::Second), ..TraceOptions::default() }
}

/// Returns twelve hours of a table, with these cells after each time.
fn hours(titles: &str, cells: &[&str]) -> String {
    let rows = (0..12).flat_map(|hour| {
        cells.iter().map(move |cells| format!("2026-03-02 {hour:02}:00,{cells}\n"))
    });
    format!("time,{titles}\n{}", rows.collect::<String>())
}

/// Returns a table with the rows of each of 120 seconds. `@` stands for the time.
fn seconds(titles: &str, rows: impl Fn(u32) -> String) -> String {
    let rows = (0..120).map(|second| {
        let at = 1_772_445_600 + second;
        format!("{}\n", rows(second).replace('@', &at.to_string()))
    });
    format!("{titles}\n{}", rows.collect::<String>())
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
    #[ignore = "slow: .ci/run runs it"]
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
                let trace = trace::read(file, &TraceOptions { rows_are_minutes, ..TraceOptions::default() }).map(|(trace, _)| trace);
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
#[ignore = "slow: .ci/run runs it"]
fn an_endless_line_is_refused() {
    for start in ["", "time,requests\n0,1\n", "a - - [02/Mar/2026:13:05:00 +0100] \"GET /\"\n"] {
        let input = std::io::Read::chain(start.as_bytes(), std::io::repeat(b'x'));
        let error = trace::read(input, &TraceOptions::default()).err().unwrap();
        assert!(format!("{error:?}").contains("a line is larger than 1 MiB"), "{error:?}");
    }
}
