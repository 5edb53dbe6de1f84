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
    /// The hash of the first segment, which `/items/7` and `/items/:id` share. It is 0 if that is a placeholder.
    pub(super) section: u8,
    /// The hash of all but the digits, which `/items/7` and `/items/12` share.
    pub(super) route: u32,
    digits: u16,
    pub(super) kind: PathKind,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PathKind {
    #[default]
    Page,
    StaticFile,
    /// One of the `HEALTH_PATHS`.
    Health,
    /// A route such as `/items/:id`, which some loggers write in place of the path.
    Pattern,
}

/// The usual paths of health checks, which many applications don't log.
const HEALTH_PATHS: [&str; 7] =
    ["/up", "/health", "/healthz", "/healthcheck", "/livez", "/readyz", "/ping"];

impl PathHash {
    pub fn of(target: &str) -> Self {
        const FNV_PRIME: u32 = 0x0100_0193;

        let path = fold::bare_path(target);
        let mut hash = Self { section: 0, route: 1, digits: 1, kind: PathKind::Page };
        let mut has_dot = false;
        let mut rest = path.as_bytes();
        while let [byte, after @ ..] = rest {
            has_dot |= *byte == b'.';
            if let (b'/', [b':' | b'{' | b'<' | b'[', ..]) = (byte, after) {
                hash.kind = PathKind::Pattern;
            }
            if let b'0'..=b'9' = byte {
                hash.digits = hash.digits.wrapping_mul(11).wrapping_add(u16::from(*byte));
            } else {
                hash.route = (hash.route ^ u32::from(*byte)).wrapping_mul(FNV_PRIME);
            }
            if hash.section == 0 && hash.kind == PathKind::Page && matches!(after, [] | [b'/', ..])
            {
                hash.section = hash.route.to_le_bytes()[0].max(1);
            }
            rest = after;
        }
        if has_dot && fold::is_static_file(path) {
            hash.kind = PathKind::StaticFile;
        } else if HEALTH_PATHS.contains(&path) {
            hash.kind = PathKind::Health;
        }
        hash
    }

    pub(super) fn is_on_every_site(self) -> bool {
        self.kind == PathKind::Health || self.route == Self::of("/").route
    }

    /// Returns what all patterns have in common that start like this path.
    pub(super) fn as_pattern(self) -> Self {
        Self { section: self.section, kind: PathKind::Pattern, ..Self::default() }
    }

    /// Returns the first and the last of the paths that this pattern can stand for.
    pub(super) fn bounds(self) -> [Self; 2] {
        let first = Self { section: self.section, ..Self::default() };
        let section = if self.section == 0 { u8::MAX } else { self.section };
        [first, Self { section, route: u32::MAX, digits: u16::MAX, kind: PathKind::Pattern }]
    }
}
