//! Checks whether other users can read or change a file. They could read a secret in it, or edit
//! the configuration to have the token sent to them.

use std::fs::{File, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::unistd::{Gid, Group, Uid, User};
use rustix::process::geteuid;

const GROUP: u32 = 0o070;
const WORLD: u32 = 0o007;
const GROUP_READ: u32 = 0o040;
const GROUP_WRITE: u32 = 0o020;
const WORLD_READ: u32 = 0o004;
const WORLD_WRITE: u32 = 0o002;

/// Returns an error if other users can change an open file. Its owner may be anybody, because
/// services and containers often read files of another user.
pub fn refuse_if_writable(path: &Path, file: &File) -> Result<(), String> {
    let metadata = file.metadata().map_err(|error| error.to_string())?;
    if is_granted_to_others(&metadata, GROUP_WRITE | WORLD_WRITE) {
        let command = format!("chmod go-w {}", shell_words::quote(&path.to_string_lossy()));
        return Err(format!(
            "other users can change it (mode {:03o}). Run `{command}`",
            metadata.mode() & 0o777
        ));
    }
    Ok(())
}

/// Returns a warning if other users can read a file with a secret.
pub fn warn_if_readable(path: &Path) -> Option<String> {
    let metadata = path.metadata().ok()?;
    let is_own = metadata.uid() == geteuid().as_raw();
    // The user of a service reads files of root through their group.
    let forbidden = if is_own { GROUP_READ | WORLD_READ } else { WORLD_READ };
    if !is_granted_to_others(&metadata, forbidden) {
        return None;
    }

    let advice = if is_own {
        format!(". Run `chmod 600 {}`", shell_words::quote(&path.to_string_lossy()))
    } else {
        String::new()
    };
    let mode = metadata.mode() & 0o777;
    Some(format!("other users can read the secret in {} (mode {mode:03o}){advice}", path.display()))
}

/// Returns true if anybody but the owner has one of these permissions.
fn is_granted_to_others(file: &Metadata, permissions: u32) -> bool {
    if !file.is_file() {
        return false;
    }
    let granted = file.mode() & permissions;
    if granted & WORLD != 0 {
        return true;
    }
    granted & GROUP != 0 && !is_private_group(file.gid(), file.uid())
}

/// Returns true if no other user is a member of a group. Many systems create such a group for each
/// user, and let it write to new files.
fn is_private_group(group: u32, user: u32) -> bool {
    // In containers, the groups of volumes often have no name.
    let Ok(Some(known)) = Group::from_gid(Gid::from_raw(group)) else { return true };
    let owner = match User::from_uid(Uid::from_raw(user)) {
        Ok(Some(owner)) => owner.name,
        _ => String::new(),
    };
    let is_owners_group = group == user || known.name == owner;
    is_owners_group && known.mem.iter().all(|member| *member == owner)
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::{PermissionsExt, fchown};

    use super::*;

    /// A group that every system has, and that is not the private group of a user who runs tests.
    const DAEMON: u32 = 1;

    /// Returns whether a file is refused, and whether it causes a warning. `None` if only root can
    /// create such a file.
    fn check(mode: u32, owner_and_group: Option<(u32, u32)>) -> Option<(bool, bool)> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("token");
        let file = File::create(&path).unwrap();
        if let Some((owner, group)) = owner_and_group {
            fchown(&file, Some(owner), Some(group)).ok()?;
        }
        fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
        Some((refuse_if_writable(&path, &file).is_err(), warn_if_readable(&path).is_some()))
    }

    #[test]
    fn files_that_others_can_change_are_refused_and_readable_ones_cause_a_warning() {
        for (mode, is_refused, is_warning) in [
            (0o600, false, false),
            (0o400, false, false),
            (0o444, false, true),
            (0o644, false, true),
            (0o602, true, false),
        ] {
            assert_eq!(check(mode, None), Some((is_refused, is_warning)), "{mode:o}");
        }
    }

    #[test]
    fn a_group_of_several_users_counts_as_others() {
        let me = geteuid().as_raw();
        for (mode, owner, group, expected) in [
            (0o660, me, DAEMON, (true, true)),
            (0o640, me, DAEMON, (false, true)),
            (0o660, DAEMON, DAEMON, (false, false)),
            // A group without a name has no members on this system.
            (0o660, 12345, 12346, (false, false)),
        ] {
            let result = check(mode, Some((owner, group)));
            assert!(
                result.is_none_or(|result| result == expected),
                "{mode:o} {owner} {group}: {result:?}"
            );
        }
    }
}
