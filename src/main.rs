//! The binary: parses the command line and runs the command, or completes it for a shell.

use std::process::ExitCode;

use dropscale::app::commands;

fn main() -> ExitCode {
    commands::complete();
    commands::run_process().into()
}
