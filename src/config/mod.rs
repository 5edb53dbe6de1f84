//! The configuration: a TOML file, environment variables and flags.
//!
//! `cluster`, `policy`, `hooks` and `global` declare the settings. Each declaration is used to read
//! the value, to show it in `info`, and to write the example file and docs/configuration.md.
//! `input` finds the values, `field` holds the types of settings, `when` parses times,
//! `structure` reports unknown names, and `load` puts everything together. `token`, `doctl` and
//! `env_file` find the API token, and `permissions` checks who else can change or read a file.
//! `reload` says which changes reach running work.

mod alert_event;
mod cluster;
pub(crate) mod column;
mod doctl;
mod duration;
mod env_file;
mod environment;
mod example;
mod field;
mod file;
mod flags;
mod global;
mod hooks;
mod input;
pub mod keymap;
mod load;
mod logs;
mod metrics;
mod new_cluster;
mod notify;
mod permissions;
mod policy;
mod problem;
mod program;
mod release;
mod reload;
mod schedule;
mod service_files;
mod structure;
mod token;
mod variables;
mod when;

pub(crate) use alert_event::AlertEvent;
pub use cluster::ClusterConfig;
pub use doctl::Absence as DoctlAbsence;
pub(crate) use doctl::doctl_expiry;
pub(crate) use duration::parse_duration;
pub use environment::Environment;
pub use example::example_file;
pub use field::{Fallback, FieldInfo};
pub(crate) use file::read_text;
pub use flags::Flags;
pub(crate) use global::api_url_warning;
pub use input::Setting;
pub(crate) use load::load_without_cluster;
pub use load::{Config, fields, load, load_existing, parse_str};
pub(crate) use new_cluster::{NewCluster, ssh_user_line, with_ssh_user};
pub(crate) use notify::SecretUrl;
pub use notify::{Notify, Receiver};
pub(crate) use permissions::warn_if_readable;
pub use problem::Origin;
pub(crate) use problem::{ConfigError, ConfigErrors};
pub use reload::ReloadedSettings;
pub(crate) use reload::describe_waiting_settings;
pub use token::token;
pub(crate) use token::{Token, TokenError, team_warning};
pub(crate) use variables::VariableSettings;
pub(crate) use when::{TimeUse, When};
