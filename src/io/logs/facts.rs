//! Finds what the summary needs in a line: its request, or its error message.

use std::collections::HashMap;

use serde_json::Value;

use super::author::{layer, split_log};
use super::clients::{BalancerTraits, Sender};
use super::formats::{LEVEL_NAMES, MESSAGE_FIELDS, MESSAGE_STARTS};
use super::request::{Request, find_target, read_request};
use super::severity::{is_inside_trace, wrapped_line};
use super::{LogLine, Severity};
use crate::model::cluster::{LogSource, Observation};
use crate::model::log_summary::{Layer, LineFacts, Outcome, RequestFacts, fold};

/// The names of the SSH server, which logs the constant login attempts of strangers as errors.
const SSH_SERVER: [&str; 3] = ["sshd", "sshd-session", "sshd-auth"];

/// Lines that all of Python's stack traces have, which would otherwise be the most frequent errors.
const PYTHON_TRACE_STARTS: [&str; 5] = [
    "Traceback (most",
    "File \"",
    "raise ",
    "During handling of the above",
    "The above exception was",
];

const NO_MESSAGE: &str = "an error without a message";

/// Which lines the summary leaves out.
#[derive(Debug, Clone, Default)]
pub(crate) struct LineRules {
    balancer: BalancerTraits,
    hides_logins: bool,
}

impl LineRules {
    pub fn new(source: &LogSource, observation: Option<&Observation>) -> Self {
        Self {
            balancer: BalancerTraits::of(observation),
            hides_logins: *source == LogSource::default(),
        }
    }
}

/// The folded names of the agents in a batch of lines. Folding is slow, and visitors share few agents.
#[derive(Default)]
pub(super) struct AgentNames(HashMap<String, String>);

impl AgentNames {
    /// The most agents that are remembered, because a scanner can invent one for each request.
    const MAX: usize = 1000;

    fn fold(&mut self, agent: &str) -> String {
        if let Some(name) = self.0.get(agent) {
            return name.clone();
        }
        let name = fold::agent(agent);
        if self.0.len() < Self::MAX {
            self.0.insert(agent.to_owned(), name.clone());
        }
        name
    }
}

pub(super) fn read_facts(line: &LogLine, rules: &LineRules, agents: &mut AgentNames) -> LineFacts {
    if rules.hides_logins && SSH_SERVER.contains(&&*line.source) {
        return LineFacts::default();
    }

    let is_error = line.severity == Severity::Error;
    let message = || error_facts(split_log(line).1);
    let Some(request) = read_request(&line.text).filter(is_of_interest) else {
        return if is_error { message() } else { LineFacts::default() };
    };

    let agent = request.agent.as_deref().map(|agent| agents.fold(agent));
    let sender = rules.balancer.sender(&request, agent.as_deref());
    if sender == Sender::HealthCheck {
        return LineFacts::default();
    }

    let client = rules.balancer.client_address(&request);
    // The journal can give a line the priority of an error, which its status does not explain.
    let is_unexplained = !request.has_server_format && request.outcome() != Outcome::Failed;
    let is_remark = request.layer == Layer::Remark;
    let has_message =
        is_error && (is_remark || is_unexplained || request.has_error_message(&line.text));
    LineFacts {
        request: Some(RequestFacts {
            layer: layer(line, &request),
            may_be_check: sender == Sender::Unsure,
            is_forwarded: client.as_ref().is_some_and(|client| client.forwards),
            path: request.path_hash(),
            ..request.facts()
        }),
        path: request.target.as_ref().map(|target| fold::path(request.method.as_deref(), target)),
        agent,
        address: client.map(|client| client.address.to_string()),
        error: if has_message { message().error } else { None },
    }
}

/// Returns false for a remark, unless it names a request that has failed, for which the summary must account.
fn is_of_interest(request: &Request) -> bool {
    request.layer != Layer::Remark || (request.target.is_some() && request.outcome().is_bad())
}

fn error_facts(line: &str) -> LineFacts {
    let unwrapped = wrapped_line(line);
    let line = unwrapped.as_deref().unwrap_or(line);
    // The journal gives all lines of a stack trace the priority of their entry.
    if line.trim().is_empty() || is_inside_python_trace(line) || is_inside_trace(line) {
        return LineFacts::default();
    }

    let of_record = message_of_record(line);
    let message = without_record(of_record.as_deref().unwrap_or_else(|| message_of_text(line)));
    if lacks_message(&message) {
        return LineFacts::default();
    }
    LineFacts {
        path: find_target(line).map(|(method, target)| fold::path(Some(method), target)),
        error: Some(fold::message(&message)),
        ..LineFacts::default()
    }
}

/// Returns true if a text only has a level, such as the `FATAL -- :` that Rails logs in the line
/// before an exception.
fn lacks_message(text: &str) -> bool {
    // Ruby's logger adds the program, and Rails adds tags such as the ID of the request.
    if let Some((level, rest)) = text.split_once(" -- ")
        && let Some((program, tags)) = rest.split_once(':')
        && !program.contains(' ')
    {
        let is_tag = |word: &str| word.starts_with('[') && word.ends_with(']');
        return is_bare_level(level) && tags.split_whitespace().all(is_tag);
    }
    is_bare_level(text)
}

fn is_bare_level(text: &str) -> bool {
    let word = text.trim_matches(|c: char| !c.is_alphanumeric());
    let mut names = LEVEL_NAMES.iter().flat_map(|names| names.split('|'));
    word.is_empty() || names.any(|name| name.eq_ignore_ascii_case(word))
}

/// Recognises a line of a Python stack trace, including quoted code, which often names errors.
fn is_inside_python_trace(line: &str) -> bool {
    // The traces in a group of exceptions have a margin.
    let text = line.trim_start_matches([' ', '|', '+']).trim_start_matches("Exception Group ");
    if PYTHON_TRACE_STARTS.iter().any(|start| text.starts_with(start)) {
        return true;
    }
    let is_indented = line.strip_prefix("    ").is_some_and(|code| !code.starts_with([' ', '|']));
    is_indented && !Severity::states_error(line)
}

/// Returns the message of a record in JSON, followed by its cause.
fn message_of_record(line: &str) -> Option<String> {
    let (before, json) = line.split_at(line.find('{')?);
    if !before.is_empty() && !before.ends_with("| ") {
        return None;
    }
    let record: Value = serde_json::from_str(json).ok()?;
    let first_of = |paths: &[&str]| paths.iter().find_map(|path| record.pointer(path)?.as_str());

    let message = first_of(&["/msg", "/message", "/event", "/@m", "/@mt"]);
    let cause = first_of(&["/err/message", "/error/message", "/err", "/error"]);
    match (message, cause) {
        (Some(message), Some(cause)) if message != cause => Some(format!("{message}: {cause}")),
        _ => message.or(cause).map(str::to_owned),
    }
}

/// Keeps only the message of a record in a text, because its other fields can hold secrets. The
/// record may be cut off.
fn without_record(text: &str) -> String {
    let mut braces = text.match_indices('{').map(|(start, _)| start);
    let Some(start) = braces.find(|start| text[start + 1..].trim_start().starts_with('"')) else {
        return text.to_owned();
    };
    let (before, record) = text.split_at(start);
    match MESSAGE_FIELDS.first(record) {
        Some((_, message)) => format!("{before}{message}"),
        None if before.is_empty() => NO_MESSAGE.to_owned(),
        None => format!("{before}{{…}}"),
    }
}

/// Leaves out the time and the process before a message, and the request that servers add to it.
fn message_of_text(line: &str) -> &str {
    let mut message = MESSAGE_STARTS.first(line).map_or(line, |(start, _)| &line[start..]);
    for addition in [", client: ", ", referer: "] {
        message = message.split_once(addition).map_or(message, |(before, _)| before);
    }
    message
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use proptest::prelude::*;

    use super::*;
    use crate::io::logs::LogOrigin;
    use crate::model::cluster::Droplet;

    fn facts(text: &str, check_path: &str) -> LineFacts {
        let line = LogLine {
            at: Timestamp::UNIX_EPOCH,
            origin: LogOrigin::new(&Droplet::example(1, "web")),
            source: String::new(),
            severity: Severity::of_text(text),
            text: text.to_owned(),
        };
        let address = "192.0.2.9".parse().ok();
        let balancer = BalancerTraits { check_path: Some(check_path.to_owned()), address };
        read_facts(&line, &LineRules { balancer, hides_logins: true }, &mut AgentNames::default())
    }

    fn access(path: &str, end: &str) -> String {
        format!(r#"192.0.2.9 - - [05/Dec/2026:04:12:45 +0000] "GET {path} HTTP/1.1" 200 5 {end}"#)
    }

    #[test]
    fn health_checks_are_left_out_but_not_the_visitors_of_their_path() {
        for (path, end, counts) in [
            ("/", r#""-" "-""#, false),
            ("/", r#""-" "ExampleBot/1""#, true),
            ("/", r#""-" "-" "192.0.2.1""#, true),
            ("/", "", true),
            ("/up", r#""-" "unheard-of/1""#, false),
            ("/up", r#""-" "Mozilla/5.0""#, true),
        ] {
            let request = facts(&access(path, end), path).request;
            assert_eq!(request.is_some_and(|it| !it.may_be_check), counts, "{path} {end}");
        }
    }

    #[test]
    fn the_client_is_the_address_that_the_load_balancer_saw() {
        let address = |end| facts(&access("/a", end), "/").address;
        assert_eq!(address(r#""-" "a""#), None);
        assert_eq!(address(r#""-" "a" "192.0.2.1, 192.0.2.2""#).as_deref(), Some("192.0.2.2"));
        for cloudflare in ["172.70.34.9", "2606:4700::1"] {
            let end = format!(r#""-" "a" "192.0.2.1, 192.0.2.2, {cloudflare}""#);
            assert_eq!(facts(&access("/a", &end), "/").address.as_deref(), Some("192.0.2.2"));
        }
    }

    proptest! {
        #[test]
        fn the_client_can_be_a_list_in_which_the_visitor_precedes_the_proxies(
            host in "(shop:80 )?",
            forged in r"((203\.0\.113\.[1-9]|unknown|é), ?){0,2}",
            visitor in r"198\.51\.100\.[1-9]|2001:db8::[1-9]",
            proxies in r"(, ?172\.70\.35\.[1-9])?(, ?10\.0\.0\.2)?",
        ) {
            let client = format!("{forged}{visitor}{proxies}");
            let text = access("/a", "").replace("192.0.2.9", &format!("{host}{client}"));
            let record = serde_json::json!({
                "ClientHost": client, "DownstreamStatus": 200, "RequestPath": "/a",
            });
            for line in [text, record.to_string()] {
                prop_assert_eq!(facts(&line, "/").address, Some(visitor.clone()), "{}", line);
            }
        }
    }

    #[test]
    fn a_message_is_taken_out_of_its_line() {
        for line in MESSAGE_STARTS.examples().chain(MESSAGE_FIELDS.examples()).chain([
            r#"[error] 7#7: *9 no stock, client: ::1, request: "GET /?key=a HTTP/1.1""#,
            r#"{"level":50,"pid":7,"msg":"no stock"}"#,
            r#"{"level":"error","path":"/","status":500,"error":"no stock"}"#,
            r#"{"level":"error","uri":"/","status":500,"error":"no stock"}"#,
            r#"{"levelname":"ERROR","message":"no stock","status_code":500,"request":"<GET '/'>"}"#,
        ]) {
            assert_eq!(facts(line, "/up").error.unwrap().example, "no stock", "{line}");
        }
    }

    #[test]
    fn a_failed_request_of_a_web_server_is_no_message() {
        for line in [
            r#"{"level":"error","logger":"http.log.access","request":{"uri":"/a"},"status":502}"#,
            r#"{"request":"GET /a HTTP/1.1","status":"502"}"#,
        ] {
            let facts = facts(line, "/");
            assert!(facts.request.is_some() && facts.error.is_none(), "{line}");
        }
    }

    #[test]
    fn of_a_stack_trace_only_the_exception_is_listed() {
        for line in [
            "Traceback (most recent call last):",
            r#"    raise KeyError("cart")"#,
            "    except KeyError:",
            "    |     raise KeyError(name)",
            "  + Exception Group Traceback (most recent call last):",
        ] {
            assert_eq!(facts(line, "/").error, None, "{line}");
        }
        for line in ["    ERROR no stock", "      System.IOException: no stock"] {
            assert!(facts(line, "/").error.is_some(), "{line}");
        }
        assert_eq!(facts("KeyError: 7", "/").error.unwrap().pattern, "KeyError: *");
    }

    proptest! {
        #[test]
        fn only_a_line_with_a_message_is_an_error(
            start in r"(F, \[2026-12-05T04:12:45\.123456 #7\] )?FATAL -- (shop)?: (\[[a-f0-9-]{1,36}\] ){0,2}|ERROR: |\[error\] ",
            spaces in " {0,3}",
            message in "PG::Error|no stock|42",
        ) {
            prop_assert_eq!(facts(&format!("{start}{spaces}"), "/").error, None);
            let with_message = format!("{start}{spaces}{message}");
            prop_assert!(facts(&with_message, "/").error.is_some());
        }
    }

    #[test]
    fn a_status_in_a_message_is_no_request() {
        for line in ["exited, status=203/EXEC", "ERROR refused: POST /v1/charges 401 Unauthorized"]
        {
            assert_eq!(facts(line, "/").request, None, "{line}");
        }
    }

    #[test]
    fn no_query_reaches_an_error() {
        for (line, expected) in [
            ("ERROR in /a?q=red shoes&token=secret", "ERROR in /a *"),
            ("ERROR token=secret&a=b query=token=secret a && b == c", "ERROR * * a && b == c"),
            (r#"{"level":"error","path":"/a","query":"token=secret","status":500}"#, NO_MESSAGE),
            (r#"{"level":"error","query":"token=secret","cut"#, NO_MESSAGE),
            (r#"ERROR no stock { "token": "secret" }"#, "ERROR no stock {…}"),
        ] {
            assert_eq!(facts(line, "/").error.unwrap().example, expected);
        }
    }
}
