//! An account that DigitalOcean has restricted, for example because of an unpaid bill.

use super::{Diagnosis, Topic};
use crate::io::cloud::CloudError;
use crate::io::cloud::digitalocean::AccountStatus;
use crate::model::findings::Level;

impl Diagnosis {
    /// Returns a note about a restricted account. Only a refused request makes `doctor` fail.
    pub(crate) fn of_account_status(status: &AccountStatus) -> Option<Self> {
        let (state, reason, consequence) = match status {
            AccountStatus::Active => return None,
            AccountStatus::Warning { reason } => {
                ("has a warning", reason, "DigitalOcean may refuse new droplets.")
            }
            AccountStatus::Locked { reason } => ("is locked", reason, "No droplets can be added."),
        };
        let problem = match reason.trim_end_matches('.') {
            "" => format!("the account {state}"),
            reason => format!("the account {state}: {reason}"),
        };
        let solution = "Check the bills and notices at \
                        https://cloud.digitalocean.com/account/billing, or ask \
                        https://cloudsupport.digitalocean.com";
        Some(Self::new(Level::Info, Topic::Limits, problem, consequence, solution.to_owned()))
    }

    pub(crate) fn of_refused_change(error: &CloudError) -> Self {
        let problem =
            format!("DigitalOcean refuses changes: {}", error.message.trim_end_matches('.'));
        // The exit code for a token that may not scale goes with the status 403.
        let level = if error.status == Some(403) { Level::Error } else { Level::Info };
        Self::new(level, Topic::Token, problem, "Scaling will fail.", error.advice())
    }
}
