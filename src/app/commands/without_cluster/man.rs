//! `man`: prints one manual page with everything that a user needs without the other documentation.

use clap_mangen::Man;
use clap_mangen::roff::{Roff, bold, roman};

use crate::app::commands::command_line::help::command_names;
use crate::app::commands::{EXAMPLES, EXIT_CODES, command_line};
use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::config::fields;

const ABOUT: &str = "dropscale adds droplets behind a load balancer when they are busy, and \
                     removes them when they are idle. Without a command, it opens the terminal \
                     interface.";

const VARIABLES: [(&str, &str); 4] = [
    (
        "DIGITALOCEAN_ACCESS_TOKEN, DIGITALOCEAN_TOKEN, API_TOKEN",
        "The API token. The options above take precedence.",
    ),
    ("DIGITALOCEAN_CONTEXT", "The doctl context whose token is used if there is no other."),
    ("XDG_CONFIG_HOME, XDG_STATE_HOME", "The folders of the configuration and the history file."),
    ("NO_COLOR", "Turns colours off."),
];

/// The folders of configurations and of state on this system.
const FOLDERS: [&str; 2] = if cfg!(target_os = "macos") {
    ["~/Library/Application Support"; 2]
} else {
    ["~/.config", "~/.local/state"]
};

const FILES: [(&str, &str, &str); 3] = [
    (
        FOLDERS[0],
        "dropscale/config.toml",
        "The configuration. `dropscale init --print` explains all settings.",
    ),
    (FOLDERS[1], "dropscale/journal.jsonl", "The operations that `dropscale history` shows."),
    (FOLDERS[0], "doctl/config.yaml", "The API tokens of doctl."),
];

pub fn run(console: Console) -> Result<Exit, Failure> {
    let man = Man::new(command_line::command());
    let mut page = Vec::new();
    man.render_title(&mut page)?;
    man.render_name_section(&mut page)?;
    introduction().to_writer(&mut page)?;
    man.render_options_section(&mut page)?;

    let mut roff = Roff::new();
    add_commands(&mut roff);
    add_reference(&mut roff);
    roff.to_writer(&mut page)?;

    console.print(&String::from_utf8_lossy(&page))?;
    Ok(Exit::Done)
}

fn introduction() -> Roff {
    let mut roff = Roff::new();
    roff.control("SH", ["SYNOPSIS"]);
    roff.text([bold("dropscale"), roman(" [OPTIONS] [COMMAND]")]);
    roff.control("SH", ["DESCRIPTION"]);
    roff.text([roman(ABOUT)]);
    roff
}

fn add_commands(roff: &mut Roff) {
    roff.control("SH", ["COMMANDS"]);
    let program = command_line::command();
    for command in command_names().filter_map(|name| program.find_subcommand(name)) {
        let name = format!("dropscale {}", command.get_name());
        let help =
            command.clone().bin_name(&name).disable_help_flag(true).term_width(72).render_help();
        roff.control("SS", [name.as_str()]);
        verbatim(roff, &help.to_string());
    }
}

/// Adds the sections that follow the commands.
fn add_reference(roff: &mut Roff) {
    roff.control("SH", ["EXAMPLES"]);
    verbatim(roff, EXAMPLES);

    roff.control("SH", ["EXIT STATUS"]);
    verbatim(roff, EXIT_CODES);

    roff.control("SH", ["ENVIRONMENT"]);
    for (name, meaning) in VARIABLES {
        definition(roff, name, meaning);
    }
    for field in fields() {
        if let Some(name) = &field.variable {
            definition(roff, name, &field.doc);
        }
    }

    roff.control("SH", ["FILES"]);
    for (folder, path, meaning) in FILES {
        definition(roff, &format!("{folder}/{path}"), meaning);
    }
}

/// Adds text with its line breaks.
fn verbatim(roff: &mut Roff, text: &str) {
    roff.control("nf", []);
    for line in text.trim_matches('\n').lines() {
        roff.text([roman(line)]);
    }
    roff.control("fi", []);
}

fn definition(roff: &mut Roff, term: &str, meaning: &str) {
    roff.control("TP", []);
    roff.text([bold(term)]);
    roff.text([roman(meaning)]);
}
