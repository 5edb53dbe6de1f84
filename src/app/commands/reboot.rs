//! `reboot`: reboots a droplet while it is out of service.

use clap::Args;

use super::find::find_member;
use super::scale::{self, DropletArgs};
use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::session::Session;
use crate::control::scaling::Change;
use crate::io::cloud::RebootMethod;
use crate::model::cluster::Role;

#[derive(Debug, Clone, Args)]
pub struct RebootArgs {
    #[command(flatten)]
    pub(super) droplet: DropletArgs,
    /// Cut the power, for a droplet that ignores a reboot. Data that is not on disk yet is lost
    #[arg(long)]
    power_cycle: bool,
    /// Reboot a worker although it may have jobs. --yes does not confirm that
    #[arg(long)]
    interrupt_jobs: bool,
}

impl RebootArgs {
    pub(super) fn method(&self) -> RebootMethod {
        if self.power_cycle { RebootMethod::PowerCycle } else { RebootMethod::Graceful }
    }
}

pub async fn run(args: &RebootArgs, session: &Session, console: Console) -> Result<Exit, Failure> {
    let mut controller = session.scaling_controller();
    let evaluation = controller.evaluate().await?;
    let id = find_member(&evaluation.observation, &args.droplet.name, Role::Clone)?.droplet.id;
    let change = Change::Reboot(id, args.method());
    let Some(plan) = scale::ask(&change, args.droplet.yes, &evaluation, session, console)? else {
        return Ok(Exit::Done);
    };
    if let Some(question) = change.question_about_jobs(session.spec()).filter(|_| !args.interrupt_jobs) {
        if args.droplet.yes {
            let text = "the worker may have jobs. Pass --interrupt-jobs to reboot it all the same";
            return Err(Failure::new(Exit::Refused, text));
        }
        console.confirm(question)?;
    }
    scale::execute(&plan, &evaluation, controller, session, console).await
}
