//! The folder for control sockets. It must be private, because a socket gives access to its droplet
//! without a key.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};

use rustix::process::geteuid;

/// The longest path of a usable runtime folder. A socket's path has at most 103 bytes, including
/// the droplet's ID, the user, and 17 bytes that `ssh` adds.
const MAX_PARENT_BYTES: usize = 24;

/// Creates the folder in the user's runtime folder, or in `/tmp`. Returns `None` if others could
/// use it.
pub fn private_folder(runtime_folder: Option<&str>) -> Option<String> {
    if let Some(parent) = runtime_folder
        && is_usable(parent)
        && let Some(folder) = create_in(parent)
    {
        return Some(folder);
    }
    create_in("/tmp")
}

/// Returns true for a short path without characters that mean something in an option of `ssh`.
fn is_usable(path: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/._-".contains(c);
    path.starts_with('/') && path.len() <= MAX_PARENT_BYTES && path.chars().all(is_plain)
}

fn create_in(parent: &str) -> Option<String> {
    let user = geteuid().as_raw();
    let path = format!("{parent}/dropscale-{user}");
    // The folder usually exists already, and is checked either way.
    let _ = DirBuilder::new().mode(0o700).create(&path);
    let found = fs::symlink_metadata(&path).ok()?;
    let is_private = found.is_dir() && found.uid() == user && found.mode() & 0o777 == 0o700;
    is_private.then_some(path)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    #[test]
    fn a_folder_that_others_can_use_or_redirect_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let parent = folder.path().to_str().unwrap();
        let path = create_in(parent).unwrap();
        assert_eq!(create_in(parent).as_ref(), Some(&path));
        fs::set_permissions(&path, fs::Permissions::from_mode(0o750)).unwrap();
        assert_eq!(create_in(parent), None);
        fs::remove_dir(&path).unwrap();
        fs::set_permissions(parent, fs::Permissions::from_mode(0o700)).unwrap();
        symlink(parent, &path).unwrap();
        assert_eq!(create_in(parent), None);
    }

    #[test]
    fn only_short_and_plain_paths_are_used() {
        let paths =
            ["/run/user/1000", "run", "/my files", "/run/%h", "/home/someone/with/a/long/path"];
        assert_eq!(paths.map(is_usable), [true, false, false, false, false]);
    }
}
