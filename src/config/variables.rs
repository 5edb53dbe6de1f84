//! Advice for settings that come from environment variables. A variable overrides the file, and a
//! user of `scale.go` has no file at all, so editing the configuration would not help.

use super::load::cluster_variables;
use super::{ClusterConfig, Environment, Origin};
use crate::model::cluster::Advice;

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

    /// Names the variable in place of each setting that comes from one.
    pub fn redirect(&self, advice: Advice) -> Advice {
        advice.with_variables(|setting| {
            if setting.cluster.as_ref().is_some_and(|cluster| *cluster != self.cluster) {
                return None;
            }
            let (_, variable) = self.variables.iter().find(|(key, _)| *key == setting.key)?;
            Some(variable)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::{Advice, Setting};

    #[test]
    fn only_advice_about_a_setting_from_a_variable_changes() {
        let variables = vec![("snapshot".to_owned(), "SNAPSHOT".to_owned())];
        let settings = VariableSettings { cluster: "web".to_owned(), variables };
        let snapshot = || Setting::new("snapshot");
        for (setting, expected) in [
            (snapshot().with_text("v2"), "the variable SNAPSHOT to \"v2\""),
            (snapshot().with_text("v2").of_cluster("web"), "the variable SNAPSHOT to \"v2\""),
            (snapshot(), "the variable SNAPSHOT"),
            (snapshot().of_cluster("db"), "`snapshot` in [clusters.db]"),
            (Setting::new("tag").with_text("a"), "`tag = \"a\"` in the configuration"),
        ] {
            assert_eq!(settings.redirect(Advice::from(&setting)), expected);
        }
    }
}
