//! The seconds that do not count as the wait of an emergency, each with a seed that needs it.

use crate::random::excuses::excuses;

excuses! {
    /// A lock of the killed command has not expired yet.
    DEAD_LOCK: 32,
    /// The API keeps a write back, or a lock stays closed because of that.
    LATE_READ: 1,
    /// The service itself makes a step of a release. That is no excuse for a detach.
    RELEASE_STEP_OF_SERVICE: 242,
}
