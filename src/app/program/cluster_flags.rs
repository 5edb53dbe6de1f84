//! The flags that a suggested command needs to reach the same cluster.

use std::path::Path;

use serde_json::Value;

use crate::app::program::options::Global;
use crate::config::{Config, Environment, VariableSettings};
use crate::control::recording::restore_advice;
use crate::model::cluster::Advice;
use crate::util::advice::{CommandFlags, dropscale};

/// Command-line flags that select a cluster and its account, quoted for a shell.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClusterFlags {
    pub flags: CommandFlags,
    /// The settings that reach the command without a flag or a file.
    variables: VariableSettings,
}

impl ClusterFlags {
    /// The flags that this command was called with, and the name of the cluster if there are
    /// several.
    pub fn new(global: &Global, config: &Config) -> Self {
        Self {
            variables: VariableSettings::of(config.cluster()),
            ..Self::with_cluster(global, needed_name(config))
        }
    }

    /// The flags for an output that is read on another machine, where no path of this one applies.
    pub(crate) fn for_other_machine(config: &Config) -> Self {
        Self::with_cluster(&Global::default(), needed_name(config))
    }

    /// The flags that this command was called with.
    pub(crate) fn as_given(global: &Global) -> Self {
        Self::with_cluster(global, global.flags.cluster.clone())
    }

    /// Makes advice about a setting name its environment variable, if that is set.
    pub(crate) fn with_variables(self, environment: &Environment) -> Self {
        Self { variables: VariableSettings::in_environment(environment), ..self }
    }

    /// The flags that this command was called with, but for this cluster.
    pub fn with_cluster(global: &Global, cluster: Option<String>) -> Self {
        let path = |path: &Path| path.display().to_string();
        let flags = [
            ("config", global.flags.config.as_deref().map(path)),
            ("cluster", cluster),
            ("token-file", global.flags.token_file.as_deref().map(path)),
            ("context", global.flags.context.clone()),
            ("api-url", global.flags.api_url.clone()),
        ];
        let given = flags.into_iter().filter_map(|(flag, value)| Some((flag, value?)));
        Self { flags: given.collect(), variables: VariableSettings::default() }
    }

    /// Returns the command for the same cluster.
    pub fn command(&self, command: &str) -> String {
        dropscale(command).with_flags(&self.flags).plain()
    }

    /// Gives an advice the flags and variables that its author did not know.
    pub fn add_to(&self, advice: impl Into<Advice>) -> Advice {
        self.variables.redirect(advice.into()).with_flags(&self.flags)
    }

    /// Returns the text of an advice, with its flags and variables.
    pub fn complete(&self, advice: impl Into<Advice>) -> String {
        self.add_to(advice).plain()
    }

    /// Like [`Self::complete`], for a message that was stored as plain text.
    pub(crate) fn complete_stored(&self, text: &str) -> String {
        self.complete(restore_advice(text))
    }

    /// Returns the document that `write` makes, with these flags in each advice that it serializes.
    pub(crate) fn document(&self, write: impl FnOnce() -> Value) -> Value {
        Advice::serialize_with(&self.flags, write)
    }
}

/// Returns the name of the selected cluster, if there are several.
fn needed_name(config: &Config) -> Option<String> {
    if config.clusters.len() > 1 { Some(config.cluster().spec.name.clone()) } else { None }
}

/// The flags for the commands that a log suggests, which a person runs later in a shell.
pub(crate) struct LogFlags {
    global: Global,
    /// Whether the log is about all clusters, so that each command has to name its own.
    has_all_clusters: bool,
}

impl LogFlags {
    pub fn new(global: &Global, environment: &Environment, has_all_clusters: bool) -> Self {
        let mut global = global.clone();
        // systemd passes a copy of the token, which only the service can rely on.
        if let Some(credentials) = environment.variable("CREDENTIALS_DIRECTORY")
            && global.flags.token_file.as_ref().is_some_and(|file| file.starts_with(credentials))
        {
            global.flags.token_file = environment.service_files().and_then(|files| files.token);
        }
        Self { global, has_all_clusters }
    }

    /// Adds the flags to the commands in a message, which may be about one cluster.
    pub fn complete(&self, message: &Advice, cluster: Option<&str>) -> String {
        let flags = if self.has_all_clusters {
            ClusterFlags::with_cluster(&self.global, cluster.map(str::to_owned))
        } else {
            ClusterFlags::as_given(&self.global)
        };
        flags.complete(message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Flags, load, parse_str};

    const ONE: &str = "[clusters.web]\ntag = 'web'\nbase_droplet = 'base'\nsnapshot = \
                       'snap'\nclone_prefix = 'web'\nload_balancer = 'lb'\n";

    #[test]
    fn a_suggested_command_selects_the_same_cluster() {
        let one = parse_str(ONE, "config.toml").unwrap();
        assert_eq!(
            ClusterFlags::new(&Global::default(), &one).command("down web001"),
            "dropscale down web001"
        );
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("it's mine.toml");
        let other = ONE.replace("web'", "www'").replace("clusters.web", "clusters.staging");
        std::fs::write(&file, format!("{ONE}{other}")).unwrap();
        let cluster = Some("staging".to_owned());
        let global = Global {
            flags: Flags { config: Some(file.clone()), cluster, ..Flags::default() },
            ..Global::default()
        };
        let two = load(&global.flags, &Environment::default()).unwrap();
        let file = file.display().to_string().replace('\'', r"'\''");
        assert_eq!(
            ClusterFlags::new(&global, &two).command("down web001"),
            format!("dropscale down web001 --config '{file}' --cluster staging")
        );
    }

    #[test]
    fn the_log_of_the_service_names_the_token_that_a_person_can_read() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["config.toml", "token"] {
            std::fs::write(folder.path().join(name), "").unwrap();
        }
        let environment = Environment::new(folder.path(), [("CREDENTIALS_DIRECTORY", "/run/unit")])
            .with_service_folder(folder.path());
        let advice = |token_file: &str| {
            let flags = Flags { token_file: Some(token_file.into()), ..Flags::default() };
            let global = Global { flags, ..Global::default() };
            let text = LogFlags::new(&global, &environment, true)
                .complete(&dropscale("up").into(), Some("a"));
            text.replace(folder.path().to_str().unwrap(), "/etc")
        };
        assert_eq!(advice("/run/unit/token"), "`dropscale up --cluster a --token-file /etc/token`");
        assert_eq!(advice("/srv/token"), "`dropscale up --cluster a --token-file /srv/token`");
    }

    #[test]
    fn a_suggested_command_selects_the_same_account() {
        let config = parse_str(ONE, "config.toml").unwrap();
        let global = Global {
            flags: Flags { context: Some("staging".to_owned()), ..Flags::default() },
            ..Global::default()
        };
        let command = ClusterFlags::new(&global, &config).command("down web001");
        assert_eq!(command, "dropscale down web001 --context staging");
    }
}
