//! Sends notifications. Each receiver has a queue and a task of its own, so that a slow one delays
//! nothing else.

use std::time::Duration;

use serde_json::Value;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::alerts::Notification;
use super::send::{SendError, send};
use crate::config::{Receiver, Subscription};

/// Notifications that wait for their first attempt. Further ones are dropped.
const MAX_WAITING: usize = 100;

/// The time between two heartbeats.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(60);

/// The delay before the first retry. It doubles with each further one.
const MIN_DELAY: Duration = Duration::from_secs(1);
const MAX_DELAY: Duration = Duration::from_secs(300);

/// A notification that is older than this is not sent again.
const MAX_AGE: Duration = Duration::from_secs(86_400);

/// Sends notifications to the configured receivers.
pub struct Notifier {
    receivers: Vec<(Subscription, mpsc::Sender<(Instant, Notification)>)>,
    last_heartbeat: Option<Instant>,
    /// The heartbeats that are being sent, or whose receiver has asked for a pause.
    heartbeats: Vec<(Receiver, JoinHandle<()>)>,
}

impl Notifier {
    /// Starts a task for each receiver on the current runtime. They end with this value.
    pub fn start(config: &[Subscription]) -> Self {
        let mut notifier =
            Self { receivers: Vec::new(), last_heartbeat: None, heartbeats: Vec::new() };
        notifier.configure(config);
        notifier
    }

    /// Applies a new configuration. Receivers that stay keep what is waiting for them.
    pub fn configure(&mut self, config: &[Subscription]) {
        let mut old = std::mem::take(&mut self.receivers);
        let keep_or_start = |notify: &Subscription| {
            if let Some(index) = old.iter().position(|(known, _)| known.receiver == notify.receiver)
            {
                return (notify.clone(), old.swap_remove(index).1);
            }
            let (sender, queue) = mpsc::channel(MAX_WAITING);
            let receiver = notify.receiver.clone();
            let name = receiver.to_string();
            tokio::spawn(deliver(name, queue, async move |notification: &_| {
                send(&receiver, &Notification::to_json(notification)).await
            }));
            (notify.clone(), sender)
        };
        self.receivers = config.iter().map(keep_or_start).collect();
    }

    /// Sends a heartbeat each minute, so that an outside service notices when this one dies. Call
    /// it more often.
    pub fn send_heartbeat(&mut self) {
        if self.last_heartbeat.is_some_and(|at| at.elapsed() < HEARTBEAT_INTERVAL) {
            return;
        }
        self.last_heartbeat = Some(Instant::now());
        self.heartbeats.retain(|(_, task)| !task.is_finished());
        for (Subscription { receiver, .. }, _) in &self.receivers {
            if matches!(receiver, Receiver::Heartbeat(_))
                && self.heartbeats.iter().all(|(busy, _)| busy != receiver)
            {
                self.heartbeats.push((receiver.clone(), tokio::spawn(beat(receiver.clone()))));
            }
        }
    }

    /// Queues a notification for everyone who wants it.
    pub fn send(&self, notification: &Notification) {
        for (notify, queue) in
            self.receivers.iter().filter(|(notify, _)| notify.events.contains(&notification.event))
        {
            if queue.try_send((Instant::now(), notification.clone())).is_err() {
                let cluster = notification.cluster.as_str();
                tracing::error!(
                    cluster,
                    "Dropped a notification: {} does not accept any",
                    notify.receiver
                );
            }
        }
    }
}

async fn beat(receiver: Receiver) {
    let Err(error) = send(&receiver, &Value::Null).await else { return };
    tracing::info!("Cannot send the {receiver} ({error})");
    if let SendError::Busy { pause, .. } = error {
        sleep(pause).await;
    }
}

/// Sends each notification until the receiver accepts it, or rejects it for good. One that fails is
/// sent again together with the next ones, in their order, so that it does not hold them up. Only a
/// receiver that asks for a pause holds them all up.
async fn deliver(
    receiver: String,
    mut queue: mpsc::Receiver<(Instant, Notification)>,
    send: impl AsyncFn(&Notification) -> Result<(), SendError>,
) {
    let (mut waiting, mut delay) = (Vec::new(), MIN_DELAY);
    loop {
        let retries = waiting.len();
        let new = queue.recv_many(&mut waiting, MAX_WAITING);
        if retries == 0 {
            new.await;
        } else {
            // A timeout means that only the retries are due.
            let _ = timeout(delay, new).await;
        }
        if waiting.is_empty() {
            return;
        }
        delay = if waiting.len() > retries { MIN_DELAY } else { (delay * 2).min(MAX_DELAY) };
        let mut due = std::mem::take(&mut waiting).into_iter().enumerate();
        while let Some((index, (created_at, notification))) = due.next() {
            let Err(error) = send(&notification).await else { continue };
            let cluster = notification.cluster.as_str();
            if matches!(error, SendError::Rejected(_))
                || created_at.elapsed() > MAX_AGE
                || queue.is_closed()
            {
                tracing::error!(cluster, "Dropped a notification: {receiver} failed ({error})");
                continue;
            }
            if index >= retries {
                tracing::warn!(cluster, "Cannot notify {receiver} ({error}). Retrying for a day");
            }
            waiting.push((created_at, notification));
            if let SendError::Busy { pause, .. } = error {
                waiting.extend(due.map(|(_, later)| later));
                sleep(pause).await;
                break;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use jiff::Timestamp;
    use reqwest::StatusCode;

    use super::super::send::http_error;
    use super::*;
    use crate::config::AlertEvent;

    fn notification(id: &str) -> Notification {
        let (at, cluster, text) = (Timestamp::UNIX_EPOCH, "web".to_owned(), String::new());
        Notification {
            id: id.to_owned(),
            at,
            cluster,
            event: AlertEvent::CannotScale,
            resolved: None,
            text,
            ends_incident: None,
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
        let (started_at, sent) = (Instant::now(), Mutex::new(Vec::new()));
        let at = |second| started_at + Duration::from_secs(second);
        let deliver =
            deliver("the receiver".to_owned(), queue, async |notification: &Notification| {
                let now = started_at.elapsed().as_secs();
                sent.lock().unwrap().push((now, notification.id.clone()));
                result(now, &notification.id)
            });
        let create = async {
            for (second, id) in notifications {
                tokio::time::sleep_until(at(*second)).await;
                sender.send((Instant::now(), notification(id))).await.unwrap();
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
            if id == "bad" { Err(http_error(StatusCode::BAD_GATEWAY, None)) } else { Ok(()) }
        };
        let attempts = attempts(&[(0, "bad"), (1000, "good")], 2000, result).await;
        assert!(attempts.contains(&attempt(1000, "good")), "{attempts:?}");
        assert!(attempts.iter().any(|(second, id)| id == "bad" && *second > 1000), "{attempts:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn notifications_arrive_in_their_order_after_an_outage() {
        let result = |now, _: &str| {
            if now < 100 { Err(http_error(StatusCode::BAD_GATEWAY, None)) } else { Ok(()) }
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
        let busy = || http_error(StatusCode::TOO_MANY_REQUESTS, Some(Duration::from_secs(90)));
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
            attempts(&[(0, "only")], 200_000, |_, _| Err(http_error(status, None))).await.pop()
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
}
