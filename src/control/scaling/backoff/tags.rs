//! Writes the end of an operation to the base droplet's tags: backoffs, and the records that
//! explain them.

use jiff::Timestamp;

use super::{Effect, Ending};
use crate::control::scaling::run::Run;
use crate::model::cluster::{Backoff, DropletId, FailedAttempt, FailureClass, FailureRecord, Work};

/// The tags of the base droplet, including those that could not be written and are only in memory.
pub(super) struct BaseTags<'a> {
    run: &'a Run,
    base: DropletId,
    tags: Vec<String>,
    now: Timestamp,
}

impl<'a> BaseTags<'a> {
    pub(super) async fn read(run: &'a Run, base: DropletId) -> Self {
        let mut tags = match run.cloud.droplet(base).await {
            Ok(droplet) => droplet.tags,
            Err(_) => last_known_tags(run, base).await,
        };
        tags.extend(run.unwritten.names());
        tags.sort();
        tags.dedup();
        Self { run, base, tags, now: run.cloud.clock().now() }
    }

    pub(super) async fn apply(&self, ending: Ending) {
        let spec = &self.run.spec;
        match ending.release {
            Effect::Unchanged => {}
            Effect::Ends => {
                self.delete_backoffs(&spec.release_prefix()).await;
                self.delete_records(Work::Release).await;
            }
            Effect::Grows(class) => {
                let backoff = self.extend_backoff(&spec.release_prefix(), class).await;
                if let Some(attempt) = ending.release_cause {
                    self.explain_backoff(backoff, Work::Release, attempt).await;
                }
            }
        }

        match ending.addition {
            Effect::Unchanged => {}
            Effect::Ends => {
                self.delete_backoffs(&spec.clone_prefix).await;
                self.delete_records(Work::Addition).await;
            }
            Effect::Grows(attempt) => {
                let backoff = self.extend_backoff(&spec.clone_prefix, attempt.class).await;
                self.explain_backoff(backoff, Work::Addition, attempt).await;
            }
        }

        match ending.removal {
            Effect::Unchanged => {}
            Effect::Ends => self.delete_records(Work::Removal).await,
            Effect::Grows(attempt) => {
                let previous = self.recent_record(Work::Removal);
                self.write_record(&self.record(Work::Removal, attempt, previous.as_ref())).await;
            }
        }

        match ending.recovery {
            Effect::Unchanged => {}
            Effect::Ends => self.delete_records(Work::Recovery).await,
            Effect::Grows(attempt) => self.set_aside(attempt).await,
        }
    }

    /// Writes a failure record that says why a backoff was started. The separate backoff tag still
    /// sets the delay, because earlier versions of dropscale cannot read the record.
    async fn explain_backoff(&self, backoff: Backoff, work: Work, attempt: FailedAttempt) {
        let Backoff { until, failures, class } = backoff;
        let previous = if failures > 1 { self.recent_record(work) } else { None };
        let attempt = FailedAttempt { class, ..attempt };
        let record =
            FailureRecord { until, failures, ..self.record(work, attempt, previous.as_ref()) };
        self.write_record(&record).await;
    }

    /// Records that this attempt has left droplets unfinished, so that their next recovery waits.
    /// Droplets that were already stuck stay in the record if this operation has not worked on
    /// them.
    async fn set_aside(&self, mut attempt: FailedAttempt) {
        let observation = self.run.reader.last().await;
        let stuck_before: Vec<DropletId> = observation
            .iter()
            .flat_map(|observation| observation.still_stuck())
            .map(|member| member.droplet.id)
            .collect();

        let mut previous = self.newest_record(Work::Recovery);
        let has_new_droplet = attempt.droplets.iter().any(|id| !stuck_before.contains(id));
        if has_new_droplet && stuck_before.is_empty() {
            previous = None;
        } else if has_new_droplet && let Some(previous) = &mut previous {
            // A droplet that fails for the first time starts with the shortest delay.
            previous.failures = 0;
        }

        if !attempt.droplets.is_empty() {
            let worked_on = self.run.progress.droplets();
            attempt.droplets.extend(stuck_before.iter().filter(|id| !worked_on.contains(id)));
        }
        self.write_record(&self.record(Work::Recovery, attempt, previous.as_ref())).await;
    }

    fn record(
        &self,
        work: Work,
        attempt: FailedAttempt,
        previous: Option<&FailureRecord>,
    ) -> FailureRecord {
        FailureRecord::after(work, attempt, previous, self.now, &self.run.spec.timing)
    }

    fn records(&self, work: Work) -> impl Iterator<Item = (&String, FailureRecord)> {
        let records = self.tags.iter().filter_map(|tag| Some((tag, FailureRecord::parse(tag)?)));
        records.filter(move |(_, record)| record.work == work)
    }

    fn newest_record(&self, work: Work) -> Option<FailureRecord> {
        self.records(work).map(|(_, record)| record).max_by_key(|it| (it.at, it.failures))
    }

    fn recent_record(&self, work: Work) -> Option<FailureRecord> {
        self.newest_record(work).filter(|record| self.expiry(record.until) > self.now)
    }

    async fn write_record(&self, record: &FailureRecord) {
        let earlier = self.records(record.work).map(|(tag, _)| tag.clone()).collect();
        self.replace(earlier, record.tag(&self.run.spec.clone_prefix), record.until).await;
    }

    async fn delete_records(&self, work: Work) {
        let tags: Vec<String> = self.records(work).map(|(tag, _)| tag.clone()).collect();
        for tag in tags {
            self.delete(&tag).await;
        }
    }

    fn backoffs(&self, prefix: &str) -> Vec<Backoff> {
        let mut known: Vec<Backoff> =
            self.tags.iter().filter_map(|tag| Backoff::parse(prefix, tag)).collect();
        known.sort();
        known
    }

    async fn extend_backoff(&self, prefix: &str, class: FailureClass) -> Backoff {
        let known = self.backoffs(prefix);
        let failures = known.last().map_or(0, |backoff| backoff.failures).saturating_add(1);
        let backoff = Backoff::after(class, failures, self.now, &self.run.spec.timing);

        let earlier = known.iter().map(|old| old.tag(prefix)).collect();
        self.replace(earlier, backoff.tag(prefix), backoff.until).await;
        backoff
    }

    async fn delete_backoffs(&self, prefix: &str) {
        for backoff in self.backoffs(prefix) {
            self.delete(&backoff.tag(prefix)).await;
        }
    }

    /// Writes a tag, and then deletes the earlier ones. If the write fails, the new tag is kept in
    /// memory, and other machines still see the earlier ones.
    async fn replace(&self, mut earlier: Vec<String>, tag: String, until: Timestamp) {
        let run = self.run;
        // Tags store times in whole seconds, so the new tag can equal an earlier one, and must not
        // be deleted with the others.
        earlier.retain(|old| *old != tag);

        if run.attempt(|permit| permit.add_tag(&tag, self.base)).await {
            for old in earlier {
                self.delete(&old).await;
            }
            return;
        }
        for old in earlier {
            run.unwritten.forget(&old);
        }
        run.unwritten.add(tag, self.base, self.expiry(until));
    }

    async fn delete(&self, tag: &str) {
        self.run.unwritten.forget(tag);
        self.run.attempt(|permit| permit.delete_tag(tag)).await;
    }

    /// Returns when a backoff that ends at `until` is forgotten. A failure before that time counts
    /// as one more failure in a row.
    fn expiry(&self, until: Timestamp) -> Timestamp {
        until.checked_add(self.run.spec.timing.backoff_max).unwrap_or(until)
    }
}

/// Returns the base droplet's tags from the list of droplets, or from the operation's last
/// observation if that list cannot be read.
async fn last_known_tags(run: &Run, base: DropletId) -> Vec<String> {
    let droplet = match run.cloud.droplets(&run.spec.tag).await {
        Ok(droplets) => droplets.into_iter().find(|droplet| droplet.id == base),
        Err(_) => run.reader.last().await.and_then(|seen| seen.droplet(base).cloned()),
    };
    droplet.map_or_default(|droplet| droplet.tags)
}
