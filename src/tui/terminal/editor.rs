//! The command that opens a file in the person's editor.

use std::ffi::OsStr;
use std::path::Path;
use std::process::Command;

use crate::io::cloud::TOKEN_VARIABLES;
use crate::util::token::hide_tokens;

/// Returns the command for an editor's line, which may have arguments, such as `code --wait`.
pub fn command(editor: &str, file: &Path) -> Command {
    let mut command = Command::new("sh");
    // With `./`, a relative name cannot be taken for an option.
    command.arg("-c").arg(format!("{editor} \"$1\"")).arg("sh").arg(Path::new(".").join(file));
    for (name, value) in std::env::vars_os() {
        if has_token(&name, &value) {
            command.env_remove(name);
        }
    }
    command
}

/// Returns true for a variable that the editor's plugins must not see.
fn has_token(name: &OsStr, value: &OsStr) -> bool {
    let (name, value) = (name.to_string_lossy(), value.to_string_lossy());
    TOKEN_VARIABLES.contains(&&*name)
        || name.to_uppercase().ends_with("TOKEN")
        || hide_tokens(&value) != value
}
