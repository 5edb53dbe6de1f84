//! What the checkers accept although it breaks a law, each with a seed that needs it.

use crate::random::excuses::excuses;

excuses! {
    /// Another operation has deleted the droplets, which this one has yet to notice.
    DELETED_MEANWHILE: 53_124,
    /// A person has taken out the droplets of a recovery, which has yet to notice that.
    TAKEN_OUT_OF_RECOVERY: 53_203,
    /// The headline leaves out the middle of a long list of names.
    SHORTENED_NAMES: 26,
    /// A recovery only names the droplets that it has yet to finish.
    REST_OF_RECOVERY: 52_008,
    /// Once a person has stopped a series, its headline says that instead of the position.
    STOPPING_SERIES: 59,
    /// A person can take a droplet out while a command waits for its check.
    STATUS_AFTER_LATER_OPERATION: 31_235,
    /// A killed process looks like a slow one until its lock and its reservation expire.
    WORK_OF_KILLED_PROCESS: 31_052,
    /// An addition that has stepped aside counts as running until its own machine finishes it.
    ADDITION_BEFORE_OWN_RECOVERY: 52_008,

    /// A command that gives up between two operations says why in a row of its own.
    END_OF_SERIES: 52_008,
    /// The interface lists the changes that it has withdrawn or asked about again.
    ROW_ABOUT_KEY: 31_052,
    /// What keeps autoscaling from acting is no operation, whichever droplets it names.
    NO_CHANGE: 16,
    /// A change that has not started has left nothing with which to compare its row.
    REFUSAL: 9,
    /// The row of a release names a snapshot and counts responses, which `rollouts` checks.
    RESULT_OF_RELEASE: 16,
    /// A release has further rows about the base droplet.
    BASE_DROPLET_OF_RELEASE: 16,
    /// A release has further rows about the droplets that run another version.
    VERSIONS_OF_RELEASE: 16,
    /// The reason in the history file has the counts of the decision, which only counts serving droplets.
    COUNTS_OF_DECISION: 16,
    /// The simulator sees no trace of a command on a droplet that was outside already.
    COMMAND_OUTSIDE: 71,
    /// The simulator sees no trace of taking out a droplet that was outside already.
    DETACH_OUTSIDE: 53_193,
    /// A queue worker is deleted after its operation, and the row's tense says whether that has happened.
    WORKER_STILL_FINISHING: 9,
    /// A droplet that was put back is taken out again before its check.
    UNDONE_RETURN: 31_235,
    /// The row of an interrupted operation on healthy droplets has the result of its recovery.
    INTERRUPTION: 52_008,
    /// While a droplet has a fault, rows that claim no work report what that does to it.
    ROW_ABOUT_FAILURE: 31_052,

    /// No recovery puts back a droplet that a person has powered off while it was out for a command.
    POWERED_OFF_OUTSIDE: 64_074,
}
