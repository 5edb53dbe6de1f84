//! Adds the metrics to an observation, starting in `measure`. `convert` turns the API's series into
//! metrics, `samples` keeps them, and `load` calculates the past load. `own` reads other sources.
//! `counts` compares responses with requests, `unanswered` weighs the difference, and `unknown`
//! finds sources that lack their `form`.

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
