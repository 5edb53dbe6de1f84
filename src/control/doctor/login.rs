//! What only a login shows: the surveys, and whether the key runs the hooks and the probe.

use std::time::Duration;

use futures::future;
use jiff::Timestamp;

use super::{Balancer, Diagnosis, Survey, SurveyLogin, Topic};
use crate::io::cloud::digitalocean::Client;
use crate::io::hook::HookError;
use crate::io::live::{ProbeFailure, try_probe};
use crate::io::ssh::Ssh;
use crate::model::cluster::{
    Advice, CloneSpec, Droplet, DropletStatus, HookCommand, Nonce, Observation, ReleaseState, Role,
    advise,
};
use crate::model::findings::Level;
use crate::util::advice::dropscale;

const LIMIT: Duration = Duration::from_secs(20);

/// What `doctor --ssh` has learned.
#[derive(Default)]
pub(crate) struct LoginChecks {
    pub diagnoses: Vec<Diagnosis>,
    pub surveys: Vec<Survey>,
}

pub(crate) async fn check_by_login(
    login: SurveyLogin<'_>,
    client: &Client,
    observation: &Observation,
    clone: &CloneSpec,
    has_fast_path: bool,
) -> LoginChecks {
    let Some(base) = observation.base_member().map(|base| &base.droplet) else {
        return LoginChecks::default();
    };
    let name = &base.name;
    let ssh = login.ssh;

    // After a failed login, further attempts could get this machine banned.
    let probe = try_probe(ssh, base).await;
    if let Err(ProbeFailure::Login(error)) = &probe {
        let problem = format!("cannot log in to {name}: {error}");
        let solution = if let Some(advice) = login.user_advice(error) {
            advise!("Try {}. {advice}", dropscale("ssh"))
        } else {
            advise!("Try {}", dropscale("ssh"))
        };
        let failure = about_base(Level::Warning, problem, "Nothing was checked there.", solution);
        return LoginChecks { diagnoses: vec![failure], surveys: Vec::new() };
    }

    let balancer = observation.load_balancer.as_ref().map_or(Balancer::None, Balancer::Existing);
    let (base_survey, clone_survey, mut failures) = future::join3(
        Survey::of_base(login, client, base, balancer, &[], snapshot_time(observation, clone)),
        survey_oldest_clone(login, observation),
        try_keys(ssh, base, clone),
    )
    .await;
    if has_fast_path && let Err(error) = probe {
        failures.push(explain_cannot_run("the probe of the fast path", base, &error.to_string()));
    }

    let mut diagnoses = Vec::new();
    if !remote_hooks(clone).is_empty() && has_old_dispatcher(ssh, &base_survey).await {
        diagnoses.push(explain_old_dispatcher(name, observation));
    }
    diagnoses.extend(failures);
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

fn about_base(
    level: Level,
    problem: String,
    consequence: &str,
    solution: impl Into<Advice>,
) -> Diagnosis {
    Diagnosis::new(level, Topic::BaseDroplet, problem, consequence, solution)
}

/// Returns the time after which changes on the base droplet are missing from clones. `None` if
/// clones get their code in another way.
fn snapshot_time(observation: &Observation, clone: &CloneSpec) -> Option<Timestamp> {
    if clone.prepare.is_some() {
        return None;
    }
    let Some(release) = &observation.release else {
        return observation.snapshot.as_ref()?.created_at;
    };

    // A version that is on trial, or was rejected, is no change that someone forgot to release.
    let newest = match release.state {
        ReleaseState::Accepted => observation.snapshot.as_ref()?,
        ReleaseState::Trial | ReleaseState::Rejected => observation.other_snapshot.as_ref()?,
    };
    let is_built_elsewhere = newest.droplet != observation.base;
    if is_built_elsewhere { None } else { newest.created_at }
}

/// Surveys the oldest running clone, which has had the most time to collect local data.
async fn survey_oldest_clone(login: SurveyLogin<'_>, observation: &Observation) -> Option<Survey> {
    let clones = observation.members.iter().filter(|member| member.role == Role::Clone);
    let running =
        clones.map(|clone| &clone.droplet).filter(|clone| clone.status == DropletStatus::Active);
    let oldest = running.min_by_key(|clone| clone.created_at)?;
    Some(Survey::of_clone(login, oldest).await)
}

/// Returns true if the droplet has the dispatcher of 0.3.0. With an unrestricted key, the survey
/// reads it. With a restricted key, the old dispatcher is recognised by refusing a newer request.
async fn has_old_dispatcher(ssh: &Ssh, survey: &Survey) -> bool {
    match &survey.facts {
        Some(facts) => facts.has_old_dispatcher,
        None => ssh.is_running(&survey.droplet, &Nonce::new(0)).await == Err(HookError::NotAllowed),
    }
}

fn explain_old_dispatcher(name: &str, observation: &Observation) -> Diagnosis {
    let for_clones = if observation.is_built_elsewhere() {
        "add it to your next build".into()
    } else {
        advise!("run {}", dropscale("deploy"))
    };
    about_base(
        Level::Error,
        format!("{name} has the dispatcher of 0.3.0"),
        "It refuses every hook.",
        advise!(
            "Install assets/dispatch.sh on all droplets again as in docs/hooks.md, and {}",
            for_clones
        ),
    )
}

fn explain_cannot_run(what: &str, base: &Droplet, error: &str) -> Diagnosis {
    about_base(
        Level::Error,
        format!("{what} cannot run on {}: {error}", base.name),
        "With this key, it fails on every droplet.",
        "Compare the key's line in authorized_keys with docs/hooks.md",
    )
}

struct RemoteHook<'a> {
    name: &'static str,
    line: &'a str,
}

fn remote_hooks(clone: &CloneSpec) -> Vec<RemoteHook<'_>> {
    let mut remote = Vec::new();
    if let Some(preparation) = &clone.prepare
        && let HookCommand::Remote(line) = &preparation.command
    {
        remote.push(RemoteHook { name: "`clone.prepare`", line });
    }
    if let Some(HookCommand::Remote(line)) = &clone.check {
        remote.push(RemoteHook { name: "`clone.check`", line });
    }
    if let Some(HookCommand::Remote(line)) = &clone.drain {
        remote.push(RemoteHook { name: "`clone.drain`", line });
    }
    remote
}

/// Returns what the key does not run, with the reason. No hook is run, since `clone.drain` would
/// stop the queue worker.
async fn try_keys(ssh: &Ssh, base: &Droplet, clone: &CloneSpec) -> Vec<Diagnosis> {
    let mut failures = Vec::new();
    for RemoteHook { name, line } in remote_hooks(clone) {
        if let Err(error) = ssh.try_key(base, line, LIMIT).await {
            failures.push(explain_cannot_run(name, base, &error.to_string()));
        }
    }
    failures
}
