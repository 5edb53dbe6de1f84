//! Recognises the lines that report a problem.

use std::borrow::Cow;

use memchr::memchr2_iter;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::formats::{LEVEL_NAMES, LEVELS, STATUSES, TRACE_LINES, without_colors};
use super::request::{Request, ends_with_size, read_request, read_stock_line};
use crate::model::log_summary::{LineKind, Outcome, StatusGuesses};

/// How serious a line is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// No problem.
    Info,
    Warning,
    Error,
}

/// Words that give a line its severity if it has no explicit level.
const WORDS: [(Severity, &[&str]); 3] = [
    (Severity::Info, &["info", "debug", "notice"]),
    (Severity::Warning, &["warn", "warning"]),
    (
        Severity::Error,
        &[
            "error",
            "fatal",
            "crit",
            "critical",
            "emerg",
            "panic",
            "panicked",
            "exception",
            "traceback",
            "failed",
            "uncaught",
            "unhandled",
            "segfault",
        ],
    ),
];

/// A line of a program inside a record of Docker, Fluent Bit or the journal.
#[derive(Deserialize)]
struct Wrapper {
    #[serde(alias = "MESSAGE")]
    log: String,
    /// The record's own level. A record that has one is an ordinary entry, not a wrapper.
    #[serde(alias = "severity", alias = "lvl", alias = "levelname")]
    level: Option<IgnoredAny>,
}

/// Returns the innermost line of a record, or `None` if the text is no wrapper.
pub(super) fn wrapped_line(text: &str) -> Option<String> {
    let is_candidate =
        text.starts_with('{') && (text.contains(r#""log":"#) || text.contains(r#""MESSAGE""#));
    if !is_candidate {
        return None;
    }

    let wrapper: Wrapper = serde_json::from_str(text).ok()?;
    if wrapper.level.is_some() {
        return None;
    }
    Some(wrapped_line(&wrapper.log).unwrap_or(wrapper.log))
}

/// Restores the tabs and escape characters that rsyslog writes as octal numbers.
fn decode_rsyslog(text: &str) -> Cow<'_, str> {
    if !text.contains("#0") {
        return text.into();
    }
    text.replace("#011", "\t").replace("#033", "\x1b").into()
}

/// Returns true for a line inside a stack trace, whose words say nothing about its entry's level.
pub(super) fn is_inside_trace(text: &str) -> bool {
    read_stock_line(text).is_none() && TRACE_LINES.find(text).next().is_some()
}

/// Returns false if the fields that follow the status in an access log cannot have a level.
fn may_state_level(text: &str) -> bool {
    let bytes = text.as_bytes();
    memchr2_iter(b'{', b'=', bytes).any(|at| {
        let is_level_key = |key: &&str| text[..at].ends_with(key);
        bytes[at] == b'{' || ["level", "lvl", "severity", "at"].iter().any(is_level_key)
    })
}

/// Recognises a record of Nextcloud by its fields. Inside a wrapper, their quotes are escaped.
fn is_of_nextcloud(text: &str) -> bool {
    let has_field = |name: &str| {
        text.contains(&format!(r#""{name}":"#)) || text.contains(&format!(r#""{name}\":"#))
    };
    has_field("reqId") && has_field("app")
}

impl Severity {
    /// Converts a priority of syslog.
    pub(super) fn of_priority(priority: &str) -> Self {
        match priority {
            "0" | "1" | "2" | "3" => Self::Error,
            "4" => Self::Warning,
            _ => Self::Info,
        }
    }

    /// Judges a line by its stated level and its HTTP status, or else by its words.
    pub(crate) fn of_text(text: &str) -> Self {
        match read_stock_line(text) {
            Some((_, status)) => Self::of_stock_line(text, status),
            None => Self::of_any_format(text, &mut StatusGuesses::default()),
        }
    }

    /// Judges a line in the stock format of a web server, which has this status.
    pub(super) fn of_stock_line(text: &str, status: u16) -> Self {
        if may_state_level(text) {
            return Self::of_any_format(text, &mut StatusGuesses::default());
        }
        if status >= 500 { Self::Error } else { Self::Info }
    }

    /// Judges the next line of a log, whose earlier lines have added to `guesses`.
    pub(super) fn of_any_format(text: &str, guesses: &mut StatusGuesses) -> Self {
        let wrapped = wrapped_line(text);
        let decoded = decode_rsyslog(wrapped.as_deref().map_or(text, str::trim_end));
        let plain = without_colors(&decoded);
        // A wrapper that was cut off is no valid JSON, so it still has its start.
        let text = plain.strip_prefix(r#"{"log":""#).unwrap_or(&plain);
        match read_request(text) {
            Some(request) => Self::of_request(&request, text, guesses),
            None => Self::stated_in(text).unwrap_or_else(|| Self::of_words(text)),
        }
    }

    /// Returns true if a line is an error by its level, and not only by its status.
    pub(super) fn states_error(text: &str) -> bool {
        Self::stated_in(text) == Some(Self::Error)
    }

    pub(super) fn stated_in(text: &str) -> Option<Self> {
        let (_, level) = LEVELS.first(text)?;
        // Nextcloud counts from 0 for debugging to 4 for fatal errors, and syslog the other way round.
        Some(match level {
            "0" | "1" if is_of_nextcloud(text) => Self::Info,
            "2" if is_of_nextcloud(text) => Self::Warning,
            "4" if is_of_nextcloud(text) => Self::Error,
            _ => Self::of_level(level),
        })
    }

    /// Judges the line that a request is from, and adds it to the `guesses` of its log.
    pub(super) fn of_request(request: &Request, text: &str, guesses: &mut StatusGuesses) -> Self {
        if request.status.is_none() && ends_with_size(text) {
            return Self::Info;
        }
        guesses.add(request.kind, request.outcome());
        let has_status = request.kind != LineKind::Guessed || guesses.are_right();

        match request.stated_level(text) {
            None | Some(Self::Info) if has_status && request.outcome() == Outcome::Failed => {
                Self::Error
            }
            Some(stated) => stated,
            None => Self::of_words_before(request, text),
        }
    }

    /// Judges a line without a level. Visitors choose the words in a request, so only those before it count.
    pub(super) fn of_words_before(request: &Request, text: &str) -> Self {
        if request.status.is_none() {
            return Self::of_words(text);
        }
        let before_request = text.split(['"', '/']).next().unwrap_or_default();
        if Self::of_words(before_request) == Self::Info {
            return Self::Info;
        }
        let status_start = STATUSES.first(text).map_or(0, |(start, _)| start);
        Self::of_words(before_request.get(..status_start).unwrap_or(before_request))
    }

    /// Converts the level of a record. Returns `None` for a digit, whose meaning depends on the program.
    pub(super) fn of_field(level: &str) -> Option<Self> {
        if matches!(level, "info" | "INFO" | "30") {
            return Some(Self::Info);
        }
        let mut names = LEVEL_NAMES.iter().flat_map(|names| names.split('|'));
        let is_known = names.any(|name| name.eq_ignore_ascii_case(level))
            || level.parse::<u16>().is_ok_and(|number| number >= 10);
        is_known.then(|| Self::of_level(level))
    }

    /// Converts a name, a letter, or a number of syslog, pino or Monolog.
    fn of_level(level: &str) -> Self {
        let [_, warning_names, error_names] = LEVEL_NAMES;
        let is_in = |names: &str| names.split('|').any(|name| name.eq_ignore_ascii_case(level));
        match level {
            "E" | "F" | "50" | "60" | "400" | "500" | "550" | "600" => Self::Error,
            "W" | "40" | "300" => Self::Warning,
            _ if is_in(error_names) => Self::Error,
            _ if is_in(warning_names) => Self::Warning,
            _ => Self::of_priority(level),
        }
    }

    fn of_words(text: &str) -> Self {
        // Paths and names stay whole, so that `/var/log/error.log` does not match.
        let mut words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"/_-".contains(c));
        words.find_map(Self::of_word).unwrap_or(Self::Info)
    }

    fn of_word(word: &str) -> Option<Self> {
        for (severity, names) in WORDS {
            if names.iter().any(|name| word.eq_ignore_ascii_case(name)) {
                return Some(severity);
            }
        }
        let is_exception = word.ends_with("Error") || word.ends_with("Exception");
        is_exception.then_some(Self::Error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_format_reads_its_example() {
        for (formats, expected) in [(&LEVELS, Severity::Warning), (&STATUSES, Severity::Error)] {
            for example in formats.examples() {
                assert_eq!(Severity::of_text(example), expected, "{example}");
            }
        }
    }

    #[test]
    fn a_trace_is_told_from_lines_that_resemble_one() {
        assert!(TRACE_LINES.examples().all(is_inside_trace));
        for line in [
            "#5 ERROR: failed to solve",
            "at=error code=H12",
            "failed at 12:00",
            "  thrown out: error",
        ] {
            assert!(!is_inside_trace(line), "{line}");
        }
    }

    #[test]
    fn a_wrapper_has_the_severity_of_its_content() {
        let examples = LEVELS.examples().chain(STATUSES.examples());
        for line in examples.chain([
            "2026-12-26T10:00:00Z\tERROR\tno stock",
            "\x1b[31merror\x1b[0m: no stock",
            "GET /error 200",
        ]) {
            let docker =
                serde_json::json!({ "log": format!("{line}\n"), "stream": "stderr" }).to_string();
            let forwarded = serde_json::json!({ "date": 1, "log": docker }).to_string();
            let syslog = line.replace('\t', "#011").replace('\x1b', "#033");
            for wrapped in [docker, forwarded, syslog] {
                assert_eq!(Severity::of_text(&wrapped), Severity::of_text(line), "{wrapped}");
            }
        }
        assert_eq!(Severity::of_text(r#"{"level":"error","log":"access"}"#), Severity::Error);
    }

    #[test]
    fn problems_are_recognised_in_common_formats() {
        for (text, expected) in [
            (
                "[error] 7#7: connect() refused, request: \"GET / HTTP/1.1\", upstream: \"x\"",
                Severity::Error,
            ),
            ("\"GET / HTTP/1.1\" 502 157", Severity::Error),
            ("\"GET /?q=error HTTP/1.1\" 200 512", Severity::Info),
            (r#"{"level":"info","error":null}"#, Severity::Info),
            ("level=WARN msg=\"retry failed\"", Severity::Warning),
            ("production.ERROR: no database", Severity::Error),
            ("POST /checkout 504 3003 ms", Severity::Error),
            ("\x1b[31merror\x1b[39m: no stock", Severity::Error),
            ("ERROR no token: GET /login 403", Severity::Error),
            ("failed to load user info: timeout", Severity::Error),
            ("payment failed status=402", Severity::Error),
            ("GET /ERROR?status=500 404 9 ms", Severity::Info),
            ("GET /cart 512 ms", Severity::Info),
            ("KeyError: 'id'", Severity::Error),
            ("opened /var/log/error.log, 0 errors", Severity::Info),
        ] {
            assert_eq!(Severity::of_text(text), expected, "{text}");
        }
    }

    #[test]
    fn only_nextcloud_counts_its_levels_upwards() {
        use Severity::{Error, Info, Warning};

        let severities = |record: &str| {
            ["0", "1", "2", "3", "4"].map(|level| Severity::of_text(&record.replace('#', level)))
        };
        let nextcloud = r#"{"reqId":"a","level":#,"app":"core","message":"Updated item"}"#;
        let docker = serde_json::json!({ "log": nextcloud }).to_string();
        let cut_off = docker.trim_end_matches(['"', '}']);
        for record in [nextcloud, &docker, cut_off, &format!("cloud-1  | {nextcloud}")] {
            assert_eq!(severities(record), [Info, Info, Warning, Error, Error], "{record}");
        }

        for record in [
            r#"{"version":"1.1","short_message":"x","level":#,"_reqId":"a","_app":"shop"}"#,
            r#"{"level":#,"app":"shop","message":"reqId"}"#,
        ] {
            assert_eq!(severities(record), [Error, Error, Error, Error, Warning], "{record}");
        }
        assert_eq!(Severity::of_text(r#"{"level":50,"reqId":"a","app":"shop"}"#), Error);
    }
}
