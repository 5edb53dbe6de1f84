//! What only a login on the base droplet shows: what each clone would repeat, and whether the key runs the hooks and the probe.

use std::time::Duration;

use futures::future;

use super::{Diagnosis, Topic};
use crate::cluster::{Droplet, short_list};
use crate::findings::Level;
use crate::hook::{CloneHooks, HookCommand};
use crate::live::{ProbeFailure, try_probe};
use crate::ssh::{Ssh, join_for_any_shell};

const LIMIT: Duration = Duration::from_secs(20);

/// Lists servers that keep data, and the tables of cron that have a job and belong to no package.
const SURVEY: &str = r#"cat /proc/[0-9]*/comm 2>/dev/null | grep -xE 'postgres|postmaster|mysqld|mariadbd|mongod|redis-server|valkey-server' |
sort -u | sed 's/^/database /'
for table in /var/spool/cron/crontabs/* /var/spool/cron/* /etc/cron.d/*; do
    grep -qsE '^[[:space:]]*[0-9*@]' "$table" && ! { dpkg -S "$table" || rpm -qf "$table"; } > /dev/null 2>&1 && echo "cron $table"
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
    let (mut found, mut failures) = future::join(survey(ssh, base), try_keys(ssh, base, hooks)).await;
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

async fn survey(ssh: &Ssh, base: &Droplet) -> Vec<Diagnosis> {
    let note = |problem: &str, consequence, solution| Diagnosis::of_base_droplet(base, problem, consequence, solution);
    let result = ssh.run(base, &join_for_any_shell(&["sh", "-c", SURVEY]), LIMIT).await;
    if result.exit != Ok(0) {
        let problem = "could not be searched for databases and cron jobs";
        return vec![note(
            problem,
            "Each clone would have its own copy of them.",
            "Use a key that can run any command",
        )];
    }
    let lines = result.stdout.lines();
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

/// Returns what the key does not run, with the reason. No hook is run, since `clone.drain` would stop the worker.
async fn try_keys(ssh: &Ssh, base: &Droplet, hooks: &CloneHooks) -> Vec<(&'static str, String)> {
    let prepare = hooks.prepare.as_ref().and_then(|preparation| match &preparation.command {
        HookCommand::Remote(line) => Some(line),
        HookCommand::Local(_) => None,
    });
    let mut failures = Vec::new();
    for (name, line) in [
        ("`clone.prepare`", prepare),
        ("`clone.check`", hooks.remote_check.as_ref()),
        ("`clone.drain`", hooks.remote_drain.as_ref()),
    ] {
        if let Some(line) = line
            && let Err(error) = ssh.try_key(base, line, LIMIT).await
        {
            failures.push((name, error.to_string()));
        }
    }
    failures
}
