//! Records which configuration file the service uses, for `info --check`. `systemctl reload` first
//! runs that command with the default file, but an override of the unit may name another one, and
//! the service hides its command line from other processes.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::config::{Config, Environment};
use crate::util::hang::{FILE_LIMIT, block_unless_hanging};

/// Returns the file that holds the ID of the service's process, a space, and the path.
fn file(environment: &Environment) -> Option<PathBuf> {
    let state_folder = environment.variable("STATE_DIRECTORY")?.split(':').next()?;
    Some(Path::new(state_folder).join("config-in-use"))
}

/// Records the path of the configuration, if systemd runs this process. If that fails, a reload
/// checks the file that the unit names.
pub fn publish(config: &Config, environment: &Environment) {
    let Some(file) = file(environment) else { return };
    let Some(config_file) = &config.file else { return };
    let Ok(config_path) = std::path::absolute(config_file) else { return };

    let mut content = format!("{} ", std::process::id()).into_bytes();
    content.extend(config_path.as_os_str().as_bytes());
    let name = file.display().to_string();
    let _ = block_unless_hanging(name, FILE_LIMIT, move || fs::write(file, content));
}

/// Returns the file of the service, if systemd runs this process for its reload.
pub fn find_config_in_use(environment: &Environment) -> Option<PathBuf> {
    let start = format!("{} ", environment.variable("MAINPID")?);
    let content = fs::read(file(environment)?).ok()?;
    Some(OsStr::from_bytes(content.strip_prefix(start.as_bytes())?).into())
}
