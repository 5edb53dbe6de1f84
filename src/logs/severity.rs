//! Recognises the lines that report a problem.

use serde::Serialize;

/// How serious a line is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// No problem.
    Info,
    /// A warning.
    Warning,
    /// An error.
    Error,
}

const WORDS: [(Severity, &[&str]); 3] = [
    (Severity::Info, &["info", "debug", "notice"]),
    (Severity::Warning, &["warn", "warning"]),
    (
        Severity::Error,
        &["error", "fatal", "crit", "critical", "emerg", "panic", "panicked", "exception", "traceback", "failed"],
    ),
];

impl Severity {
    /// Converts a priority of syslog.
    pub(super) fn of_priority(priority: &str) -> Self {
        match priority {
            "0" | "1" | "2" | "3" => Self::Error,
            "4" => Self::Warning,
            _ => Self::Info,
        }
    }

    /// Judges a line by its HTTP status, or by the first word that names a level.
    pub(super) fn of_text(text: &str) -> Self {
        if let Some(status) = http_status(text) {
            return if (500..600).contains(&status) { Self::Error } else { Self::Info };
        }
        // Paths and names stay whole, so that `/var/log/error.log` does not match.
        let mut words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"/_-".contains(c));
        words.find_map(Self::of_word).unwrap_or(Self::Info)
    }

    fn of_word(word: &str) -> Option<Self> {
        let level = WORDS.iter().find(|(_, names)| names.iter().any(|name| word.eq_ignore_ascii_case(name)));
        let is_exception = word.ends_with("Error") || word.ends_with("Exception");
        level.map(|(severity, _)| *severity).or(is_exception.then_some(Self::Error))
    }
}

/// Returns the status in `"GET / HTTP/1.1" 200` or `GET / 200`.
fn http_status(text: &str) -> Option<u16> {
    let starts = [" HTTP/", "GET /", "POST /", "PUT /", "PATCH /", "DELETE /"];
    let (_, rest) = starts.into_iter().find_map(|start| text.split_once(start))?;
    rest.split(' ').nth(1)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problems_are_recognised_in_common_formats() {
        for (text, expected) in [
            ("[error] 7#7: connect() refused, request: \"GET / HTTP/1.1\", upstream: \"x\"", Severity::Error),
            ("\"GET / HTTP/1.1\" 502 157", Severity::Error),
            ("\"GET /?q=error HTTP/1.1\" 200 512", Severity::Info),
            (r#"{"level":"info","error":null}"#, Severity::Info),
            ("level=WARN msg=\"retry failed\"", Severity::Warning),
            ("production.ERROR: no database", Severity::Error),
            ("POST /checkout 504 3003 ms", Severity::Error),
            ("KeyError: 'id'", Severity::Error),
            ("opened /var/log/error.log, 0 errors", Severity::Info),
        ] {
            assert_eq!(Severity::of_text(text), expected, "{text}");
        }
    }
}
