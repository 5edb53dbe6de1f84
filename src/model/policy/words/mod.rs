//! The messages that explain a decision and the assessment.
//!
//! `explain` builds a decision's sentence. `explain_need` supplies the part about a target, and
//! `phrases` the short parts about thresholds, the forecast and the fast path. `trend` and
//! `unused_forecast` work out facts that only these sentences need. `harm`, `capacity`, `hold` and
//! `removal` word the assessment. The sentences of the diagnosis are in `findings::load`.

pub(super) mod capacity;
pub(super) mod explain;
pub(super) mod explain_need;
mod harm;
mod hold;
mod phrases;
mod removal;
mod trend;
pub(super) mod unused_forecast;
