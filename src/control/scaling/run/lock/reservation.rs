//! The reservation of an operation, a tag that keeps scale-downs away from its droplets. On the
//! base droplet, the tag also tells other machines that the lock with the same nonce is open: its
//! operation only waits, so urgent work may run.

use crate::control::scaling::run::{Run, locked};
use crate::io::cloud::Cloud;
use crate::model::cluster::{DropletId, Reservation};

/// Reserves the operation's droplets for the next minutes. Returns false if that has failed.
pub(super) async fn renew(run: &Run) -> bool {
    write(run, &run.progress.droplets()).await
}

/// Replaces the operation's reservation with a new one on these droplets.
pub(super) async fn write(run: &Run, droplets: &[DropletId]) -> bool {
    let reservation = Reservation::new(run.cloud.clock().now(), run.nonce.clone(), &run.host);
    let tag = reservation.tag(&run.spec.clone_prefix);
    locked(&run.lock.reservation_tags).push(tag.clone());

    let mut is_written = true;
    for &id in droplets {
        is_written &= run.attempt_without_lock(run.lock.cloud.add_tag(&tag, id)).await;
    }
    if is_written {
        delete(run, Some(&tag)).await;
    }
    is_written
}

pub(super) async fn delete(run: &Run, except: Option<&String>) {
    let tags = locked(&run.lock.reservation_tags).clone();
    for tag in tags.iter().filter(|tag| Some(*tag) != except) {
        run.attempt_without_lock(run.lock.cloud.delete_tag(tag)).await;
        locked(&run.lock.reservation_tags).retain(|other| other != tag);
    }
}
