//! The last steps of a run, and its first fault.

use dropscale::cloud::Clock;
use jiff::Timestamp;

use super::super::{EPOCH, Tally};
use super::Checker;

/// How many steps are kept for the report.
const KEPT: usize = 80;

impl Checker {
    pub fn broken(&self) -> Option<&str> {
        self.broken.as_deref()
    }

    pub fn steps(&self) -> Vec<String> {
        self.steps.iter().cloned().collect()
    }

    pub fn tally(&self) -> Tally {
        self.tally
    }

    /// Adds a step to the report.
    pub fn note(&mut self, clock: &impl Clock, what: &str) {
        self.step(clock.now(), what);
    }

    pub(super) fn step(&mut self, at: Timestamp, what: &str) {
        let since = at.as_millisecond() - EPOCH * 1000;
        let line = format!("{:>6}.{:03}  {what}", since / 1000, since % 1000);
        for byte in line.bytes() {
            self.tally.fingerprint =
                (self.tally.fingerprint ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
        if self.verbose {
            println!("{line}");
        }
        self.steps.push_back(line);
        if self.steps.len() > KEPT {
            self.steps.pop_front();
        }
    }

    pub(super) fn fault(&mut self, at: Timestamp, what: &str) {
        self.step(at, &format!("BROKEN: {what}"));
        self.broken.get_or_insert_with(|| what.to_owned());
    }
}
