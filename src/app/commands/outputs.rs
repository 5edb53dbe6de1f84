//! What the commands would say about a cluster, for tests in virtual time.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use super::start::doctor;
use super::text;
use super::watch::history;
use crate::app::program::cluster_flags::ClusterFlags;
use crate::app::program::console::{Console, Style};
use crate::app::program::json::{self, DropletHistory, StatusValues};
use crate::app::program::options::{Global, Output};
use crate::app::program::session::Session;
use crate::config::Environment;
use crate::control::doctor::check_capacity;
use crate::control::scaling::Nonces;
use crate::control::worker::{AppState, ClusterSetup, Controller, Evaluation};
use crate::io::cloud::Usage;
use crate::model::cluster::{ClusterSpec, Metric, ToAdvice, advise};
use crate::simulator::SimulatedCloud;

#[derive(Debug, Clone)]
pub struct CommandOutputs {
    pub status: String,
    pub status_json: Value,
    /// The problems that `doctor` finds without further requests.
    pub doctor: Vec<String>,
    /// The warning that `down` would show, by the name of the droplet that would be removed.
    pub warnings_of_down: BTreeMap<String, String>,
}

impl CommandOutputs {
    /// Describes the first cluster, once it has been read.
    pub fn of(state: &AppState) -> Option<Self> {
        let cluster = state.clusters.first()?;
        let evaluation = cluster.evaluation.as_ref()?;
        Some(Self::describe(evaluation, &cluster.history.droplets, &cluster.spec, cluster.auto))
    }

    /// Lets `status` and `doctor` each read the cluster for themselves.
    pub async fn read(
        cloud: &Arc<SimulatedCloud>,
        setup: &ClusterSetup,
        nonces: &Nonces,
    ) -> Option<Self> {
        let examine = async |metrics: Vec<Metric>| {
            let mut controller = Controller::new(
                cloud.clone(),
                cloud.hooks(),
                Arc::clone(&setup.spec),
                Arc::clone(&setup.policy),
                Duration::ZERO,
                Arc::clone(nonces),
            );
            controller.show(&metrics, Duration::ZERO);
            let evaluation = controller.examine().await.ok()?;
            Some(Self::describe(&evaluation, controller.history().0.droplets(), &setup.spec, false))
        };
        let (of_status, of_doctor) =
            tokio::join!(examine(Session::status_metrics()), examine(doctor::metrics()));
        Some(Self { doctor: of_doctor?.doctor, ..of_status? })
    }

    /// Returns what `history` prints on a machine with this state folder, with one line for each row.
    pub async fn history(
        cloud: &Arc<SimulatedCloud>,
        setup: &ClusterSetup,
        folder: &Path,
    ) -> Option<String> {
        let global = Global { output: Some(Output::Text), ..Global::default() };
        let mut console = Console::new(&global, &Environment::default());
        console.style = Style { width: Some(1000), ..Style::default() };
        history::table(cloud, &setup.spec, folder, console).await.ok()
    }

    /// Returns the first words of the likely cause that a control loop has published.
    pub fn cause_in(state: &AppState) -> Option<&str> {
        Some(&state.clusters.first()?.cause()?.summary)
    }

    /// Returns true if the likely cause rests on earlier samples, which a single command lacks.
    pub fn is_cause_kept(state: &AppState) -> bool {
        state
            .clusters
            .first()
            .and_then(|cluster| cluster.cause())
            .is_some_and(|cause| cause.is_kept)
    }

    fn describe(
        evaluation: &Evaluation,
        history: &DropletHistory,
        spec: &ClusterSpec,
        scales_here: bool,
    ) -> Self {
        let Evaluation { observation, findings, policy, .. } = evaluation;
        let assessment = &evaluation.assessment;
        let values = StatusValues {
            evaluation,
            history,
            spec,
            policy,
            usage: Usage::default(),
            command_flags: &ClusterFlags::default(),
            certificates: &[],
            scales_here,
        };

        let change = evaluation.problems.change_after_harm();
        let notes = check_capacity(assessment.harm, change, findings, observation, policy);
        let mut doctor: Vec<String> = notes.into_iter().map(|note| note.problem.plain()).collect();
        doctor.extend(
            values.problems().iter().map(|it| advise!("{}. {}", it.what, it.consequence).plain()),
        );

        let mut warnings_of_down = BTreeMap::new();
        for droplet in observation.members.iter().map(|member| &member.droplet) {
            if let Some(warning) = assessment.removal_warning(&[droplet.id], observation, policy) {
                warnings_of_down.insert(droplet.name.clone(), warning.to_advice().plain());
            }
        }
        Self {
            status: text::status(values, Style::default()),
            status_json: json::status(values),
            doctor,
            warnings_of_down,
        }
    }
}
