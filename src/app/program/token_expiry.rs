//! Warns that the token of `doctl auth login` expires, and explains how to renew it. Only doctl can
//! renew the token, and the client then reads the new one from doctl's file.

use jiff::Timestamp;

use super::console::Console;
use crate::config::{self, Environment, Token};
use crate::io::cloud::set_token_advice;
use crate::util::advice;

const CREATE_TOKEN: &str =
    "create a token in the control panel under API, and pass it with --token-file";

/// Makes every message about a rejected token say how doctl renews it, if it is one that expires.
pub fn advise_renewal(token: &Token, environment: &Environment) {
    if let Some(context) = &token.context
        && config::doctl_expiry(environment, context).is_some()
    {
        let renew = renewal_command(context);
        set_token_advice(format!("Run `{renew}` to renew doctl's token, or {CREATE_TOKEN}"));
    }
}

/// Returns the warning for work that may outlast the token of this doctl context.
pub fn expiry_warning(context: Option<&str>, environment: &Environment) -> Option<String> {
    let context = context?;
    let expires_at = config::doctl_expiry(environment, context)?;

    let time = expires_at.strftime("%Y-%m-%d %H:%M UTC");
    let problem = if expires_at > Timestamp::now() {
        format!("doctl's token expires at {time}. dropscale then cannot scale")
    } else {
        format!("doctl's token expired at {time}. dropscale cannot scale")
    };
    let renew = renewal_command(context);
    Some(format!("{problem} until `{renew}` renews it. To avoid that, {CREATE_TOKEN}"))
}

/// Warns that doctl's token expires, for a command that may outlast it.
pub fn warn_of_expiry(context: Option<&str>, environment: &Environment, console: Console) {
    if let Some(warning) = expiry_warning(context, environment) {
        console.warn(&warning);
    }
}

/// Returns a doctl command that only reads, since any doctl command renews an expired token.
fn renewal_command(context: &str) -> String {
    format!("doctl account get {}", advice::option("context", context))
}
