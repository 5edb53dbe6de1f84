//! What the commands would say about the state of a control loop, for tests in virtual time.

use std::collections::BTreeMap;

use serde_json::Value;

use super::text;
use crate::app::program::cluster_flags::ClusterFlags;
use crate::app::program::console::Style;
use crate::app::program::json::{self, StatusValues};
use crate::control::doctor::check_capacity;
use crate::control::worker::{AppState, Evaluation};

#[derive(Debug)]
pub struct CommandOutputs {
    pub status: String,
    pub status_json: Value,
    /// The problems that `doctor` finds without further requests.
    pub doctor: Vec<String>,
    /// By the name of the clone that would be removed.
    pub warnings_of_down: BTreeMap<String, String>,
}

impl CommandOutputs {
    /// Describes the first cluster, once it has been read.
    pub fn of(state: &AppState) -> Option<Self> {
        let cluster = state.clusters.first()?;
        let evaluation = cluster.evaluation.as_ref()?;
        let Evaluation { observation, findings, policy, .. } = evaluation;
        let assessment = &evaluation.assessment;
        let values = StatusValues {
            evaluation,
            history: &cluster.history.droplets,
            spec: &cluster.spec,
            policy,
            usage: state.usage,
            command_flags: &ClusterFlags::default(),
            certificates: &[],
            scales_here: cluster.auto,
        };

        let notes = check_capacity(assessment.harm, findings, observation, policy);
        let mut doctor: Vec<String> = notes.into_iter().map(|note| note.problem).collect();
        doctor.extend(values.problems().iter().map(|problem| problem.what.clone()));

        let mut warnings_of_down = BTreeMap::new();
        for droplet in observation.members.iter().map(|member| &member.droplet) {
            if let Some(warning) = assessment.removal_warning(&[droplet.id], observation, policy) {
                warnings_of_down.insert(droplet.name.clone(), warning);
            }
        }
        Some(Self {
            status: text::status(
                values,
                Style { color: false, ascii: false, wide: false, width: None },
            ),
            status_json: json::status(values),
            doctor,
            warnings_of_down,
        })
    }
}
