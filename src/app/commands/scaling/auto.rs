//! `auto`: scales once if the metrics require it. It asks for no confirmation, and it respects the
//! cooldown. `service` has the variant that continues.

use serde_json::Value;

use super::scale;
use crate::app::commands::operator::Operator;
use crate::app::commands::text;
use crate::app::commands::watch::status;
use crate::app::program::auto::AutoResult;
use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::json::{self, DropletHistory, StatusValues};
use crate::app::program::session::Session;
use crate::control::worker::{Autoscaling, Controller, Evaluation};
use crate::model::cluster::advise;
use crate::model::policy::{Refusal, ScalingMode};

pub async fn run(session: &Session, console: Console) -> Result<Exit, Failure> {
    let mut controller = session.scaling_controller();
    controller.is_scaler = !session.dry_run
        && !session.config.read_only
        && session.policy().mode != ScalingMode::Advise;
    let evaluation = controller.evaluate().await?;
    let run = AutoRun::new(evaluation, controller, session, console).await?;
    console.show(|| run.document(session), || run.text(session, console))?;
    Ok(run.exit)
}

struct AutoRun {
    evaluation: Evaluation,
    history: DropletHistory,
    result: AutoResult,
    exit: Exit,
}

impl AutoRun {
    /// Runs the operation that is due, or plans it if nothing may be changed.
    async fn new(
        mut evaluation: Evaluation,
        controller: Controller,
        session: &Session,
        console: Console,
    ) -> Result<Self, Failure> {
        let (samples, _) = controller.history();
        let mut history = samples.droplets().clone();
        if let Some(refusal) = Refusal::from_flags(session.config.read_only, session.dry_run) {
            let result = AutoResult::plan(&evaluation, session.spec(), refusal);
            let exit = match &result {
                AutoResult::NoChange => status::exit_code(&evaluation.observation),
                AutoResult::Refused(refusal) => Failure::from(refusal.clone()).exit,
                AutoResult::Planned(..) | AutoResult::Operation(_) => Exit::Done,
            };
            return Ok(Self { evaluation, history, result, exit });
        }

        let mut operator = Operator::new(controller, session, console)?;
        operator.controller.start_round(&evaluation.observation, Autoscaling::Once).await;
        let stopped = "exited before the run was complete. The next one continues";
        let mut operations =
            operator.pursue(&evaluation.goal(), Some(&evaluation.observation), stopped).await?;
        // The hook can take a minute, so it only runs if no scaling was due.
        if operations.is_empty()
            && let Some(current) = find_failing_clones(&mut operator, &evaluation).await
        {
            evaluation = current;
            operations =
                operator.pursue(&evaluation.goal(), Some(&evaluation.observation), stopped).await?;
        }

        let Some(operation) = operations.pop() else {
            let exit = status::exit_code(&evaluation.observation);
            return Ok(Self { evaluation, history, result: AutoResult::NoChange, exit });
        };
        let exit = operator.exit_code(&operation);

        let result = AutoResult::Operation(Box::new(operation));
        if result.recovered_at().is_some()
            && let Some(current) = evaluate_again(&mut operator).await
        {
            evaluation = current;
            history = operator.controller.history().0.droplets().clone();
        }
        Ok(Self { evaluation, history, result, exit })
    }

    fn status<'a>(&'a self, session: &'a Session) -> StatusValues<'a> {
        StatusValues {
            scales_here: true,
            ..status::status(&self.evaluation, &self.history, session)
        }
    }

    fn document(&self, session: &Session) -> Value {
        let status = json::status(self.status(session));
        self.result.document(&status, self.evaluation.decision.action, &session.command_flags)
    }

    fn text(&self, session: &Session, console: Console) -> String {
        let status = text::status(self.status(session), console.style);
        format!("{status}{}", describe(&self.result, session, console))
    }
}

/// Repeats `clone.check` on the unchecked clones. Returns a new evaluation if one of them keeps failing.
async fn find_failing_clones(
    operator: &mut Operator<'_>,
    evaluation: &Evaluation,
) -> Option<Evaluation> {
    let has_failing_clone = tokio::select! {
        biased;
        () = operator.signals.receive() => false,
        result = operator.controller.check_unchecked_clones(&evaluation.observation) => result,
    };
    if has_failing_clone { evaluate_again(operator).await } else { None }
}

/// Returns `None` after an error or a signal, because neither changes the result of the run.
async fn evaluate_again(operator: &mut Operator<'_>) -> Option<Evaluation> {
    tokio::select! {
        biased;
        () = operator.signals.receive() => None,
        evaluation = operator.controller.evaluate() => evaluation.ok(),
    }
}

/// Describes what was done, after the status.
fn describe(result: &AutoResult, session: &Session, console: Console) -> String {
    match result {
        AutoResult::NoChange => String::new(),
        AutoResult::Operation(operation) => {
            scale::completed_result(operation, session, console.style)
        }
        AutoResult::Planned(plan) => {
            let mut plan = plan.clone();
            scale::add_command_flags(&mut plan, session);
            text::plan(&plan, console.style) + &text::requests(&plan.requests, console.style)
        }
        AutoResult::Refused(refusal) => {
            console.style.wrap(&session.command_flags.complete(advise!("refused: {}\n", refusal)))
        }
    }
}
