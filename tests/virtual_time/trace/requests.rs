//! Tables with a row for each request.

use jiff::Timestamp;
use proptest::prelude::*;

use super::{hours, per_second, rates, read, read_with, refusal, seconds};
use crate::support::sample::small_or_full;

#[test]
#[ignore = "slow: .ci/run runs it"]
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
#[ignore = "slow: .ci/run runs it"]
fn a_number_that_is_zero_for_a_request_does_not_count_requests() {
    let json = r#"{"AISecurityTokenCount":#,"ClientRequestMethod":"GET","ClientRequestURI":"/cart","EdgeResponseStatus":200,"EdgeStartTimestamp":"@"}"#;
    let titles = "EdgeStartTimestamp,ClientRequestMethod,ClientRequestURI,AnyNewCount";
    for (titles, row) in [("", json), (titles, "@,GET,/cart,#")] {
        for tokens in [["0", "0", "0"], ["812", "0", "95"]] {
            let text = seconds(titles, |_| tokens.map(|it| row.replace('#', it)).join("\n"));
            assert_eq!(rates(&read(text.trim_start()).unwrap()), [3.0; 2], "{row}");
        }
    }

    let request = r#"{"time":@,"method":"GET","path":"/","status":200,"token_count":0}"#;
    let log = seconds("", |_| format!("{request}\nnot a request\n{request}"));
    assert_eq!(rates(&read(log.trim_start()).unwrap()), [2.0; 2]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_report_can_count_zero_requests() {
    for title in ["RequestCount", "http_requests", "value"] {
        let titles = format!("time,method,path,status,{title}");
        let text = seconds(&titles, |_| "@,GET,/,500,0\n@,GET,/,200,20".into());
        assert_eq!(rates(&read(&text).unwrap()), [20.0; 120], "{title}");
    }

    // These reports only have rows for the paths that were requested.
    for (titles, cells) in [("RequestCount", ["0", "20"]), ("ok_count,bad_count", ["0,5", "15,0"])]
    {
        let text = seconds(&format!("time,method,path,{titles}"), |second| {
            let path = second * second % 17;
            format!("@,GET,/{path},{}\n@,PUT,/{path},{}", cells[0], cells[1])
        });
        let trace = read(&text);
        assert!(!trace.is_ok_and(|it| it.samples.len() == 2), "{titles}: the rows were counted");
    }
}

#[test]
fn a_zero_casts_no_doubt_on_a_title_that_names_requests() {
    for title in ["http_requests", "http_request_count", "Page views", "pageviews", "_value"] {
        // Numbers name no series, so each path has three rows at one time, as in a log.
        let titles = format!("time,port,path,status,{title}");
        let text = seconds(&titles, |_| "@,80,/,200,0\n@,443,/,200,15\n@,8080,/,200,5".into());
        assert_eq!(rates(&read(&text).unwrap()), [20.0; 120], "{title}");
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
#[ignore = "slow: .ci/run runs it"]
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

#[test]
fn no_time_zone_is_suggested_for_rows_that_only_have_dates() {
    for days in [["2026-10-24", "2026-10-25"], ["2026-10-24 00:00", "2026-10-25 00:00"]] {
        let [first, second] = days;
        let refusal = refusal(&format!("date,requests\n{first},5\n{second},7\n{second},9\n"));
        assert!(refusal.contains("same time as line 3. Remove one of them"), "{refusal}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(small_or_full(24, 256)))]

    #[test]
    #[ignore = "slow: .ci/run runs it"]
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
