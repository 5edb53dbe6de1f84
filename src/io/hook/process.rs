//! Runs a program on this machine. It gets none of our own variables, since those may contain the
//! token.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use futures::future::{BoxFuture, join};
use process_wrap::tokio::{CommandWrap, CommandWrapper, ProcessSession};
use rustix::fs::{Access, access};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::{HookCall, HookEnd, HookError, Hooks, describe_failure};
use crate::util::hang::unless_hanging;
use crate::util::sandbox::{explain_exit, explain_io};

/// The most bytes of each output that are kept.
const MAX_OUTPUT_BYTES: usize = 4096;

/// How long to keep reading after a command has exited. Processes that it has started in the
/// background can keep the pipe open.
const LAST_OUTPUT_TIMEOUT: Duration = Duration::from_millis(200);

/// The timeout for starting a command, which only takes this long if its drive hangs.
const START_LIMIT: Duration = Duration::from_secs(30);

const NO_SHELL: &str = concat!(
    "there is no such program. No shell reads the text, so write a list: ",
    r#"["PROGRAM", "ARGUMENT"], or ["sh", "-c", "LINE"]"#,
);

/// The exit codes of a shell that cannot run a command.
const NOT_EXECUTABLE: i32 = 126;
const NOT_FOUND: i32 = 127;

/// Runs programs on this machine.
#[derive(Debug)]
pub struct Processes;

impl Hooks for Processes {
    fn run(&self, call: HookCall) -> BoxFuture<'static, Result<String, HookError>> {
        Box::pin(async {
            let end = run_here(call).await;
            end.result.map(|()| end.stdout)
        })
    }
}

pub async fn run_here(call: HookCall) -> HookEnd {
    let has_tilde = call.words.iter().skip(1).any(|word| word.starts_with("~/"));

    let mut stdout = Vec::new();
    let mut stderr = Vec::new();
    let status = wait_for_exit(call, &mut stdout, &mut stderr).await;

    let stdout = String::from_utf8_lossy(&stdout).into_owned();
    let stderr = String::from_utf8_lossy(&stderr).into_owned();
    let result = status.and_then(|status| check_exit(status, &stderr, has_tilde));
    HookEnd { result, stdout, stderr }
}

fn check_exit(status: ExitStatus, stderr: &str, has_tilde: bool) -> Result<(), HookError> {
    let failure = describe_failure(&status.to_string(), stderr);
    let mut text = explain_exit(failure, status, stderr);
    if has_tilde && stderr.contains("~/") {
        text.push_str(". `~` is not expanded in arguments");
    }

    match status.code() {
        Some(0) => Ok(()),
        Some(NOT_EXECUTABLE | NOT_FOUND) => Err(HookError::CannotRun(text)),
        code => Err(HookError::Failed { code, text, is_silent: stderr.trim().is_empty() }),
    }
}

async fn wait_for_exit(
    call: HookCall,
    out: &mut Vec<u8>,
    errors: &mut Vec<u8>,
) -> Result<ExitStatus, HookError> {
    let cannot_run = |error: io::Error| HookError::CannotRun(explain_io(&error));
    let limit = call.limit;

    let activity = format!("the start of {}", call.words.first().map_or("", String::as_str));
    let start_result =
        unless_hanging(activity, START_LIMIT, move || start(call)).await.map_err(cannot_run)?;
    let (mut child, mut group) = start_result?;

    let mut stdout = child.stdout.take();
    let mut stderr = child.stderr.take();
    let reading = Box::pin(join(read_end(&mut stdout, out), read_end(&mut stderr, errors)));
    let Ok(wait_result) = timeout(limit, wait_while_reading(&mut child, reading)).await else {
        return Err(HookError::TimedOut);
    };
    let status = wait_result.map_err(cannot_run)?;

    // Processes that the program has started in the background may continue.
    group.keep_running();
    if let Some(open_pipe) = stdout {
        discard(open_pipe);
    }
    if let Some(open_pipe) = stderr {
        discard(open_pipe);
    }
    Ok(status)
}

async fn wait_while_reading(
    child: &mut Child,
    mut reading: impl Future + Unpin,
) -> io::Result<ExitStatus> {
    tokio::select! {
        _ = &mut reading => child.wait().await,
        status = child.wait() => {
            let _ = timeout(LAST_OUTPUT_TIMEOUT, reading).await;
            status
        }
    }
}

/// Blocks until the program has been loaded from its file.
fn start(
    HookCall { words, variables, has_output, .. }: HookCall,
) -> Result<(Child, RunningGroup), HookError> {
    let Some((program, arguments)) = words.split_first() else {
        return Err(HookError::CannotRun("no command".to_owned()));
    };
    let cannot_run = |error| HookError::CannotRun(explain_failed_start(program, &error));

    let output = || if has_output { Stdio::piped() } else { Stdio::null() };
    let mut command = isolated(program).map_err(cannot_run)?;
    command.args(arguments).envs(variables).stdin(Stdio::null()).stdout(output()).stderr(output());

    let child = command.spawn().map_err(cannot_run)?;
    let group = RunningGroup(child.id().and_then(|id| Pid::from_raw(id.cast_signed())));
    Ok((child, group))
}

fn explain_failed_start(program: &str, error: &io::Error) -> String {
    if error.kind() == ErrorKind::NotFound && is_command_line(program) {
        return NO_SHELL.to_owned();
    }
    explain_io(error)
}

fn isolated(program: &str) -> io::Result<Command> {
    let inherited = ["PATH", "HOME", "LANG"]
        .into_iter()
        .filter_map(|name| Some((name, std::env::var_os(name)?)));
    let mut command = Command::new(program);
    command.env_clear().envs(inherited);
    // A new session has no terminal, so a prompt fails immediately. In our session, reading from
    // the terminal would suspend the command.
    ProcessSession.pre_spawn(&mut command, &CommandWrap::from(Command::new(program)))?;
    Ok(command)
}

/// Hands a pipe to `cat`, which discards the output even after dropscale has exited. Otherwise a
/// background process would die when it writes to the closed pipe.
fn discard(pipe: impl TryInto<Stdio>) {
    if let Ok(pipe) = pipe.try_into()
        && let Ok(mut cat) = isolated("cat")
    {
        let _ = cat.stdin(pipe).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    }
}

fn is_command_line(program: &str) -> bool {
    program.contains(char::is_whitespace) && !Path::new(program).exists()
}

/// Returns the name of a command without its arguments, which may contain a secret. That includes
/// arguments that the user wrote into the same string as the name.
pub fn program_name(words: &[String]) -> String {
    let program = words.first().map_or("", String::as_str);
    if !is_command_line(program) {
        return program.to_owned();
    }

    match program.split_whitespace().next() {
        Some(first_word) if !first_word.contains('=') => format!("{first_word} …"),
        _ => "a line …".to_owned(),
    }
}

/// Returns true if a program with this name or path can be started.
pub fn is_executable(program: &str) -> bool {
    let is_runnable = |path: &Path| path.is_file() && access(path, Access::EXEC_OK).is_ok();
    if program.contains('/') {
        return is_runnable(Path::new(program));
    }
    let folders = std::env::var_os("PATH").unwrap_or_else(|| "/bin:/usr/bin".into());
    std::env::split_paths(&folders).any(|folder| is_runnable(&folder.join(program)))
}

/// Reads a pipe until it closes, keeps its last bytes, and then sets `open` to `None`.
async fn read_end(open: &mut Option<impl AsyncRead + Unpin>, kept: &mut Vec<u8>) {
    let Some(pipe) = open else { return };
    let mut chunk = vec![0; 4 * MAX_OUTPUT_BYTES];
    while let Ok(length @ 1..) = pipe.read(&mut chunk).await {
        kept.extend_from_slice(&chunk[..length]);
        kept.drain(..kept.len().saturating_sub(MAX_OUTPUT_BYTES));
    }
    *open = None;
}

/// The process group of a running program. Dropping this kills the program and its children.
struct RunningGroup(Option<Pid>);

impl RunningGroup {
    fn keep_running(&mut self) {
        self.0 = None;
    }
}

impl Drop for RunningGroup {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::io::{BufRead, BufReader, read_to_string};

    use super::*;

    async fn shell(script: &str) -> Result<String, HookError> {
        let words = ["/bin/sh", "-c", script].map(str::to_owned).to_vec();
        Processes
            .run(HookCall {
                words,
                variables: Vec::new(),
                limit: Duration::from_secs(60),
                has_output: true,
            })
            .await
    }

    #[tokio::test]
    async fn output_is_limited_and_a_background_process_does_not_delay_the_result() {
        assert_eq!(shell("echo 7; sleep 3 &").await.unwrap(), "7\n");
        assert_eq!(shell("yes | head -c 5000000").await.unwrap().len(), MAX_OUTPUT_BYTES);
        let failed = HookError::Failed {
            code: Some(3),
            text: "exit status: 3: no route".to_owned(),
            is_silent: false,
        };
        assert_eq!(shell("echo first >&2; echo no route >&2; exit 3").await, Err(failed));
        assert!(matches!(shell("no-such-program").await, Err(HookError::CannotRun(_))));
    }

    #[tokio::test]
    async fn a_command_that_hangs_is_killed_with_its_children() {
        let folder = tempfile::tempdir().unwrap();
        let pipe = folder.path().join("pipe");
        assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
        let script =
            format!("exec >{}; echo running; (sleep 120; echo too late) & wait", pipe.display());

        let started = tokio::task::spawn_blocking(move || {
            let mut output = BufReader::new(File::open(pipe).unwrap());
            output.read_line(&mut String::new()).unwrap();
            output
        });
        // Like after a timeout, the command is dropped.
        let output = tokio::select! {
            result = shell(&script) => panic!("{result:?}"),
            output = started => output,
        };
        assert_eq!(read_to_string(output.unwrap()).unwrap(), "");
    }
}
