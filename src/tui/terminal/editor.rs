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
    command.arg("-c").arg(script(editor)).arg("sh").arg(Path::new(".").join(file));
    for (name, value) in std::env::vars_os() {
        if has_token(&name, &value) {
            command.env_remove(name);
        }
    }
    command
}

/// Returns the script that runs an editor's line on the file `$1`.
fn script(editor: &str) -> String {
    if is_one_program(editor) {
        // Behind a shell, an editor that only suspends its own process would stop unnoticed.
        format!("exec {editor} \"$1\"")
    } else {
        // An editor may survive these signals, and the shell has to wait for it.
        format!("trap : INT QUIT TERM; {editor} \"$1\"")
    }
}

/// Returns true if a line is only a program with its arguments, which can replace the shell.
fn is_one_program(line: &str) -> bool {
    let first_word = line.split_whitespace().next().unwrap_or_default();
    !line.contains([';', '&', '|', '(', '\n'])
        && !first_word.contains('=')
        && !["command", "eval", "exec", "."].contains(&first_word)
}

/// Returns true for a variable that the editor's plugins must not see.
fn has_token(name: &OsStr, value: &OsStr) -> bool {
    let (name, value) = (name.to_string_lossy(), value.to_string_lossy());
    TOKEN_VARIABLES.contains(&&*name)
        || name.to_uppercase().ends_with("TOKEN")
        || hide_tokens(&value) != value
}
