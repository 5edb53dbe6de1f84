//! `status`: shows the metrics and the recommended action, once or with `--watch` until a signal
//! ends it. Changes nothing.

mod group;

use std::sync::Arc;

use clap::Args;
use serde_json::Value;
use tokio::time::sleep;

use crate::app::commands::text;
use crate::app::program::console::{Console, Style};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::json::{self, DropletHistory, StatusValues};
use crate::app::program::options::OutputFormat;
use crate::app::program::session::Session;
use crate::app::program::subject::Subject;
use crate::control::observe::CertificateWatch;
use crate::control::worker::{Controller, Evaluation, Outage};
use crate::io::cloud::{Cloud, CloudError};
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
            let mut controller = session.status_controller();
            let mut certificates = CertificateWatch::default();
            let read = async || {
                cluster_status(session, &mut controller, &mut certificates, console.style).await
            };
            show(args, subject, console, read).await
        }
        Subject::Group(watched) => {
            let mut certificates = group::Certificates::default();
            let read = async || group::status(watched, &mut certificates, console.style).await;
            show(args, subject, console, read).await
        }
    }
}

/// The status as a document and as text, with the observation that both describe.
struct StatusOutput {
    document: Value,
    text: String,
    observation: Arc<Observation>,
}

async fn cluster_status(
    session: &Session,
    controller: &mut Controller,
    certificates: &mut CertificateWatch,
    style: Style,
) -> Result<StatusOutput, CloudError> {
    let evaluation = controller.examine().await?;
    let problems = certificates.check(&session.client, &evaluation.observation).await;
    let (samples, _) = controller.history();
    let values = StatusValues {
        certificates: &problems,
        ..status(&evaluation, samples.droplets(), session)
    };
    Ok(StatusOutput {
        document: json::status(values),
        text: text::status(values, style),
        observation: Arc::clone(&evaluation.observation),
    })
}

/// Shows the status once, or with `--watch` at each refresh, retrying while the API fails.
async fn show(
    args: &StatusArgs,
    subject: Subject<'_>,
    console: Console,
    mut read: impl AsyncFnMut() -> Result<StatusOutput, CloudError>,
) -> Result<Exit, Failure> {
    if !args.watch {
        let StatusOutput { document, text, observation } = read().await?;
        console.show(|| document, || text)?;
        return Ok(exit_code(&observation));
    }

    let interval = subject.spec().timing.poll;
    let client = subject.client();
    let mut outage = Outage::default();
    loop {
        let delay = match read().await {
            Ok(StatusOutput { document, text, observation }) => {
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

pub fn status<'a>(
    evaluation: &'a Evaluation,
    history: &'a DropletHistory,
    session: &'a Session,
) -> StatusValues<'a> {
    StatusValues {
        evaluation,
        history,
        spec: session.spec(),
        policy: session.policy(),
        usage: session.client.usage(),
        command_flags: &session.command_flags,
        certificates: &[],
        scales_here: false,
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
