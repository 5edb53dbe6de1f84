//! `deploy`: releases a new version to all clones, and waits until that has ended. Any machine that
//! scales the cluster continues if this one stops.

mod kept_logs;
mod old_snapshots;

use clap::Args;
use serde_json::{Value, json};

use super::scale::{CONFIRMED, Preview, reporter};
use crate::app::program::Stream;
use crate::app::program::console::{Console, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::session::Session;
use crate::app::program::signals::Signals;
use crate::control::observe::find_image;
use crate::control::scaling::{Change, ConfirmedRelease, Plan, PlannedDroplets};
use crate::control::setup::{SetupError, SnapshotTaker};
use crate::control::worker::{ClusterController, ReleaseEnd, ReleaseError, cancelled_by};
use crate::model::cluster::{ClusterSpec, Droplet, Image, Observation};
use crate::model::policy::{NotReleased, Refusal};
use crate::model::release::{
    Deployment, ReleaseProgress, Rollout, UnneededSnapshot, describe_end, has_ended_well,
};
use crate::util::text::capitalize;

#[derive(Debug, Clone, Default, PartialEq, Args)]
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
    /// Roll back to the previous version
    #[arg(long, conflicts_with_all = ["snapshot", "size"])]
    pub undo: bool,
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub yes: bool,
    /// Replace the clones although the snapshot is in use, for new SSH keys or user data. Takes no
    /// new snapshot
    #[arg(long, conflicts_with = "undo")]
    pub(super) renew: bool,
    /// Keep the final logs of clones that fail, and print the errors among them. They may contain
    /// secrets
    #[arg(long)]
    pub(super) keep_logs: bool,
}

impl DeployArgs {
    /// Hides what `rollback` has no use for.
    pub(super) fn hide_for_rollback(arg: clap::Arg) -> clap::Arg {
        let is_hidden =
            ["snapshot", "size", "undo", "renew", "strict"].contains(&arg.get_id().as_str());
        arg.hide(is_hidden)
    }

    /// Returns the arguments of `deploy --undo` for those of `rollback`.
    pub(super) fn of_rollback(&self) -> Result<Self, Failure> {
        if self.snapshot.is_some() || self.size.is_some() || self.renew {
            let text = "rollback only returns to the previous version. For any other, run \
                        `dropscale deploy NAME`";
            return Err(Failure::new(Exit::Usage, text));
        }
        Ok(Self { undo: true, ..self.clone() })
    }

    /// Returns what the arguments ask for, or `None` if there is nothing to undo. `image` is the
    /// snapshot that they name.
    pub(super) fn deployment(
        &self,
        image: Option<&Image>,
        observation: &Observation,
        spec: &ClusterSpec,
    ) -> Result<Option<Deployment>, Refusal> {
        let size = self.size.as_deref();
        let running = Deployment::resume(observation)
            .filter(|running| size.is_none_or(|size| size == running.version().size));
        let deployment = match (image, running) {
            _ if self.undo => Deployment::undo(observation),
            (Some(image), _) => Some(Deployment::of(image, size, observation, spec)?),
            (None, Some(running)) => Some(running),
            (None, None) if self.renew => {
                Some(Deployment::of(observation.require_snapshot(spec)?, size, observation, spec)?)
            }
            (None, None) => Some(Deployment::of_new_snapshot(size, observation, spec)?),
        };
        Ok(deployment.map(|deployment| {
            let deployment = if self.renew { deployment.renewing() } else { deployment };
            Deployment { is_strict: self.strict, ..deployment }
                .with_options(self.extra, self.retire_base)
        }))
    }
}

/// A repeated job must not replace each clone twice.
const ONLY_CONTINUED: &str = "this continues an earlier renewal, whose new clones stay. If you \
                              have changed keys or user data since its start, run the command \
                              again afterwards";

pub async fn run(args: &DeployArgs, session: &Session, console: Console) -> Result<Exit, Failure> {
    if args.keep_logs {
        session.final_logs.start_collecting();
    }
    let mut command = DeployCommand { args, session, console, signals: None };
    let mut controller = session.scaling_controller();
    let result = loop {
        if let Some(result) = Box::pin(command.release(&mut controller)).await.transpose() {
            break result;
        }
    };
    if args.keep_logs {
        let has_removed_bad_clones =
            result == Ok(if args.undo { Exit::Done } else { Exit::Failed });
        kept_logs::report(has_removed_bad_clones && !session.dry_run, session, console);
    }
    result
}

struct DeployCommand<'a> {
    args: &'a DeployArgs,
    session: &'a Session,
    console: Console,
    /// From the confirmation on.
    signals: Option<Signals>,
}

impl DeployCommand<'_> {
    /// Makes one release. Returns `None` if that was an interrupted one, and the renewal is still
    /// to come.
    async fn release(
        &mut self,
        controller: &mut ClusterController,
    ) -> Result<Option<Exit>, Failure> {
        let Self { session, console, .. } = *self;
        let observation = controller.read_for_release().await?;
        let mut deployment =
            self.offer_retirement(self.read_request(&observation).await?, &observation);
        let base = &observation.require_base(session.spec()).map_err(Refusal::from)?.droplet;
        let mut plan = match self.plan(&deployment, &observation) {
            Err(Refusal::NotReleased(nothing @ NotReleased::InUse { .. })) => {
                old_snapshots::advise(&observation, session, console).await;
                return self.report_nothing(&nothing, &deployment, &observation).map(Some);
            }
            plan => plan?,
        };
        let running = Rollout::running(&observation, session.spec(), session.policy());
        let continued = running.filter(|it| self.args.renew && deployment.is_part_of(it));
        let renews_later = continued.as_ref().is_some_and(|it| !it.is_renewal());
        if renews_later {
            plan.text.push_str(
                " Then renew all clones, since some of them are older than this command.",
            );
        } else if continued.is_some() {
            plan.warnings.push(ONLY_CONTINUED.to_owned());
        }
        // Nobody is asked about the renewal that follows an interrupted release.
        let is_unasked = self.signals.is_some() && !self.args.yes;
        let deleted = if is_unasked {
            Vec::new()
        } else {
            old_snapshots::add_to_plan(&mut plan, &deployment, &observation, session).await
        };
        if !self.confirm(plan, &deployment, &deleted)? {
            return Ok(Some(Exit::Done));
        }
        let mut signals = self.signals.take().map_or_else(Signals::listen, Ok)?;
        if deployment.lacks_snapshot() {
            deployment.release.other.image =
                self.take_snapshot(base, &deployment, &mut signals).await?.id;
        }
        let stop = async {
            signals.receive().await;
            console.note("Stopping");
        };
        let say = |text: &str| print_note(text, session, console);
        let confirmed = ConfirmedRelease {
            deployment: deployment.clone(),
            approved_snapshots: UnneededSnapshot::proofs(&deleted),
        };
        let end = cancelled_by(stop, |stop| {
            controller.release(&confirmed, &say, reporter(console), stop)
        })
        .await;
        session.flush_journal(console);
        let report = async {
            // A last step that was interrupted may have deleted some.
            if end.result.is_ok() || end.observation.as_ref().is_some_and(has_ended_well) {
                old_snapshots::report_deletion(&deleted, end.result.is_ok(), session, console)
                    .await;
            }
            if let (Ok(()) | Err(ReleaseError::NotInUse), Some(seen), false) =
                (&end.result, &end.observation, renews_later)
            {
                old_snapshots::advise(seen, session, console).await;
            }
        };
        tokio::select! {
            () = report => {}
            () = signals.receive() => {}
        }
        self.signals = Some(signals);
        match (&end.result, &end.observation) {
            (Ok(()), Some(seen)) if renews_later => {
                say(&capitalize(&describe_end(seen, session.spec())));
                return Ok(None);
            }
            _ if renews_later => console.warn("no clone was renewed. Run the command again"),
            _ => {}
        }
        self.conclude(end, &deployment).map(Some)
    }

    async fn read_request(&self, observation: &Observation) -> Result<Deployment, Failure> {
        let image = match &self.args.snapshot {
            Some(name) => Some(
                find_image(&*self.session.client, name)
                    .await?
                    .map_err(|_| no_snapshot(name, observation))?,
            ),
            None => None,
        };
        let nothing =
            "there is no release to roll back. `dropscale deploy NAME` releases any snapshot";
        let deployment = self.args.deployment(image.as_ref(), observation, self.session.spec())?;
        deployment.ok_or_else(|| Failure::new(Exit::Refused, nothing))
    }

    fn plan(&self, deployment: &Deployment, observation: &Observation) -> Result<Plan, Refusal> {
        let policy = self.session.policy().in_force(observation);
        Change::Deploy(deployment.clone()).plan(
            observation,
            self.session.spec(),
            &policy,
            CONFIRMED,
        )
    }

    /// Asks in a terminal whether a clone should take the place of a base droplet with another
    /// version.
    fn offer_retirement(&self, deployment: Deployment, observation: &Observation) -> Deployment {
        let Self { session, console, .. } = *self;
        let may_ask = console.can_ask
            && !self.is_confirmed()
            && !session.dry_run
            && !session.config.read_only;
        let policy = session.policy().in_force(observation);
        let is_bad = deployment.leaves_rejected_base(observation, session.spec(), &policy);
        let version = if is_bad { "the version that is rolled back" } else { "another version" };
        let question =
            &format!("The base droplet would go on serving {version}. Let a clone take its place?");
        let retiring = deployment.with_retirement(observation, session.spec(), &policy);
        retiring.filter(|_| may_ask && console.confirm(question).is_ok()).unwrap_or(deployment)
    }

    fn is_confirmed(&self) -> bool {
        self.args.yes || self.signals.is_some()
    }

    /// Shows the plan and asks for confirmation. Returns false in a dry run.
    fn confirm(
        &self,
        plan: Plan,
        deployment: &Deployment,
        deleted: &[UnneededSnapshot],
    ) -> Result<bool, Failure> {
        let question = &safe(&format!("{}?", deployment.title()), self.console.style);
        let mut preview = self.preview(plan, deployment);
        old_snapshots::add_to_preview(&mut preview, deleted);
        preview.confirm(self.is_confirmed(), question, Stream::Out, self.session, self.console)
    }

    fn preview(&self, mut plan: Plan, deployment: &Deployment) -> Preview {
        let name = &deployment.snapshot;
        for text in plan.warnings.iter_mut().chain([&mut plan.text]) {
            *text = self.session.command_flags.complete(text);
        }
        let mut preview = Preview::new(&plan, self.console.style);
        preview.document["plan"]["text"] = json!(plan.text);
        preview.document["plan"]["version"] =
            json!({ "snapshot": name, "size": deployment.version().size });
        preview.document["requests"] = json!(plan.requests);
        preview
    }

    async fn take_snapshot(
        &self,
        base: &Droplet,
        deployment: &Deployment,
        signals: &mut Signals,
    ) -> Result<Image, Failure> {
        let Self { session, console, .. } = *self;
        let say = |text: &str| print_note(text, session, console);
        let cloud = self.session.cloud.strict();
        let taker = SnapshotTaker { cloud: &cloud, report: &say };
        let result = tokio::select! {
            result = taker.take(base, &deployment.snapshot, false) => result,
            () = signals.receive() => Err(SetupError::Stopped),
        };
        result.map_err(|error| match error {
            SetupError::Cloud(error) if !error.is_transient() => error.into(),
            error => Failure::new(
                Exit::Failed,
                error.explain_for_release(&deployment.command(self.args.size.as_deref())),
            ),
        })
    }

    /// Shows how the release has ended, or where it was left.
    fn conclude(
        &self,
        ReleaseEnd { result, observation }: ReleaseEnd,
        deployment: &Deployment,
    ) -> Result<Exit, Failure> {
        let (spec, policy) = (self.session.spec(), self.session.policy());
        let running = observation
            .as_ref()
            .and_then(|observation| Rollout::running(observation, spec, policy));
        let (exit, why) = match (result, &observation) {
            (Ok(()), Some(seen)) => {
                return self.report(Exit::Done, &describe_end(seen, spec), seen);
            }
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
                let back = if running.is_judged() {
                    ". To roll back, run `dropscale deploy --undo`"
                } else {
                    ""
                };
                let logs =
                    if self.args.keep_logs { ". To keep logs, pass --keep-logs again" } else { "" };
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
        let text = if deployment.is_renewal() {
            "there is no clone to renew".to_owned()
        } else {
            why.to_string()
        };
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
        let progress =
            ReleaseProgress::new(observation, spec, &self.session.policy().in_force(observation));
        (document["success"], document["msg"]) = (json!(exit == Exit::Done), json!(text));
        (document["release"], document["progress"]) = (json!(observation.release), json!(progress));
        let line = |text: &str| {
            safe(&self.session.command_flags.complete(text), self.console.style) + "\n"
        };
        self.console.show(|| document, || line(text) + &line(&progress.serving()))?;
        Ok(exit)
    }
}

fn print_note(text: &str, session: &Session, console: Console) {
    console.note(&safe(&session.command_flags.complete(text), console.style));
}

fn no_snapshot(name: &str, observation: &Observation) -> Failure {
    let usable =
        observation.snapshots.iter().filter(|image| observation.rejection(image.id).is_none());
    let similar = crate::util::suggest::did_you_mean(name, usable.map(|image| image.name.as_str()));
    let advice =
        if similar.is_empty() { ": `doctl compute snapshot list` shows all" } else { &similar };
    Failure::new(Exit::Usage, format!("there is no snapshot {name:?}{advice}"))
}
