//! `doctor`: explains what is wrong with a cluster and how to solve it. With `--fix`, it also makes
//! the repairs that `auto` makes before it scales, such as finishing interrupted operations.

mod rehearse;
pub mod report;

use std::cmp::Reverse;
use std::fmt::Write;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, ValueHint};
use serde_json::{Value, json};

use super::survey;
use crate::app::commands::command_line::palette;
use crate::app::commands::operator::Operator;
use crate::app::commands::scaling::scale::{completed_result, confirm};
use crate::app::commands::{steps, text};
use crate::app::program::cluster_flags::ClusterFlags;
use crate::app::program::console::{Console, Style, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::json;
use crate::app::program::options::OutputFormat;
use crate::app::program::screen::{Activity, StepEnd};
use crate::app::program::session::Session;
use crate::app::service::send_test;
use crate::config::{Notify, Origin, Receiver};
use crate::control::doctor::{
    AccountPart, CloneIdentity, Diagnosis, Facts, KeyNeed, LoginChecks, MissingScopes, Program,
    Survey, SurveyLogin, Topic, Unchecked, UserSource, check_access, check_by_login,
    check_capacity, check_certificates, check_connections, check_health_port,
    check_unneeded_snapshots, diagnose, try_clone_check,
};
use crate::control::next::Goal;
use crate::control::observe::read_unneeded_snapshots;
use crate::control::scaling::{OperationState, expired_tags};
use crate::control::worker::{Controller, Evaluation};
use crate::io::cloud::digitalocean::ScopeCheck;
use crate::io::cloud::{Cloud, CloudError, CloudErrorKind};
use crate::io::hook::{is_executable, program_name};
use crate::model::cluster::{Advice, HookCommand, Metric, Observation, Problem};
use crate::model::findings::Level;
use crate::model::policy::Refusal;
use crate::model::survey::REMEDIES_PAGE;
use crate::util::advice::{ShellCommand, dropscale};
use crate::util::amount::plural;
use crate::util::ink::Ink;

#[derive(Debug, Clone, Default, Args)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags")]
pub struct DoctorArgs {
    /// Finish or undo interrupted operations, check unchecked clones again, and delete expired tags
    #[arg(long, group = "change")]
    pub(crate) fix: bool,
    /// Add a clone and remove it again, to measure how long that takes in your account
    #[arg(long, group = "change")]
    pub(crate) rehearse: bool,
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long, requires = "change")]
    pub(crate) yes: bool,
    /// Rehearse with a queue worker without `clone.drain`, although it may have jobs when it is removed
    #[arg(long, requires = "rehearse")]
    interrupt_jobs: bool,
    /// Write to this file how the API behaves in your account, without names, addresses or IDs.
    /// Needs only a token
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, conflicts_with = "fix")]
    pub(crate) report: Option<PathBuf>,
    /// Log in to the base droplet and a clone, to find what breaks on clones and to try the key for
    /// hooks. This only reads
    #[arg(long, conflicts_with_all = ["change", "report"])]
    ssh: bool,
    /// Like --ssh, and let the survey become root with `sudo -n`, which asks for no password
    #[arg(long, conflicts_with_all = ["change", "report"])]
    sudo: bool,
    /// Send a test to the receivers of notifications
    #[arg(long, conflicts_with_all = ["change", "report"])]
    notify: bool,
}

impl DoctorArgs {
    pub(crate) fn logs_in(&self) -> bool {
        self.ssh || self.sudo
    }
}

/// Returns the metrics that matter besides those of the policy, because they can be a problem.
pub(crate) fn metrics() -> Vec<Metric> {
    [&Metric::WATCHED[..], &[Metric::Cpu]].concat()
}

pub async fn run(args: &DoctorArgs, session: &Session, console: Console) -> Result<Exit, Failure> {
    if args.rehearse {
        return Box::pin(rehearse::run(args, None, session, console)).await;
    }

    if args.notify {
        check_can_notify(session)?;
    }

    let checks = Checks::start(console);
    let mut controller = session.controller();
    controller.show(&metrics(), Duration::ZERO);
    let evaluation = match controller.examine().await {
        Err(error) if matches!(error.kind, CloudErrorKind::MissingScope { .. }) => {
            drop(checks);
            return report_missing_scopes(error, session, console).await;
        }
        evaluation => evaluation?,
    };

    let observation = &evaluation.observation;
    let mut found = check(session, &evaluation, checks).await;
    if args.notify {
        found.extend(send_notifications(observation, session, console).await);
    }
    if args.logs_in() {
        let login = SurveyLogin {
            ssh: &session.config.ssh,
            may_use_sudo: args.sudo,
            user_source: UserSource::Setting,
        };
        return Box::pin(log_in_and_report(login, found, observation, session, console)).await;
    }
    found.sort_by_key(|diagnosis| Reverse(diagnosis.level));

    if args.fix
        && has_half_done_work(observation)
        && let Some(lock) = observation.lock()
    {
        return Err(Refusal::of_lock(lock, observation.at).into());
    }
    if args.fix && !session.dry_run && needs_repair(observation, session) {
        return repair(args.yes, &found, observation, controller, session, console).await;
    }
    report_without_login(found, observation, session, console)
}

/// Lists all scopes that the token lacks for reading, since `error` only names the first.
async fn report_missing_scopes(
    error: CloudError,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let missing = session.client.missing_read_scopes().await;
    if missing.is_empty() {
        return Err(error.into());
    }

    let found = [MissingScopes(missing).explain()];
    console.show(
        || document(&found, &[], &session.command_flags),
        || report(&found, session, console.style),
    )?;
    Ok(Exit::Unauthorized)
}

fn check_configuration(session: &Session) -> Vec<Diagnosis> {
    let mut found = Vec::new();
    for warning in &session.config.warnings {
        let mut diagnosis = Diagnosis::of_configuration(warning);
        if session.config.notes.contains(warning) {
            diagnosis.level = Level::Info;
        }
        found.push(diagnosis);
    }
    found
}

fn has_half_done_work(observation: &Observation) -> bool {
    observation.members.iter().any(|member| member.stage().needs_operation() || member.is_rolling())
}

fn needs_repair(observation: &Observation, session: &Session) -> bool {
    has_half_done_work(observation)
        || observation.finishing().next().is_some()
        || (session.spec().clone.check.is_some() && observation.unchecked_clones().next().is_some())
        || !observation.lost.restorable.is_empty()
        || !expired_tags(observation, session.spec(), session.policy()).is_empty()
}

/// Shows what was found, repairs the cluster after confirmation, and checks it again.
async fn repair(
    yes: bool,
    found: &[Diagnosis],
    observation: &Arc<Observation>,
    mut controller: Controller,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    if session.config.read_only {
        return Err(Refusal::ReadOnly.into());
    }
    if console.format == OutputFormat::Text {
        console.print(&report(found, session, console.style))?;
    }
    confirm(yes, "Finish interrupted operations, and delete expired tags?", console)?;

    controller.check_unchecked_clones(observation).await;
    let mut operator = Operator::new(controller, session, console)?;
    operator.controller.clean_up(observation).await;
    let stopped = "exited before the repair was complete. Run the command again";
    console.board(|board| {
        board.begin(steps::REPAIR, "interrupted operations and expired tags".to_owned(), None);
    });
    let operations = operator.pursue(&Goal::Repair, Some(observation), stopped).await?;
    let ends = operations.iter().map(|operation| steps::end_of(operation.outcome.as_ref()));
    console.close_board(ends.max().unwrap_or(StepEnd::Done));

    let after_repair = operator.controller.evaluate().await?;
    let remaining = check(session, &after_repair, Checks::start(console)).await;
    let results: String = operations
        .iter()
        .map(|operation| completed_result(operation, session, console.style))
        .collect();

    let gap = if console.is_live() { "" } else { "\n" };
    console.show(
        || document(&remaining, &operations, &session.command_flags),
        || format!("{gap}{results}Now:\n{}", report(&remaining, session, console.style)),
    )?;
    match exit_code(&remaining) {
        Exit::Failed => Ok(operator.failure_code()),
        exit => Ok(exit),
    }
}

/// Returns the receivers to test. A heartbeat is left out: it would hide that the service is down.
fn receivers_to_test(session: &Session) -> impl Iterator<Item = &Notify> {
    let entries = session.config.notify.iter();
    entries.filter(|notify| !matches!(notify.receiver, Receiver::Heartbeat(_)))
}

/// Refuses `--notify` before the account is read, which can take most of a minute.
fn check_can_notify(session: &Session) -> Result<(), Failure> {
    if session.dry_run {
        return Err(Refusal::DryRun.into());
    }
    if receivers_to_test(session).next().is_none() {
        return Err(Failure::new(
            Exit::Usage,
            "there is no receiver. docs/production.md explains [[notify]]",
        ));
    }
    Ok(())
}

async fn send_notifications(
    observation: &Observation,
    session: &Session,
    console: Console,
) -> Vec<Diagnosis> {
    let mut found = Vec::new();
    for notify in receivers_to_test(session) {
        let _notifying = console.working_on(&format!("Notifying {notify} …"), None);
        let result = send_test(&notify.receiver, &session.spec().name, observation.at).await;
        found.push(Diagnosis::of_notification(&notify.to_string(), result));
    }
    found
}

fn report_without_login(
    mut found: Vec<Diagnosis>,
    observation: &Observation,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    // Scripts expect no `checks` from a healthy cluster, so the note on the skipped survey is not
    // among them.
    let mut document = document(&found, &[], &session.command_flags);
    if let Some(base) = observation.base_member() {
        let command = word_advice(&dropscale("doctor --ssh").into(), session);
        let remedy = format!("Run {command}, which only reads");
        let survey = Survey::without_login(&base.droplet, &remedy);
        document["surveys"] = json!([survey::document(&survey)]);
        found.extend(survey.notes());
    }
    console.show(|| document, || report(&found, session, console.style))?;
    Ok(exit_code(&found))
}

async fn log_in_and_report(
    login: SurveyLogin<'_>,
    mut found: Vec<Diagnosis>,
    observation: &Observation,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let logging_in = console.working_on("Logging in for the survey, which takes up to 20s …", None);
    let clone = &session.spec().clone;
    let LoginChecks { diagnoses, mut surveys } =
        check_by_login(login, &session.client, observation, clone, session.policy().fast_path)
            .await;
    drop(logging_in);
    found.extend(diagnoses);
    if let Some(of_base) = surveys.first_mut() {
        of_base.estimate_connections(highest_maximum(session));
    }
    for survey in &mut surveys {
        survey.report.complete_remedies(|remedy| session.command_flags.add_to(remedy));
        found.extend(survey.problems());
    }
    found.sort_by_key(|diagnosis| Reverse(diagnosis.level));

    if !console.is_interactive() {
        for survey in &surveys {
            survey::print_lines(survey, console);
        }
    }
    match console.format {
        OutputFormat::Text => {
            console.print(&report_with_surveys(&found, &surveys, session, console.style))?;
        }
        OutputFormat::Json => {
            found.extend(surveys.iter().flat_map(Survey::notes));
            let mut document = document(&found, &[], &session.command_flags);
            document["surveys"] = surveys.iter().map(survey::document).collect();
            console.document(&document)?;
        }
    }
    Ok(exit_code(&found))
}

/// Returns the most droplets that the configuration allows at any time of its schedule.
fn highest_maximum(session: &Session) -> usize {
    let policy = session.policy();
    policy.schedule.entries.iter().filter_map(|entry| entry.max).fold(policy.max, usize::max)
}

/// The parts of the examination, in one line that goes away with the report.
struct Checks(Activity);

impl Checks {
    const PARTS: [&str; 4] = ["cluster", "token", "setup", "account"];

    /// How long the checks usually take. Most of that time goes into about 60 requests.
    const EXPECTED: Duration = Duration::from_secs(10);

    fn start(console: Console) -> Self {
        Self(console.activity(&Self::describe(Self::PARTS[0]), Some(Self::EXPECTED)))
    }

    fn begin(&self, part: &str) {
        self.0.set_text(&Self::describe(part));
    }

    fn describe(running: &str) -> String {
        let mut text = "Checking".to_owned();
        let mut symbol = "✓";
        for part in Self::PARTS {
            if part == running {
                let _ = write!(text, "  ● {part}");
                symbol = "○";
            } else {
                let _ = write!(text, "  {symbol} {part}");
            }
        }
        text
    }
}

/// Makes all checks. The scopes for changes only matter if changes are allowed.
async fn check(session: &Session, evaluation: &Evaluation, checks: Checks) -> Vec<Diagnosis> {
    checks.begin("token");
    let client = &*session.client;
    let cluster = session.config.cluster();
    let scopes = if session.config.read_only {
        ScopeCheck::default()
    } else {
        client.check_write_scopes().await
    };
    let mut unchecked = Vec::new();
    if let Some(error) = scopes.failure {
        unchecked.push(Unchecked { part: AccountPart::Scopes, error });
    }

    let Evaluation { observation, findings, .. } = evaluation;
    let mut missing_scopes = scopes.missing;
    // Queue workers can be evaluated without the scope for metrics.
    if observation.problems.iter().any(|it| matches!(it, Problem::MetricsUnread { .. })) {
        let for_reading = client.missing_read_scopes().await;
        missing_scopes.extend(for_reading.into_iter().filter(|scope| *scope == "monitoring:read"));
    }

    checks.begin("setup");
    let program = read_program_facts(session, missing_scopes, &mut unchecked).await;
    let (facts, gaps) =
        Facts::read(client, &cluster.spec, &cluster.policy, observation, findings, program).await;
    unchecked.extend(gaps);
    let key_need = read_key_need(session, &facts).await;

    let mut found = check_configuration(session);
    found.extend(diagnose(&facts, &key_need, &evaluation.problems));
    let harm = evaluation.assessment.harm;
    let change = evaluation.problems.change_after_harm();
    found.extend(check_capacity(harm, change, findings, observation, &evaluation.policy));
    found.extend(scopes.refusal.as_ref().map(Diagnosis::of_refused_change));
    found.extend(Box::pin(try_clone_check(&*session.hooks, observation, &cluster.spec)).await);

    checks.begin("account");
    found.extend(Box::pin(check_account(session, observation, &mut unchecked)).await);
    found.extend(Unchecked::notes(&unchecked));
    found
}

/// Finds out whether clones need an SSH key. Sends no request if keys are configured.
async fn read_key_need(session: &Session, facts: &Facts<'_>) -> KeyNeed {
    match facts.base() {
        Some(base) if facts.spec.clone.ssh_keys.is_empty() => {
            KeyNeed::read(&session.client, base, facts.observation.snapshot.as_ref()).await
        }
        _ => KeyNeed::Unknown { distribution: None },
    }
}

/// Collects the facts about the token, the configuration and this machine.
async fn read_program_facts(
    session: &Session,
    mut missing_scopes: Vec<&'static str>,
    unchecked: &mut Vec<Unchecked>,
) -> Program {
    let client = &*session.client;
    let cluster = session.config.cluster();

    let mut ssh_keys = None;
    if !cluster.spec.clone.ssh_keys.is_empty() {
        match client.ssh_keys().await {
            Ok(keys) => ssh_keys = Some(keys),
            Err(error) => match error.kind {
                // Only clones with SSH keys need this scope.
                CloudErrorKind::MissingScope { scope } if !session.config.read_only => {
                    missing_scopes.push(scope);
                }
                _ => unchecked.push(Unchecked { part: AccountPart::SshKeys, error }),
            },
        }
    }

    let has_chosen_thresholds = cluster
        .settings
        .iter()
        .any(|setting| setting.key.starts_with("scale_") && setting.origin != Origin::Default);
    Program {
        missing_scopes,
        ssh_keys,
        missing_drain: missing_drain(session),
        clock_offset: client.clock().offset(),
        usage: client.usage(),
        has_default_thresholds: !has_chosen_thresholds,
    }
}

/// Returns the name of the drain program if it should run on this machine, but cannot.
fn missing_drain(session: &Session) -> Option<String> {
    let Some(HookCommand::Local(words)) = &session.spec().clone.drain else { return None };
    if is_executable(words.first()?) { None } else { Some(program_name(words)) }
}

/// Checks the resources around the cluster, which need requests and scopes of their own.
async fn check_account(
    session: &Session,
    observation: &Observation,
    unchecked: &mut Vec<Unchecked>,
) -> Vec<Diagnosis> {
    let client = &*session.client;
    let spec = session.spec();
    let retention = &session.policy().snapshots;
    let mut found = Vec::new();
    match client.account_status().await {
        Ok(status) => found.extend(Diagnosis::of_account_status(&status)),
        Err(error) => unchecked.push(Unchecked { part: AccountPart::Status, error }),
    }

    if let Some(base) = observation.base_member().map(|base| &base.droplet) {
        let clones = CloneIdentity::of_cluster(base, observation, spec);
        let observed_firewalls: Vec<&str> =
            observation.firewalls.iter().map(|firewall| firewall.id.as_str()).collect();
        let mut access = check_access(client, base, &clones, &observed_firewalls).await;
        if spec.has_public_clones(base) && !session.config.read_only {
            access.require_firewall_scope();
        }
        found.extend(access.findings());
        unchecked.extend(access.unchecked());
        if !base.has_volumes {
            unchecked.extend(AccountPart::Volumes.unless_read(&client.check_volume_scope().await));
        }
    }

    found.extend(check_certificates(client, observation).await);
    found.extend(check_connections(client, observation).await);
    if let Some(balancer) = &observation.load_balancer {
        found.extend(check_health_port(balancer));
    }
    let unneeded = read_unneeded_snapshots(client, observation, spec, retention).await;
    found.extend(check_unneeded_snapshots(unneeded, retention));
    let deletes_snapshots = retention.keep.is_some() && !session.config.read_only;
    if deletes_snapshots && !client.may_delete_snapshots().await {
        found.push(Diagnosis::of_missing_deletion_scopes());
    }
    found
}

/// Returns 4 for a token without all scopes, 1 for other problems, and 0 if there are only notes.
fn exit_code(found: &[Diagnosis]) -> Exit {
    let problems = || found.iter().filter(|diagnosis| diagnosis.level >= Level::Warning);
    if problems().any(|diagnosis| diagnosis.about == Topic::Token) {
        Exit::Unauthorized
    } else if problems().next().is_some() {
        Exit::Failed
    } else {
        Exit::Done
    }
}

/// Returns the known cost per month of droplets that get no traffic, and how many more have no
/// known price.
fn waste(found: &[Diagnosis]) -> (f64, usize) {
    // `sum` returns -0 for an empty list.
    let monthly = found
        .iter()
        .filter_map(|diagnosis| diagnosis.monthly)
        .fold(0.0, |sum, monthly| sum + monthly);
    (monthly, found.iter().map(|diagnosis| diagnosis.unpriced).sum())
}

fn document(found: &[Diagnosis], operations: &[OperationState], flags: &ClusterFlags) -> Value {
    let (monthly, unpriced) = waste(found);
    json!({
        "success": exit_code(found) == Exit::Done,
        "checks": flags.document(|| found.iter().map(check_document).collect()),
        "monthly": monthly,
        "unpriced": unpriced,
        "operation": operations.last().map(|state| json::progress(state, flags)),
        "operations": json::operations(operations, flags),
    })
}

fn check_document(diagnosis: &Diagnosis) -> Value {
    let mut check = json!(diagnosis);
    check["is_wasted"] = (diagnosis.monthly.is_some() || diagnosis.unpriced > 0).into();
    check
}

fn report(found: &[Diagnosis], session: &Session, style: Style) -> String {
    list(found, session, style) + &summary(found, &session.spec().name, style)
}

fn report_with_surveys(
    found: &[Diagnosis],
    surveys: &[Survey],
    session: &Session,
    style: Style,
) -> String {
    let mut text = String::new();
    for survey in surveys {
        let title = style.paint(Ink::Strong, &safe(&survey.droplet.name, style));
        let _ = writeln!(text, "{title}\n{}", survey::checklist(&survey.report, style));
    }
    text += &list(found, session, style);

    let findings: usize = surveys.iter().map(|survey| survey.report.findings.len()).sum();
    // "No problems found" would contradict a finding.
    let has_problems = exit_code(found) != Exit::Done;
    if has_problems || findings == 0 {
        text += &summary(found, &session.spec().name, style);
    }
    if findings > 0 {
        let _ = writeln!(
            text,
            "The survey has {}. How to fix each point: {REMEDIES_PAGE}",
            plural(findings, "finding")
        );
    }
    text
}

/// Writes advice with the commands that work where it is read.
fn word_advice(advice: &Advice, session: &Session) -> String {
    let reword = |command: &ShellCommand| {
        let Some(arguments) = command.arguments() else {
            // Another program would act on the person's real account.
            return session.is_demo.then(|| "(the demo leaves this command out)".to_owned());
        };
        let key = session.palette_key.as_ref()?;
        palette::accepts(&arguments).then(|| format!("`{key}{arguments}`"))
    };
    session.command_flags.complete(advice.clone().reword_commands(reword))
}

fn list(found: &[Diagnosis], session: &Session, style: Style) -> String {
    let mut text = String::new();
    for diagnosis in found {
        text +=
            &text::finding_line(diagnosis.level, &word_advice(&diagnosis.problem, session), style);
        let details =
            [&diagnosis.consequence, &diagnosis.solution].map(|it| word_advice(it, session));
        for line in details.iter().filter(|line| !line.is_empty()) {
            let _ = writeln!(text, "{}", style.wrap(&format!("  {}", safe(line, style))));
        }
    }
    text
}

fn summary(found: &[Diagnosis], cluster: &str, style: Style) -> String {
    let problems = found.iter().filter(|diagnosis| diagnosis.level >= Level::Warning).count();
    let cluster = safe(cluster, style);
    let mut text = if problems > 0 {
        format!("{} found in cluster {cluster}.\n", plural(problems, "problem"))
    } else if found.is_empty() {
        format!("No problems found in cluster {cluster}.\n")
    } else {
        let notes = plural(found.len(), "note");
        format!("No problems found in cluster {cluster}, apart from {notes}.\n")
    };

    let (monthly, unpriced) = waste(found);
    if monthly > 0.0 {
        let _ = writeln!(text, "Droplets without traffic cost ${monthly:.2}/mo.");
    }
    if unpriced > 0 {
        let _ = writeln!(
            text,
            "No price is known for {} without traffic.",
            plural(unpriced, "droplet")
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_price_is_not_zero() {
        let wasted = Diagnosis { unpriced: 1, ..Diagnosis::of_configuration("web001 is off") };
        let found = [wasted.clone(), Diagnosis { monthly: Some(12.0), ..wasted }];
        let report = document(&found, &[], &ClusterFlags::default());
        assert_eq!((&report["monthly"], &report["unpriced"]), (&json!(12.0), &json!(2)));
        let text = summary(&found, "web", Style::default());
        assert!(
            text.ends_with("cost $12.00/mo.\nNo price is known for 2 droplets without traffic.\n"),
            "{text}"
        );
        assert_eq!(document(&[], &[], &ClusterFlags::default())["monthly"].to_string(), "0.0");
    }
}
