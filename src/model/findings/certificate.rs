//! Warns about certificates of the load balancer that have failed or expire soon.

use std::time::Duration;

use jiff::Timestamp;

use super::{Level, Notice, NoticeKind};
use crate::model::cluster::{Certificate, elapsed, format_duration};
use crate::util::amount::plural;

const DAY: Duration = Duration::from_hours(24);

/// How long before its expiry a custom certificate is reported. Replacing one can take weeks.
const NOTICE: Duration = DAY.saturating_mul(30);

/// How long before its expiry a managed certificate is reported. Let's Encrypt renews about 30 days
/// ahead, so by then the renewal is ten days overdue.
const MANAGED_NOTICE: Duration = DAY.saturating_mul(20);

const URGENT: Duration = DAY.saturating_mul(7);

impl Notice {
    pub fn of_certificate(certificate: &Certificate, now: Timestamp) -> Option<Self> {
        let time_left = certificate.expires_at.map(|at| elapsed(now, at));
        let notice = if certificate.is_managed { MANAGED_NOTICE } else { NOTICE };
        let expires_soon = time_left.is_some_and(|left| left <= notice);
        if !certificate.has_failed && !expires_soon {
            return None;
        }

        let is_urgent = time_left.is_none_or(|left| left <= URGENT);
        let solution = if certificate.is_managed {
            "check that DigitalOcean still manages the DNS of its domains, or create a new one"
        } else {
            "upload a new one, and select it in the load balancer's forwarding rules"
        };
        let level = if is_urgent { Level::Error } else { Level::Warning };
        Some(Self::about_certificate(level, describe(certificate, now), solution))
    }

    pub fn about_certificate(level: Level, what: String, solution: &str) -> Self {
        Self::new(NoticeKind::Certificate, level, what)
            .with_consequence("Browsers refuse the whole site without a valid certificate.")
            .with_solution(solution)
    }
}

fn describe(certificate: &Certificate, now: Timestamp) -> String {
    let mut facts = Vec::new();
    if certificate.has_failed && certificate.is_managed {
        facts.push("could not be renewed".to_owned());
    } else if certificate.has_failed {
        facts.push("is invalid".to_owned());
    } else if certificate.is_managed {
        facts.push("was not renewed".to_owned());
    }
    if let Some(expires_at) = certificate.expires_at {
        facts.push(describe_expiry(expires_at, now));
    }

    format!("the certificate {} {}", certificate.name, facts.join(" and "))
}

fn describe_expiry(expires_at: Timestamp, now: Timestamp) -> String {
    let left = elapsed(now, expires_at);
    let day = expires_at.strftime("%Y-%m-%d");
    if left.is_zero() {
        format!("expired on {day}")
    } else if left < DAY {
        let whole_minutes = Duration::from_secs(left.as_secs() / 60 * 60);
        format!("expires in {}", format_duration(whole_minutes))
    } else {
        format!("expires in {}, on {day}", plural(whole_days(left), "day"))
    }
}

fn whole_days(time: Duration) -> usize {
    usize::try_from(time.as_secs() / DAY.as_secs()).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_certificate_that_needs_a_person_is_a_problem() {
        let now: Timestamp = "2026-12-01T12:00:00Z".parse().unwrap();
        for (hours, is_managed, has_failed, expected) in [
            (31 * 24, false, false, ""),
            (30 * 24, false, false, "Warning: expires in 30 days, on 2026-12-31"),
            (25 * 24, true, false, ""),
            (
                20 * 24,
                true,
                false,
                "Warning: was not renewed and expires in 20 days, on 2026-12-21",
            ),
            (
                28 * 24,
                true,
                true,
                "Warning: could not be renewed and expires in 28 days, on 2026-12-29",
            ),
            (5, false, false, "Error: expires in 5h"),
            (-24, false, false, "Error: expired on 2026-11-30"),
        ] {
            let expires_at = Some(now + jiff::SignedDuration::from_hours(hours));
            let found = Notice::of_certificate(
                &Certificate { name: "a".to_owned(), expires_at, is_managed, has_failed },
                now,
            );
            let found = found.map(|it| {
                format!("{:?}: {}", it.level, it.what.plain().replace("the certificate a ", ""))
            });
            assert_eq!(found.unwrap_or_default(), expected);
        }
    }
}
