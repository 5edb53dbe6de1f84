//! What the architecture page promises: imports point one way, and each fault of the replaced
//! function has a test that exists, or a reason.

use std::fs;
use std::path::{Path, PathBuf};

use crate::support::common::files_in;

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

fn sources(folder: &Path) -> Vec<(PathBuf, String)> {
    let mut found = Vec::new();
    for path in files_in(folder, "rs") {
        let text = fs::read_to_string(&path).unwrap();
        found.push((path, text));
    }
    found
}

#[test]
fn files_of_finder_and_editors_are_not_taken_for_sources() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    fs::write(path("main.rs"), "fn main() {}").unwrap();
    for name in [".DS_Store", "._main.rs", ".main.rs.swp", "main.rs~", "#main.rs#", "4913"] {
        fs::write(path(name), b"\xff\0").unwrap();
    }
    // The lock file of Emacs is a link to nowhere.
    std::os::unix::fs::symlink("ann@laptop.1", path(".#main.rs")).unwrap();

    assert_eq!(sources(folder.path()), [(path("main.rs"), "fn main() {}".to_owned())]);
}

/// The modules in the order of the page, such as `model::cluster` or `tui`. Each only imports
/// modules before it.
fn modules() -> Vec<String> {
    let page = fs::read_to_string(root().join("docs/architecture.md")).unwrap();
    let table = page.split("| folder |").nth(1).unwrap().split("\n\n").next().unwrap();
    let of_row = |row: &str| {
        let mut names = row.split('`').skip(1).step_by(2);
        let folder = names.next().unwrap();
        names
            .map(|module| format!("{folder}::{module}"))
            .chain([folder.to_owned()])
            .collect::<Vec<_>>()
    };
    table.lines().skip(2).flat_map(of_row).collect()
}

#[test]
fn imports_point_one_way() {
    let modules = modules();
    let place = |path: &str| {
        let is_in = |module: &String| {
            path.strip_prefix(module).is_some_and(|rest| !rest.starts_with(char::is_alphabetic))
        };
        modules
            .iter()
            .position(is_in)
            .unwrap_or_else(|| unreachable!("docs/architecture.md lacks {path:.30}"))
    };
    for (path, text) in sources(&root().join("src")) {
        let file = path.strip_prefix(root().join("src")).unwrap().display().to_string();
        if ["lib.rs", "main.rs"].contains(&file.as_str()) {
            continue;
        }
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        for import in code.split("crate::").skip(1) {
            assert!(
                place(import) <= place(&file.replace('/', "::")),
                "{file} imports {import:.40}"
            );
        }
    }
}

#[test]
fn the_library_exports_by_name() {
    for (path, text) in sources(&root().join("src")) {
        for rest in text.split("pub use ").skip(1) {
            let export = rest.split(';').next().unwrap();
            assert!(!export.contains('*'), "{} exports {export}", path.display());
        }
    }
}

/// A step of an operation is a function that takes `&Run`, so that its call names its module.
#[test]
fn all_methods_of_run_are_in_one_file() {
    let scaling = root().join("src/control/scaling");
    let mut files = Vec::new();
    for (path, text) in sources(&scaling) {
        if text.lines().any(|line| line.contains("impl Run ") || line.contains("::Run {")) {
            files.push(path);
        }
    }
    assert_eq!(files, [scaling.join("run/mod.rs")]);
}

#[test]
fn the_simulator_does_not_know_the_client_that_it_tests() {
    for (path, text) in sources(&root().join("src/simulator")) {
        assert!(!text.contains("digitalocean::"), "{}", path.display());
    }
}

#[test]
fn the_pure_modules_have_no_clock_and_no_io() {
    for module in ["model", "control/backtest", "control/next"] {
        for (path, text) in sources(&root().join("src").join(module)) {
            for word in ["Timestamp::now", "Instant", "SystemTime", "tokio", "std::fs", "reqwest"] {
                assert!(!text.contains(word), "{} has {word}", path.display());
            }
        }
    }
}

/// The files that may use the standard streams. All others print through `Console`, which makes
/// their text safe, or draw into a frame of the interface.
const WRITERS: [&str; 8] = [
    "app/program/console.rs",
    "app/program/journald.rs",
    "app/program/printable.rs",
    "app/program/printer.rs",
    "app/program/screen/terminal.rs",
    "lib.rs",
    "tui/terminal/mod.rs",
    "tui/terminal/tty.rs",
];

#[test]
fn text_only_leaves_the_program_where_it_is_made_safe() {
    let ways_out = [
        "print!(",
        "println!(",
        "stdout()",
        "stderr()",
        "Stream::write",
        "Stream::Out.write",
        "Stream::Err.write",
    ];
    for (path, text) in sources(&root().join("src")) {
        if WRITERS.iter().any(|file| path == root().join("src").join(file)) {
            continue;
        }
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        for way in ways_out {
            assert!(!code.contains(way), "{} has {way}. Print through Console", path.display());
        }
    }
}

#[test]
fn only_the_launcher_starts_the_binary() {
    let variable = concat!("CARGO_BIN_EXE", "_dropscale");
    let starters =
        sources(&root().join("tests")).into_iter().filter(|(_, text)| text.contains(variable));
    assert_eq!(
        starters.map(|(path, _)| path).collect::<Vec<_>>(),
        [root().join("tests/real_time/launcher.rs")]
    );
}

/// All code there is.
pub fn code() -> String {
    ["src", "tests"]
        .iter()
        .flat_map(|folder| sources(&root().join(folder)))
        .map(|(_, text)| text)
        .collect()
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn each_fault_of_the_replaced_function_has_a_test_or_a_reason() {
    let page = fs::read_to_string(root().join("tests/scale_go_faults.md")).unwrap();
    let code = code();
    for number in 1..=41 {
        let start = format!("| {number} | ");
        let line = page.lines().find(|line| line.starts_with(&start)).unwrap_or_else(|| {
            unreachable!("fault {number} is missing in tests/scale_go_faults.md");
        });
        let shown_by = line.trim_end_matches('|').rsplit('|').next().unwrap();
        let names: Vec<&str> =
            shown_by.split('`').skip(1).step_by(2).filter(|n| n.contains('_')).collect();
        assert!(
            !names.is_empty() || shown_by.len() > 30,
            "fault {number} has neither test nor reason"
        );
        for name in names {
            assert!(
                code.contains(&format!("fn {name}(")),
                "fault {number}: there is no test {name}"
            );
        }
    }
}

#[test]
fn no_decision_reads_a_recorded_reason_as_a_word() {
    for (path, text) in sources(&root().join("src")) {
        let is_of_tags = path.starts_with(root().join("src/model/cluster/tags"));
        assert!(is_of_tags || !text.contains("RecordedReason::"), "{}", path.display());
    }
}

/// Returns the names of the variants of an enum in a source file.
fn variants<'a>(source: &'a str, name: &str) -> Vec<&'a str> {
    let (_, rest) = source.split_once(&format!("enum {name} {{\n")).unwrap();
    let lines = rest.lines().take_while(|line| *line != "}").map(str::trim_start);
    let first_words = lines.filter_map(|line| words(line).next());
    first_words.filter(|word| word.starts_with(char::is_uppercase)).collect()
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character: char| !character.is_alphanumeric())
}

/// Returns the variants of an enum that the function `all` in its file does not name.
fn variants_missing_from_all<'a>(source: &'a str, name: &str) -> Vec<&'a str> {
    let (_, rest) = source.split_once("fn all()").unwrap();
    let (body, _) = rest.split_once("\n    }").unwrap();
    let mut missing = variants(source, name);
    missing.retain(|variant| !words(body).any(|word| word == *variant));
    missing
}

/// An event that is missing from `AlertEvent::all` still compiles, but is never sent.
#[test]
fn the_list_of_all_alert_events_is_complete() {
    let source = fs::read_to_string(root().join("src/config/alert_event.rs")).unwrap();
    assert_eq!(variants_missing_from_all(&source, "AlertEvent"), [""; 0]);
}

/// A column that is missing from `Column::all` still compiles, but cannot be selected.
#[test]
fn the_list_of_all_columns_lacks_only_the_name() {
    let source = fs::read_to_string(root().join("src/config/column.rs")).unwrap();
    assert_eq!(variants_missing_from_all(&source, "Column"), ["Name"]);
}

/// How many commands a file names as plain text. None of these texts passes an output that adds
/// flags, or knows a cluster.
const PLAIN_COMMANDS: &[(&str, usize)] = &[
    ("app/commands/command_line/help.rs", 1),
    ("app/commands/without_cluster/man.rs", 2),
    ("app/service/alerts/current.rs", 1),
    ("app/service/metrics.rs", 1),
    ("app/service/send.rs", 1),
    ("config/cluster.rs", 1),
    ("config/example.rs", 1),
    ("config/global.rs", 2),
    ("config/new_cluster.rs", 1),
    ("config/release.rs", 1),
    ("tui/overlays/auto.rs", 1),
    ("tui/overlays/confirm/quit.rs", 1),
    ("tui/overlays/setting.rs", 1),
];

#[test]
fn a_suggested_command_is_a_value_that_can_get_its_flags() {
    for (path, text) in sources(&root().join("src")) {
        let file = path.strip_prefix(root().join("src")).unwrap().display().to_string();
        if file.contains("tests") || file == "app/program/sentences.rs" {
            continue;
        }
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let lines = code.lines().filter(|line| !line.trim_start().starts_with("//"));
        let count: usize = lines.map(|line| line.matches("`dropscale ").count()).sum();
        let allowed = PLAIN_COMMANDS.iter().find(|(name, _)| *name == file).map_or(0, |it| it.1);
        assert_eq!(
            count, allowed,
            "a command in the text of {file} would get no --cluster. Pass it to `advise!` as \
             `dropscale(…)`"
        );
    }
}
