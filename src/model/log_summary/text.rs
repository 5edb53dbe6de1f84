//! The words of the summary.

use std::fmt;

use jiff::tz::TimeZone;

use super::{Counts, Period, Place, Row, Summary, Suspect};
use crate::model::cluster::short_list;
use crate::util::text::group_digits;

/// The first line of a summary.
pub struct Sentence {
    /// What stands out, or else the number of requests.
    pub claim: String,
    /// The rest, which starts with its punctuation.
    pub detail: String,
}

impl fmt::Display for Sentence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.claim, self.detail)
    }
}

impl Summary {
    pub fn sentence(&self, zone: &TimeZone) -> Sentence {
        let mut sentence = match &self.suspect {
            None => self.total.sentence(),
            Some(Suspect::Droplets { names, own, others, .. }) => {
                self.describe_droplets(names, *own, *others)
            }
            Some(Suspect::Path { name, own, place }) => Sentence {
                claim: format!("{name} {} on {place}", self.tense("fails", "failed")),
                detail: format!(", in {} of its requests", share(*own, own.failed)),
            },
            Some(Suspect::Widespread { place }) => {
                let share = share(self.total, self.total.failed);
                let claim = format!("{share} of the requests {}", self.tense("fail", "failed"));
                Sentence { claim, detail: format!(", on {place}") }
            }
            Some(Suspect::Client { name, share, has_static_files, .. }) => Sentence {
                claim: format!("{name} sends {} of the requests", format_share(*share)),
                detail: if *has_static_files { ", apart from static files" } else { "" }.to_owned(),
            },
        };
        if let Some(at) = self.failed_until {
            let time = zone.to_datetime(at).strftime("%H:%M:%S");
            sentence.detail = format!("{}, until {time}", sentence.detail);
        }
        sentence
    }

    fn describe_droplets(&self, names: &[String], own: Counts, others: Counts) -> Sentence {
        let subject = short_list(names, String::clone);
        let (fails, leaves, its) =
            if names.len() == 1 { ("fails", "leaves", "its") } else { ("fail", "leave", "their") };

        if own.unanswered > own.failed {
            let verb = self.tense(leaves, "left");
            let own = share(own, own.unanswered);
            return Sentence {
                claim: format!("{subject} {verb} {own} of {its} requests unanswered"),
                detail: format!(", the others {}", share(others, others.unanswered)),
            };
        }
        let verb = self.tense(fails, "failed");
        Sentence {
            claim: format!("{subject} {verb} {} of {its} requests", share(own, own.failed)),
            detail: format!(", the others {}", share(others, others.failed)),
        }
    }

    fn tense(&self, present: &'static str, past: &'static str) -> &'static str {
        if self.failed_until.is_some() { past } else { present }
    }
}

impl Counts {
    pub fn sentence(self) -> Sentence {
        let claim = match self.requests {
            0 => return Sentence { claim: "No requests found".to_owned(), detail: String::new() },
            1 => "1 request".to_owned(),
            count => format!("{} requests", group_digits(count)),
        };
        let failed = group_digits(self.failed);
        let detail = if self.with_status == 0 {
            ". The log has no statuses, so failures are unknown".to_owned()
        } else if self.unanswered > 0 {
            format!(", {failed} failed, {} unanswered", group_digits(self.unanswered))
        } else {
            format!(", {failed} failed")
        };
        Sentence { claim, detail }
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
    pub fn format_p95(&self) -> Option<String> {
        Some(match self.p95_ms? {
            ms @ ..999.5 => format!("{ms:.0} ms"),
            ms => format!("{:.1}s", ms / 1000.0),
        })
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.names.len() {
            count @ 2.. if count == self.out_of => f.write_str("all droplets"),
            count @ 3.. => write!(f, "{count} of {} droplets", self.out_of),
            _ => f.write_str(&self.names.join(", ")),
        }
    }
}
