//! What clients do when requests fail: programs try again, and people stop clicking. Bots keep
//! asking for an address that always fails.

/// Clients react to the failures of about this many seconds.
const MEMORY_S: f64 = 60.0;

/// How the clients behave at one moment. By default, failures change nothing.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Habits {
    /// How often a failed request is repeated at most.
    pub retries: u16,
    /// The requests of a visit that ends at its first failure.
    pub clicks: Option<u16>,
    pub bot_requests_per_second: f64,
    /// The visitors' requests per second that would be as much work as those of the bots.
    pub bot_work_per_second: f64,
}

/// What the visitors have experienced lately.
#[derive(Debug, Clone, Copy, Default)]
pub struct Clients {
    failing_share: f64,
}

impl Clients {
    /// Returns how many requests arrive for each one that would arrive if none failed.
    pub fn request_factor(self, habits: Habits) -> f64 {
        let attempts = expected_tries(self.failing_share, habits.retries.saturating_add(1));
        let Some(clicks) = habits.clicks else { return attempts };
        attempts * expected_tries(1.0 - self.failing_share, clicks) / f64::from(clicks)
    }

    pub fn experience(&mut self, seconds: f64, failing_share: f64) {
        let old_weight = (-seconds / MEMORY_S).exp();
        self.failing_share = self.failing_share * old_weight + failing_share * (1.0 - old_weight);
    }
}

/// Returns the mean number of tries, up to `most`, if each leads to another with this probability.
fn expected_tries(probability: f64, most: u16) -> f64 {
    (0..most).map(|earlier| probability.powi(i32::from(earlier))).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_multiply_retries_and_shorten_visits() {
        let mut clients = Clients::default();
        let retrying = Habits { retries: 2, ..Habits::default() };
        let leaving = Habits { clicks: Some(6), ..Habits::default() };
        let factors = |clients: Clients| {
            [Habits::default(), retrying, leaving]
                .map(|habits| format!("{:.2}", clients.request_factor(habits)))
        };
        assert_eq!(factors(clients), ["1.00", "1.00", "1.00"]);

        clients.experience(3600.0, 0.4);
        assert_eq!(factors(clients), ["1.00", "1.56", "0.40"]);
    }
}
