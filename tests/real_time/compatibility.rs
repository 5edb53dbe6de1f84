//! The configurations, command lines and journals in `tests/fixtures/versions` still work.

use std::fs;
use std::path::Path;

use clap::error::ErrorKind;
use dropscale::app::commands::command_line;
use dropscale::cluster::ToAdvice;
use dropscale::config::parse_str;
use dropscale::simulator::Flaw;
use dropscale::tui::Theme;
use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;

use crate::commands::program;
use crate::deploy::site::Site;
use crate::launcher;
use crate::simulated_api::{Api, scenario};
use crate::support::common::files_in;
use crate::support::sample::sample;

const NAMES: [&str; 5] = [
    "clusters.web.tag = 'web'",
    "clusters.web.base_droplet = 'web-base'",
    "clusters.web.snapshot = 'web-snapshot'",
    "clusters.web.clone_prefix = 'web'",
    "clusters.web.load_balancer = 'web-lb'",
];

#[test]
fn everything_for_the_last_release_still_works() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/versions/67e2b675");
    let read = |name: &str| fs::read_to_string(folder.join(name)).unwrap();
    Theme::load(&folder.join("theme.toml")).unwrap();

    let mut faults = check_settings(&read("config.example.toml"), &read("values.txt"));
    for line in read("commands.txt").lines() {
        let (command, fields) = line.split_once(" -> ").unwrap_or((line, ""));
        faults.extend(check_syntax(command));
        if !fields.is_empty()
            && let Some(fault) = check_fields(command, fields, &read("journal.jsonl"))
        {
            faults.push(format!("{command}: {fault}"));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

/// Checks all settings of the example together, and each one and each further value alone.
fn check_settings(example: &str, values: &str) -> Vec<String> {
    let mut table = "";
    let mut settings: Vec<String> = values.lines().map(str::to_owned).collect();
    let mut complete = String::new();
    for line in example.lines() {
        let line = line
            .strip_prefix("# ")
            .filter(|line| line.split(' ').nth(1) == Some("="))
            .unwrap_or(line);
        // It excludes the load balancer of the example.
        if !line.starts_with("drain = [") {
            complete.extend([line, "\n"]);
        }
        if let Some(name) = line.strip_prefix('[') {
            table = name.trim_end_matches(']');
        } else if let Some((name, value)) =
            line.split_once(" = ").filter(|_| !line.starts_with('#'))
        {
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
    [complete]
        .into_iter()
        .chain(sample(23, alone))
        .filter_map(|text| check_configuration(&text))
        .collect()
}

/// Returns the mistakes in a configuration. Names and values of the interface must not even cause a
/// warning.
fn check_configuration(text: &str) -> Option<String> {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("cloud-init.yaml"), "#cloud-config\n").unwrap();
    let last = text.lines().last().unwrap_or_default();
    let path = folder.path().join("config.toml");
    match parse_str(text, path.to_str().unwrap()) {
        Err(errors) => Some(format!("{last}: {}", errors.to_advice().plain())),
        Ok(config) if !last.starts_with("clusters.") && !config.warnings.is_empty() => {
            Some(format!("{last}: {:?}", config.warnings))
        }
        Ok(config) => Theme::named(&config.theme).err().map(|error| error.to_string()),
    }
}

fn check_syntax(command: &str) -> Option<String> {
    let error = command_line().try_get_matches_from(command.split(' ')).err()?;
    (!matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion))
        .then(|| format!("{command}: {error}"))
}

/// Runs the command of a line such as `dropscale up --dry-run -> success plan/name`, and looks for
/// those fields.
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
    let missing: Vec<&str> = fields
        .split(' ')
        .filter(|field| document.pointer(&format!("/{field}")).is_none())
        .collect();
    (!missing.is_empty()).then(|| format!("{} missing in {document}", missing.join(", ")))
}

#[test]
fn the_journal_of_3a12ce0_is_read_whole() {
    assert_read_whole(include_str!("../fixtures/versions/3a12ce0/state/journal.jsonl"));
}

#[test]
fn the_journal_of_ad08f45_is_read_whole() {
    assert_read_whole(include_str!("../fixtures/versions/ad08f45/state/journal.jsonl"));
}

#[test]
fn the_journal_of_54dd567_is_read_whole() {
    assert_read_whole(include_str!("../fixtures/versions/54dd567/state/journal.jsonl"));
}

#[test]
fn the_journal_of_e5b86e7_is_read_whole() {
    assert_read_whole(include_str!("../fixtures/versions/e5b86e7/state/journal.jsonl"));
}

#[test]
fn the_journal_of_47db354_is_read_whole() {
    assert_read_whole(include_str!("../fixtures/versions/47db354/state/journal.jsonl"));
}

#[test]
fn the_journal_of_694cd97_is_read_whole() {
    assert_read_whole(include_str!("../fixtures/versions/694cd97/state/journal.jsonl"));
}

#[test]
fn the_journal_of_fc60779_is_read_whole() {
    assert_read_whole(include_str!("../fixtures/versions/fc60779/state/journal.jsonl"));
}

#[test]
fn the_journal_of_ccb40b5_is_read_whole() {
    assert_read_whole(include_str!("../fixtures/versions/ccb40b5/state/journal.jsonl"));
}

#[test]
fn the_journal_of_0150406_is_read_whole() {
    assert_read_whole(include_str!("../fixtures/versions/0150406/state/journal.jsonl"));
}

#[test]
fn the_journal_of_090c306_is_read_whole() {
    assert_read_whole(include_str!("../fixtures/versions/090c306/state/journal.jsonl"));
}

#[test]
fn the_journal_of_bcbea3b2_is_read_whole() {
    assert_read_whole(include_str!("../fixtures/versions/bcbea3b2/state/journal.jsonl"));
}

#[test]
fn the_journal_of_b24f8850_is_read_whole() {
    assert_read_whole(include_str!("../fixtures/versions/b24f8850/state/journal.jsonl"));
}

#[test]
fn the_journal_of_67e2b675_is_read_whole() {
    assert_read_whole(include_str!("../fixtures/versions/67e2b675/state/journal.jsonl"));
}

#[test]
fn the_short_journal_of_each_release_is_read_whole() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/versions");
    let mut journals = files_in(&root, "jsonl");
    journals.retain(|path| path.parent().unwrap().parent() == Some(&root));
    assert!(!journals.is_empty());

    for path in sample(4, journals) {
        assert_read_whole(&fs::read_to_string(path).unwrap());
    }
}

fn assert_read_whole(journal: &str) {
    // `{id}` must be a droplet of the account, or `history` hides the output of its hooks.
    let api = Api::new(2, 0.25);
    let journal = journal.replace("{id}", &api.id("web001").to_string());
    let home = tempfile::tempdir().unwrap();
    let state = launcher::state_folder(home.path());
    fs::create_dir_all(&state).unwrap();
    fs::write(state.join("journal.jsonl"), &journal).unwrap();

    let output = program(home.path(), &api.url, &["history", "--details"]).output().unwrap();
    let documents = serde_json::Deserializer::from_slice(&output.stdout)
        .into_iter::<Value>()
        .map(Result::unwrap);
    let from_journal = documents.filter(|document| document["source"] == "journal").count();
    assert_eq!(from_journal, journal.lines().count(), "{output:?}");
}

/// The snapshots and tags of a release that is running or has ended.
#[derive(Deserialize)]
struct StartedRelease {
    snapshots: Vec<String>,
    base_tags: Vec<String>,
    #[serde(default)]
    unattached_tags: Vec<String>,
}

/// Returns a cluster with the snapshots and tags of a `release.toml`.
fn with_started_release(template: &str, settings: &str) -> Site {
    let mut account = scenario(1, 0.4);
    "s-1vcpu-1gb".clone_into(&mut account.cluster.size);
    let site = Site::of(account, settings);

    let mut text = template.replace("{now}", &Timestamp::now().as_second().to_string());
    let first_snapshot = site.api.world.with(|world| world.images()[0].id);
    text = text.replace("{snap}", &first_snapshot.to_string());
    for name in toml::from_str::<StartedRelease>(template).unwrap().snapshots {
        let id = site.api.world.with(|world| world.add_snapshot(&name, Flaw::None));
        text = text.replace(&format!("{{{name}}}"), &id.to_string());
    }
    let release: StartedRelease = toml::from_str(&text).unwrap();
    for tag in &release.base_tags {
        site.api.tag("base", tag);
    }
    for tag in &release.unattached_tags {
        site.api.world.with(|world| world.create_tag(tag)).unwrap();
    }
    site
}

#[test]
fn a_base_droplet_that_bcbea3b2_has_retired_stays_out_while_the_cluster_grows() {
    let site = with_started_release(include_str!("../fixtures/versions/bcbea3b2/release.toml"), "");
    let base = site.api.id("base");
    site.api.world.with(|world| world.detach_by_hand(base));

    site.run("history", 0).says("web-v2").says("reboot").says("web004");
    site.run("up --yes", 0);
    assert_eq!(site.versions()[1], "web-v2");
    // The records of that version name web002 to web004.
    assert_eq!(site.api.members(), ["web001", "web005"]);
    assert_eq!(site.api.tags("base", "dropscale-retired").len(), 1);
}

#[test]
fn the_history_shows_the_work_records_of_b24f8850() {
    let site = with_started_release(include_str!("../fixtures/versions/b24f8850/release.toml"), "");

    site.run("history", 0).says("web-v2").says("reboot").says("web002");
}

#[test]
fn the_history_shows_the_work_records_of_67e2b675() {
    let site = with_started_release(include_str!("../fixtures/versions/67e2b675/release.toml"), "");

    site.run("history", 0).says("web-v2").says("reboot").says("web002");
}

#[test]
fn the_history_shows_the_caveats_of_a_release_of_694cd97() {
    let site = with_started_release(include_str!("../fixtures/versions/694cd97/release.toml"), "");

    // The table may wrap between any two words.
    site.run("history -o text", 0).says("unanswered").says("12%");
}

#[test]
fn a_release_in_which_47db354_has_returned_the_base_droplet_is_finished() {
    let site = with_started_release(include_str!("../fixtures/versions/47db354/release.toml"), "");

    site.run("deploy --yes", 0);
    assert_eq!(site.versions(), ["web-v4"]);
    assert_eq!(site.api.tags("base", "dropscale-returned:"), [""; 0]);
    assert_eq!(site.api.tags("base", "dropscale-forgot:").len(), 1);
}

#[test]
fn a_limit_that_47db354_has_assumed_applies_until_it_is_forgotten() {
    let site = Site::of(scenario(1, 0.4), "");
    let shown = || site.run("limits -o json", 0).document["learnedLimit"].clone();
    let now = Timestamp::now().as_second();

    let limit = format!("dropscale-full:web:{}:{}:45:assumed:s-1vcpu-2gb", now - 60, now + 3600);
    site.api.tag("base", &limit);
    assert_eq!(shown()["requests"], 45.0);

    site.api.tag("base", &format!("dropscale-forgot:web:{}", now - 30));
    assert!(shown().is_null());
}

#[test]
fn a_release_that_e5b86e7_has_accepted_is_finished() {
    let site = with_started_release(include_str!("../fixtures/versions/e5b86e7/release.toml"), "");

    site.run("deploy --yes", 0);
    assert_eq!(site.versions(), ["web-v2"]);
}

#[test]
fn a_release_that_54dd567_has_marked_as_busy_is_finished_and_loses_that_mark() {
    let site = with_started_release(include_str!("../fixtures/versions/54dd567/release.toml"), "");

    site.run("deploy --yes", 0);
    assert_eq!(site.versions(), ["web-v2"]);
    assert_eq!(site.api.tags("base", "dropscale-busy:"), [""; 0]);
}

#[test]
fn a_release_that_ad08f45_has_started_deletes_the_snapshot_that_its_plan_named() {
    let template = include_str!("../fixtures/versions/ad08f45/release.toml");
    let site = with_started_release(template, "release.keep_snapshots = 1\n");

    site.run("deploy --yes -o text", 0).says("Deleted older snapshots: web-20261230-0817\n");
    assert_eq!(site.versions(), ["web-20261230-0819"]);
}

/// Droplets keep the scripts that were installed on them. Once the probe changes, `servers` has to
/// test the released one too, as it does with the dispatcher.
#[test]
fn the_probe_of_67e2b675_is_the_one_that_the_ssh_tests_run() {
    assert_eq!(
        include_str!("../fixtures/versions/67e2b675/probe.sh"),
        include_str!("../../assets/probe.sh")
    );
}
