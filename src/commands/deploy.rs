//! `deploy`: releases a new version to all clones, and waits until that has ended. Any machine that scales the cluster continues if this
//! one stops.

use std::collections::BTreeSet;

use serde_json::json;

use super::scale::{CONFIRMED, Operator, Preview, confirm, exit_code, outcome};
use crate::cli::DeployArgs;
use crate::cloud::{ApiRequest, Cloud};
use crate::cluster::{Image, Observation, ReleaseState};
use crate::observe::find_image;
use crate::policy::{Refusal, next_release_step};
use crate::program::Stream;
use crate::program::console::Console;
use crate::program::exit::{Exit, Failure};
use crate::program::session::Session;
use crate::scaling::{Change, Deployment, Operation, Outcome, Plan};
use crate::setup::{Builder, SNAPSHOT_TIME};
use crate::worker::Evaluation;

/// Runs the command.
pub async fn run(args: &DeployArgs, session: &Session, console: Console) -> Result<Exit, Failure> {
    let mut controller = session.scaling_controller();
    let evaluation = controller.evaluate().await?;
    let observation = &evaluation.observation;
    if observation.releasing.is_some() && args.snapshot.is_none() && !args.undo && !session.dry_run {
        require_changes(session)?;
        confirm(args.yes, "A release is running. Continue it?", console)?;
        return follow(&mut Operator::new(controller, session, console)?, session, console, false, None).await;
    }
    check_price(args, &evaluation, session).await?;
    let deployment = if args.undo {
        let undo = Deployment::undo(observation);
        undo.ok_or_else(|| Failure::new(Exit::Refused, "there is no release to take back"))?
    } else {
        let Some(image) = find_or_take_snapshot(args, observation, session, console).await? else {
            return Ok(Exit::Done);
        };
        start(args, &image, observation, session)?
    };
    let (spec, release) = (session.spec(), &deployment.release);
    let mut clones = observation.members.iter().filter(|member| crate::policy::is_replaceable(member, spec));
    if release.in_use == release.other
        && observation.releasing.is_none()
        && clones.all(|clone| release.in_use.is_of(&clone.droplet, spec) == Some(true))
    {
        return super::pause::report(&format!("{} is in use already", deployment.snapshot), console);
    }
    let change = Change::Deploy(deployment);
    let plan = change.plan(observation, session.spec(), &evaluation.policy, CONFIRMED)?;
    let question = change.kind().questions[0];
    if !Preview::new(&plan, console.style).confirm(args.yes, question, Stream::Out, session, console)? {
        return Ok(Exit::Done);
    }
    let superseded = observation.release.as_ref().map(|release| release.other.image);
    let mut operator = Operator::new(controller, session, console)?;
    let state = operator.scale(Operation::requested(change), &evaluation).await?;
    if !state.outcome.as_ref().is_some_and(Outcome::is_done) {
        return Err(Failure::new(exit_code(&state), outcome(&state)));
    }
    follow(&mut operator, session, console, args.undo, superseded).await
}

/// Refuses another size if the clones would cost more than the spending limit.
async fn check_price(args: &DeployArgs, evaluation: &Evaluation, session: &Session) -> Result<(), Failure> {
    let Some((slug, limit)) = args.size.as_ref().zip(evaluation.policy.max_monthly_cost) else { return Ok(()) };
    let price = session.client.sizes().await?.into_iter().find(|size| size.slug == *slug).and_then(|size| size.price);
    let clones = evaluation.observation.count().saturating_sub(1).max(1) as f64;
    match price {
        Some(price) if evaluation.observation.cost().monthly + price.monthly * clones <= f64::from(limit) => Ok(()),
        _ => Err(Refusal::SpendingLimit { limit, is_price_known: price.is_some() }.into()),
    }
}

/// Refuses with `--read-only`.
fn require_changes(session: &Session) -> Result<(), Refusal> {
    if session.config.read_only { Err(Refusal::ReadOnly) } else { Ok(()) }
}

/// Returns the snapshot to release. Takes a new one if none is named, except in a dry run.
async fn find_or_take_snapshot(
    args: &DeployArgs,
    observation: &Observation,
    session: &Session,
    console: Console,
) -> Result<Option<Image>, Failure> {
    if let Some(name) = &args.snapshot {
        return Ok(Some(find_image(&*session.client, name).await?.map_err(Refusal::from)?));
    }
    let base = &observation.require_base(session.spec()).map_err(Refusal::from)?.droplet;
    let name = format!("{}-{}", session.spec().clone_prefix, observation.at.strftime("%Y%m%d-%H%M"));
    let text = format!(
        "Take snapshot {name} of {} and release it to all clones. The snapshot takes {SNAPSHOT_TIME}.\n",
        base.name
    );
    if session.dry_run {
        let requests = vec![ApiRequest::take_snapshot(base.id, &name)];
        let preview = Preview { document: json!({ "requests": requests }), requests, text, warnings: Vec::new() };
        preview.confirm(args.yes, "", Stream::Out, session, console)?;
        return Ok(None);
    }
    require_changes(session)?;
    console.note(text.trim_end());
    confirm(args.yes, "Take it?", console)?;
    let report = |text: &str| console.note(text);
    let image = Builder::new(&*session.client, &report).take_snapshot(base, &name).await;
    image.map(Some).map_err(|error| Failure::new(Exit::Failed, error.to_string()))
}

/// Returns the release that tries this snapshot.
fn start(
    args: &DeployArgs,
    image: &Image,
    observation: &Observation,
    session: &Session,
) -> Result<Deployment, Failure> {
    let in_use = observation.version_in_use(session.spec()).map_err(Refusal::from)?;
    let size = args.size.as_ref().unwrap_or(&in_use.size).clone();
    Ok(Deployment::start(image, &size, args.extra, in_use, observation))
}

/// Makes the steps of the release until it has ended.
async fn follow(
    operator: &mut Operator<'_>,
    session: &Session,
    console: Console,
    is_undo: bool,
    superseded: Option<u64>,
) -> Result<Exit, Failure> {
    loop {
        // A failing API may recover.
        if !operator.signals.was_received
            && let Ok(evaluation) = operator.controller.evaluate().await
        {
            let Some(step) = next_release_step(&evaluation.observation, session.spec()) else {
                let mut unused = unused_snapshots(&evaluation.observation, session).await;
                unused.retain(|image| Some(image.id) == superseded);
                return report(&evaluation, &unused, console, is_undo);
            };
            tracing::debug!(?step, "next step of the release");
            match evaluation.plan_requested_release(session.spec()) {
                Some(Plan { change: Change::Recover, .. }) => {
                    operator.clean_up(&evaluation).await?;
                    continue;
                }
                Some(plan) => {
                    console.note(&plan.text);
                    let state = operator.run(Operation::requested(plan.change)).await?;
                    console.note(outcome(&state));
                    continue;
                }
                None => {}
            }
        }
        if !operator.wait().await {
            let text = "the release continues when a machine scales the cluster, or with the next `dropscale deploy`. \
                        To go back, run `dropscale deploy --undo`";
            return Err(Failure::new(Exit::Failed, text));
        }
    }
}

/// Returns the snapshots of the base droplet that no droplet, no release and no configuration needs. The one before the release stays,
/// so that it can be taken back.
async fn unused_snapshots(observation: &Observation, session: &Session) -> Vec<Image> {
    let Some(release) = &observation.release else { return Vec::new() };
    let images = observation.members.iter().filter_map(|member| Some(member.droplet.image.as_ref()?.id));
    let needed: BTreeSet<u64> = images.chain([release.in_use.image, release.other.image]).collect();
    let is_unused = |image: &Image| {
        let is_configured = [&image.name, &image.id.to_string()].contains(&&session.spec().snapshot);
        image.droplet.is_some() && image.droplet == observation.base && !needed.contains(&image.id) && !is_configured
    };
    // Without an answer, there is nothing to say.
    session.client.snapshots().await.unwrap_or_default().into_iter().filter(is_unused).collect()
}

/// Shows how the release ended.
fn report(evaluation: &Evaluation, unused: &[Image], console: Console, is_undo: bool) -> Result<Exit, Failure> {
    let release = evaluation.observation.release.as_ref();
    let is_accepted = release.is_some_and(|release| release.state == ReleaseState::Accepted);
    let name = release.map(|release| evaluation.observation.image_name(release.in_use.image)).unwrap_or_default();
    let text = match (is_accepted, is_undo) {
        (true, _) => format!("{name} runs on all clones"),
        (false, true) => format!("{name} is in use again"),
        (false, false) => format!("the new version does not work, so {name} is in use again"),
    };
    let is_success = is_accepted || is_undo;
    let document = || json!({ "success": is_success, "msg": text, "release": release });
    if !unused.is_empty() {
        let ids: Vec<String> = unused.iter().map(|image| image.id.to_string()).collect();
        console.note(&format!(
            "This cluster no longer needs these snapshots: {}. To delete them, run `doctl compute snapshot delete {}`",
            unused.iter().map(|image| image.name.as_str()).collect::<Vec<_>>().join(", "),
            ids.join(" "),
        ));
    }
    console.show(document, || format!("{text}\n"))?;
    Ok(if is_success { Exit::Done } else { Exit::Failed })
}
