//! Recognises refusals of the fields that a new droplet can do without.

use super::{CloudError, CloudErrorKind};
use crate::model::cluster::KnownRefusal;

impl CloudError {
    /// Returns true if DigitalOcean has created nothing because of `monitoring`.
    pub(crate) fn refuses_monitoring(&self) -> bool {
        self.refuses_body() && self.known_refusal() == Some(KnownRefusal::Monitoring)
    }

    /// Returns true if DigitalOcean has created nothing, possibly because of `subnet_uuid`. No other
    /// client sends that field, so the words of its refusal are unknown, and any message counts that
    /// gives no reason that we know.
    pub(crate) fn may_refuse_subnet(&self) -> bool {
        self.refuses_body() && self.is_unforeseen_refusal()
    }

    fn refuses_body(&self) -> bool {
        self.kind == CloudErrorKind::Rejected && matches!(self.status, Some(400 | 422))
    }
}
