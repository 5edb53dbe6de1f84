//! What is wrong with a cluster at a moment, as the recording keeps it. Events only have a text,
//! which no code may interpret.

use serde::{Deserialize, Serialize};

use crate::control::worker::ClusterState;
use crate::io::live::Anomaly;
use crate::model::findings::FindingKind;
use crate::model::policy::{Decision, LoadDiagnosis, LoadSource, Refusal};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Symptom {
    Unhealthy,
    Off,
    DiskFull,
    /// The warning about server errors is on.
    ErrorWarning,
    /// Autoscaling needs more droplets than this maximum.
    AtMaximum {
        droplets: usize,
    },
    AtSpendingLimit,
    Runaway {
        program: String,
    },
    LowMemory {
        program: String,
    },
    OutOfMemory,
    StolenCpu,
    /// Visitors suffer while the droplets have CPU to spare.
    Stall,
    /// Old droplets are full, and new ones idle.
    UnevenWork,
    /// One droplet is overloaded, and the others are not.
    Busiest,
    /// A symptom that a later version of dropscale has recorded.
    #[serde(other)]
    Unknown,
}

/// A symptom of a droplet, or of the whole cluster.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Sighting {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub droplet: Option<u64>,
    #[serde(flatten)]
    pub symptom: Symptom,
}

impl Symptom {
    pub(super) fn of_anomaly(anomaly: &Anomaly) -> Option<Self> {
        Some(match anomaly {
            Anomaly::OomKill { .. } => Self::OutOfMemory,
            Anomaly::DiskFull(disk) if disk.is_read_only => return None,
            Anomaly::DiskFull(_) | Anomaly::InodesUsed { .. } => Self::DiskFull,
            Anomaly::DiskFills { .. } => return None,
            Anomaly::Runaway { program, .. } => Self::Runaway { program: program.name.to_string() },
            Anomaly::LowMemory { largest, .. } => {
                Self::LowMemory { program: largest.name.to_string() }
            }
            Anomaly::StolenCpu { .. } => Self::StolenCpu,
        })
    }
}

/// Returns the symptoms of the last refresh. Failed health checks are left to the lanes, which
/// older recordings have, too.
pub(super) fn sightings(cluster: &ClusterState) -> Vec<Sighting> {
    let mut sightings = Vec::new();
    for finding in cluster.findings() {
        let symptom = match finding.kind {
            FindingKind::Off => Symptom::Off,
            FindingKind::DiskFull { .. } => Symptom::DiskFull,
            FindingKind::ServerErrors { .. } => Symptom::ErrorWarning,
            _ => continue,
        };
        sightings.push(Sighting { droplet: finding.droplet.map(|id| id.0), symptom });
    }

    let Some(decision) = cluster.decision() else { return sightings };
    sightings.extend(cluster.evaluation.as_ref().and_then(|it| diagnosed(&it.diagnosis, decision)));
    for refusal in &decision.blocked_by {
        let symptom = match refusal {
            Refusal::AtMaximum { max, .. } => Symptom::AtMaximum { droplets: *max },
            Refusal::SpendingLimit { .. } => Symptom::AtSpendingLimit,
            _ => continue,
        };
        sightings.push(Sighting { droplet: None, symptom });
    }
    sightings
}

fn diagnosed(diagnosis: &LoadDiagnosis, decision: &Decision) -> Option<Sighting> {
    let concern = diagnosis.concerns(decision).into_iter().find(|it| it.needs_attention)?;
    let symptom = match concern.cause {
        LoadSource::OneDroplet if diagnosis.has_overloaded_droplet() => Symptom::Busiest,
        LoadSource::UnevenWork => Symptom::UnevenWork,
        LoadSource::Shared if diagnosis.is_stall() => Symptom::Stall,
        _ => return None,
    };
    Some(Sighting { droplet: concern.droplet.map(|id| id.0), symptom })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_symptom_of_a_later_version_does_not_cost_its_line() {
        let text =
            r#"[{"droplet":7,"kind":"on_fire","degrees":451},{"kind":"at_maximum","droplets":6}]"#;
        let read: Vec<Sighting> = serde_json::from_str(text).unwrap();
        let symptoms: Vec<Symptom> = read.into_iter().map(|sighting| sighting.symptom).collect();
        assert_eq!(symptoms, [Symptom::Unknown, Symptom::AtMaximum { droplets: 6 }]);
    }
}
