//! Adds the metrics to an observation. The entry point is in `measure`.
//!
//! `convert` turns the API's series into metrics, `samples` stores them, and `load` calculates the
//! past load. `own` reads custom metrics. `counts` compares the load balancer's responses with its
//! requests, and `unanswered` decides whether requests without a response count as errors.
//! `unknown` finds sources whose data is empty or does not have the expected `form`.

pub(super) mod convert;
pub(super) mod counts;
pub(crate) mod form;
pub(super) mod load;
mod measure;
pub(super) mod memory;
pub(super) mod own;
pub(super) mod samples;
mod unanswered;
mod unknown;
