//! The state for steps that the clones of an operation take in turn, or once for all of them.

use std::sync::Mutex;
use std::time::Duration;

use tokio::sync::{Mutex as AsyncMutex, MutexGuard as AsyncMutexGuard, OnceCell};

use super::locked;
use crate::control::scaling::droplet::reference_droplets::ReferenceDroplets;

#[derive(Default)]
pub struct SharedSteps {
    turn: AsyncMutex<()>,
    /// Set once the operation has tried to extend the firewalls to clones. It holds the remark
    /// about a failure.
    firewall_remark: OnceCell<Option<String>>,
    reference_droplets: ReferenceDroplets,
    /// How long `clone.prepare` has taken on each clone where it succeeded.
    preparation_times: Mutex<Vec<Duration>>,
}

impl SharedSteps {
    /// Waits until this clone of a release is the next to start. Dropping the guard ends its turn.
    pub(super) async fn take_turn(&self) -> AsyncMutexGuard<'_, ()> {
        self.turn.lock().await
    }

    /// Runs `extend` for the first clone. All other clones wait for it, and get the same remark.
    pub async fn extend_firewalls_once<F: Future<Output = Option<String>>>(
        &self,
        extend: impl FnOnce() -> F,
    ) -> Option<String> {
        self.firewall_remark.get_or_init(extend).await.clone()
    }

    /// Returns what `clone.check` has shown on droplets that already serve.
    pub fn reference_droplets(&self) -> &ReferenceDroplets {
        &self.reference_droplets
    }

    pub fn add_preparation(&self, time: Duration) {
        locked(&self.preparation_times).push(time);
    }

    pub fn longest_preparation(&self) -> Option<Duration> {
        locked(&self.preparation_times).iter().max().copied()
    }
}
