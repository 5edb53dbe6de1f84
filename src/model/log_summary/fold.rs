//! Gives the same name to paths, agents and messages that only differ in their variable parts.
//!
//! All browsers get one name, so the summary does not find a crawler that poses as many browsers.

use std::borrow::Cow;
use std::net::{IpAddr, SocketAddr};

use memchr::{memchr, memchr2, memchr3, memrchr};

use super::ErrorMessage;
use crate::util::text::{escape, is_plain_ascii, split_at_byte};

pub const STATIC_FILES: &str = "static files";
pub const BROWSERS: &str = "browsers";
pub const NO_AGENT: &str = "no agent";

/// The web servers whose log folders are read by default.
pub const WEB_SERVERS: [&str; 4] = ["nginx", "apache2", "httpd", "caddy"];

pub(super) const MAX_SEGMENTS: usize = 3;
const MAX_PATH_CHARS: usize = 80;
const MAX_AGENT_CHARS: usize = 40;
const MAX_PATTERN_CHARS: usize = 200;
const MAX_EXAMPLE_CHARS: usize = 500;

const STATIC_EXTENSIONS: [&str; 19] = [
    "css", "js", "mjs", "map", "png", "jpg", "jpeg", "gif", "svg", "ico", "webp", "avif", "woff",
    "woff2", "ttf", "otf", "eot", "mp4", "webm",
];

/// Parts of the names of programs that otherwise describe themselves as a browser.
const ROBOT_WORDS: [&str; 5] = ["bot", "spider", "crawl", "headless", "lighthouse"];

/// Returns a short name for a log: the web server in whose folder it was found, or else its file.
pub fn program(log: &str) -> &str {
    match split_at_byte(log, b'/') {
        Some((folder, _)) if WEB_SERVERS.contains(&folder) => folder,
        _ => log.rsplit('/').next().unwrap_or(log),
    }
}

/// Returns the path of a target, without host and query.
pub fn bare_path(target: &str) -> &str {
    let end = memchr3(b'?', b'#', b';', target.as_bytes());
    let path = &target[..end.unwrap_or(target.len())];
    if let [b'/', ..] = path.as_bytes() {
        return path;
    }
    match path.strip_prefix("https://").or_else(|| path.strip_prefix("http://")) {
        Some(with_host) => with_host.find('/').map_or("/", |start| &with_host[start..]),
        None => path,
    }
}

pub(super) fn is_static_file(path: &str) -> bool {
    let Some(dot) = memrchr(b'.', path.as_bytes()) else { return false };
    STATIC_EXTENSIONS.iter().any(|known| path[dot + 1..].eq_ignore_ascii_case(known))
}

/// Returns a name such as `GET /products/*`.
pub fn path(method: Option<&str>, target: &str) -> String {
    let path = bare_path(target);
    if is_static_file(path) {
        return STATIC_FILES.to_owned();
    }

    let mut name = String::with_capacity(MAX_PATH_CHARS / 2);
    if let Some(method) = method {
        name.push_str(method);
        name.push(' ');
    }
    let start = name.len();
    let mut rest = path;
    let mut segments = 0;
    while segments < MAX_SEGMENTS && !rest.is_empty() {
        let segment;
        (segment, rest) = split_at_byte(rest, b'/').unwrap_or((rest, ""));
        if !segment.is_empty() {
            segments += 1;
            name.push('/');
            name.push_str(&fold_segment(segment));
        }
    }
    if name.len() == start {
        name.push('/');
    }
    printable(name, MAX_PATH_CHARS)
}

/// Returns `*` for a number or an id. Letters outside of ASCII are decoded, and the digits of their
/// codes don't count.
fn fold_segment(segment: &str) -> Cow<'_, str> {
    let is_id = |digits: usize| digits == segment.len() || digits >= 3;
    if memchr2(b'%', b'\\', segment.as_bytes()).is_none() {
        let digits = segment.bytes().filter(u8::is_ascii_digit).count();
        return if is_id(digits) { "*" } else { segment }.into();
    }

    let mut digits = 0;
    let mut decoded = Vec::new();
    let mut rest = segment.as_bytes();
    while let [first, after @ ..] = rest {
        let Some((byte, after_code)) = split_code(rest) else {
            digits += usize::from(first.is_ascii_digit());
            decoded.push(*first);
            rest = after;
            continue;
        };
        // A decoded `/` or `?` would change the path.
        let code = &rest[..rest.len() - after_code.len()];
        decoded.extend_from_slice(if byte.is_ascii() { code } else { std::slice::from_ref(&byte) });
        rest = after_code;
    }

    if is_id(digits) {
        return "*".into();
    }
    String::from_utf8(decoded).map_or(segment.into(), Cow::Owned)
}

/// Splits off a byte that is written as `%D0`, or as `\xD0` by nginx and Apache.
fn split_code(text: &[u8]) -> Option<(u8, &[u8])> {
    let ([b'%', high, low, rest @ ..] | [b'\\', b'x', high, low, rest @ ..]) = text else {
        return None;
    };
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    Some((u8::try_from(digit(high)? * 16 + digit(low)?).ok()?, rest))
}

/// Returns the name of the program behind a user agent, or [`BROWSERS`].
pub fn agent(text: &str) -> String {
    let text = text.trim();
    let program = if text.starts_with("Mozilla/") || text.starts_with("Opera/") {
        let Some(robot) = find_robot(text) else { return BROWSERS.to_owned() };
        robot
    } else {
        text
    };

    match program.split(['/', ';', '(', ')', ',', '?']).map(str::trim).find(|it| !it.is_empty()) {
        // Traefik can hide the agents of all requests.
        None | Some("-" | "REDACTED") => NO_AGENT.to_owned(),
        Some(name) => printable(name.to_owned(), MAX_AGENT_CHARS),
    }
}

/// Returns the part of a browser's agent that starts with the name of a robot.
fn find_robot(agent: &str) -> Option<&str> {
    if agent.contains("compatible; ") && !agent.contains("MSIE") {
        return agent.split("compatible; ").nth(1);
    }

    let is_robot = |text: &str| {
        let text = text.to_ascii_lowercase();
        // Cubot makes phones.
        ROBOT_WORDS.iter().any(|word| text.contains(word)) && !text.contains("cubot")
    };
    if !is_robot(agent) {
        return None;
    }
    agent.split([' ', '(', ';', '/']).find(|word| is_robot(word))
}

/// Parses an address with or without a port. Private ones belong to load balancers and proxies.
pub fn public_address(text: &str) -> Option<IpAddr> {
    let text = text.trim();
    let address = text.parse().or_else(|_| text.parse::<SocketAddr>().map(|it| it.ip())).ok()?;
    let address = address.to_canonical();
    let is_internal = match address {
        IpAddr::V4(ip) => {
            let is_shared = matches!(ip.octets(), [100, 64..128, ..] | [198, 18 | 19, ..]);
            ip.is_private() || ip.is_link_local() || is_shared
        }
        IpAddr::V6(ip) => ip.is_unique_local() || ip.is_unicast_link_local(),
    };
    (!is_internal && !address.is_loopback() && !address.is_unspecified()).then_some(address)
}

/// Turns an error message into a pattern: each run of words with a digit, `/` or `@` becomes `*`.
pub fn message(text: &str) -> ErrorMessage {
    let words: Vec<&str> = text.split_whitespace().map(without_query).collect();
    let mut masked = Vec::new();
    for run in words.chunk_by(|word, next| is_variable(word) && is_variable(next)) {
        masked.push(if is_variable(run[0]) { mask(run) } else { Cow::Borrowed(run[0]) });
    }

    ErrorMessage {
        pattern: printable(masked.join(" "), MAX_PATTERN_CHARS),
        example: printable(words.join(" "), MAX_EXAMPLE_CHARS),
    }
}

fn is_variable(word: &str) -> bool {
    word == "*"
        || without_error_number(word).contains(|c: char| c.is_ascii_digit() || c == '/' || c == '@')
}

/// Removes an error number, so that it is not masked as a variable. nginx writes
/// `(111: Connection refused)`, and Apache `(111)Connection refused`.
fn without_error_number(word: &str) -> &str {
    let Some(inside) = word.strip_prefix('(') else { return word };
    let rest = inside.trim_start_matches(|c: char| c.is_ascii_digit());
    let starts_words = rest.strip_prefix(')').is_some_and(|it| it.starts_with(char::is_alphabetic));
    if rest == ":" || starts_words { rest } else { word }
}

/// Returns `*`, with the brackets whose other half is outside of these words.
fn mask(words: &[&str]) -> Cow<'static, str> {
    let mut closed = String::new();
    let mut opened = String::new();
    for c in words.iter().flat_map(|word| word.chars()) {
        match c {
            '(' | '[' => opened.push(c),
            ')' | ']' if opened.pop().is_none() => closed.push(c),
            _ => {}
        }
    }

    match (opened.is_empty(), closed.is_empty()) {
        (true, true) => "*".into(),
        (false, false) => format!("*{closed} {opened}*").into(),
        _ => format!("{opened}*{closed}").into(),
    }
}

fn without_query(word: &str) -> &str {
    let word = match word.split_once('?') {
        Some((before, query)) if !query.is_empty() => before,
        _ => word,
    };
    if is_part_of_query(word) { "*" } else { word }
}

/// Recognises a query without its `?`, as in `shoes&token=a` after a space, or in `query=token=a`.
fn is_part_of_query(word: &str) -> bool {
    let Some((before, _)) = word.rsplit_once('=') else { return false };
    before.trim_end_matches('=').contains(['&', '=']) || before.contains(r"\u0026")
}

/// Escapes and shortens a text. Backticks are replaced, because they mark suggested commands.
fn printable(text: String, max_chars: usize) -> String {
    if text.len() <= max_chars && is_plain_ascii(&text) && memchr(b'`', text.as_bytes()).is_none() {
        return text;
    }
    let mut text = escape(&text).replace('`', "'");
    if let Some((end, _)) = text.char_indices().nth(max_chars) {
        text.replace_range(end.., "…");
    }
    text
}
