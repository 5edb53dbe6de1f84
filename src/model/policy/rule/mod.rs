//! Calculates the desired number of droplets. `decide` takes these steps:
//!
//! 1. `target` works out how many droplets each metric needs. `stepwise` does that for the metrics
//!    that more droplets may not improve, and `evaluate` for thresholds.
//! 2. The `forecast` replaces that count if past traffic is a better guide. It converts requests
//!    into load with their `request_cost`.
//! 3. The diagnosis corrects the number, for example because requests fail while the processors are
//!    idle. Its priorities are in `evidence::diagnosis::adjust`.
//! 4. A `surge` in the live samples can raise the number. But first, `exception` removes a harmful
//!    clone that has either never passed `clone.check` or runs beyond `max`.
//! 5. The `limits` cap the number, and any refusal holds the change back. `common_step` and
//!    `unknown_source` delay a removal while a metric source is late or unknown.
//!
//! `scaling_reason` then chooses the reason that the scaling record stores, and `need` has the
//! figures of each metric.

mod common_step;
pub(super) mod decide;
pub(super) mod evaluate;
mod exception;
pub(super) mod forecast;
mod limits;
mod need;
mod request_cost;
mod scaling_reason;
pub(super) mod stepwise;
pub(super) mod surge;
pub mod target;
pub(super) mod unknown_source;
