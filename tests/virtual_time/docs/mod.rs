//! Keeps the documentation up to date. `DROPSCALE_WRITE_DOCS=1 cargo test docs::` writes the
//! generated parts and the screenshots.

mod claims;
mod demo;
mod prometheus;
mod screenshots;
pub mod story;
mod svg;

use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};

use dropscale::app::commands::command_line;
use dropscale::cluster::{Metric, tags_markdown};
use dropscale::config::keymap::Keymap;
use dropscale::config::{Fallback, FieldInfo, example_file, fields, parse_str};
use dropscale::policy::{ForecastMode, Policy, Thresholds};

use crate::support::common::files_in;

fn project(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

/// Returns the path and the text of each page.
pub fn manual() -> Vec<(PathBuf, String)> {
    let docs = files_in(&project("docs"), "md").into_iter();
    let paths = docs.chain(["README.md", "CHANGELOG.md"].map(project));
    paths.map(|path| (path.clone(), fs::read_to_string(path).unwrap())).collect()
}

fn assert_up_to_date(path: &str, expected: &str) {
    if std::env::var_os("DROPSCALE_WRITE_DOCS").is_some() {
        fs::write(project(path), expected).unwrap();
    }
    let found = fs::read_to_string(project(path)).unwrap_or_default();
    assert!(
        found == expected,
        "{path} is out of date. Run DROPSCALE_WRITE_DOCS=1 cargo test docs::"
    );
}

/// Checks the text between `<!-- generated: NAME -->` and `<!-- end -->`.
fn assert_generated(path: &str, parts: &[(&str, &str)]) {
    let mut page = fs::read_to_string(project(path)).unwrap();
    for (name, text) in parts {
        let marker = format!("<!-- generated: {name} -->\n");
        let (before, rest) =
            page.split_once(&marker).unwrap_or_else(|| panic!("{path} has no {marker}"));
        let (_, after) = rest.split_once("<!-- end -->").unwrap();
        page = format!("{before}{marker}\n{}\n\n<!-- end -->{after}", text.trim());
    }
    assert_up_to_date(path, &page);
}

#[test]
fn the_example_configuration_is_the_one_that_init_writes() {
    assert_up_to_date("config.example.toml", &example_file());
}

#[test]
fn the_configuration_page_contains_every_setting() {
    let mut text = String::new();
    let mut section = None;
    // The interface page lists the keys.
    for field in fields().into_iter().filter(|field| field.section.name != "keys") {
        if section != Some(field.section) {
            section = Some(field.section);
            let title = match field.section.path().as_str() {
                "" => "Global settings".to_owned(),
                path => format!("`[{path}]`"),
            };
            let heads = "setting | value | default | meaning\n---|---|---|---";
            let _ = write!(text, "\n### {title}\n\n{}\n\n{heads}\n", field.section.doc);
        }
        text.push_str(&row(&field));
    }
    assert_generated("docs/configuration.md", &[("settings", &text)]);
}

fn row(field: &FieldInfo) -> String {
    let FieldInfo { name, expects, fallback, variable, doc, .. } = field;
    let default = match fallback {
        Fallback::Required => "required".to_owned(),
        Fallback::Default(value) if value.as_array().is_some_and(Vec::is_empty) => {
            "none".to_owned()
        }
        Fallback::Default(value) => format!("`{value}`"),
        Fallback::Unset(meaning) => (*meaning).to_owned(),
    };
    let variable = variable.as_ref().map_or_else(String::new, |name| format!(" (`${name}`)"));
    // The table of thresholds for scaling up has explained the metrics.
    let doc = doc
        .split_once(':')
        .filter(|_| field.section.name == "scale_down")
        .map_or(doc.clone(), |(rule, _)| format!("{rule}."));
    format!("`{name}`{variable} | {expects} | {default} | {doc}\n")
}

#[test]
fn the_interface_page_contains_every_key() {
    assert_generated("docs/interface.md", &[("keys", &Keymap::default().markdown())]);
}

#[test]
fn the_tags_page_contains_every_tag() {
    assert_generated("docs/tags.md", &[("tags", &tags_markdown())]);
}

#[test]
fn the_commands_page_contains_the_help() {
    let help = command_line().term_width(100).render_long_help().to_string();
    // The page leaves the options to `--help`, and the examples to the guide.
    let (commands, rest) = help.split_once("Options:").unwrap();
    let help = format!("{commands}{}", &rest[rest.find("Exit codes:").unwrap()..]);
    assert_generated("docs/commands.md", &[("help", &format!("```text\n{help}```"))]);
}

#[test]
fn the_example_configuration_has_the_default_values_a_target_and_the_forecast() {
    let example = parse_str(&example_file(), "config.toml").unwrap();
    let minimal = "[clusters.web]\ntag='web'\nbase_droplet='web-base'\nsnapshot='web-snapshot'\n\
                   clone_prefix='web'\nload_balancer='web-lb'\n";
    let minimal = parse_str(minimal, "config.toml").unwrap();
    assert_eq!(example.cluster().spec, minimal.cluster().spec);
    let policy = Policy {
        targets: [(Metric::Cpu, 60.0)].into(),
        forecast: ForecastMode::Full,
        scale_up: Thresholds::new(),
        scale_down: Thresholds::new(),
        ..(*minimal.cluster().policy).clone()
    };
    assert_eq!(*example.cluster().policy, policy);
    assert!(example.warnings.is_empty(), "{:?}", example.warnings);
}

#[test]
fn every_line_that_is_commented_out_in_the_example_is_valid() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("cloud-init.yaml"), "#cloud-config\n").unwrap();
    // The example has a load balancer, so it cannot have `drain`.
    let is_setting = |line: &str| {
        line.strip_prefix("# ").is_some_and(|rest| rest.split(' ').nth(1) == Some("="))
            && !line.starts_with("# drain = [")
    };
    let uncomment =
        |line: &str| if is_setting(line) { line[2..].to_owned() } else { line.to_owned() };
    let text = example_file();
    let lines: Vec<String> = text.lines().map(uncomment).collect();
    assert!(lines.iter().filter(|line| line.contains(" = ")).count() > 100);
    let name = folder.path().join("config.toml");
    let config = parse_str(&lines.join("\n"), name.to_str().unwrap())
        .unwrap_or_else(|errors| panic!("{errors:?}"));
    assert!(config.warnings.is_empty(), "{:?}", config.warnings);
    assert_eq!(config.cluster().policy.targets.len(), 6);
}

#[test]
fn the_changelog_starts_with_this_version() {
    let changelog = fs::read_to_string(project("CHANGELOG.md")).unwrap();
    assert_eq!(
        changelog.lines().find_map(|line| line.strip_prefix("## ")),
        Some(env!("CARGO_PKG_VERSION"))
    );
}
