//! `doctor --rehearse`: adds a clone and removes it again, to measure how long that takes in this
//! account. Standard output only gets the report, which people can publish: it has no names,
//! addresses or ids, and no text from the API.

use std::cell::RefCell;
use std::fmt::Write;
use std::future::pending;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::watch;

use super::DoctorArgs;
use crate::app::commands::consent::Consent;
use crate::app::commands::operator::{CreatedClone, Operator};
use crate::app::commands::scaling::scale::{CONFIRMED, Preview, is_done};
use crate::app::commands::steps;
use crate::app::commands::text::{TextTable, plain};
use crate::app::program::Stream;
use crate::app::program::console::{Console, Style, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::screen::StepEnd;
use crate::app::program::session::{Session, random_nonces};
use crate::control::doctor::rehearse::{
    Durations, Step, Timeout, compare, measure_droplet, measure_phases, measure_tag,
};
use crate::control::doctor::report::{ApiReport, LagMeter};
use crate::control::next::Goal;
use crate::control::scaling::{
    Change, Kind, Occasion, Operation, OperationState, Origin, Phase, PhaseState, ResponseWatch,
    ServerErrors, removal_requests,
};
use crate::control::worker::{Driver, Evaluation};
use crate::io::cloud::{Cloud, DropletAction};
use crate::model::cluster::{DropletId, Message, advise, format_duration, round_estimate};
use crate::util::advice;

/// For how many refreshes a new clone that was never seen may still appear.
const REFRESHES_FOR_MISSING: u32 = 5;

/// A channel that receives the rehearsal's clone once it has been created.
type Created = watch::Receiver<Option<CreatedClone>>;

const REMOVE: &str = "Remove";

const HEALTH_IS_LATE: &str = "`health` needs less time than the first healthy result took, because \
                              dropscale adds two samples to that timeout for late results.\n";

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

struct RehearsalReport {
    is_done: bool,
    is_clone_suspected: bool,
    server_errors: ServerErrors,
    failed_in: Option<Phase>,
    /// The smallest disk that the snapshot fits on: a large one takes longer to restore.
    snapshot_gib: u64,
    durations: Durations,
    timeouts: Vec<Timeout>,
}

/// Shows the price, asks for confirmation, and rehearses. For a report on the API, it also measures
/// how late reads are.
pub async fn run(
    args: &DoctorArgs,
    api_report: Option<&mut ApiReport>,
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
    let result = tokio::select! {
        biased;
        result = rehearse(&mut operator, &evaluation, meter.as_ref(), session, console) => result,
        never = read_lag => match never {},
        never = measure(created.clone(), &evaluation, session, &measured) => match never {},
    };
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
        api_report.add_rehearsal(meter, &durations);
    }

    let report = RehearsalReport::new(&rehearsal, durations, &evaluation, session);
    console.show(|| report.document(), || report.text(console.style))?;
    Ok(conclude(&rehearsal, &created, session, console))
}

/// Returns the exit code. A failure is printed as text, because a second document must not follow
/// the report.
fn conclude(rehearsal: &Rehearsal, created: &Created, session: &Session, console: Console) -> Exit {
    if let Some(suspicion) = &rehearsal.suspicion {
        console.error(&format!(
            "error: {}",
            safe(&session.command_flags.complete(suspicion), console.style)
        ));
    }
    let Some(failed) = rehearsal.failed_operation() else {
        return if rehearsal.suspicion.is_some() { Exit::Failed } else { Exit::Done };
    };
    let mut failure = Failure::new(rehearsal.failure_code, failed.result());
    if !rehearsal.is_removed {
        failure = add_remains(failure, created);
    }

    let text = failure.message.unwrap_or_default();
    console.error(&format!("error: {}", session.command_flags.complete(&text)));
    failure.exit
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
    let meter = if was_added && suspicion.is_none() { meter } else { None };

    if let Some(meter) = meter {
        let _measuring = console.working_on("Measuring how stale reads can be", None);
        unless_interrupted(operator, meter.measure_tag(&session.client, id)).await;
        LagMeter::clean_up(&session.client).await;
    }
    let actions = session.cloud.actions(id).await.unwrap_or_default();
    let creation = actions.into_iter().find(|action| action.kind == "create");

    // A clone that a failed addition went on to delete has appeared in the API, too.
    let has_begun_deletion = phases(&added).any(|phase| phase.phase == Phase::Delete);
    let was_seen = was_added || has_begun_deletion;
    let mut operations = vec![added];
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

async fn unless_interrupted(operator: &mut Operator<'_>, work: impl Future<Output = ()>) {
    if !operator.signals.was_received {
        tokio::select! {
            () = work => {}
            () = operator.signals.receive() => {}
        }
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

impl RehearsalReport {
    fn new(
        rehearsal: &Rehearsal,
        durations: Durations,
        evaluation: &Evaluation,
        session: &Session,
    ) -> Self {
        let failed = rehearsal.failed_operation();
        let failed_in = match failed {
            Some(operation) if !is_done(operation) => last_phase(operation),
            _ => None,
        };
        let snapshot = evaluation.observation.snapshot.as_ref();
        Self {
            is_done: failed.is_none(),
            is_clone_suspected: rehearsal.suspicion.is_some(),
            server_errors: rehearsal.server_errors.clone(),
            failed_in,
            snapshot_gib: snapshot.map_or(0, |snapshot| snapshot.min_disk_gib),
            timeouts: compare(&durations, &session.spec().timing),
            durations,
        }
    }

    fn document(&self) -> Value {
        let steps: Vec<Value> = self
            .durations
            .iter()
            .map(|(step, duration)| json!({ "step": step, "seconds": seconds(*duration) }))
            .collect();
        json!({
            "success": self.is_done && !self.is_clone_suspected,
            "server_errors": self.server_errors.word(),
            "version": env!("CARGO_PKG_VERSION"),
            "failed_in": self.failed_in,
            "snapshot_gib": self.snapshot_gib,
            "steps": steps,
            "timeouts": self.timeouts.iter().map(timeout_document).collect::<Vec<_>>(),
        })
    }

    fn text(&self, style: Style) -> String {
        let version = env!("CARGO_PKG_VERSION");
        let result = if self.is_done && self.is_clone_suspected {
            "added a clone and removed it again, but new clones may not work".to_owned()
        } else if self.is_done {
            "added a clone and removed it again".to_owned()
        } else if let Some(phase) = self.failed_in {
            format!("failed to add a clone and remove it again ({})", phase.describe())
        } else {
            "failed to add a clone and remove it again".to_owned()
        };
        // The remark itself can quote the API.
        let errors =
            if self.server_errors.remark().is_some() { " Server errors are unknown." } else { "" };
        let headline = format!(
            "dropscale {version} {result}.{errors} The snapshot needs a disk of {} GiB.\n",
            self.snapshot_gib
        );

        [headline, self.tables(style), self.proposals()].join("\n")
    }

    fn proposals(&self) -> String {
        let mut settings = String::new();
        for Timeout { setting, proposed, .. } in &self.timeouts {
            if let Some(proposed) = proposed {
                let _ = writeln!(settings, "{setting} = \"{}\"", format_duration(*proposed));
            }
        }
        if settings.is_empty() {
            return "The configured timeouts fit this account.\n".to_owned();
        }
        format!("Better timeouts for the section [clusters.NAME.timing]:\n{settings}")
    }

    fn tables(&self, style: Style) -> String {
        let mut steps = TextTable::new(&["STEP", "TIME"]);
        for (step, duration) in &self.durations {
            steps.row(vec![plain(step.describe()), plain(format_duration(*duration))]);
        }

        let mut timeouts = TextTable::new(&["TIMEOUT", "CONFIGURED", "NEEDED"]);
        for timeout in &self.timeouts {
            timeouts.row(vec![
                plain(timeout.setting),
                plain(format_duration(timeout.configured)),
                plain(format_duration(timeout.needed)),
            ]);
        }

        let mut parts = vec![steps.render(style), timeouts.render(style)];
        if self.durations.contains_key(&Step::Health) {
            parts.push(style.wrap(HEALTH_IS_LATE));
        }
        parts.join("\n")
    }
}

fn timeout_document(timeout: &Timeout) -> Value {
    json!({
        "setting": timeout.setting,
        "configured": seconds(timeout.configured),
        "needed": seconds(timeout.needed),
        "proposed": timeout.proposed.map(format_duration),
    })
}

/// Returns a duration in seconds, rounded to milliseconds.
fn seconds(duration: Duration) -> f64 {
    (duration.as_secs_f64() * 1000.0).round() / 1000.0
}
