//! What to do with the new snapshot of a release that has not started. The same command would take
//! and bill a second one, so all advice names the one that exists.

use crate::model::cluster::{Advice, ClusterSpec, Observation, advise};
use crate::model::policy::{NotReleased, Policy, Refusal};
use crate::model::release::{Deployment, NOT_TAKEN};

impl Deployment {
    /// Says why the release of its new snapshot was refused, and how to go on.
    pub(crate) fn explain_refusal(
        &self,
        refusal: &Refusal,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> Advice {
        let Refusal::NotReleased(NotReleased::Blocked { why, .. }) = refusal else {
            return advise!("{}. {}", refusal, self.advise_release());
        };

        let mut with_extra = self.clone().with_options(true, self.retires_base);
        // Not every observation has a current list of snapshots.
        if observation.image(self.version().image).is_none() {
            with_extra.release.other.image = NOT_TAKEN;
        }
        let why = &**why;
        match why {
            Refusal::AtMaximum { .. } if with_extra.check(observation, spec, policy).is_ok() => {
                advise!(
                    "{}. Snapshot {} was taken, but not released. To allow one more droplet while \
                     clones are replaced, run {}",
                    why,
                    self.snapshot,
                    with_extra.command()
                )
            }
            // The list of snapshots can be late.
            Refusal::NotReleased(NotReleased::SnapshotDeleted { .. }) => {
                advise!("{}. {}", why, self.advise_waiting())
            }
            _ => advise!("{}. {}", refusal, self.advise_release()),
        }
    }

    /// Says how to release a snapshot that was taken, but not released.
    pub(crate) fn advise_release(&self) -> Advice {
        let name = &self.snapshot;
        advise!(
            "Snapshot {name} was taken, but not released. To release it, run {}",
            self.command()
        )
    }

    /// Says how to release a snapshot that was requested, but has not appeared yet.
    pub(crate) fn advise_waiting(&self) -> Advice {
        advise!("Nothing was released. If the snapshot appears, {} releases it", self.command())
    }
}
