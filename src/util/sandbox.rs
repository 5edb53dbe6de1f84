//! Names the remedy when the restrictions of the systemd unit may have caused an error.

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

const FILES: &str = "The service runs as the user dropscale, and cannot see home folders. Make \
                     the file readable for the group dropscale, or pass it with LoadCredential";
const COMPILER: &str = "If it compiles code while it runs, as Node.js does, set \
                        MemoryDenyWriteExecute=no with `systemctl edit dropscale`";

/// Returns true in the service. systemd sets this variable for units with credentials, like ours.
fn is_service() -> bool {
    std::env::var_os("CREDENTIALS_DIRECTORY").is_some()
}

fn advise(text: String, remedy: &str) -> String {
    if is_service() { format!("{text}. {remedy}") } else { text }
}

/// Describes why a file cannot be read or run.
pub fn explain_io(error: &io::Error) -> String {
    let text = error.to_string();
    if error.kind() == io::ErrorKind::PermissionDenied { advise(text, FILES) } else { text }
}

/// Adds a remedy to a command's failure if the unit's restrictions may have caused it. A shell
/// reports the signal that killed its child as exit code 128 plus the signal's number.
pub fn explain_exit(text: String, status: ExitStatus, stderr: &str) -> String {
    const SIGTRAP: i32 = 5;
    let is_trapped = status.signal() == Some(SIGTRAP) || status.code() == Some(128 + SIGTRAP);
    if is_trapped {
        advise(text, COMPILER)
    } else if stderr.contains("Permission denied") {
        advise(text, FILES)
    } else {
        text
    }
}
