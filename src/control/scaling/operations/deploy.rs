//! Starts a release, or takes it back: writes the release to the base droplet. `replace` does the
//! rest, step by step.

use crate::control::scaling::plan::{PlanContext, UPGRADE_OTHERS, format_price};
use crate::control::scaling::result::{Done, DropletResult, OperationError};
use crate::control::scaling::run::Run;
use crate::control::scaling::{Change, OperationKind, Phase, Plan, host_name, release_tags};
use crate::io::cloud::{ApiRequest, DynCloud};
use crate::model::cluster::{
    Member, Observation, Release, ReleaseKind, ReleaseRecord, Role, SnapshotProof, Verdict,
    deploying_tag, format_duration, plural, renewing_tag, short_list,
};
use crate::model::policy::{NotReleased, Refusal, ScalingAction};
use crate::model::release::{
    Deployment, ReleaseStart, Rollout, deploy_command, is_replaceable, release_batches,
    release_step_duration,
};

impl OperationKind {
    /// Starts a release, or takes it back.
    pub const DEPLOY: &'static Self = &Self {
        key: "deploy",
        name: "Release",
        activity: "Starting a release",
        title: "Release",
        button: "start",
        questions: ["Release it?"; 2],
        direction: ScalingAction::NoChange,
        is_scaling: false,
        phases: &[Phase::Lock, Phase::Mark],
        request: |_| None,
    };
}

impl Deployment {
    /// Returns the title of its confirmation.
    pub(crate) fn title(&self) -> String {
        match (self.is_undo(), self.is_resumed, self.is_renewal()) {
            (true, ..) => format!("Roll back to {}", self.snapshot),
            (_, true, _) => "Continue the release".to_owned(),
            (_, _, true) => "Renew all clones".to_owned(),
            _ => format!("Release {}", self.snapshot),
        }
    }
}

/// Plans to write this release. A lock does not prevent that: the start waits for it.
pub fn plan(deployment: &Deployment, context: &PlanContext<'_>) -> Result<Plan, Refusal> {
    let PlanContext { observation, spec, policy, .. } = *context;
    let (base, change) = (observation.require_base(spec)?, Change::Deploy(deployment.clone()));
    let after = match deployment.check(observation, spec, policy)? {
        ReleaseStart::Write(after) => after,
        ReleaseStart::Unneeded => {
            return Err(NotReleased::InUse { version: deployment.snapshot.clone() }.into());
        }
        ReleaseStart::Running => {
            return Ok(context.plan_one(change, base, CONTINUE.to_owned(), Vec::new()));
        }
    };
    let rollout = Rollout::running(&after, spec, policy).ok_or(NotReleased::NotRunning)?;
    let prefix = &spec.clone_prefix;
    let tags = [running_tag(&rollout), "<record>".to_owned(), rollout.release.tag(prefix)];
    let old = base.droplet.tags.iter().filter(|tag| Release::parse(prefix, tag).is_some());
    let requests = tags.iter().flat_map(|tag| ApiRequest::add_tag(tag, base.droplet.id));
    let requests = requests.chain(old.map(|tag| ApiRequest::delete_tag(tag))).collect();
    if rollout.is_continued_from(observation) {
        return Ok(context.plan_one(change, base, CONTINUE.to_owned(), requests));
    }
    let (goal, effort) =
        (describe_goal(&rollout) + &describe_base(&rollout, base), describe_effort(&rollout));
    let text = format!(
        "{goal}{}\n\n{}",
        effort.map(|effort| format!("\n{effort}")).unwrap_or_default(),
        remarks(&rollout, observation)
    );
    let warnings = warn_of_rejection(deployment, observation)
        .into_iter()
        .chain(warnings(deployment, &rollout))
        .collect();
    let plan = Plan { warnings, ..context.plan_one(change, base, text, requests) };
    if !deployment.lacks_snapshot() {
        return Ok(plan);
    }
    let (name, base) = (&deployment.snapshot, &base.droplet);
    let text = format!(
        "Take snapshot {name} of {} while it runs. That takes {SNAPSHOT_TIME}.\n{}",
        base.name, plan.text
    );
    Ok(Plan { text, requests: vec![ApiRequest::take_snapshot(base.id, name)], ..plan })
}

/// How long DigitalOcean takes for a snapshot.
pub const SNAPSHOT_TIME: &str = "1 to 3 minutes per GB of used disk space";

const KEEP_BASE: &str = "Do not delete it: its tags hold the state of the cluster.";

const CONTINUE: &str = "Continue the running release.";

fn running_tag(rollout: &Rollout<'_>) -> String {
    let tag = if rollout.is_renewal() { renewing_tag } else { deploying_tag };
    tag(&rollout.spec.clone_prefix, rollout.record.id, rollout.record.at)
}

fn describe_goal(rollout: &Rollout<'_>) -> String {
    let (target, count) = (rollout.target(), rollout.outdated().len());
    let version =
        format!("snapshot {} ({})", rollout.observation.image_name(target.image), target.size);
    let has_room = rollout.observation.count() < rollout.policy.max;
    let replaced = match count {
        0 if rollout.is_trial() && has_room => "it stays".to_owned(),
        0 if rollout.needs_lasting_clone() => "1 clone is added".to_owned(),
        0 => "no clone has to be replaced".to_owned(),
        1 => "1 clone is replaced".to_owned(),
        _ => format!("{count} clones are replaced"),
    };
    match rollout.record.kind {
        ReleaseKind::Release if rollout.is_renewal() => format!(
            "Renew the clones of cluster {} from {version}. One new droplet, the canary, goes \
             first. If it works, {replaced}.",
            rollout.spec.name
        ),
        ReleaseKind::Cancel if rollout.is_renewal() => "Stop the renewal: new droplets that have \
                                                        not replaced a clone yet are removed."
            .to_owned(),
        ReleaseKind::Release => format!(
            "Release {version} to cluster {}. One new droplet, the canary, goes first. If it \
             works, {replaced}.",
            rollout.spec.name
        ),
        ReleaseKind::Cancel => {
            format!("Stop the release: its new droplet is removed, and {version} stays in use.")
        }
        ReleaseKind::Undo => format!("Roll back: {replaced}, and {version} is in use again."),
        ReleaseKind::Repair => format!("Keep {version} in use: {replaced}."),
    }
}

fn describe_base(rollout: &Rollout<'_>, base: &Member) -> String {
    let (name, price) = (&base.droplet.name, format_price(rollout.price()));
    let retired = format!(
        "takes the place of {name}, which leaves the load balancer, keeps running and is still \
         billed. {KEEP_BASE}"
    );
    if rollout.must_retire_base() {
        format!(" One more clone ({price}) {retired}")
    } else if rollout.record.returns_base {
        format!(" If it works, {name} returns to the load balancer.")
    } else if rollout.record.retires_base && rollout.is_trial() && base.is_in_rotation() {
        let old =
            rollout.observation.size(&rollout.release.in_use.size).and_then(|size| size.price);
        format!(" If it fails, one more clone ({}) {retired}", format_price(old))
    } else {
        String::new()
    }
}

/// Returns what is good to know. It comes last, as a paragraph of its own.
fn remarks(rollout: &Rollout<'_>, before: &Observation) -> String {
    let continuation = format!("If dropscale stops here, {}.", rollout.continuation());
    if before.release.is_some() {
        return continuation;
    }
    let older = "stop scaling during a release, and may create the old version after it";
    format!("{continuation} This is the cluster's first release, so {UPGRADE_OTHERS} {older}.")
}

/// Says how long it takes and what it costs, unless there is nothing to do.
fn describe_effort(rollout: &Rollout<'_>) -> Option<String> {
    let count = rollout.outdated().len() + usize::from(rollout.needs_lasting_clone());
    if count == 0 && !rollout.is_trial() {
        return None;
    }
    let Ok(room) = rollout.room(false) else {
        return Some(
            "There is no room for more droplets, so each clone is removed before its successor \
             starts."
                .to_owned(),
        );
    };
    let batches = if rollout.is_going_back() { vec![count] } else { release_batches(count) };
    let steps: usize = batches.iter().map(|batch| batch.div_ceil(room)).sum();
    let timing = &rollout.spec.timing;
    // Droplets that are not judged need one sample.
    let saved = timing.metrics_step * if rollout.is_judged() { 0 } else { 4 };
    let step = release_step_duration(timing).saturating_sub(saved)
        + rollout.observation.preparation_time();
    let time = step.saturating_mul(u32::try_from(steps).unwrap_or(u32::MAX));
    let work = if rollout.spec.has_load_balancer() { "requests" } else { "jobs" };
    let overlap = if rollout.is_renewal() {
        String::new()
    } else {
        format!(" Meanwhile both versions get {work}.")
    };
    let total = rollout
        .monthly_costs()
        .map(|(_, total)| format!(" Afterwards the cluster costs ${total:.2}/mo."));
    Some(format!(
        "This takes about {}, with up to {} more at a time ({} each).{overlap}{}",
        format_duration(time),
        plural(batches.into_iter().max().unwrap_or(1).min(room), "droplet"),
        format_price(rollout.price()),
        total.unwrap_or_default(),
    ))
}

/// Warns if the version was rejected or rolled back. A new snapshot of an unchanged base droplet
/// contains that version again.
fn warn_of_rejection(deployment: &Deployment, observation: &Observation) -> Option<String> {
    if deployment.is_fresh {
        let warning = observation.warn_of_version(observation.base_member()?)?;
        return Some(format!("unless you have corrected it, {warning}"));
    }
    Some(format!(
        "{} was {}",
        deployment.snapshot,
        observation.rejection(deployment.version().image)?
    ))
}

fn warnings(deployment: &Deployment, rollout: &Rollout<'_>) -> Vec<String> {
    let Rollout { observation, spec, release, .. } = *rollout;
    let mut warnings = Vec::new();
    warnings.extend(rollout.expected_unchecked().map(|why| Verdict::NotChecked(why).to_string()));
    if deployment.is_fresh && observation.is_resized() {
        let (name, command) = (
            observation.image_name(release.in_use.image),
            deploy_command(release.in_use.image, observation),
        );
        warnings.push(format!(
            "this replaces {name}, too. To change only the size, run `{command} --size {}`",
            release.other.size
        ));
    }
    let stays = |member: &&Member| {
        member.role != Role::Base && !is_replaceable(member, spec) && !member.is_unfinished()
    };
    let staying: Vec<&Member> =
        observation.members.iter().filter(stays).filter(|m| rollout.is_outdated(m)).collect();
    if !staying.is_empty() {
        let names = short_list(&staying, |member| member.droplet.name.clone());
        warnings.push(format!(
            "{names} will not be replaced: protected, off, detached, or not created by dropscale"
        ));
    }
    if let Some(limit) =
        rollout.must_drain_for_room().filter(|_| observation.finishing().next().is_none())
    {
        warnings.push(format!(
            "{limit}, so the first clone leaves to make room, and gets no successor"
        ));
    }
    if let Some(base) = rollout.other_base().filter(|_| !rollout.record.retires_base) {
        let name = &base.droplet.name;
        let advice = if spec.has_load_balancer() {
            "With --retire-base, a clone takes its place"
        } else {
            "Update it by hand"
        };
        let version = if observation.runs_rejected(base) {
            "a version that was rolled back"
        } else {
            "another version"
        };
        warnings.push(format!("the base droplet {name} goes on serving {version}. {advice}"));
    }
    warnings.extend(observation.pause().map(|remaining| {
        format!("{}, and the release waits for that", Refusal::Paused { remaining })
    }));
    warnings.extend(
        observation
            .lock()
            .map(|_| "this starts when the running operation has finished".to_owned()),
    );
    warnings
}

impl Run {
    /// Writes the release.
    pub async fn deploy(
        &self,
        deployment: &Deployment,
    ) -> Result<Vec<DropletResult>, OperationError> {
        self.work_on_one(async |work, observation, base| {
            // The plan allows a lock, which can also be on the base droplet of another
            // configuration.
            PlanContext {
                observation,
                spec: &self.spec,
                policy: &self.policy,
                options: self.plan_options(),
            }
            .check_unlocked()?;
            work.enter(Phase::Mark);
            let continued = || Done::sentence("Release continued".to_owned());
            let policy = self.policy.in_force(observation);
            let ReleaseStart::Write(after) = deployment.check(observation, &self.spec, &policy)?
            else {
                return Ok(continued());
            };
            let rollout = Rollout::running(&after, &self.spec, &policy)
                .ok_or(Refusal::from(NotReleased::NotRunning))?;
            let is_new = !rollout.is_continued_from(observation);
            let host = if is_new { host_name() } else { rollout.record.host.clone() };
            let record = ReleaseRecord { host, ..rollout.record.clone() };
            if deployment.is_fresh && is_new {
                // Without it, the snapshot is only never deleted.
                let proof = SnapshotProof::new(
                    base.droplet.id,
                    deployment.version().image,
                    &deployment.snapshot,
                );
                self.attempt(self.cloud.create_tag(&proof.tag(&self.spec.clone_prefix))).await;
            }
            if is_new {
                release_tags::approve_deletions(work, &record).await?;
            }
            // Earlier versions of dropscale must stop before they see clones of another version.
            work.tag(&running_tag(&rollout), base.droplet.id).await?;
            let number =
                release_tags::write_release(work, rollout.release, &record, observation).await?;
            // In an outdated list, the release would seem to have ended.
            drop(
                work.read_cluster_until(|seen| {
                    seen.release.as_ref().is_some_and(|release| release.number >= number)
                })
                .await,
            );
            let goal = match record.kind {
                ReleaseKind::Release if rollout.is_renewal() => "renewing",
                ReleaseKind::Cancel if rollout.is_renewal() => "stopping the renewal of",
                ReleaseKind::Release => "trying",
                ReleaseKind::Cancel | ReleaseKind::Undo => "rolling back to",
                ReleaseKind::Repair => "completing",
            };
            let text = format!("Release started: {goal} {}", after.version_name(&record.version));
            Ok(if is_new { Done::sentence(text) } else { continued() })
        })
        .await
    }
}
