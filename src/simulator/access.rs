//! What a droplet's web server experiences. It is recorded with the metrics, so that the simulated
//! logs have the same requests and errors as the charts.

/// With a crawler, the droplets have this many times the work. Its pages are cheap, so the number of
/// requests grows by a further factor.
pub const CRAWLER_WORK_FACTOR: f64 = 1.3;
pub const CRAWLER_REQUEST_FACTOR: f64 = 2.0;

#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Access {
    pub requests_per_second: f64,
    pub failing_share: f64,
    pub cause: FailureReason,
    pub crawler_share: f64,
    pub p95_s: f64,
}

/// Why requests fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum FailureReason {
    #[default]
    Overload,
    Database,
    Bug,
    /// A program that runs away has taken all workers.
    Runaway,
    /// The application also fails its health check.
    Down,
}

impl Access {
    pub fn add_crawler(&mut self) {
        self.requests_per_second *= CRAWLER_REQUEST_FACTOR;
        self.crawler_share = 1.0 - 1.0 / (CRAWLER_WORK_FACTOR * CRAWLER_REQUEST_FACTOR);
    }
}
