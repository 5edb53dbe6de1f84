//! What it takes to recognise one request in two lines.

use super::names::NameId;
use super::{Outcome, RequestFacts, fold};

/// A line about a request.
#[derive(Debug, Clone, Copy)]
pub struct RequestLine {
    pub log: NameId,
    pub second: i64,
    pub request: RequestFacts,
}

/// The lines that one program writes into one log, as far as their looks tell.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LineFormat {
    pub(super) log: NameId,
    shape: u16,
    /// Whether the lines have a path, alone or in a whole URL.
    pub(super) has_target: bool,
    pub(super) has_status: bool,
}

impl LineFormat {
    pub fn of(log: NameId, request: RequestFacts) -> Self {
        Self {
            log,
            shape: request.shape,
            has_target: request.has_path || request.has_whole_url,
            has_status: !matches!(request.outcome, Outcome::Unknown),
        }
    }

    /// Takes all lines of the log for one format, and only sets apart those without a status.
    pub(super) fn whole_log(self) -> Self {
        Self { shape: 0, has_target: true, ..self }
    }

    pub(super) fn of_whole_log(log: NameId, request: RequestFacts) -> Self {
        Self::of(log, request).whole_log()
    }
}

/// Stands for a path before it is folded, without its host and its query.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct PathHash {
    /// The hash of all but the digits, which `/items/7` and `/items/12` share.
    pub(super) route: u32,
    digits: u16,
    pub(super) is_static_file: bool,
}

impl PathHash {
    pub fn of(target: &str) -> Self {
        const FNV_PRIME: u32 = 0x0100_0193;

        let path = fold::bare_path(target);
        let mut hash = Self { route: 1, digits: 1, is_static_file: false };
        let mut has_dot = false;
        let mut rest = path.as_bytes();
        while let [byte, after @ ..] = rest {
            has_dot |= *byte == b'.';
            if let b'0'..=b'9' = byte {
                hash.digits = hash.digits.wrapping_mul(11).wrapping_add(u16::from(*byte));
            } else {
                hash.route = (hash.route ^ u32::from(*byte)).wrapping_mul(FNV_PRIME);
            }
            rest = after;
        }
        hash.is_static_file = has_dot && fold::is_static_file(path);
        hash
    }
}
