//! Finds the API token. It is only kept in memory and never appears in messages.

use std::path::{Path, PathBuf};

use secrecy::{ExposeSecret, SecretString};

use super::doctl::{self, Absence, Lookup};
use super::env_file::{parse_env_file, unquote};
use super::environment::Environment;
use super::file::read_text;
use super::flags::Flags;
use super::permissions::warn_if_readable;
use crate::io::cloud::TOKEN_VARIABLES;
use crate::util::advice;

const MAX_TOKEN_BYTES: u64 = 4096;

/// An API token and its origin.
#[derive(Debug, Clone)]
pub struct Token {
    /// The token. Its `Debug` output is redacted.
    pub secret: SecretString,
    /// Where the token came from, in words for the user.
    pub origin: String,
    /// The doctl context that the token belongs to, if any.
    pub(crate) context: Option<String>,
    /// Problems, such as a file that other users can read, or another token that is not used.
    pub warnings: Vec<String>,
}

/// No usable token was found.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// No token was given.
    #[error(
        "no API token found. Create one in the DigitalOcean control panel under API. Then pass \
         --token-file FILE, set DIGITALOCEAN_ACCESS_TOKEN, DIGITALOCEAN_TOKEN or API_TOKEN, or \
         run `doctl auth init` ({doctl})"
    )]
    Missing {
        /// Where doctl's token was looked for.
        doctl: Absence,
    },
    /// The file cannot be read.
    #[error("cannot read the token file {path}: {error}")]
    Unreadable { path: PathBuf, error: String },
    /// The text cannot be a token.
    #[error(
        "{origin} does not contain a valid token. A token is one word, such as dop_v1_ and 64 \
         letters and digits"
    )]
    Malformed { origin: String },
    /// doctl's configuration has no such token.
    #[error("{0}")]
    Doctl(String),
}

/// Finds the token: in `--token-file`, doctl's `--context`, the environment or doctl's current
/// context, in this order.
pub fn token(flags: &Flags, environment: &Environment) -> Result<Token, TokenError> {
    let mut token = find(flags, environment)?;
    token.warnings.extend(team_warning(flags, environment));
    Ok(token)
}

/// Returns a warning that names the token in use, if the environment also points to another token.
/// The two may belong to different teams.
pub(crate) fn team_warning(flags: &Flags, environment: &Environment) -> Option<String> {
    if flags.token_file.is_some() || flags.context.is_some() {
        return None;
    }

    let doctl_token = match doctl::find(environment, None) {
        Ok(Lookup::Found(token)) => Some(token),
        Ok(Lookup::Absent(_)) | Err(_) => None,
    };
    for name in TOKEN_VARIABLES {
        if let Some(text) = environment.variable(name) {
            let ignored = describe_ignored_token(&extract(text), doctl_token, environment);
            return ignored.map(|ignored| format!("using the token in {name}, {ignored}"));
        }
    }

    // No variable has a token. An empty one suggests that it was meant to have one.
    let empty = TOKEN_VARIABLES.into_iter().find(|name| environment.is_empty(name))?;
    let context = doctl_token?.context;
    Some(format!("{empty} is set but empty, so the token of the doctl context {context:?} is used"))
}

/// Ends the sentence "using the token in …", if the environment also points to another token.
fn describe_ignored_token(
    used_secret: &str,
    doctl_token: Option<doctl::DoctlToken>,
    environment: &Environment,
) -> Option<String> {
    let is_context_requested = environment.variable("DIGITALOCEAN_CONTEXT").is_some();
    if let Some(doctl::DoctlToken { context, secret, .. }) = doctl_token {
        // In its default context, doctl also prefers the variable.
        let is_context_chosen = is_context_requested || context != doctl::DEFAULT_CONTEXT;
        if is_context_chosen && secret.expose_secret() != used_secret {
            return Some(format!(
                "not that of the doctl context {context:?}. For the team of that context, pass {}",
                advice::option("context", &context)
            ));
        }
    } else if is_context_requested {
        return Some("and ignoring DIGITALOCEAN_CONTEXT".to_owned());
    }

    for name in TOKEN_VARIABLES {
        // `API_TOKEN` may be meant for another program.
        if name != "API_TOKEN"
            && let Some(text) = environment.variable(name)
            && extract(text) != used_secret
        {
            return Some(format!("not the different one in {name}"));
        }
    }
    None
}

fn find(flags: &Flags, environment: &Environment) -> Result<Token, TokenError> {
    if let Some(path) = &flags.token_file {
        return read_token_file(path, environment);
    }

    if flags.context.is_none() {
        for name in TOKEN_VARIABLES {
            if let Some(text) = environment.variable(name) {
                return check(text, format!("environment variable {name}"), None);
            }
        }
    }

    let found = doctl::find(environment, flags.context.as_deref()).map_err(TokenError::Doctl)?;
    let found = match found {
        Lookup::Found(found) => found,
        Lookup::Absent(doctl) => return Err(TokenError::Missing { doctl }),
    };
    let origin = format!("doctl context {:?} in {}", found.context, found.path.display());
    let token = check(found.secret.expose_secret(), origin, Some(&found.path))?;
    Ok(Token { context: Some(found.context), ..token })
}

fn read_token_file(path: &Path, environment: &Environment) -> Result<Token, TokenError> {
    let unreadable = |error| TokenError::Unreadable { path: path.to_owned(), error };
    let text = read_text(path, MAX_TOKEN_BYTES).map_err(unreadable)?;

    // systemd protects its credentials by other means than the mode.
    let is_systemd_credential = environment
        .variable("CREDENTIALS_DIRECTORY")
        .is_some_and(|folder| path.starts_with(folder));
    let path_to_check = if is_systemd_credential { None } else { Some(path) };
    check(&text, format!("file {}", path.display()), path_to_check)
}

fn check(text: &str, origin: String, path: Option<&Path>) -> Result<Token, TokenError> {
    let secret = extract(text);
    // The characters that an authorization header may contain.
    if secret.is_empty()
        || !secret.chars().all(|c| c.is_ascii_alphanumeric() || "-._~+/=".contains(c))
    {
        return Err(TokenError::Malformed { origin });
    }
    let warnings = path.and_then(warn_if_readable).into_iter().collect();
    Ok(Token { secret: secret.into(), origin, context: None, warnings })
}

/// Finds the token in a text as people paste it: alone, in quotes, after a comment, or as
/// `NAME=token`, such as in an `.env` file.
fn extract(text: &str) -> String {
    let ignore_mistakes = |_: &str| false;
    let variables = parse_env_file(text, ignore_mistakes).unwrap_or_default();
    if let Some(token) = TOKEN_VARIABLES.into_iter().find_map(|name| variables.get(name)) {
        return token.clone();
    }
    if variables.len() == 1
        && let Some(token) = variables.values().next()
    {
        return token.clone();
    }

    let lines = text
        .split(['\r', '\n'])
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with('#'));
    unquote(&lines.collect::<Vec<_>>().join("\n")).trim().to_owned()
}
