//! The files of the service, as `assets/dropscale.service` names them. Only the service reads them
//! by default, so advice on its server has to name them.

use std::path::{Path, PathBuf};

use crate::util::advice;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceFiles {
    config: PathBuf,
    /// `None` if the service gets its token in another way.
    pub token: Option<PathBuf>,
}

impl ServiceFiles {
    pub const FOLDER: &str = "/etc/dropscale";

    /// Returns `None` unless this folder has a configuration.
    pub fn find(folder: &Path) -> Option<Self> {
        let config = folder.join("config.toml");
        if !config.exists() {
            return None;
        }
        let token = folder.join("token");
        Some(Self { config, token: token.exists().then_some(token) })
    }

    /// Returns the error of a command that has found no configuration of its own.
    pub fn explain_missing_config(&self) -> String {
        let mut flags = vec![advice::option("config", &self.config.to_string_lossy())];
        if let Some(token) = &self.token {
            flags.push(advice::option("token-file", &token.to_string_lossy()));
        }
        format!(
            "no configuration found. To use that of the service, run the command as root, and \
             add {}",
            flags.join(" ")
        )
    }
}

#[cfg(test)]
mod tests {
    use crate::model::cluster::ToAdvice;
    use std::fs;

    use super::*;
    use crate::config::{Environment, Flags, load};

    #[test]
    fn a_command_without_a_configuration_names_the_files_of_the_service() {
        let folder = tempfile::tempdir().unwrap();
        let environment = Environment::new(folder.path(), []).with_service_folder(folder.path());
        let error = || {
            let text = load(&Flags::default(), &environment).unwrap_err().to_advice().plain();
            text.replace(folder.path().to_str().unwrap(), "")
        };
        assert!(error().contains("Run `dropscale init`"), "{}", error());

        fs::write(folder.path().join("config.toml"), "").unwrap();
        assert!(error().ends_with("as root, and add --config /config.toml"), "{}", error());

        fs::write(folder.path().join("token"), "").unwrap();
        assert!(error().ends_with("--config /config.toml --token-file /token"), "{}", error());
    }

    #[test]
    fn the_unit_has_the_same_files() {
        let unit = include_str!("../../assets/dropscale.service");
        assert!(unit.contains(&format!("--config {}/config.toml", ServiceFiles::FOLDER)));
        assert!(unit.contains(&format!("LoadCredential=token:{}/token", ServiceFiles::FOLDER)));
    }
}
