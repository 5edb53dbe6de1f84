//! `status`: shows the metrics and the recommended action, once or with `--watch` until a signal
//! ends it. Changes nothing.

mod group;

use std::sync::Arc;

use clap::Args;
use serde_json::Value;
use tokio::time::sleep;

use super::text;
use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::json;
use crate::app::program::json::StatusValues;
use crate::app::program::options::OutputFormat;
use crate::app::program::session::Session;
use crate::app::program::subject::Subject;
use crate::control::observe::CertificateWatch;
use crate::control::worker::{Evaluation, Outage};
use crate::io::cloud::{CloudError, DynCloud};
use crate::model::cluster::{Observation, Problem};

#[derive(Debug, Clone, Default, Args)]
pub struct StatusArgs {
    /// Refresh until stopped
    #[arg(short, long)]
    pub watch: bool,
    /// Show the whole account instead of the configured cluster
    #[arg(long)]
    pub all: bool,
}

pub async fn run(
    args: &StatusArgs,
    subject: Subject<'_>,
    console: Console,
) -> Result<Exit, Failure> {
    match subject {
        Subject::Cluster(session) => {
            let (mut controller, mut certificates) =
                (session.status_controller(), CertificateWatch::default());
            let read = async || {
                let evaluation = controller.evaluate().await?;
                let certificates =
                    &certificates.check(&session.client, &evaluation.observation).await;
                let status = StatusValues { certificates, ..status(&evaluation, session) };
                Ok((
                    json::status(status),
                    text::status(status, console.style),
                    Arc::clone(&evaluation.observation),
                ))
            };
            show(args, subject, console, read).await
        }
        Subject::Group(watched) => {
            let mut certificates = group::Certificates::default();
            show(args, subject, console, async || {
                group::status(watched, &mut certificates, console.style).await
            })
            .await
        }
    }
}

/// A document, a text, and what they describe.
type StatusOutput = (Value, String, Arc<Observation>);

/// Shows the status once, or at each refresh. Then it keeps retrying while the API fails.
async fn show(
    args: &StatusArgs,
    subject: Subject<'_>,
    console: Console,
    mut read: impl AsyncFnMut() -> Result<StatusOutput, CloudError>,
) -> Result<Exit, Failure> {
    if !args.watch {
        let (document, text, observation) = read().await?;
        console.show(|| document, || text)?;
        return Ok(exit_code(&observation));
    }
    let (interval, client, mut outage) =
        (subject.spec().timing.poll, subject.client(), Outage::default());
    loop {
        let delay = match read().await {
            Ok((document, text, observation)) => {
                outage = Outage::default();
                match console.format {
                    OutputFormat::Json => console.document_line(&document)?,
                    OutputFormat::Text => console.redraw(&text)?,
                }
                observation.refresh_interval(interval)
            }
            Err(error) => {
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

pub fn status<'a>(evaluation: &'a Evaluation, session: &'a Session) -> StatusValues<'a> {
    StatusValues {
        evaluation,
        spec: session.spec(),
        policy: session.policy(),
        usage: session.client.usage(),
        command_flags: &session.command_flags,
        certificates: &[],
    }
}

/// The exit code if nothing else was done: 2 if the configuration names something that does not
/// exist.
pub fn exit_code(observation: &Observation) -> Exit {
    if observation.problems.iter().any(Problem::is_misconfiguration) {
        Exit::Usage
    } else {
        Exit::Done
    }
}
