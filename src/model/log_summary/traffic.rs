//! Finds a client that sends most of the requests. That is independent of failures.

use super::RowKey;
use super::counted::Counted;
use super::fold::{BROWSERS, NO_AGENT};
use super::tally::Field;

const MIN_SHARE: f64 = 0.5;
const MIN_PER_SECOND: f64 = 1.0;

/// The agent of Amazon's CDN, which replaces the agents of its visitors with its own.
const CLOUDFRONT: &str = "Amazon CloudFront";

/// A client that sends at least half of the requests that are not for static files.
#[derive(Debug, Clone, PartialEq)]
pub struct BusyClient {
    pub key: RowKey,
    pub name: String,
    pub share: f64,
    pub has_static_files: bool,
    /// Whether the client is an address that forwards requests for others, as a proxy does.
    pub forwards: bool,
}

/// Returns false for the names that stand for many clients.
pub(super) fn is_one_client(name: &str) -> bool {
    !matches!(name, "" | BROWSERS | NO_AGENT | CLOUDFRONT)
}

pub(super) fn find_busy_client(counted: &Counted) -> Option<BusyClient> {
    find_by(Field::Agent, counted).or_else(|| find_by(Field::Address, counted))
}

fn find_by(field: Field, counted: &Counted) -> Option<BusyClient> {
    let names = counted.names(field);
    let pages = counted.count_by(field, counted.pages());
    let clients = (0..pages.len()).filter(|index| is_one_client(names.name(*index)));
    let busiest = clients.max_by_key(|index| pages[*index].requests)?;

    let sent = pages[busiest].requests;
    let all_pages: usize = pages.iter().map(|counts| counts.requests).sum();
    let share = sent as f64 / all_pages.max(1) as f64;
    if share < MIN_SHARE || counted.period.per_second(sent) < MIN_PER_SECOND {
        return None;
    }

    let own = counted.pages().filter(|(record, _)| counted.index(record, field) == busiest);
    let forwarded = own.filter(|(_, request)| request.is_forwarded).count();
    let name = names.name(busiest);
    Some(BusyClient {
        key: field.key(name)?,
        name: name.to_owned(),
        share,
        has_static_files: all_pages < counted.requests().count(),
        forwards: field == Field::Address && forwarded * 2 > sent,
    })
}
