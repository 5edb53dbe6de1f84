//! Why a base droplet that a release should put back is not known to serve.

use crate::model::cluster::{Health, Member};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BaseProblem {
    Off,
    Outside,
    Unhealthy,
    HealthUnknown,
}

impl BaseProblem {
    pub fn of(base: &Member) -> Option<Self> {
        if base.is_off() {
            return Some(Self::Off);
        }
        if !base.is_in_rotation() {
            return Some(Self::Outside);
        }
        match base.health {
            Health::Healthy => None,
            Health::Unhealthy => Some(Self::Unhealthy),
            Health::Unknown => Some(Self::HealthUnknown),
        }
    }

    pub fn describe(self, name: &str) -> String {
        match self {
            Self::Off => format!("{name} is off"),
            Self::Outside => format!("{name} is not behind the load balancer"),
            Self::Unhealthy => format!("{name} fails the health check"),
            Self::HealthUnknown => format!("{name} is not reported as healthy yet"),
        }
    }
}
