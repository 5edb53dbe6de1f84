//! Reads whether DigitalOcean has restricted the account.

use super::Client;
use crate::io::cloud::{ApiRequest, Result};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum AccountStatus {
    Active,
    Warning { reason: String },
    Locked { reason: String },
}

impl Client {
    pub(crate) async fn account_status(&self) -> Result<AccountStatus> {
        let request = ApiRequest::get(&["account"], "account:read");
        let (status, response) = self.connection.json(&request).await?;

        let account = &response["account"];
        let reason =
            self.connection.printable(account["status_message"].as_str().unwrap_or_default());
        match account["status"].as_str() {
            Some("active") => Ok(AccountStatus::Active),
            Some("warning") => Ok(AccountStatus::Warning { reason }),
            Some("locked") => Ok(AccountStatus::Locked { reason }),
            _ => Err(self.connection.invalid_response(
                &request,
                status,
                "the status is missing or unknown",
            )),
        }
    }
}
