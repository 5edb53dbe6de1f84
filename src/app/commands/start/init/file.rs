//! Writes the configuration file. An existing one is never overwritten: it gets another cluster at
//! its end, or another `ssh_user`.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::Path;

use crate::app::program::exit::{Exit, Failure};
use crate::config::{Config, NewCluster, Origin, parse_str, ssh_user_line, with_ssh_user};
use crate::util::input::read_small_file;

/// A configuration file with one more cluster.
pub struct NewFile {
    text: String,
    /// Whether an existing file is replaced, instead of a new one being created.
    replaces: bool,
    /// What a person has to add if the file cannot be written.
    additions: String,
}

impl NewFile {
    /// Adds a cluster to the text of the file, and checks the result. Commands without `--cluster`
    /// still use the cluster that was the only one.
    pub fn new(
        path: &Path,
        cluster: &NewCluster,
        ssh_user: Option<&str>,
        existing: &Config,
    ) -> Result<Self, Failure> {
        let additions = ssh_user.map_or_default(ssh_user_line) + &cluster.table();
        let old = match read_small_file(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(failed(path, &additions, &error)),
            Ok(text) => Some(text),
        };
        let default_cluster = match existing.clusters.as_slice() {
            [only] if !has_default(existing) => Some(only.spec.name.as_str()),
            _ => None,
        };

        let mut text = cluster.add_to(old.as_deref().unwrap_or_default(), default_cluster);
        if let Some(user) = ssh_user {
            text = with_ssh_user(&text, user);
        }
        parse_str(&text, &path.display().to_string())?;
        Ok(Self { text, replaces: old.is_some(), additions })
    }

    pub fn write(&self, path: &Path) -> Result<(), Failure> {
        let written =
            if self.replaces { replace(path, &self.text) } else { write_new(path, &self.text) };
        written.map_err(|error| failed(path, &self.additions, &error))
    }
}

/// Changes only `ssh_user` in an existing file.
pub fn save_ssh_user(path: &Path, user: &str) -> Result<(), Failure> {
    let explain = |error| failed(path, &ssh_user_line(user), &error);
    let text = with_ssh_user(&read_small_file(path).map_err(explain)?, user);
    replace(path, &text).map_err(explain)
}

fn failed(path: &Path, additions: &str, error: &io::Error) -> Failure {
    let text = format!(
        "cannot write {}: {error}. Add this to your configuration:\n\n{additions}",
        path.display()
    );
    Failure::new(Exit::Failed, text)
}

fn has_default(config: &Config) -> bool {
    config
        .settings
        .iter()
        .any(|setting| setting.key == "default_cluster" && setting.origin != Origin::Default)
}

/// Creates a file that only its owner can read.
pub fn write_new(path: &Path, text: &str) -> io::Result<()> {
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder)?;
    }
    create_private(path)?.write_all(text.as_bytes())
}

fn create_private(path: &Path) -> io::Result<File> {
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)
}

/// Replaces a file in one step, so that it is complete at any time. A link stays a link. If the new
/// file cannot have the same owner, the old one stays: the service may run as another user, who
/// could not read the new one.
fn replace(path: &Path, text: &str) -> io::Result<()> {
    let path = fs::canonicalize(path)?;
    let old = fs::metadata(&path)?;
    let temporary = path.with_extension("toml.new");
    // An interrupted run may have left the temporary file.
    let _ = fs::remove_file(&temporary);

    let replaced = create_private(&temporary).and_then(|mut file| {
        file.write_all(text.as_bytes())?;
        fchown(&file, Some(old.uid()), Some(old.gid()))?;
        file.set_permissions(old.permissions())?;
        fs::rename(&temporary, &path)
    });
    if replaced.is_err() {
        let _ = fs::remove_file(&temporary);
    }
    replaced
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, chown};

    use super::*;

    #[test]
    fn a_replaced_file_keeps_owner_group_and_mode() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config.toml");
        fs::write(&path, "old").unwrap();
        fs::write(folder.path().join("config.toml.new"), "left by an interrupted run").unwrap();
        // Only root can do this. Other users test the mode.
        let _ = chown(&path, Some(1), Some(2));
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
        let access =
            || fs::metadata(&path).map(|file| (file.uid(), file.gid(), file.mode())).unwrap();
        let before = access();
        replace(&path, "new").unwrap();
        assert_eq!((access(), fs::read_to_string(&path).unwrap().as_str()), (before, "new"));
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }
}
