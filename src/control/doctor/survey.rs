//! Runs the script in `assets/survey` on a droplet, and lets `model::survey` judge its output.

use jiff::{SignedDuration, Timestamp};

use super::{Diagnosis, SurveyLogin};
use crate::io::cloud::Cloud;
use crate::io::cloud::digitalocean::Client;
use crate::io::ssh::SshError;
use crate::model::cluster::{Advice, Droplet, LoadBalancer};
use crate::model::findings::Level;
use crate::model::survey::{
    Danger, Facts, Finding, Forwarding, SurveyReport, Topic, connection_notes, judge_base,
    judge_changes, judge_clone,
};

/// How recently a file on a base droplet must have changed to count as a sign of local data.
const RECENT: SignedDuration = SignedDuration::from_hours(30 * 24);

/// How many names of a certificate are tried. It can have 100, and each one costs a request.
const MAX_CERTIFICATE_NAMES: usize = 8;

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

pub(crate) struct Survey {
    pub droplet: Droplet,
    pub report: SurveyReport,
    /// `None` if the script has not run.
    pub facts: Option<Facts>,
    /// Why the script has not run, if that was tried.
    pub error: Option<SshError>,
}

impl Survey {
    /// Surveys a base droplet. With `snapshot_time`, also finds code that has changed since then.
    pub async fn of_base(
        login: SurveyLogin<'_>,
        client: &Client,
        base: &Droplet,
        balancer: Balancer<'_>,
        domains: &[String],
        snapshot_time: Option<Timestamp>,
    ) -> Self {
        let (forwarding, rules_error) = balancer.read_forwarding(client).await;

        let since = client.clock().now().checked_sub(RECENT).unwrap_or(Timestamp::UNIX_EPOCH);
        let mut arguments =
            script_arguments(base, since, snapshot_time, &forwarding.clone().unwrap_or_default());
        // A wildcard cannot be requested, but any name below it can.
        arguments.extend(domains.iter().map(|domain| domain.replace('*', "www")));
        if domains.is_empty()
            && let Some(forwarding) = &forwarding
        {
            arguments.push("found".to_owned());
            let names = forwarding.certificate_names.iter().filter(|name| !name.contains('*'));
            arguments.extend(names.take(MAX_CERTIFICATE_NAMES).cloned());
        }

        let judge = |facts: &Facts| {
            let mut report = judge_base(facts, base, forwarding.as_ref());
            if let Some(reason) = &rules_error {
                report.add_gap(Topic::Https, reason, "Run this again");
            }
            if snapshot_time.is_some() {
                judge_changes(facts, &mut report);
            }
            report
        };
        Self::run(login, base, &arguments, judge).await
    }

    pub async fn of_clone(login: SurveyLogin<'_>, clone: &Droplet) -> Self {
        let arguments = script_arguments(clone, clone.created_at, None, &Forwarding::default());
        Self::run(login, clone, &arguments, judge_clone).await
    }

    async fn run(
        login: SurveyLogin<'_>,
        droplet: &Droplet,
        arguments: &[String],
        judge: impl FnOnce(&Facts) -> SurveyReport,
    ) -> Self {
        let output = match login.run_script(droplet, arguments).await {
            Ok(output) => output,
            Err(error) => return Self::failed(login, droplet, error),
        };

        let mut report = judge(&output.facts);
        if let Some(failure) = output.sudo_failure {
            failure.explain(&login.ssh.user, &mut report);
        }
        Self { droplet: droplet.clone(), report, facts: Some(output.facts), error: None }
    }

    /// Notes how many database connections this many copies of the droplet would open.
    pub fn estimate_connections(&mut self, max_droplets: usize) {
        if let Some(facts) = &self.facts {
            self.report.notes.extend(connection_notes(facts, max_droplets));
        }
    }

    pub fn without_login(droplet: &Droplet, remedy: impl Into<Advice>) -> Self {
        Self::skipped(droplet, "local data, redirects and jobs need a login", remedy)
    }

    fn skipped(droplet: &Droplet, reason: &str, remedy: impl Into<Advice>) -> Self {
        let mut report = SurveyReport::default();
        report.add_gap(Topic::Droplet, reason, remedy);
        Self { droplet: droplet.clone(), report, facts: None, error: None }
    }

    /// Returns the findings that show harm in a running cluster, which fail `doctor`.
    pub fn problems(&self) -> Vec<Diagnosis> {
        let harmful = self.report.findings.iter().filter(|finding| shows_harm(finding));
        harmful.map(|finding| self.diagnose(finding, Level::Error)).collect()
    }

    fn diagnose(&self, finding: &Finding, level: Level) -> Diagnosis {
        let problem = format!("{}: {}", self.droplet.name, finding.evidence);
        // Also for a clone, the cause is on the base droplet.
        let about = super::Topic::BaseDroplet;
        Diagnosis::new(level, about, problem, &finding.consequence, finding.linked_remedy())
    }

    /// Returns the other findings and the gaps as notes, because a guess must not change an exit
    /// code.
    pub fn notes(&self) -> Vec<Diagnosis> {
        let name = &self.droplet.name;
        let about = super::Topic::BaseDroplet;

        let mut notes = Vec::new();
        for finding in self.report.findings.iter().chain(&self.report.notes) {
            if !shows_harm(finding) {
                notes.push(self.diagnose(finding, Level::Info));
            }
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

    fn failed(login: SurveyLogin<'_>, droplet: &Droplet, error: SshError) -> Self {
        // A message from the droplet may be a whole sentence.
        let reason =
            format!("the survey could not run: {}", error.to_string().trim_end_matches('.'));
        let advice = login.user_advice(&error);
        let remedy =
            advice.as_deref().unwrap_or("Run this again with a login that may run any command");
        Self { error: Some(error), ..Self::skipped(droplet, &reason, remedy) }
    }
}

/// Returns true if harm is being done. Data on the base droplet proves none, because clones may
/// never write to their copy.
fn shows_harm(finding: &Finding) -> bool {
    matches!(finding.danger, Some(Danger::WrittenDatabase | Danger::OpenPage))
}

/// Returns the arguments before the domains. The first lines of `main.sh` explain them.
fn script_arguments(
    droplet: &Droplet,
    since: Timestamp,
    snapshot_time: Option<Timestamp>,
    forwarding: &Forwarding,
) -> Vec<String> {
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
    let snapshot = snapshot_time.map_or("-".to_owned(), |time| time.as_second().to_string());

    vec![
        since.as_second().to_string(),
        snapshot,
        address.to_owned(),
        site,
        health,
        path.to_owned(),
        protocol.to_owned(),
    ]
}
