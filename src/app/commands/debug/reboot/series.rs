//! Shows the plan of a series of reboots, and reports how far it has come.

use std::collections::BTreeSet;

use serde_json::json;

use super::RebootArgs;
use crate::app::commands::debug::busy::wait_for_autoscaling;
use crate::app::commands::debug::series::{
    SeriesSteps, confirm_offer, find_offer, plan_input, temporary_clone_document,
};
use crate::app::commands::find::find_member;
use crate::app::commands::operator::Operator;
use crate::app::commands::scaling::scale::{self, Preview};
use crate::app::commands::steps;
use crate::app::program::console::{Console, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::screen::{Board, StepEnd};
use crate::app::program::session::Session;
use crate::app::program::{Stream, json as documents};
use crate::control::scaling::ServerErrors;
use crate::control::worker::series::{
    RollingSeries, RollingWork, SeriesDroplet, SeriesPlan, SeriesRefusal, in_rolling_order,
};
use crate::control::worker::{Controller, Driver, Evaluation};
use crate::model::cluster::{Message, Observation, Role, advise, short_list};
use crate::util::amount::plural;

pub async fn run(
    args: &RebootArgs,
    evaluation: Evaluation,
    mut controller: Controller,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let work = RollingWork::Reboot(args.method());
    let chosen = choose(args, &work, &evaluation.observation)?;
    let evaluation =
        &wait_for_autoscaling(evaluation, args.yes, &mut controller, session, console).await?;
    let mut series = RollingSeries::line_up(work, &chosen, &evaluation.observation);
    if args.all {
        series.name_others(&chosen, &evaluation.observation);
    }

    let offer = find_offer(&series, args.yes, evaluation, &mut controller, session, console).await;
    let planned = series.plan(offer.as_ref(), plan_input(evaluation, session));
    let planned = planned.map_err(|refusal| refuse(refusal, evaluation))?;
    let remarks = planned.remarks(&series.work);
    let SeriesPlan { reboots, overload, load_warning, .. } = planned;
    let Some(mut plan) = reboots else { unreachable!("a series of reboots has their plan") };
    if let Some(overload) = &overload
        && session.dry_run
    {
        plan.warnings.push(advise!("the series would stop at once: {}", overload));
    }
    plan.warnings.extend(load_warning);
    for remark in remarks {
        plan.text.push(format!("{remark}."));
    }
    scale::add_command_flags(&mut plan, session);
    scale::add_time(&mut plan, &evaluation.observation, session, console);
    let preview = Preview::new(&plan, console.style);

    let droplets = plural(series.waiting.len(), "droplet");
    if let Some(offer) = &offer
        && !offer.is_temporary()
    {
        confirm_offer(offer, &preview.text, &format!("reboot {droplets}"), session, console)?;
    } else {
        // A person is not asked about a series that cannot start.
        let yes = args.yes || (overload.is_some() && console.can_ask);
        if !preview.confirm(yes, &format!("Reboot {droplets}?"), Stream::Out, session, console)? {
            return Ok(Exit::Done);
        }
    }
    if let Some(overload) = overload {
        let failure = SeriesFailure { exit: Exit::Failed, message: Message::new(&overload) };
        let errors = &ServerErrors::NotCompared;
        return report(
            &series,
            Some(failure),
            errors,
            args,
            &evaluation.observation,
            session,
            console,
        );
    }
    args.confirm_interruption(&plan.change, session, console)?;

    let mut operator = Operator::new(controller, session, console)?;
    let steps =
        SeriesSteps { offer: offer.as_ref(), reboots: Some(&plan), evaluation, session, console };
    let work = async |driver: &mut Driver<'_>| steps.run(&mut series, driver).await;
    let end = operator.drive(None, "interrupted", work).await;
    let failure = match end {
        Ok(()) => failed_operation(&series, &operator),
        Err(Failure { exit, message }) => {
            Some(SeriesFailure { exit, message: message.unwrap_or_default() })
        }
    };

    let observation = operator.observation();
    let observation = observation.as_ref().unwrap_or(&evaluation.observation);
    report(&series, failure, &operator.server_errors, args, observation, session, console)
}

fn choose(
    args: &RebootArgs,
    work: &RollingWork,
    observation: &Observation,
) -> Result<Vec<SeriesDroplet>, Failure> {
    if args.all {
        let managed = observation.members.iter().filter(|member| member.role != Role::Guest);
        return Ok(in_rolling_order(work, managed));
    }

    let mut seen = BTreeSet::new();
    let mut chosen = Vec::new();
    for name in &args.names {
        let droplet = &find_member(observation, name, Role::Clone)?.droplet;
        if seen.insert(droplet.id) {
            chosen.push(droplet.into());
        }
    }
    Ok(chosen)
}

fn refuse(refusal: SeriesRefusal, evaluation: &Evaluation) -> Failure {
    match refusal {
        SeriesRefusal::Step(refusal) => scale::refuse(refusal, evaluation),
        other => Failure::new(Exit::Refused, other.explain(&evaluation.observation)),
    }
}

/// Why a series has ended early.
struct SeriesFailure {
    exit: Exit,
    message: Message,
}

fn failed_operation(series: &RollingSeries, operator: &Operator<'_>) -> Option<SeriesFailure> {
    let exit = operator.exit_code(series.failed.as_ref()?);
    Some(SeriesFailure { exit, message: series.describe_failed_reboot()? })
}

/// Ends the step with only the rebooted droplets, since some planned ones may have been skipped.
fn show_rebooted(board: &mut Board, rebooted: &[SeriesDroplet]) {
    if rebooted.is_empty() {
        board.end_step(StepEnd::Incomplete);
    } else {
        board.conclude_step(StepEnd::Done, short_list(rebooted, |droplet| droplet.name.clone()));
    }
}

fn report(
    series: &RollingSeries,
    failure: Option<SeriesFailure>,
    errors: &ServerErrors,
    args: &RebootArgs,
    observation: &Observation,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let exit = failure.as_ref().map_or(Exit::Done, |failure| failure.exit);

    let mut messages = Vec::from_iter(failure.map(|failure| failure.message));
    messages.extend(series.summarise(errors));
    if !series.waiting.is_empty() {
        let continuation = args.with_consent(series.command_for_rest(observation));
        let condition = series.condition_to_go_on();
        messages.push(Message::new("Not done").and(advise!("{condition}, run {}", continuation)));
    }

    for message in &mut messages {
        *message = message.clone().map(|text| session.command_flags.add_to(text));
    }
    let lines: Vec<String> = messages.iter().map(Message::plain).collect();
    if console.is_live()
        && let Some(result) = messages.first_mut()
    {
        let end = if exit == Exit::Done { StepEnd::Done } else { steps::end_of(None) };
        if exit == Exit::Done && !series.skipped.is_empty() && console.has_board() {
            console.board(|board| show_rebooted(board, &series.done));
        }
        result.headline = result.headline.clone().into_sentence(Some(observation));
        console.conclude(end, result, &lines[1..])?;
        return Ok(exit);
    }

    let document = || {
        let mut document = json!({
            "success": exit == Exit::Done,
            "msg": lines.join(". "),
            "server_errors": errors.word(),
            "rebooted": series.done_names(),
            "skipped": series.skipped.iter().map(|it| &it.droplet.name).collect::<Vec<_>>(),
            "remaining": series.waiting.iter().map(|droplet| &droplet.name).collect::<Vec<_>>(),
            "operations": documents::operations(&series.operations, &session.command_flags),
        });
        if let Some(clone) = &series.temporary_clone {
            document["temporary_clone"] = temporary_clone_document(clone);
        }
        document
    };
    let shown: Vec<String> = lines.iter().map(|line| safe(line, console.style)).collect();
    let essentials = if exit == Exit::Done { &[] } else { &shown[..] };
    console.show_with_essentials(document, || shown.join("\n") + "\n", essentials)?;
    Ok(exit)
}
