//! The delays and the form of health that the random runs draw.

use fastrand::Rng;
use jiff::Timestamp;

const STEP_S: u32 = 120;
const USUAL_LAG_S: u32 = 45;
/// Earlier seeds keep our own guesses, because tests and the score name them.
pub const FIRST_SEED: u64 = 4000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Reports {
    /// How much later than usual the samples of droplets, requests, responses and health are.
    pub extra_lags_s: [u32; 4],
    health_window_s: u32,
}

impl Reports {
    pub fn of_seed(seed: u64) -> Self {
        if seed < FIRST_SEED {
            return Self::default();
        }
        let mut rng = Rng::with_seed(!seed);
        Self {
            extra_lags_s: [(); 4].map(|()| rng.choice([0, 0, 60, 120, 240]).unwrap()),
            health_window_s: rng.choice([0, 0, 120, 300]).unwrap(),
        }
    }

    pub fn longest_extra_lag_s(self) -> u32 {
        self.extra_lags_s.into_iter().max().unwrap()
    }

    /// Returns true if a sample has arrived since a control loop last read the metrics, which it does
    /// in the middle of each step. A command that starts now would have newer data than the loop.
    pub fn is_sample_ahead_of_loop(self, now: Timestamp) -> bool {
        let since_read = |second: i64| (second - i64::from(STEP_S / 2)).rem_euclid(STEP_S.into());
        let arrivals = self.extra_lags_s.map(|extra| since_read((USUAL_LAG_S + extra).into()));
        arrivals.into_iter().any(|arrival| arrival <= since_read(now.as_second()))
    }

    pub fn droplet_lag_s(self) -> u32 {
        USUAL_LAG_S + self.extra_lags_s[0]
    }

    /// Returns the field `reports` of a scenario's load balancer.
    pub fn settings(self) -> String {
        let [_, requests, responses, health] = self.extra_lags_s.map(|extra| USUAL_LAG_S + extra);
        format!(
            "reports = {{ requests_lag = '{requests}s', responses_lag = '{responses}s', \
             health_lag = '{health}s', health_window = '{}s' }}",
            self.health_window_s
        )
    }
}
