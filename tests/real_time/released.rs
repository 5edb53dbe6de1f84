//! The configurations, command lines and journals in `tests/released` still work.

use std::fs;
use std::path::Path;

use clap::Parser;
use clap::error::ErrorKind;
use dropscale::cli::Cli;
use dropscale::config::{current_value, parse_str};
use dropscale::tui::Theme;
use serde_json::Value;

use crate::commands::program;
use crate::launcher;
use crate::simulated_api::Api;

const NAMES: [&str; 5] = [
    "clusters.web.tag = 'web'",
    "clusters.web.base_droplet = 'web-base'",
    "clusters.web.snapshot = 'web-snapshot'",
    "clusters.web.clone_prefix = 'web'",
    "clusters.web.load_balancer = 'web-lb'",
];

#[test]
fn everything_for_a_released_version_still_works() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    let folders = fs::read_dir(root)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.join("commands.txt").exists());
    let mut faults = Vec::new();
    for folder in folders {
        // `{id}` is the ID of a droplet.
        let read = |name: &str| fs::read_to_string(folder.join(name)).unwrap().replace("{id}", "3164002");
        let mut found = check_settings(&read("config.example.toml"), &read("values.txt"));
        found.extend(Theme::load(&folder.join("theme.toml")).err().map(|error| error.to_string()));
        found.extend(read("commands.txt").lines().filter_map(|line| check_command(line, &read("journal.jsonl"))));
        faults.extend(found.into_iter().map(|fault| format!("{}: {fault}", folder.display())));
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

/// Checks all settings of the example together, and each one and each further value alone.
fn check_settings(example: &str, values: &str) -> Vec<String> {
    let mut table = "";
    let mut settings: Vec<String> = values.lines().map(str::to_owned).collect();
    let mut complete = String::new();
    for line in example.lines() {
        let line = line.strip_prefix("# ").filter(|line| line.split(' ').nth(1) == Some("=")).unwrap_or(line);
        // It excludes the load balancer of the example.
        if !line.starts_with("drain = [") {
            complete.extend([line, "\n"]);
        }
        if let Some(name) = line.strip_prefix('[') {
            table = name.trim_end_matches(']');
        } else if let Some((name, value)) = line.split_once(" = ").filter(|_| !line.starts_with('#')) {
            let path = if table.is_empty() { name.to_owned() } else { format!("{table}.{name}") };
            settings.extend((table == "keys").then(|| format!("{path} = 'f1'")));
            settings.push(format!("{path} = {value}"));
        }
    }
    let alone = settings.iter().map(|setting| {
        let name = setting.split('=').next().unwrap_or_default();
        let others = NAMES.into_iter().filter(|other| !other.starts_with(name));
        let text = others.chain([setting.as_str()]).collect::<Vec<_>>().join("\n");
        if name.ends_with("clone.drain ") { text.replace("'web-lb'", "false") } else { text }
    });
    [complete].into_iter().chain(alone).filter_map(|text| check_configuration(&text)).collect()
}

/// Returns the mistakes in a configuration. Names and values of the interface must not even cause a warning.
fn check_configuration(text: &str) -> Option<String> {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("cloud-init.yaml"), "#cloud-config\n").unwrap();
    let last = text.lines().last().unwrap_or_default();
    match parse_str(text, folder.path().join("config.toml").to_str().unwrap()) {
        Err(errors) => Some(format!("{last}: {errors}")),
        Ok(config) if !last.starts_with("clusters.") && !config.warnings.is_empty() => {
            Some(format!("{last}: {:?}", config.warnings))
        }
        Ok(config) => Theme::named(current_value("theme", &config.theme)).err().map(|error| error.to_string()),
    }
}

/// Checks a line such as `dropscale up --dry-run -> success plan/name`. With fields it is run.
fn check_command(line: &str, journal: &str) -> Option<String> {
    let (command, fields) = line.split_once(" -> ").unwrap_or((line, ""));
    let fault = match Cli::try_parse_from(command.split(' ')) {
        Err(error) if !matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion) => error.to_string(),
        Ok(_) if !fields.is_empty() => check_fields(command, fields, journal)?,
        _ => return None,
    };
    Some(format!("{command}: {fault}"))
}

fn check_fields(command: &str, fields: &str, journal: &str) -> Option<String> {
    let home = tempfile::tempdir().unwrap();
    let state = launcher::state_folder(home.path());
    fs::create_dir_all(&state).unwrap();
    fs::write(state.join("journal.jsonl"), journal).unwrap();
    let arguments: Vec<&str> = command.split(' ').skip(1).collect();
    let output = program(home.path(), &Api::new(2, 0.25).url, &arguments).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    // `history` prints one document per line.
    let mut documents = serde_json::Deserializer::from_str(&text).into_iter::<Value>();
    let Some(Ok(document)) = documents.next() else {
        return Some(String::from_utf8_lossy(&output.stderr).into_owned());
    };
    let missing: Vec<&str> =
        fields.split(' ').filter(|field| document.pointer(&format!("/{field}")).is_none()).collect();
    (!missing.is_empty()).then(|| format!("{} missing in {document}", missing.join(", ")))
}
