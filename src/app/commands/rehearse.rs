//! `doctor --rehearse`: adds a clone and removes it again, to measure how long that takes in this
//! account. Standard output only gets the report, which people can publish: it has no names,
//! addresses or ids, and no text from the API.

use std::cell::RefCell;
use std::convert::Infallible;
use std::fmt::Write;
use std::future::pending;
use std::time::Duration;

use futures::future::OptionFuture;
use serde_json::{Value, json};
use tokio::sync::watch;

use super::operator::Operator;
use super::scale::{CONFIRMED, Preview, exit_code, outcome};
use super::text::{TextTable, plain};
use crate::app::program::Stream;
use crate::app::program::console::{Console, Style};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::session::{Session, random_nonces};
use crate::control::doctor::rehearse::{
    Durations, Step, Timeout, compare, measure_droplet, measure_phases, measure_tag,
};
use crate::control::doctor::report::{ApiReport, LagMeter};
use crate::control::next::Goal;
use crate::control::scaling::{
    Change, Operation, OperationState, Phase, PhaseState, removal_requests,
};
use crate::control::worker::Evaluation;
use crate::io::cloud::{DropletAction, DynCloud};
use crate::model::cluster::{DropletId, Price, format_duration};
use crate::util::advice;

/// For how many refreshes a new clone that was never seen may still appear.
const REFRESHES_FOR_MISSING: u32 = 5;

/// The clone that was created, with its name.
type Created = watch::Receiver<Option<(DropletId, String)>>;

/// What was done to the clone.
struct Rehearsal {
    /// The addition and each try to remove the clone.
    operations: Vec<OperationState>,
    creation: Option<DropletAction>,
    is_removed: bool,
}

struct RehearsalReport {
    is_done: bool,
    failed_in: Option<Phase>,
    /// The smallest disk that the snapshot fits on: a large one takes longer to restore.
    snapshot_gib: u64,
    durations: Durations,
    timeouts: Vec<Timeout>,
}

/// Shows the price, asks for confirmation, and rehearses. For a report on the API, it also measures
/// how late reads are.
pub async fn run(
    yes: bool,
    api_report: Option<&mut ApiReport>,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let mut controller = session.scaling_controller();
    let evaluation = controller.evaluate().await?;
    let evaluation = controller.count_other_droplets(&evaluation).await;
    let preview = preview(&evaluation, api_report.is_some(), session, console.style)?;
    if !preview.confirm(yes, "Add it and remove it again?", Stream::Err, session, console)? {
        return Ok(Exit::Done);
    }
    let mut operator = Operator::new(controller, session, console)?;
    let (created, measured) = (operator.created.subscribe(), RefCell::default());
    let (meter, balancer) = (LagMeter::default(), evaluation.observation.load_balancer.as_ref());
    let wanted_meter = api_report.is_some().then_some(&meter);
    let writes = session.client.subscribe_to_writes();
    let rehearsal = tokio::select! {
        biased;
        rehearsal = rehearse(&mut operator, &evaluation, wanted_meter, session, console) => rehearsal,
        never = meter.follow(&session.client, writes, balancer), if wanted_meter.is_some() => match never {},
        never = measure(created.clone(), &evaluation, session, &measured) => match never {},
    };
    let rehearsal = rehearsal.map_err(|failure| add_remains(failure, &created))?;
    let failed = rehearsal.failed_operation();
    let mut durations =
        measure_phases(rehearsal.operations.iter().flat_map(phases), rehearsal.creation.as_ref());
    durations.extend(measured.into_inner());
    // A clone that has failed was deleted while it was being read.
    if let Some(api_report) =
        api_report.filter(|_| rehearsal.operations.first().map(exit_code) == Some(Exit::Done))
    {
        api_report.add_rehearsal(&meter, &durations);
    }
    let report = RehearsalReport {
        is_done: failed.is_none(),
        failed_in: failed.filter(|failed| exit_code(failed) != Exit::Done).and_then(last_phase),
        snapshot_gib: evaluation
            .observation
            .snapshot
            .as_ref()
            .map_or(0, |snapshot| snapshot.min_disk_gib),
        timeouts: compare(&durations, &session.spec().timing),
        durations,
    };
    console.show(|| report.document(), || report.text(console.style))?;
    let Some(failed) = failed else { return Ok(Exit::Done) };
    let failure = Failure::new(Exit::Failed, outcome(failed));
    let failure = if rehearsal.is_removed { failure } else { add_remains(failure, &created) };
    // Not as a document, which would follow the report.
    let text = failure.message.unwrap_or_default();
    console.error(&format!("error: {}", session.command_flags.complete(&text)));
    Ok(failure.exit)
}

/// Describes the rehearsal, or refuses like `up`.
fn preview(
    evaluation: &Evaluation,
    measures_reads: bool,
    session: &Session,
    style: Style,
) -> Result<Preview, Failure> {
    let (observation, spec) = (&evaluation.observation, session.spec());
    let plan = Change::Up(1).plan(observation, spec, &evaluation.policy, CONFIRMED);
    let mut plan = plan.map_err(|refusal| super::scale::refuse(refusal, evaluation))?;
    plan.requests.extend(
        observation
            .require_intake(spec)
            .into_iter()
            .flat_map(|intake| removal_requests("<clone>", intake)),
    );
    let price = |price: Price| {
        format!("That costs about ${:.2} an hour, billed by the second.", price.hourly.max(0.01))
    };
    let price =
        observation.clone_price(spec).map_or_else(|| "Its price is unknown.".to_owned(), price);
    let preview = Preview::new(&plan, style);
    let when = if measures_reads { "Up to two minutes after" } else { "As soon as" };
    Ok(Preview {
        text: format!("{}{when} it is healthy, it is removed again. {price}\n", preview.text),
        ..preview
    })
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
    let added = operator.scale(Operation::requested(Change::Up(1)), evaluation).await?;
    let Some(id) = added.droplet() else {
        return Err(Failure::new(exit_code(&added), outcome(&added)));
    };
    let meter = meter.filter(|_| exit_code(&added) == Exit::Done);
    if let Some(meter) = meter {
        console.progress("Measuring how stale reads can be");
        unless_interrupted(operator, meter.measure_tag(&session.client, id)).await;
        LagMeter::clean_up(&session.client).await;
    }
    let actions = session.cloud.actions(id).await.unwrap_or_default();
    let creation = actions.into_iter().find(|action| action.kind == "create");
    let was_seen =
        exit_code(&added) == Exit::Done || phases(&added).any(|phase| phase.phase == Phase::Delete);
    let mut operations = vec![added];
    if !operator.signals.was_received {
        let patience = if was_seen {
            Duration::ZERO
        } else {
            session.spec().timing.poll * REFRESHES_FOR_MISSING
        };
        let goal = Goal::Discard(id, session.cloud.clock().now() + patience);
        operations
            .extend(operator.pursue(&goal, None, "exited before the clone was removed").await?);
    }
    if operator.signals.was_received {
        return Err(Failure::new(Exit::Failed, operations.last().map_or("", outcome)));
    }
    let is_missing = session.cloud.droplet(id).await.is_err_and(|error| error.is_not_found());
    let rehearsal = Rehearsal {
        is_removed: is_missing && (was_seen || operations.len() > 1),
        operations,
        creation,
    };
    if let Some(meter) = meter {
        unless_interrupted(operator, meter.finish()).await;
    }
    Ok(rehearsal)
}

async fn unless_interrupted(operator: &mut Operator<'_>, work: impl Future<Output = ()>) {
    if !operator.signals.was_received {
        tokio::select! {
            () = work => {}
            () = operator.signals.receive() => {}
        }
    }
}

/// Measures what the operations do not show, while they run.
async fn measure(
    mut created: Created,
    evaluation: &Evaluation,
    session: &Session,
    durations: &RefCell<Durations>,
) -> Infallible {
    let (cloud, spec) = (&*session.client, session.spec());
    let measure_tag = |base| measure_tag(cloud, spec, base, random_nonces()(), durations);
    let tag = OptionFuture::from(evaluation.observation.base.map(measure_tag));
    let droplet = async {
        let created =
            created.wait_for(Option::is_some).await.ok().and_then(|created| created.clone());
        OptionFuture::from(created.map(|(id, _)| measure_droplet(cloud, spec, id, durations))).await
    };
    futures::join!(tag, droplet);
    pending().await
}

/// Says how to remove the clone that a failed rehearsal may leave.
fn add_remains(failure: Failure, created: &Created) -> Failure {
    let created = created.borrow();
    let Some((id, name)) = &*created else { return failure };
    let text = failure.message.unwrap_or_default();
    let command = advice::command(["down", &advice::name_or_id(name, id)]);
    Failure::new(failure.exit, format!("{text}. To remove the clone after that, run `{command}`"))
}

fn phases(operation: &OperationState) -> impl Iterator<Item = &PhaseState> {
    operation.clones.iter().flat_map(|clone| &clone.phases)
}

/// Returns the last phase that an operation has reached, without those that undo it.
fn last_phase(operation: &OperationState) -> Option<Phase> {
    let phases = phases(operation).map(|phase| phase.phase);
    phases.filter(|phase| *phase != Phase::Cleanup && operation.kind.phases.contains(phase)).last()
}

impl Rehearsal {
    /// Returns the operation that failed. A removal only counts if the clone still exists.
    fn failed_operation(&self) -> Option<&OperationState> {
        let added = self.operations.first().filter(|added| exit_code(added) != Exit::Done);
        added.or_else(|| self.operations.last().filter(|_| !self.is_removed))
    }
}

impl RehearsalReport {
    fn document(&self) -> Value {
        let seconds = |duration: Duration| (duration.as_secs_f64() * 1000.0).round() / 1000.0;
        let timeout = |timeout: &Timeout| {
            json!({
                "setting": timeout.setting,
                "configured": seconds(timeout.configured),
                "needed": seconds(timeout.needed),
                "proposed": timeout.proposed.map(format_duration),
            })
        };
        let step = |(step, duration): (&Step, &Duration)| json!({ "step": step, "seconds": seconds(*duration) });
        json!({
            "success": self.is_done,
            "version": env!("CARGO_PKG_VERSION"),
            "failed_in": self.failed_in,
            "snapshot_gib": self.snapshot_gib,
            "steps": self.durations.iter().map(step).collect::<Vec<_>>(),
            "timeouts": self.timeouts.iter().map(timeout).collect::<Vec<_>>(),
        })
    }

    fn text(&self, style: Style) -> String {
        let result = match self.failed_in {
            _ if self.is_done => "added a clone and removed it again".to_owned(),
            Some(phase) => {
                format!("failed to add a clone and remove it again ({})", phase.describe())
            }
            None => "failed to add a clone and remove it again".to_owned(),
        };
        let mut steps = TextTable::new(&["STEP", "TIME"]);
        for (step, duration) in &self.durations {
            steps.row(vec![plain(step.describe()), plain(format_duration(*duration))]);
        }
        let mut timeouts = TextTable::new(&["TIMEOUT", "CONFIGURED", "NEEDED"]);
        let mut proposals = String::new();
        for Timeout { setting, configured, needed, proposed } in &self.timeouts {
            timeouts.row(
                [(*setting).to_owned(), format_duration(*configured), format_duration(*needed)]
                    .map(plain)
                    .into(),
            );
            if let Some(proposed) = proposed {
                let _ = writeln!(proposals, "{setting} = \"{}\"", format_duration(*proposed));
            }
        }
        let proposals = match &*proposals {
            "" => "The configured timeouts fit this account.\n".to_owned(),
            proposals => {
                format!("Better timeouts for the section [clusters.NAME.timing]:\n{proposals}")
            }
        };
        let (version, snapshot_gib) = (env!("CARGO_PKG_VERSION"), self.snapshot_gib);
        let (steps, timeouts) = (steps.render(style), timeouts.render(style));
        format!(
            "dropscale {version} {result}. The snapshot needs a disk of {snapshot_gib} \
             GiB.\n\n{steps}\n{timeouts}\n{proposals}"
        )
    }
}
