//! `reboot`: reboots a droplet while it is out of service. `series` shows the plan and progress
//! when several are rebooted in turn.

mod series;

use clap::Args;

use super::busy::{require_present, wait_for_autoscaling};
use crate::app::commands::consent::Consent;
use crate::app::commands::find::find_member;
use crate::app::commands::scaling::scale::{self, CONFIRMED};
use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::session::Session;
use crate::control::scaling::Change;
use crate::control::worker::series::{RollingSeries, RollingWork};
use crate::io::cloud::RebootMethod;
use crate::model::cluster::Role;
use crate::util::advice::ShellCommand;

#[derive(Debug, Clone, Args)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags")]
pub struct RebootArgs {
    /// Names or IDs of the droplets. Each is healthy again before the next one starts
    #[arg(id = "name", value_name = "NAME|ID", required_unless_present = "all")]
    pub(crate) names: Vec<String>,
    /// Reboot all clones and then the base droplet
    #[arg(long, conflicts_with = "name")]
    pub(crate) all: bool,
    /// Do not ask for confirmation, and allow a temporary clone. Required without a terminal
    #[arg(short, long)]
    yes: bool,
    /// Cut the power, for a droplet that ignores a reboot. Data that is not on disk yet is lost
    #[arg(long)]
    pub(crate) power_cycle: bool,
    /// Reboot a queue worker although it may have jobs. --yes does not confirm that
    #[arg(long)]
    interrupt_jobs: bool,
}

impl RebootArgs {
    pub(crate) fn method(&self) -> RebootMethod {
        if self.power_cycle { RebootMethod::PowerCycle } else { RebootMethod::Graceful }
    }

    /// Adds the consent that was given to the command that goes on.
    fn with_consent(&self, mut command: ShellCommand) -> ShellCommand {
        if self.interrupt_jobs
            && let ShellCommand::Dropscale { arguments, .. } = &mut command
        {
            arguments.push_str(" --interrupt-jobs");
        }
        command
    }

    fn confirm_interruption(
        &self,
        change: &Change,
        session: &Session,
        console: Console,
    ) -> Result<(), Failure> {
        if change.question_about_jobs(session.spec()).is_none() {
            return Ok(());
        }
        Consent { yes: self.yes, interrupts_jobs: self.interrupt_jobs }
            .confirm_jobs("reboot", console)
    }
}

pub async fn run(args: &RebootArgs, session: &Session, console: Console) -> Result<Exit, Failure> {
    let mut controller = session.scaling_controller();
    scale::read_for_warnings(&mut controller);
    let mut evaluation = controller.evaluate().await?;
    let [name] = &args.names[..] else {
        return Box::pin(series::run(args, evaluation, controller, session, console)).await;
    };

    let droplet = find_member(&evaluation.observation, name, Role::Clone)?.droplet.clone();
    let change = Change::Reboot(droplet.id, args.method());
    // A reboot can be urgent, so it does not wait for clones that it can do without.
    if change.plan(&evaluation.observation, session.spec(), &evaluation.policy, CONFIRMED).is_err()
    {
        evaluation =
            wait_for_autoscaling(evaluation, args.yes, &mut controller, session, console).await?;
        require_present(&droplet, &evaluation.observation)?;
    }
    // Only a series demands proof that the droplet works again, which a temporary clone's removal needs.
    let work = RollingWork::Reboot(args.method());
    let alone = RollingSeries::line_up(work, &[(&droplet).into()], &evaluation.observation);
    if args.yes && alone.temporary_shortage(&evaluation).is_some() {
        return Box::pin(series::run(args, evaluation, controller, session, console)).await;
    }

    let Some(plan) = scale::ask(&change, args.yes, &evaluation, session, console)? else {
        return Ok(Exit::Done);
    };
    args.confirm_interruption(&change, session, console)?;
    scale::execute(&plan, &evaluation, controller, session, console).await
}
