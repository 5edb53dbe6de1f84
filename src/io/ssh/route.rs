//! Writes down how `ssh` reaches a droplet, as a configuration that stands alone. `ssh -F FILE`
//! reads no other file, and the user's `Host` patterns match addresses instead of names.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;

use super::client::{host_key_options, print_configuration};
use super::{Ssh, SshError};
use crate::model::cluster::Droplet;

/// Settings that are not copied, because they do not affect the route and may contain a secret.
const NOT_OF_ROUTE: [&str; 12] = [
    "host",
    "remotecommand",
    "localcommand",
    "permitlocalcommand",
    "requesttty",
    "sessiontype",
    "localforward",
    "remoteforward",
    "dynamicforward",
    "sendenv",
    "setenv",
    "loglevel",
];

/// `ssh -G` prints these paths without the quotes that they may need.
const PATHS: [&str; 8] = [
    "identityfile",
    "certificatefile",
    "identityagent",
    "forwardagent",
    "controlpath",
    "pkcs11provider",
    "securitykeyprovider",
    "xauthlocation",
];

/// Settings with several paths, which `ssh -G` prints on one line and without quotes.
const PATH_LISTS: [&str; 3] = ["userknownhostsfile", "globalknownhostsfile", "revokedhostkeys"];

/// The beginnings of words that start a path, and so don't continue the previous one.
const PATH_STARTS: [&str; 6] = ["/", "~", "./", "../", "%d", "${"];

/// The most jump hosts that are followed, in case the user's configuration has an endless chain.
const MAX_JUMP_HOSTS: usize = 100;

/// The text of a configuration file.
#[derive(Debug, Default)]
pub struct Routes {
    droplets: String,
    /// The generated name of each jump host, by its name in the user's configuration.
    jump_names: BTreeMap<String, String>,
    jump_hosts: String,
    /// Whether `ssh` could not read the user's configuration.
    pub is_incomplete: bool,
}

impl Routes {
    pub fn add(&mut self, ssh: &Ssh, droplet: &Droplet, alias: &str) -> Result<(), SshError> {
        let address = ssh.address_of(droplet)?.to_string();
        let destination = format!("{}@{address}", ssh.user);
        let configured = print_configuration(&[&destination])?;

        let name = values(&configured, "hostname").next().unwrap_or(&address);
        let mut text = format!("Host {alias}\n    HostName {name}\n    User {}\n", ssh.user);
        for option in host_key_options(droplet, &configured) {
            let _ = writeln!(text, "    {}", option.replacen('=', " ", 1));
        }
        text += &self.copy_settings(&destination, &configured, &["hostname", "user"])?;
        self.droplets += &text;
        Ok(())
    }

    pub fn text(&self) -> String {
        format!("{}{}", self.droplets, self.jump_hosts)
    }

    /// Returns the lines for all that differs from the defaults of `ssh`, except for the settings
    /// that are `written` already.
    fn copy_settings(
        &mut self,
        destination: &str,
        configured: &str,
        written: &[&str],
    ) -> Result<String, SshError> {
        if configured.is_empty() {
            self.is_incomplete = true;
        }
        let defaults = print_configuration(&["-F", "/dev/null", destination])?;

        let mut text = String::new();
        for (key, value) in configured.lines().filter_map(|line| line.split_once(' ')) {
            let is_default = values(configured, key).eq(values(&defaults, key));
            if is_default || NOT_OF_ROUTE.contains(&key) || written.contains(&key) {
                continue;
            }
            let value = self.standalone_value(key, value, &defaults)?;
            let _ = writeln!(text, "    {key} {value}");
        }
        Ok(text)
    }

    /// Rewrites the value of a setting so that it works without the user's configuration.
    fn standalone_value(
        &mut self,
        key: &str,
        value: &str,
        defaults: &str,
    ) -> Result<String, SshError> {
        match key {
            "proxyjump" => {
                let mut names = Vec::new();
                for hop in value.split(',') {
                    names.push(self.jump_host(hop)?);
                }
                Ok(names.join(","))
            }
            "proxycommand" => {
                // `%n` stands for the host as it was typed, which would now be the alias.
                let host = values(defaults, "hostname").next().unwrap_or("%n");
                Ok(value.replace("%n", host))
            }
            _ if PATHS.contains(&key) => Ok(quote_path(value)),
            _ if PATH_LISTS.contains(&key) => {
                let paths: Vec<String> =
                    split_paths(value).iter().map(|it| quote_path(it)).collect();
                Ok(paths.join(" "))
            }
            _ => Ok(value.to_owned()),
        }
    }

    /// Adds a jump host, and returns its name. The name is generated, so that it cannot collide
    /// with a droplet or with one of the user's hosts.
    fn jump_host(&mut self, hop: &str) -> Result<String, SshError> {
        if let Some(name) = self.jump_names.get(hop) {
            return Ok(name.clone());
        }
        if self.jump_names.len() == MAX_JUMP_HOSTS {
            return Err(SshError::Connection(
                "the configuration of ssh has too many jump hosts".to_owned(),
            ));
        }

        let hop_as_word: String =
            hop.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).collect();
        let name = format!("dropscale-jump-{}-{hop_as_word}", self.jump_names.len() + 1);
        self.jump_names.insert(hop.to_owned(), name.clone());

        let text = self.jump_host_settings(hop, &name)?;
        self.jump_hosts += &text;
        Ok(name)
    }

    /// Returns the block of the configuration that leads to a jump host under its new name.
    fn jump_host_settings(&mut self, hop: &str, name: &str) -> Result<String, SshError> {
        let destination = format!("ssh://{}", hop.trim_start_matches("ssh://"));
        let configured = print_configuration(&[&destination])?;
        // A jump host gets no `Host` line, because scripts take each of those for a droplet.
        let mut text = format!("Match originalhost {name}\n");
        let address_keys = ["hostname", "user", "port"];
        for key in address_keys {
            if let Some(value) = values(&configured, key).next() {
                let _ = writeln!(text, "    {key} {value}");
            }
        }
        text += &self.copy_settings(&destination, &configured, &address_keys)?;
        Ok(text)
    }
}

/// Returns the values of a setting in the output of `ssh -G`.
fn values<'a>(configuration: &'a str, key: &'a str) -> impl Iterator<Item = &'a str> {
    configuration.lines().filter_map(move |line| line.strip_prefix(key)?.strip_prefix(' '))
}

fn quote_path(path: &str) -> String {
    if !path.contains([' ', '\t', '\'', '"']) {
        return path.to_owned();
    }
    format!("\"{}\"", path.replace('"', "\\\""))
}

/// Splits a list in which a space can separate two paths, or be a part of one.
fn split_paths(list: &str) -> Vec<String> {
    // Before OpenSSH 10.3, `RevokedHostKeys` takes only one path, so a wrong split would be an error.
    if Path::new(list).exists() {
        return vec![list.to_owned()];
    }

    let mut paths: Vec<String> = Vec::new();
    for word in list.split(' ') {
        match paths.last_mut() {
            Some(path) if continues_path(path, word) => *path = format!("{path} {word}"),
            _ => paths.push(word.to_owned()),
        }
    }
    paths
}

/// Decides by the files that exist. A file of known hosts may not exist yet, so the form counts too.
fn continues_path(path: &str, word: &str) -> bool {
    if Path::new(&format!("{path} {word}")).exists() {
        return true;
    }
    let starts_path = |text: &str| PATH_STARTS.iter().any(|start| text.starts_with(start));
    let is_complete = Path::new(path).metadata().is_ok_and(|found| !found.is_dir());
    starts_path(path) && !starts_path(word) && !is_complete
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_list_of_paths_is_split_where_it_was_joined() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["known", "known hosts"] {
            fs::write(folder.path().join(name), "").unwrap();
        }
        let existing = |name: &str| format!("{}/{name}", folder.path().display());

        for paths in [
            &["/missing/My  Own Files/known hosts"][..],
            &["/missing/a", "/missing/b"],
            &["/missing/a b", "~/c d", "./e"],
            &["first", "second"],
            &["/dev/null", "second"],
            &[&existing("known"), "second"],
            &[&existing("known hosts"), "second"],
        ] {
            assert_eq!(split_paths(&paths.join(" ")), paths);
        }
    }

    #[test]
    fn revoked_host_keys_are_one_path_or_several() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["keys", "keys of last year"] {
            fs::write(folder.path().join(name), "").unwrap();
        }
        let existing = format!("{}/keys of last year", folder.path().display());

        for (printed, written) in [
            ("/missing/a /missing/b c", r#"/missing/a "/missing/b c""#),
            ("/missing/b c", r#""/missing/b c""#),
            (&existing, &format!("\"{existing}\"")),
        ] {
            let value = Routes::default().standalone_value("revokedhostkeys", printed, "");
            assert_eq!(value.unwrap(), written);
        }
    }
}
