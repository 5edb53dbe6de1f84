//! Spends the API's requests on metrics. `schedule` decides which are due, and `sampling` for which
//! droplets. `job` fetches them, and `failing` delays those that fail. `budget` limits how often
//! detail pages are updated, and `cached` saves the next command some requests.

pub(super) mod budget;
pub(super) mod cached;
pub(super) mod failing;
pub(super) mod job;
mod sampling;
pub(super) mod schedule;
mod unnamed_cache;
