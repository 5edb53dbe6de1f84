//! The configuration: files, environment variables, flags, and their precedence.

mod any_text;
mod hidden_token;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use dropscale::cluster::{CloneSpec, Metric, Timing, ToAdvice};
use dropscale::config::{Config, Environment, Flags, Origin, Setting, load, parse_str};
use dropscale::policy::{ForecastMode, Limits, ScalingMode};
use dropscale::simulator::Scenario;

use crate::support::common::files_in;

fn folder(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/virtual_time/config/files").join(name)
}

fn empty_home() -> PathBuf {
    folder("no-such-home")
}

fn flags(config: &Path) -> Flags {
    Flags { config: Some(config.to_owned()), ..Flags::default() }
}

fn load_file(path: &Path) -> Result<Config, String> {
    load(&flags(path), &Environment::new(&empty_home(), []))
        .map_err(|errors| errors.to_advice().plain())
}

fn setting<'a>(settings: &'a [Setting], key: &str) -> &'a Setting {
    settings.iter().find(|setting| setting.key == key).unwrap_or_else(|| panic!("no setting {key}"))
}

/// The variables that `scale.go` requires.
const REQUIRED: [(&str, &str); 5] = [
    ("BASE_DROPLET", "base"),
    ("SNAPSHOT", "snap"),
    ("CLUSTER_TAG", "auto-tag"),
    ("CLONE_PREFIX", "auto"),
    ("LOAD_BALANCER", "lb"),
];

fn load_variables<'a>(more: &[(&'a str, &'a str)]) -> Result<Config, String> {
    let variables = REQUIRED.iter().chain(more).copied();
    load(&Flags::default(), &Environment::new(&empty_home(), variables))
        .map_err(|errors| errors.to_advice().plain())
}

/// In the invalid files, `#! text` expects a problem with this text on the same line. On a line of
/// its own, it expects a problem without a line. There must be no other problems.
#[test]
fn every_mistake_is_reported_with_its_line_and_nothing_else_is() {
    let mut files = 0;
    for path in files_in(&folder("invalid"), "toml") {
        let text = fs::read_to_string(&path).unwrap();
        let Err(errors) = load(&flags(&path), &Environment::new(&empty_home(), [])) else {
            panic!("{} is accepted", path.display())
        };
        let mut left: Vec<_> = errors.errors().iter().collect();
        for (index, line) in text.lines().enumerate() {
            let Some((before, expected)) = line.split_once("#!") else { continue };
            let expected = expected.trim();
            let is_here = |origin: &Option<Origin>| match origin {
                Some(Origin::File(place)) => {
                    place.line == index + 1
                        && Path::new(&*place.file) == path
                        && place.column <= line.chars().count()
                }
                _ => before.is_empty(),
            };
            let found =
                left.iter().position(|p| is_here(&p.origin) && p.text.plain().contains(expected));
            let found = found.unwrap_or_else(|| {
                panic!("{} line {}: {expected:?} not in\n{errors:?}", path.display(), index + 1)
            });
            left.remove(found);
        }
        assert!(left.is_empty(), "{}: unexpected {left:#?}", path.display());
        assert!(!errors.to_advice().plain().contains("secret-do-not-show"));
        files += 1;
    }
    assert!(files >= 12);
}

/// `#! text` expects a warning with this text about the same line.
#[test]
fn mistakes_in_settings_of_the_interface_are_only_warnings() {
    for name in ["keys.toml", "interface.toml"] {
        let path = folder("warnings").join(name);
        let mut warnings = load_file(&path).unwrap().warnings;
        for (number, line) in (1..).zip(fs::read_to_string(&path).unwrap().lines()) {
            let Some((_, expected)) = line.split_once("#! ") else { continue };
            let place = format!("{}:{number}:", path.display());
            let found = warnings
                .iter()
                .position(|text| text.starts_with(&place) && text.contains(expected));
            warnings.remove(found.unwrap_or_else(|| {
                panic!("{name} line {number}: {expected:?} not in {warnings:#?}")
            }));
        }
        assert_eq!(warnings, [""; 0], "{name}");
    }
}

#[test]
fn an_entry_of_the_schedule_that_never_applies_is_a_warning() {
    const DAY: &str = "at = '2026-11-27', until = '2026-11-28'";
    const WEEK: &str = "at = '2026-11-23', until = '2026-11-30'";
    let text = fs::read_to_string(folder("valid/minimal.toml")).unwrap();
    let warnings = |entries: &[&str]| {
        let entries = entries.join(" }, { ").replace("DAY", DAY).replace("WEEK", WEEK);
        parse_str(&format!("{text}\nschedule = [{{ {entries} }}]"), "my.toml").unwrap().warnings
    };

    for entries in [
        &["at = '08:00', min = 2", "at = '8am', max = 4"][..],
        &["at = 'Sat 08:00', min = 2", "at = '08:00', min = 4"],
        &[
            "at = 'Sat,Sun 08:00', min = 2",
            "at = 'Sat 08:00', min = 3",
            "at = 'Sun 08:00', min = 4",
        ],
        &["DAY, min = 4", "WEEK, min = 2"],
    ] {
        let warnings = warnings(entries);
        assert_eq!(warnings.len(), 1, "{entries:?}");
        assert!(warnings[0].starts_with("my.toml:"), "{warnings:?}");
        assert!(warnings[0].contains("entry 1 of the schedule never applies"), "{warnings:?}");
    }

    for entries in [
        ["at = '08:00', min = 4", "at = 'Sat 08:00', min = 2"],
        ["at = 'Mon-Fri 08:00', min = 4", "at = 'Sat,Sun 08:00', min = 2"],
        ["at = '08:00', min = 4", "at = '08:01', min = 2"],
        ["WEEK, min = 2", "DAY, min = 4"],
        ["DAY, min = 4", "DAY, max = 5"],
    ] {
        assert_eq!(warnings(&entries), [""; 0], "{entries:?}");
    }
}

#[test]
fn a_setting_can_be_given_without_those_that_must_fit_it() {
    let text = fs::read_to_string(folder("valid/minimal.toml")).unwrap();
    let timing = |more: &str| {
        parse_str(&format!("{text}\n{more}\n"), "my.toml").unwrap().cluster().spec.timing.clone()
    };
    assert_eq!(timing("timing.backoff = '5h'").backoff_max, Duration::from_hours(5));
    assert_eq!(timing("timing.backoff_max = '30s'").backoff, Duration::from_secs(30));
    assert_eq!(timing("timing.metrics_step = '5m'").metrics_window, Duration::from_secs(600));
}

#[test]
fn the_table_of_clusters_must_be_in_the_plural() {
    let text = fs::read_to_string(folder("valid/minimal.toml"))
        .unwrap()
        .replace("[clusters.", "[cluster.");
    let error = parse_str(&text, "my.toml").unwrap_err().to_advice().plain();
    assert!(error.contains(r#"unknown setting "cluster": did you mean "clusters"?"#), "{error}");
}

#[test]
fn the_key_of_the_overview_leaves_that_of_the_clusters_alone() {
    let text = fs::read_to_string(folder("valid/minimal.toml")).unwrap();
    let config = parse_str(&format!("{text}\n[keys]\noverview = 'F9'\n"), "my.toml").unwrap();

    let table = config.keymap.markdown();
    let row = |name: &str| table.lines().find(|row| row.ends_with(&format!("`{name}` |"))).unwrap();
    assert!(row("overview").starts_with("| `f9` |"), "{table}");
    assert!(row("clusters").starts_with("| `o` |"), "{table}");
}

#[test]
fn the_column_of_notes_can_be_selected() {
    let text = fs::read_to_string(folder("valid/minimal.toml")).unwrap();
    let config = parse_str(&format!("columns = ['note']\n{text}"), "my.toml").unwrap();

    let columns = config.columns.unwrap();
    assert_eq!((columns.len(), columns[0].key()), (1, "note"));
}

#[test]
fn a_share_is_read_as_a_percentage_with_a_warning() {
    let read = |values: &str| {
        let text = fs::read_to_string(folder("valid/minimal.toml")).unwrap();
        parse_str(&format!("{text}\n{values}\n"), "my.toml").unwrap()
    };
    let config = read("target.cpu = 0.6");
    assert_eq!(config.cluster().policy.targets, [(Metric::Cpu, 60.0)].into());
    assert!(
        config.warnings[0].contains("target.cpu = 0.6 is read as 60%"),
        "{:?}",
        config.warnings
    );
    assert_eq!(setting(&config.cluster().settings, "target.cpu").value, "60");
    let config = read("scale_up.memory = 0.85\nscale_down.memory = 0.5\nscale_up.load = 0.7");
    let policy = &config.cluster().policy;
    assert_eq!(policy.scale_up, [(Metric::Memory, 85.0), (Metric::Load, 0.7)].into());
    assert_eq!(policy.scale_down, [(Metric::Memory, 50.0)].into());
    for unchanged in
        ["scale_up.cpu = 1", "scale_up.cpu = 30\nscale_down.cpu = 0.5", "target.cpu = '60 %'"]
    {
        assert_eq!(read(unchanged).warnings, [""; 0], "{unchanged}");
    }
}

#[test]
fn a_problem_is_reported_with_file_line_and_column() {
    let errors = parse_str("# ä\n[clusters.web]\n  tga = \"x\"\n", "my.toml")
        .unwrap_err()
        .to_advice()
        .plain();
    assert!(
        errors.contains("my.toml:3:3: unknown setting \"tga\": did you mean \"tag\"?"),
        "{errors}"
    );
    assert!(errors.contains("my.toml:2:11: snapshot is missing."), "{errors}");
    assert!(errors.contains("or set the environment variable SNAPSHOT"), "{errors}");
    assert!(errors.starts_with("the configuration has 6 mistakes:\n"), "{errors}");
}

#[test]
fn settings_that_are_left_out_have_the_documented_defaults() {
    let config = load_file(&folder("valid/minimal.toml")).unwrap();
    let cluster = config.cluster();
    assert_eq!(cluster.spec.name, "web");
    assert_eq!(cluster.spec.timing, Timing::default());
    assert_eq!(cluster.spec.clone, CloneSpec::default());
    assert_eq!((cluster.policy.min, cluster.policy.max), (1, 5));
    assert_eq!(cluster.policy.scaling_interval, Duration::from_secs(120));
    let up = [(Metric::Load, 0.35), (Metric::FreeMemory, 800.0), (Metric::OutboundBandwidth, 2.5)];
    let down =
        [(Metric::Load, 0.15), (Metric::FreeMemory, 900.0), (Metric::OutboundBandwidth, 1.5)];
    assert_eq!(cluster.policy.scale_up, up.into());
    assert_eq!(cluster.policy.scale_down, down.into());
    assert!(!cluster.auto && !config.read_only && config.warnings.is_empty());
    assert_eq!(config.api_url.to_string(), "https://api.digitalocean.com");
    assert_eq!(setting(&cluster.settings, "clone.size").value, "same as the base droplet");
    assert_eq!(setting(&cluster.settings, "scale_up.cpu").value, "off");
    assert_eq!(setting(&cluster.settings, "scaling_interval").value, "2m");
    assert!(
        matches!(&setting(&cluster.settings, "tag").origin, Origin::File(place) if place.line == 2)
    );
}

#[test]
fn every_setting_in_the_file_is_applied() {
    let path = folder("valid/full.toml");
    let config = load_file(&path).unwrap();
    assert_eq!(config.cluster().spec.name, "shop", "default_cluster selects it");
    assert!(config.read_only);
    let web = &config.clusters[0];
    assert_eq!((web.spec.base_droplet.as_str(), web.spec.snapshot.as_str()), ("4001", "12345"));
    assert_eq!((web.policy.min, web.policy.max, web.auto), (2, 2, true));
    assert_eq!(web.policy.scaling_interval, Duration::from_secs(90));
    assert_eq!(setting(&web.settings, "scaling_interval").value, "90s");
    assert_eq!(web.policy.stale_after, Duration::from_mins(15));
    assert_eq!(web.policy.scale_up, [(Metric::Cpu, 75.0), (Metric::ResponseTime, 400.0)].into());
    assert_eq!(
        web.policy.scale_down,
        [(Metric::Cpu, 30.5)].into(),
        "metrics that are left out are off"
    );
    assert_eq!(web.spec.protect, ["web-base", "4002"]);
    let clone = &web.spec.clone;
    assert_eq!(clone.size.as_deref(), Some("s-2vcpu-4gb"));
    assert_eq!(clone.ssh_keys, ["289794", "3b:16:e4:bf"]);
    assert_eq!(clone.user_data.as_deref(), Some("#cloud-config\npackages: [nginx]\n"));
    assert_eq!(
        (clone.monitoring, clone.extra_tags.as_slice()),
        (false, &["env:test".to_owned()][..])
    );
    assert_eq!(web.spec.timing.drain, Duration::from_secs(90));
    assert_eq!(web.spec.timing.step_poll, Duration::from_millis(500));
    assert_eq!(web.spec.timing.boot, Timing::default().boot);
    let keys = config.keymap.markdown();
    assert!(
        keys.contains("| `ctrl-u` `f2` | Scale up: add a droplet")
            && keys.contains("| `u` | Refresh: read the data again"),
        "{keys}"
    );
    assert_eq!(setting(&config.settings, "keys.scale_up").value, "ctrl-u, F2");
}

#[test]
fn the_configuration_of_the_terminal_cost_example_is_valid() {
    let config = load_file(
        &Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/terminal_cost/minute.toml"),
    )
    .unwrap();
    assert_eq!(config.cluster().spec.timing.metrics_step, Duration::from_secs(60));
}

#[test]
fn limits_for_certain_times_targets_and_spending_are_read() {
    let config = load_file(&folder("valid/targets.toml")).unwrap();
    let (policy, settings) = (&config.cluster().policy, &config.cluster().settings);
    assert_eq!(policy.targets, [(Metric::Cpu, 55.0), (Metric::ResponseTime, 400.0)].into());
    assert!(
        policy.scale_up.is_empty() && policy.scale_down.is_empty(),
        "the default thresholds do not apply"
    );
    assert_eq!((policy.mode, policy.forecast), (ScalingMode::UpOnly, ForecastMode::Advise));
    assert_eq!((policy.max_step, policy.max_monthly_cost), (Some(3), Some(250)));
    let delays = (policy.stabilization_up, policy.stabilization_down);
    assert_eq!(delays, (Duration::from_secs(60), Duration::from_mins(15)));
    assert_eq!(
        setting(settings, "schedule").value,
        "Mon-Fri 08:00 min 4 max 12, Sat,Sun 10:30 max 3, 22:00 min 1"
    );
    // In Berlin it is an hour later in winter. 2025-11-24 is a Monday.
    for (now, min, max) in [
        ("2025-11-24T06:59:59Z", 1, 9),
        ("2025-11-24T07:00:00Z", 4, 12),
        ("2025-11-24T21:00:00Z", 1, 9),
        ("2025-11-29T09:30:00Z", 2, 3),
    ] {
        assert_eq!(policy.limits(now.parse().unwrap()), Limits { min, max }, "{now}");
    }
}

#[test]
fn an_empty_threshold_table_turns_all_thresholds_off_with_a_warning() {
    let config = load_file(&folder("valid/thresholds_off.toml")).unwrap();
    let policy = &config.cluster().policy;
    assert!(policy.scale_up.is_empty() && policy.scale_down.is_empty());
    let warnings = config.warnings.join("\n");
    assert!(
        warnings.contains("max_step has no effect") && warnings.contains("has no target"),
        "{warnings}"
    );
}

#[test]
fn the_variables_of_scale_go_are_enough() {
    let config = load_variables(&[]).unwrap();
    let cluster = config.cluster();
    assert_eq!((cluster.spec.name.as_str(), cluster.spec.tag.as_str()), ("auto-tag", "auto-tag"));
    assert_eq!((cluster.policy.max, cluster.policy.scaling_interval.as_secs()), (5, 120));
    assert_eq!(config.file, None);
    let tag = setting(&cluster.settings, "tag");
    assert_eq!(tag.origin, Origin::Variable("CLUSTER_TAG".to_owned()));

    let config = load_variables(&[
        ("MAX_DROPLETS_IN_CLUSTER", "12"),
        ("SCALING_INTERVAL", "300"),
        ("SCALE_UP_WHEN_LOAD", ".9"),
        ("SCALE_DOWN_WHEN_LOAD", "0.5"),
        ("SCALE_UP_WHEN_FREE_MEMORY", "OFF"),
        ("SCALE_DOWN_WHEN_FREE_MEMORY", "-1"),
        ("SCALE_UP_WHEN_OUTBOUND_BANDWIDTH", " 4 "),
        ("SCALE_DOWN_WHEN_OUTBOUND_BANDWIDTH", ""),
    ])
    .unwrap();
    let policy = &config.cluster().policy;
    assert_eq!((policy.max, policy.scaling_interval.as_secs()), (12, 300));
    assert_eq!(policy.scale_up, [(Metric::Load, 0.9), (Metric::OutboundBandwidth, 4.0)].into());
    assert_eq!(policy.scale_down, [(Metric::Load, 0.5), (Metric::OutboundBandwidth, 1.5)].into());
}

#[test]
fn an_invalid_or_missing_variable_is_named() {
    for (name, value) in [
        ("MAX_DROPLETS_IN_CLUSTER", "0"),
        ("MAX_DROPLETS_IN_CLUSTER", "1001"),
        ("MAX_DROPLETS_IN_CLUSTER", "many"),
        ("SCALING_INTERVAL", "9"),
        ("SCALING_INTERVAL", "2 fortnights"),
        ("SCALE_UP_WHEN_LOAD", "NaN"),
        ("SCALE_UP_WHEN_LOAD", "0.1"),
        ("SCALE_DOWN_WHEN_LOAD", "201"),
        ("SCALE_UP_WHEN_FREE_MEMORY", "50001"),
        ("SCALE_DOWN_WHEN_OUTBOUND_BANDWIDTH", "inf"),
        ("CLONE_PREFIX", "-a"),
        ("CLONE_PREFIX", "a.b"),
        ("CLONE_PREFIX", "a_b"),
    ] {
        let error = load_variables(&[(name, value)]).unwrap_err();
        assert!(error.starts_with(&format!("{name}: ")), "{value}: {error}");
    }
    let some = Environment::new(
        &empty_home(),
        [("CLUSTER_TAG", "web"), ("CLONE_PREFIX", "web"), ("SNAPSHOT", " ")],
    );
    let error = load(&Flags::default(), &some).unwrap_err().to_advice().plain();
    for name in ["BASE_DROPLET", "SNAPSHOT", "LOAD_BALANCER"] {
        assert!(error.contains(&format!("set the environment variable {name}")), "{error}");
    }
    assert!(!error.contains("CLUSTER_TAG"), "{error}");
}

#[test]
fn a_pasted_character_is_refused_with_its_line_and_cause() {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("my.toml");
    for (line, cause) in [
        ("theme = “default”", "curly quotes"),
        ("theme = \"default”", "curly quotes"),
        ("mouse\u{a0}= true", "invisible character U+00A0"),
        ("mouse = true\u{200b}", "invisible character U+200B"),
        ("mouse = true\rtheme = 'default'", "carriage return"),
        ("mouse = yes # “no”", "expected literal string"),
    ] {
        fs::write(&path, format!("# “Mine”\n{line}\n")).unwrap();
        let error = load_file(&path).unwrap_err();
        assert!(error.contains("my.toml:2:") && error.contains(cause), "{line:?}: {error}");
        assert_eq!(error.contains("curly"), cause == "curly quotes", "{line:?}: {error}");
    }

    let error = Scenario::parse("\ndescription = “a”\n", "my.toml").unwrap_err();
    assert!(error.to_string().contains("line 2"), "{error}");
}

#[test]
fn a_cluster_tag_that_is_too_long_for_the_ownership_tag_is_rejected() {
    // "dropscale:clone:" + tag + ":" + "web" has at most 255 characters.
    let config = |length: usize| {
        let tag = "t".repeat(length);
        let names =
            "base_droplet = 'b'\nsnapshot = 's'\nclone_prefix = 'web'\nload_balancer = 'lb'\n";
        parse_str(&format!("[clusters.web]\ntag = '{tag}'\n{names}"), "my.toml")
            .map_err(|error| error.to_advice().plain())
    };
    assert_eq!(config(235).unwrap().cluster().spec.ownership_tag().len(), 255);
    let error = config(236).unwrap_err();
    assert!(
        error.contains("my.toml:2:1: tag is too long") && error.contains("at most 235 characters"),
        "{error}"
    );
}

#[test]
fn a_missing_configuration_is_one_problem_with_advice() {
    let error = load(&Flags::default(), &Environment::new(&empty_home(), [])).unwrap_err();
    assert_eq!(error.errors().len(), 1);
    let error = error.to_advice().plain();
    for words in ["dropscale init", "dropscale demo", "config.toml"] {
        assert!(error.contains(words), "{error}");
    }
    let error = load_file(&folder("valid/absent.toml")).unwrap_err();
    assert!(
        error.contains("absent.toml: No such file") && error.contains("dropscale init"),
        "{error}"
    );
    assert!(load_file(&folder("valid")).unwrap_err().starts_with("cannot read "));
}

#[test]
fn flags_override_the_environment_and_the_environment_overrides_the_file() {
    let path = folder("valid/full.toml");
    let environment = Environment::new(
        &empty_home(),
        [
            ("SNAPSHOT", "newer"),
            ("SCALE_UP_WHEN_FREE_MEMORY", "600"),
            ("DIGITALOCEAN_API_URL", "https://env.example.com"),
        ],
    );
    let config = load(&flags(&path), &environment).unwrap();
    assert_eq!(config.cluster().spec.snapshot, "newer");
    assert_eq!(config.cluster().policy.scale_up, [(Metric::FreeMemory, 600.0)].into());
    assert_eq!(
        config.clusters[0].spec.snapshot, "12345",
        "the environment only affects the selected cluster"
    );
    assert!(config.api_url.to_string().starts_with("https://env.example.com"));
    assert_eq!(
        setting(&config.cluster().settings, "snapshot").origin.to_string(),
        "environment variable SNAPSHOT"
    );
    assert!(
        setting(&config.cluster().settings, "tag").origin.to_string().ends_with("full.toml:25")
    );

    let flags = Flags {
        cluster: Some("web".to_owned()),
        api_url: Some("http://127.0.0.1:9".to_owned()),
        read_only: true,
        ..flags(&path)
    };
    let config = load(&flags, &environment).unwrap();
    assert_eq!(config.cluster().spec.name, "web");
    assert!(config.api_url.to_string().starts_with("http://127.0.0.1:9"));
    assert_eq!(setting(&config.settings, "read_only").origin.to_string(), "flag --read-only");
    let unknown = Flags { cluster: Some("shpo".to_owned()), ..flags };
    let error = load(&unknown, &environment).unwrap_err().to_advice().plain();
    assert_eq!(
        error,
        "--cluster: unknown cluster \"shpo\" (configured: web, shop): did you mean \"shop\"?"
    );
}

#[test]
fn a_rejected_api_url_is_shown_without_its_password() {
    for (url, reason) in [
        ("https://ann:secret@api.example.com", "remove the user name and password"),
        ("ann:secret@api.example.com", "the protocol \"ann\" is not supported"),
        ("https://ann:sec/ret@api.example.com", "not a URL"),
        ("https://api.example.com?key=secret", "remove the `?`"),
    ] {
        let flags = Flags { api_url: Some(url.to_owned()), ..flags(&folder("valid/full.toml")) };
        let error = load(&flags, &Environment::default()).unwrap_err().to_advice().plain();
        assert!(error.contains(reason) && !error.contains("sec"), "{error}");
    }
}

#[test]
fn a_command_that_shows_all_clusters_needs_no_selected_one() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("two.toml");
    let cluster = |name: &str| {
        format!(
            "[clusters.{name}]\ntag = \"{name}\"\nbase_droplet = \"{name}\"\nsnapshot = \
             \"s\"\nclone_prefix = \"{name}\"\nload_balancer = \"{name}-lb\"\n"
        )
    };
    fs::write(&path, cluster("a") + &cluster("b")).unwrap();
    let environment = |variables: &[(&'static str, &'static str)]| {
        Environment::new(&empty_home(), variables.iter().copied())
    };
    let any = Flags { any_cluster: true, ..flags(&path) };
    let config = load(&any, &environment(&[])).unwrap();
    assert_eq!((config.clusters.len(), config.chosen, config.selected()), (2, None, 0));
    let named = Flags { cluster: Some("b".to_owned()), ..any.clone() };
    let config = load(&named, &environment(&[])).unwrap();
    assert_eq!(config.chosen, Some(1));
    // It is unclear to which cluster the variable applies.
    let error = load(&any, &environment(&[("SNAPSHOT", "newer")])).unwrap_err().to_advice().plain();
    assert!(error.contains("several clusters are configured"), "{error}");
    assert!(
        load(&flags(&path), &environment(&[]))
            .unwrap_err()
            .to_advice()
            .plain()
            .contains("several clusters")
    );
}

#[test]
fn plain_http_is_only_accepted_for_this_machine() {
    for invalid in [
        "http://api.digitalocean.com",
        "ftp://localhost",
        "nonsense",
        "https://user:pass@example.com",
    ] {
        let error = load_variables(&[("DIGITALOCEAN_API_URL", invalid)]).unwrap_err();
        assert!(error.starts_with("DIGITALOCEAN_API_URL: "), "{invalid}: {error}");
    }
    assert!(load_variables(&[("DIGITALOCEAN_API_URL", "http://127.0.0.1:8080")]).is_ok());
}

#[test]
fn a_base_droplet_named_like_a_clone_causes_a_warning() {
    let config = load_variables(&[("BASE_DROPLET", "auto001")]).unwrap();
    assert!(
        config.warnings[0].contains("\"auto001\" is named like a clone"),
        "{:?}",
        config.warnings
    );
    assert!(load_variables(&[("BASE_DROPLET", "autobase")]).unwrap().warnings.is_empty());
}

#[test]
fn xdg_config_home_is_preferred() {
    let home = tempfile::tempdir().unwrap();
    let xdg = home.path().join("elsewhere");
    fs::create_dir_all(xdg.join("dropscale")).unwrap();
    fs::copy(folder("valid/minimal.toml"), xdg.join("dropscale/config.toml")).unwrap();
    let environment = Environment::new(home.path(), [("XDG_CONFIG_HOME", xdg.to_str().unwrap())]);
    assert_eq!(
        load(&Flags::default(), &environment).unwrap().file,
        Some(xdg.join("dropscale/config.toml"))
    );
    let relative = Environment::new(home.path(), [("XDG_CONFIG_HOME", "elsewhere")]);
    assert_eq!(
        relative.default_config_path(),
        Some(home.path().join(".config/dropscale/config.toml"))
    );
}

#[test]
fn user_data_is_read_from_its_file() {
    let home = tempfile::tempdir().unwrap();
    let text = fs::read_to_string(folder("valid/minimal.toml")).unwrap();
    let path = home.path().join("config.toml");
    fs::write(&path, text + "clone.user_data_file = \"~/data\"\n").unwrap();
    let environment = Environment::new(home.path(), []);
    let error = || load(&flags(&path), &environment).unwrap_err().to_advice().plain();
    assert!(error().contains("No such file"), "{}", error());
    fs::write(home.path().join("data"), "#!/bin/sh\n").unwrap();
    let config = load(&flags(&path), &environment).unwrap();
    assert_eq!(config.cluster().spec.clone.user_data.as_deref(), Some("#!/bin/sh\n"));
    fs::write(home.path().join("data"), vec![b'x'; 65 * 1024]).unwrap();
    assert!(error().contains("larger than 64 KiB"), "{}", error());
    fs::write(home.path().join("data"), b"caf\xe9\n").unwrap();
    assert!(error().contains("not UTF-8"), "{}", error());
}

#[test]
fn a_wrong_table_for_a_hook_is_refused_without_its_command() {
    for mistake in [
        "{ ssh = '' }",
        "{ ssh = ['secret'] }",
        "{ ssh = 'secret', user = 'me' }",
        "{ shh = 'secret' }",
    ] {
        let cluster = crate::queue_workers::configuration(&format!("clone.drain = {mistake}"));
        let errors = parse_str(&cluster, "config.toml").unwrap_err().to_advice().plain();
        assert!(
            errors.contains(r#"or { ssh = "COMMAND" }, not a table"#) && !errors.contains("secret"),
            "{errors}"
        );
    }
}

#[test]
fn the_words_of_other_autoscalers_lead_to_our_names() {
    for (line, own) in [
        ("cooldown = 120", "`scaling_interval`"),
        ("minReplicas = 2", "`min`"),
        ("target.cpu_target = 50", "`cpu`"),
        ("scale_down.cooldown = 120", "`scaling_interval` in the table of the cluster"),
    ] {
        let text = format!("[clusters.web]\ntag = \"web\"\n{line}\n");
        let error = dropscale::config::parse_str(&text, "c.toml").unwrap_err().to_advice().plain();
        assert!(error.contains(&format!("In dropscale, this is {own}")), "{error}");
    }
}
