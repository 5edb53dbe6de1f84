//! Environment variables and the user's folders. Tests pass their own.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use directories::BaseDirs;

use super::env_file::{parse_env_file, unquote};
use super::file::read_text;
use super::load::{MAX_FILE_BYTES, fields};
use super::service_files::ServiceFiles;
use crate::io::cloud::TOKEN_VARIABLES;
use crate::util::token::hide_tokens;

/// Environment variables and the user's folders.
#[derive(Clone, Default)]
pub struct Environment {
    variables: BTreeMap<String, String>,
    home: Option<PathBuf>,
    /// The platform's folder for configuration files.
    native_config: Option<PathBuf>,
    /// The platform's folder for state, such as logs.
    native_state: Option<PathBuf>,
    /// The folder in which the service has its configuration, if it is installed.
    service_folder: Option<PathBuf>,
}

impl Environment {
    pub fn current() -> Self {
        let text = |text: OsString| text.to_string_lossy().into_owned();
        let variables =
            std::env::vars_os().map(|(name, value)| (text(name), text(value))).collect();
        let service_folder = Some(PathBuf::from(ServiceFiles::FOLDER));
        let Some(folders) = BaseDirs::new() else {
            return Self { variables, service_folder, ..Self::default() };
        };

        // Only Linux distinguishes state from data.
        let state_folder = folders.state_dir().unwrap_or_else(|| folders.data_local_dir());
        Self {
            variables,
            home: Some(folders.home_dir().to_owned()),
            native_config: Some(folders.config_dir().to_owned()),
            native_state: Some(state_folder.to_owned()),
            service_folder,
        }
    }

    /// Returns an environment with these variables and this home folder, with the folders of Linux.
    pub fn new<'a>(home: &Path, variables: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let owned = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
        Self {
            variables: variables.into_iter().map(owned).collect(),
            home: Some(home.to_owned()),
            native_config: Some(home.join(".config")),
            native_state: Some(home.join(".local/state")),
            service_folder: None,
        }
    }

    #[cfg(test)]
    pub(crate) fn with_service_folder(self, folder: &Path) -> Self {
        Self { service_folder: Some(folder.to_owned()), ..self }
    }

    /// Reads an `.env` file. Such an environment has no folders. Mistakes in variables that are not
    /// used are ignored.
    pub fn from_env_file(path: &Path) -> Result<Self, String> {
        let text = read_text(path, MAX_FILE_BYTES)
            .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
        let variables = parse_env_file(&text, is_used)
            .map_err(|error| format!("{}, {}", path.display(), hide_tokens(&error)))?;

        if !variables.keys().any(|name| is_used(name)) {
            return Err(format!(
                "{} sets none of the variables of dropscale, such as CLUSTER_TAG",
                path.display()
            ));
        }
        Ok(Self { variables, ..Self::default() })
    }

    /// Returns this environment without some variables.
    #[must_use]
    pub(super) fn without(&self, names: &[String]) -> Self {
        let mut environment = self.clone();
        environment.variables.retain(|name, _| !names.contains(name));
        environment
    }

    /// Returns the value of a variable without blanks and quotes around it. Empty variables count
    /// as missing.
    pub(crate) fn variable(&self, name: &str) -> Option<&str> {
        self.variables
            .get(name)
            .map(|value| unquote(value.trim()).trim())
            .filter(|value| !value.is_empty())
    }

    /// Like [`Self::variable`], but keeps the quotes, which a line for a shell needs.
    pub(crate) fn verbatim(&self, name: &str) -> Option<&str> {
        self.variables.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    /// Returns true if a variable is set, but has no value.
    pub(super) fn is_empty(&self, name: &str) -> bool {
        self.variables.contains_key(name) && self.variable(name).is_none()
    }

    pub(crate) fn home(&self) -> Option<&Path> {
        self.home.as_deref()
    }

    /// Returns the path that a file in `folder` refers to. `~` stands for the home folder.
    pub(crate) fn resolve(&self, path: &str, folder: &Path) -> PathBuf {
        match (path.strip_prefix("~/"), &self.home) {
            (Some(rest), Some(home)) => home.join(rest),
            _ => folder.join(path),
        }
    }

    /// Returns the folders for configuration files, the preferred one first.
    pub(super) fn config_folders(&self) -> Vec<PathBuf> {
        self.xdg("XDG_CONFIG_HOME").into_iter().chain(self.native_config.clone()).collect()
    }

    fn xdg(&self, variable: &str) -> Option<PathBuf> {
        self.variable(variable).map(PathBuf::from).filter(|path| path.is_absolute())
    }

    /// Returns the folder for state files, such as the history file.
    pub fn state_folder(&self) -> Option<PathBuf> {
        let folder = self.xdg("XDG_STATE_HOME").or_else(|| self.native_state.clone())?;
        Some(folder.join("dropscale"))
    }

    /// Returns the path of the configuration file without `--config`. The file may not exist.
    pub fn default_config_path(&self) -> Option<PathBuf> {
        self.config_folders().first().map(|folder| folder.join("dropscale").join("config.toml"))
    }

    /// Returns the files of the service, if it is set up on this machine.
    pub(crate) fn service_files(&self) -> Option<ServiceFiles> {
        ServiceFiles::find(self.service_folder.as_ref()?)
    }
}

/// Returns true if dropscale reads the variable with this name.
fn is_used(name: &str) -> bool {
    TOKEN_VARIABLES.contains(&name)
        || fields().iter().any(|field| field.variable.as_deref() == Some(name))
}

/// Leaves out the variables, since they may contain the token.
impl std::fmt::Debug for Environment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Environment").field("home", &self.home).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_that_docker_leaves_around_a_value_are_removed() {
        let environment =
            Environment::new(Path::new("/"), [("A", "\"web\""), ("B", " '' "), ("C", "a\"b\"")]);
        assert_eq!(
            ["A", "B", "C"].map(|name| environment.variable(name)),
            [Some("web"), None, Some("a\"b\"")]
        );
    }
}
