//! Hides what may contain a key from clients without the secret. Any user of this machine can be such
//! a client, also one who may read neither the configuration nor the log.

use std::sync::Arc;

use crate::config::Config;
use crate::control::worker::{AppState, Evaluation};
use crate::model::cluster::{LogSource, Problem};
use crate::model::findings::FindingKind;

/// Returns the configuration without the text of `logs.command` among its settings.
pub fn config(config: &Config) -> Config {
    let mut config = config.clone();
    for cluster in &mut config.clusters {
        if matches!(cluster.spec.logs, LogSource::Command(_))
            && let Some(setting) = cluster.settings.iter_mut().find(|it| it.key == "logs")
        {
            "(hidden)".clone_into(&mut setting.value);
        }
    }
    config
}

/// Returns the state without the errors of custom metrics in its observations and problems.
pub fn state(state: &AppState) -> AppState {
    let mut state = state.clone();
    for cluster in &mut state.clusters {
        if let Some(evaluation) = &mut cluster.evaluation {
            redact_evaluation(evaluation);
        }
    }
    state
}

fn redact_evaluation(evaluation: &mut Evaluation) {
    for problem in &mut Arc::make_mut(&mut evaluation.observation).problems {
        redact_problem(problem);
    }

    let mut findings = evaluation.findings.to_vec();
    for finding in &mut findings {
        if let FindingKind::Problem(problem) = &mut finding.kind {
            redact_problem(problem);
        }
    }
    evaluation.problems = Arc::new(evaluation.problems.with_findings(&findings));
    evaluation.findings = Arc::new(findings);
}

fn redact_problem(problem: &mut Problem) {
    if let Problem::OwnMetric { error, .. } = problem {
        "the service's log has the error".clone_into(error);
    }
}
