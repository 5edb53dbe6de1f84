//! `deploy`: releases a new version to all clones, and waits until that has ended. Any machine that scales the cluster continues if this
//! one stops.

use clap::{ArgMatches, Args, Command, FromArgMatches};
use serde_json::{Value, json};

use super::scale::{CONFIRMED, Preview, reporter};
use crate::cluster::{Droplet, Image, Observation, last};
use crate::logs::Severity;
use crate::observe::find_image;
use crate::policy::{NotReleased, Refusal};
use crate::program::Stream;
use crate::program::console::{Console, safe};
use crate::program::exit::{Exit, Failure};
use crate::program::session::Session;
use crate::program::signals::Signals;
use crate::release::{Deployment, ReleaseProgress, Rollout, describe_end, unused_snapshots};
use crate::scaling::{Change, OperationKind, Plan, PlannedDroplets};
use crate::setup::{SetupError, SnapshotTaker};
use crate::text::capitalize;
use crate::worker::{ReleaseEnd, ReleaseError, cancelled_by};

/// The arguments of `deploy`.
#[derive(Debug, Clone, Default, Args)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags")]
pub struct DeployArgs {
    /// Name or ID of the snapshot [default: a new one of the base droplet]
    pub snapshot: Option<String>,
    /// Size of the droplets, such as s-2vcpu-4gb [default: as before]
    #[arg(long, value_name = "SIZE")]
    pub size: Option<String>,
    /// Allow one droplet more than the maximum while clones are replaced
    #[arg(long)]
    pub extra: bool,
    /// If the base droplet runs another version, let a clone take its place
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub retire_base: Option<bool>,
    /// Refuse a version whose responses cannot be checked
    #[arg(long)]
    pub strict: bool,
    /// Go back to the previous version
    #[arg(long, conflicts_with_all = ["snapshot", "size"])]
    pub undo: bool,
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub yes: bool,
}

/// The flags that [`DeployArgs`] has no field for.
#[derive(Debug, Clone, Copy, Default, Args)]
#[command(about = None, long_about = None, next_help_heading = None)]
pub struct DeployFlags {
    /// Replace the clones although the snapshot is in use, for new SSH keys or user data. Takes no new snapshot
    #[arg(long, conflicts_with = "undo")]
    renew: bool,
    /// Keep the last log lines of clones that fail, and print the errors among them. They may contain secrets
    #[arg(long)]
    keep_logs: bool,
}

pub fn add_flags(deploy: Command) -> Command {
    let about = deploy.get_about().cloned().unwrap_or_default();
    DeployFlags::augment_args(deploy).about(about)
}

pub fn flags(matches: &ArgMatches) -> Result<DeployFlags, clap::Error> {
    matches.subcommand_matches("deploy").map_or(Ok(DeployFlags::default()), DeployFlags::from_arg_matches)
}

/// The errors that are printed of each failed clone.
const MAX_ERROR_LINES: usize = 10;

/// Runs the command.
pub async fn run(args: &DeployArgs, flags: DeployFlags, session: &Session, console: Console) -> Result<Exit, Failure> {
    if flags.keep_logs {
        session.last_words.start_collecting();
    }
    let result = Box::pin(release(args, flags, session, console)).await;
    for words in session.last_words.take() {
        let errors: Vec<&str> = words.lines().filter(|line| Severity::of_text(line) == Severity::Error).collect();
        let lines = last(&errors, MAX_ERROR_LINES).iter().map(|line| format!("\n  {}", safe(line, console.style)));
        console.warn(&(safe(&words.summary(), console.style) + &lines.collect::<String>()));
    }
    result
}

async fn release(args: &DeployArgs, flags: DeployFlags, session: &Session, console: Console) -> Result<Exit, Failure> {
    let command = DeployCommand { args, flags, session, console };
    let mut controller = session.scaling_controller();
    let observation = controller.read_for_release().await?;
    let deployment = command.read_request(&observation).await?;
    let mut deployment = command.offer_retirement(deployment, &observation);
    let base = &observation.require_base(session.spec()).map_err(Refusal::from)?.droplet;
    let plan = match command.plan(&deployment, &observation) {
        Err(Refusal::NotReleased(nothing @ NotReleased::InUse { .. })) => {
            return command.report_nothing(&nothing, &deployment, &observation);
        }
        plan => plan?,
    };
    if !command.confirm(plan, &deployment)? {
        return Ok(Exit::Done);
    }
    let mut signals = Signals::listen()?;
    if deployment.lacks_snapshot() {
        deployment.release.other.image = command.take_snapshot(base, &deployment.snapshot, &mut signals).await?.id;
    }
    let stop = async {
        signals.receive().await;
        console.note("Stopping");
    };
    let say = |text: &str| command.say(text);
    let end = cancelled_by(stop, |stop| controller.release(&deployment, &say, reporter(console), stop)).await;
    session.flush_journal(console);
    command.conclude(end, &deployment)
}

struct DeployCommand<'a> {
    args: &'a DeployArgs,
    flags: DeployFlags,
    session: &'a Session,
    console: Console,
}

impl DeployCommand<'_> {
    /// Returns what the arguments ask for.
    async fn read_request(&self, observation: &Observation) -> Result<Deployment, Failure> {
        let (args, spec, size) = (self.args, self.session.spec(), self.args.size.as_deref());
        let running =
            Deployment::resume(observation).filter(|running| size.is_none_or(|size| size == running.version().size));
        let deployment = match (&args.snapshot, running) {
            _ if args.undo => Deployment::undo(observation).ok_or_else(|| {
                Failure::new(
                    Exit::Refused,
                    "there is no release to take back. `dropscale deploy NAME` releases any snapshot",
                )
            })?,
            (Some(name), _) => {
                let image = find_image(&*self.session.client, name).await?;
                Deployment::of(&image.map_err(|_| no_snapshot(name, observation))?, size, observation, spec)?
            }
            (None, Some(running)) => running,
            (None, None) if self.flags.renew => {
                Deployment::of(observation.require_snapshot(spec).map_err(Refusal::from)?, size, observation, spec)?
            }
            (None, None) => Deployment::of_new_snapshot(size, observation, spec)?,
        };
        let deployment = if self.flags.renew { deployment.renewing() } else { deployment };
        Ok(Deployment { is_strict: args.strict, ..deployment }.with_options(args.extra, args.retire_base))
    }

    fn plan(&self, deployment: &Deployment, observation: &Observation) -> Result<Plan, Refusal> {
        let policy = self.session.policy().in_force(observation);
        Change::Deploy(deployment.clone()).plan(observation, self.session.spec(), &policy, CONFIRMED)
    }

    /// Asks in a terminal whether a clone should take the place of a base droplet with another version.
    fn offer_retirement(&self, deployment: Deployment, observation: &Observation) -> Deployment {
        let Self { args, session, console, .. } = *self;
        let may_ask = console.can_ask && !args.yes && !session.dry_run && !session.config.read_only;
        let policy = session.policy().in_force(observation);
        let question = "The base droplet would go on serving another version. Let a clone take its place?";
        let retiring = deployment.with_retirement(observation, session.spec(), &policy);
        retiring.filter(|_| may_ask && console.confirm(question).is_ok()).unwrap_or(deployment)
    }

    /// Shows the plan and asks for confirmation. Returns false in a dry run.
    fn confirm(&self, plan: Plan, deployment: &Deployment) -> Result<bool, Failure> {
        let question = OperationKind::DEPLOY.questions[0];
        self.preview(plan, deployment).confirm(self.args.yes, question, Stream::Out, self.session, self.console)
    }

    fn preview(&self, mut plan: Plan, deployment: &Deployment) -> Preview {
        let name = &deployment.snapshot;
        for text in plan.warnings.iter_mut().chain([&mut plan.text]) {
            *text = self.session.command_flags.complete(text);
        }
        let mut preview = Preview::new(&plan, self.console.style);
        preview.document["plan"]["text"] = json!(plan.text);
        preview.document["plan"]["version"] = json!({ "snapshot": name, "size": deployment.version().size });
        preview.document["requests"] = json!(plan.requests);
        preview
    }

    async fn take_snapshot(&self, base: &Droplet, name: &str, signals: &mut Signals) -> Result<Image, Failure> {
        let say = |text: &str| self.say(text);
        let cloud = self.session.cloud.strict();
        let taker = SnapshotTaker { cloud: &cloud, report: &say };
        let result = tokio::select! {
            result = taker.take(base, name, false) => result,
            () = signals.receive() => Err(SetupError::Stopped),
        };
        result.map_err(|error| match error {
            SetupError::Cloud(error) if !error.is_transient() => error.into(),
            error => Failure::new(Exit::Failed, error.explain_for_release(name)),
        })
    }

    fn say(&self, text: &str) {
        self.console.note(&safe(&self.session.command_flags.complete(text), self.console.style));
    }

    /// Shows how the release has ended, or where it was left.
    fn conclude(
        &self,
        ReleaseEnd { result, observation }: ReleaseEnd,
        deployment: &Deployment,
    ) -> Result<Exit, Failure> {
        let (spec, policy) = (self.session.spec(), self.session.policy());
        let running = observation.as_ref().and_then(|observation| Rollout::running(observation, spec, policy));
        let (exit, why) = match (result, &observation) {
            (Ok(()), Some(seen)) => return self.report(Exit::Done, &describe_end(seen, spec), seen),
            (Err(ReleaseError::NotInUse), Some(seen)) => {
                return self.report(Exit::Failed, &deployment.describe_failure(seen, spec), seen);
            }
            (Err(ReleaseError::Refused(refusal)), _) => return Err(refusal.into()),
            (Err(ReleaseError::Blocked(why)), _) => (Exit::Failed, format!("giving up: {why}")),
            (Err(ReleaseError::Unauthorized(error)), _) => (Exit::Unauthorized, error.explain()),
            _ => (Exit::Failed, "stopped".to_owned()),
        };
        let rest = running.filter(|running| deployment.is_part_of(running)).map_or_else(
            || "the release has not started".to_owned(),
            |running| {
                let back = if running.is_judged() { ". To go back, run `dropscale deploy --undo`" } else { "" };
                let logs = if self.flags.keep_logs { ". To keep logs, pass --keep-logs again" } else { "" };
                format!("the release has not ended: {}{logs}{back}", running.continuation())
            },
        );
        Err(Failure::new(exit, safe(&format!("{why}. {}", capitalize(&rest)), self.console.style)))
    }

    /// Says that there is nothing to do. A dry run has a plan all the same.
    fn report_nothing(
        &self,
        why: &NotReleased,
        deployment: &Deployment,
        observation: &Observation,
    ) -> Result<Exit, Failure> {
        let text = if deployment.is_renewal() { "there is no clone to renew".to_owned() } else { why.to_string() };
        let plan = Plan {
            change: Change::Deploy(deployment.clone()),
            text: self.session.command_flags.complete(&text),
            droplets: PlannedDroplets::Existing { clones: Vec::new() },
            count_after: observation.count(),
            warnings: Vec::new(),
            requests: Vec::new(),
            limit: None,
        };
        let (text, preview) = (plan.text.clone(), self.preview(Plan { text, ..plan }, deployment));
        self.report_with(
            if self.session.dry_run { preview.document } else { json!({}) },
            Exit::Done,
            &text,
            observation,
        )
    }

    fn report(&self, exit: Exit, text: &str, observation: &Observation) -> Result<Exit, Failure> {
        self.report_with(json!({}), exit, text, observation)
    }

    fn report_with(
        &self,
        mut document: Value,
        exit: Exit,
        text: &str,
        observation: &Observation,
    ) -> Result<Exit, Failure> {
        let spec = self.session.spec();
        let unused = unused_snapshots(observation, spec);
        if !unused.is_empty() {
            let (names, ids): (Vec<&str>, Vec<String>) =
                unused.iter().map(|image| (&*image.name, image.id.to_string())).unzip();
            let (names, ids) = (names.join(", "), ids.join(" "));
            self.say(&format!("This cluster no longer needs these snapshots: {names}. To delete them, run `doctl compute snapshot delete {ids}`"));
        }
        let progress = ReleaseProgress::new(observation, spec, &self.session.policy().in_force(observation));
        (document["success"], document["msg"]) = (json!(exit == Exit::Done), json!(text));
        (document["release"], document["progress"]) = (json!(observation.release), json!(progress));
        let line = |text: &str| safe(text, self.console.style) + "\n";
        self.console.show(|| document, || line(text) + &line(&progress.serving()))?;
        Ok(exit)
    }
}

fn no_snapshot(name: &str, observation: &Observation) -> Failure {
    let similar = crate::suggest::did_you_mean(name, observation.snapshots.iter().map(|image| image.name.as_str()));
    let advice = if similar.is_empty() { ": `doctl compute snapshot list` shows all" } else { &similar };
    Failure::new(Exit::Usage, format!("there is no snapshot {name:?}{advice}"))
}
