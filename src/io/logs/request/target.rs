//! Finds the method and the target of a request in JSON by their values, because people name those fields
//! in many ways. The names decide between several values that could be one.

use std::borrow::Cow;

use super::{METHODS, split_request_line};
use crate::util::text::find_ignoring_ascii_case;

/// The last words of the usual names for a target.
const TARGET_WORDS: [&str; 3] = ["path", "url", "uri"];

/// Parts of names that make a value more likely to be the target.
const HINTS: [&str; 6] = ["path", "url", "uri", "target", "route", "endpoint"];

/// Parts of names whose paths and URLs belong to something else.
const OTHER_WORDS: [&str; 3] = ["refer", "upstream", "file"];

/// The endings of source files, which loggers add to their records.
const SOURCE_ENDINGS: [&str; 6] = [".py", ".go", ".rs", ".rb", ".ts", ".java"];

/// How much a field's name says for its value being the target, the least first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum TargetRank {
    Url,
    Path,
    HintedUrl,
    HintedPath,
    /// The name is certain, so that the value can be any text. Laravel's paths lack their first slash.
    Named,
}

/// The kind of field in which a record has its target.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum TargetName {
    /// The record has neither a target nor a method.
    #[default]
    Missing,
    /// A name such as `path` or `request_uri`.
    Usual,
    /// A name that HTTP clients prefer: `endpoint`, or the `config.url` of axios.
    OfClient,
    Unusual,
}

/// Why a value may be the method. A known value counts for more than a name.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct MethodRank {
    is_known: bool,
    is_named: bool,
}

/// The best candidates for the method and the target among the fields so far.
#[derive(Default)]
pub(super) struct TargetSearch<'a> {
    method: Option<Cow<'a, str>>,
    method_rank: MethodRank,
    target: Option<Cow<'a, str>>,
    target_rank: Option<TargetRank>,
    name: TargetName,
    /// The name of the object that has the target.
    parent: String,
    /// The name of the object that has a whole URL in a field such as `url`.
    parent_of_url: Option<String>,
}

impl<'a> TargetSearch<'a> {
    /// Takes a field into account, and returns true if it is the best target so far. A field `is_nested`
    /// if it is in an object of unknown meaning.
    pub fn add(&mut self, parent: &str, name: &str, value: Cow<'a, str>, is_nested: bool) -> bool {
        let has_method_name = strip_ending(name, "method");
        let is_known = match has_method_name {
            Some(_) => METHODS.iter().any(|method| method.eq_ignore_ascii_case(&value)),
            None => METHODS.contains(&&*value),
        };
        if is_known || (!is_nested && has_method_name.is_some_and(is_about_request)) {
            let rank = MethodRank { is_known, is_named: has_method_name.is_some() };
            if rank > self.method_rank {
                self.method = Some(value);
                self.method_rank = rank;
            }
            return false;
        }

        if is_whole_url(&value) && has_any(name, &HINTS) && !has_any(name, &OTHER_WORDS) {
            self.parent_of_url = Some(parent.to_owned());
        }
        if self.target_rank == Some(TargetRank::Named) {
            return false;
        }
        let rank = rank_target(name, &value, is_nested);
        if rank <= self.target_rank {
            return false;
        }
        self.target = match split_request_line(&value) {
            Some((_, target)) => Some(target.to_owned().into()),
            None => Some(value),
        };
        self.target_rank = rank;
        parent.clone_into(&mut self.parent);
        self.name = if rank == Some(TargetRank::Named) {
            TargetName::Usual
        } else if parent == "config" || has_any(name, &["endpoint"]) {
            TargetName::OfClient
        } else {
            TargetName::Unusual
        };
        true
    }

    pub fn name(&self) -> TargetName {
        let has_route = self.target_rank >= Some(TargetRank::HintedPath);
        match self.name {
            // Any record can have a path, such as that of a file.
            _ if self.method.is_none() && !has_route => TargetName::Missing,
            TargetName::Missing => TargetName::Unusual,
            name => name,
        }
    }

    /// Returns true if another object than that of the target has a whole URL.
    pub fn has_further_url(&self) -> bool {
        self.parent_of_url.as_ref().is_some_and(|parent| *parent != self.parent)
    }

    /// Returns false for a method such as that in `{"action":"DELETE","path":"/tmp/upload"}`.
    pub fn is_method_named(&self) -> bool {
        self.method_rank.is_named
    }

    /// Returns the method and the target. Any record can have a path, so one without a certain name needs
    /// a method beside it.
    pub fn finish(self) -> (Option<Cow<'a, str>>, Option<Cow<'a, str>>) {
        let is_sure = self.method_rank.is_known || self.target_rank == Some(TargetRank::Named);
        (self.method, if is_sure { self.target } else { None })
    }
}

fn rank_target(name: &str, value: &str, is_nested: bool) -> Option<TargetRank> {
    let is_path = value.starts_with('/');
    let is_named = !is_nested
        && TARGET_WORDS.iter().any(|word| strip_ending(name, word).is_some_and(is_about_request));
    if !(is_named || is_path || is_whole_url(value)) || has_any(name, &OTHER_WORDS) {
        return None;
    }
    // nginx writes this for a header that the request lacks.
    if matches!(value, "" | "-") {
        return None;
    }
    if is_named {
        return Some(TargetRank::Named);
    }
    if is_path && is_source_file(value) {
        return None;
    }

    Some(match (has_any(name, &HINTS), is_path) {
        (true, true) => TargetRank::HintedPath,
        (true, false) => TargetRank::HintedUrl,
        (false, true) => TargetRank::Path,
        (false, false) => TargetRank::Url,
    })
}

pub(super) fn is_whole_url(target: &str) -> bool {
    target.starts_with("http://") || target.starts_with("https://")
}

/// Returns the host of a whole URL, without its port.
pub(super) fn host_of(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    rest.split(['/', ':', '?', '#']).next().unwrap_or(rest)
}

/// Recognises the name of another service in a private network, such as `inventory`. Behind a proxy, an
/// application can take `localhost` or `[::1]` for its own name.
pub(super) fn is_inner_host(host: &str) -> bool {
    !host.contains(['.', '[']) && host != "localhost"
}

pub(super) fn hash_host(host: &str) -> u16 {
    host.bytes().fold(0, |hash, byte| hash.wrapping_mul(31).wrapping_add(u16::from(byte)))
}

/// Recognises a place in the code, such as `/app/mail.go:12`.
fn is_source_file(path: &str) -> bool {
    let file = path.trim_end_matches(|c: char| c.is_ascii_digit() || c == ':');
    SOURCE_ENDINGS.iter().any(|ending| file.ends_with(ending))
}

/// Returns true for the start of a name such as `request_path`, but not for that of `payment_method`.
fn is_about_request(start: &str) -> bool {
    start.is_empty() || has_any(start, &["req", "http"])
}

pub(super) fn has_any(name: &str, words: &[&str]) -> bool {
    words.iter().any(|word| find_ignoring_ascii_case(name, word).is_some())
}

pub(super) fn strip_ending<'n>(name: &'n str, word: &str) -> Option<&'n str> {
    let (start, end) = name.split_at_checked(name.len().checked_sub(word.len())?)?;
    end.eq_ignore_ascii_case(word).then_some(start)
}
