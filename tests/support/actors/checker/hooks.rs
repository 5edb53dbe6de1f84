//! No clone is blamed for a fault of the connection: those of the random runs all pass within two
//! minutes.

use std::collections::BTreeMap;

use dropscale::cluster::{ReleaseFailure, ReleaseRecord, Verdict, parse_replaces};
use dropscale::simulator::Call;
use jiff::Timestamp;

use super::Checker;
use super::seen::{Seen, is_check_tag, is_finishing_tag};

/// A removal that follows a fault within this time is its result.
const CONSEQUENCE_MS: i64 = 30_000;

pub const UNPREPARED_TAG: &str = "dropscale:unprepared";

impl Checker {
    /// Returns true if the last thing that a caller has heard of a droplet is a fault of the
    /// connection.
    fn has_just_lost(&self, caller: u32, id: u64, now: Timestamp) -> bool {
        let last = self
            .servers
            .as_ref()
            .and_then(|servers| servers.log().last_attempts.get(&(caller, id)).copied());
        last.is_some_and(|(at_ms, is_fault)| {
            is_fault && now.as_millisecond() - at_ms < CONSEQUENCE_MS
        })
    }

    pub(super) fn check_blame(
        &self,
        call: &Call,
        before: &BTreeMap<u64, Seen>,
        now: Timestamp,
    ) -> Option<String> {
        let is_innocent = |id: &u64, was: &Seen| {
            was.answers
                && !self.touched.contains_key(id)
                && !self.requested.contains(id)
                && !was.is_finishing()
        };
        let lost = before
            .iter()
            .filter(|(id, was)| is_innocent(id, was) && self.has_just_lost(call.caller, **id, now));
        let new_tags = |id: &u64| {
            self.droplets.get(id).zip(before.get(id)).map(|(is, was)| is.tags.difference(&was.tags))
        };
        let is_new_worker = |was: &Seen| was.tags.iter().any(|tag| parse_replaces(tag).is_some());
        let is_rejection = |tag: &String| {
            let verdict = ReleaseRecord::parse(&self.spec.clone_prefix, tag)
                .and_then(|record| record.verdict);
            matches!(verdict, Some(Verdict::Fails(ReleaseFailure::Worker { .. })))
        };
        let was_rejected = before.values().flat_map(|was| &was.tags).any(is_rejection);
        let rejects =
            !was_rejected && before.keys().filter_map(new_tags).flatten().any(is_rejection);
        let are_all_good = before
            .iter()
            .filter(|(_, was)| is_new_worker(was))
            .all(|(id, was)| is_innocent(id, was));
        for (id, was) in lost {
            let is_undone = new_tags(id)
                .into_iter()
                .flatten()
                .any(|tag| is_check_tag(tag) || is_finishing_tag(tag));
            if (was.is_pending() && is_undone) || (rejects && are_all_good && is_new_worker(was)) {
                return Some(format!(
                    "{} (droplet {id}) is blamed for a fault of the connection",
                    was.name
                ));
            }
        }
        None
    }

    /// A clone loses its tag only after a run of `clone.prepare` has ended, unless a person has put
    /// it into service.
    pub(super) fn check_prepared(
        &self,
        before: &BTreeMap<u64, Seen>,
        now: Timestamp,
    ) -> Option<String> {
        let is_declared_ready = |(id, was): &(&u64, &Seen)| {
            was.tags.contains(UNPREPARED_TAG)
                && self.droplets.get(id).is_some_and(|is| !is.tags.contains(UNPREPARED_TAG))
        };
        let (id, was) = before
            .iter()
            .find(is_declared_ready)
            .filter(|(id, _)| !self.touched.contains_key(id))?;
        let log = self.servers.as_ref()?.log();
        let has_run = log
            .preparations
            .get(id)
            .into_iter()
            .flatten()
            .any(|(_, end_ms)| *end_ms <= now.as_millisecond());
        (!has_run).then(|| format!("{} (droplet {id}) counts as prepared too early", was.name))
    }
}
