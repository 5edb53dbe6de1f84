//! What only a login on the base droplet shows: what each clone would repeat, and whether the key runs the hooks and the probe.

use std::time::Duration;

use futures::future;

use super::{Diagnosis, Topic};
use crate::io::hook::{CloneHooks, HookCommand, HookError};
use crate::io::live::{ProbeFailure, try_probe};
use crate::io::ssh::{Ssh, join_for_any_shell};
use crate::model::cluster::{Droplet, Nonce, short_list};
use crate::model::findings::Level;

const LIMIT: Duration = Duration::from_secs(20);

/// Lists servers that keep data, the tables of cron that have a job and belong to no package, and dispatchers of 0.3.0.
const SURVEY: &str = r#"cat /proc/[0-9]*/comm 2>/dev/null | grep -xE 'postgres|postmaster|mysqld|mariadbd|mongod|redis-server|valkey-server' |
sort -u | sed 's/^/database /'
for table in /var/spool/cron/crontabs/* /var/spool/cron/* /etc/cron.d/*; do
    grep -qsE '^[[:space:]]*[0-9*@]' "$table" && ! { dpkg -S "$table" || rpm -qf "$table"; } > /dev/null 2>&1 && echo "cron $table"
done
for script in /usr/local/bin/dropscale-dispatch $(sed -n 's/.*command="[^ ]*sh \([^ "]*\).*/\1/p' ~/.ssh/authorized_keys 2>/dev/null); do
    grep -qs 'printenv DROPSCALE_COMMAND' "$script" && ! grep -qs dropscale-mark "$script" && echo "dispatcher $script"
done
exit 0"#;

pub(crate) async fn check_by_login(
    ssh: &Ssh,
    base: &Droplet,
    hooks: &CloneHooks,
    has_fast_path: bool,
) -> Vec<Diagnosis> {
    let name = &base.name;
    let about = |level, problem, consequence, solution: &str| {
        Diagnosis::new(level, Topic::BaseDroplet, problem, consequence, solution.to_owned())
    };
    // After a failed login, further attempts could get this machine banned.
    let probe = try_probe(ssh, base).await;
    if let Err(ProbeFailure::Login(error)) = &probe {
        let problem = format!("cannot log in to {name}: {error}");
        return vec![about(Level::Warning, problem, "Nothing was checked there.", "Try `dropscale ssh`")];
    }
    let (lines, mut failures) = future::join(survey(ssh, base), try_keys(ssh, base, hooks)).await;
    let mut found = describe_survey(lines.as_deref(), base);
    if remote_hooks(hooks).next().is_some() && has_old_dispatcher(ssh, base, lines.as_deref()).await {
        let risk = "Hooks run, but a queue worker can be deleted with its job: if `clone.prepare` outlasts its timeout, or if `printenv` \
                    fails there. Hooks also do not wait for cloud-init.";
        let solution =
            "Install assets/dispatch.sh on all droplets again as in docs/hooks.md, and run `dropscale deploy`";
        found.push(about(Level::Warning, format!("{name} has the dispatcher of 0.3.0"), risk, solution));
    }
    failures
        .extend(probe.err().filter(|_| has_fast_path).map(|error| ("the probe of the fast path", error.to_string())));
    found.extend(failures.into_iter().map(|(what, error)| {
        let solution = "Compare the key's line in authorized_keys with docs/hooks.md";
        about(
            Level::Error,
            format!("{what} cannot run on {name}: {error}"),
            "With this key, it fails on every droplet.",
            solution,
        )
    }));
    let (problem, consequence) = (
        format!("logged in to {name} as you, with your keys"),
        "The service has its own user and key, which were not tried.",
    );
    found.push(about(Level::Info, problem, consequence, "Watch its log for errors of SSH"));
    found
}

/// Returns the output of [`SURVEY`], if the key can run it.
async fn survey(ssh: &Ssh, base: &Droplet) -> Option<Vec<String>> {
    let result = ssh.run(base, &join_for_any_shell(&["sh", "-c", SURVEY]), LIMIT).await;
    (result.exit == Ok(0)).then(|| result.stdout.lines())
}

/// A restricted key shows that by its answer. Another key can read the script that the service's key runs.
async fn has_old_dispatcher(ssh: &Ssh, base: &Droplet, survey: Option<&[String]>) -> bool {
    match survey {
        Some(lines) => lines.iter().any(|line| line.starts_with("dispatcher ")),
        None => ssh.is_running(base, &Nonce::new(0)).await == Err(HookError::NotAllowed),
    }
}

fn describe_survey(lines: Option<&[String]>, base: &Droplet) -> Vec<Diagnosis> {
    let note = |problem: &str, consequence, solution| Diagnosis::of_base_droplet(base, problem, consequence, solution);
    let Some(lines) = lines else {
        let problem = "could not be searched for databases and cron jobs";
        return vec![note(
            problem,
            "Each clone would have its own copy of them.",
            "Use a key that can run any command",
        )];
    };
    let list = |kind| {
        let found: Vec<&str> = lines.iter().filter_map(|line| line.strip_prefix(kind)).collect();
        (!found.is_empty()).then(|| short_list(&found, |it| *it))
    };
    let database = list("database ").map(|names| {
        let consequence = "Each clone has its own copy, and what is written to it is deleted with the clone.";
        note(
            &format!("runs a database ({names})"),
            consequence,
            "Unless it is only a cache, move it to another machine",
        )
    });
    let cron = list("cron ").map(|tables| {
        let solution = "Move the jobs that must run once to another machine, or let them check the host name";
        note(&format!("has cron jobs ({tables})"), "Each clone runs them, too.", solution)
    });
    database.into_iter().chain(cron).collect()
}

/// Returns the name and the line of each hook that runs on droplets.
fn remote_hooks(hooks: &CloneHooks) -> impl Iterator<Item = (&'static str, &String)> {
    let prepare = hooks.prepare.as_ref().and_then(|preparation| match &preparation.command {
        HookCommand::Remote(line) => Some(line),
        HookCommand::Local(_) => None,
    });
    let lines = [prepare, hooks.remote_check.as_ref(), hooks.remote_drain.as_ref()];
    ["`clone.prepare`", "`clone.check`", "`clone.drain`"]
        .into_iter()
        .zip(lines)
        .filter_map(|(name, line)| Some((name, line?)))
}

/// Returns what the key does not run, with the reason. No hook is run, since `clone.drain` would stop the worker.
async fn try_keys(ssh: &Ssh, base: &Droplet, hooks: &CloneHooks) -> Vec<(&'static str, String)> {
    let mut failures = Vec::new();
    for (name, line) in remote_hooks(hooks) {
        if let Err(error) = ssh.try_key(base, line, LIMIT).await {
            failures.push((name, error.to_string()));
        }
    }
    failures
}
