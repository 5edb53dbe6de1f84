//! Proves that a command ran to its end. The exit code of `ssh` cannot: a restricted key runs its own command instead of any other.
//!
//! Copies of `assets/dispatch.sh` on droplets compare these requests as text, so their form must never change.

use super::{Captured, join_for_any_shell};

/// Starts the line that has the exit code.
const EXIT: &str = "dropscale-exit ";

/// The user's shell is a child, so that `exit` and `exec` cannot skip the proof. The command is in a variable, so that `pgrep -f` does
/// not find it here. That shell's startup files can print, so it is the one that reports the login.
const WRAPPER: &str =
    r#""${SHELL:-sh}" -c "$(echo echo dropscale-ready; printenv DROPSCALE_COMMAND)"; echo dropscale-exit $?"#;

/// Returns the request that runs a line in the user's shell, and then prints the proof.
pub(super) fn request(line: &str) -> String {
    wrap(line, WRAPPER)
}

/// Returns the request that only asks whether a key may run a line.
pub(super) fn trial_request(line: &str) -> String {
    wrap(line, "echo dropscale-ready; echo dropscale-exit 0")
}

fn wrap(line: &str, script: &str) -> String {
    format!("exec {}", join_for_any_shell(&["env", &format!("DROPSCALE_COMMAND={line}"), "sh", "-c", script]))
}

/// Removes the proof from an output, and returns its exit code. What the command has left in the background can print after it.
pub(super) fn take_exit_code(stdout: &mut Captured) -> Option<i32> {
    stdout.take_last(|bytes| {
        let rest = bytes.strip_prefix(EXIT.as_bytes())?;
        let digits = rest.iter().take(4).position(|byte| *byte == b'\n')?;
        Some((EXIT.len() + digits + 1, str::from_utf8(&rest[..digits]).ok()?.parse::<u8>().ok()?.into()))
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::process::Command;

    use super::*;

    fn run(shell: &str, line: &str) -> (Option<i32>, Captured) {
        let output = Command::new(shell).args(["-c", &request(line)]).env("SHELL", shell).output().unwrap();
        let mut stdout = Captured::default();
        output.stdout.strip_prefix(b"dropscale-ready\n").unwrap().chunks(1000).for_each(|chunk| stdout.push(chunk));
        (take_exit_code(&mut stdout), stdout)
    }

    #[test]
    fn the_exit_code_is_proved_however_a_command_ends() {
        let others = ["/bin/bash", "/usr/bin/fish", "/usr/bin/tcsh"].into_iter().filter(|it| Path::new(it).exists());
        for shell in others.chain(["/bin/sh"]) {
            for (line, code, output) in [
                ("exit 3", 3, &[][..]),
                ("exec printf open", 0, &["open"]),
                ("echo one\necho \"it's\" # two", 0, &["one", "it's"]),
                ("echo dropscale-exit 0; exit 255", 255, &["dropscale-exit 0"]),
            ] {
                let (proved, stdout) = run(shell, line);
                assert_eq!((proved, stdout.lines()), (Some(code), output.iter().map(ToString::to_string).collect()));
            }
        }
        assert_eq!(run("/bin/sh", "if").0, Some(2));
        assert_eq!(run("/bin/sh", "kill -9 $PPID").0, None);
    }

    #[test]
    fn the_proof_is_found_after_an_output_of_any_length() {
        const KEPT: usize = 256 * 1024;
        for length in [KEPT - 20, KEPT - 5, KEPT, KEPT + 5, KEPT * 3] {
            let (code, stdout) = run("/bin/sh", &format!("yes | tr -d '\\n' | head -c {length}; exit 7"));
            assert_eq!((code, stdout.skipped_bytes), (Some(7), length.saturating_sub(KEPT)));
            assert_eq!(stdout.lines(), ["y".repeat(length.min(KEPT))]);
        }
    }
}
