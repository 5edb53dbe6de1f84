//! A key only removes droplets that its dialog has named.

use std::collections::BTreeMap;

use dropscale::cloud::Clock;
use dropscale::cluster::OperationTag;

use super::Checker;
use super::seen::{Seen, is_finishing_tag};

impl Checker {
    /// Records that a person has confirmed or withdrawn a number of droplets.
    pub fn confirms(&mut self, clock: &impl Clock, what: &str) {
        self.note(clock, &format!("keys: {what}"));
        self.tally.confirmed += 1;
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
