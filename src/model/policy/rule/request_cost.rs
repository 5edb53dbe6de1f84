//! How much work a request is, which turns the past requests into a forecast of the load.
//!
//! On a busy site, all work is charged to the requests. On a quiet one, most of it may be that of an
//! idle system or of a backup, and a crawler would then seem to need many droplets. There, a request
//! costs what the processors' usage follows it with.
//!
//! If the usage has not followed the requests, that estimate is rough, and the morning can begin with
//! more droplets than it needs.

use crate::model::cluster::median;
use crate::model::policy::evidence::levels::IDLE_PERCENT;

/// The request rate below which background work may outweigh the work for requests.
pub(crate) const LEAST_RATE: f64 = 1.0;

/// The lowest correlation, and the fewest samples, that show that the work follows the requests.
const LEAST_CORRELATION: f64 = 0.7;
const LEAST_SAMPLES: usize = 10;

/// Values that differ by less than this share of their mean are constant.
const ROUNDING: f64 = 1e-6;

/// The work of a whole cluster during a step in which it had requests, and room for more.
#[derive(Clone, Copy)]
pub(crate) struct Work {
    pub total: f64,
    /// The requests per second.
    pub rate: f64,
    pub serving: f64,
    /// The usage of the processors, if that is how the work was measured.
    pub processor_percent: Option<f64>,
}

impl Work {
    fn is_idle(&self) -> bool {
        self.processor_percent.is_some_and(|percent| percent < IDLE_PERCENT)
    }

    /// Returns true if the processors have work, but hardly any requests that could explain it.
    fn may_be_other_work(&self) -> bool {
        self.processor_percent.is_some() && !self.is_idle() && self.rate < LEAST_RATE
    }

    /// Returns a low estimate of the work of a request. A quiet droplet is assumed to get at least
    /// [`LEAST_RATE`] requests a second, and to be no busier than an idle one.
    fn cautious_cost(&self) -> f64 {
        match self.processor_percent {
            Some(percent) if self.is_idle() || self.may_be_other_work() => {
                let share = IDLE_PERCENT / percent.max(IDLE_PERCENT);
                self.total * share / self.rate.max(LEAST_RATE * self.serving)
            }
            _ => self.total / self.rate,
        }
    }
}

/// The work that one request per second causes.
#[derive(Clone, Copy)]
pub(crate) enum RequestCost {
    Measured(f64),
    /// The site is so quiet that its samples do not show what a request costs.
    Guessed(f64),
}

/// Estimates the work that one request per second causes. Returns `None` without samples.
pub(crate) fn estimate(samples: &[Work]) -> Option<RequestCost> {
    let whole_cost = median(samples.iter().map(|work| work.total / work.rate))?;
    let rough_cost = median(samples.iter().map(Work::cautious_cost))?;
    if rough_cost >= whole_cost {
        return Some(RequestCost::Measured(whole_cost));
    }

    // A few samples from before or after a backup say more than all those with it.
    let without_other_work = samples.iter().filter(|work| !work.may_be_other_work());
    let cautious_cost = median(without_other_work.map(Work::cautious_cost)).unwrap_or(rough_cost);

    // While droplets come or go, their mean usage times their mean number is not their work.
    let steady: Vec<Work> =
        samples.iter().copied().filter(|it| it.serving.fract() == 0.0).collect();
    Some(match Relation::of(&steady) {
        Relation::Follows { slope } => RequestCost::Measured(slope.min(whole_cost)),
        Relation::Constant if !steady.iter().all(Work::is_idle) => {
            RequestCost::Measured(whole_cost)
        }
        Relation::Constant | Relation::Unrelated => RequestCost::Guessed(cautious_cost),
    })
}

/// How the work has changed with the requests.
enum Relation {
    Follows {
        slope: f64,
    },
    /// Neither the work nor the requests have changed at all, as in a backtest of flat traffic.
    /// Work that had another cause would vary.
    Constant,
    Unrelated,
}

impl Relation {
    fn of(samples: &[Work]) -> Self {
        if samples.len() < LEAST_SAMPLES {
            return Self::Unrelated;
        }

        let mean = |value: &dyn Fn(&Work) -> f64| {
            samples.iter().map(value).sum::<f64>() / samples.len() as f64
        };
        let mean_rate = mean(&|it| it.rate);
        let mean_total = mean(&|it| it.total);
        let rate_deviation = mean(&|it| (it.rate - mean_rate).powi(2)).sqrt();
        let total_deviation = mean(&|it| (it.total - mean_total).powi(2)).sqrt();
        let covariance = mean(&|it| (it.rate - mean_rate) * (it.total - mean_total));

        let does_rate_vary = rate_deviation > mean_rate * ROUNDING;
        let does_total_vary = total_deviation > mean_total * ROUNDING;
        if !does_rate_vary && !does_total_vary {
            return Self::Constant;
        }
        if does_rate_vary
            && does_total_vary
            && covariance > LEAST_CORRELATION * rate_deviation * total_deviation
        {
            return Self::Follows { slope: covariance / rate_deviation.powi(2) };
        }
        Self::Unrelated
    }
}
