//! The one guard against a hasty answer. A dialog only does what it has drawn, and ignores answers
//! for a moment after something has happened that the user has to read.

use std::time::{Duration, Instant};

use crate::tui::view::Context;

const TIME_TO_READ: Duration = Duration::from_secs(1);

/// Why an answer does not count.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Ignored {
    NotShown,
    Changed,
    JustOpened,
    /// A space and a `y` also begin " you".
    JustTicked,
    NotTicked,
    Impossible,
    NoSuchButton,
}

impl Ignored {
    pub(super) fn describe(self) -> String {
        let why = match self {
            Self::NotShown => "the question was not on the screen yet",
            Self::Changed => "the plan has just changed",
            Self::JustOpened => "the question has only just opened. Confirm again",
            Self::JustTicked => "a box has only just changed. Confirm again",
            Self::NotTicked => "tick the required box first",
            Self::Impossible => "that is not possible, for the reason above",
            Self::NoSuchButton => "no button has this key",
        };
        format!("Not confirmed: {why}")
    }
}

/// `Plan` is what an answer covers.
pub struct Guard<Plan> {
    /// The plan after the last frame or key.
    plan: Option<Plan>,
    is_drawn: bool,
    /// What the user has to read, and since when.
    delay: Option<(Ignored, Instant)>,
    /// Why the last answer did not count, which the dialog shows, and when it came.
    ignored: Option<(Ignored, Instant)>,
}

impl<Plan: PartialEq> Guard<Plan> {
    pub fn new() -> Self {
        Self { plan: None, is_drawn: false, delay: None, ignored: None }
    }

    /// Ignores answers for a moment.
    pub fn delay(&mut self, why: Ignored, from: Instant) {
        self.delay = Some((why, from));
    }

    /// Lets the next plan count as soon as it is drawn, because it cannot surprise the user.
    pub fn expect_change(&mut self) {
        self.plan = None;
        self.is_drawn = false;
        self.ignored = None;
    }

    /// Takes the present plan. Returns true if that has changed unexpectedly.
    pub fn follow(&mut self, plan: Plan, context: &Context) -> bool {
        let has_changed = self.plan.as_ref().is_some_and(|known| *known != plan);
        if has_changed {
            self.expect_change();
            self.delay(Ignored::Changed, context.instant);
        }
        self.plan = Some(plan);
        has_changed
    }

    pub fn record_frame(&mut self) {
        self.is_drawn = true;
    }

    /// Returns why answers are ignored at the moment, if they are.
    pub fn running_delay(&self, context: &Context) -> Option<Ignored> {
        let (why, from) = self.delay?;
        (context.time_since(from) < TIME_TO_READ).then_some(why)
    }

    /// Returns true if an answer counts. `obstacle` is what the dialog itself has against it.
    pub fn admits(&mut self, obstacle: Option<Ignored>, context: &Context) -> bool {
        let mut why = obstacle.or(self.running_delay(context));
        if why.is_none() && !self.is_drawn {
            why = Some(Ignored::NotShown);
        }
        self.ignored = why.map(|why| (why, context.instant));
        why.is_none()
    }

    pub fn ignored(&self) -> Option<Ignored> {
        self.ignored.map(|(why, _)| why)
    }

    /// Returns true if an Enter may belong to a `y` that a box has held up. Cancelling would hide why.
    pub fn expects_enter(&self, context: &Context) -> bool {
        self.ignored.is_some_and(|(why, at)| {
            matches!(why, Ignored::NotTicked | Ignored::JustTicked)
                && context.time_since(at) < TIME_TO_READ
        })
    }
}
