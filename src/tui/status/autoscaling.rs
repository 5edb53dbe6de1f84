//! The one state of a cluster's autoscaling, whichever machine does it.

use jiff::Timestamp;
use ratatui::style::Style;

use crate::control::worker::{ClusterState, EventKind};
use crate::model::cluster::{ScalerHeartbeat, elapsed};
use crate::model::policy::ScalingMode;
use crate::tui::Theme;
use crate::tui::format::{age, fit};
use crate::tui::view::Context;

/// The maximum width of a machine's name, in columns.
const MAX_HOST: usize = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Autoscaling<'a> {
    /// This program scales the cluster. Another one may do so, too.
    Here,
    /// Only another program does, usually the service on another machine.
    Elsewhere(&'a ScalerHeartbeat),
    /// A machine has run `auto` once. A timer may run it again, or nothing may.
    Ran {
        scaler: &'a ScalerHeartbeat,
        at: Timestamp,
    },
    /// A machine claims to scale, but has not added the droplets that are due.
    Overdue(&'a ScalerHeartbeat),
    /// Autoscaling is on here, but the configuration only lets it recommend changes.
    Advising,
    /// No machine may scale.
    Paused {
        until: Timestamp,
    },
    Off,
    /// Autoscaling is off here, and the cluster has not been read to see who else scales it.
    Unknown,
}

impl<'a> Autoscaling<'a> {
    pub fn of(cluster: &'a ClusterState) -> Self {
        if let Some(observation) = cluster.observation()
            && let Some(pause) = observation.pauses.last()
            && pause.until > observation.at
        {
            return Self::Paused { until: pause.until };
        }
        if cluster.auto && cluster.policy.mode != ScalingMode::Advise {
            return Self::Here;
        }
        if let Some(scaler) = other_scaler(cluster) {
            return Self::of_other(scaler, cluster);
        }
        if cluster.auto {
            return Self::Advising;
        }
        if cluster.observation().is_some() { Self::Off } else { Self::Unknown }
    }

    fn of_other(scaler: &'a ScalerHeartbeat, cluster: &ClusterState) -> Self {
        if cluster.is_scale_up_overdue() {
            return Self::Overdue(scaler);
        }
        let observation = cluster.observation();
        match observation.and_then(|seen| seen.last_single_run(scaler, &cluster.spec)) {
            Some(at) => Self::Ran { scaler, at },
            None => Self::Elsewhere(scaler),
        }
    }

    /// Returns true if a machine changes the number of droplets by itself.
    pub fn is_on(self) -> bool {
        matches!(self, Self::Here | Self::Elsewhere(_))
    }

    pub fn word(self) -> &'static str {
        match self {
            Self::Here | Self::Elsewhere(_) => "on",
            Self::Ran { .. } => "ran",
            Self::Overdue(_) => "overdue",
            Self::Advising => "advising",
            Self::Paused { .. } => "paused",
            Self::Off => "off",
            Self::Unknown => "unknown",
        }
    }

    /// Returns where, when or until when, after a space.
    pub fn detail(self, context: &Context) -> String {
        match self {
            Self::Here => " here".to_owned(),
            Self::Ran { at, .. } => format!(" {} ago", time_since(at, context)),
            Self::Elsewhere(scaler) | Self::Overdue(scaler) => {
                format!(" ({})", fit(&scaler.host, MAX_HOST))
            }
            Self::Paused { until } => format!(" until {}", format_end(until, context)),
            Self::Advising | Self::Off | Self::Unknown => String::new(),
        }
    }

    /// Returns `on here`, `on (bastion)`, `paused until 15:32`, and so on.
    pub fn describe(self, context: &Context) -> String {
        format!("{}{}", self.word(), self.detail(context))
    }

    pub fn style(self, theme: &Theme) -> Style {
        match self {
            Self::Here | Self::Elsewhere(_) => theme.ok,
            Self::Advising => theme.capacity,
            Self::Paused { .. } | Self::Overdue(_) => theme.warning,
            Self::Ran { .. } | Self::Off | Self::Unknown => theme.label,
        }
    }
}

/// Formats an age without seconds, so that the screen rarely changes.
fn time_since(at: Timestamp, context: &Context) -> String {
    let time = elapsed(at, context.now);
    if time.as_secs() < 60 { "<1m".to_owned() } else { age(time) }
}

/// Returns the other program that scales the cluster, or would without a pause.
pub fn other_scaler(cluster: &ClusterState) -> Option<&ScalerHeartbeat> {
    let observation = cluster.observation()?;
    let others =
        observation.scaler_heartbeats.iter().filter(|heartbeat| !is_own(heartbeat, cluster));
    observation.main_scaler(others, &cluster.spec)
}

/// Returns true for a tag of this program. The name alone does not tell, because the service may
/// run on the same machine.
fn is_own(heartbeat: &ScalerHeartbeat, cluster: &ClusterState) -> bool {
    if cluster.policy.mode == ScalingMode::Advise || !heartbeat.is_of(&cluster.host) {
        return false;
    }

    // The tag is still read for a moment after autoscaling was turned off.
    let was_on_then = cluster.events.iter().any(|event| {
        matches!(event.kind, EventKind::Autoscaling { on: false }) && event.at >= heartbeat.at
    });
    cluster.auto || was_on_then
}

/// Formats the end of a pause, with its day unless that is today.
pub fn format_end(until: Timestamp, context: &Context) -> String {
    let zone = &context.options.zone;
    let end = until.to_zoned_datetime(zone.clone());
    let today = context.now.to_zoned_datetime(zone.clone()).date();
    end.strftime(if end.date() == today { "%H:%M" } else { "%b %-d %H:%M" }).to_string()
}
