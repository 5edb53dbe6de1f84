//! Tables with several series: which are added up, and which are running totals.

use dropscale::io::trace::{RequestUnit, TraceOptions};
use jiff::Timestamp;
use proptest::prelude::*;

use super::{hours, per_second, rates, read, read_with, refusal, seconds};
use crate::support::sample::small_or_full;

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
fn the_word_count_alone_does_not_choose_among_columns() {
    for (titles, names) in [
        ("nb_visits,nb_actions,bounce_count", r#""nb_visits", "nb_actions" and "bounce_count""#),
        ("likeCount,commentCount,reach", r#""likeCount", "commentCount" and "reach""#),
        ("Anzahl Käufe,Dauer,Umsatz", r#""Anzahl Käufe", "Dauer" and "Umsatz""#),
    ] {
        let refusal = refusal(&hours(titles, &["1800,3600,900"]));
        assert!(refusal.contains(&format!("{names} all have numbers")), "{refusal}");
    }

    for title in ["error_count", "bounce_count", "user_count", "byte_count", "user_doc_count"] {
        refusal(&hours(&format!("{title},avg_duration"), &["3600,12.5"]));
    }

    for (titles, cells) in [
        ("doc_count", &["3600"][..]),
        ("status,doc_count", &["200,2700", "404,900"]),
        ("doc_count,is_weekend", &["3600,0"]),
        ("doc_count,avg_duration", &["3600,12.5"]),
        ("SampleCount,Average latency", &["3600,0.012"]),
        ("count,nb_visits", &["3600,900"]),
        ("count(id),nb_visits", &["3600,900"]),
        ("hit_count,nb_visits", &["3600,900"]),
        ("web1_count,web2_count,other", &["1800,1800,900"]),
        ("eu_count,us_count,cpu", &["1800,1800,40"]),
    ] {
        let trace = read(&hours(titles, cells));
        assert_eq!(trace.map(|trace| rates(&trace)), Ok(vec![1.0; 12]), "{titles}");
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

#[test]
#[ignore = "slow: .ci/run runs it"]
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

/// Returns a table with a row for each hour from 27 March 2026. `cells` gets the row's index, and `strftime`
/// fills in its result.
fn calendar(titles: &str, rows: i64, cells: impl Fn(i64) -> String) -> String {
    let row = |index: i64| {
        let at = Timestamp::from_second(1_774_569_600 + index * 3600).unwrap();
        format!("{}\n", at.strftime(&cells(index)))
    };
    format!("{titles}\n{}", (0..rows).map(row).collect::<String>())
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn parts_of_the_time_and_flags_are_no_requests() {
    for (titles, cells) in [
        ("ds,y,hour,dayofweek,is_weekend", "%F %T,#,%-H,%w,?"),
        ("ds;y;hour;year;promo", "%F %T;#;%-H,0;%Y,00;?,00"),
        ("ds,y,hour,promo", "%F %T,#,%-H.00,?.00"),
        ("ds,a,b,y,c,d,e", "%s,%Y,%-m,#,%-d,%-j,%u"),
        ("ds,y,week,quarter,minute,promo", "%FT%T+09:00,#,%-V,!,%-M,?.0"),
    ] {
        let text = calendar(titles, 130, |index| {
            let quarter = if index < 120 { "1" } else { "2" };
            let flag = (index / 24 % 2).to_string();
            let requests = (3600 * (1 + index % 3)).to_string();
            cells.replace('#', &requests).replace('?', &flag).replace('!', quarter)
        });
        let trace = read(&text).unwrap_or_else(|error| panic!("{titles}: {error}"));
        assert_eq!(
            (trace.columns, &rates(&trace)[126..]),
            (1, &[1.0, 2.0, 3.0, 1.0][..]),
            "{titles}"
        );
    }

    let sites = calendar("ds,site,y,weekday,month", 72, |_| {
        "%F %T,a,1800,%u,%-m\n%F %T,b,1800,%u,%-m".to_owned()
    });
    assert_eq!(rates(&read(&sites).unwrap()), [1.0; 72]);
}

#[test]
fn servers_are_added_up_even_if_they_resemble_a_calendar() {
    let requests = |titles: &str, cells: fn(i64) -> String| -> f64 {
        let text = calendar(titles, 24, |index| format!("%F %T,{}", cells(index)));
        read(&text).unwrap().samples.iter().map(|sample| (sample.value * 3600.0).round()).sum()
    };
    let sums = [
        requests("time,hour,is_weekend", |index| format!("{},7", 10 + index % 2)),
        requests("time,web-1,web-2", |index| format!("10,{}", index % 2)),
        requests("time,eu,us", |index| format!("{0},{0}", index % 2)),
        requests("time,eu,us,asia", |_| "10,3,1".to_owned()),
    ];
    assert_eq!(sums.map(|sum| sum.to_string()), ["420", "252", "24", "336"]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_column_that_was_left_out_counts_once_it_has_traffic() {
    for format in ["%s", "%FT%T+02:00", "%m/%d/%Y %R"] {
        let row = |minute: i64| {
            let at = Timestamp::from_second(1_767_225_600 + minute * 120).unwrap();
            let standby = if minute < 23_000 { minute % 2 } else { 240 };
            format!("{},120,{standby},{}\n", at.strftime(format), at.strftime("%-m,%-H"))
        };
        let rows: String = (0..23_001).map(row).collect();
        let trace = read(&format!("time,main,standby,month,hour\n{rows}")).unwrap();
        assert_eq!(rates(&trace)[22_999..], [1.0, 3.0], "{format}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(small_or_full(12, 256)))]

    #[test]
    #[ignore = "slow: .ci/run runs it"]
    fn columns_of_the_calendar_never_change_the_traffic(
        servers in prop::collection::vec([2..900_u32, 2..900_u32], 30..60),
        parts in prop::sample::subsequence(&["%Y", "%-d", "%-j", "%u", "%w", "%-H"], 1..4),
    ) {
        let table = |titles: &str, more: &str| {
            calendar(titles, servers.len().try_into().unwrap(), |index| {
                let [first, second] = servers[usize::try_from(index).unwrap()];
                format!("%F %T,{first},{second}{more}")
            })
        };
        let titles = format!("time,eu,us{}", ",x".repeat(parts.len()));
        let with_calendar = table(&titles, &format!(",{}", parts.join(",")));
        prop_assert_eq!(read(&with_calendar), read(&table("time,eu,us", "")));
    }
}

#[test]
fn a_summary_above_written_dates_has_no_dates_of_a_spreadsheet() {
    let summary = "Total,45000,12\nValid,45000,13\n";
    let table = "time,requests,\n2026-12-03 00:00,60,\n2026-12-03 00:01,120,\n";
    assert_eq!(rates(&read(&format!("{summary}{table}")).unwrap()), [1.0, 2.0]);
}

#[test]
fn the_dates_of_a_spreadsheet_are_read_beside_the_names_of_series() {
    let plain = read("Date,Requests\n46386.75,21600\n46387,43200\n").unwrap();
    assert_eq!(rates(&plain), [1.0, 2.0]);
    for text in [
        "Date,Site,Requests\n46386.75,shop,21600\n46387,shop,43200\n",
        "Site,Date,Requests\na,46386.75,600\nb,46386.75,21000\na,46387,200\nb,46387,43000\n,,64800\n",
        "Date,Site,Requests\n46386.75,shop,21600\n  \n,,\n46387,shop,43200\n",
        "Requests,Site,Date\n21600,shop,46386.75\n43200,shop,46387\n",
        "Date;Site;Requests\n46386,75;shop;21600,0\n46387;shop;43200,0\n",
        "Report,50000,7\nDate\tSite\tRequests\n46386.75\tshop\t21600\n46387\tshop\t43200\n",
    ] {
        assert_eq!(read(text).as_ref(), Ok(&plain), "{text}");
    }

    let by_site = "Date,Site,Requests\n46386,a,400\n46387,a,400\n46388,a,400\n\
                   46386,b,86000\n46387,b,86000\n46388,b,86000\n";
    assert_eq!(rates(&read(by_site).unwrap()), [1.0; 3]);
    let no_dates = "Site,Requests,Users\nshop,45000,12\nblog,52000,9\n";
    assert!(refusal(no_dates).starts_with("there are no rows with a date"));
}
