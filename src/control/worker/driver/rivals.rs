//! Makes sure that only one replacement works on a clone. Each replacement tags the clone with its
//! reservation, and starts only when it sees its own reservation there and no other. If two
//! replacements see each other, the one with the lower nonce goes first.

use tokio::time::Instant;

use super::{Driver, DriverError};
use crate::model::cluster::{DropletId, Nonce, Reservation};

/// Whose turn it is to replace a clone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Precedence {
    Ours,
    /// Another replacement goes first. It waits until our reservation is gone, so we have to delete
    /// ours.
    Theirs,
    /// Another replacement has removed the clone.
    Done,
}

impl Driver<'_> {
    /// Waits while other replacements have reserved a clone. `own` is the nonce of our reservation,
    /// if it is written.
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
                // The clone is gone or being removed. If we have seen no other replacement that
                // could have removed it, go ahead, so that planning reports why the clone cannot be
                // replaced.
                return Ok(if has_had_rival { Precedence::Done } else { Precedence::Ours });
            };

            let reservations = Reservation::of_droplet(&member.droplet, &spec);
            let (ours, theirs): (Vec<_>, Vec<_>) = reservations
                .filter(|reservation| reservation.applies(observation.at))
                .partition(|reservation| Some(&reservation.nonce) == own);
            let Some(rival) = theirs.iter().min_by_key(|reservation| &reservation.nonce) else {
                // Wait until a read shows our own reservation, because that read also shows every
                // reservation that was written earlier. If ours is still missing after the longest
                // time that reads can be stale, go ahead anyway.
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
