//! The words of the summary.

use std::fmt;

use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::extent::Dates;
use super::gaps::{Shortfall, Silence};
use super::slowness::{Percentile, SlowDroplets};
use super::suspect::{Failures, OtherSite};
use super::traffic::BusyClient;
use super::{Counts, Outcome, Period, Place, Row, RowKey, Summary, Suspect};
use crate::model::cluster::short_list;
use crate::util::text::group_digits;

/// The share of requests from which an address may be a proxy, even if the log cannot show that.
const NEARLY_ALL: f64 = 0.95;

/// One of the first lines of a summary.
pub struct Sentence {
    pub topic: Topic,
    /// What stands out, or else the number of requests.
    pub claim: String,
    /// The rest, which starts with its punctuation.
    pub detail: String,
}

/// What a sentence is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Topic {
    /// What the logs lack.
    Gap,
    Failures,
    Total,
    Traffic,
}

impl fmt::Display for Sentence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.claim, self.detail)
    }
}

impl Summary {
    /// Returns one to three sentences, the most important first.
    pub fn sentences(&self, zone: &TimeZone) -> Vec<Sentence> {
        let mut sentences = Vec::from_iter(self.gaps.shortfall.map(Shortfall::sentence));
        if let Some(failures) = self.failure_sentence(zone) {
            sentences.push(failures);
        } else if sentences.is_empty() {
            sentences.extend(self.sentence_without_failures(zone));
        }
        sentences.extend(self.busy_client.as_ref().map(BusyClient::sentence));
        sentences
    }

    /// Returns the sentence about the suspect.
    pub fn suspect_sentence(&self, zone: &TimeZone) -> Option<Sentence> {
        match &self.suspect {
            Some(Suspect::Client(client)) => Some(client.sentence()),
            _ => self.failure_sentence(zone),
        }
    }

    fn failure_sentence(&self, zone: &TimeZone) -> Option<Sentence> {
        let dates = Dates { started_at: self.failed_since, ended_at: self.failed_until };
        Failures { suspect: self.suspect.clone()?, dates }.sentence(zone)
    }

    /// Returns a note for each failing site besides the busiest one.
    pub fn notes_of_other_sites(&self, zone: &TimeZone) -> Vec<String> {
        let note =
            |site: &OtherSite| Some(format!("{}: {}", site.log, site.failures.sentence(zone)?));
        self.other_sites.iter().filter_map(note).collect()
    }

    /// Returns the number of requests, unless a busy client says more. Without the logs of some
    /// droplets, that number is no all-clear.
    fn sentence_without_failures(&self, zone: &TimeZone) -> Option<Sentence> {
        let total = self.total.sentence();
        let lasting: Vec<_> = self.gaps.silences.iter().filter(|it| it.is_alarming).collect();
        let claim = if self.total.requests == 0 {
            return Some(total);
        } else if !lasting.is_empty() {
            let names = short_list(&lasting, |it| it.droplet.clone());
            let last = lasting.iter().filter_map(|it| it.since).max();
            let since = last.map_or_default(|at| format!(" since {}", clock(at, zone)));
            format!("{names} logged no requests{since}")
        } else if !self.gaps.unread.is_empty() {
            format!("Lines of {} are missing", short_list(&self.gaps.unread, String::clone))
        } else {
            let has_client = matches!(self.suspect, Some(Suspect::Client(_)));
            let has_problem = self.total.is_notable(self.total.unanswered);
            return if has_client && !has_problem { None } else { Some(total) };
        };
        Some(Sentence { topic: Topic::Gap, claim, detail: format!(". The logs have {total}") })
    }

    /// Returns a note about the droplets that are several times slower than the others.
    pub fn slowness_note(&self) -> Option<String> {
        let SlowDroplets { names, percentile, own_ms, usual_ms } = self.slow.as_ref()?;
        let figure = if *percentile == Percentile::P95 { "p95" } else { "median" };
        Some(format!(
            "{}: slow, with a {figure} of {} where the others have {}",
            short_list(names, String::clone),
            format_ms(*own_ms),
            format_ms(*usual_ms),
        ))
    }
}

impl Failures {
    fn sentence(&self, zone: &TimeZone) -> Option<Sentence> {
        let tense = if self.dates.ended_at.is_some() { Tense::Past } else { Tense::Present };
        let (claim, detail) = match &self.suspect {
            Suspect::Droplets { names, own, others, log, .. } => {
                let (claim, detail) = describe_droplets(names, *own, *others, tense);
                (claim, in_log(log.as_deref()) + &detail)
            }
            Suspect::Path { name, own, place } => (
                format!("{name} {} on {place}", tense.choose("fails", "failed")),
                format!(", in {} of its requests", share(*own, own.failed)),
            ),
            Suspect::Widespread { outcome, own, place, log } => {
                let share = share(*own, own.with(*outcome));
                let verb = if *outcome == Outcome::Unanswered {
                    tense.choose("are unanswered", "were unanswered")
                } else {
                    tense.choose("fail", "failed")
                };
                (
                    format!("{share} of the requests {verb}"),
                    format!("{}, on {place}", in_log(log.as_deref())),
                )
            }
            Suspect::Client(_) => return None,
        };
        Some(Sentence {
            topic: Topic::Failures,
            claim,
            detail: detail + &self.dates.describe(zone),
        })
    }
}

impl Dates {
    /// Returns the end of a sentence, which starts with its punctuation.
    fn describe(self, zone: &TimeZone) -> String {
        match (self.started_at, self.ended_at) {
            (None, None) => String::new(),
            (Some(start), None) => format!(", since {}", clock(start, zone)),
            (None, Some(end)) => format!(", until {}", clock(end, zone)),
            (Some(start), Some(end)) => {
                format!(", from {} to {}", clock(start, zone), clock(end, zone))
            }
        }
    }
}

fn describe_droplets(
    names: &[String],
    own: Counts,
    others: Counts,
    tense: Tense,
) -> (String, String) {
    let subject = short_list(names, String::clone);
    let (fails, leaves, its) =
        if names.len() == 1 { ("fails", "leaves", "its") } else { ("fail", "leave", "their") };

    if own.unanswered > own.failed {
        let verb = tense.choose(leaves, "left");
        let claim =
            format!("{subject} {verb} {} of {its} requests unanswered", share(own, own.unanswered));
        return (claim, format!(", the others {}", share(others, others.unanswered)));
    }
    let verb = tense.choose(fails, "failed");
    let claim = format!("{subject} {verb} {} of {its} requests", share(own, own.failed));
    (claim, format!(", the others {}", share(others, others.failed)))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Tense {
    Present,
    Past,
}

impl Tense {
    fn choose(self, present: &'static str, past: &'static str) -> &'static str {
        if self == Self::Past { past } else { present }
    }
}

impl Suspect {
    /// Says what stood out, without the name of a path or a client. Widespread failures have no cause.
    pub(crate) fn past_claim(&self) -> Option<String> {
        match self {
            Self::Droplets { names, until_last_failure, others, .. } => {
                let (claim, _) =
                    describe_droplets(names, *until_last_failure, *others, Tense::Past);
                Some(claim)
            }
            Self::Path { place, .. } => Some(format!("one path failed on {place}")),
            Self::Client(client) => {
                Some(format!("one client sent {} of the requests", format_share(client.share)))
            }
            Self::Widespread { .. } => None,
        }
    }

    /// Like [`Self::past_claim`], with the name of the path or the client. `None` for other suspects.
    pub(crate) fn past_claim_with_name(&self) -> Option<String> {
        match self {
            Self::Path { name, place, .. } => Some(format!("{name} failed on {place}")),
            Self::Client(BusyClient { name, share, .. }) => {
                Some(format!("{name} sent {} of the requests", format_share(*share)))
            }
            Self::Droplets { .. } | Self::Widespread { .. } => None,
        }
    }
}

impl Shortfall {
    fn sentence(self) -> Sentence {
        let (Self::Requests { logged, expected } | Self::Errors { logged, expected }) = self;
        let claim = match self {
            Self::Requests { .. } => "The logs lack most requests",
            Self::Errors { .. } => "The logs lack most errors",
        };
        let detail = format!(
            ": {} of about {} at the load balancer",
            group_digits(logged),
            group_digits(expected)
        );
        Sentence { topic: Topic::Gap, claim: claim.to_owned(), detail }
    }
}

impl Silence {
    /// Returns the words that follow the name of the droplet.
    pub fn describe(&self, zone: &TimeZone) -> String {
        let time = match (self.since, self.until) {
            (None, None) => String::new(),
            (Some(since), None) => format!(" since {}", clock(since, zone)),
            (None, Some(until)) => format!(" before {}", clock(until, zone)),
            (Some(since), Some(until)) => {
                format!(" from {} to {}", clock(since, zone), clock(until, zone))
            }
        };
        format!("no requests logged{time}")
    }
}

impl BusyClient {
    fn sentence(&self) -> Sentence {
        let Self { name, share, .. } = self;
        let verb = if self.forwards { "forwards" } else { "sends" };
        let claim = format!("{name} {verb} {} of the requests", format_share(*share));

        let is_address = matches!(self.key, RowKey::Address(_));
        let detail = if self.forwards {
            ". Don't block it if it is your proxy"
        } else if is_address && *share >= NEARLY_ALL {
            ". Before you block it, check that it is not your proxy"
        } else if self.has_static_files {
            ", apart from static files"
        } else {
            ""
        };
        Sentence { topic: Topic::Traffic, claim, detail: detail.to_owned() }
    }
}

fn in_log(log: Option<&str>) -> String {
    log.map_or_default(|log| format!(" in {log}"))
}

fn clock(at: Timestamp, zone: &TimeZone) -> String {
    zone.to_datetime(at).strftime("%H:%M:%S").to_string()
}

impl Counts {
    pub fn sentence(self) -> Sentence {
        let claim = match self.requests {
            0 => "No requests found".to_owned(),
            1 => "1 request".to_owned(),
            count => format!("{} requests", group_digits(count)),
        };
        let failed = group_digits(self.failed);
        let detail = if self.requests == 0 {
            String::new()
        } else if self.with_status == 0 {
            ". Most lines have no status, so failures are unknown".to_owned()
        } else if self.unanswered > 0 {
            format!(", {failed} failed, {} unanswered", group_digits(self.unanswered))
        } else {
            format!(", {failed} failed")
        };
        Sentence { topic: Topic::Total, claim, detail }
    }
}

fn share(counts: Counts, part: usize) -> String {
    counts.share(part).map_or_else(|| "unknown".to_owned(), format_share)
}

/// Formats a share from 0 to 1. Only none is `0%`, and only all is `100%`.
pub fn format_share(share: f64) -> String {
    match share * 100.0 {
        ..=0.0 => "0%".to_owned(),
        percent if percent < 0.1 => "<0.1%".to_owned(),
        percent if percent < 9.95 => format!("{percent:.1}%"),
        100.0.. => "100%".to_owned(),
        percent => format!("{:.0}%", percent.min(99.0)),
    }
}

impl Period {
    /// Formats the rate of this many requests.
    pub fn format_rate(self, count: usize) -> String {
        match self.per_second(count) {
            rate if count == 0 || rate >= 9.95 => format!("{rate:.0}/s"),
            ..0.1 => "<0.1/s".to_owned(),
            rate => format!("{rate:.1}/s"),
        }
    }
}

impl Row {
    /// Returns the name, with a warning if blocking the address would block its visitors.
    pub fn label(&self) -> String {
        if self.forwards { format!("{} (proxy)", self.name) } else { self.name.clone() }
    }

    pub fn format_p95(&self) -> Option<String> {
        self.p95_ms.map(format_ms)
    }
}

fn format_ms(ms: f32) -> String {
    if ms < 999.5 { format!("{ms:.0} ms") } else { format!("{:.1}s", ms / 1000.0) }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.names.len() {
            count @ 2.. if count == self.out_of => f.write_str("all droplets"),
            count if self.without_logs > 0 && count + self.without_logs == self.out_of => {
                f.write_str("all droplets with logs")
            }
            count @ 3.. => write!(f, "{count} of {} droplets", self.out_of),
            _ => f.write_str(&self.names.join(", ")),
        }
    }
}
