//! Measures how late each kind of read shows a write. An answer can be older than the one before
//! it, so a read is repeated until it has been up to date several times in a row.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::pending;
use std::time::Duration;

use reqwest::Method;
use tokio::sync::{broadcast, watch};
use tokio::time::{Instant, sleep, timeout};

use super::{Assumption, Detail, Word};
use crate::control::doctor::rehearse::{Durations, Step};
use crate::io::cloud::digitalocean::{AcceptedWrite, Client};
use crate::io::cloud::{ActionId, Cloud, Result};
use crate::model::cluster::{DropletId, LoadBalancer, REHEARSAL_TAG};

const ASSUMED_LAG: Duration = Duration::from_secs(60);
/// How long reads go on if an outdated answer has followed an up-to-date one: a quarter more than
/// the assumed lag.
const WAIT_AFTER_RELAPSE: Duration = Duration::from_secs(ASSUMED_LAG.as_secs() * 5 / 4);
const MAX_WAIT: Duration = Duration::from_secs(120);
const MIN_INTERVAL: Duration = Duration::from_millis(250);
const MAX_INTERVAL: Duration = Duration::from_secs(4);
const ANSWERS_IN_A_ROW: u32 = 10;
/// The timeout for deleting the rehearsal's tag, short enough for an interrupted command.
const CLEAN_UP_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, Copy)]
struct ReadKind {
    id: Word,
    assumption: Word,
}

const BY_ID: ReadKind =
    ReadKind { id: "late_by_id", assumption: "A droplet read by ID shows a new tag within 60s" };
const LISTS: ReadKind = ReadKind {
    id: "late_lists",
    assumption: "A list by tag shows a newly tagged droplet within 60s",
};
const TAG_COUNTS: ReadKind = ReadKind {
    id: "late_tag_counts",
    assumption: "A tag counts a newly tagged droplet within 60s",
};
const ACTIONS: ReadKind =
    ReadKind { id: "late_actions", assumption: "A new action can be read within 60s" };
const BALANCER: ReadKind = ReadKind {
    id: "late_load_balancer",
    assumption: "A load balancer shows within 60s that a droplet has left",
};

/// The answers to one kind of read, with times since the write.
#[derive(Debug, Clone, Copy, Default)]
struct Lateness {
    answers: u32,
    outdated: u32,
    last_outdated: Option<Duration>,
    /// The first answer after the last outdated one.
    up_to_date_from: Option<Duration>,
}

/// The measurements of a rehearsal. They need a client that does not wait for its writes to be
/// visible.
#[derive(Default)]
pub struct LagMeter {
    results: RefCell<BTreeMap<Word, Lateness>>,
    is_tag_usable: Cell<Option<bool>>,
    running: watch::Sender<usize>,
}

impl LagMeter {
    /// Measures after the writes of the operations: the creation of the clone, and its removal from
    /// the load balancer.
    pub async fn follow(
        &self,
        client: &Client,
        mut writes: broadcast::Receiver<AcceptedWrite>,
        balancer: Option<&LoadBalancer>,
    ) -> ! {
        let created = next_write(&mut writes, |write| write.request.segments == ["droplets"]).await;
        let Some(id) = created.response["droplet"]["id"].as_u64().map(DropletId) else {
            pending::<!>().await
        };

        let measure_action = async {
            let Some(action) = created.response["links"]["actions"][0]["id"].as_u64() else {
                return;
            };
            let is_readable = async || client.action(id, ActionId(action)).await.map(|_| true);
            self.measure(ACTIONS, created.at, is_readable).await;
        };
        let measure_detach = async {
            let Some(balancer) = balancer else { return };
            let detached = next_write(&mut writes, |write| is_detach(write, balancer)).await;
            let has_left = async || Ok(!client.load_balancer(&balancer.id).await?.has(id));
            self.measure(BALANCER, detached.at, has_left).await;
        };

        futures::join!(measure_action, measure_detach);
        pending().await
    }

    /// Tags the clone, and measures the reads that show it. Ends when the clone is no longer
    /// needed. Call [`Self::clean_up`] afterwards.
    pub async fn measure_tag(&self, client: &Client, id: DropletId) {
        let added = client.add_tag(REHEARSAL_TAG, id).await;
        let added_at = Instant::now();
        self.is_tag_usable.set(match &added {
            Ok(()) => Some(true),
            Err(error) if error.is_not_found() => Some(false),
            Err(_) => None,
        });

        if added.is_ok() {
            let has_tag = async || Ok(client.droplet(id).await?.has_tag(REHEARSAL_TAG));
            let is_listed = async || {
                let tagged = client.droplets(REHEARSAL_TAG).await?;
                Ok(tagged.iter().any(|droplet| droplet.id == id))
            };
            let is_counted = async || Ok(client.count_tagged(REHEARSAL_TAG).await? > 0);
            futures::join!(
                self.measure(BY_ID, added_at, has_tag),
                self.measure(LISTS, added_at, is_listed),
                self.measure(TAG_COUNTS, added_at, is_counted)
            );
        }
        self.finish().await;
    }

    pub async fn clean_up(client: &Client) {
        let _ = timeout(CLEAN_UP_TIMEOUT, client.delete_tag(REHEARSAL_TAG)).await;
    }

    /// Waits for the measurements that have started.
    pub async fn finish(&self) {
        let _ = self.running.subscribe().wait_for(|running| *running == 0).await;
    }

    async fn measure(
        &self,
        kind: ReadKind,
        written_at: Instant,
        is_visible: impl AsyncFn() -> Result<bool>,
    ) {
        self.running.send_modify(|running| *running += 1);
        let lateness = poll(written_at, is_visible).await;
        self.results.borrow_mut().insert(kind.id, lateness);
        self.running.send_modify(|running| *running -= 1);
    }

    pub(super) fn check(&self, durations: &Durations) -> Vec<Assumption> {
        let kinds = [BY_ID, LISTS, TAG_COUNTS, ACTIONS, BALANCER];
        let mut assumptions = Vec::from(kinds.map(|kind| self.check_read(kind)));
        assumptions.push(Assumption::new(
            "new_tags",
            "A new tag can be added to a droplet within 10s",
            self.is_tag_usable.get(),
        ));
        assumptions.push(check_new_droplet(durations));
        assumptions
    }

    fn check_read(&self, kind: ReadKind) -> Assumption {
        let Some(lateness) = self.results.borrow().get(kind.id).copied() else {
            return Assumption::new(kind.id, kind.assumption, None);
        };
        Assumption::new(kind.id, kind.assumption, lateness.is_in_time())
            .with("answers", Detail::number(Some(lateness.answers.into())))
            .with("outdated_answers", Detail::number(Some(lateness.outdated.into())))
            .with("last_outdated_seconds", seconds(lateness.last_outdated))
            .with("up_to_date_seconds", seconds(lateness.up_to_date_from))
    }
}

impl Lateness {
    fn is_in_time(&self) -> Option<bool> {
        if self.last_outdated.is_some_and(|time| time > ASSUMED_LAG) {
            Some(false)
        } else if self.up_to_date_from.is_some() {
            Some(true)
        } else {
            None
        }
    }

    fn add_up_to_date(&mut self, received: Duration) {
        self.answers += 1;
        if self.up_to_date_from.is_none() {
            self.up_to_date_from = Some(received);
        }
    }

    fn add_outdated(&mut self, sent: Duration) {
        self.answers += 1;
        self.outdated += 1;
        self.last_outdated = Some(sent);
        self.up_to_date_from = None;
    }
}

fn check_new_droplet(durations: &Durations) -> Assumption {
    let readable = durations.get(&Step::DropletReadable).copied();
    let listed = durations.get(&Step::DropletListed).copied();
    // A rehearsal polls less often as it waits, so its durations may be a tenth too long.
    let limit = ASSUMED_LAG + ASSUMED_LAG / 10;

    let cases = readable.into_iter().chain(listed).map(|time| time <= limit);
    Assumption::new(
        "new_droplets",
        "A new droplet can be read and is listed within about 60s",
        cases,
    )
    .with("readable_seconds", seconds(readable))
    .with("listed_seconds", seconds(listed))
}

fn seconds(time: Option<Duration>) -> Detail {
    Detail::number(time.map(|time| time.as_secs_f64()))
}

async fn next_write(
    writes: &mut broadcast::Receiver<AcceptedWrite>,
    is_wanted: impl Fn(&AcceptedWrite) -> bool,
) -> AcceptedWrite {
    loop {
        match writes.recv().await {
            Ok(write) if is_wanted(&write) => return write,
            Err(broadcast::error::RecvError::Closed) => return pending().await,
            _ => {}
        }
    }
}

fn is_detach(AcceptedWrite { request, .. }: &AcceptedWrite, balancer: &LoadBalancer) -> bool {
    let [kind, name, _] = &request.segments[..] else { return false };
    request.method == Method::DELETE
        && (kind == "load_balancers" || kind == "tags" && balancer.selects(name))
}

/// Repeats a read until it reliably shows a write. A 404 counts as outdated, other errors do not.
async fn poll(written_at: Instant, is_visible: impl AsyncFn() -> Result<bool>) -> Lateness {
    let mut lateness = Lateness::default();
    let mut streak = Streak::default();

    loop {
        // An outdated answer is dated by its request, so that waiting for our own rate limit does
        // not make it seem later.
        let sent = written_at.elapsed();
        if streak.is_conclusive(sent) || sent >= MAX_WAIT {
            return lateness;
        }

        let answer = match is_visible().await {
            Err(error) if error.is_not_found() => Ok(false),
            answer => answer,
        };
        match answer {
            Ok(true) => {
                lateness.add_up_to_date(written_at.elapsed());
                streak.length += 1;
            }
            Ok(false) => {
                lateness.add_outdated(sent);
                streak.end();
            }
            Err(error) if error.is_transient() => {}
            Err(_) => return lateness,
        }

        // Reads get rarer with time, which keeps the result precise to about a fifth.
        let interval = (sent / 5).clamp(MIN_INTERVAL, MAX_INTERVAL);
        sleep(interval).await;
    }
}

/// The answers in a row that were up to date.
#[derive(Default)]
struct Streak {
    length: u32,
    /// Whether an outdated answer has ever followed one that was up to date.
    has_relapsed: bool,
}

impl Streak {
    fn end(&mut self) {
        if self.length > 0 {
            self.has_relapsed = true;
        }
        self.length = 0;
    }

    fn is_conclusive(&self, waited: Duration) -> bool {
        // If only some answers are outdated, a series of good ones proves little.
        if self.has_relapsed && waited < WAIT_AFTER_RELAPSE {
            return false;
        }
        self.length >= ANSWERS_IN_A_ROW
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::cloud::{CloudError, CloudErrorKind};

    #[tokio::test(start_paused = true)]
    async fn the_last_outdated_answer_counts_even_after_newer_ones() {
        for (lag, every, is_in_time) in
            [(0, 1, true), (20, 3, true), (59, 1, true), (80, 3, false), (500, 1, false)]
        {
            let start = Instant::now();
            let answers = Cell::new(0);
            let lag = Duration::from_secs(lag);
            let read = async || {
                Ok(answers.replace(answers.get() + 1) % every != every - 1
                    || start.elapsed() >= lag)
            };
            let lateness = poll(start, read).await;
            let missed = lag.min(MAX_WAIT).abs_diff(lateness.last_outdated.unwrap_or_default());
            assert!(
                missed <= Duration::from_secs(4 * every) && lateness.answers < 50,
                "{lag:?}: {lateness:?}"
            );
            assert_eq!(lateness.is_in_time(), Some(is_in_time), "{lag:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn after_an_answer_that_went_back_a_lucky_series_does_not_end_the_measurement() {
        let start = Instant::now();
        let answers = Cell::new(0);
        let lateness =
            poll(start, async || Ok(![1, 25].contains(&answers.replace(answers.get() + 1)))).await;
        assert_eq!(lateness.outdated, 2);
    }

    #[tokio::test(start_paused = true)]
    async fn errors_are_no_result() {
        let error = CloudError {
            kind: CloudErrorKind::Temporary,
            request: String::new(),
            status: None,
            message: String::new(),
        };
        assert_eq!(poll(Instant::now(), async || Err(error.clone())).await.is_in_time(), None);
    }
}
