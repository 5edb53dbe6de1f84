//! A database that all droplets share, so that more of them can be useless or even harmful.

use super::trouble::Conditions;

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
    /// One for each worker of a droplet.
    pub each: u16,
    pub free: u16,
}

impl Database {
    /// Connects the next droplet, and fails the requests that the database has no room for.
    pub fn serve(&mut self, conditions: &mut Conditions, total_requests_per_second: f64) {
        let mut served_share = 1.0;
        if let Some(Connections { each, free }) = &mut self.connections {
            let granted = (*each).min(*free);
            *free -= granted;
            served_share = f64::from(granted) / f64::from(*each);
        }
        if let Some(throughput) = self.throughput
            && total_requests_per_second > throughput.requests_per_second
        {
            served_share *= throughput.requests_per_second / total_requests_per_second;
            conditions.delay_s += throughput.timeout_s;
        }

        conditions.failing_share += (1.0 - conditions.failing_share) * (1.0 - served_share);
        conditions.work_factor *= served_share;
    }
}
