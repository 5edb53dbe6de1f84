//! Certificates that need a person. [`super::FindingKind`] is released, so they have a type of
//! their own.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::Level;
use crate::model::cluster::{Certificate, elapsed, format_duration, plural};

const DAY: Duration = Duration::from_secs(86_400);

/// Buying and installing a certificate can take weeks.
const NOTICE: Duration = DAY.saturating_mul(30);

/// Let's Encrypt's certificates are renewed about 30 days before their end, so this is ten days
/// overdue.
const MANAGED_NOTICE: Duration = DAY.saturating_mul(20);

const URGENT: Duration = DAY.saturating_mul(7);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CertificateProblem {
    pub level: Level,
    pub what: String,
    pub solution: &'static str,
}

impl CertificateProblem {
    pub fn find(certificate: &Certificate, now: Timestamp) -> Option<Self> {
        let Certificate { name, expires_at, is_managed, has_failed } = certificate;
        let left = expires_at.map(|at| elapsed(now, at));
        if !has_failed
            && left.is_none_or(|left| left > if *is_managed { MANAGED_NOTICE } else { NOTICE })
        {
            return None;
        }
        let end = expires_at.map(|at| match (elapsed(now, at), at.strftime("%Y-%m-%d")) {
            (Duration::ZERO, day) => format!("expired on {day}"),
            (left, _) if left < DAY => {
                format!(
                    "expires in {}",
                    format_duration(Duration::from_secs(left.as_secs() / 60 * 60))
                )
            }
            (left, day) => format!("expires in {}, on {day}", plural(whole_days(left), "day")),
        });
        let cause = match (has_failed, is_managed) {
            (true, true) => Some("could not be renewed"),
            (true, false) => Some("is invalid"),
            (false, true) => Some("was not renewed"),
            (false, false) => None,
        };
        let state: Vec<&str> = cause.into_iter().chain(end.as_deref()).collect();
        Some(Self {
            level: if left.is_none_or(|left| left <= URGENT) {
                Level::Error
            } else {
                Level::Warning
            },
            what: format!("the certificate {name} {}", state.join(" and ")),
            solution: if *is_managed {
                "check that DigitalOcean still manages the DNS of its domains, or create a new one"
            } else {
                "upload a new one, and select it in the load balancer's forwarding rules"
            },
        })
    }

    pub fn text(&self) -> String {
        format!("{}: {}", self.what, self.solution)
    }

    /// Returns it with the fields of a [`super::Finding`].
    pub fn to_json(&self) -> Value {
        json!({ "level": self.level, "text": self.text(), "droplet": null, "is_wasted": false, "monthly": null })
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
            let found = CertificateProblem::find(
                &Certificate { name: "a".to_owned(), expires_at, is_managed, has_failed },
                now,
            );
            let found = found
                .map(|it| format!("{:?}: {}", it.level, it.what.replace("the certificate a ", "")));
            assert_eq!(found.unwrap_or_default(), expected);
        }
    }
}
