//! `ssh`: opens a shell on a droplet.

use std::os::unix::process::CommandExt;
use std::time::Duration;

use clap::Args;

use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::session::Session;
use crate::app::program::subject::Subject;
use crate::io::ssh::{SshError, check_running};
use crate::model::cluster::{Droplet, Outliers, advise};
use crate::util::advice::dropscale;
use crate::util::text::escape;

#[derive(Debug, Clone, Args)]
pub struct SshArgs {
    /// Name or ID of any droplet of the account [default: the suspect, or the least healthy of the cluster]
    #[arg(value_name = "NAME|ID")]
    pub name: Option<String>,
}

/// Replaces this process with `ssh`. If the arguments name a droplet, the subject is that droplet.
pub async fn run(
    args: &SshArgs,
    subject: Subject<'_>,
    is_dry_run: bool,
    console: Console,
) -> Result<Exit, Failure> {
    let droplet = choose_droplet(args, subject, console).await?;

    let failure =
        |error: SshError| Failure::new(Exit::Failed, format!("{}: {error}", escape(&droplet.name)));
    let mut command = subject.config().ssh.shell(&droplet).map_err(failure)?;
    if is_dry_run {
        let line = format!(
            "ssh {}",
            shell_words::join(command.get_args().map(|word| word.to_string_lossy()))
        );
        console.show(
            || serde_json::json!({ "dryRun": true, "command": line }),
            || format!("{line}\n"),
        )?;
        return Ok(Exit::Done);
    }

    // `exec` only returns if it fails.
    let error = command.exec();
    Err(failure(SshError::Start(error.to_string())))
}

async fn choose_droplet(
    args: &SshArgs,
    subject: Subject<'_>,
    console: Console,
) -> Result<Droplet, Failure> {
    if args.name.is_some() {
        // The named droplet is the subject's only member.
        let with_health = false;
        let mut observation = subject.read(with_health).await?;
        if let Some(member) = observation.members.pop() {
            return Ok(member.droplet);
        }
    }
    choose_least_healthy(subject, console).await
}

/// Returns the droplet that is the likely cause of errors or slow responses, if there is one.
async fn choose_suspect(session: &Session, console: Console) -> Option<Droplet> {
    if !session.spec().has_load_balancer() {
        return None;
    }
    let mut controller = session.status_controller();
    controller.show(&[], Duration::ZERO);
    let evaluation = controller.examine().await.ok()?;
    let cause = evaluation.cause()?;
    // CPU steal that harms no visitor matters less than a droplet that fails its health check.
    evaluation.assessment.harm?;
    let droplet = evaluation.observation.droplet(*cause.suspects.first()?)?;
    console.note(&escape(&format!("Connecting to {}. {}", droplet.name, cause.statement())));
    Some(droplet.clone())
}

async fn choose_least_healthy(subject: Subject<'_>, console: Console) -> Result<Droplet, Failure> {
    if let Subject::Cluster(session) = subject
        && let Some(droplet) = choose_suspect(session, console).await
    {
        return Ok(droplet);
    }

    let observation = subject.observe_symptoms().await?;
    let outliers = Outliers::of(&observation, subject.policy());
    let mut members = outliers.sickest_first(&observation.members).into_iter();
    let Some(member) = members.find(|member| check_running(&member.droplet).is_ok()) else {
        return Err(Failure::new(
            Exit::Failed,
            advise!("no droplet is running. See {}", dropscale("status")),
        ));
    };

    let name = escape(&member.droplet.name);
    console.note(&match outliers.symptom(member) {
        Some(symptom) => format!("Connecting to {name}, the least healthy droplet: {symptom}"),
        None => format!("Connecting to {name}, since no running droplet stands out"),
    });
    Ok(member.droplet.clone())
}
