//! Runs `assets/survey.sh` on a droplet, and lets `model::survey` judge its output.

use std::future::pending;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use super::Diagnosis;
use crate::io::cloud::DynCloud;
use crate::io::cloud::digitalocean::Client;
use crate::io::ssh::{RemoteCommand, Ssh, SshError, join_for_any_shell};
use crate::model::cluster::{Droplet, LoadBalancer};
use crate::model::findings::Level;
use crate::model::survey::{Facts, Forwarding, Report, Topic, judge_base, judge_clone};

const SCRIPT: &str = include_str!("../../../assets/survey.sh");

/// The script ends itself, so that nothing stays behind if the connection is lost.
const LAUNCHER: [&str; 7] = ["timeout", "-s", "KILL", "17", "sh", "-s", "--"];
const TIME_LIMIT: Duration = Duration::from_secs(18);

/// Older files on a base droplet are no sign of data.
const RECENT: SignedDuration = SignedDuration::from_hours(30 * 24);

/// What sends requests to a base droplet.
pub(crate) enum Balancer<'a> {
    None,
    Planned(Forwarding),
    Existing(&'a LoadBalancer),
}

impl Balancer<'_> {
    /// Returns how requests are forwarded, and the reason if the rules could not be read.
    async fn read_forwarding(self, client: &Client) -> (Option<Forwarding>, Option<String>) {
        let balancer = match self {
            Self::None => return (None, None),
            Self::Planned(forwarding) => return (Some(forwarding), None),
            Self::Existing(balancer) => balancer,
        };

        match client.forwarding(balancer).await {
            Ok(forwarding) => (Some(forwarding), None),
            Err(error) => {
                let health_check = balancer.health_check.as_deref().cloned();
                let without_rules = Forwarding { health_check, ..Forwarding::default() };
                let reason = format!("cannot read the rules of {}: {error}", balancer.name);
                (Some(without_rules), Some(reason))
            }
        }
    }
}

/// The survey of one droplet.
pub(crate) struct Survey {
    pub droplet: Droplet,
    pub report: Report,
    /// `None` if the script has not run.
    pub facts: Option<Facts>,
}

impl Survey {
    pub async fn of_base(
        ssh: &Ssh,
        client: &Client,
        base: &Droplet,
        balancer: Balancer<'_>,
        domains: &[String],
    ) -> Self {
        let (forwarding, rules_error) = balancer.read_forwarding(client).await;

        let since = client.clock().now().checked_sub(RECENT).unwrap_or(Timestamp::UNIX_EPOCH);
        let mut arguments = script_arguments(base, since, &forwarding.clone().unwrap_or_default());
        // A wildcard cannot be requested, but any name below it can.
        arguments.extend(domains.iter().map(|domain| domain.replace('*', "www")));
        let facts = match run_script(ssh, base, arguments).await {
            Ok(facts) => facts,
            Err(error) => return Self::failed(base, &error),
        };

        let mut report = judge_base(&facts, base, forwarding.as_ref());
        if let Some(reason) = rules_error {
            report.add_gap(Topic::Https, &reason, "Run this again");
        }
        Self { droplet: base.clone(), report, facts: Some(facts) }
    }

    pub async fn of_clone(ssh: &Ssh, clone: &Droplet) -> Self {
        let arguments = script_arguments(clone, clone.created_at, &Forwarding::default());
        match run_script(ssh, clone, arguments).await {
            Ok(facts) => {
                Self { droplet: clone.clone(), report: judge_clone(&facts), facts: Some(facts) }
            }
            Err(error) => Self::failed(clone, &error),
        }
    }

    pub fn without_login(droplet: &Droplet, remedy: &str) -> Self {
        Self::skipped(droplet, "local data, redirects and jobs need a login", remedy)
    }

    fn skipped(droplet: &Droplet, reason: &str, remedy: &str) -> Self {
        let mut report = Report::default();
        report.add_gap(Topic::Droplet, reason, remedy);
        Self { droplet: droplet.clone(), report, facts: None }
    }

    /// Returns the findings and gaps as notes, because a guess must not change an exit code.
    pub fn notes(&self) -> Vec<Diagnosis> {
        let name = &self.droplet.name;
        // Also for a clone, the cause is on the base droplet.
        let about = super::Topic::BaseDroplet;

        let mut notes = Vec::new();
        for finding in &self.report.findings {
            let problem = format!("{name}: {}", finding.evidence);
            notes.push(Diagnosis::new(
                Level::Info,
                about,
                problem,
                &finding.consequence,
                finding.linked_remedy(),
            ));
        }
        for gap in &self.report.gaps {
            notes.push(Diagnosis::new(
                Level::Info,
                about,
                gap.describe(name),
                "",
                gap.remedy.clone(),
            ));
        }
        notes
    }

    fn failed(droplet: &Droplet, error: &SshError) -> Self {
        let reason = format!("the survey could not run: {error}");
        Self::skipped(droplet, &reason, "Run this again with a login that may run any command")
    }
}

/// Returns the arguments before the domains. The script's first lines explain them.
fn script_arguments(droplet: &Droplet, since: Timestamp, forwarding: &Forwarding) -> Vec<String> {
    let private = droplet.addresses.iter().find(|address| !address.public);
    let address = private.map_or("127.0.0.1", |address| &address.ip);

    let site = match forwarding.site {
        Some(site) if site.uses_tls => format!("https:{}", site.port),
        Some(site) => format!("http:{}", site.port),
        None => "-".to_owned(),
    };
    let (health, path) = match &forwarding.health_check {
        Some(check) if check.protocol != "tcp" => {
            (format!("{}:{}", check.protocol, check.port), check.path.as_str())
        }
        _ => ("-".to_owned(), "/"),
    };
    let protocol = if forwarding.uses_proxy_protocol { "proxy" } else { "plain" };

    vec![
        since.as_second().to_string(),
        address.to_owned(),
        site,
        health,
        path.to_owned(),
        protocol.to_owned(),
    ]
}

/// A script that was cut short still has results, which show what it has finished.
async fn run_script(
    ssh: &Ssh,
    droplet: &Droplet,
    arguments: Vec<String>,
) -> Result<Facts, SshError> {
    let mut words = LAUNCHER.map(str::to_owned).to_vec();
    words.extend(arguments);
    let command = RemoteCommand {
        line: join_for_any_shell(&words),
        input: SCRIPT.as_bytes().into(),
        limit: TIME_LIMIT,
    };

    let result = ssh.run_until(droplet, &command, pending()).await;
    let facts = Facts::parse(result.stdout.lines().iter().map(String::as_str));
    let has_started = facts.user.is_some();
    if has_started {
        return Ok(facts);
    }
    let code = result.exit?;
    Err(SshError::Connection(format!("the script ended with exit code {code}")))
}
