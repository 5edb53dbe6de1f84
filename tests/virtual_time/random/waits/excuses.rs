//! What the laws of waiting accept beyond their limits, each with a seed that needs it.

use crate::random::excuses::excuses;

excuses! {
    /// A wait goes on until the API shows the deletion of its droplet.
    WAIT_UNTIL_DELETION_SHOWS: 14,
    /// After its wait, an operation has to see its second lock before it can clean up and end.
    SECOND_LOCK: 14,
    /// An urgent change waits while the API keeps a write back.
    LOCK_AFTER_LATE_WRITE: 70_021,
    /// An urgent change waits for the rest of a removal.
    LOCK_AFTER_REMOVAL: 70_420,
    /// An urgent change waits until the operation before it has given up a deleted droplet.
    LOCK_AFTER_DELETION: 2,
    /// A booted clone waits while the API keeps a write back.
    CLONE_AFTER_LATE_WRITE: 70_021,
    /// The deletion of the canary can end its release before the person rolls it back.
    RELEASE_WITHOUT_CANARY: 40_441,
    /// A droplet that stays off is billed, but the person has powered it off and knows that.
    DROPLET_THAT_STAYS_OFF: 53,
}
