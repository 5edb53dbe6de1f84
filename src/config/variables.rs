//! Advice for settings that come from environment variables. A variable overrides the file, and a
//! user of `scale.go` has no file at all, so editing the configuration would not help.

use super::load::cluster_variables;
use super::{ClusterConfig, Environment, Origin};

/// The settings of a cluster that come from variables.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct VariableSettings {
    cluster: String,
    /// The key of each setting within its cluster, and its variable.
    variables: Vec<(String, String)>,
}

impl VariableSettings {
    pub fn of(cluster: &ClusterConfig) -> Self {
        let mut variables = Vec::new();
        for setting in &cluster.settings {
            if let Origin::Variable(variable) = &setting.origin {
                let key = setting.key.rsplit('.').next().unwrap_or(&setting.key);
                variables.push((key.to_owned(), variable.clone()));
            }
        }
        Self { cluster: cluster.spec.name.clone(), variables }
    }

    /// Returns the settings whose variables are set, for a caller that has no configuration.
    pub fn in_environment(environment: &Environment) -> Self {
        let mut variables = Vec::new();
        for field in cluster_variables() {
            if let Some(variable) = field.variable
                && environment.variable(&variable).is_some()
            {
                variables.push((field.name.to_owned(), variable));
            }
        }
        Self { cluster: String::new(), variables }
    }

    /// Names the variable where a message names its setting in the configuration. The library's types
    /// carry their advice as text, and do not know where a setting came from.
    pub fn redirect_advice(&self, message: &str) -> String {
        let places =
            [" in the configuration".to_owned(), format!(" in [clusters.{}]", self.cluster)];

        let mut message = message.to_owned();
        for (key, variable) in &self.variables {
            for place in &places {
                message = message
                    .replace(&format!("`{key}`{place}"), &format!("the variable {variable}"));
                if let Some((before, rest)) = message.split_once(&format!("`{key} = "))
                    && let Some((value, after)) = rest.split_once('`')
                    && let Some(after) = after.strip_prefix(place)
                {
                    message = format!("{before}the variable {variable} to {value}{after}");
                }
            }
        }
        message
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_advice_about_a_setting_from_a_variable_changes() {
        let variables = vec![("snapshot".to_owned(), "SNAPSHOT".to_owned())];
        let settings = VariableSettings { cluster: "web".to_owned(), variables };
        for (message, expected) in [
            ("set `snapshot = \"v2\"` in the configuration", "set the variable SNAPSHOT to \"v2\""),
            (
                "Set `snapshot = \"v2\"` in [clusters.web]. Or not",
                "Set the variable SNAPSHOT to \"v2\". Or not",
            ),
            ("or correct `snapshot` in the configuration", "or correct the variable SNAPSHOT"),
        ] {
            assert_eq!(settings.redirect_advice(message), expected);
        }
        for message in ["set `tag = \"a\"` in the configuration", "`snapshot = \"v2\"` is old"] {
            assert_eq!(settings.redirect_advice(message), message);
        }
    }
}
