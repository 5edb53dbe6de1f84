//! What the visitors of a cluster suffer at the moment.

use super::health::error_percent;
use super::status::stale_for;
use super::theme::MetricLimits;
use super::view::Context;
use super::widgets::Value;
use crate::control::worker::ConnectionState;
use crate::model::cluster::Metric;
use crate::model::policy::target::is_saturated;

/// Responses are slow from this multiple of their target on.
const SLOW_FACTOR: f64 = 2.0;

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Harm {
    /// No droplet is serving.
    Down,
    Errors {
        percent: f64,
    },
    Overloaded {
        cpu_percent: f64,
    },
    Slow {
        response_ms: f64,
    },
}

impl Harm {
    /// Returns the worst harm that current data shows.
    pub fn find(context: &Context) -> Option<Self> {
        let cluster = context.cluster;
        let observation = cluster.observation.as_ref()?;
        let is_failing = matches!(cluster.connection, ConnectionState::Failing { .. });
        if is_failing || stale_for(cluster, context.now).is_some() {
            return None;
        }

        let is_configured = cluster.group.is_none();
        if is_configured && observation.count() > 0 && observation.serving().next().is_none() {
            return Some(Self::Down);
        }
        if let Some(percent) = error_percent(cluster) {
            return Some(Self::Errors { percent });
        }

        // For queue workers, full CPUs can be normal.
        if observation.load_balancer.is_some()
            && let Some(cpu_percent) = Value::of_cluster(context, Metric::Cpu).get()
            && is_saturated(Metric::Cpu, cpu_percent)
        {
            return Some(Self::Overloaded { cpu_percent });
        }

        let limit_ms = MetricLimits::new(Metric::ResponseTime, &cluster.policy).limit()?;
        let response_ms = Value::of_cluster(context, Metric::ResponseTime).get()?;
        (response_ms >= limit_ms * SLOW_FACTOR).then_some(Self::Slow { response_ms })
    }

    pub fn title(self) -> &'static str {
        match self {
            Self::Down => "Down",
            Self::Errors { .. } => "Requests fail",
            Self::Overloaded { .. } => "Overloaded",
            Self::Slow { .. } => "Slow responses",
        }
    }

    pub fn evidence(self) -> String {
        match self {
            Self::Down => "No droplet is serving".to_owned(),
            Self::Errors { percent } if percent < 0.1 => format!("{percent:.2}% errors"),
            Self::Errors { percent } => format!("{} errors", Metric::Errors.format(percent)),
            Self::Overloaded { cpu_percent } => format!("CPU {}", Metric::Cpu.format(cpu_percent)),
            Self::Slow { response_ms } => {
                let metric = Metric::ResponseTime;
                format!("{} {}", metric.title(), metric.format(response_ms))
            }
        }
    }
}
