//! The state machine of one alert. It has no clock and is the same for all events: [`Terms`] hold
//! the delays, and a [`Reading`] says what the cluster shows.

use std::time::Duration;

use jiff::Timestamp;

use crate::model::cluster::elapsed;

/// An event is over once it has been gone for this long.
pub(super) const CALM: Duration = Duration::from_secs(300);

/// An event that returns within this time of its end is a relapse.
pub(super) const RELAPSE: Duration = Duration::from_secs(3600);

#[derive(Debug, Clone, Copy)]
pub(super) struct Terms {
    /// How long the event must go on before its alarm, the first time and in a relapse.
    pub delay: Duration,
    pub relapse_delay: Duration,
    /// How long a relapse must be gone to be over.
    pub relapse_calm: Duration,
    /// The shortest time between an alarm and that of a relapse, unless the relapse brings news.
    pub interval: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reading {
    GoesOn {
        /// Whether the event is known to have lasted, so that it needs no delay.
        has_lasted: bool,
        /// Set if there is news or a reminder, which is sent once the last alarm is this old.
        news_after: Option<Duration>,
    },
    /// The event is not visible, but probably continues. An open alert stays open, and none starts.
    Lingers,
    /// Nothing can be measured, so this time counts neither for nor against the end.
    Unknown,
    /// The event is not found, but the newest data is too doubtful to report its end now.
    Blip,
    Gone,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Message {
    Alarm,
    /// A further alarm of an alert that is firing.
    News,
    End,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum State {
    /// The event does not go on, and receivers wait for nothing.
    #[default]
    Inactive,
    /// The event goes on, but its alarm is not due yet.
    Pending { since: Timestamp },
    /// Receivers have the alarm, and wait for its end.
    Firing { is_relapse: bool },
}

#[derive(Debug, Default)]
pub(super) struct Machine {
    state: State,
    /// For how long the event has been known to be gone.
    calm: Duration,
    read_at: Timestamp,
    sent_at: Timestamp,
    ended_at: Option<Timestamp>,
}

impl Machine {
    pub fn step(&mut self, reading: Reading, terms: Terms, now: Timestamp) -> Option<Message> {
        self.calm = match reading {
            Reading::GoesOn { .. } | Reading::Lingers => Duration::ZERO,
            Reading::Unknown => self.calm,
            Reading::Blip | Reading::Gone => self.calm + elapsed(self.read_at, now),
        };
        self.read_at = now;

        if let Reading::GoesOn { has_lasted, news_after } = reading {
            let has_news = news_after.is_some_and(|wait| elapsed(self.sent_at, now) >= wait);
            let message = self.raise(has_lasted, has_news, terms)?;
            self.sent_at = now;
            return Some(message);
        }

        match self.state {
            State::Pending { .. } if self.calm >= CALM => self.state = State::Inactive,
            State::Firing { is_relapse } if reading == Reading::Gone => {
                let needed_calm = if is_relapse { terms.relapse_calm } else { CALM };
                if self.calm >= needed_calm {
                    self.state = State::Inactive;
                    self.ended_at = Some(now);
                    return Some(Message::End);
                }
            }
            State::Inactive | State::Pending { .. } | State::Firing { .. } => {}
        }
        None
    }

    /// Returns the message that is due for an ongoing event, if any, and updates the state.
    fn raise(&mut self, has_lasted: bool, has_news: bool, terms: Terms) -> Option<Message> {
        let now = self.read_at;
        let since = match self.state {
            State::Inactive => now,
            State::Pending { since } => since,
            State::Firing { .. } => return has_news.then_some(Message::News),
        };

        let is_relapse = self.has_just_ended();
        let delay = if is_relapse { terms.relapse_delay } else { terms.delay };
        let is_too_young = !has_lasted && elapsed(since, now) < delay;
        let is_too_frequent =
            is_relapse && !has_news && elapsed(self.sent_at, now) < terms.interval;
        if is_too_young || is_too_frequent {
            self.state = State::Pending { since };
            return None;
        }
        self.state = State::Firing { is_relapse };
        Some(Message::Alarm)
    }

    pub fn ended_at(&self) -> Option<Timestamp> {
        self.ended_at
    }

    pub fn has_just_ended(&self) -> bool {
        self.ended_at.is_some_and(|at| elapsed(at, self.read_at) < RELAPSE)
    }

    pub fn is_inactive(&self) -> bool {
        self.state == State::Inactive
    }

    pub fn is_firing(&self) -> bool {
        matches!(self.state, State::Firing { .. })
    }

    /// Returns true if the event went on, or lingered, at the last reading.
    pub fn was_seen(&self) -> bool {
        !self.is_inactive() && self.calm.is_zero()
    }
}
