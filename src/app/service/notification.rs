//! The content of a notification, and its JSON form for webhooks.

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::config::AlertEvent;
use crate::util::text::clean;

/// A message to a user.
#[derive(Debug, Clone, PartialEq)]
pub struct Notification {
    /// An ID for detecting duplicates. A notification is sent again if the response was lost.
    pub id: String,
    /// The time, by the server's clock.
    pub at: Timestamp,
    pub cluster: String,
    pub event: AlertEvent,
    /// The event that is over, if this is [`AlertEvent::Recovered`].
    pub resolved: Option<AlertEvent>,
    /// What happened and what to do.
    pub text: String,
    /// The start of the text of a [`AlertEvent::Recovered`], which says what is true now.
    pub present: String,
    /// When the first problem was noticed, if this notification reports the end of the last one.
    pub ends_incident: Option<Timestamp>,
    /// Whether the event also means that the cluster cannot be scaled.
    pub prevents_scaling: bool,
}

impl Notification {
    pub fn new(
        cluster: &str,
        event: AlertEvent,
        resolved: Option<AlertEvent>,
        text: &str,
        at: Timestamp,
    ) -> Self {
        let id = format!(
            "{cluster}-{}-{}-{}",
            event.key(),
            resolved.unwrap_or(event).key(),
            at.as_second()
        );
        Self {
            id,
            at,
            cluster: cluster.to_owned(),
            event,
            resolved,
            text: clean(text).into_owned(),
            present: String::new(),
            ends_incident: None,
            prevents_scaling: resolved.unwrap_or(event) == AlertEvent::TokenRefused,
        }
    }

    pub fn of_end(
        cluster: &str,
        event: AlertEvent,
        present: String,
        past: &str,
        at: Timestamp,
    ) -> Self {
        let mut end =
            Self { present, ..Self::new(cluster, AlertEvent::Recovered, Some(event), "", at) };
        end.set_past(past);
        end
    }

    /// Sets what a [`AlertEvent::Recovered`] says about the trouble that has ended.
    pub fn set_past(&mut self, past: &str) {
        self.text = clean(&format!("{}. {past}", self.present)).into_owned();
    }

    /// Returns the body for a webhook.
    pub fn to_json(&self) -> Value {
        json!({
            "id": self.id,
            "time": format!("{:.0}", self.at),
            "cluster": self.cluster,
            "event": self.event.key(),
            "resolved": self.resolved.map(AlertEvent::key),
            "message": self.text,
        })
    }
}
