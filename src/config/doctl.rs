//! Finds the token in the configuration of doctl, DigitalOcean's command line tool.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use secrecy::SecretString;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::environment::Environment;
use super::file::read_text;
use super::load::MAX_FILE_BYTES;
use crate::util::suggest::did_you_mean;
use crate::util::token::hide_tokens;

pub const DEFAULT_CONTEXT: &str = "default";

/// The part of doctl's `config.yaml` that holds tokens. It has no `Debug`, which would reveal them.
#[derive(Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct DoctlConfig {
    /// The token of the context "default".
    access_token: Option<String>,
    /// The tokens of all other contexts. doctl has stored names with a dot as nested maps, which must
    /// not hide the other tokens.
    #[serde(default)]
    auth_contexts: Value,
    context: Option<String>,
}

impl DoctlConfig {
    /// Returns the token of a context, unless it is missing or empty.
    fn token(&self, context: &str) -> Option<&str> {
        let token = if context == DEFAULT_CONTEXT {
            self.access_token.as_deref()
        } else {
            let contexts = &self.auth_contexts;
            // doctl stores the names in lower case.
            contexts.get(context).or_else(|| contexts.get(context.to_lowercase()))?.as_str()
        };
        token.map(str::trim).filter(|token| !token.is_empty())
    }
}

/// The part of doctl's `config.yaml` that `doctl auth login` adds. It is read on its own, so that
/// an unknown form of it cannot hide the tokens.
#[derive(Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Logins {
    oauth_tokens: BTreeMap<String, Login>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Login {
    expires_at: Option<String>,
}

pub struct DoctlToken {
    /// The token, not yet checked.
    pub secret: SecretString,
    pub context: String,
    pub path: PathBuf,
}

pub enum Lookup {
    Found(DoctlToken),
    Absent(Absence),
}

/// Why doctl has no token, when nobody has asked for a certain context.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Absence {
    /// doctl has no configuration.
    #[error("searched {searched}")]
    File {
        /// The paths at which it can be.
        searched: String,
    },
    /// The current context has no token.
    #[error("doctl's current context {context:?} has no token in {path}")]
    Token {
        /// The name of the context.
        context: String,
        /// The path of doctl's configuration.
        path: PathBuf,
    },
}

/// Returns the paths at which doctl may keep its configuration.
fn candidates(environment: &Environment) -> Vec<PathBuf> {
    let mut folders = environment.config_folders();
    if let Some(home) = environment.home() {
        folders.push(home.join(".config"));
        folders.push(home.join("snap/doctl/current/.config"));
    }

    let mut paths = Vec::new();
    for folder in folders {
        let path = folder.join("doctl/config.yaml");
        if !paths.contains(&path) {
            paths.push(path);
        }
    }
    paths
}

/// Lists the paths that were searched for doctl's configuration, for an error message.
fn searched(environment: &Environment) -> String {
    candidates(environment)
        .iter()
        .map(|path| path.display().to_string())
        .collect::<Vec<_>>()
        .join(", ")
}

fn find_file(environment: &Environment) -> Option<PathBuf> {
    candidates(environment).into_iter().find(|path| path.is_file())
}

/// Returns the token of a context, or of doctl's current one. It is an error if a requested context
/// has no token.
pub fn find(environment: &Environment, context: Option<&str>) -> Result<Lookup, String> {
    let Some(path) = find_file(environment) else {
        let Some(context) = context else {
            return Ok(Lookup::Absent(Absence::File { searched: searched(environment) }));
        };
        return Err(format!(
            "cannot use the doctl context {context:?}: doctl has no configuration (searched {})",
            searched(environment)
        ));
    };

    let config: DoctlConfig = read(&path)?;
    let requested = context.or_else(|| environment.variable("DIGITALOCEAN_CONTEXT"));
    let current = config.context.as_deref().unwrap_or(DEFAULT_CONTEXT);
    let name = requested.unwrap_or(current);
    if let Some(token) = config.token(name) {
        return Ok(Lookup::Found(DoctlToken {
            secret: token.to_owned().into(),
            context: name.to_owned(),
            path,
        }));
    }
    if requested.is_none() {
        return Ok(Lookup::Absent(Absence::Token { context: hide_tokens(name), path }));
    }

    let contexts = config.auth_contexts.as_object().into_iter().flat_map(serde_json::Map::keys);
    let mut known: Vec<&str> = contexts.map(String::as_str).collect();
    known.push(DEFAULT_CONTEXT);
    let suggestion = did_you_mean(name, known.iter().copied());
    Err(hide_tokens(&format!(
        "{} has no token for the context {name:?} (contexts: {}){suggestion}",
        path.display(),
        known.join(", ")
    )))
}

/// Returns when the token of a context expires. doctl only records that after `doctl auth login`.
pub fn doctl_expiry(environment: &Environment, context: &str) -> Option<Timestamp> {
    let logins: Logins = read(&find_file(environment)?).ok()?;
    // doctl stores the names in lower case.
    let login = logins.oauth_tokens.get(&context.to_lowercase())?;
    login.expires_at.as_ref()?.parse().ok()
}

/// Reads a part of doctl's configuration. An error only names the line, because the parser's own
/// message quotes the text, which may hold a token.
fn read<T: DeserializeOwned + Default>(path: &Path) -> Result<T, String> {
    let name = path.display();
    let text = read_text(path, MAX_FILE_BYTES)
        .map_err(|error| format!("cannot read doctl's configuration {name}: {error}"))?;

    let part: Option<T> = serde_saphyr::from_str(&text).map_err(|error| {
        let line = error.location().map_or(1, |location| location.line());
        format!(
            "cannot parse doctl's configuration {name} (line {line}). Run `doctl auth init` to \
             repair it"
        )
    })?;
    Ok(part.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_that_doctl_writes_is_read() {
        let text = "access-token: \"dop_v1_a\"\napi-url: \"\"\nauth-contexts:\n    team-b: \
                    dop_v1_b\n    'c': ~\ncompute:\n    ssh:\n        - x\ncontext: \
                    team-b\noutput: text\n";
        let config: DoctlConfig = serde_saphyr::from_str(text).unwrap();
        assert_eq!(
            (config.access_token.as_deref(), config.context.as_deref()),
            (Some("dop_v1_a"), Some("team-b"))
        );
        assert_eq!((config.token("team-b"), config.token("c")), (Some("dop_v1_b"), None));
    }

    #[test]
    fn contexts_of_another_shape_hide_no_token() {
        for contexts in ["[]", "\"\"", "~", "{ me@example: { com: dop_v1_b }, 7: 8 }"] {
            let text = format!(
                "access-token: dop_v1_a
auth-contexts: {contexts}
"
            );
            let config: DoctlConfig = serde_saphyr::from_str(&text).unwrap();
            assert_eq!(config.token(DEFAULT_CONTEXT), Some("dop_v1_a"), "{contexts}");
            assert_eq!(config.token("me@example"), None);
        }
    }
}
