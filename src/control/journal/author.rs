//! The author of a record. Several users and timers, on several machines, can scale one cluster.

use serde::{Deserialize, Serialize};

use crate::control::scaling::host_name;

/// The user, machine and process that wrote a record.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Author {
    /// The user's name, if known.
    pub user: Option<String>,
    pub host: Option<String>,
    pub pid: u32,
    /// A random id of this run, because process ids are reused.
    pub run: String,
}

impl Author {
    pub(crate) fn for_this_process(user: Option<&str>, run: String) -> Self {
        // `user` can be missing, for example in a systemd timer.
        let user = user
            .map_or_else(|| format!("uid{}", rustix::process::getuid().as_raw()), str::to_owned);
        let host = host_name().to_string();
        Self { user: Some(user), host: Some(host), pid: std::process::id(), run }
    }

    /// Returns a text such as `ann@bastion`.
    pub(crate) fn without_process(&self) -> String {
        let user = self.user.as_deref().unwrap_or("?");
        let host = self.host.as_deref().unwrap_or("?");
        format!("{user}@{host}")
    }
}

impl std::fmt::Display for Author {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}[{}]", self.without_process(), self.pid)
    }
}
