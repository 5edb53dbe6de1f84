//! `rollback`: `deploy --undo` under another name, which can also name the snapshot to leave.

use clap::Args;

use super::{DeployArgs, DeployCommand};
use crate::app::program::exit::{Exit, Failure};
use crate::control::worker::{ReleaseEnd, ReleaseError};
use crate::model::cluster::{Advice, ClusterSpec, Message, Observation, advise};
use crate::model::policy::{NotReleased, Policy, Refusal};
use crate::model::release::{Deployment, NamedRollback, NoRollback, command_to_retire_base};
use crate::util::advice::dropscale;

#[derive(Debug, Clone, Default, PartialEq, Args)]
pub struct RollbackArgs {
    /// Only roll back this snapshot, and succeed if that has already happened
    #[arg(long, value_name = "NAME|ID")]
    from: Option<String>,
    #[command(flatten)]
    deploy: DeployArgs,
}

impl RollbackArgs {
    /// Hides the arguments of `deploy` that `rollback` has no use for.
    pub(in crate::app::commands) fn hide_unused(arg: clap::Arg) -> clap::Arg {
        let is_hidden =
            ["snapshot", "size", "undo", "renew", "strict"].contains(&arg.get_id().as_str());
        arg.hide(is_hidden)
    }

    /// Returns the same request as arguments of `deploy --undo`.
    pub(in crate::app::commands) fn to_deploy(&self) -> Result<DeployArgs, Failure> {
        let Self { from, deploy } = self;
        if deploy.snapshot.is_some() || deploy.size.is_some() || deploy.renew {
            let text = advise!(
                "rollback only returns to the previous version. For any other, run {}. To name \
                 the version to leave, pass --from",
                dropscale("deploy NAME")
            );
            return Err(Failure::new(Exit::Usage, text));
        }
        Ok(DeployArgs { undo: true, rolled_back: from.clone(), ..deploy.clone() })
    }
}

impl DeployArgs {
    /// Finds the snapshot that `--from` names. `None` without that flag.
    pub(in crate::app::commands) fn named_rollback(
        &self,
        observation: &Observation,
    ) -> Result<Option<NamedRollback>, NoRollback> {
        let Some(name) = &self.rolled_back else { return Ok(None) };
        NamedRollback::new(name, self.retire_base == Some(true), observation).map(Some)
    }

    /// Returns that rollback with the options of these arguments.
    pub(in crate::app::commands) fn deployment_for(
        &self,
        rollback: NamedRollback,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> Result<Deployment, NoRollback> {
        let deployment = match rollback.deployment(observation, spec, policy) {
            Err(why @ NoRollback::Rejected { .. }) if self.retire_base.is_none() => {
                rollback.default_retirement(observation, spec, policy).ok_or(why)?
            }
            result => result?,
        };
        Ok(deployment.with_options(self.extra, self.retire_base))
    }
}

impl From<NoRollback> for Failure {
    fn from(why: NoRollback) -> Self {
        let is_unknown = matches!(why, NoRollback::UnknownName { .. });
        let exit = if is_unknown { Exit::Usage } else { Exit::Refused };
        Self::new(exit, &why)
    }
}

impl DeployCommand<'_> {
    /// Finds the snapshot that `--from` names. `None` without that flag.
    pub(super) fn find_named_rollback(
        &self,
        observation: &Observation,
    ) -> Result<Option<NamedRollback>, Failure> {
        if self.args.rolled_back.is_some() {
            // Without the base droplet, every snapshot would seem never to have been released.
            observation.require_base(self.session.spec()).map_err(Refusal::from)?;
        }
        Ok(self.args.named_rollback(observation)?)
    }

    pub(super) fn request_rollback(
        &self,
        rollback: NamedRollback,
        observation: &Observation,
    ) -> Result<Deployment, NoRollback> {
        let session = self.session;
        let policy = session.policy().in_force(observation);
        self.args.deployment_for(rollback, observation, session.spec(), &policy)
    }

    /// Returns what has become of the snapshot, if another release came between the plan and the
    /// lock, and has left nothing to roll back.
    pub(super) fn find_overtaken(
        &self,
        rollback: NamedRollback,
        end: &ReleaseEnd,
    ) -> Option<NoRollback> {
        let changed = ReleaseError::Refused(Refusal::NotReleased(NotReleased::Changed));
        if end.result != Err(changed) {
            return None;
        }
        let why = self.request_rollback(rollback, end.observation.as_ref()?).err()?;
        why.is_success().then_some(why)
    }

    /// Says why no rollback starts, and succeeds if none is needed.
    pub(super) fn report_no_rollback(
        &self,
        why: NoRollback,
        rollback: NamedRollback,
        observation: &Observation,
    ) -> Result<Exit, Failure> {
        if !why.is_success() {
            return Err(why.into());
        }

        let spec = self.session.spec();
        let remark = remark_on_base(rollback, observation, spec).unwrap_or_default();
        let text = Message::new(&why).and("Nothing was changed").with_remarks(&remark);
        let in_use = observation.version_in_use(spec).map_err(Refusal::from)?;
        let deployment =
            rollback.keeping(&in_use, observation).with_options(false, self.args.retire_base);
        self.report_unchanged(&text, &deployment, observation)
    }
}

/// Says in further sentences that the base droplet still serves the snapshot.
fn remark_on_base(
    rollback: NamedRollback,
    observation: &Observation,
    spec: &ClusterSpec,
) -> Option<Advice> {
    if observation.rejected_image_of_base() != Some(rollback.image) {
        return None;
    }
    let base = &observation.base_member()?.droplet.name;
    let remedy = match command_to_retire_base(observation, spec) {
        Some(command) if observation.releasing.is_none() => {
            advise!("To let a clone take its place, run {}", command.and("--retire-base"))
        }
        _ => advise!("{} shows what to do", dropscale("status")),
    };
    Some(advise!(". The base droplet {base} still serves that version. {}", remedy))
}
