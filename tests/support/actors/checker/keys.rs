//! A key only removes droplets that its dialog has named, and none whose removal was taken back.

use std::collections::BTreeMap;

use dropscale::cloud::Clock;
use dropscale::cluster::{Nonce, OperationTag};
use dropscale::simulator::Call;

use super::Checker;
use super::reboots::acts_on;
use super::seen::{Seen, is_finishing_tag};

impl Checker {
    /// Records that a person has confirmed or withdrawn a number of droplets.
    pub fn confirms(&mut self, clock: &impl Clock, what: &str) {
        self.note(clock, &format!("keys: {what}"));
        self.tally.confirmed += 1;
    }

    /// Records that the control loop has promised to put a clone back.
    pub fn takes_back(&mut self, clock: &impl Clock, id: u64, operation: Nonce) {
        self.note(clock, &format!("keys: {operation} is to put {id} back"));
        self.tally.taken_back += 1;
        self.taken_back.insert(id, operation);
    }

    /// Only a recovery may still stop such a clone, after a kill or a failure.
    pub(super) fn check_taken_back(&self, call: &Call) -> Option<String> {
        let deleted = || call.path.strip_prefix("/v2/droplets/")?.parse().ok();
        let id = acts_on(call).or_else(deleted)?;
        let operation = self.taken_back.get(&id)?;
        let lock = self.operating.get(&call.caller)?;
        (lock.nonce == *operation).then(|| format!("droplet {id} is removed, but was taken back"))
    }

    /// Checks each droplet whose removal has just started.
    pub(super) fn check_named(&mut self, before: &BTreeMap<u64, Seen>) -> Option<String> {
        for (id, is) in &self.droplets {
            let Some(was) = before.get(id) else { continue };
            // A clone that fails to start is removed without a question.
            if was.has_operation() {
                continue;
            }

            for tag in is.tags.difference(&was.tags) {
                let starts_removal =
                    OperationTag::parse_draining(tag).is_some() || is_finishing_tag(tag);
                // The nonce of a clone starts with that of its operation.
                let of_key = self.named.iter().find(|(nonce, _)| tag.contains(nonce.as_str()));
                if starts_removal && let Some((_, named)) = of_key {
                    self.tally.removed_by_key += 1;
                    if !named.contains(id) {
                        return Some(format!("a key removes {}, but named {named:?}", is.name));
                    }
                }
            }
        }
        None
    }
}
