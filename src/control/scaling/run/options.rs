//! The options of a running operation. Each kind chooses its own, so that the shared steps need not
//! know who calls them.

/// How an operation runs: what can refuse it, how it reads the cluster, and whose failures delay it.
#[derive(Debug, Clone, Copy)]
pub struct RunOptions {
    /// True if a person has confirmed the operation. Then the cooldown, a pause and a backoff do
    /// not stop it.
    pub is_confirmed: bool,
    /// True if the caller has just planned the operation. That skips the read and the plan before
    /// locking, which only keep a refused operation from writing a lock.
    pub is_planned: bool,
    pub reads: Reads,
    pub pace: Pace,
    pub backoff: BackoffScope,
}

/// What an operation reads with the cluster.
#[derive(Debug, Clone, Copy)]
pub enum Reads {
    Droplets,
    /// Also the health checks, which say whether a droplet can be spared.
    Health,
    /// Like `Health`, but the read succeeds without the health checks, so that an addition can
    /// continue while they are unavailable.
    HealthIfPossible,
    /// Like `Health`, but waits for new queue workers that cannot be reached yet, because the
    /// verdict of a release depends on them.
    Verdict,
    /// Also what is needed to plan the start of a release. Once that is planned, like `Droplets`.
    Release,
}

/// How the work on many clones uses the request limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pace {
    AtOnce,
    /// The clones start one after another and share observations, so that requests are left for
    /// scaling.
    Spread,
}

/// The backoff that a failure of the operation starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackoffScope {
    Scaling,
    /// A separate backoff for releases, so that releases and scaling never delay each other.
    Release,
}
