//! The library's functions for loading a configuration. They refuse settings that [`Config`] cannot
//! hold, because another program must never silently skip a configured hook.

use super::{Config, ConfigError, ConfigErrors, Environment, Flags, ProgramConfig};
use crate::io::hook::{CloneHooks, ClusterSettings};

/// Loads the configuration. Flags override environment variables, and these override the file.
pub fn load(flags: &Flags, environment: &Environment) -> Result<Config, ConfigErrors> {
    for_library(ProgramConfig::load(flags, environment)?)
}

/// Loads the configuration to which a cluster will be added. There may be no cluster yet, and no
/// file. Environment variables that configure a cluster are ignored.
pub fn load_existing(flags: &Flags, environment: &Environment) -> Result<Config, ConfigErrors> {
    for_library(ProgramConfig::load_existing(flags, environment)?)
}

/// Reads a configuration without flags and environment variables. `file_name` appears in error
/// messages.
pub fn parse_str(text: &str, file_name: &str) -> Result<Config, ConfigErrors> {
    for_library(ProgramConfig::parse(text, file_name)?)
}

fn for_library(
    ProgramConfig { config, cluster_settings, .. }: ProgramConfig,
) -> Result<Config, ConfigErrors> {
    for (name, settings) in &cluster_settings {
        if let Some(setting) = unsupported_setting(settings) {
            let text =
                format!("cluster {name} has {setting}, which only the dropscale program can run");
            return Err(ConfigError::general(text).into());
        }
    }
    Ok(config)
}

fn unsupported_setting(settings: &ClusterSettings) -> Option<&'static str> {
    // `records` and `snapshots` are safe to ignore: nothing is recorded or deleted then.
    let ClusterSettings { hooks, ignores_errors, records: _, snapshots: _ } = settings;
    if *hooks != CloneHooks::default() {
        return Some("`clone.prepare` or a hook with `ssh`");
    }
    ignores_errors.then_some("`scale_on_errors = false`")
}
