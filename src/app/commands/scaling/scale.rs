//! `up`, `down`, `scale` and the other commands that run an operation after confirmation.

use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use serde_json::Value;

use super::arrival;
use crate::app::commands::consent::Consent;
use crate::app::commands::find::find_member;
use crate::app::commands::operator::Operator;
use crate::app::commands::{steps, text};
use crate::app::program::console::{Console, Style, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::options::OutputFormat;
use crate::app::program::session::Session;
use crate::app::program::{Stream, json};
use crate::control::scaling::{
    Change, Kind, Operation, OperationState, Origin, Outcome, Plan, PlanLine, PlanOptions,
    Selection, Wish, change_to_count, has_unfinished,
};
use crate::control::worker::{Controller, Evaluation};
use crate::io::cloud::ApiRequest;
use crate::model::cluster::{Advice, DropletId, Observation, Role, advise, format_duration};
use crate::model::policy::{Assessment, Policy, Refusal, Warning};
use crate::util::advice::dropscale;
use crate::util::amount::plural;
use crate::util::ink::Ink;

/// How often `scale` waits for others' clones: once for a new one, and once for its substitute.
const MAX_WAITS: u32 = 2;

#[derive(Debug, Clone, Default, Args)]
pub struct UpArgs {
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub(crate) yes: bool,
}

#[derive(Debug, Clone, Default, Args)]
pub struct DownArgs {
    /// Name or ID of the clone [default: one that does not serve, or the newest]
    pub name: Option<String>,
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub(crate) yes: bool,
    /// Remove a queue worker without `clone.drain`, although it may have jobs. --yes does not confirm that
    #[arg(long)]
    pub(crate) interrupt_jobs: bool,
}

impl DownArgs {
    pub(crate) fn consent(&self) -> Consent {
        Consent { yes: self.yes, interrupts_jobs: self.interrupt_jobs }
    }
}

#[derive(Debug, Clone, Args)]
pub struct DropletArgs {
    /// Name or ID of the droplet
    #[arg(value_name = "NAME|ID")]
    pub name: String,
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub(crate) yes: bool,
}

#[derive(Debug, Clone, Args)]
pub struct AttachArgs {
    /// Name or ID of the droplet
    #[arg(value_name = "NAME|ID", required_unless_present = "all")]
    pub name: Option<String>,
    /// Put back all clones that were not taken out on purpose
    #[arg(long, conflicts_with = "name")]
    pub all: bool,
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub(crate) yes: bool,
}

#[derive(Debug, Clone, Args)]
pub struct ScaleArgs {
    /// The number of droplets, including the base droplet, or a change such as +1 or -1
    #[arg(value_name = "NUMBER", allow_negative_numbers = true)]
    pub droplets: DropletCount,
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub(crate) yes: bool,
    /// Remove a queue worker without `clone.drain`, although it may have jobs. --yes does not confirm that
    #[arg(long)]
    pub(crate) interrupt_jobs: bool,
}

/// A number of droplets, or a change of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DropletCount {
    /// Exactly this many droplets, as in `4`.
    Exactly(usize),
    /// This many more droplets, as in `+1`.
    More(usize),
    /// This many fewer droplets, as in `-1`.
    Fewer(usize),
}

impl DropletCount {
    /// Says which limit forbids this count. A change towards the limits may end outside them.
    pub(crate) fn broken_limit(self, current: usize, policy: &Policy) -> Option<String> {
        let (is_too_many, is_too_few) = match self {
            Self::Exactly(count) => (count > policy.max, count < policy.min),
            Self::More(count) => (current + count > policy.max, false),
            Self::Fewer(count) => (false, current < policy.min + count),
        };

        let request = match self {
            Self::Exactly(count) => format!("scale to {count}"),
            Self::More(count) => format!("add {count}"),
            Self::Fewer(count) => format!("remove {count}"),
        };
        let consequence = format!("so a cluster of {current} cannot {request}");

        if is_too_many {
            return Some(format!(
                "the maximum is {}, {consequence}",
                plural(policy.max, "droplet")
            ));
        }
        if is_too_few {
            return Some(format!(
                "the minimum is {}, {consequence}",
                plural(policy.min, "droplet")
            ));
        }
        None
    }
}

impl FromStr for DropletCount {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str = "expected a number such as 4, +1 or -1";

        let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
        // `parse` alone would accept a second sign.
        if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(EXPECTED);
        }
        let count = usize::from(digits.parse::<u16>().map_err(|_| EXPECTED)?);

        match text.chars().next() {
            Some('+' | '-') if count == 0 => Err(EXPECTED),
            Some('+') => Ok(Self::More(count)),
            Some('-') => Ok(Self::Fewer(count)),
            _ => Ok(Self::Exactly(count)),
        }
    }
}

/// The options for planning a change that the user confirms after seeing its warnings.
pub const CONFIRMED: PlanOptions<'static> = PlanOptions { own: None, force: true };

/// What an operation would do, as it is shown before confirmation or in a dry run.
pub struct Preview {
    pub text: String,
    pub document: Value,
    pub requests: Vec<ApiRequest>,
    pub warnings: Vec<Advice>,
}

/// Runs an operation of this kind on the named droplet, or on one that it chooses.
pub async fn run(
    kind: Kind,
    name: Option<&str>,
    consent: Consent,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let mut controller = session.scaling_controller();
    if kind == Kind::Down {
        read_for_warnings(&mut controller);
    }
    let evaluation = controller.evaluate().await?;

    let droplet = match name {
        Some(name) => Some(find_droplet(kind, name, &evaluation.observation)?),
        None => None,
    };
    let Some(change) = Change::of_key(kind, droplet) else {
        return Err(Failure::new(Exit::Usage, "name a droplet"));
    };
    scale(&change, consent, &evaluation, controller, session, console).await
}

fn find_droplet(kind: Kind, name: &str, observation: &Observation) -> Result<DropletId, Failure> {
    let failure = match find_member(observation, name, Role::Clone) {
        Ok(member) => return Ok(member.droplet.id),
        Err(failure) => failure,
    };
    match name.parse() {
        Ok(count) if kind == Kind::Down && (1..=observation.count()).contains(&count) => {
            let clones = plural(count, "clone");
            let text = advise!(
                "no droplet is named {name:?}. To remove {clones}, run {}",
                dropscale(format!("scale -{count}"))
            );
            Err(Failure::new(failure.exit, text))
        }
        _ => Err(failure),
    }
}

/// Puts all clones back that were not taken out on purpose.
pub async fn attach_all(yes: bool, session: &Session, console: Console) -> Result<Exit, Failure> {
    let mut controller = session.scaling_controller();
    let evaluation = controller.evaluate().await?;

    let change = Change::AttachAll;
    let plan = change.plan(&evaluation.observation, session.spec(), &evaluation.policy, CONFIRMED);
    if let Err(refusal @ Refusal::NothingToAttach) = plan {
        return super::pause::report(&session.command_flags.complete(&refusal), console);
    }
    scale(&change, Consent::of_yes(yes), &evaluation, controller, session, console).await
}

/// Adds or removes clones until this many droplets serve.
pub async fn set_count(
    args: &ScaleArgs,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let mut controller = session.scaling_controller();
    if !matches!(args.droplets, DropletCount::More(_)) {
        read_for_warnings(&mut controller);
    }
    let evaluation = controller.evaluate().await?;
    check_limits(args.droplets, &evaluation, session)?;

    let consent = Consent { yes: args.yes, interrupts_jobs: args.interrupt_jobs };
    let change = match args.droplets {
        DropletCount::More(count) => Change::Up(count),
        DropletCount::Fewer(count) => Change::Down(Selection::Count(count)),
        DropletCount::Exactly(wanted) => {
            return scale_to(wanted, consent, evaluation, controller, session, console).await;
        }
    };
    scale(&change, consent, &evaluation, controller, session, console).await
}

/// Makes the change after which this many droplets serve. It never ends with another number than
/// the confirmed one, even if others scale meanwhile.
async fn scale_to(
    wanted: usize,
    consent: Consent,
    mut evaluation: Evaluation,
    mut controller: Controller,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let mut waits = 0;
    loop {
        let size = evaluation.observation.count_planned();
        let change = change_to_count(&evaluation.observation, session.spec(), wanted);
        // The question before a wait covers substitutes, but no removal of other clones.
        if waits > 0 && !consent.yes && matches!(change, Some(Change::Down(_))) {
            let text = format!("the cluster has {size} droplets by now. Ask for the number again");
            return Err(Failure::new(Exit::Refused, text));
        }
        let yes = consent.yes || waits > 0;

        let awaited = arrival::needed_clones(wanted, &evaluation.observation);
        // An addition only waits for clones whose outcome is known already.
        let adds_at_once = matches!(change, Some(Change::Up(_)))
            && (session.dry_run || !evaluation.observation.is_arrival_due());
        if !awaited.is_empty() && !adds_at_once {
            if waits == MAX_WAITS {
                return Err(Failure::new(
                    Exit::Failed,
                    arrival::describe_shortfall(&evaluation.observation),
                ));
            }
            if !arrival::ask(wanted, &awaited, yes, &evaluation.observation, session, console)? {
                return Ok(Exit::Done);
            }
            waits += 1;
            (controller, evaluation) = arrival::wait(awaited, controller, session, console).await?;
            continue;
        }

        let Some(change) = change else {
            return keep_count(wanted, yes, &evaluation, controller, session, console).await;
        };
        if change.kind() == Kind::Up {
            evaluation = controller.count_other_droplets(&evaluation).await;
        }
        let Some(plan) = ask_for(Wish::Count, &change, yes, &evaluation, session, console)? else {
            return Ok(Exit::Done);
        };
        confirm_losses(&change, &plan, consent, console)?;

        // The cluster may have changed while the question was open.
        if !yes {
            let current = controller.evaluate().await?;
            if current.observation.count_planned() != size {
                console.warn("the cluster has changed meanwhile");
                check_limits(DropletCount::Exactly(wanted), &current, session)?;
                evaluation = current;
                continue;
            }
        }

        let count = (size + plan.new_names().len()).saturating_sub(plan.existing().len());
        return run_planned(Some(count), &plan, awaited, &evaluation, controller, session, console)
            .await;
    }
}

/// Makes the controller read the metrics for the overload warning, even if the policy needs none.
pub(crate) fn read_for_warnings(controller: &mut Controller) {
    controller.show(&Assessment::METRICS, Duration::ZERO);
}

fn check_limits(
    wanted: DropletCount,
    evaluation: &Evaluation,
    session: &Session,
) -> Result<(), Failure> {
    let policy = &evaluation.policy;
    let current = evaluation.situation(session.spec()).retry().count_remaining();
    if current == policy.max && matches!(wanted, DropletCount::More(_)) {
        // This refusal also names the queue workers that take up room while they leave.
        return Err(refuse(Refusal::AtMaximum { max: policy.max, off: 0 }, evaluation));
    }
    if let Some(problem) = wanted.broken_limit(current, policy) {
        let text = advise!("{problem}. {} changes the limits for a while", dropscale("limits"));
        return Err(Failure::new(Exit::Refused, text));
    }
    Ok(())
}

/// Says that the cluster has the wanted size, unless an operation has yet to be resumed. Droplets
/// that are set aside get another attempt.
async fn keep_count(
    wanted: usize,
    yes: bool,
    evaluation: &Evaluation,
    controller: Controller,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let observation = &evaluation.observation;
    if has_unfinished(observation) && !observation.is_only_stuck() {
        let droplets = observation.unfinished().map(|member| member.droplet.name.clone()).collect();
        return Err(Refusal::Unfinished { droplets }.into());
    }

    let count = Some(observation.count_planned());
    let may_change = (yes || console.can_ask) && !session.config.read_only;
    let is_retry_due =
        evaluation.situation(session.spec()).retry().follows(&Change::Recover, Wish::Count);
    if (may_change || session.dry_run) && has_unfinished(observation) && is_retry_due {
        if ask_for(Wish::Count, &Change::Recover, yes, evaluation, session, console)?.is_none() {
            return Ok(Exit::Done);
        }
        Operator::new(controller, session, console)?.retry_set_aside(count).await;
    } else if let Some(warning) = observation.describe_set_aside() {
        console.warn(&safe(&session.command_flags.complete(&warning), console.style));
    }

    let text = format!("the cluster has {} already", plural(wanted, "droplet"));
    super::pause::report(&text, console)
}

/// Shows what a change would do, asks for confirmation, and makes it.
pub(crate) async fn scale(
    change: &Change,
    consent: Consent,
    evaluation: &Evaluation,
    mut controller: Controller,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let is_addition = change.kind() == Kind::Up;
    let evaluation = &if is_addition {
        controller.count_other_droplets(evaluation).await
    } else {
        evaluation.clone()
    };
    let Some(plan) = ask(change, consent.yes, evaluation, session, console)? else {
        return Ok(Exit::Done);
    };
    confirm_losses(change, &plan, consent, console)?;
    execute(&plan, evaluation, controller, session, console).await
}

/// Confirms what a removal loses besides its clones.
fn confirm_losses(
    change: &Change,
    plan: &Plan,
    consent: Consent,
    console: Console,
) -> Result<(), Failure> {
    if matches!(change, Change::Down(Selection::Count(_))) {
        consent.check_unnamed_removal(plan)?;
    }
    consent.confirm_jobs_of(plan, console)
}

/// Shows what an operation would do, and asks for confirmation. Returns `None` in a dry run.
pub fn ask(
    change: &Change,
    yes: bool,
    evaluation: &Evaluation,
    session: &Session,
    console: Console,
) -> Result<Option<Plan>, Failure> {
    ask_for(Wish::Change, change, yes, evaluation, session, console)
}

fn ask_for(
    wish: Wish,
    change: &Change,
    yes: bool,
    evaluation: &Evaluation,
    session: &Session,
    console: Console,
) -> Result<Option<Plan>, Failure> {
    let plan = evaluation.situation(session.spec()).plan_command(change, wish, session.dry_run);
    let mut plan = plan.map_err(|refusal| refuse(refusal, evaluation))?;
    if let Some(warning) = overload_warning(&plan, evaluation) {
        plan.warnings.push(warning);
    }
    add_command_flags(&mut plan, session);
    add_time(&mut plan, &evaluation.observation, session, console);

    let [about_one, about_several] = change.kind().words().questions;
    let question = if plan.droplet_count() > 1 { about_several } else { about_one };
    let is_confirmed =
        Preview::new(&plan, console.style).confirm(yes, question, Stream::Out, session, console)?;
    Ok(is_confirmed.then_some(plan))
}

/// Adds the expected duration to a plan if a person is watching, unless it is only a moment. The plan
/// of a series always gets it, because the job that runs a series needs a timeout.
pub(crate) fn add_time(
    plan: &mut Plan,
    observation: &Observation,
    session: &Session,
    console: Console,
) {
    const MOMENT: Duration = Duration::from_secs(30);

    if (console.is_live() || matches!(plan.change, Change::RebootInSeries(..)))
        && let Some(time) = steps::expected_duration(plan, observation, session.spec())
        && time > MOMENT
    {
        plan.text.push(PlanLine::Time(format!("about {}.", format_duration(time))));
    }
}

/// Warns if the droplets that remain in service can hardly handle the current load.
fn overload_warning(plan: &Plan, evaluation: &Evaluation) -> Option<Warning> {
    let Evaluation { observation, policy, .. } = evaluation;
    if let Change::Down(Selection::Droplets(removed)) = &plan.change {
        return evaluation.assessment.removal_warning(removed, observation, policy);
    }
    let absent = plan.change.absent_droplet()?;
    evaluation.assessment.limit_warning(&[absent], observation)
}

/// Makes the commands that a plan suggests reach the session's cluster.
pub(crate) fn add_command_flags(plan: &mut Plan, session: &Session) {
    let claims = plan.warnings.0.iter_mut().map(|warning| &mut warning.claim);
    for text in plan.text.advice_mut().chain(claims) {
        *text = session.command_flags.add_to(&*text);
    }
}

/// Returns the failure for a refusal, with the droplets that are its cause.
pub fn refuse(refusal: Refusal, evaluation: &Evaluation) -> Failure {
    Failure { message: Some(refusal.explain(&evaluation.observation).into()), ..refusal.into() }
}

/// Runs a confirmed operation, and shows its result. If a limit has allowed only a part of it, that
/// is a refusal.
pub async fn execute(
    plan: &Plan,
    evaluation: &Evaluation,
    controller: Controller,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    run_planned(None, plan, Vec::new(), evaluation, controller, session, console).await
}

/// Runs a planned operation. `awaited` holds clones of earlier additions, and the command only succeeds if
/// they get into service too.
async fn run_planned(
    required_count: Option<usize>,
    plan: &Plan,
    awaited: Vec<DropletId>,
    evaluation: &Evaluation,
    controller: Controller,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let shortfall = plan.limit.as_ref().map(|limit| limit.explain(&evaluation.observation));
    let origin = Origin::Command { required_count, shortfall: shortfall.clone() };
    let operation = Operation { change: plan.change.clone(), origin };
    let mut operator = Operator::new(controller, session, console)?;
    steps::begin(plan, &evaluation.observation, session.spec(), console);
    let mut state = operator.scale(operation, evaluation).await?;
    if is_done(&state) && !awaited.is_empty() {
        arrival::require(&awaited, &mut state, &mut operator).await?;
    }

    let has_added = state.kind == Kind::Up && is_done(&state);
    if has_added && evaluation.observation.counts_responses() && !operator.signals.was_received {
        operator.note_rise_in_errors(&mut state).await?;
    }

    state.outcome = state.outcome.map(|outcome| outcome.short_of(shortfall.as_ref()));
    let exit = conclude(state, &operator, session, console)?;

    // The retry of earlier operations comes last, so that it delays no clone that visitors need.
    let wish = if required_count.is_some() { Wish::Count } else { Wish::Change };
    let is_retry_due = evaluation.situation(session.spec()).retry().follows(&plan.change, wish);
    if exit == Exit::Done && is_retry_due && !operator.signals.was_received {
        operator.retry_set_aside(required_count).await;
    }
    Ok(exit)
}

/// Shows the result of a command's last operation, and returns the exit code.
pub(crate) fn conclude(
    state: OperationState,
    operator: &Operator<'_>,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let state = with_command_flags(state, session);
    if console.is_live() {
        let mut message = state.result().map(|text| text::shorten_names(text, &state.names()));
        message.headline =
            message.headline.clone().into_sentence(operator.observation().as_deref());
        console.conclude(steps::end_of(state.outcome.as_ref()), &message, &[])?;
    } else {
        let mut document = json::operation(&state, &session.command_flags);
        let puts_into_service = matches!(
            state.kind.whole(),
            Kind::Up | Kind::Attach | Kind::PowerOn | Kind::Reboot | Kind::PowerCycle
        );
        if puts_into_service {
            document["server_errors"] = operator.server_errors.word().into();
        }
        console.show(|| document, || result(&state, console.style))?;
    }
    Ok(operator.exit_code(&state))
}

impl Preview {
    pub fn new(plan: &Plan, style: Style) -> Self {
        Self {
            text: text::plan(plan, style),
            document: json::planned(plan),
            requests: plan.requests.clone(),
            warnings: plan.warnings.texts(),
        }
    }

    /// Shows on this stream what would be done, and asks for confirmation. Returns false in a dry
    /// run.
    pub fn confirm(
        &self,
        yes: bool,
        question: &str,
        stream: Stream,
        session: &Session,
        console: Console,
    ) -> Result<bool, Failure> {
        if session.dry_run {
            let text = || format!("{}{}", self.text, text::requests(&self.requests, console.style));
            console.show(|| self.document.clone(), text)?;
            return Ok(false);
        }
        if session.config.read_only {
            return Err(Refusal::ReadOnly.into());
        }

        match console.format {
            OutputFormat::Text => console.print_to(stream, &self.text)?,
            OutputFormat::Json => {
                for warning in &self.warnings {
                    console.warn(&safe(&warning.plain(), console.style));
                }
            }
        }
        confirm(yes, question, console)?;
        Ok(true)
    }
}

/// Returns true if a person is there to accept more than the command has asked for.
pub(crate) fn may_offer(yes: bool, session: &Session, console: Console) -> bool {
    console.can_ask && !yes && !session.dry_run && !session.config.read_only
}

/// Asks for confirmation, unless `--yes` has given it.
pub fn confirm(yes: bool, question: &str, console: Console) -> Result<(), Failure> {
    if yes {
        return Ok(());
    }
    if !console.can_ask {
        let text = "no terminal to confirm on. Pass --yes to run without confirmation";
        return Err(Failure::new(Exit::Refused, text));
    }
    console.confirm(question)
}

pub fn is_done(state: &OperationState) -> bool {
    state.outcome.as_ref().is_some_and(Outcome::is_done)
}

/// The result of an operation in one line.
fn result(state: &OperationState, style: Style) -> String {
    match &state.outcome {
        Some(outcome) => outcome_line(outcome, style),
        None => outcome_line(&Outcome::Failed(state.result()), style),
    }
}

/// Like [`result`], with the flags that its commands need.
pub fn completed_result(state: &OperationState, session: &Session, style: Style) -> String {
    result(&with_command_flags(state.clone(), session), style)
}

fn with_command_flags(mut state: OperationState, session: &Session) -> OperationState {
    if let Some(message) = state.outcome.as_mut().map(Outcome::message_mut) {
        *message = message.clone().map(|text| session.command_flags.add_to(text));
    }
    state
}

pub(crate) fn outcome_line(outcome: &Outcome, style: Style) -> String {
    let (word, ink) = match outcome {
        Outcome::Done(_) => ("done", Ink::Good),
        Outcome::Refused(_) => ("refused", Ink::Warning),
        Outcome::Failed(_) => ("failed", Ink::Bad),
    };
    style.wrap(&format!("{}: {}\n", style.paint(ink, word), safe(&outcome.text().plain(), style)))
}
