//! Runs a command on a droplet.

use std::pin::pin;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;

use futures::future;
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, Command};
use tokio::sync::Semaphore;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::timeout;

use super::{Captured, LineReader, SSH_FAILED, Ssh, SshError, proof};
use crate::io::hook::HookError;
use crate::model::cluster::Droplet;

/// Limits the logins that are in progress. From 10 on, `sshd` drops some, and all of them may pass
/// through the same jump host.
static STARTING: Semaphore = Semaphore::const_new(8);

/// The longest time for a login. The timeout of `ssh` itself ends with the key exchange.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);

/// The line that says that the login has finished. Earlier output comes from the startup files of
/// the shell.
const READY: &str = "dropscale-ready";

/// How every version of `assets/dispatch.sh` refuses a request.
const NOT_ALLOWED: &str = "the key does not allow this command";

const NO_PROOF: &str =
    "no proof that the command ran. The key may be restricted to another command";

/// Why a request did not start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum StartError {
    Failed(SshError),
    /// No login was attempted, because an earlier one has failed.
    Paused(SshError),
    /// The login has worked, but the dispatcher has refused the request with this message.
    NotAllowed(String),
}

impl From<StartError> for SshError {
    fn from(error: StartError) -> Self {
        match error {
            StartError::Failed(error) | StartError::Paused(error) => error,
            StartError::NotAllowed(message) => Self::Connection(message),
        }
    }
}

impl From<SshError> for StartError {
    fn from(error: SshError) -> Self {
        Self::Failed(error)
    }
}

/// A line for the user's shell, with its input and its time limit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteCommand {
    pub line: String,
    pub input: Arc<[u8]>,
    pub limit: Duration,
}

/// A running command. Its input stays open until this is dropped, which ends `ssh`.
pub struct RemoteProcess {
    child: Child,
    pub output: LineReader,
    errors: LineReader,
}

/// What a command has written, and how it ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteResult {
    /// The command's exit code, or the reason why there is none.
    pub exit: Result<i32, SshError>,
    pub stdout: Captured,
    pub stderr: Captured,
    /// False only if the command certainly has not started, so that it is safe to run it again.
    pub may_have_started: bool,
}

impl From<SshError> for RemoteResult {
    fn from(error: SshError) -> Self {
        let is_before_ssh = matches!(
            error,
            SshError::Off | SshError::New | SshError::NoAddress | SshError::Start(_)
        );
        Self {
            exit: Err(error),
            stdout: Captured::default(),
            stderr: Captured::default(),
            may_have_started: !is_before_ssh,
        }
    }
}

/// A request that has not reported its start.
struct FailedStart {
    error: StartError,
    /// Whether `ssh` has said that it never logged in. Otherwise, only the report may have been lost.
    is_before_login: bool,
}

impl From<SshError> for FailedStart {
    fn from(error: SshError) -> Self {
        Self { error: error.into(), is_before_login: false }
    }
}

impl From<FailedStart> for RemoteResult {
    fn from(start: FailedStart) -> Self {
        let mut result = Self::from(match start.error {
            // An outdated dispatcher refuses every command, and its own message does not say so.
            StartError::NotAllowed(_) => SshError::Connection(HookError::NotAllowed.to_string()),
            error => error.into(),
        });
        if start.is_before_login {
            result.may_have_started = false;
        }
        result
    }
}

impl RemoteResult {
    /// Returns the result of a command that has ended with this exit code and this output.
    pub fn ended(exit_code: i32, output: &str) -> Self {
        let mut stdout = Captured::default();
        stdout.push(output.as_bytes());
        Self { exit: Ok(exit_code), stdout, stderr: Captured::default(), may_have_started: true }
    }
}

impl Ssh {
    /// Logs in and starts a request, which must print [`READY`] first.
    pub(super) async fn log_in(
        &self,
        droplet: &Droplet,
        request: String,
    ) -> Result<RemoteProcess, StartError> {
        self.start_request(droplet, request).await.map_err(|start| start.error)
    }

    async fn start_request(
        &self,
        droplet: &Droplet,
        request: String,
    ) -> Result<RemoteProcess, FailedStart> {
        let _permit = STARTING.acquire().await;
        let ssh = self.clone();
        let droplet = droplet.clone();
        let login = async {
            let command = spawn_blocking(move || ssh.batch(&droplet, &request)).await;
            let command = command.map_err(|error| SshError::Start(error.to_string()))??;
            RemoteProcess::spawn(command.into())?.wait_for_login().await
        };
        timeout(LOGIN_TIMEOUT, login)
            .await
            .unwrap_or(Err(SshError::NoResponse(LOGIN_TIMEOUT).into()))
    }

    /// Checks that the key allows a command, without running the command.
    pub(crate) async fn try_key(
        &self,
        droplet: &Droplet,
        line: &str,
        limit: Duration,
    ) -> Result<(), SshError> {
        let process = self.log_in(droplet, proof::trial_request(line)).await?;
        process.complete(Arc::default(), limit, future::pending()).await.exit.map(drop)
    }

    /// Runs a command. If `stop` resolves first, returns what it has written so far.
    pub(crate) async fn run_until(
        &self,
        droplet: &Droplet,
        command: &RemoteCommand,
        stop: impl Future<Output = ()>,
    ) -> RemoteResult {
        let mut stop = pin!(stop);
        let request = proof::run_request(&command.line, None);
        let started = tokio::select! {
            biased;
            () = &mut stop => return SshError::Interrupted.into(),
            started = self.start_request(droplet, request) => started,
        };

        match started {
            Ok(process) => process.complete(Arc::clone(&command.input), command.limit, stop).await,
            Err(start) => start.into(),
        }
    }
}

impl RemoteProcess {
    fn spawn(mut command: Command) -> Result<Self, SshError> {
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        let mut child = command.spawn().map_err(|error| SshError::Start(error.to_string()))?;

        let (Some(output), Some(errors)) = (child.stdout.take(), child.stderr.take()) else {
            return Err(SshError::Start("it has no output".to_owned()));
        };
        Ok(Self { child, output: LineReader::new(output), errors: LineReader::new(errors) })
    }

    async fn wait_for_login(mut self) -> Result<Self, FailedStart> {
        // Some images answer every command with "Please login as the user …".
        let mut greeting = Captured::default();
        while let Some(line) = self.output.next().await {
            if line.ends_with(READY) {
                return Ok(self);
            }
            greeting.push(format!("{line}\n").as_bytes());
        }

        let has_output = !greeting.lines().is_empty();
        self.errors.capture(&mut greeting).await;
        let mut lines = greeting.lines();
        let is_before_login = !has_output && proves_no_login(&lines);
        lines.retain(|line| line != READY && !line.starts_with(proof::EXIT));
        let error = match lines.iter().find(|line| line.starts_with(NOT_ALLOWED)) {
            Some(message) => StartError::NotAllowed(message.clone()),
            None => explain_failed_login(&lines).into(),
        };
        Err(FailedStart { error, is_before_login })
    }

    /// Writes to the command's input. Errors are ignored, because the output then ends too.
    pub(crate) async fn send(&mut self, text: &str) {
        if let Some(input) = &mut self.child.stdin {
            let _ = input.write_all(text.as_bytes()).await;
        }
    }

    /// Gives a command its input, and waits for the proof of its end.
    pub(super) async fn complete(
        mut self,
        input: Arc<[u8]>,
        limit: Duration,
        stop: impl Future<Output = ()>,
    ) -> RemoteResult {
        let mut writing = JoinSet::new();
        if let Some(mut pipe) = self.child.stdin.take() {
            // A command may exit without reading all of its input.
            writing.spawn(async move { pipe.write_all(&input).await });
        }

        Self::apply_proof(self.finish_until(limit, stop).await)
    }

    /// Turns the result of `ssh` into that of the command: its own output and its proven exit code.
    fn apply_proof(of_ssh: RemoteResult) -> RemoteResult {
        let RemoteResult { exit: ssh_exit, mut stdout, mut stderr, .. } = of_ssh;

        stderr.remove_through(&format!("{READY}\n"));
        if matches!(ssh_exit, Err(SshError::Connection(_))) {
            stderr.remove_messages_of_ssh();
        }

        let proved_code = proof::take_exit_code(&mut stdout);
        let exit = match (ssh_exit, proved_code) {
            // The wrapper that prints the proof exits with 0, whatever the command's code is.
            (Ok(0), Some(code)) => Ok(code),
            (Ok(_), _) => Err(SshError::Refused(NO_PROOF.to_owned())),
            (Err(error), _) => Err(error),
        };
        RemoteResult { exit, stdout, stderr, may_have_started: true }
    }

    /// Reads the rest of the output, and waits for the end.
    pub async fn finish(self, limit: Duration) -> RemoteResult {
        self.finish_until(limit, future::pending()).await
    }

    async fn finish_until(
        mut self,
        limit: Duration,
        stop: impl Future<Output = ()>,
    ) -> RemoteResult {
        let mut stdout = Captured::default();
        let mut stderr = Captured::default();
        // `wait` closes the input, which would stop a log script before it exits.
        let _input = self.child.stdin.take();

        let finishing = future::join3(
            self.child.wait(),
            self.output.capture(&mut stdout),
            self.errors.capture(&mut stderr),
        );
        let exit = tokio::select! {
            biased;
            () = stop => Err(SshError::Interrupted),
            finished = timeout(limit, finishing) => match finished {
                Ok((status, ..)) => remote_exit_code(status.ok()),
                Err(_) => Err(SshError::Unfinished(limit)),
            },
        };
        RemoteResult { exit, stdout, stderr, may_have_started: true }
    }
}

/// Returns the exit code of the remote command, which `ssh` passes on unless it has failed itself.
fn remote_exit_code(ssh_status: Option<ExitStatus>) -> Result<i32, SshError> {
    match ssh_status.and_then(|status| status.code()) {
        Some(SSH_FAILED) | None => Err(SshError::Connection("connection lost".to_owned())),
        Some(code) => Ok(code),
    }
}

/// Returns the script that reports the login, and then runs a command.
pub(super) fn after_ready(command: &str) -> String {
    format!("echo {READY}\n{command}")
}

/// Returns true if the messages of `ssh` show that it has failed before it could send its request.
fn proves_no_login(messages: &[String]) -> bool {
    const BEFORE_LOGIN: [&str; 7] = [
        "ssh: connect to host ",
        "ssh: Could not resolve hostname ",
        "kex_exchange_identification: ",
        "during banner exchange",
        "Host key verification failed",
        "Too many authentication failures",
        ": Permission denied (publickey",
    ];
    // If a shared connection breaks, `ssh` tries a new one, although the first may have had the request.
    let may_have_sent = |line: &String| line.contains(READY) || line.contains("mux_client");
    let is_before_login = |line: &String| BEFORE_LOGIN.iter().any(|text| line.contains(text));
    messages.iter().any(is_before_login) && !messages.iter().any(may_have_sent)
}

/// Classifies a failed login by the message of `ssh`, which has one exit code for all failures.
fn explain_failed_login(lines: &[String]) -> SshError {
    let mentions = |text| lines.iter().any(|line| line.contains(text));

    let refusal = if mentions("Too many authentication failures") {
        "too many authentication failures, because ssh offered too many keys. Set IdentityFile and \
         `IdentitiesOnly yes` in ~/.ssh/config, and check the setting ssh_user"
    } else if mentions("Permission denied") {
        "permission denied. Check the setting ssh_user, and add your key with ssh-add"
    } else if mentions("Password change required") || mentions("password has expired") {
        "the password has expired, as on droplets that are created without a key. Set \
         clone.ssh_keys"
    } else if mentions("No user exists for uid") {
        "ssh does not know the user that runs dropscale. Install libnss-systemd, or stop the \
         service and run `useradd --system dropscale`"
    } else if mentions("Host key verification failed") {
        "the host key is unknown or has changed. Open a shell on it to see why"
    } else {
        let last_line = lines.iter().map(|line| line.trim()).rfind(|line| !line.is_empty());
        return SshError::Connection(last_line.unwrap_or("connection closed").to_owned());
    };
    SshError::Refused(refusal.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the result of a stand-in for `ssh` that prints this, and fails.
    async fn result_after(stdout: &str, stderr: &str) -> RemoteResult {
        let mut command = Command::new("sh");
        let script = r#"printf %s "$1"; echo "$2" >&2; exit 255"#;
        command.args(["-c", script, "sh", stdout, stderr]);
        match RemoteProcess::spawn(command).unwrap().wait_for_login().await {
            Ok(_) => panic!("the login has worked"),
            Err(start) => start.into(),
        }
    }

    #[tokio::test]
    async fn only_a_login_that_certainly_failed_rules_out_the_start_of_a_command() {
        let unreachable = "ssh: connect to host web001 port 22: Network is unreachable";
        let after_shared =
            format!("mux_client_request_session: read from master failed\n{unreachable}");
        for (stdout, stderr, may_have_started) in [
            ("", unreachable, false),
            ("", "root@web001: Permission denied (publickey).", false),
            ("", "kex_exchange_identification: read: Connection reset by peer", false),
            ("", "", true),
            ("", "client_loop: send disconnect: Broken pipe", true),
            ("", "Connection to web001 closed by remote host.", true),
            ("", "bash: /root/.bashrc: Permission denied", true),
            ("", &after_shared, true),
            ("", &format!("{READY}\n{unreachable}"), true),
            ("Welcome\n", unreachable, true),
        ] {
            let result = result_after(stdout, stderr).await;
            assert_eq!(result.may_have_started, may_have_started, "{stdout:?} {stderr:?}");
        }
        assert!(RemoteResult::from(SshError::NoResponse(LOGIN_TIMEOUT)).may_have_started);
    }
}
