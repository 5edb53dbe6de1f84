//! `replace`: adds a clone, and then removes the named one. A clone that is out of service may be
//! removed without a substitute.

use clap::Args;
use serde_json::json;

use super::busy::{require_present, wait_for_autoscaling};
use crate::app::commands::consent::Consent;
use crate::app::commands::find::find_member;
use crate::app::commands::operator::Operator;
use crate::app::commands::scaling::scale::{self, CONFIRMED, Preview};
use crate::app::commands::steps;
use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::screen::StepEnd;
use crate::app::program::session::Session;
use crate::app::program::{Stream, json as documents};
use crate::control::scaling::{NotReplaced, Outcome, Plan, PlanLine, ReplacementPlan};
use crate::control::worker::{Driver, Evaluation, Replacement};
use crate::model::cluster::{Droplet, DropletId, Observation, Role, advise};
use crate::util::advice;

#[derive(Debug, Clone, Args)]
pub struct ReplaceArgs {
    /// Name or ID of the droplet
    #[arg(value_name = "NAME|ID")]
    pub name: String,
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub(crate) yes: bool,
    /// Remove a queue worker without `clone.drain`, although it may have jobs. --yes does not confirm that
    #[arg(long)]
    pub(crate) interrupt_jobs: bool,
}

pub async fn run(args: &ReplaceArgs, session: &Session, console: Console) -> Result<Exit, Failure> {
    let mut controller = session.scaling_controller();
    scale::read_for_warnings(&mut controller);
    let evaluation = controller.evaluate().await?;
    let droplet = find_member(&evaluation.observation, &args.name, Role::Clone)?.droplet.clone();
    let evaluation =
        wait_for_autoscaling(evaluation, args.yes, &mut controller, session, console).await?;
    require_present(&droplet, &evaluation.observation)?;
    // A clone that was on its way has lost the tags of its addition by now.
    let droplet = evaluation.observation.droplet(droplet.id).cloned().unwrap_or(droplet);

    let evaluation = controller.count_other_droplets(&evaluation).await;
    let mut plan = plan(droplet.id, &evaluation, session)?;
    if plan.ends_protection && !scale::may_offer(args.yes, session, console) {
        return Err(refuse_without_person(&plan, &droplet));
    }
    if plan.removes_first() {
        let assessment = &evaluation.assessment;
        plan.removal
            .warnings
            .extend(assessment.limit_warning(&[droplet.id], &evaluation.observation));
    }
    let preview = preview(&plan, &evaluation.observation, session, console);
    let question = if plan.only_deletes() { "Remove it?" } else { "Replace it?" };
    if !preview.confirm(args.yes, question, Stream::Out, session, console)? {
        return Ok(Exit::Done);
    }

    if plan.ends_protection {
        console.confirm(&format!("{} Delete it?", plan.describe_protection()))?;
    }
    let consent = Consent { yes: args.yes, interrupts_jobs: args.interrupt_jobs };
    consent.confirm_jobs_of(&plan.removal, console)?;

    let mut operator = Operator::new(controller, session, console)?;
    let mut replacement = Replacement::new(droplet, plan.removes_first());
    replacement.may_end_protection = plan.ends_protection;
    replacement.only_deletes = plan.only_deletes();
    let spec = session.spec();
    let begin = |step: &Plan| steps::begin(step, &evaluation.observation, spec, console);
    let replace =
        async |driver: &mut Driver<'_>| driver.replace_clone(&mut replacement, &begin).await;
    let failure = operator.drive(None, "interrupted", replace).await.err();

    report(&replacement, failure, &operator, session, console)
}

fn plan(
    id: DropletId,
    evaluation: &Evaluation,
    session: &Session,
) -> Result<ReplacementPlan, Failure> {
    let Evaluation { observation, policy, .. } = evaluation;
    match ReplacementPlan::new(id, observation, session.spec(), policy, CONFIRMED) {
        Ok(plan) => Ok(plan),
        Err(NotReplaced::Refused(refusal)) => Err(scale::refuse(refusal, evaluation)),
        Err(needed) => Err(Failure::new(Exit::Refused, needed.explain(observation))),
    }
}

/// Refuses to let a script delete a detached clone, because somebody may be examining it.
fn refuse_without_person(plan: &ReplacementPlan, clone: &Droplet) -> Failure {
    let command = advice::command(["replace", &clone.id.to_string()]);
    let text = advise!(
        "{}, because it was taken out. To delete it anyway, run {} in a terminal, and answer its \
         questions",
        plan.refusal_of_protection(),
        command
    );
    Failure::new(Exit::Refused, text)
}

fn preview(
    plan: &ReplacementPlan,
    observation: &Observation,
    session: &Session,
    console: Console,
) -> Preview {
    let mut summary = plan.summary();
    let time = plan.describe_time(observation, session.spec());
    summary.text.push(PlanLine::Time(format!("{time}.")));
    scale::add_command_flags(&mut summary, session);

    let mut preview = Preview::new(&summary, console.style);
    preview.document["plan"]["removes_first"] = json!(plan.removes_first());
    let new_name = plan.addition.as_ref().and_then(|addition| addition.new_names().first());
    preview.document["plan"]["new_name"] = json!(new_name);
    preview
}

fn report(
    replacement: &Replacement,
    failure: Option<Failure>,
    operator: &Operator<'_>,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let exit = failure.as_ref().map_or(Exit::Done, |failure| failure.exit);

    let observation = operator.observation();
    let state = replacement.describe(observation.as_deref());
    let message = match failure.and_then(|failure| failure.message) {
        Some(failure) => failure.and(&state),
        None => match operator.describe_unknown_errors() {
            Some(sentence) => state.and(sentence),
            None => state,
        },
    };
    let mut message = message.map(|text| session.command_flags.add_to(text));

    if console.is_live() {
        // The last step has succeeded, although the replacement has not.
        if replacement.is_undone() {
            console.board(|board| board.end_step(StepEnd::Done));
        }
        let end = match exit {
            Exit::Done => StepEnd::Done,
            Exit::Refused => StepEnd::Incomplete,
            _ => steps::end_of(None),
        };
        message.headline = message.headline.clone().into_sentence(observation.as_deref());
        console.conclude(end, &message, &[])?;
        return Ok(exit);
    }

    let identify = |droplet: &Droplet| json!({ "id": droplet.id, "name": droplet.name });
    let removed = if replacement.is_removed() { Some(&replacement.droplet) } else { None };
    let document = || {
        json!({
            "success": exit == Exit::Done,
            "msg": message,
            "server_errors": operator.server_errors.word(),
            "added": replacement.added.as_ref().map(identify),
            "removed": removed.map(identify),
            "operations": documents::operations(&replacement.operations, &session.command_flags),
        })
    };
    let outcome = match exit {
        Exit::Done => Outcome::Done(message.clone()),
        Exit::Refused => Outcome::Refused(message.clone()),
        _ => Outcome::Failed(message.clone()),
    };
    console.show(document, || scale::outcome_line(&outcome, console.style))?;
    Ok(exit)
}
