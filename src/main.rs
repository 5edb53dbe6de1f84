//! The binary: parses the command line and runs the command, or completes it for a shell.

use std::process::ExitCode;

use clap::Parser;
use dropscale::commands::{self, Cli};

fn main() -> ExitCode {
    commands::complete();
    commands::run(&Cli::parse()).into()
}
