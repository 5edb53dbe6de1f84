//! Compares this machine's `clone.prepare` with what the base droplet says about it.
//! `scaling::droplet::prepare` describes the tags.

use crate::control::observe::Observer;
use crate::model::cluster::{Observation, Problem, preparation_tag};

impl Observer {
    /// Reports a problem if the base droplet has a preparation tag, but this machine has no
    /// `clone.prepare`. In the opposite case, adds the tag to the observation, so that plans
    /// include the preparation. Until a preparation has been measured, the tag has its timeout.
    pub(super) fn compare_preparation(&mut self, observation: &mut Observation) {
        self.missing_preparation_tag = None;
        let configured = self.reloaded.clone_spec(&self.spec).prepare;
        let tag_on_base = observation.preparation_tag(&self.spec).cloned();

        match (configured, tag_on_base) {
            (None, Some(tag)) => observation.problems.push(Problem::UnknownTag { tag }),
            (Some(preparation), None) => {
                let base = observation
                    .members
                    .iter_mut()
                    .find(|member| Some(member.droplet.id) == observation.base);
                let tag = preparation_tag(&self.spec.clone_prefix, preparation.timeout);
                self.missing_preparation_tag = Some(tag.clone());
                if let Some(base) = base {
                    base.droplet.tags.push(tag);
                }
            }
            (None, None) | (Some(_), Some(_)) => {}
        }
    }

    /// Returns the tag that the base droplet should have had at the last refresh.
    pub(crate) fn missing_preparation_tag(&self) -> Option<&String> {
        self.missing_preparation_tag.as_ref()
    }
}
