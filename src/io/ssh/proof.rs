//! Proves that a command ran to its end. The exit code of `ssh` cannot: a restricted key runs its
//! own command instead of any other.
//!
//! Copies of `assets/dispatch.sh` on droplets compare these requests as text, so their form must
//! never change, or everyone has to install the dispatcher again.

use super::{Captured, join_for_any_shell};
use crate::model::cluster::Nonce;

/// Starts the line that has the exit code.
pub(super) const EXIT: &str = "dropscale-exit ";

/// The script that runs a command and prints its exit code. The user's shell is a child process, so
/// that `exit` and `exec` cannot skip the proof. The command is in a variable, so that `pgrep -f`
/// does not match this script. The child reports the login, after its startup files have printed.
/// The newline comes from `IFS`, because the failure of a helper program could go unnoticed.
const RUN: &str = concat!(
    "echo dropscale-ready >&2; ",
    r#""${SHELL:-sh}" -c "echo dropscale-ready$IFS$DROPSCALE_COMMAND"; "#,
    "echo dropscale-exit $?",
);

/// The script that searches the arguments of all processes for a mark. It reports [`FOUND`] if one
/// has the mark, 0 if none has, and 1 if `/proc` cannot be read.
const FIND: &str = concat!(
    r#"echo dropscale-ready; code=1; [ -r /proc/$$/cmdline ] && code=0; "#,
    r#"for file in /proc/[0-9]*/cmdline; do words=; "#,
    r#"read -r words 2>/dev/null <"$file"; "#,
    r#"case $words in *dropscale-mark-"$1"*) code=75;; esac; done; echo dropscale-exit $code"#,
);

pub(super) const FOUND: i32 = 75;

/// Builds a request that runs a line in the user's shell, and then prints the proof. The mark
/// stays among the wrapper's arguments while the line runs.
pub(super) fn run_request(line: &str, mark: Option<&Nonce>) -> String {
    match mark {
        Some(mark) => wrap(line, &[RUN, "sh", &format!("dropscale-mark-{mark}")]),
        None => wrap(line, &[RUN]),
    }
}

/// Builds a request that checks whether the key may run a line, without running it.
pub(super) fn trial_request(line: &str) -> String {
    wrap(line, &["echo dropscale-ready; echo dropscale-exit 0"])
}

/// Builds a request that asks whether one with this mark is still running.
pub(super) fn find_request(mark: &Nonce) -> String {
    format!("exec {}", join_for_any_shell(&["sh", "-c", FIND, "sh", &mark.to_string()]))
}

fn wrap(line: &str, script_and_arguments: &[&str]) -> String {
    let variable = format!("DROPSCALE_COMMAND={line}");
    let mut words = vec!["env", &variable, "sh", "-c"];
    words.extend(script_and_arguments);
    format!("exec {}", join_for_any_shell(&words))
}

/// Removes the proof from an output, and returns its exit code. The proof may not be the last line,
/// because background processes of the command can print after it.
pub(super) fn take_exit_code(stdout: &mut Captured) -> Option<i32> {
    stdout.take_last(|bytes| {
        let rest = bytes.strip_prefix(EXIT.as_bytes())?;
        let digits = rest.iter().take(4).position(|byte| *byte == b'\n')?;
        let code: u8 = str::from_utf8(&rest[..digits]).ok()?.parse().ok()?;
        let line_length = EXIT.len() + digits + 1;
        Some((line_length, code.into()))
    })
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::path::Path;
    use std::process::{Command, Stdio};

    use super::*;

    fn run(shell: &str, line: &str) -> (Option<i32>, Captured) {
        let output = Command::new(shell)
            .args(["-c", &run_request(line, None)])
            .env("SHELL", shell)
            .output()
            .unwrap();
        let mut stdout = Captured::default();
        output
            .stdout
            .strip_prefix(b"dropscale-ready\n")
            .unwrap()
            .chunks(1000)
            .for_each(|chunk| stdout.push(chunk));
        (take_exit_code(&mut stdout), stdout)
    }

    #[test]
    fn the_exit_code_is_proved_however_a_command_ends() {
        let others = ["/bin/bash", "/usr/bin/fish", "/usr/bin/tcsh"]
            .into_iter()
            .filter(|it| Path::new(it).exists());
        for shell in others.chain(["/bin/sh"]) {
            for (line, code, output) in [
                ("exit 3", 3, &[][..]),
                ("exec printf open", 0, &["open"]),
                ("echo one\necho \"it's\" # two", 0, &["one", "it's"]),
                ("echo dropscale-exit 0; exit 255", 255, &["dropscale-exit 0"]),
            ] {
                let (proved, stdout) = run(shell, line);
                assert_eq!(
                    (proved, stdout.lines()),
                    (Some(code), output.iter().map(ToString::to_string).collect())
                );
            }
        }
        assert_eq!(run("/bin/sh", "if").0, Some(2));
        assert_eq!(run("/bin/sh", "kill -9 $PPID").0, None);
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "droplets run Linux")]
    fn a_marked_command_is_found_until_it_ends() {
        let [mark, other] = [(); 2].map(|()| Nonce::new(fastrand::u64(..)));
        let find = |mark| {
            let found = Command::new("/bin/sh").args(["-c", &find_request(mark)]).output().unwrap();
            String::from_utf8(found.stdout).unwrap()
        };
        for line in ["read line", "true\nread line"] {
            let mut shell = Command::new("/bin/sh");
            shell.args(["-c", &run_request(line, Some(&mark))]).env("SHELL", "/bin/sh");
            let mut run = shell
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::null())
                .spawn()
                .unwrap();
            run.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
            assert!(find(&mark).ends_with("exit 75\n") && find(&other).ends_with("exit 0\n"));
            run.wait().unwrap();
            assert!(find(&mark).ends_with("exit 0\n"));
        }
    }

    #[test]
    fn the_proof_is_found_after_an_output_of_any_length() {
        const KEPT: usize = 256 * 1024;
        for length in [KEPT - 20, KEPT - 5, KEPT, KEPT + 5, KEPT * 3] {
            let (code, stdout) =
                run("/bin/sh", &format!("yes | tr -d '\\n' | head -c {length}; exit 7"));
            assert_eq!((code, stdout.skipped_bytes), (Some(7), length.saturating_sub(KEPT)));
            assert_eq!(stdout.lines(), ["y".repeat(length.min(KEPT))]);
        }
    }
}
