//! `up`, `down`, `scale` and the other commands that run an operation after confirmation.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::{Arc, Mutex, PoisonError};

use clap::Args;
use serde_json::Value;

use super::find::find_member;
use super::operator::Operator;
use super::text;
use crate::app::program::console::{Console, Ink, Style, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::options::OutputFormat;
use crate::app::program::session::Session;
use crate::app::program::{Stream, json};
use crate::control::scaling::{
    Change, CloneProgress, Operation, OperationKind, OperationState, Outcome, Phase, PhaseState,
    Plan, PlanOptions, Reporter, Selection, change_to_count, has_unfinished,
};
use crate::control::worker::{ClusterController, Evaluation};
use crate::io::cloud::ApiRequest;
use crate::model::cluster::{Role, plural};
use crate::model::policy::{Policy, Refusal};

#[derive(Debug, Clone, Default, Args)]
pub struct UpArgs {
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub yes: bool,
}

#[derive(Debug, Clone, Default, Args)]
pub struct DownArgs {
    /// Name or ID of the clone [default: one that does not serve, or the newest]
    pub name: Option<String>,
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub yes: bool,
}

#[derive(Debug, Clone, Args)]
pub struct DropletArgs {
    /// Name or ID of the droplet
    #[arg(value_name = "NAME|ID")]
    pub name: String,
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub yes: bool,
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
    pub yes: bool,
}

#[derive(Debug, Clone, Args)]
pub struct ScaleArgs {
    /// The number of droplets, including the base droplet, or a change such as +1 or -1
    #[arg(value_name = "NUMBER", allow_negative_numbers = true)]
    pub droplets: DropletCount,
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub yes: bool,
}

/// A number of droplets, or a change of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DropletCount {
    /// `4`: this many.
    Exactly(usize),
    /// `+1`: this many more.
    More(usize),
    /// `-1`: this many fewer.
    Fewer(usize),
}

impl DropletCount {
    /// Says which limit forbids it. A change may end outside the limits if it moves towards them.
    pub(super) fn broken_limit(self, current: usize, policy: &Policy) -> Option<String> {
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
        let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
        let count =
            digits.parse::<u16>().ok().filter(|_| digits.bytes().all(|byte| byte.is_ascii_digit()));
        match count.map(usize::from) {
            Some(count) if digits == text => Ok(Self::Exactly(count)),
            Some(count @ 1..) => {
                Ok(if text.starts_with('+') { Self::More(count) } else { Self::Fewer(count) })
            }
            _ => Err("expected a number such as 4, +1 or -1"),
        }
    }
}

/// The plan's warnings are shown to the user.
pub const CONFIRMED: PlanOptions<'static> = PlanOptions { own: None, force: true };

/// The effect of an operation.
pub struct Preview {
    pub text: String,
    pub document: Value,
    pub requests: Vec<ApiRequest>,
    pub warnings: Vec<String>,
}

/// Runs an operation of this kind on the named droplet, or on one that it chooses.
pub async fn run(
    kind: &OperationKind,
    name: Option<&str>,
    yes: bool,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let mut controller = session.scaling_controller();
    let evaluation = controller.evaluate().await?;
    let droplet =
        name.map(|name| find_member(&evaluation.observation, name, Role::Clone)).transpose()?;
    let change = Change::of_key(kind.key, droplet.map(|member| member.droplet.id));
    let change = change.ok_or_else(|| Failure::new(Exit::Usage, "name a droplet"))?;
    scale(&change, yes, &evaluation, controller, session, console).await
}

/// Puts all clones back that were not taken out on purpose.
pub async fn attach_all(yes: bool, session: &Session, console: Console) -> Result<Exit, Failure> {
    let mut controller = session.scaling_controller();
    let evaluation = controller.evaluate().await?;
    match Change::AttachAll.plan(
        &evaluation.observation,
        session.spec(),
        &evaluation.policy,
        CONFIRMED,
    ) {
        Err(nothing @ Refusal::NothingToAttach) => {
            super::pause::report(&nothing.to_string(), console)
        }
        _ => scale(&Change::AttachAll, yes, &evaluation, controller, session, console).await,
    }
}

/// Adds or removes clones until this many droplets serve.
pub async fn set_count(
    args: &ScaleArgs,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let mut controller = session.scaling_controller();
    let evaluation = controller.evaluate().await?;
    let (policy, current) = (&evaluation.policy, evaluation.observation.count());
    let (wanted, change) = match args.droplets {
        DropletCount::Exactly(wanted) => {
            (wanted, change_to_count(&evaluation.observation, session.spec(), wanted))
        }
        DropletCount::More(count) => (current + count, Some(Change::Up(count))),
        DropletCount::Fewer(count) => {
            (current.saturating_sub(count), Some(Change::Down(Selection::Count(count))))
        }
    };
    if current == policy.max && matches!(args.droplets, DropletCount::More(_)) {
        // This also names the workers that take up room while they leave.
        return Err(refuse(Refusal::AtMaximum { max: policy.max, off: 0 }, &evaluation));
    }
    if let Some(text) = args.droplets.broken_limit(current, policy) {
        return Err(Failure::new(
            Exit::Refused,
            format!("{text}. `dropscale limits` changes the limits for a while"),
        ));
    }
    if let Some(change) = change {
        return scale(&change, args.yes, &evaluation, controller, session, console).await;
    }
    if has_unfinished(&evaluation.observation) {
        let droplets =
            evaluation.observation.unfinished().map(|member| member.droplet.name.clone()).collect();
        return Err(Refusal::Unfinished { droplets }.into());
    }
    let text = format!("the cluster has {} already", plural(wanted, "droplet"));
    console.show(|| serde_json::json!({ "success": true, "msg": text }), || format!("{text}\n"))?;
    Ok(Exit::Done)
}

/// Shows what a change would do, asks for confirmation, and makes it.
async fn scale(
    change: &Change,
    yes: bool,
    evaluation: &Evaluation,
    mut controller: ClusterController,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let is_addition = change.kind() == OperationKind::UP;
    let evaluation = &if is_addition {
        controller.count_other_droplets(evaluation).await
    } else {
        evaluation.clone()
    };
    let Some(plan) = ask(change, yes, evaluation, session, console)? else { return Ok(Exit::Done) };
    execute(&plan, evaluation, controller, session, console).await
}

/// Shows what an operation would do, and asks for confirmation. Returns `None` in a dry run.
pub fn ask(
    change: &Change,
    yes: bool,
    evaluation: &Evaluation,
    session: &Session,
    console: Console,
) -> Result<Option<Plan>, Failure> {
    let plan = change.plan(&evaluation.observation, session.spec(), &evaluation.policy, CONFIRMED);
    let mut plan = plan.map_err(|refusal| refuse(refusal, evaluation))?;
    for text in plan.warnings.iter_mut().chain([&mut plan.text]) {
        *text = session.command_flags.complete(text);
    }
    let question = change.kind().questions[usize::from(plan.droplet_count() > 1)];
    let is_confirmed =
        Preview::new(&plan, console.style).confirm(yes, question, Stream::Out, session, console)?;
    Ok(is_confirmed.then_some(plan))
}

/// Returns the failure for a refusal, with the droplets that are its cause.
pub fn refuse(refusal: Refusal, evaluation: &Evaluation) -> Failure {
    Failure { message: Some(refusal.explain(&evaluation.observation)), ..refusal.into() }
}

/// Runs a confirmed operation, and shows its result. If a limit has allowed only a part of it, that
/// is a refusal.
pub async fn execute(
    plan: &Plan,
    evaluation: &Evaluation,
    controller: ClusterController,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let shortfall = plan.limit.as_ref().map(|limit| limit.explain(&evaluation.observation));
    let operation =
        Operation { shortfall: shortfall.clone(), ..Operation::requested(plan.change.clone()) };
    let mut state =
        Operator::new(controller, session, console)?.scale(operation, evaluation).await?;
    state.outcome = state.outcome.map(|outcome| outcome.short_of(shortfall.as_deref()));
    if let Some(Outcome::Done(text) | Outcome::Refused(text) | Outcome::Failed(text)) =
        &mut state.outcome
    {
        *text = session.command_flags.complete(text);
    }
    console.show(|| json::operation(&state), || result(&state, console.style))?;
    Ok(exit_code(&state))
}

impl Preview {
    /// Describes the effect of a plan.
    pub fn new(plan: &Plan, style: Style) -> Self {
        let (requests, warnings) = (plan.requests.clone(), plan.warnings.clone());
        Self { text: text::plan(plan, style), document: json::planned(plan), requests, warnings }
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
                self.warnings.iter().for_each(|warning| console.warn(&safe(warning, console.style)))
            }
        }
        confirm(yes, question, console)?;
        Ok(true)
    }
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

/// Prints each phase to standard error.
pub fn reporter(console: Console) -> Reporter {
    let printed = Mutex::new(BTreeMap::new());
    Arc::new(move |state: &OperationState| {
        let mut printed = printed.lock().unwrap_or_else(PoisonError::into_inner);
        for (index, clone) in state.clones.iter().enumerate() {
            // A note says why it waits.
            let is_shown =
                |phase: &&PhaseState| phase.note.is_some() || !is_bookkeeping(state, clone);
            let Some(phase) = clone.current().filter(is_shown) else { continue };
            let progress = (phase.phase, phase.note.clone());
            if printed.get(&index) == Some(&progress) {
                continue;
            }
            printed.insert(index, progress);
            let name = clone.name.as_ref().map_or_else(String::new, |name| format!("{name}: "));
            let note = phase.note.as_ref().map_or_else(String::new, |note| format!(" ({note})"));
            console.progress(&safe(
                &format!("{name}{}{note}", state.describe(phase.phase)),
                console.style,
            ));
        }
    })
}

/// A release and a rolling command take many operations, each of which locks the cluster and writes
/// its tags.
fn is_bookkeeping(state: &OperationState, clone: &CloneProgress) -> bool {
    let is_step = [OperationKind::REPLACE, OperationKind::ROLL].contains(&state.kind);
    let is_locking = clone.current().is_some_and(|now| now.phase == Phase::Lock);
    state.kind == OperationKind::DEPLOY || (is_step && (is_locking || clone.name.is_none()))
}

/// The exit code for the result of an operation.
pub fn exit_code(state: &OperationState) -> Exit {
    match state.outcome {
        Some(Outcome::Done(_)) => Exit::Done,
        Some(Outcome::Refused(_)) => Exit::Refused,
        Some(Outcome::Failed(_)) | None => Exit::Failed,
    }
}

/// The text of the result of an operation.
pub fn outcome(state: &OperationState) -> &str {
    state.outcome.as_ref().map_or("it did not end", Outcome::text)
}

/// The result of an operation in one line.
pub fn result(state: &OperationState, style: Style) -> String {
    let (word, ink) = match &state.outcome {
        Some(Outcome::Done(_)) => ("done", Ink::Good),
        Some(Outcome::Refused(_)) => ("refused", Ink::Warning),
        Some(Outcome::Failed(_)) | None => ("failed", Ink::Bad),
    };
    format!("{}: {}\n", style.paint(ink, word), safe(outcome(state), style))
}
