//! Tables with several series: which are added up, and which are running totals.

use dropscale::trace::{RequestUnit, TraceOptions};

use super::{hours, per_second, rates, read, read_with, refusal, seconds};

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
