//! How programs write times, levels, requests and stack traces. Each row is a pattern and an
//! example, which the tests read.

use std::borrow::Cow;
use std::sync::{LazyLock, OnceLock};

use memchr::memchr3;
use regex::bytes::{Captures, Regex, RegexBuilder};

/// Time stamps. Each example means 5 December 2026, 04:12:45.
pub static TIMES: Formats = Formats::new(&[
    (
        r"\b(?<year>\d{4})[-/](?<month>\d\d)[-/](?<day>\d\d)(?:[T_]| {1,2}| - ){clock}",
        "2026/12/05 - 04:12:45",
    ),
    (r"\b(?<day>\d\d?)[-/ ]{month}[-/ ](?<year>\d{4})[: ]{clock}", "05/Dec/2026:04:12:45"),
    (
        r"\b(?<month>\d\d?)(?<any_order>[-/])(?<day>\d\d?)[-/](?<year>\d{4}),? {clock}",
        "12/05/2026, 4:12:45 AM",
    ),
    (r"\b(?<day>\d\d?)\.(?<month>\d\d?)\.(?<year>\d{4}),? {clock}", "5.12.2026, 04:12:45"),
    (r"\b(?<first>\d\d?)[-/](?<middle>\d\d?)[-/](?<last>\d\d),? {clock}", "26/12/05 04:12:45"),
    // Only at the start of a line, because later it could be the end of an IP address.
    (r"^(?<first>\d\d?)\.(?<middle>\d\d?)\.(?<last>\d\d),? {clock}", "05.12.26 04:12:45"),
    (r"\b(?<day>\d\d?)[-/]{month}[-/](?<year>\d\d) {clock}", "05-Dec-26 04:12:45"),
    (r"\b{month} (?<day>\d\d?),? (?<year>\d{4}),? {clock}", "Dec 05, 2026 4:12:45 AM"),
    (r"\b{month} +(?<day>\d\d?) {clock}(?: (?<year>20\d\d)\b)?", "Dec  5 04:12:45"),
    (r"\b[IWEF](?<month>\d\d)(?<day>\d\d) {clock}", "E1205 04:12:45"),
]);

/// What can stand before a line's own time stamp. After anything else, a time is a part of the
/// message.
pub static BEFORE_TIME: Formats = Formats::new(&[
    (
        r"^(?:\S+ +\| )?(?:(?:\[[^\]]*\]|[\d.:,<>|#-]|\b(?:[A-Z]|{LEVEL})\b)\s*)*\[?{weekday}$",
        "shop-1  | I, [",
    ),
    (r"^(?:\S+ +)+- (?:\S+ )?\[{weekday}$", "shop.example 2001:db8::7 - ada ["),
    // On a Unix socket, gunicorn has no address.
    (r"^ *- \S+ \[$", " - - ["),
    (r"^[a-z][a-z\d.\[\]-]*:? $", "app[web.1]: "),
    (r"bytes\} \[{weekday}$", "[pid: 7] 192.0.2.1 () {30 vars in 500 bytes} [Sat "),
    (r"Started [A-Z]+ \S+ for \S+ at $", r#"Started GET "/" for 192.0.2.1 at "#),
]);

/// The names of the time in JSON and in `key=value` lines, the most certain first.
pub static TIME_KEYS: Formats = Formats::new(&[
    (
        r#""(?i:@?t|ts|time|@?timestamp|time_local|time_iso8601|asctime|datetime|\$date)": ?"?"#,
        r#"{"pid":7,"datetime":""#,
    ),
    (
        r#"^(?:\S+ +\| )?(?:\w+=(?:"[^"]*"|\S*) )*?(?:t|ts|time|timestamp)="?"#,
        r#"msg="a b" time=""#,
    ),
    (r#""(?:date|StartUTC|start_time|logged_at|msec)": ?"?"#, r#"{"msg":"a \" {","date":""#),
]);

/// Patterns for an explicit log level. The first one in a line counts. Each example is a warning.
pub static LEVELS: Formats = Formats::new(&[
    (r#"^(?:[^"]*?[^\w/"=?-])??({LEVEL})\b"#, "error-mailer WRN sending failed"),
    (r#"^[^"]*?[\[<](?:\w*:)?((?i:{LEVEL})) *[\]>]"#, "[ssl:warn] handshake failed"),
    (
        r#"^(?:\S+ +\| )?(?:[^\s"]*[\d\]][^\s"]*\s+)*((?i:{LEVEL}))[:\t]"#,
        "0|shop | warn: got ERROR",
    ),
    (r"PHP (Notice|Deprecated|Warning|Fatal)", "PHP Warning: fopen failed"),
    (
        r#""(?i:(?:log\.?)?level(?:_?name)?|lvl|severity|@l)\\?": ?\\?"?((?i:{LEVEL})|\d+)\b"#,
        r#"{"msg":"ERROR","level":40}"#,
    ),
    (r#"\b(?:level|lvl|severity|at)=\\?"?((?i:{LEVEL}))\b"#, r#"error="failed" level=warn"#),
    (r#""s":"([IWEF])""#, r#"{"s":"W","msg":"failed"}"#),
    (r"\b([IWEF])\d{4} \d\d:", "W1205 04:12:45 failed"),
]);

/// The statuses of responses. Each example has 503.
pub static STATUSES: Formats = Formats::new(&[
    (r#"HTTP/[\d.]+\\?"? ([1-5]\d\d)\b"#, r#""GET / HTTP/2.0" 503 200"#),
    (
        r"\b(?:GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS) /\S* (?:[-=]>? )?([1-5]\d\d)(?:$|[ ,][^m])",
        "PUT /cart 503 200 ms",
    ),
    (r"Completed ([1-5]\d\d) [A-Z]", "INFO Completed 503 Service Unavailable"),
    // Before version 8, ASP.NET has the type and the length of the request before the status.
    (
        r"Request finished HTTP/\S+ [A-Z]+ \S+ (?:\S+ (?:\S+ )?[\d-]+ )?- ([1-5]\d\d)(?: |$)",
        "Request finished HTTP/1.1 PUT http://shop.example/cart - 200 - 503 0 - 2.5ms",
    ),
    (r"(?:Sent|responded| -) ([1-5]\d\d) (?:\d+B )?in \d", "[info] Sent 503 in 2ms"),
    (r"\| +([1-5]\d\d) +\| +[\d.]+\S*s +\|", "[GIN] | 503 | 2ms | GET"),
    (r" (?:-?\d+/){4}\+?\d+ ([1-5]\d\d) ", "www app/a 0/0/-1/-1/2 503 200"),
    (
        r#"[\s".](?i:(?:downstream|http_?)?status(?:_?code)?)\\?"?[:=] ?\\?"?([1-5]\d\d)\b"#,
        r#"{"res":{"statusCode":503}}"#,
    ),
]);

/// Requests that got no answer, for which a dash stands in the place of the status and of the duration.
pub static NO_ANSWERS: Formats =
    Formats::new(&[(r"\b{method} /\S*(?: HTTP/[\d.]+)?(?: -){2,} ms\b", "PUT /cart - - ms - -")]);

/// Lines that end with the size of a response, where others have its status. Each example has 503 bytes.
pub static SIZES_AT_END: Formats = Formats::new(&[(
    r#"\] \S+ TLSv[\d.]+ \S+ ".*" (?:\d+|-)\s*$"#,
    r#"[05/Dec/2026:04:12:45 +0000] ::1 TLSv1.3 TLS_AES_256_GCM_SHA384 "GET /?q=error HTTP/1.1" 503"#,
)]);

/// How HTTP clients log their calls to other services.
pub static CALLS: Formats = Formats::new(&[
    (
        r#"\b({method}) "?https?://"#,
        r#"HTTP Request: GET https://mail.example/send "HTTP/1.1 200 OK""#,
    ),
    (
        r#"\b(https?)://[^\s/"]+:\d+ "{method} /"#,
        r#"https://mail.example:443 "GET /send HTTP/1.1" 200 5"#,
    ),
    (r#"(?:^|\s)(ur[il])="?https?://"#, "url=https://mail.example/send status=200 duration=2ms"),
]);

/// The methods and targets of requests. Each example has `PUT /cart`.
pub static TARGETS: Formats = Formats::new(&[
    (r#"\b{method} +\\?"?(?<target>/[^\s"\\]*)"#, r#"| PUT      "/cart""#),
    (
        r#"\bmethod[=:]"?{method}\b.*?\b(?:path|ur[il])[=:]"?(?<target>/[^\s"]*)"#,
        r#"method=PUT host=shop path="/cart""#,
    ),
    (
        r#" HTTP/[\d.]+ {method} https?://[^\s/]+(?<target>/[^\s"\\]*)"#,
        "Request finished HTTP/2 PUT https://shop.example/cart",
    ),
]);

/// Whole URLs, which can be the target of a request or of a call. Each example has `https://a.example/cart`.
pub static URLS: Formats = Formats::new(&[(
    r#"(?:\b(?:GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS) |(?:^|\s)ur[il]=)"?(https?://[^\s"\\]+)"#,
    r#"url="https://a.example/cart" status=503"#,
)]);

/// How long an application took to respond. Each example has 2 ms.
pub static DURATIONS: Formats = Formats::new(&[
    (r" (\d+(?:\.\d+)? ?(?:msecs|[mun]?s|\xC2\xB5s))\b", "Completed 200 OK in 2ms (Views: 1ms)"),
    (
        r#" (?:duration|latency|elapsed|service|took)="?(\d+(?:\.\d+)?(?:[mun]?s|\xC2\xB5s))\b"#,
        "connect=1ms service=2ms",
    ),
]);

/// What stands before the message in a line. Each example has the message `no stock`.
pub static MESSAGE_STARTS: Formats = Formats::new(&[
    (r"^\[\w+\] \d+#\d+: (?:\*\d+ )?([!-~])", "[error] 7#7: *9 no stock"),
    (
        r"^(?:[A-Z], )?\[[^\]]*\d[^\]]*\] +(?:\[[^\]]*\] +)*([!-~])",
        "[Sat Dec 05 04:12:45 2026] [php:error] [pid 7] no stock",
    ),
]);

/// The message in JSON that may be incomplete. Each example has the message `no stock`.
pub static MESSAGE_FIELDS: Formats = Formats::new(&[(
    r#""(?i:msg|\w*message|err|error|exception)": ?"((?:[^"\\]|\\.)+)"#,
    r#"{"level":"error","msg":"no stock","stack":"cut o"#,
)]);

/// Lines inside a stack trace, which belong to the entry above them.
pub static TRACE_LINES: Formats = Formats::new(&[
    (
        r"^(?:\S+ +\| )?#\d+ (?:/|\{main\}|\[internal function\])",
        "#7 /app/Log.php(9): log('ERROR')",
    ),
    (r#"^(?:\S+ +\| )?(?:\[previous exception\] |"\})"#, "[previous exception] (PDOException)"),
    (r"^(?:\S+ +\| )?\s+thrown (?:\{|in \S)", "  thrown in /app/Error.php on line 7"),
    (r"^(?:\S+ +\| )?(?:\s+at \S|Caused by: )", "shop-1  | \tat shop.Error.raise(Error.java:7)"),
]);

/// The names of levels that are no problem, a warning, and an error.
pub const LEVEL_NAMES: [&str; 3] = [
    "INFO|INFORMATION|INF|DEBUG|DBG|DBUG|TRC|NOTICE|NOTE|LOG|VERBOSE",
    "WARN|WARNING|WRN",
    "ERROR|ERR|ERRO|EROR|FAIL|SEVERE|FATAL|FATA|FTL|CRIT|CRITICAL|\
     ALERT|EMERG|EMERGENCY|PANIC|DPANIC",
];

const METHOD: &str = "(?<method>GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS)";
const WEEKDAY: &str = "(?:(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun),? )?";
const CLOCK: &str = concat!(
    r"(?<hour>\d\d?):(?<minute>\d\d)(?::(?<second>\d\d)(?:[.,](?<fraction>\d+))?)?",
    r"(?:(?: |\xE2\x80\xAF)(?<half>[AP])M\b)?",
);

/// What the first group of a pattern has captured.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Found<'a> {
    pub start: usize,
    pub text: &'a str,
    pub row: u8,
}

/// A table of patterns, which are compiled at their first use.
pub struct Formats {
    rows: &'static [(&'static str, &'static str)],
    compiled: OnceLock<Vec<Regex>>,
}

impl Formats {
    const fn new(rows: &'static [(&str, &str)]) -> Self {
        Self { rows, compiled: OnceLock::new() }
    }

    fn patterns(&self) -> &[Regex] {
        self.compiled
            .get_or_init(|| self.rows.iter().map(|(pattern, _)| compile(pattern)).collect())
    }

    /// Returns the first match of each pattern.
    pub fn find<'a>(&'a self, text: &'a str) -> impl Iterator<Item = Captures<'a>> {
        self.patterns()
            .iter()
            .filter(|pattern| pattern.is_match(text.as_bytes()))
            .filter_map(|pattern| pattern.captures(text.as_bytes()))
    }

    /// Returns the earliest group that a pattern captures, and its position.
    pub fn first<'a>(&'a self, text: &'a str) -> Option<(usize, &'a str)> {
        let found = self.earliest(text)?;
        Some((found.start, found.text))
    }

    /// Returns the earliest group that a pattern captures, with the row of that pattern.
    pub fn earliest<'a>(&self, text: &'a str) -> Option<Found<'a>> {
        let mut earliest = None;
        for (row, pattern) in (0..).zip(self.patterns()) {
            if pattern.is_match(text.as_bytes())
                && let Some(group) = pattern.captures(text.as_bytes()).and_then(|it| it.get(1))
                && let Some(text) = text.get(group.range())
            {
                let found = Found { start: group.start(), text, row };
                if earliest.is_none_or(|other| found < other) {
                    earliest = Some(found);
                }
            }
        }
        earliest
    }

    #[cfg(test)]
    pub fn examples(&self) -> impl Iterator<Item = &str> {
        self.rows.iter().map(|(pattern, example)| {
            assert!(compile(pattern).is_match(example.as_bytes()), "{example}");
            *example
        })
    }
}

#[expect(
    clippy::expect_used,
    reason = "the patterns are constants, and tests compile each of them"
)]
fn compile(pattern: &str) -> Regex {
    let months = crate::util::month::short_names().collect::<Vec<_>>().join("|");
    let pattern = pattern
        .replace("{clock}", CLOCK)
        .replace("{method}", METHOD)
        .replace("{weekday}", WEEKDAY)
        .replace("{month}", &format!("(?<month>{months})"))
        .replace("{LEVEL}", &LEVEL_NAMES.join("|"));
    RegexBuilder::new(&pattern).unicode(false).build().expect("a valid pattern")
}

/// Removes colour codes, also as JSON and rsyslog write them.
pub fn without_colors(text: &str) -> Cow<'_, str> {
    static COLOR: LazyLock<Regex> = LazyLock::new(|| compile(r"(?:\x1b|\\u001b|#033)\[[\d;:]*m"));
    if memchr3(0x1b, b'\\', b'#', text.as_bytes()).is_none() {
        return text.into();
    }
    match COLOR.replace_all(text.as_bytes(), b"") {
        Cow::Borrowed(_) => text.into(),
        Cow::Owned(bytes) => String::from_utf8_lossy(&bytes).into_owned().into(),
    }
}
