//! A database that all droplets share, so that more of them can be useless or even harmful.

use super::machine::COLLAPSE_EXPONENT;
use super::trouble::Conditions;

/// The share of the samples in which a collapsed database briefly serves at its full capacity.
const RESPITE_SHARE: f64 = 0.15;

/// What is left of the database's limits, while the droplets take their shares one after another.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Database {
    pub throughput: Option<Throughput>,
    pub connections: Option<Connections>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Throughput {
    pub requests_per_second: f64,
    /// How long all requests wait while there are too many.
    pub timeout_s: f64,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Connections {
    /// The connections that each droplet opens, one per application worker.
    pub each: u16,
    pub free: u16,
}

impl Database {
    /// Connects the next droplet, and fails the requests that the database has no room for.
    pub fn serve(
        &mut self,
        conditions: &mut Conditions,
        total_requests_per_second: f64,
        sample_seed: u64,
    ) {
        let mut served_share = 1.0;
        let mut timely_share = 1.0;
        if let Some(Connections { each, free }) = &mut self.connections {
            let granted = (*each).min(*free);
            *free -= granted;
            served_share = f64::from(granted) / f64::from(*each);
        }
        if let Some(throughput) = self.throughput
            && total_requests_per_second > throughput.requests_per_second
        {
            let possible_share = throughput.requests_per_second / total_requests_per_second;
            served_share *= possible_share;
            conditions.delay_s += throughput.timeout_s;

            let has_respite = fastrand::Rng::with_seed(sample_seed).f64() < RESPITE_SHARE;
            if conditions.can_collapse && throughput.timeout_s > 0.0 && !has_respite {
                timely_share = possible_share.powi(COLLAPSE_EXPONENT);
                conditions.waits_for_database = true;
            }
        }

        conditions.failing_share +=
            (1.0 - conditions.failing_share) * (1.0 - served_share * timely_share);
        conditions.work_factor *= served_share;
    }
}
