use proptest::prelude::*;

use super::*;
use crate::io::logs::Severity;
use crate::io::logs::formats::CALLS;

const START: &str = "192.0.2.7 - - [05/Dec/2026:04:12:45 +0100]";

/// Returns the fields that a line has. `@` stands for the start of the common format.
fn fields(line: &str) -> Option<String> {
    let line = line.replace('@', START);
    let request = read_request(&line)?;
    let status = request.status.map(|status| status.to_string().into());
    let duration = request.duration_ms.map(|ms| format!("{ms:.0}ms").into());
    let Request { method, target, agent, address, forwarded_for, .. } = request;
    let all = [method, target, status, duration, agent, address, forwarded_for];
    Some(all.into_iter().flatten().collect::<Vec<_>>().join(" "))
}

#[test]
fn each_format_reads_its_example() {
    for line in STATUSES.examples() {
        assert_eq!(read_request(line).unwrap().status, Some(503), "{line}");
    }
    for line in SIZES_AT_END.examples() {
        assert_eq!(read_request(line).unwrap().status, None, "{line}");
        assert_eq!(Severity::of_text(line), Severity::Info, "{line}");
    }
    for line in CALLS.examples() {
        assert_eq!(read_request(line).unwrap().direction, Direction::Outgoing, "{line}");
    }
    for line in NO_ANSWERS.examples() {
        assert_eq!(read_request(line).unwrap().status, Some(0), "{line}");
    }
    for line in URLS.examples() {
        assert_eq!(read_request(line).unwrap().target.unwrap(), "https://a.example/cart");
    }
    for line in TARGETS.examples() {
        assert_eq!(find_target(line), Some(("PUT", "/cart")), "{line}");
    }
    for line in DURATIONS.examples() {
        assert_eq!(parse_duration_ms(DURATIONS.first(line).unwrap().1), Some(2.0), "{line}");
    }
}

#[test]
fn the_fields_of_text_are_read() {
    for (line, expected) in [
        (r#"@ "GET /a?b HTTP/1.1" 200 5 "-" "curl/8""#, "GET /a?b 200 curl/8 192.0.2.7"),
        (r#"shop:80 @ "GET /\" 200 HTTP/1.1" 502 5"#, r#"GET /\" 502 192.0.2.7"#),
        (
            r#"@ "GET / HTTP/2.0" 499 0 "-" "a" "::1" 2.75 rt=1.500"#,
            "GET / 499 1500ms a 192.0.2.7 ::1",
        ),
        (r#"@ "GET / HTTP/1.1" 200 5 "-" "a 9.000" 7 3ms"#, "GET / 200 3ms a 9.000 192.0.2.7"),
        (r#"@ "\x16\x03" 400 5"#, "400 192.0.2.7"),
        (r#"@ "GET / HTTP/1.1""#, "GET /"),
        (
            r#"::1 - - [2026-12-05T04:12:45+01:00] "GET / HTTP/1.1" 502 5 "-" "a" 0.020"#,
            "GET / 502 20ms a ::1",
        ),
        ("[2026-12-05T04:12:45Z] GET /a", "GET /a"),
        ("192.0.2.7 [2026-12-05T04:12:45Z] shop.example 200 0.003", ""),
        (r#"[2026-12-05T04:12:45+01:00] "GET / HTTP/1.1""#, "GET /"),
        (
            r#"haproxy[8]: 192.0.2.7:4 [05/Dec/2026:04:12:45.100] a b/c 0/0/1/-1/10 504 2 - - sH-- 1/1/0/0/0 0/0 "PUT /a HTTP/1.1""#,
            "PUT /a 504 10ms 192.0.2.7:4",
        ),
        (r#"[GIN] 2026/12/05 - 04:12:45 | 502 |  900µs | ::1 | GET    "/a""#, "GET /a 502 1ms"),
        ("\x1b[0mGET /a \x1b[31m502\x1b[0m 4.1 ms - 90", "GET /a 502 4ms"),
    ] {
        assert_eq!(fields(line).as_deref(), Some(expected), "{line}");
    }
}

#[test]
fn the_fields_of_json_are_read() {
    for (line, expected) in [
        (
            r#"{"request":"GET /a HTTP/1.1","status":"502","request_time":"0.020"}"#,
            "GET /a 502 20ms",
        ),
        (
            r#"caddy-1 | {"request":{"uri":"/a","headers":{"User-Agent":["b"]}},"duration":0.5,"status":0}"#,
            "/a 0 500ms b",
        ),
        (
            r#"{"DownstreamStatus":200,"Duration":3000000,"RequestPath":"/a","cut":"of"#,
            "/a 200 3ms",
        ),
        (
            r#"{"req":{"url":"/a","headers":{"status":"500","user-agent":"b"}},"res":{"statusCode":200}}"#,
            "/a 200 b",
        ),
        (r#"{"uri":"/a","status":200,"duration":12}"#, "/a 200 12ms"),
        (r#"{"log":"@ \"GET /a HTTP/1.1\" 502 9\n"}"#, "GET /a 502 192.0.2.7"),
    ] {
        assert_eq!(fields(line).as_deref(), Some(expected), "{line}");
    }
}

#[test]
fn an_empty_header_is_not_the_target() {
    let line =
        r#"{"http_x_original_uri":"","request_method":"GET","request_uri":"/cart","status":200}"#;
    assert_eq!(read_request(line).unwrap().target.as_deref(), Some("/cart"));
}

#[test]
fn the_method_and_the_target_in_json_can_have_any_name() {
    for fields_of_request in [
        r#""http.request.method":"GET","url.original":"/cart","http.response.status_code":503"#,
        r#""url":{"full":"https://shop.example/cart","path":"/cart"},"http":{"request":{"method":"GET"},"response":{"status_code":503}}"#,
        r#""method":"GET","requested_url":"GET /cart HTTP/1.1","status_code":503"#,
        r#""method":"GET","requestPath":"/cart","status":503"#,
        r#""span.method":"GET","span.uri":"/cart","status":503"#,
        r#""fields":{"message":"finished","status":503},"span":{"method":"GET","uri":"/cart"}"#,
        r#""verb":"GET","caller":"/app/main.go:7","resource":"/cart","code":503"#,
        r#""referer":"/","home":"/srv","method":"handle","verb":"GET","route":"/cart","code":503"#,
        r#""query":{"a":"PUT","path":"/a"},"err":{"url":"/b"},"m":"GET","p":"/cart","code":503"#,
    ] {
        let line = format!("{{{fields_of_request}}}");
        assert_eq!(fields(&line).as_deref(), Some("GET /cart 503"), "{line}");
    }
}

#[test]
fn other_paths_in_json_are_no_targets() {
    for line in [
        r#"{"action":"DELETE","path":"/tmp/upload"}"#,
        r#"{"msg":"saved","backup_path":"/srv/backup","status":200}"#,
        r#"{"msg":"no mail","method":"POST","pathname":"/app/mail.py","status_code":503}"#,
        r#"{"payment_method":"card","page":"/cart","code":402}"#,
        r#"{"fields":{"message":"started"},"span":{"method":"GET","uri":"/cart"}}"#,
    ] {
        assert!(read_request(line).is_none_or(|it| it.layer == Layer::Remark), "{line}");
    }
}

#[test]
fn the_size_in_apaches_log_of_tls_requests_is_no_error() {
    for cipher in ["TLSv1.3 TLS_AES_256_GCM_SHA384", "TLSv1 ECDHE-RSA-AES128-SHA"] {
        let line = format!(r#"[05/Jan/2027:10:00:00 +0000] ::1 {cipher} "GET /a HTTP/1.1" 512"#);
        assert_eq!(fields(&line).as_deref(), Some("GET /a"));
        assert_eq!(Severity::of_text(&line), Severity::Info);
    }
}

/// Returns the status of a record with a method, a path and these fields, and whether it is an error.
fn status_among(fields: &str) -> (Option<u16>, bool) {
    let line = format!(r#"{{"method":"GET","path":"/a",{fields}}}"#);
    let status = read_request(&line).and_then(|request| request.status);
    (status, Severity::of_text(&line) == Severity::Error)
}

#[test]
fn the_status_in_json_can_have_any_name() {
    for fields in [
        r#""response_code":503"#,
        r#""bytes_sent":200,"duration":404,"response_code":503,"upstream_service_time":"200""#,
        r#""upstream_status":200,"httpCode":"503""#,
        r#""error_code":0,"zip_code":200,"EdgeResponseStatus":503"#,
        r#""response":503,"user_id":200"#,
        r#""result":{"code":503},"headers":{"x-status-code":"200"}"#,
        r#""rc":503,"size":200,"items":123"#,
        r#""msg":"served","code":503"#,
    ] {
        assert_eq!(status_among(fields), (Some(503), true), "{fields}");
    }
    assert_eq!(status_among(r#""response_code":0"#), (Some(0), false));
    assert_eq!(status_among(r#""rc":499"#), (Some(499), false));
}

#[test]
fn other_numbers_in_json_are_no_status() {
    for fields in [
        r#""response_bytes":503"#,
        r#""responseTimeMs":500,"limit":500"#,
        r#""exit_code":0"#,
        r#""a":503,"b":200"#,
        r#""msg":"loaded","items":500"#,
    ] {
        assert_eq!(status_among(fields), (None, false), "{fields}");
    }
}

#[test]
fn other_lines_are_no_requests() {
    for line in [
        "[2026-12-05T04:12:45Z] [INFO] loading item 200",
        "[2026-12-05T04:12:45Z] [INFO] starting GET /cart",
        "[2026-12-05T04:12:45Z] starting GET /cart",
        "[2026-12-05T04:12:45Z] shop.INFO: attempt 2 of GET /cart",
        "[Sat Dec 05 04:12:45 2026] [php:error] no stock, referer: @",
        "[05/Dec/2026 04:12:45] job done",
        "[05/Dec/2026:04:12:45 +0000] ERROR no stock",
        "[2026-12-05T04:12:45Z] loaded 200 items from /srv/stock",
        "[2026-12-05T04:12:45Z] DELETE FROM carts",
        r#"[error] 7#7: refused, request: "GET / HTTP/1.1", referrer: "@""#,
        r#"{"req":{"method":"GET","url":"/"},"msg":"arrived"}"#,
        r#"{"msg":"job done","status":0}"#,
    ] {
        assert_eq!(fields(line), None, "{line}");
    }
}

proptest! {
    #[test]
    fn no_target_or_agent_changes_the_other_fields(
        target in r"/[!#-\[\]-~é]{0,30}",
        agent in r"[ !#-\[\]-~é]{0,30}",
        status in 100..600_u16,
    ) {
        let text = format!(r#"{START} "GET {target} HTTP/1.1" {status} 5 "-" "{agent}""#);
        let json = serde_json::json!({ "uri": target, "agent": agent, "status": status });
        for line in [text, json.to_string()] {
            let request = read_request(&line).unwrap();
            prop_assert_eq!((request.status, request.duration_ms), (Some(status), None));
            prop_assert_eq!(request.target.as_deref(), Some(&*target));
            prop_assert_eq!(request.agent.as_deref(), Some(&*agent));
        }
    }

    #[test]
    fn the_shortcut_for_the_stock_format_agrees_with_the_patterns(
        second in 0..4_000_000_000_i64,
        rest in r#""GET /(error|\?level=warn|[ -~]{0,9}) HTTP/1\.1" [1-5]0[0-4] 5 "-" "(FATAL|b)""#,
    ) {
        let at = Timestamp::from_second(second).unwrap();
        let stock = format!("::1 - - [{} -0330] {rest}", at.strftime("%d/%b/%Y:%T"));
        let with_user = stock.replacen("- -", "- ada", 1);
        let read = |line| {
            (split_time(line, at, Offset::UTC).map(|(at, _)| at), Severity::of_text(line))
        };
        prop_assert_eq!(read(&stock), read(&with_user));
    }

    #[test]
    fn a_damaged_line_has_no_impossible_status(place in 0..70_usize, damage in r#"[\[\]"\\{} é9]{0,3}"#) {
        let mut line = format!(r#"{START} "GET / HTTP/1.1" 200 5 "-" "curl" 0.100"#);
        line.replace_range(place..=place, &damage);
        let status = read_request(&line).and_then(|request| request.status);
        prop_assert!(status.is_none_or(|status| status < 600));
    }
}
