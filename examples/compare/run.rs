//! Takes one binary through the steps of a case, with a home folder and an account of its own.

use std::fs;
use std::path::Path;
use std::pin::pin;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tempfile::TempDir;
use tokio::process::Command;

use crate::account::Account;
use crate::case::Case;
use crate::outcome::{Outcome, StepOutcome};
use crate::service::Service;
use crate::situation::Situation;
use crate::step::{Action, Step};
use crate::terminal::Terminal;
use crate::{Result, proxy, receivers};

/// Every wait within a step ends with this.
const STEP_TIMEOUT: Duration = Duration::from_secs(120);

/// Ctrl-D, which ends the input of a terminal.
const END_OF_INPUT: &str = "\x04";

pub async fn run_case(
    case: &Case,
    binary: &Path,
    old_binary: &Path,
    start: Timestamp,
) -> Result<Outcome> {
    let mut run = Run::prepare(&case.situation, start).await?;
    let account = Arc::clone(&run.account);
    let mut skipping = pin!(account.skip_waits_for_samples());
    let mut steps = Vec::new();
    for Step { action, uses_old_binary } in &case.steps {
        let acting = if *uses_old_binary { old_binary } else { binary };
        let result = tokio::select! {
            result = tokio::time::timeout(timeout_of(action), run.take(action, acting)) => result,
            never = &mut skipping => match never {},
        };
        steps.push(match result {
            Ok(outcome) => outcome?,
            // With the path, this is a difference even if the step ends in neither run.
            Err(_) => StepOutcome::with_result(format!("no end of {}", binary.display())),
        });
    }

    let mut account = run.account.describe()?;
    account.extend(receivers::describe(run.home.path())?);
    Ok(Outcome { steps, account })
}

/// `@pass` consists of many waits. The clock runs meanwhile, so only the first and the last can add
/// to its duration.
fn timeout_of(action: &Action) -> Duration {
    match action {
        Action::Pass(duration) => STEP_TIMEOUT + duration.unsigned_abs(),
        _ => STEP_TIMEOUT,
    }
}

struct Run<'a> {
    situation: &'a Situation,
    service: Option<Service>,
    account: Arc<Account>,
    home: TempDir,
}

impl<'a> Run<'a> {
    async fn prepare(situation: &'a Situation, start: Timestamp) -> Result<Self> {
        let home = tempfile::tempdir()?;
        write_files(home.path(), situation)?;
        let account = Arc::new(Account::serve(situation, start).await?);
        Ok(Self { situation, service: None, account, home })
    }

    async fn take(&mut self, action: &Action, binary: &Path) -> Result<StepOutcome> {
        let mut program = self.program(binary);
        match action {
            Action::Command(arguments) => self.run_command(program.args(arguments)).await,
            Action::Terminal(arguments) => self.run_on_terminal(program.args(arguments)).await,
            Action::Keys(packets) => self.press_keys(&program, packets).await,
            Action::StartService(arguments) => self.start_service(&mut program, arguments).await,
            Action::Get(path) => self.get(path).await,
            Action::StopService => self.stop_service().await,
            Action::Settle => {
                self.account.wait_until_settled().await;
                Ok(StepOutcome::default())
            }
            Action::Pass(duration) => {
                self.account.pass(*duration).await;
                Ok(StepOutcome::default())
            }
            Action::Later(duration) => {
                self.account.skip(*duration);
                Ok(StepOutcome::default())
            }
        }
    }

    /// Returns a program that inherits no setting, knows only the simulated API, and whose `ssh`
    /// connects to nothing.
    fn program(&self, binary: &Path) -> Command {
        let mut command = Command::new(binary);
        command
            .env_clear()
            .envs(&self.situation.variables)
            .env("HOME", self.home.path())
            .env(
                "PATH",
                concat!(env!("CARGO_MANIFEST_DIR"), "/tests/scripts/offline:/usr/bin:/bin"),
            )
            .env("DIGITALOCEAN_API_URL", &self.account.url)
            .current_dir(self.home.path())
            .stdin(Stdio::null())
            .kill_on_drop(true);
        command
    }

    async fn run_command(&self, command: &mut Command) -> Result<StepOutcome> {
        let output = command.output().await?;
        let stdout = String::from_utf8_lossy(&output.stdout);
        let stderr = String::from_utf8_lossy(&output.stderr);
        Ok(StepOutcome::read(output.status.to_string(), &stdout, &stderr, self.situation))
    }

    /// Gives the case's answers to the command's questions, and no answer to further ones.
    async fn run_on_terminal(&self, command: &Command) -> Result<StepOutcome> {
        let mut terminal = Terminal::start(command.as_std())?;
        let mut questions = 0;
        while terminal.wait_for_question(questions + 1).await {
            match self.situation.answers.get(questions) {
                Some(answer) => terminal.send(&format!("{answer}\r")),
                None => terminal.send(END_OF_INPUT),
            }
            questions += 1;
        }

        let status = terminal.wait_for_exit().await?;
        let mut outcome = StepOutcome::read(status, "", &terminal.screen(), self.situation);
        outcome.details.insert(format!("questions = {questions}"));
        Ok(outcome)
    }

    /// Only the account shows what the keys have done, so the screen may change freely.
    async fn press_keys(&self, program: &Command, packets: &[String]) -> Result<StepOutcome> {
        let mut terminal = Terminal::start(program.as_std())?;
        terminal.wait_for_texts(&self.account.droplet_names()).await;
        for packet in packets {
            terminal.send_and_wait_for_frame(packet).await;
        }

        let screen = terminal.screen();
        let result = tokio::select! {
            () = self.account.wait_until_settled() => "running".to_owned(),
            status = terminal.wait_for_exit() => status?,
        };
        Ok(StepOutcome { messages: screen, ..StepOutcome::with_result(result) })
    }

    /// Only the first evaluation is compared, because the number of later ones is chance.
    async fn start_service(
        &mut self,
        program: &mut Command,
        arguments: &[String],
    ) -> Result<StepOutcome> {
        let service = self.service.insert(Service::start(program, arguments)?);
        let document = service.wait_for_first_document().await?;
        Ok(StepOutcome::read(service.status()?, &document, "", self.situation))
    }

    async fn get(&self, path: &str) -> Result<StepOutcome> {
        let service = self.service.as_ref().ok_or("@get needs @service before it")?;
        let Some(url) = service.url()? else {
            return Ok(StepOutcome::with_result("not listening".to_owned()));
        };

        let response = proxy::local_client()?.get(format!("{url}{path}")).send().await?;
        let status = format!("HTTP {}", response.status().as_u16());
        let body = response.text().await?;
        let mut outcome = StepOutcome::read(status, &body, "", self.situation);
        if path == "/metrics" {
            outcome.collect_metric_names(&body);
        }
        Ok(outcome)
    }

    async fn stop_service(&mut self) -> Result<StepOutcome> {
        let mut service = self.service.take().ok_or("@stop needs @service before it")?;
        service.stop().await?;
        Ok(StepOutcome::read(service.status()?, "", &service.log()?, self.situation))
    }
}

fn write_files(home: &Path, situation: &Situation) -> Result<()> {
    let mut config = situation.config.clone();
    if !situation.receivers.is_empty() {
        config.insert("notify".to_owned(), receivers::configure(&situation.receivers, home));
    }
    let config = config.to_string();

    if !situation.is_unconfigured {
        let folder =
            if cfg!(target_os = "macos") { "Library/Application Support" } else { ".config" };
        let folder = home.join(folder).join("dropscale");
        fs::create_dir_all(&folder)?;
        fs::write(folder.join("config.toml"), &config)?;
    }
    for (name, text) in &situation.files {
        fs::write(home.join(name), text.replace("{config}", &config))?;
    }
    Ok(())
}
