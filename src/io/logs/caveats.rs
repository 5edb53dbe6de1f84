//! The notes below the sentences of a summary, with what to do about each.

use std::collections::BTreeMap;

use jiff::tz::TimeZone;

use super::LogOrigin;
use super::notices::{Caveat, Notices};
use crate::model::cluster::{Observation, Role, elapsed, short_list};
use crate::model::findings::Level;
use crate::model::log_summary::{Shortfall, Summary, Surplus, Suspect};
use crate::util::amount::plural;
use crate::util::text::group_digits;
use std::time::Duration;

const FIND_THE_LOG: &str = "If your access log is elsewhere, name it in the setting logs.files. \
                            Caddy only writes one with the word \"log\" in the site's block";
const FIND_THE_ERRORS: &str = "The other errors can be in a log that was not read or on a removed \
                               droplet, or the load balancer has not reached a droplet";
const CHECK_THE_SERVER: &str = "Check the health and the web server";

/// How long the first requests of a new clone can take to show up in the summary.
const FIRST_LINES_DELAY: Duration = Duration::from_secs(10);

const DAY: Duration = Duration::from_hours(24);

impl Caveat {
    fn new(level: Level, text: impl Into<String>) -> Self {
        Self { level, text: text.into() }
    }

    /// Returns a warning if droplets are blamed, since with sticky sessions one visitor may be why.
    pub fn of_sticky_sessions(summary: &Summary) -> Option<Self> {
        let Some(Suspect::Droplets { .. }) = summary.suspect else { return None };
        let text = "Sessions are sticky, so one visitor may be the cause, and not the droplet";
        Some(Self::new(Level::Warning, text))
    }

    pub fn of_other_sites(summary: &Summary, zone: &TimeZone) -> Vec<Self> {
        let notes = summary.notes_of_other_sites(zone);
        notes.into_iter().map(|text| Self::new(Level::Warning, text)).collect()
    }

    pub fn of_slowness(summary: &Summary) -> Option<Self> {
        summary.slowness_note().map(|text| Self::new(Level::Warning, text))
    }

    /// Explains the requests that are missing on droplets that were read.
    pub(crate) fn of_gaps(
        summary: &Summary,
        notices: &Notices,
        observation: &Observation,
        zone: &TimeZone,
    ) -> Vec<Self> {
        let mut caveats = Vec::new();
        match summary.gaps.shortfall {
            Some(Shortfall::Requests { .. }) => {
                caveats.push(Self::new(Level::Warning, FIND_THE_LOG));
            }
            Some(Shortfall::Errors { .. }) => {
                caveats.push(Self::new(Level::Warning, FIND_THE_ERRORS));
            }
            None => {}
        }
        caveats.extend(summary.gaps.surplus.map(Self::of_surplus));
        caveats.extend(Self::of_empty_logs(summary, notices, observation));
        caveats.extend(Self::of_silences(summary, zone));
        caveats.extend(Self::of_late_logs(summary, notices, observation, zone));
        caveats.extend(Self::of_left_out(summary));
        caveats
    }

    fn of_surplus(Surplus { logged, expected }: Surplus) -> Self {
        let text = format!(
            "The logs have too many requests: {} for about {} at the load balancer. Some may be \
             logged twice, or reach the droplets in another way",
            group_digits(logged),
            group_digits(expected)
        );
        Self::new(Level::Warning, text)
    }

    /// Names the failures that the figures lack, and the requests that they may wrongly include.
    pub(crate) fn of_left_out(summary: &Summary) -> Vec<Self> {
        let calls = summary.calls;
        let mut caveats = Vec::new();
        if summary.uncounted_failures > 0 {
            let failures = plural(summary.uncounted_failures, "failure");
            let text = format!("Not counted: {failures} that only another log or format reports");
            caveats.push(Self::new(Level::Warning, text));
        }
        if calls.failures_left_out > 0 {
            let failures = plural(calls.failures_left_out, "failure");
            let text = format!("Not counted: {failures} in what look like calls to other services");
            caveats.push(Self::new(Level::Info, text));
        }
        if calls.doubtful > 0 {
            let text = format!(
                "{} of the requests may be calls to other services",
                group_digits(calls.doubtful)
            );
            caveats.push(Self::new(Level::Info, text));
        }
        caveats
    }

    /// Names the droplets whose logs begin inside the period, although the droplets are older.
    fn of_late_logs(
        summary: &Summary,
        notices: &Notices,
        observation: &Observation,
        zone: &TimeZone,
    ) -> Option<Self> {
        let period = summary.period;
        let mut names = Vec::new();
        let mut known_since = None;
        for member in &observation.members {
            if let Some(&begins_at) = notices.beginnings.get(&member.droplet.id)
                && begins_at > period.since
                && member.droplet.created_at < period.since
            {
                names.push(LogOrigin::new(&member.droplet).name.clone());
                known_since = known_since.max(Some(begins_at));
            }
        }

        let time_format = if period.length() < DAY { "%T" } else { "%F %T" };
        let time = zone.to_datetime(known_since?).strftime(time_format);
        let names = short_list(&names, String::clone);
        let text = format!(
            "{names}: requests are only known since {time}. The log begins then, and no older file \
             was found"
        );
        Some(Self::new(Level::Warning, text))
    }

    /// Names the droplets that have logged no request in the whole period.
    fn of_empty_logs(
        summary: &Summary,
        notices: &Notices,
        observation: &Observation,
    ) -> Option<Self> {
        let readable = summary.silent.iter().filter(|id| !notices.lacks_lines(**id));
        let mut silent: Vec<_> = readable.filter_map(|id| observation.member(*id)).collect();
        // If no droplet has requests, the note about the shortfall already explains that.
        let has_none = summary.total.requests == 0;
        if silent.is_empty() || (has_none && summary.gaps.shortfall.is_some()) {
            return None;
        }
        if has_none {
            let text = format!("No access log has requests in this period. {FIND_THE_LOG}");
            return Some(Self::new(Level::Info, text));
        }

        // A new clone only gets requests once it has passed its check.
        silent.retain(|member| member.attached && !member.is_pending());
        silent.retain(|member| member.droplet.created_at < summary.period.until);
        if observation
            .last_scaled_at()
            .is_some_and(|at| elapsed(at, summary.period.until) < FIRST_LINES_DELAY)
        {
            silent.retain(|member| member.role != Role::Clone);
        }
        if silent.is_empty() {
            return None;
        }
        let names = short_list(&silent, |member| LogOrigin::new(&member.droplet).name.clone());
        Some(Self::new(Level::Warning, format!("{names}: no requests logged. {CHECK_THE_SERVER}")))
    }

    /// Names the droplets that have logged no request for a part of the period.
    fn of_silences(summary: &Summary, zone: &TimeZone) -> Vec<Self> {
        let mut names_by_text = BTreeMap::<(bool, String), Vec<&str>>::new();
        for silence in &summary.gaps.silences {
            if silence.since.is_some() || silence.until.is_some() {
                names_by_text
                    .entry((!silence.is_alarming, silence.describe(zone)))
                    .or_default()
                    .push(&silence.droplet);
            }
        }

        let mut caveats = Vec::new();
        if let Some(at) = summary.gaps.all_silent_since {
            let time = zone.to_datetime(at).strftime("%H:%M:%S");
            caveats.push(Self::new(
                Level::Warning,
                format!("No droplet has logged a request since {time}"),
            ));
        }
        for ((is_harmless, text), names) in names_by_text {
            let text = format!("{}: {text}", short_list(&names, |name| *name));
            caveats.push(if is_harmless {
                Self::new(Level::Info, text)
            } else {
                Self::new(Level::Warning, format!("{text}. {CHECK_THE_SERVER}"))
            });
        }
        caveats
    }
}
