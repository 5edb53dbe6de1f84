//! Measures how late each kind of read shows a write. An answer can be older than the one before
//! it, so a read is repeated until it has been up to date several times in a row.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use reqwest::Method;
use tokio::sync::{broadcast, watch};
use tokio::time::{Instant, sleep, timeout};

use super::{Assumption, Detail, Word};
use crate::control::doctor::rehearse::{Durations, Step};
use crate::io::cloud::digitalocean::{AcceptedWrite, Client};
use crate::io::cloud::{ActionId, DynCloud, Result};
use crate::model::cluster::{DropletId, LoadBalancer, REHEARSAL_TAG};

const ASSUMED_LAG: Duration = Duration::from_secs(60);
const MAX_WAIT: Duration = Duration::from_secs(120);
const ANSWERS_IN_A_ROW: u32 = 10;
/// Short enough for a command that was interrupted.
const CLEAN_UP_TIMEOUT: Duration = Duration::from_secs(3);

const BY_ID: (Word, Word) = ("late_by_id", "A droplet read by ID shows a new tag within 60s");
const LISTS: (Word, Word) = ("late_lists", "A list by tag shows a newly tagged droplet within 60s");
const TAG_COUNTS: (Word, Word) =
    ("late_tag_counts", "A tag counts a newly tagged droplet within 60s");
const ACTIONS: (Word, Word) = ("late_actions", "A new action can be read within 60s");
const BALANCER: (Word, Word) =
    ("late_load_balancer", "A load balancer shows within 60s that a droplet has left");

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
    ) -> Infallible {
        let created = next_write(&mut writes, |write| write.request.segments == ["droplets"]).await;
        let Some(id) = created.response["droplet"]["id"].as_u64().map(DropletId) else {
            return pending().await;
        };
        let action = async {
            if let Some(action) =
                created.response["links"]["actions"][0]["id"].as_u64().map(ActionId)
            {
                self.measure(ACTIONS, created.at, async || {
                    client.action(id, action).await.map(|_| true)
                })
                .await;
            }
        };
        let detach = async {
            if let Some(balancer) = balancer {
                let at = next_write(&mut writes, |write| is_detach(write, balancer)).await.at;
                self.measure(BALANCER, at, async || {
                    Ok(!client.load_balancer(&balancer.id).await?.has(id))
                })
                .await;
            }
        };
        futures::join!(action, detach);
        pending().await
    }

    /// Tags the clone, and measures the reads that show it. Ends when the clone is no longer
    /// needed. Call [`Self::clean_up`] afterwards.
    pub async fn measure_tag(&self, client: &Client, id: DropletId) {
        let added = client.add_tag(REHEARSAL_TAG, id).await;
        let at = Instant::now();
        self.is_tag_usable.set(
            added
                .as_ref()
                .map_or_else(|error| error.is_not_found().then_some(false), |()| Some(true)),
        );
        if added.is_ok() {
            futures::join!(
                self.measure(BY_ID, at, async || Ok(client
                    .droplet(id)
                    .await?
                    .has_tag(REHEARSAL_TAG))),
                self.measure(LISTS, at, async || Ok(client
                    .droplets(REHEARSAL_TAG)
                    .await?
                    .iter()
                    .any(|it| it.id == id))),
                self.measure(TAG_COUNTS, at, async || Ok(client
                    .count_tagged(REHEARSAL_TAG)
                    .await?
                    > 0)),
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
        (id, _): (Word, Word),
        written_at: Instant,
        is_visible: impl AsyncFn() -> Result<bool>,
    ) {
        self.running.send_modify(|running| *running += 1);
        let lateness = poll(written_at, is_visible).await;
        self.results.borrow_mut().insert(id, lateness);
        self.running.send_modify(|running| *running -= 1);
    }

    pub(super) fn check(&self, durations: &Durations) -> Vec<Assumption> {
        let check = |(id, text)| match self.results.borrow().get(id) {
            Some(lateness) => Assumption::new(id, text, lateness.is_in_time())
                .with("answers", Detail::number(Some(lateness.answers.into())))
                .with("outdated_answers", Detail::number(Some(lateness.outdated.into())))
                .with("last_outdated_seconds", seconds(lateness.last_outdated))
                .with("up_to_date_seconds", seconds(lateness.up_to_date_from)),
            None => Assumption::new(id, text, None),
        };
        let [readable, listed] =
            [Step::DropletReadable, Step::DropletListed].map(|step| durations.get(&step).copied());
        let in_time =
            readable.into_iter().chain(listed).map(|time| time <= ASSUMED_LAG + ASSUMED_LAG / 10);
        let mut all = Vec::from([BY_ID, LISTS, TAG_COUNTS, ACTIONS, BALANCER].map(check));
        all.extend([
            Assumption::new(
                "new_tags",
                "A new tag can be added to a droplet within 10s",
                self.is_tag_usable.get(),
            ),
            Assumption::new(
                "new_droplets",
                "A new droplet can be read and is listed within about 60s",
                in_time,
            )
            .with("readable_seconds", seconds(readable))
            .with("listed_seconds", seconds(listed)),
        ]);
        all
    }
}

impl Lateness {
    fn is_in_time(&self) -> Option<bool> {
        let is_late = self.last_outdated.is_some_and(|time| time > ASSUMED_LAG);
        (is_late || self.up_to_date_from.is_some()).then_some(!is_late)
    }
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

/// A 404 counts as an outdated answer. Other errors say nothing.
async fn poll(written_at: Instant, is_visible: impl AsyncFn() -> Result<bool>) -> Lateness {
    let (mut lateness, mut in_a_row) = (Lateness::default(), 0);
    // If only some answers are late, a series of others proves little.
    let mut min_wait = Duration::ZERO;
    while (in_a_row < ANSWERS_IN_A_ROW || written_at.elapsed() < min_wait)
        && written_at.elapsed() < MAX_WAIT
    {
        // Waiting for our own rate limit must not make an answer seem later.
        let sent = written_at.elapsed();
        match is_visible()
            .await
            .or_else(|error| if error.is_not_found() { Ok(false) } else { Err(error) })
        {
            Ok(true) => {
                lateness.up_to_date_from.get_or_insert(written_at.elapsed());
                (lateness.answers, in_a_row) = (lateness.answers + 1, in_a_row + 1);
            }
            Ok(false) => {
                if in_a_row > 0 {
                    min_wait = ASSUMED_LAG + ASSUMED_LAG / 4;
                }
                let (answers, outdated) = (lateness.answers + 1, lateness.outdated + 1);
                (lateness, in_a_row) = (
                    Lateness {
                        answers,
                        outdated,
                        last_outdated: Some(sent),
                        up_to_date_from: None,
                    },
                    0,
                );
            }
            Err(error) if error.is_transient() => {}
            Err(_) => break,
        }
        sleep((sent / 5).clamp(Duration::from_millis(250), Duration::from_secs(4))).await;
    }
    lateness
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
            let (start, answers, lag) = (Instant::now(), Cell::new(0), Duration::from_secs(lag));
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
        let (start, answers) = (Instant::now(), Cell::new(0));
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
