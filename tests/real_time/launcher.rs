//! The one place that starts the binary. It inherits no setting, and its `ssh` connects to nothing.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Once;

use tokio::signal::unix::{SignalKind, signal};

/// Returns the program with this home folder.
pub fn dropscale(home: &Path) -> Command {
    launch(env!("CARGO_BIN_EXE_dropscale").as_ref(), home)
}

/// Like [`dropscale`], for the last release.
pub fn last_release(home: &Path) -> Command {
    let path = std::env::var_os("DROPSCALE_TEST_EARLIER");
    launch(
        &path.expect(
            "DROPSCALE_TEST_EARLIER must name a binary of the last release. `.ci/nightly long` \
             builds it",
        ),
        home,
    )
}

/// Under `nohup`, children would inherit that SIGHUP is ignored, and tests would wait for them to
/// stop. A handler that does nothing protects the tests just as well, and is not inherited.
fn let_children_receive_hangups() {
    let shell = Command::new("/bin/sh").args(["-c", "kill -HUP $$"]).status().unwrap();
    let is_ignored = shell.success();
    if !is_ignored {
        return;
    }

    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap();
    let context = runtime.enter();
    // The handler stays for the life of the process.
    drop(signal(SignalKind::hangup()).unwrap());
    drop(context);
    runtime.shutdown_background();
}

fn launch(binary: &OsStr, home: &Path) -> Command {
    static HANGUPS: Once = Once::new();
    HANGUPS.call_once(let_children_receive_hangups);

    let path = format!(
        "{}/tests/scripts/offline:{}",
        env!("CARGO_MANIFEST_DIR"),
        std::env::var("PATH").unwrap()
    );
    let mut command = Command::new(binary);
    command.env_clear().env("HOME", home).env("PATH", path);
    command
}

/// Returns the same command, which a shell starts after it has run `line`.
pub fn after_shell(line: &str, command: &Command) -> Command {
    let mut shell = Command::new("/bin/sh");
    shell.env_clear().envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    shell
        .args(["-c", &format!("{line}; exec \"$@\""), "sh"])
        .arg(command.get_program())
        .args(command.get_args());
    shell
}

/// Returns the folder in which this system keeps the configurations of programs.
pub fn config_folder(home: &Path) -> PathBuf {
    home.join(if cfg!(target_os = "macos") { "Library/Application Support" } else { ".config" })
}

/// Returns the folder of the journal and the recording.
pub fn state_folder(home: &Path) -> PathBuf {
    home.join(if cfg!(target_os = "macos") {
        "Library/Application Support"
    } else {
        ".local/state"
    })
    .join("dropscale")
}
