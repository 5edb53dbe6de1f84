//! Runs the programs that users have configured.

use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::Command;
use tokio::time::timeout;

/// Runs a program with these variables, and fails unless it succeeds in time. It gets none of our own variables, since they may
/// contain the token. One that hangs is killed with its children.
pub async fn run(
    words: &[String],
    variables: impl IntoIterator<Item = (&'static str, String)>,
    limit: Duration,
) -> Result<(), String> {
    let (program, arguments) = words.split_first().ok_or("no command")?;
    let inherited = ["PATH", "HOME", "LANG"].into_iter().filter_map(|name| Some((name, std::env::var_os(name)?)));
    let mut command = Command::new(program);
    command.args(arguments).env_clear().envs(inherited).envs(variables).process_group(0);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut child = command.spawn().map_err(|error| error.to_string())?;
    let mut group = RunningGroup(child.id().and_then(|id| Pid::from_raw(id.cast_signed())));
    let status = timeout(limit, child.wait()).await.map_err(|_| "it did not end in time")?;
    // What it has started in the background may continue.
    group.0 = None;
    let status = status.map_err(|error| error.to_string())?;
    if status.success() { Ok(()) } else { Err(status.to_string()) }
}

/// The process group of a running program. Dropping this kills the program and its children.
struct RunningGroup(Option<Pid>);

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

    #[tokio::test]
    async fn a_command_that_hangs_is_killed_with_its_children() {
        let folder = tempfile::tempdir().unwrap();
        let pipe = folder.path().join("pipe");
        assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
        let script = format!("exec >{}; echo running; (sleep 5; echo too late) & wait", pipe.display());
        let words = ["/bin/sh", "-c", &script].map(str::to_owned);
        let started = tokio::task::spawn_blocking(move || {
            let mut output = BufReader::new(File::open(pipe).unwrap());
            output.read_line(&mut String::new()).unwrap();
            output
        });
        // Like after a timeout, the command is dropped.
        let output = tokio::select! {
            result = run(&words, [], Duration::from_secs(60)) => panic!("{result:?}"),
            output = started => output,
        };
        assert_eq!(read_to_string(output.unwrap()).unwrap(), "");
    }
}
