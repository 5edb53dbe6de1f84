//! Fetches metrics within the API's rate limit. `schedule` decides which metrics are due, and
//! `sampling` for which droplets. `job` fetches them, and `failing` delays those that fail.
//! `budget` limits how often detail pages are updated, and `cached` keeps fetched data so that the
//! next command needs fewer requests.

pub(super) mod budget;
pub(super) mod cached;
pub(super) mod failing;
pub(super) mod job;
mod sampling;
pub(super) mod schedule;
mod unnamed_cache;
