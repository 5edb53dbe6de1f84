//! The loaders for other programs. They refuse the settings that [`Config`] cannot hold: a hook
//! must never load as none.

use super::{Config, ConfigError, ConfigErrors, Environment, Flags, ProgramConfig};
use crate::io::hook::{CloneHooks, ClusterSettings};

/// Loads the configuration. Flags override environment variables, and these override the file.
pub fn load(flags: &Flags, environment: &Environment) -> Result<Config, ConfigErrors> {
    without_hooks(ProgramConfig::load(flags, environment)?)
}

/// Loads the configuration to which a cluster will be added. There may be no cluster yet, and no
/// file. Environment variables that configure a cluster are ignored.
pub fn load_existing(flags: &Flags, environment: &Environment) -> Result<Config, ConfigErrors> {
    without_hooks(ProgramConfig::load_existing(flags, environment)?)
}

/// Reads a configuration without flags and environment variables. `file_name` appears in error
/// messages.
pub fn parse_str(text: &str, file_name: &str) -> Result<Config, ConfigErrors> {
    without_hooks(ProgramConfig::parse(text, file_name)?)
}

fn without_hooks(
    ProgramConfig { config, cluster_settings, .. }: ProgramConfig,
) -> Result<Config, ConfigErrors> {
    let Some((name, _)) = cluster_settings.iter().find(|(_, settings)| has_hook(settings)) else {
        return Ok(config);
    };
    let text = format!(
        "cluster {name} has `clone.prepare` or a hook with `ssh`, which only the dropscale \
         program can run"
    );
    Err(ConfigError::general(text).into())
}

fn has_hook(settings: &ClusterSettings) -> bool {
    // Ignoring the other two does no harm: nothing is recorded, and no snapshot is deleted.
    let ClusterSettings { hooks, records: _, snapshots: _ } = settings;
    *hooks != CloneHooks::default()
}
