//! Finds the API token. It is only kept in memory and never appears in messages.

use std::path::{Path, PathBuf};

use secrecy::{ExposeSecret, SecretString};

use super::doctl;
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
    /// Describes where it came from.
    pub origin: String,
    /// The doctl context that it belongs to, if any.
    pub context: Option<String>,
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
         run `doctl auth init` (searched {searched})"
    )]
    Missing {
        /// The searched paths of doctl's configuration.
        searched: String,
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

/// Says which token is used, if the environment also points to another one. That may belong to
/// another team.
pub(crate) fn team_warning(flags: &Flags, environment: &Environment) -> Option<String> {
    if flags.token_file.is_some() || flags.context.is_some() {
        return None;
    }
    let context = doctl::find(environment, None).ok().flatten();
    let mut set = TOKEN_VARIABLES
        .into_iter()
        .filter_map(|name| Some((name, extract(environment.variable(name)?))));
    let Some((name, secret)) = set.next() else {
        let empty = TOKEN_VARIABLES.into_iter().find(|name| environment.is_empty(name))?;
        return Some(format!(
            "{empty} is set but empty, so the token of the doctl context {:?} is used",
            context?.context
        ));
    };
    let is_requested = environment.variable("DIGITALOCEAN_CONTEXT").is_some();
    let other = match context {
        // In its default context, doctl also prefers the variable.
        Some(doctl::DoctlToken { context, secret: other, .. })
            if other.expose_secret() != secret
                && (is_requested || context != doctl::DEFAULT_CONTEXT) =>
        {
            format!(
                "not that of the doctl context {context:?}. For the team of that context, pass {}",
                advice::option("context", &context)
            )
        }
        None if is_requested => "and ignoring DIGITALOCEAN_CONTEXT".to_owned(),
        // `API_TOKEN` may be meant for another program.
        _ => format!(
            "not the different one in {}",
            set.find(|(name, other)| *name != "API_TOKEN" && *other != secret)?.0
        ),
    };
    Some(format!("using the token in {name}, {other}"))
}

fn find(flags: &Flags, environment: &Environment) -> Result<Token, TokenError> {
    if let Some(path) = &flags.token_file {
        let unreadable = |error| TokenError::Unreadable { path: path.clone(), error };
        let text = read_text(path, MAX_TOKEN_BYTES).map_err(unreadable)?;
        // systemd protects its credentials by other means than the mode.
        let credentials = environment.variable("CREDENTIALS_DIRECTORY");
        let checked = Some(path.as_path())
            .filter(|path| !credentials.is_some_and(|folder| path.starts_with(folder)));
        return check(&text, format!("file {}", path.display()), checked);
    }
    if flags.context.is_none() {
        for name in TOKEN_VARIABLES {
            if let Some(text) = environment.variable(name) {
                return check(text, format!("environment variable {name}"), None);
            }
        }
    }
    let found = doctl::find(environment, flags.context.as_deref()).map_err(TokenError::Doctl)?;
    let Some(found) = found else {
        return Err(TokenError::Missing { searched: doctl::searched(environment) });
    };
    let origin = format!("doctl context {:?} in {}", found.context, found.path.display());
    let token = check(found.secret.expose_secret(), origin, Some(&found.path))?;
    Ok(Token { context: Some(found.context), ..token })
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
    let variables = parse_env_file(text, |_| false).unwrap_or_default();
    let only = variables.values().next().filter(|_| variables.len() == 1);
    if let Some(token) = TOKEN_VARIABLES.into_iter().find_map(|name| variables.get(name)).or(only) {
        return token.clone();
    }
    let lines =
        text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    unquote(&lines.collect::<Vec<_>>().join("\n")).trim().to_owned()
}
