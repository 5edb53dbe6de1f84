//! Chooses the droplets for a series of reboots, shows its plan, and reports how far it has come.

use std::collections::BTreeSet;

use serde_json::json;

use super::RebootArgs;
use crate::app::commands::debug::busy::wait_for_autoscaling;
use crate::app::commands::debug::series::{
    Offer, find_overload, limit_warning, temporary_clone_document,
};
use crate::app::commands::find::find_member;
use crate::app::commands::operator::Operator;
use crate::app::commands::scaling::scale::{self, CONFIRMED, Preview};
use crate::app::commands::steps;
use crate::app::program::console::{Console, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::screen::{Board, StepEnd};
use crate::app::program::session::Session;
use crate::app::program::{Stream, json as documents};
use crate::control::scaling::{Change, Plan, ServerErrors};
use crate::control::worker::{
    Controller, Damage, Driver, Evaluation, RebootSeries, TemporaryClone,
};
use crate::model::cluster::{Droplet, Member, Message, Observation, Role, advise, short_list};
use crate::util::amount::plural;
use crate::util::text::capitalize;

pub async fn run(
    args: &RebootArgs,
    evaluation: Evaluation,
    mut controller: Controller,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let chosen = choose(args, &evaluation.observation)?;
    let evaluation =
        &wait_for_autoscaling(evaluation, args.yes, &mut controller, session, console).await?;
    let mut series = line_up(&chosen, args, &evaluation.observation);

    let batches: Vec<_> = series.waiting.iter().map(|droplet| vec![droplet.id]).collect();
    let offer =
        Offer::find(&batches, args.yes, evaluation, &mut controller, session, console).await;
    let (start, overload) = match &offer {
        Some(offer) => (offer.cluster_after(&evaluation.observation, session), None),
        None => ((*evaluation.observation).clone(), find_overload(&batches, evaluation, session)),
    };

    let mut plan = plan(&series, args, &start, evaluation, session)?;
    if let Some(overload) = &overload
        && session.dry_run
    {
        plan.warnings.push(advise!("the series would stop at once: {}", overload));
    }
    match &offer {
        Some(offer) if offer.is_temporary => offer.precede(&mut plan),
        Some(_) => {}
        None => plan.warnings.extend(limit_warning(&batches, evaluation)),
    }
    scale::add_command_flags(&mut plan, session);
    scale::add_time(&mut plan, &evaluation.observation, session, console);
    let preview = Preview::new(&plan, console.style);

    let droplets = plural(series.waiting.len(), "droplet");
    if let Some(offer) = &offer
        && !offer.is_temporary
    {
        offer.confirm(&preview.text, &format!("reboot {droplets}"), console)?;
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
    let mut reboot = async |driver: &mut Driver<'_>| {
        steps::begin(&plan, &evaluation.observation, session.spec(), console);
        driver.reboot_series(&mut series, args.method()).await?;
        Ok(series.failed.is_none())
    };
    let mut temporary = None;
    let work = async |driver: &mut Driver<'_>| match &offer {
        Some(offer) => {
            let is_success = |is_complete: &bool| *is_complete;
            offer.run_before(driver, reboot, is_success, &mut temporary, session, console).await
        }
        None => reboot(driver).await,
    };
    let end = operator.drive(None, "interrupted", work).await;
    series.temporary_clone = temporary;
    let failure = match end {
        Ok(_) => failed_operation(&series, &operator),
        Err(Failure { exit, message }) => {
            Some(SeriesFailure { exit, message: message.unwrap_or_default() })
        }
    };

    let observation = operator.observation();
    let observation = observation.as_ref().unwrap_or(&evaluation.observation);
    report(&series, failure, &operator.server_errors, args, observation, session, console)
}

/// Chooses the droplets to reboot. `--all` puts the base droplet last: no snapshot can replace it.
fn choose(args: &RebootArgs, observation: &Observation) -> Result<Vec<Droplet>, Failure> {
    let named = args.names.iter().map(|name| find_member(observation, name, Role::Clone));
    let mut members: Vec<&Member> = named.collect::<Result<_, _>>()?;
    if args.all {
        let with_role = |role| observation.members.iter().filter(move |member| member.role == role);
        members.extend(with_role(Role::Clone).chain(with_role(Role::Base)));
    }

    let mut seen = BTreeSet::new();
    members.retain(|member| seen.insert(member.droplet.id));
    Ok(members.into_iter().map(|member| member.droplet.clone()).collect())
}

/// Returns the series for droplets that were chosen earlier. It names those that it leaves out.
fn line_up(chosen: &[Droplet], args: &RebootArgs, observation: &Observation) -> RebootSeries {
    let mut series = RebootSeries::default();
    if args.all {
        for member in &observation.members {
            if member.role == Role::Guest {
                series.skip(&member.droplet, "was not created by dropscale");
            } else if chosen.iter().all(|droplet| droplet.id != member.droplet.id) {
                series.skip(&member.droplet, "was added meanwhile");
            }
        }
    }

    for droplet in chosen {
        match observation.member(droplet.id) {
            Some(member) => series.add(member),
            None => series.skip(droplet, "is gone"),
        }
    }
    series
}

/// Joins the plans of all droplets. If one of them would be refused, none starts.
fn plan(
    series: &RebootSeries,
    args: &RebootArgs,
    observation: &Observation,
    evaluation: &Evaluation,
    session: &Session,
) -> Result<Plan, Failure> {
    let spec = session.spec();
    let mut plans = Vec::new();
    for droplet in &series.waiting {
        let change = Change::RebootInSeries(droplet.id, args.method());
        let plan = change.plan(observation, spec, &evaluation.policy, CONFIRMED);
        plans.push(plan.map_err(|refusal| scale::refuse(refusal, evaluation))?);
    }
    let Some(mut plan) = plans.into_iter().reduce(Plan::followed_by) else {
        let mut sentences = vec!["there is no droplet to reboot".to_owned()];
        sentences.extend(describe_skipped(series));
        return Err(Failure::new(Exit::Refused, sentences.join(". ")));
    };

    let is_checked = spec.has_load_balancer() || spec.has_own_checks();
    let promise = if is_checked { ", each healthy again before the next" } else { "" };
    plan.text.prepend(format!("One at a time{promise}:"));
    plan.add_reservation();
    for droplet in &series.skipped {
        plan.warnings.push(format!("{} is skipped: it {}", droplet.name, droplet.reason));
    }
    Ok(plan)
}

/// Why a series has ended early.
struct SeriesFailure {
    exit: Exit,
    message: Message,
}

fn failed_operation(series: &RebootSeries, operator: &Operator<'_>) -> Option<SeriesFailure> {
    let state = series.failed.as_ref()?;
    let start = if state.kind.is_recovery() {
        "cannot finish an earlier operation, so nothing else was started: ".to_owned()
    } else {
        format!("stopped at {}: ", series.waiting.front()?.name)
    };
    let message = scale::outcome(state).after(start);
    Some(SeriesFailure { exit: operator.exit_code(state), message })
}

/// Ends the step with only the rebooted droplets, since some planned ones may have been skipped.
fn show_rebooted(board: &mut Board, rebooted: &[String]) {
    if rebooted.is_empty() {
        board.end_step(StepEnd::Incomplete);
    } else {
        board.conclude_step(StepEnd::Done, short_list(rebooted, String::clone));
    }
}

fn describe_skipped(series: &RebootSeries) -> Option<String> {
    let skipped: Vec<String> = series
        .skipped
        .iter()
        .map(|droplet| format!("{} {}", droplet.name, droplet.reason))
        .collect();
    if skipped.is_empty() { None } else { Some(format!("Skipped: {}", skipped.join(", "))) }
}

fn report(
    series: &RebootSeries,
    failure: Option<SeriesFailure>,
    errors: &ServerErrors,
    args: &RebootArgs,
    observation: &Observation,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let exit = failure.as_ref().map_or(Exit::Done, |failure| failure.exit);

    let mut messages = Vec::from_iter(failure.map(|failure| failure.message));
    if !series.rebooted.is_empty() {
        messages.push(format!("Rebooted: {}", series.rebooted.join(", ")).into());
    } else if series.operations.is_empty() {
        messages.push("Rebooted: none".into());
    }
    messages.extend(describe_skipped(series).map(Message::new));
    messages.extend(errors.remark().map(|remark| Message::new(capitalize(remark))));
    messages.extend(series.temporary_clone.as_ref().map(TemporaryClone::describe));
    if !series.waiting.is_empty() {
        let continuation = args
            .command_for(series.waiting.iter().map(|droplet| observation.argument_for(droplet)));
        let condition = match series.damage {
            Some(Damage::RisenErrors) => {
                "Going on could break the next droplet. If the errors have another cause"
            }
            Some(Damage::FailedCheck) => {
                "Going on could break the next droplet. Once you have fixed the cause"
            }
            None => "To go on",
        };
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
            console.board(|board| show_rebooted(board, &series.rebooted));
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
            "rebooted": series.rebooted,
            "skipped": series.skipped.iter().map(|droplet| &droplet.name).collect::<Vec<_>>(),
            "remaining": series.waiting.iter().map(|droplet| &droplet.name).collect::<Vec<_>>(),
            "operations": documents::operations(&series.operations, &session.command_flags),
        });
        if let Some(clone) = &series.temporary_clone {
            document["temporary_clone"] = temporary_clone_document(clone);
        }
        document
    };
    console
        .show(document, || lines.iter().map(|line| safe(line, console.style) + "\n").collect())?;
    Ok(exit)
}
