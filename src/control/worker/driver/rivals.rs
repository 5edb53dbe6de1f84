//! Lets only one replacement work on a clone. Each puts its reservation on that clone, and only starts when
//! it sees its own reservation there and no other. If two see each other, the lower nonce goes first.

use tokio::time::Instant;

use super::{Driver, DriverError};
use crate::model::cluster::{DropletId, Nonce, Reservation};

/// Whose turn it is to replace a clone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Precedence {
    Ours,
    /// Another replacement goes first, and waits until our reservation is gone.
    Theirs,
    /// Another replacement has removed the clone.
    Done,
}

impl Driver<'_> {
    /// Waits while other replacements have reserved a clone. `own` is the nonce of our reservation, if it is written.
    pub(super) async fn wait_for_rivals(
        &mut self,
        clone: DropletId,
        own: Option<&Nonce>,
    ) -> Result<Precedence, DriverError> {
        let spec = self.controller.spec.clone();
        let started_at = Instant::now();
        let mut has_had_rival = own.is_none();
        loop {
            let Some(observation) = self.read_droplets().await? else { continue };
            let Some(member) = observation.member(clone).filter(|it| !it.is_draining()) else {
                // Without a rival, the plan says why the clone cannot be replaced.
                return Ok(if has_had_rival { Precedence::Done } else { Precedence::Ours });
            };

            let reservations = Reservation::of_droplet(&member.droplet, &spec);
            let (ours, theirs): (Vec<_>, Vec<_>) = reservations
                .filter(|reservation| reservation.applies(observation.at))
                .partition(|reservation| Some(&reservation.nonce) == own);
            let Some(rival) = theirs.iter().min_by_key(|reservation| &reservation.nonce) else {
                // A list that shows our reservation also shows every earlier one.
                let may_be_late = started_at.elapsed() < spec.timing.longest_lag();
                if own.is_none() || !ours.is_empty() || !may_be_late {
                    return Ok(Precedence::Ours);
                }
                self.sleep(spec.timing.step_poll).await?;
                continue;
            };
            if own.is_some_and(|own| rival.nonce < *own) {
                return Ok(Precedence::Theirs);
            }

            has_had_rival = true;
            self.report_once("rival", rival.describe_rival(&member.droplet.name, observation.at));
            self.sleep(observation.refresh_interval(spec.timing.poll)).await?;
        }
    }
}
