//! The arguments of `init`.

use std::path::PathBuf;

use clap::Args;

use crate::control::setup::parse_domain;
use crate::io::ssh::is_user_name;

#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags")]
pub struct InitArgs {
    /// Ask nothing, and create what is missing. Without a terminal, `init` alone only writes a
    /// template
    #[arg(short, long)]
    pub(crate) yes: bool,
    /// The droplet that new droplets will be copies of, by name or ID [default: the only suitable
    /// one]
    #[arg(long, value_name = "NAME|ID")]
    pub droplet: Option<String>,
    /// The load balancer, by name or ID. It is created if it does not exist [default: the
    /// droplet's]
    #[arg(long, value_name = "NAME|ID")]
    pub load_balancer: Option<String>,
    /// Set up droplets that fetch their own work, such as the workers of a queue
    #[arg(long, conflicts_with_all = ["load_balancer", "port", "health_path", "from_env", "undo"])]
    pub(crate) no_load_balancer: bool,
    /// The snapshot, by name or ID. It is taken if it does not exist [default: the one that
    /// existing clones run, or else a fresh one]
    #[arg(long, value_name = "NAME|ID")]
    pub snapshot: Option<String>,
    /// The tag of the cluster's droplets [default: chosen by the droplet's name]
    #[arg(long)]
    pub tag: Option<String>,
    /// The prefix of the names of new droplets [default: the tag]
    #[arg(long)]
    pub(crate) prefix: Option<String>,
    /// The maximum number of droplets [default: 5]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub max: Option<u16>,
    /// The port on which the droplet answers HTTP, for a new load balancer [default: 80]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) port: Option<u16>,
    /// The path that answers with a 2xx status on a healthy droplet, for a new load balancer
    /// [default: /]
    #[arg(long, value_name = "PATH")]
    pub(crate) health_path: Option<String>,
    /// Give a new load balancer HTTPS for this domain, with a certificate from Let's Encrypt. Can
    /// be repeated. DNS is never changed
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = parse_domain)]
    #[arg(conflicts_with_all = ["no_load_balancer", "undo", "print"])]
    pub(crate) domain: Vec<String>,
    /// Give a new load balancer HTTPS with this certificate of your account, by name or ID
    #[arg(long, value_name = "NAME|ID", conflicts_with_all = ["no_load_balancer", "undo", "print"])]
    pub(crate) certificate: Option<String>,
    /// Log in to the droplet to see whether it can be cloned. This only reads. `--ssh=false` skips
    /// that survey [default: ask, or true with --yes]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", overrides_with = "ssh")]
    #[arg(conflicts_with_all = ["undo", "print"])]
    pub ssh: Option<bool>,
    /// The user for all logins to droplets. It is saved as `ssh_user` [default: root]
    #[arg(long, value_name = "NAME", value_parser = parse_user_name)]
    #[arg(conflicts_with_all = ["undo", "print"])]
    pub(crate) ssh_user: Option<String>,
    /// Like --ssh, and let the survey become root with `sudo -n`, which asks for no password
    #[arg(long, conflicts_with_all = ["undo", "print"])]
    pub(crate) sudo: bool,
    /// Shut the droplet down while its snapshot is taken, and power it on again
    #[arg(long)]
    pub(crate) power_off: bool,
    /// Take the settings from the .env file of scale.go
    #[arg(long, value_name = "FILE")]
    pub(crate) from_env: Option<PathBuf>,
    /// Print a configuration with all settings, and do nothing else
    #[arg(long)]
    pub(crate) print: bool,
    /// Remove the tags that dropscale keeps for the cluster. Droplets, snapshots and the load
    /// balancer stay
    #[arg(long, conflicts_with_all = [
        "droplet", "load_balancer", "snapshot", "tag", "prefix", "max", "port", "health_path",
        "power_off", "from_env", "print",
    ])]
    pub undo: bool,
    /// With --undo: keep the clones as ordinary droplets
    #[arg(long, requires = "undo")]
    pub(crate) keep_clones: bool,
}

impl InitArgs {
    pub(super) fn asks_for_https(&self) -> bool {
        !self.domain.is_empty() || self.certificate.is_some()
    }

    pub(super) fn asks_for_survey(&self) -> bool {
        self.ssh.unwrap_or(self.sudo)
    }
}

fn parse_user_name(text: &str) -> Result<String, &'static str> {
    if is_user_name(text) {
        return Ok(text.to_owned());
    }
    Err(
        "a user name has only letters, digits, `_`, `-` and `.`, and does not start with the last two",
    )
}
