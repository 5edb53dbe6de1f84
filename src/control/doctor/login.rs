//! What only a login shows: the surveys, and whether the key runs the hooks and the probe.

use std::time::Duration;

use futures::future;

use super::{Balancer, Diagnosis, Survey, Topic};
use crate::io::cloud::digitalocean::Client;
use crate::io::hook::{CloneHooks, HookCommand, HookError};
use crate::io::live::{ProbeFailure, try_probe};
use crate::io::ssh::Ssh;
use crate::model::cluster::{Droplet, DropletStatus, Nonce, Observation, Role};
use crate::model::findings::Level;

const LIMIT: Duration = Duration::from_secs(20);

/// What `doctor --ssh` has learned.
#[derive(Default)]
pub(crate) struct LoginChecks {
    pub diagnoses: Vec<Diagnosis>,
    pub surveys: Vec<Survey>,
}

pub(crate) async fn check_by_login(
    ssh: &Ssh,
    client: &Client,
    observation: &Observation,
    hooks: &CloneHooks,
    has_fast_path: bool,
) -> LoginChecks {
    let Some(base) = observation.base_member().map(|base| &base.droplet) else {
        return LoginChecks::default();
    };
    let name = &base.name;

    // After a failed login, further attempts could get this machine banned.
    let probe = try_probe(ssh, base).await;
    if let Err(ProbeFailure::Login(error)) = &probe {
        let problem = format!("cannot log in to {name}: {error}");
        let failure = about_base(
            Level::Warning,
            problem,
            "Nothing was checked there.",
            "Try `dropscale ssh`",
        );
        return LoginChecks { diagnoses: vec![failure], surveys: Vec::new() };
    }

    let balancer = observation.load_balancer.as_ref().map_or(Balancer::None, Balancer::Existing);
    let (base_survey, clone_survey, mut failures) = future::join3(
        Survey::of_base(ssh, client, base, balancer, &[]),
        survey_oldest_clone(ssh, observation),
        try_keys(ssh, base, hooks),
    )
    .await;
    if has_fast_path && let Err(error) = probe {
        failures.push(("the probe of the fast path", error.to_string()));
    }

    let mut diagnoses = Vec::new();
    if remote_hooks(hooks).next().is_some() && has_old_dispatcher(ssh, &base_survey).await {
        diagnoses.push(explain_old_dispatcher(name));
    }
    for (what, error) in failures {
        diagnoses.push(about_base(
            Level::Error,
            format!("{what} cannot run on {name}: {error}"),
            "With this key, it fails on every droplet.",
            "Compare the key's line in authorized_keys with docs/hooks.md",
        ));
    }
    diagnoses.push(about_base(
        Level::Info,
        format!("logged in to {name} as you, with your keys"),
        "The service has its own user and key, which were not tried.",
        "Watch its log for errors of SSH",
    ));

    let mut surveys = vec![base_survey];
    surveys.extend(clone_survey);
    LoginChecks { diagnoses, surveys }
}

fn about_base(level: Level, problem: String, consequence: &str, solution: &str) -> Diagnosis {
    Diagnosis::new(level, Topic::BaseDroplet, problem, consequence, solution.to_owned())
}

/// The oldest clone has had the most time to collect data.
async fn survey_oldest_clone(ssh: &Ssh, observation: &Observation) -> Option<Survey> {
    let clones = observation.members.iter().filter(|member| member.role == Role::Clone);
    let running =
        clones.map(|clone| &clone.droplet).filter(|clone| clone.status == DropletStatus::Active);
    let oldest = running.min_by_key(|clone| clone.created_at)?;
    Some(Survey::of_clone(ssh, oldest).await)
}

/// A restricted key shows that by its answer. Another key can read the service's dispatcher.
async fn has_old_dispatcher(ssh: &Ssh, survey: &Survey) -> bool {
    match &survey.facts {
        Some(facts) => facts.has_old_dispatcher,
        None => ssh.is_running(&survey.droplet, &Nonce::new(0)).await == Err(HookError::NotAllowed),
    }
}

fn explain_old_dispatcher(name: &str) -> Diagnosis {
    about_base(
        Level::Warning,
        format!("{name} has the dispatcher of 0.3.0"),
        "Hooks run, but a queue worker can be deleted with its job: if `clone.prepare` outlasts \
         its timeout, or if `printenv` fails there. Hooks also do not wait for cloud-init.",
        "Install assets/dispatch.sh on all droplets again as in docs/hooks.md, and run `dropscale \
         deploy`",
    )
}

/// Returns the name and the line of each hook that runs on droplets.
fn remote_hooks(hooks: &CloneHooks) -> impl Iterator<Item = (&'static str, &String)> {
    let prepare = hooks.prepare.as_ref().and_then(|preparation| match &preparation.command {
        HookCommand::Remote(line) => Some(line),
        HookCommand::Local(_) => None,
    });
    let lines = [prepare, hooks.remote_check.as_ref(), hooks.remote_drain.as_ref()];
    ["`clone.prepare`", "`clone.check`", "`clone.drain`"]
        .into_iter()
        .zip(lines)
        .filter_map(|(name, line)| Some((name, line?)))
}

/// Returns what the key does not run, with the reason. No hook is run, since `clone.drain` would
/// stop the worker.
async fn try_keys(ssh: &Ssh, base: &Droplet, hooks: &CloneHooks) -> Vec<(&'static str, String)> {
    let mut failures = Vec::new();
    for (name, line) in remote_hooks(hooks) {
        if let Err(error) = ssh.try_key(base, line, LIMIT).await {
            failures.push((name, error.to_string()));
        }
    }
    failures
}
