//! `status`: shows the metrics and the recommended action, once or with `--watch` until a signal ends it. Changes nothing.

use tokio::time::sleep;

use super::text;
use crate::cli::{OutputFormat, StatusArgs};
use crate::cloud::Cloud;
use crate::cluster::{Observation, Problem};
use crate::program::console::Console;
use crate::program::exit::{Exit, Failure};
use crate::program::json;
use crate::program::json::StatusValues;
use crate::program::session::Session;
use crate::worker::{Evaluation, Outage};

/// Runs the command.
pub async fn run(args: &StatusArgs, session: &Session, console: Console) -> Result<Exit, Failure> {
    if args.watch {
        return watch(session, console).await;
    }
    let evaluation = session.status_controller().evaluate().await?;
    let status = status(&evaluation, session);
    console.show(|| json::status(status), || text::status(status, console.style))?;
    Ok(exit_code(&evaluation.observation))
}

/// Shows the status at each refresh. Keeps retrying while the API fails.
async fn watch(session: &Session, console: Console) -> Result<Exit, Failure> {
    let (mut controller, mut outage) = (session.status_controller(), Outage::default());
    let interval = session.spec().timing.poll;
    loop {
        let delay = match controller.evaluate().await {
            Ok(evaluation) => {
                outage = Outage::default();
                let status = status(&evaluation, session);
                match console.format {
                    OutputFormat::Json => console.document_line(&json::status(status))?,
                    OutputFormat::Text => console.redraw(&text::status(status, console.style))?,
                }
                evaluation.observation.refresh_interval(interval)
            }
            Err(error) => {
                let client = &session.client;
                let retry = outage.fail(&error, client.clock().now(), client.usage(), interval);
                if retry.is_new {
                    let text = format!("{}. Retrying automatically", error.explain());
                    let _ = console.fail(&Failure::new(Exit::Failed, text));
                }
                retry.delay
            }
        };
        sleep(delay).await;
    }
}

/// Returns what to show of an evaluation.
#[must_use]
pub fn status<'a>(evaluation: &'a Evaluation, session: &'a Session) -> StatusValues<'a> {
    StatusValues {
        evaluation,
        spec: session.spec(),
        policy: session.policy(),
        usage: session.client.usage(),
        command_flags: &session.command_flags,
    }
}

/// The exit code if nothing else was done: 2 if the configuration names something that does not exist.
#[must_use]
pub fn exit_code(observation: &Observation) -> Exit {
    if observation.problems.iter().any(Problem::is_misconfiguration) { Exit::Usage } else { Exit::Done }
}
