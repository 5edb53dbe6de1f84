//! The time for what the interface measures itself, such as how long a question has been on the screen.
//! The server's clock can jump, so it does not suit that.

use std::time::Instant;

#[derive(Clone, Copy)]
pub enum Stopwatch {
    Running,
    /// A test sets the time, so that a stall of its machine changes nothing.
    StoppedAt(Instant),
}

impl Stopwatch {
    #[expect(clippy::disallowed_methods, reason = "views get the time from here")]
    pub fn now(self) -> Instant {
        match self {
            // Unlike the standard clock, this one also follows virtual time.
            Self::Running => tokio::time::Instant::now().into_std(),
            Self::StoppedAt(at) => at,
        }
    }
}
