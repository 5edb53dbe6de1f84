//! Asks the terminal for its background. Not every terminal answers that, but nearly all of them
//! name their features. So that question follows, and its answer shows that no other one will come.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Asks for the background, and then for the features.
pub const SEQUENCE: &[u8] = b"\x1b]11;?\x07\x1b[c";

/// How long after the question an answer is expected. Only a script gives none at all.
const ANSWER_TIME: Duration = Duration::from_secs(2);

/// After a stalled connection, the answer follows this long after the key that ends the program.
const ROUND_TRIP: Duration = Duration::from_millis(200);

/// Whether an answer is on its way.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expectation {
    None,
    Soon,
    /// The terminal is slow, or never answers.
    Overdue,
}

/// The question that has not been answered yet, if there is one.
#[derive(Default)]
pub struct OpenQuestion {
    asked_at: Mutex<Option<Instant>>,
    closed: Condvar,
}

impl OpenQuestion {
    fn asked_at(&self) -> MutexGuard<'_, Option<Instant>> {
        self.asked_at.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn open(&self) {
        *self.asked_at() = Some(Instant::now());
    }

    pub fn close(&self) {
        *self.asked_at() = None;
        self.closed.notify_all();
    }

    pub fn expectation(&self) -> Expectation {
        match *self.asked_at() {
            None => Expectation::None,
            Some(at) if at.elapsed() < ANSWER_TIME => Expectation::Soon,
            Some(_) => Expectation::Overdue,
        }
    }

    /// Waits until the answer has been read, which the shell would otherwise take for typed text.
    pub fn wait_for_answer(&self) {
        let asked_at = self.asked_at();
        let Some(at) = *asked_at else { return };

        let timeout = ANSWER_TIME.saturating_sub(at.elapsed()).max(ROUND_TRIP);
        let waited = self.closed.wait_timeout_while(asked_at, timeout, |at| at.is_some());
        let (mut asked_at, _) = waited.unwrap_or_else(PoisonError::into_inner);
        *asked_at = None;
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn a_question_is_open_until_its_answer_or_the_end_of_the_wait() {
        let question = OpenQuestion::default();
        question.open();
        assert_ne!(question.expectation(), Expectation::None);
        thread::scope(|scope| {
            scope.spawn(|| question.close());
            question.wait_for_answer();
        });
        assert_eq!(question.expectation(), Expectation::None);

        *question.asked_at() = Instant::now().checked_sub(ANSWER_TIME);
        assert_eq!(question.expectation(), Expectation::Overdue);
        question.wait_for_answer();
        assert_eq!(question.expectation(), Expectation::None);
    }
}
