//! Logs in for a survey, becomes root if that is allowed, and says what to do if either fails.

use std::future::pending;
use std::time::Duration;

use super::survey_script::script;
use crate::io::ssh::{RemoteCommand, RemoteResult, Ssh, SshError, join_for_any_shell};
use crate::model::cluster::Droplet;
use crate::model::survey::{Facts, SurveyReport};

/// The script ends itself, so that nothing stays behind if the connection is lost.
const LAUNCHER: [&str; 7] = ["timeout", "-s", "KILL", "17", "sh", "-s", "--"];
const TIME_LIMIT: Duration = Duration::from_secs(18);

/// Runs its arguments as root. Root itself needs no sudo, and may have none. The script looks for
/// the user's `authorized_keys`, so `HOME` stays.
const AS_ROOT: &str = concat!(
    r#"[ "$(id -u)" = 0 ] && exec "$@"; "#,
    "command -v sudo > /dev/null || exit 127; ",
    r#"exec sudo -n env HOME="$HOME" "$@""#,
);
const NOT_INSTALLED: i32 = 127;

/// How a survey gets to a droplet.
#[derive(Clone, Copy)]
pub(crate) struct SurveyLogin<'a> {
    pub ssh: &'a Ssh,
    pub may_use_sudo: bool,
    pub user_source: UserSource,
}

/// How the running command can be given another user.
#[derive(Clone, Copy)]
pub(crate) enum UserSource {
    Flag,
    Setting,
}

/// What the script has printed. One that was cut short still shows what it has finished.
pub(super) struct ScriptOutput {
    pub facts: Facts,
    pub sudo_failure: Option<SudoFailure>,
}

pub(super) enum SudoFailure {
    NotInstalled,
    /// Sudo failed, with this as the last line of its error output.
    Refused(String),
}

impl SurveyLogin<'_> {
    /// Runs the survey script. If sudo fails, runs it again without sudo for a partial result.
    pub(super) async fn run_script(
        &self,
        droplet: &Droplet,
        arguments: &[String],
    ) -> Result<ScriptOutput, SshError> {
        let mut sudo_failure = None;
        if self.may_use_sudo {
            let result = self.send_script(droplet, &["sh", "-c", AS_ROOT, "sh"], arguments).await;
            if let Some(facts) = facts_of(&result) {
                return Ok(ScriptOutput { facts, sudo_failure });
            }
            sudo_failure = Some(SudoFailure::of(result)?);
        }

        let result = self.send_script(droplet, &[], arguments).await;
        if let Some(facts) = facts_of(&result) {
            return Ok(ScriptOutput { facts, sudo_failure });
        }
        let code = result.exit?;
        Err(SshError::Connection(format!("the script ended with exit code {code}")))
    }

    async fn send_script(
        &self,
        droplet: &Droplet,
        prefix: &[&str],
        arguments: &[String],
    ) -> RemoteResult {
        let mut words = [prefix, &LAUNCHER].concat();
        words.extend(arguments.iter().map(String::as_str));
        let command = RemoteCommand {
            line: join_for_any_shell(&words),
            input: script().as_bytes().into(),
            limit: TIME_LIMIT,
        };
        self.ssh.run_until(droplet, &command, pending()).await
    }

    /// Says how to choose another user, if that could solve this error.
    pub(super) fn user_advice(&self, error: &SshError) -> Option<String> {
        let choose = |user: &str| match self.user_source {
            UserSource::Flag => format!("pass `--ssh-user {user} --sudo`"),
            UserSource::Setting => {
                format!(
                    "set `ssh_user = \"{user}\"` at the top of the configuration, and pass --sudo"
                )
            }
        };

        if let Some(user) = error.requested_user() {
            return Some(format!("To log in as the image asks, {}", choose(user)));
        }
        if matches!(error, SshError::Refused(_)) && self.ssh.user == "root" {
            return Some(format!("If root may not log in, {}", choose("NAME")));
        }
        None
    }
}

/// Parses the script's output. Returns `None` if the script has not started.
fn facts_of(result: &RemoteResult) -> Option<Facts> {
    let facts = Facts::parse(result.stdout.lines().iter().map(String::as_str));
    if facts.user.is_some() { Some(facts) } else { None }
}

impl SudoFailure {
    /// Returns why sudo failed, or an error if the login itself failed and must not be repeated.
    fn of(result: RemoteResult) -> Result<Self, SshError> {
        let code = result.exit?;
        if code == NOT_INSTALLED {
            return Ok(Self::NotInstalled);
        }
        let message = result.stderr.lines().into_iter().rfind(|line| !line.trim().is_empty());
        Ok(Self::Refused(message.unwrap_or_else(|| format!("exit code {code}"))))
    }

    pub fn explain(&self, user: &str, report: &mut SurveyReport) {
        let allow = format!(
            "add `{user} ALL=(root) NOPASSWD: ALL` with `visudo -f /etc/sudoers.d/dropscale`. \
             Snapshots keep that file, so delete it after the survey"
        );
        match self {
            Self::NotInstalled => report.explain_missing_root(
                "sudo is not installed",
                &format!("As root, install sudo, and {allow}"),
            ),
            Self::Refused(message) => report.explain_missing_root(
                &format!("`sudo -n` failed for {user} ({message})"),
                &format!("The survey cannot enter a password. As root, {allow}"),
            ),
        }
    }
}
