//! What a command line has agreed to. `--yes` only answers the ordinary question, and never accepts a
//! loss that the command line has not named.

use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::control::scaling::Plan;
use crate::model::cluster::{ToAdvice, advise};
use crate::model::policy::WarningKind;
use crate::util::advice;

#[derive(Debug, Clone, Copy, Default)]
pub struct Consent {
    pub yes: bool,
    pub interrupts_jobs: bool,
}

impl Consent {
    pub fn of_yes(yes: bool) -> Self {
        Self { yes, interrupts_jobs: false }
    }

    /// Asks a second question before a queue worker loses its jobs, or refuses with `--yes`. `verb` is
    /// what the command does to that droplet.
    pub fn confirm_jobs(self, verb: &str, console: Console) -> Result<(), Failure> {
        if self.interrupts_jobs {
            return Ok(());
        }
        if self.yes {
            let text = format!(
                "the queue worker may have jobs. Pass --interrupt-jobs to {verb} it all the same"
            );
            return Err(Failure::new(Exit::Refused, text));
        }
        console.confirm("Interrupt its jobs?")
    }

    /// Like [`Self::confirm_jobs`], if a plan removes a queue worker that cannot be drained.
    pub fn confirm_jobs_of(self, plan: &Plan, console: Console) -> Result<(), Failure> {
        if plan.interrupts_jobs() { self.confirm_jobs("remove", console) } else { Ok(()) }
    }

    /// Refuses to let `--yes` choose the last clone that runs the version in use.
    pub fn check_unnamed_removal(self, plan: &Plan) -> Result<(), Failure> {
        if self.yes
            && warns_of(plan, WarningKind::LastOfVersion)
            && let Some(last) = plan.existing().last()
        {
            let mut text =
                "no droplet would run the version in use, because the base droplet runs \
                            another one"
                    .to_advice();
            if plan.existing().len() > 1 {
                let scale = advice::command(["scale", &(plan.count_after + 1).to_string()]);
                text = advise!("{}. To keep one clone, run {}", text, scale);
            }
            let down = advice::command(["down", &last.droplet.to_string()]);
            text = advise!("{}. To remove the last one all the same, run {}", text, down);
            return Err(Failure::new(Exit::Refused, text));
        }
        Ok(())
    }
}

fn warns_of(plan: &Plan, kind: WarningKind) -> bool {
    plan.warnings.0.iter().any(|warning| warning.is_of(kind))
}
