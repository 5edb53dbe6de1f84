//! `--ssh-user`, which replaces the setting `ssh_user`.

use super::InitArgs;
use crate::config::Config;
use crate::model::cluster::Advice;
use crate::util::advice::CommandFlags;

/// An SSH user from `--ssh-user` that differs from the configured one.
#[derive(Clone)]
pub struct UserChange {
    pub user: String,
    previous: String,
    /// The clusters that are configured already. The setting applies to them, too.
    clusters: Vec<String>,
}

impl UserChange {
    pub fn find(args: &InitArgs, existing: &Config) -> Option<Self> {
        let user = args.ssh_user.clone()?;
        if user == existing.ssh.user {
            return None;
        }
        let clusters = existing.clusters.iter().map(|cluster| cluster.spec.name.clone()).collect();
        Some(Self { user, previous: existing.ssh.user.clone(), clusters })
    }

    /// Describes the change, worded to follow the verb "set" in a message.
    pub fn describe(&self) -> String {
        format!("`ssh_user` to {:?} instead of {:?}", self.user, self.previous)
    }

    /// Says what else changes when a cluster is added to others.
    pub fn warning(&self) -> Option<String> {
        if self.clusters.is_empty() {
            return None;
        }
        Some(format!(
            "`ssh_user` applies to all clusters, so hooks, logs and commands will also log in to \
             {} as {} instead of {}",
            self.clusters.join(", "),
            self.user,
            self.previous
        ))
    }

    /// Adds `--ssh-user` to suggested commands, since the user is only saved when `init` succeeds.
    pub fn add_flag(&self, message: Advice) -> Advice {
        message.with_flags(&CommandFlags::one("ssh-user", &self.user))
    }
}
