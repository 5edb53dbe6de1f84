//! The sentences of a decision.
//!
//! `explain` has the sentence, `explain_need` its part about a target, and `phrases` the short
//! parts about thresholds, the forecast and the fast path. `trend` and `unused_forecast` work out
//! facts that only these sentences need. The sentences of the diagnosis are in `findings::load`.

pub(super) mod explain;
pub(super) mod explain_need;
mod phrases;
mod trend;
pub(super) mod unused_forecast;
