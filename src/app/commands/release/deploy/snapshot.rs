//! Takes the snapshot of a release, and watches the update that users may already get meanwhile.

use std::future::pending;

use super::steps::SNAPSHOT;
use super::{DeployCommand, show_status};
use crate::app::program::console::safe;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::signals::Signals;
use crate::control::setup::{SetupError, SnapshotRelease, SnapshotTaker};
use crate::control::worker::Controller;
use crate::model::cluster::{Advice, Image, Member, Observation, advise};
use crate::model::policy::Refusal;
use crate::model::release::Deployment;

impl DeployCommand<'_> {
    pub(super) async fn take_snapshot(
        &self,
        deployment: &Deployment,
        observation: &Observation,
        controller: &Controller,
        signals: &mut Signals,
    ) -> Result<Image, Failure> {
        let Self { session, console, .. } = *self;
        let base = observation.require_base(session.spec()).map_err(Refusal::from)?;
        let text = format!("{} of {}", deployment.snapshot, base.droplet.name);
        console.board(|board| board.begin(SNAPSHOT, text, None));

        let say = |text: &Advice| show_status(text, session, console);
        let cloud = session.cloud.strict();
        let release = SnapshotRelease::new(session.spec(), deployment);
        let taker = SnapshotTaker {
            cloud: &cloud,
            report: &say,
            release: Some(&release),
            reminds: !console.is_live(),
        };

        let result = tokio::select! {
            result = taker.take(&base.droplet, &deployment.snapshot) => result,
            () = signals.receive() => Err(SetupError::Stopped),
            never = self.warn_of_errors(base, observation, controller) => match never {},
        };

        result.map_err(|error| {
            let is_denied = matches!(&error, SetupError::Cloud(error) if error.is_unauthorized());
            let exit = if is_denied { Exit::Unauthorized } else { Exit::Failed };
            Failure::new(exit, release.explain(&error))
        })
    }

    /// Warns once if errors rise while the base droplet serves. The release goes on, because it may
    /// be their fix.
    async fn warn_of_errors(
        &self,
        base: &Member,
        observation: &Observation,
        controller: &Controller,
    ) -> ! {
        let Self { session, console, .. } = *self;
        if !base.is_in_rotation() || observation.load_balancer.is_none() {
            pending::<!>().await;
        }

        let rise = controller.wait_for_errors(observation).await;
        let remedy = if observation.leaves_by_tag(session.spec()) {
            "undo it there, because the load balancer selects the cluster's tag".into()
        } else {
            advise!("take it out with {}", observation.command_for("detach", &base.droplet))
        };
        let text =
            advise!("{rise}. If the update on {} is the cause, {}", base.droplet.name, remedy);
        console.warn(&safe(&session.command_flags.complete(&text), console.style));
        pending().await
    }
}
