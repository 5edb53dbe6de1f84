//! Finds the token in the configuration of doctl, DigitalOcean's command line tool.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use secrecy::SecretString;

use super::env_file::unquote;
use super::environment::Environment;
use super::file::read_text;
use super::load::MAX_FILE_BYTES;
use crate::util::suggest::did_you_mean;

pub const DEFAULT_CONTEXT: &str = "default";

/// The part of doctl's `config.yaml` that holds tokens. It has no `Debug`, which would reveal them.
#[derive(Default)]
struct DoctlConfig {
    /// The token of the context "default".
    access_token: Option<String>,
    /// The tokens of all other contexts.
    auth_contexts: BTreeMap<String, Option<String>>,
    context: Option<String>,
}

impl DoctlConfig {
    /// Returns the token of a context, unless it is missing or empty.
    fn token(&self, context: &str) -> Option<&str> {
        let token = if context == DEFAULT_CONTEXT {
            &self.access_token
        } else if let Some(token) = self.auth_contexts.get(context) {
            token
        } else {
            // doctl stores the names in lower case.
            self.auth_contexts.get(&context.to_lowercase())?
        };
        token.as_deref().map(str::trim).filter(|token| !token.is_empty())
    }
}

pub struct DoctlToken {
    /// The token, not yet checked.
    pub secret: SecretString,
    pub context: String,
    pub path: PathBuf,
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
pub fn searched(environment: &Environment) -> String {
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
pub fn find(
    environment: &Environment,
    context: Option<&str>,
) -> Result<Option<DoctlToken>, String> {
    let Some(path) = find_file(environment) else {
        let Some(context) = context else { return Ok(None) };
        return Err(format!(
            "cannot use the doctl context {context:?}: doctl has no configuration (searched {})",
            searched(environment)
        ));
    };

    let config = parse(&path)?;
    let requested = context.or_else(|| environment.variable("DIGITALOCEAN_CONTEXT"));
    let current = config.context.as_deref().unwrap_or(DEFAULT_CONTEXT);
    let name = requested.unwrap_or(current);
    if let Some(token) = config.token(name) {
        return Ok(Some(DoctlToken {
            secret: token.to_owned().into(),
            context: name.to_owned(),
            path,
        }));
    }
    if requested.is_none() {
        return Ok(None);
    }

    let mut known: Vec<&str> = config.auth_contexts.keys().map(String::as_str).collect();
    known.push(DEFAULT_CONTEXT);
    let suggestion = did_you_mean(name, known.iter().copied());
    Err(format!(
        "{} has no token for the context {name:?} (contexts: {}){suggestion}",
        path.display(),
        known.join(", ")
    ))
}

/// Returns when the token of a context expires. doctl only records that after `doctl auth login`.
pub fn doctl_expiry(environment: &Environment, context: &str) -> Option<Timestamp> {
    let text = read_text(&find_file(environment)?, MAX_FILE_BYTES).ok()?;
    let lines: Vec<&str> = text.lines().filter(|line| !has_no_content(line)).collect();

    let sessions = lines_below(&lines, "oauth-tokens");
    // doctl stores the names in lower case.
    let session = lines_below(sessions, &context.to_lowercase());
    let time = session.iter().find_map(|line| line.trim().strip_prefix("expires-at:"))?;
    unquote(time.trim()).parse().ok()
}

/// Returns the lines that are indented below a key of this YAML map.
fn lines_below<'a>(map: &'a [&'a str], key: &str) -> &'a [&'a str] {
    let indentation = |line: &str| line.len() - line.trim_start().len();
    let depth = map.first().map_or(0, |line| indentation(line));
    let position = map.iter().position(|line| {
        indentation(line) == depth && line.trim().strip_suffix(':').map(unquote) == Some(key)
    });
    let Some(position) = position else { return &[] };

    let rest = &map[position + 1..];
    let length = rest.iter().take_while(|line| indentation(line) > depth).count();
    &rest[..length]
}

/// Reads doctl's configuration. An error only names the line, never its text, which may hold a
/// token.
fn parse(path: &Path) -> Result<DoctlConfig, String> {
    let text = read_text(path, MAX_FILE_BYTES).map_err(|error| {
        format!("cannot read doctl's configuration {}: {error}", path.display())
    })?;
    parse_yaml(&text).map_err(|line| {
        let path = path.display();
        format!(
            "cannot parse doctl's configuration {path} (line {line}). Run `doctl auth init` to \
             repair it"
        )
    })
}

/// Reads the YAML that doctl writes: one `key: value` per line, and the contexts indented below
/// `auth-contexts`. Returns the number of a line that it cannot read.
fn parse_yaml(text: &str) -> Result<DoctlConfig, usize> {
    let mut config = DoctlConfig::default();
    let mut section = None;
    for (index, line) in text.lines().enumerate() {
        let is_nested = line.starts_with([' ', '-']) && section.is_some();
        let is_in_other_section = is_nested && section != Some("auth-contexts");
        if has_no_content(line) || is_in_other_section {
            continue;
        }

        let line_number = index + 1;
        let (key, value) = line.split_once(':').ok_or(line_number)?;
        let value = scalar(value).map_err(|()| line_number)?;
        if is_nested {
            config.auth_contexts.insert(unquote(key.trim()).to_owned(), value);
            continue;
        }

        match key {
            "access-token" => config.access_token = value,
            "context" => config.context = value,
            _ if key.starts_with([' ', '\t', '-']) => return Err(line_number),
            _ => {}
        }
        section = Some(key);
    }
    Ok(config)
}

fn has_no_content(line: &str) -> bool {
    line.trim().is_empty() || line.trim().starts_with('#') || line.trim_end() == "---"
}

/// Returns a plain or quoted value, or `None` if it is empty. Lists and maps are errors.
fn scalar(value: &str) -> Result<Option<String>, ()> {
    let value = value.trim();
    match value {
        "" | "~" | "null" | "{}" | "[]" => Ok(None),
        _ if value.starts_with(['[', '{', '|', '>', '&', '*', '!', ':']) => Err(()),
        _ => Ok(Some(unquote(value).to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_that_doctl_writes_is_read() {
        let text = "access-token: \"dop_v1_a\"\napi-url: \"\"\nauth-contexts:\n    team-b: \
                    dop_v1_b\n    'c': ~\ncompute:\n    ssh:\n        - x\n    y\ncontext: \
                    team-b\noutput: text\n";
        let config = parse_yaml(text).unwrap();
        assert_eq!(
            (config.access_token.as_deref(), config.context.as_deref()),
            (Some("dop_v1_a"), Some("team-b"))
        );
        let contexts = [("c".to_owned(), None), ("team-b".to_owned(), Some("dop_v1_b".to_owned()))];
        assert_eq!(config.auth_contexts, contexts.into());
    }
}
