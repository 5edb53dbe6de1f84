//! The samples of a quiet site. They have so few requests that chance shapes them: the count varies,
//! and a few slow pages make the 95th percentile jump.

use std::time::Duration;

use fastrand::Rng;

use super::balancer::Traffic;

/// Above this mean, a count is drawn from a normal distribution, which takes constant time.
const MANY: f64 = 30.0;

#[derive(Debug, Clone, Copy)]
pub struct SlowPages {
    pub share: f64,
    pub time: Duration,
}

impl SlowPages {
    /// Draws the requests of one sample from the traffic that is expected.
    pub fn draw(self, expected: Traffic, step: Duration, rng: &mut Rng) -> Traffic {
        let seconds = step.as_secs_f64();
        let all = draw_count(expected.requests_per_second * seconds, rng);
        if all <= 0.0 {
            return Traffic::default();
        }
        let failing_share = 1.0 - expected.responses_per_second / expected.requests_per_second;
        let served = all - draw_count(all * failing_share, rng).min(all);
        let slow = draw_count(served * self.share, rng);

        let mut p95_s = expected.p95_s;
        if slow > all * 0.05 {
            p95_s += self.time.as_secs_f64();
        }
        Traffic {
            requests_per_second: all / seconds,
            responses_per_second: served / seconds,
            client_errors_per_second: 0.0,
            p95_s,
        }
    }
}

/// Draws a whole number from a Poisson distribution.
fn draw_count(mean: f64, rng: &mut Rng) -> f64 {
    if mean > MANY {
        let deviations = (0..12).map(|_| rng.f64()).sum::<f64>() - 6.0;
        return (mean + deviations * mean.sqrt()).round().max(0.0);
    }

    let mut count = 0.0;
    let mut arrival = -rng.f64().ln();
    while arrival < mean {
        count += 1.0;
        arrival -= rng.f64().ln();
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_pages_only_reach_the_percentile_of_a_quiet_site() {
        let pages = SlowPages { share: 0.04, time: Duration::from_secs(1) };
        let slow_samples = |rate| {
            let expected = Traffic {
                requests_per_second: rate,
                responses_per_second: rate,
                ..Traffic::default()
            };
            let mut rng = Rng::with_seed(1);
            let samples =
                (0..200).map(|_| pages.draw(expected, Duration::from_secs(120), &mut rng));
            samples.filter(|sample| sample.p95_s > 0.5).count()
        };
        assert!((20..70).contains(&slow_samples(2.0)));
        assert_eq!(slow_samples(200.0), 0);
    }
}
