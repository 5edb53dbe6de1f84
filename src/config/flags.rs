//! The command line flags that affect the configuration.

use std::path::PathBuf;

use clap::Args;

/// Flags that override the environment and the file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
#[command(next_help_heading = "Global options")]
pub struct Flags {
    /// Configuration file [default: dropscale/config.toml in the configuration folder]
    #[arg(long, global = true, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Cluster to use. Without a configuration: a load balancer, pool or tag
    #[arg(long, global = true, value_name = "NAME")]
    pub cluster: Option<String>,
    /// Whether the command can show all clusters, so that none has to be selected.
    #[arg(skip)]
    pub any_cluster: bool,
    /// Read the API token from this file
    #[arg(
        long,
        global = true,
        value_name = "FILE",
        conflicts_with = "context",
        hide_short_help = true
    )]
    pub token_file: Option<PathBuf>,
    /// Use the API token of this doctl context
    #[arg(long, global = true, value_name = "NAME", hide_short_help = true)]
    pub context: Option<String>,
    /// Address of the API: https, or http on this machine
    #[arg(long, global = true, value_name = "URL", hide_short_help = true)]
    pub api_url: Option<String>,
    /// Never change anything in the cloud
    #[arg(long, global = true)]
    pub read_only: bool,
    /// Theme of the terminal interface: a name or a file
    #[arg(long, global = true, value_name = "THEME", hide_short_help = true)]
    pub theme: Option<String>,
    /// Use the mouse in the terminal interface. Hold Shift to select text
    #[arg(long, global = true, hide_short_help = true)]
    pub mouse: bool,
}
