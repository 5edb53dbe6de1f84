//! `doctor --rehearse`: adds a clone and removes it again, to test that this works in this account,
//! and to measure how long it takes. Standard output only gets the `result`.

mod result;

use std::cell::RefCell;
use std::fmt::Write;
use std::future::pending;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

use self::result::RehearsalReport;
use super::DoctorArgs;
use crate::app::commands::consent::Consent;
use crate::app::commands::operator::{CreatedClone, Operator};
use crate::app::commands::scaling::scale::{CONFIRMED, Preview, is_done};
use crate::app::commands::steps;
use crate::app::program::Stream;
use crate::app::program::console::{Console, Style, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::screen::StepEnd;
use crate::app::program::session::{Session, random_nonces};
use crate::control::doctor::rehearse::{
    Durations, Findings, RefusalSummary, RemovalErrors, TagFill, TagRoom, measure_droplet,
    measure_phases, measure_tag, read_removal_errors,
};
use crate::control::doctor::report::{ApiReport, LagMeter};
use crate::control::next::Goal;
use crate::control::scaling::{
    Change, Kind, Occasion, Operation, OperationState, Origin, Phase, PhaseState, ResponseWatch,
    ServerErrors, removal_requests,
};
use crate::control::worker::{Driver, Evaluation};
use crate::io::cloud::{ApiRequest, Cloud, DropletAction};
use crate::model::cluster::{DropletId, Message, advise, round_estimate};
use crate::util::advice;

/// For how many refreshes a new clone that was never seen may still appear.
const REFRESHES_FOR_MISSING: u32 = 5;

/// A channel that receives the rehearsal's clone once it has been created.
type Created = watch::Receiver<Option<CreatedClone>>;

const REMOVE: &str = "Remove";

/// How long an interrupted rehearsal tries to delete its tags.
const CLEAN_UP_TIMEOUT: Duration = Duration::from_secs(5);

const ERRORS_ROSE: &str = "server errors rose while the clone was removed, so the load balancer may \
                           have cut off its requests. If some take long, raise `timing.drain`";

/// What was done to the clone.
struct Rehearsal {
    /// The addition and each try to remove the clone.
    operations: Vec<OperationState>,
    creation: Option<DropletAction>,
    is_removed: bool,
    /// Why the clone may not work, although it has passed its health check.
    suspicion: Option<Message>,
    server_errors: ServerErrors,
    /// The exit code if an operation has failed.
    failure_code: Exit,
}

/// Shows the price, asks for confirmation, and rehearses. For a report on the API, it also measures
/// how late reads are.
pub async fn run(
    args: &DoctorArgs,
    mut api_report: Option<&mut ApiReport>,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let mut controller = session.scaling_controller();
    let evaluation = controller.evaluate().await?;
    let evaluation = controller.count_other_droplets(&evaluation).await;
    let preview = preview(&evaluation, api_report.is_some(), session, console.style)?;
    if !preview.confirm(args.yes, "Add it and remove it again?", Stream::Err, session, console)? {
        return Ok(Exit::Done);
    }
    if session.spec().lacks_drain() {
        let consent = Consent { yes: args.yes, interrupts_jobs: args.interrupt_jobs };
        consent.confirm_jobs("remove", console)?;
    }

    let mut operator = Operator::new(controller, session, console)?;
    let created = operator.created.subscribe();
    let measured = RefCell::default();
    let meter = if api_report.is_some() { Some(LagMeter::default()) } else { None };
    // The measurements never end by themselves. They run for as long as the rehearsal does.
    let read_lag = measure_read_lag(meter.as_ref(), &evaluation, session);
    let mut findings = Findings::default();
    let work =
        rehearse(&mut operator, &evaluation, meter.as_ref(), &mut findings, session, console);
    let result = tokio::select! {
        biased;
        result = Box::pin(work) => result,
        never = read_lag => match never {},
        never = measure(created.clone(), &evaluation, session, &measured) => match never {},
    };
    let refusals = session.client.write_log().past_refusals.into_iter();
    findings.refusals = refusals.map(RefusalSummary::from).collect();
    if let Some(api_report) = &mut api_report {
        api_report.add_findings(&findings);
    }
    let rehearsal = result.map_err(|failure| add_remains(failure, &created))?;

    let mut durations =
        measure_phases(rehearsal.operations.iter().flat_map(phases), rehearsal.creation.as_ref());
    durations.extend(measured.into_inner());
    // A failed clone was deleted while it was being read, which spoils the measurements.
    if rehearsal.has_added_clone()
        && rehearsal.suspicion.is_none()
        && let Some(api_report) = api_report
        && let Some(meter) = &meter
    {
        api_report.add_lateness(meter, &durations);
    }

    let report = RehearsalReport::new(&rehearsal, &findings, durations, &evaluation, session);
    console.show(|| report.document(), || report.text(console.style))?;
    Ok(conclude(&rehearsal, &findings, &created, session, console))
}

/// Returns the exit code. A failure is printed as text, because a second document must not follow
/// the report.
fn conclude(
    rehearsal: &Rehearsal,
    findings: &Findings,
    created: &Created,
    session: &Session,
    console: Console,
) -> Exit {
    if findings.removal_errors == Some(RemovalErrors::Risen) {
        console.warn(ERRORS_ROSE);
    }

    let mut failures = Vec::new();
    if let Some(suspicion) = &rehearsal.suspicion {
        failures.push(Failure::new(Exit::Failed, suspicion.clone()));
    }
    if let Some(room) = findings.lacking_room() {
        failures.push(lack_of_room(room));
    }
    if let Some(failed) = rehearsal.failed_operation() {
        let failure = Failure::new(rehearsal.failure_code, failed.result());
        failures.push(if rehearsal.is_removed { failure } else { add_remains(failure, created) });
    }
    // Any other failure already names the refusal that has caused it.
    if failures.is_empty()
        && let Some(refusal) = findings.lasting_refusal()
    {
        failures.push(refusal.error.clone().into());
    }

    let mut exit = Exit::Done;
    for failure in failures {
        let text = session.command_flags.complete(&failure.message.unwrap_or_default());
        console.error(&format!("error: {}", safe(&text, console.style)));
        exit = failure.exit;
    }
    exit
}

fn lack_of_room(room: &TagRoom) -> Failure {
    let TagRoom { needed, reached, error } = room;
    let problem =
        format!("the base droplet may need {needed} tags, but the clone only got {reached}");
    let Some(error) = error else {
        let why = "DigitalOcean accepted the others, but did not show them. If that only takes \
                   longer, raise `timing.attach`";
        return Failure::new(Exit::Failed, format!("{problem}. {why}"));
    };
    let exit = if error.is_unauthorized() { Exit::Unauthorized } else { Exit::Failed };
    Failure::new(exit, format!("{problem}. {}", error.explain()))
}

/// Describes the rehearsal, or refuses like `up`.
fn preview(
    evaluation: &Evaluation,
    measures_reads: bool,
    session: &Session,
    style: Style,
) -> Result<Preview, Failure> {
    let observation = &evaluation.observation;
    let spec = session.spec();
    let plan = Change::Up(1).plan(observation, spec, &evaluation.policy, CONFIRMED);
    let mut plan =
        plan.map_err(|refusal| crate::app::commands::scaling::scale::refuse(refusal, evaluation))?;
    if observation.counts_responses() {
        plan.add_reservation();
    }
    plan.requests.extend(ApiRequest::add_tag("<rehearsal>", "<clone>"));
    plan.requests.push(ApiRequest::delete_tag("<rehearsal>"));
    if let Ok(intake) = observation.require_intake(spec) {
        plan.requests.extend(removal_requests("<clone>", intake));
    }
    if spec.lacks_drain() {
        let text = "the clone takes real jobs, which its removal interrupts, because `clone.drain` is not set";
        plan.warnings.push(text.to_owned());
    }

    let price = match observation.clone_price(spec) {
        Some(price) => {
            let hourly = price.hourly.max(0.01);
            format!("That costs about ${hourly:.2} an hour, billed by the second.")
        }
        None => "Its price is unknown.".to_owned(),
    };
    let when = if measures_reads { "Up to two minutes after" } else { "As soon as" };
    let mut preview = Preview::new(&plan, style);
    let _ =
        writeln!(preview.text, "{when} it has proved that it works, it is removed again. {price}");
    Ok(preview)
}

/// Adds a clone and removes exactly this one, even if its addition fails. Fails if no clone was
/// created, or after a signal.
async fn rehearse(
    operator: &mut Operator<'_>,
    evaluation: &Evaluation,
    meter: Option<&LagMeter>,
    findings: &mut Findings,
    session: &Session,
    console: Console,
) -> Result<Rehearsal, Failure> {
    let expected = |kind: Kind| Some(round_estimate(kind.expected_duration(session.spec())));
    console.board(|board| {
        board.announce(vec![REMOVE]);
        board.begin("Add", "one clone".to_owned(), expected(Kind::Up));
    });
    // After a handover, the time that the load balancer takes would be in none of the phases.
    let addition = Operation { change: Change::Up(1), origin: Origin::Rehearsal };
    let added = operator.scale(addition, evaluation).await?;
    let addition_code = operator.failure_code();
    let has_responses = evaluation.observation.counts_responses();
    let suspicion = if has_responses { test_clone(operator, &added).await } else { None };
    console.board(|board| {
        let result = if suspicion.is_some() { None } else { added.outcome.as_ref() };
        board.conclude_step(steps::end_of(result), added.result().plain());
    });
    let Some(id) = added.droplet() else {
        return Err(Failure::new(operator.exit_code(&added), added.result()));
    };
    let was_added = is_done(&added);
    // A clone that fails requests must not stay for a measurement.
    let is_sound = was_added && suspicion.is_none();
    let meter = meter.filter(|_| is_sound);

    if let Some(meter) = meter {
        let _measuring = console.working_on("Measuring how stale reads can be", None);
        unless_interrupted(operator, meter.measure_tag(&session.client, id)).await;
        LagMeter::clean_up(&session.client).await;
    }
    if is_sound {
        let _testing = console.working_on("Testing how many tags a droplet can have", None);
        findings.tag_room = test_tag_room(operator, id, evaluation, session).await;
    }
    let actions = session.cloud.actions(id).await.unwrap_or_default();
    let creation = actions.into_iter().find(|action| action.kind == "create");

    // A clone that a failed addition went on to delete has appeared in the API, too.
    let has_begun_deletion = phases(&added).any(|phase| phase.phase == Phase::Delete);
    let was_seen = was_added || has_begun_deletion;
    let mut operations = vec![added];
    let removal_started_at = session.cloud.clock().now();
    if !operator.signals.was_received {
        console.board(|board| {
            board.begin(REMOVE, "the same clone".to_owned(), expected(Kind::Down));
        });
        operations.extend(remove_clone(operator, id, was_seen, session).await?);
    }
    // A signal can also arrive during the removal.
    if operator.signals.was_received {
        let last_outcome = operations.last().map_or_default(OperationState::result);
        return Err(Failure::new(Exit::Failed, suspicion.unwrap_or(last_outcome)));
    }

    // A clone that was never seen may only be missing because it has not appeared yet.
    let is_missing = session.cloud.droplet(id).await.is_err_and(|error| error.is_not_found());
    let has_run_removal = operations.len() > 1;
    let is_removed = is_missing && (was_seen || has_run_removal);

    console.close_board(if is_removed { StepEnd::Done } else { StepEnd::Failed });
    findings.is_complete = was_added && is_removed;

    if is_sound && is_removed && has_responses {
        let _waiting = console.activity("Waiting for the responses during the removal", None);
        let removal = removal_started_at..session.cloud.clock().now();
        let observer = session.observer();
        let timing = &session.spec().timing;
        let read = read_removal_errors(&observer, &evaluation.observation, removal, timing);
        findings.removal_errors = unless_interrupted(operator, read).await;
    }
    if let Some(meter) = meter {
        let _measuring = console.activity("Measuring how stale reads can be", None);
        unless_interrupted(operator, meter.finish()).await;
    }
    let failure_code = if was_added { operator.failure_code() } else { addition_code };
    let server_errors = operator.server_errors.clone();
    Ok(Rehearsal { operations, creation, is_removed, suspicion, server_errors, failure_code })
}

/// Watches the responses after an addition. Returns why the clone may not work.
async fn test_clone(operator: &mut Operator<'_>, addition: &OperationState) -> Option<Message> {
    if !is_done(addition) || operator.signals.was_received {
        return None;
    }
    let test = async |driver: &mut Driver<'_>| {
        let mut watch = ResponseWatch::new(Occasion::Rehearsal);
        let reservation = driver.prepare_reservation().await?;
        reservation.during(driver.watch_responses(&mut watch, addition)).await
    };
    operator.drive(None, "interrupted", test).await.err()?.message
}

/// Fills the clone with tags, and deletes them again, because its removal needs room for its own.
/// Returns `None` after a signal.
async fn test_tag_room(
    operator: &mut Operator<'_>,
    id: DropletId,
    evaluation: &Evaluation,
    session: &Session,
) -> Option<TagRoom> {
    let base = evaluation.observation.base_member().map(|base| &base.droplet);
    let mut fill = TagFill::new(&session.cloud, session.spec(), id);
    let room = unless_interrupted(operator, fill.measure(base)).await;

    if unless_interrupted(operator, fill.delete_tags()).await.is_none() {
        let _ = timeout(CLEAN_UP_TIMEOUT, fill.delete_tags()).await;
    }
    room
}

/// Removes the clone. One that was never seen gets some time to appear.
async fn remove_clone(
    operator: &mut Operator<'_>,
    id: DropletId,
    was_seen: bool,
    session: &Session,
) -> Result<Vec<OperationState>, Failure> {
    let patience =
        if was_seen { Duration::ZERO } else { session.spec().timing.poll * REFRESHES_FOR_MISSING };
    let goal = Goal::Discard(id, session.cloud.clock().now() + patience);
    operator.pursue(&goal, None, "exited before the clone was removed").await
}

async fn unless_interrupted<T>(
    operator: &mut Operator<'_>,
    work: impl Future<Output = T>,
) -> Option<T> {
    if operator.signals.was_received {
        return None;
    }
    tokio::select! {
        result = Box::pin(work) => Some(result),
        () = operator.signals.receive() => None,
    }
}

/// Measures how long each write from now on takes to show in reads, if there is a meter.
fn measure_read_lag(
    meter: Option<&LagMeter>,
    evaluation: &Evaluation,
    session: &Session,
) -> impl Future<Output = !> {
    let writes = session.client.subscribe_to_writes();
    let balancer = evaluation.observation.load_balancer.as_ref();
    async move {
        match meter {
            Some(meter) => meter.follow(&session.client, writes, balancer).await,
            None => pending().await,
        }
    }
}

/// Measures what the operations do not show, while they run.
async fn measure(
    mut created: Created,
    evaluation: &Evaluation,
    session: &Session,
    durations: &RefCell<Durations>,
) -> ! {
    let cloud = &*session.client;
    let spec = session.spec();

    let tag = async {
        if let Some(base) = evaluation.observation.base {
            let next_nonce = random_nonces();
            measure_tag(cloud, spec, base, next_nonce(), durations).await;
        }
    };
    let droplet = async {
        if let Some(id) = wait_for_clone(&mut created).await {
            measure_droplet(cloud, spec, id, durations).await;
        }
    };
    futures::join!(tag, droplet);
    pending().await
}

async fn wait_for_clone(created: &mut Created) -> Option<DropletId> {
    let clone = created.wait_for(Option::is_some).await.ok()?;
    clone.as_ref().map(|clone| clone.id)
}

/// Says how to remove the clone that a failed rehearsal may leave.
fn add_remains(failure: Failure, created: &Created) -> Failure {
    let created = created.borrow();
    let Some(CreatedClone { id, name }) = &*created else { return failure };
    let text = failure.message.unwrap_or_default();
    // Another droplet can have the name by the time that someone runs this.
    let command = advice::command(["down", &id.to_string()]);
    let text = advise!("{}. To remove the clone {name} after that, run {}", text, command);
    Failure::new(failure.exit, text)
}

fn phases(operation: &OperationState) -> impl Iterator<Item = &PhaseState> {
    operation.clones.iter().flat_map(|clone| &clone.phases)
}

/// Returns the last phase that an operation has reached, without those that undo it.
fn last_phase(operation: &OperationState) -> Option<Phase> {
    let phases = phases(operation).map(|phase| phase.phase);
    phases
        .filter(|phase| *phase != Phase::Cleanup && operation.kind.phases().contains(phase))
        .last()
}

impl Rehearsal {
    /// Returns the operation that failed. A removal only counts if the clone still exists.
    fn failed_operation(&self) -> Option<&OperationState> {
        if !self.has_added_clone() {
            return self.operations.first();
        }
        if self.is_removed { None } else { self.operations.last() }
    }

    fn has_added_clone(&self) -> bool {
        self.operations.first().is_some_and(is_done)
    }
}
