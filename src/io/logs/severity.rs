//! Recognises the lines that report a problem.

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::formats::{LEVEL_NAMES, LEVELS, STATUSES, without_colors};

/// How serious a line is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// No problem.
    Info,
    Warning,
    Error,
}

/// Words that decide about a line without a level.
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
    /// A record with a level of its own is no wrapper.
    #[serde(alias = "severity", alias = "lvl", alias = "levelname")]
    level: Option<IgnoredAny>,
}

fn unwrap(text: &str) -> Option<String> {
    let is_candidate =
        text.starts_with('{') && (text.contains(r#""log":"#) || text.contains(r#""MESSAGE""#));
    let wrapper: Wrapper = is_candidate.then(|| serde_json::from_str(text).ok())??;
    wrapper.level.is_none().then(|| unwrap(&wrapper.log).unwrap_or(wrapper.log))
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
        let content = unwrap(text);
        let text = content.as_deref().map_or(text, str::trim_end);
        // rsyslog writes control characters as octal numbers.
        let decoded =
            text.contains("#0").then(|| text.replace("#011", "\t").replace("#033", "\x1b"));
        let text = without_colors(decoded.as_deref().unwrap_or(text));
        // A line that was cut is no JSON.
        let text = text.strip_prefix(r#"{"log":""#).unwrap_or(&text);
        match (LEVELS.first(text).map(|(_, level)| Self::of_level(level)), STATUSES.first(text)) {
            (None | Some(Self::Info), Some((_, status))) if status.starts_with('5') => Self::Error,
            (Some(stated), _) => stated,
            // Visitors choose the words in a request.
            (None, Some((start, _))) => {
                Self::of_words(text[..start].split(['"', '/']).next().unwrap_or_default())
            }
            (None, None) => Self::of_words(text),
        }
    }

    /// Converts a name, a letter, or a number of syslog, pino or Monolog.
    fn of_level(level: &str) -> Self {
        let is_in = |names: &str| names.split('|').any(|name| name.eq_ignore_ascii_case(level));
        match level {
            "E" | "F" | "50" | "60" | "400" | "500" | "550" | "600" => Self::Error,
            "W" | "40" | "300" => Self::Warning,
            _ if is_in(LEVEL_NAMES[2]) => Self::Error,
            _ if is_in(LEVEL_NAMES[1]) => Self::Warning,
            _ => Self::of_priority(level),
        }
    }

    fn of_words(text: &str) -> Self {
        // Paths and names stay whole, so that `/var/log/error.log` does not match.
        let mut words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"/_-".contains(c));
        words.find_map(Self::of_word).unwrap_or(Self::Info)
    }

    fn of_word(word: &str) -> Option<Self> {
        let level = WORDS
            .iter()
            .find(|(_, names)| names.iter().any(|name| word.eq_ignore_ascii_case(name)));
        let is_exception = word.ends_with("Error") || word.ends_with("Exception");
        level.map(|(severity, _)| *severity).or(is_exception.then_some(Self::Error))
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
}
