//! How a number of droplets comes about. `decide` takes these steps:
//!
//! 1. `target` works out how many droplets each metric needs. `stepwise` does that for the metrics
//!    that more droplets may not improve, and `evaluate` for thresholds.
//! 2. The `forecast` replaces that need if past traffic tells more. It converts requests into load
//!    with their `request_cost`.
//! 3. The diagnosis corrects the number, for example because visitors suffer while the processors are
//!    idle. Its priorities are in `evidence::diagnosis::adjust`.
//! 4. A `surge` of the live samples can raise the number. But a clone that serves by `exception` and
//!    does harm leaves first.
//! 5. The `limits` cap it, and any refusal holds it back. Late or unknown sources delay a removal in
//!    `common_step` and `unknown_source`.
//!
//! `motive` then says what the scaling record stores, and `need` has the figures of each metric.

mod common_step;
pub(super) mod decide;
pub(super) mod evaluate;
mod exception;
pub(super) mod forecast;
mod limits;
mod motive;
mod need;
mod request_cost;
pub(super) mod stepwise;
pub(super) mod surge;
pub mod target;
pub(super) mod unknown_source;
