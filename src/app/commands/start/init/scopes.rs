//! Tries the token's scopes before anything is created.

use super::Init;
use crate::app::program::exit::{Exit, Failure};
use crate::control::doctor::{Diagnosis, MissingScopes, SCOPES};
use crate::control::setup::SetupStep;
use crate::model::cluster::advise;

impl Init<'_> {
    /// Fails if the token seems to lack a scope for a step, or for scaling the cluster afterwards.
    pub(super) async fn check_scopes(&self, steps: &[SetupStep<'_>]) -> Result<(), Failure> {
        let check = self.client.check_write_scopes().await;
        if let Some(refusal) = check.refusal {
            let exit = if refusal.is_unauthorized() { Exit::Unauthorized } else { Exit::Failed };
            let diagnosis = Diagnosis::of_refused_change(&refusal);
            if refusal.is_account_blocked() {
                return Err(Failure::new(exit, describe(&diagnosis)));
            }
            return self.offer_to_go_on(exit, &diagnosis);
        }

        let mut missing = check.missing;
        missing.retain(|scope| {
            SCOPES.contains(scope) || steps.iter().any(|step| step.scope() == Some(scope))
        });
        if missing.is_empty() {
            return Ok(());
        }
        self.offer_to_go_on(Exit::Unauthorized, &MissingScopes(missing).explain())
    }

    /// Lets a person overrule a failed scope check, since the real request may still work.
    fn offer_to_go_on(&self, exit: Exit, diagnosis: &Diagnosis) -> Result<(), Failure> {
        let problem = describe(diagnosis);
        if !self.choices.can_ask(self.console) {
            let way_out =
                "This test can be wrong. To continue anyway, run this on a terminal without --yes";
            return Err(Failure::new(exit, format!("{problem}. {way_out}")));
        }

        self.warn(&problem);
        self.console.note(
            "This test can be wrong. If it is right, a later step fails, and what was created \
             until then is billed.",
        );
        self.console.confirm("Continue anyway?").map_err(|refusal| Failure { exit, ..refusal })
    }
}

fn describe(diagnosis: &Diagnosis) -> String {
    advise!("{}. {}", diagnosis.problem, diagnosis.solution).plain()
}
