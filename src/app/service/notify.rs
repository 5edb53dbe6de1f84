//! Sends notifications. Each receiver has a queue and a task of its own, so that a slow one delays
//! nothing else.

use std::time::Duration;

use serde_json::Value;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::notification::Notification;
use super::send::{SendError, send};
use crate::config::{AlertEvent, Notify, Receiver};

/// How many notifications can wait for their first attempt. Further ones are dropped.
const MAX_WAITING: usize = 100;

/// The time between heartbeats. By default, Uptime Kuma alerts after a gap of 61 seconds.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(45);

/// The delay before the first retry. It doubles with each further one.
const MIN_DELAY: Duration = Duration::from_secs(1);
const MAX_DELAY: Duration = Duration::from_secs(300);

/// A notification that is older than this is not sent again.
const MAX_AGE: Duration = Duration::from_hours(24);

/// Sends notifications to the configured receivers.
pub struct Notifier {
    subscribers: Vec<Subscriber>,
    last_heartbeat: Option<Instant>,
    /// The heartbeats that are being sent, or whose receiver has asked for a pause.
    heartbeats: Vec<PendingHeartbeat>,
}

struct Subscriber {
    notify: Notify,
    queue: mpsc::Sender<Queued>,
}

struct PendingHeartbeat {
    receiver: Receiver,
    task: JoinHandle<()>,
}

struct Queued {
    notification: Notification,
    /// The receiver as messages name it. A reload can change its place in the configuration.
    receiver: String,
    created_at: Instant,
}

impl Queued {
    fn new(notification: Notification, receiver: String) -> Self {
        Self { notification, receiver, created_at: Instant::now() }
    }
}

impl Notifier {
    /// Starts a task for each receiver on the current runtime. They end when this is dropped.
    pub fn start(config: &[Notify]) -> Self {
        let mut notifier =
            Self { subscribers: Vec::new(), last_heartbeat: None, heartbeats: Vec::new() };
        notifier.configure(config);
        notifier
    }

    /// Applies a new configuration. Receivers that stay keep what is waiting for them.
    pub fn configure(&mut self, config: &[Notify]) {
        let mut previous = std::mem::take(&mut self.subscribers);
        for notify in config {
            let receiver = &notify.receiver;
            let index = previous.iter().position(|known| known.notify.receiver == *receiver);
            let queue = match index {
                Some(index) => previous.swap_remove(index).queue,
                None => start_delivery(receiver.clone()),
            };
            self.subscribers.push(Subscriber { notify: notify.clone(), queue });
        }
    }

    /// Sends a heartbeat if one is due, so that an outside service notices when this one dies. Call it
    /// every few seconds.
    pub fn send_heartbeat(&mut self) {
        if self.last_heartbeat.is_some_and(|at| at.elapsed() < HEARTBEAT_INTERVAL) {
            return;
        }
        self.last_heartbeat = Some(Instant::now());

        self.heartbeats.retain(|pending| !pending.task.is_finished());
        for subscriber in &self.subscribers {
            let receiver = &subscriber.notify.receiver;
            let is_busy = self.heartbeats.iter().any(|pending| pending.receiver == *receiver);
            if matches!(receiver, Receiver::Heartbeat(_)) && !is_busy {
                let task = tokio::spawn(beat(subscriber.notify.clone()));
                self.heartbeats.push(PendingHeartbeat { receiver: receiver.clone(), task });
            }
        }
    }

    /// Queues a notification for everyone who wants it.
    pub fn send(&self, notification: &Notification) {
        for Subscriber { notify, queue } in &self.subscribers {
            let notification = self.adapt(notification, &notify.receiver);
            if !notify.events.contains(&notification.event) {
                continue;
            }
            if queue.try_send(Queued::new(notification.clone(), notify.to_string())).is_err() {
                let cluster = notification.cluster.as_str();
                tracing::error!(cluster, "Dropped a notification: {notify} does not accept any");
            }
        }
    }

    /// Renames a refused token or a failed load balancer to `cannot_scale`, which they imply, for a
    /// receiver that only subscribes to that event. The same goes for their `recovered`.
    fn adapt(&self, notification: &Notification, receiver: &Receiver) -> Notification {
        let mut adapted = notification.clone();
        let problem = adapted.resolved.as_mut().unwrap_or(&mut adapted.event);
        if notification.prevents_scaling
            && !self.is_subscribed(receiver, *problem)
            && self.is_subscribed(receiver, AlertEvent::CannotScale)
        {
            *problem = AlertEvent::CannotScale;
        }
        adapted
    }

    /// Returns true if any of the entries that name this receiver includes the event.
    fn is_subscribed(&self, receiver: &Receiver, event: AlertEvent) -> bool {
        let mut entries = self.subscribers.iter().map(|subscriber| &subscriber.notify);
        entries.any(|it| it.receiver == *receiver && it.events.contains(&event))
    }
}

fn start_delivery(receiver: Receiver) -> mpsc::Sender<Queued> {
    let (sender, queue) = mpsc::channel(MAX_WAITING);
    tokio::spawn(deliver(queue, async move |notification: &Notification| {
        send(&receiver, &notification.to_json()).await
    }));
    sender
}

async fn beat(notify: Notify) {
    let Err(error) = send(&notify.receiver, &Value::Null).await else { return };
    tracing::info!("Cannot send the {notify} ({error})");
    if let SendError::Busy { pause, .. } = error {
        sleep(pause).await;
    }
}

/// Sends each notification until the receiver accepts it, or rejects it for good. One that fails is
/// sent again together with the next ones, in their order, so that it does not hold them up. Only a
/// receiver that asks for a pause holds them all up.
async fn deliver(
    mut queue: mpsc::Receiver<Queued>,
    send: impl AsyncFn(&Notification) -> Result<(), SendError>,
) {
    let mut waiting = Vec::new();
    let mut delay = MIN_DELAY;
    loop {
        // What is still waiting has failed before. New notifications are appended to it.
        let retries = waiting.len();
        let receive = queue.recv_many(&mut waiting, MAX_WAITING);
        if retries == 0 {
            receive.await;
        } else {
            // A timeout means that only the retries are due.
            let _ = timeout(delay, receive).await;
        }
        if waiting.is_empty() {
            // The queue was closed.
            return;
        }

        let has_new = waiting.len() > retries;
        delay = if has_new { MIN_DELAY } else { (delay * 2).min(MAX_DELAY) };
        waiting = try_each(waiting, retries, &queue, &send).await;
    }
}

/// Sends each notification once, and returns those to retry. The first `retries` entries of
/// `due` are left from the last round, and get no warning.
async fn try_each(
    due: Vec<Queued>,
    retries: usize,
    queue: &mpsc::Receiver<Queued>,
    send: &impl AsyncFn(&Notification) -> Result<(), SendError>,
) -> Vec<Queued> {
    let mut unsent = Vec::new();
    let mut remaining = due.into_iter();
    for (index, queued) in remaining.by_ref().enumerate() {
        let Err(error) = send(&queued.notification).await else { continue };

        let cluster = queued.notification.cluster.as_str();
        let receiver = &queued.receiver;
        let is_rejected = matches!(error, SendError::Rejected(_));
        if is_rejected || queued.created_at.elapsed() > MAX_AGE || queue.is_closed() {
            tracing::error!(cluster, "Dropped a notification: {receiver} failed ({error})");
            continue;
        }
        let is_first_attempt = index >= retries;
        if is_first_attempt {
            tracing::warn!(cluster, "Cannot notify {receiver} ({error}). Retrying for a day");
        }

        unsent.push(queued);
        if let SendError::Busy { pause, .. } = error {
            sleep(pause).await;
            break;
        }
    }

    // After a pause, the rest has not been tried.
    unsent.extend(remaining);
    unsent
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use jiff::Timestamp;
    use reqwest::StatusCode;

    use super::super::send::http_error;
    use super::*;

    fn notification(id: &str) -> Notification {
        let at = Timestamp::UNIX_EPOCH;
        let cluster = "web".to_owned();
        let text = String::new();
        Notification {
            id: id.to_owned(),
            at,
            cluster,
            event: AlertEvent::CannotScale,
            resolved: None,
            text,
            present: String::new(),
            ends_incident: None,
            prevents_scaling: false,
        }
    }

    /// Delivers notifications until the time is over. Returns the ids of all attempts, and when
    /// they were made.
    async fn attempts(
        notifications: &[(u64, &str)],
        seconds: u64,
        result: impl Fn(u64, &str) -> Result<(), SendError>,
    ) -> Vec<(u64, String)> {
        let (sender, queue) = mpsc::channel(MAX_WAITING);
        let started_at = Instant::now();
        let sent = Mutex::new(Vec::new());
        let at = |second| started_at + Duration::from_secs(second);
        let deliver = deliver(queue, async |notification: &Notification| {
            let now = started_at.elapsed().as_secs();
            sent.lock().unwrap().push((now, notification.id.clone()));
            result(now, &notification.id)
        });
        let create = async {
            for (second, id) in notifications {
                tokio::time::sleep_until(at(*second)).await;
                sender.send(Queued::new(notification(id), String::new())).await.unwrap();
            }
            tokio::time::sleep_until(at(seconds)).await;
        };
        tokio::select! {
            () = deliver => {}
            () = create => {}
        }
        sent.into_inner().unwrap()
    }

    fn attempt(second: u64, id: &str) -> (u64, String) {
        (second, id.to_owned())
    }

    #[tokio::test(start_paused = true)]
    async fn a_notification_that_fails_does_not_hold_up_the_next_one() {
        let result = |_, id: &str| {
            if id == "bad" { Err(http_error(StatusCode::BAD_GATEWAY, None, None)) } else { Ok(()) }
        };
        let attempts = attempts(&[(0, "bad"), (1000, "good")], 2000, result).await;
        assert!(attempts.contains(&attempt(1000, "good")), "{attempts:?}");
        assert!(attempts.iter().any(|(second, id)| id == "bad" && *second > 1000), "{attempts:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn notifications_arrive_in_their_order_after_an_outage() {
        let result = |now, _: &str| {
            if now < 100 { Err(http_error(StatusCode::BAD_GATEWAY, None, None)) } else { Ok(()) }
        };
        let mut attempts =
            attempts(&[(0, "first"), (10, "second"), (20, "third")], 1000, result).await;
        attempts.retain(|(second, _)| *second >= 100);
        assert_eq!(
            attempts.iter().map(|(_, id)| id.as_str()).collect::<Vec<_>>(),
            ["first", "second", "third"]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_receiver_that_asks_for_a_pause_gets_nothing_until_its_end() {
        let busy =
            || http_error(StatusCode::TOO_MANY_REQUESTS, None, Some(Duration::from_secs(90)));
        let result = |now, _: &str| if now < 90 { Err(busy()) } else { Ok(()) };
        let attempts = attempts(&[(0, "first"), (0, "second"), (30, "third")], 1000, result).await;
        assert_eq!(
            attempts,
            [
                attempt(0, "first"),
                attempt(90, "first"),
                attempt(90, "second"),
                attempt(90, "third")
            ]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_notification_is_retried_for_a_day_unless_it_is_rejected() {
        let last = async |status| {
            attempts(&[(0, "only")], 200_000, |_, _| Err(http_error(status, None, None)))
                .await
                .pop()
        };
        for status in [
            StatusCode::INTERNAL_SERVER_ERROR,
            StatusCode::REQUEST_TIMEOUT,
            StatusCode::TOO_MANY_REQUESTS,
        ] {
            let (second, _) = last(status).await.unwrap();
            assert!(
                (86_400..86_400 + MAX_DELAY.as_secs() + 1).contains(&second),
                "{status}: {second}"
            );
        }
        assert_eq!(last(StatusCode::BAD_REQUEST).await, Some(attempt(0, "only")));
    }

    #[tokio::test(start_paused = true)]
    async fn heartbeats_are_less_than_a_minute_apart_even_if_the_checks_are_slow() {
        for (check_s, gap_s) in [(1, 45), (7, 49), (14, 56)] {
            let mut notifier = Notifier::start(&[]);
            notifier.send_heartbeat();
            let first = notifier.last_heartbeat.unwrap();
            while notifier.last_heartbeat == Some(first) {
                tokio::time::advance(Duration::from_secs(check_s)).await;
                notifier.send_heartbeat();
            }
            assert_eq!(first.elapsed().as_secs(), gap_s);
        }
    }
}
