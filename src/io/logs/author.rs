//! Finds out which log a line belongs to, and whether a proxy, a web server or an application has
//! written it.

use std::net::IpAddr;

use super::LogLine;
use super::request::Request;
use crate::model::log_summary::Layer;

const PROXIES: [&str; 4] = ["nginx", "caddy", "traefik", "haproxy"];

/// Application servers that write access logs in a web server's format, usually behind a proxy.
const APPLICATIONS: [&str; 3] = ["gunicorn", "uwsgi", "tomcat"];

/// Application servers whose names are common words. In a path, only a whole name counts.
const COMMON_WORDS: [&str; 3] = ["puma", "unicorn", "node"];

/// Returns the name of a line's log, and the text of its program. Compose merges the logs of several
/// services, and starts each line with a name such as `web-1  | `.
pub(super) fn split_log(line: &LogLine) -> (&str, &str) {
    split_service(line).unwrap_or((&line.source, &line.text))
}

fn split_service(line: &LogLine) -> Option<(&str, &str)> {
    let [b'a'..=b'z', ..] = line.text.as_bytes() else { return None };
    let (container, rest) = line.text.split_once(' ')?;
    let rest = rest.trim_start().strip_prefix("| ")?;
    let is_in_name = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-_.".contains(c);
    if !container.chars().all(is_in_name) {
        return None;
    }

    // Replicas such as `web-1` and `web-2` count as one log. A name without such a suffix only
    // counts in a command's output, because elsewhere it could be any word.
    let without_number = container.trim_end_matches(|c: char| c.is_ascii_digit());
    let service = match without_number.strip_suffix(['-', '_']) {
        Some(service) => service,
        None if line.source.is_empty() => container,
        None => return None,
    };
    let text = match rest.split_once(' ') {
        Some((time, text))
            if time.ends_with('Z') && time.starts_with(|c: char| c.is_ascii_digit()) =>
        {
            text
        }
        _ => rest,
    };
    Some((service, text))
}

/// Returns the layer that has logged a request. Users choose the names of files and containers, so
/// such a name is only trusted as a sign of an application.
pub(super) fn layer(line: &LogLine, request: &Request) -> Layer {
    match line.short_source() {
        "nginx" if request.has_custom_format => Layer::Proxy,
        _ if !request.has_server_format => request.layer,
        name if PROXIES.contains(&name) => Layer::Proxy,
        "apache2" | "httpd" => Layer::Apache,
        _ if is_behind_proxy(line, request) => Layer::Application,
        _ => request.layer,
    }
}

fn is_behind_proxy(line: &LogLine, request: &Request) -> bool {
    let (log, text) = split_log(line);
    // Folders further up belong to the machine, such as the home of a user named node.
    let words = || log.rsplit('/').take(2).flat_map(|name| name.split(['.', '-', '_']));
    if words().any(|word| PROXIES.contains(&word)) {
        return false;
    }

    let address = request.address.as_deref().and_then(|text| text.parse::<IpAddr>().ok());
    let is_on_socket = text.starts_with(" - ");
    let has_common_word = if log.contains('/') {
        log.rsplit('/').take(2).any(|name| COMMON_WORDS.contains(&name.trim_end_matches(".log")))
    } else {
        words().any(|word| COMMON_WORDS.contains(&word))
    };
    has_common_word
        || words().any(|word| APPLICATIONS.contains(&word))
        || address.is_some_and(|address| address.is_loopback())
        || is_on_socket
}
