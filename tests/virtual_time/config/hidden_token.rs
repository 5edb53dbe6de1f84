//! No error about a broken file shows a token that is in the file. `§` stands for the token.

use std::fs;
use std::path::{Path, PathBuf};

use dropscale::cluster::ToAdvice;
use dropscale::config::{Environment, Flags, load, token};
use dropscale::simulator::Scenario;
use dropscale::tui::Theme;
use proptest::prelude::*;
use proptest::sample::{Index, select};

use crate::support::sample::small_or_full;

const CONFIG: &str = "token = \"§\"\n[clusters.web]\nmode = \"advise\"\napi_token = '§'\nmax = 3\n";
const ENV_FILE: &str = "CLUSTER_TAG=\"web\"\nAPI_TOKEN=§\nDIGITALOCEAN_TOKEN=\"§\"\nSNAPSHOT=s\n";
const DOCTL: &str = "access-token: §\nauth-contexts:\n  work: §\n  old: \"§\"\ncontext: work\n";

/// What a typo can put into a file.
const TYPOS: &[&str] = &[
    "", " ", "\t", "\n", "\r", "\"", "'", "\"\"\"", "'''", "“", "\u{a0}", "\\", "#", "=", ":",
    ": ", ".", ",", "[", "]", "{", "}", "$", "${", "*", "&", "!", "|", "? ", "- ", "§",
];

fn write(path: PathBuf, text: &str) -> PathBuf {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(&path, text.replace('§', "dop_v1_hush")).unwrap();
    path
}

fn config_error(home: &Path, text: &str) -> Option<String> {
    let flags = super::flags(&write(home.join("config.toml"), text));
    load(&flags, &Environment::new(home, [])).err().map(|errors| errors.to_advice().plain())
}

fn env_file_error(home: &Path, text: &str) -> Option<String> {
    Environment::from_env_file(&write(home.join(".env"), text)).err()
}

/// Asks for an unknown context, so that even a valid file causes an error, which lists its contexts.
fn doctl_error(home: &Path, text: &str) -> Option<String> {
    write(home.join(".config/doctl/config.yaml"), text);
    let flags = Flags { context: Some("unknown".to_owned()), ..Flags::default() };
    token(&flags, &Environment::new(home, [])).err().map(|error| error.to_string())
}

fn assert_hidden(read: fn(&Path, &str) -> Option<String>, cases: &[(&str, &str)]) {
    let home = tempfile::tempdir().unwrap();
    for (text, expected) in cases {
        let error = read(home.path(), text).unwrap();
        assert!(error.contains(expected) && !error.contains("hush"), "{text:?}: {error}");
    }
}

#[test]
fn a_broken_configuration_shows_no_token() {
    assert_hidden(
        config_error,
        &[
            ("token = §\n", "config.toml:1:9: invalid TOML"),
            ("token = “§”\n", "config.toml:1:9: invalid TOML"),
            ("token = '§'\ntoken = '§'\n", "config.toml:2:1: invalid TOML: duplicate key"),
            ("mouse =\ntoken = '§'\n", "config.toml:1:8: invalid TOML"),
            ("§\n", "invalid TOML"),
            ("§ = true\n", "unknown setting \"[token]\""),
            ("[clusters.web]\nmode = \"\"\"advise\"\ntoken = '§'\n", "token = '[token]'"),
        ],
    );
}

#[test]
fn a_broken_env_file_shows_no_token() {
    assert_hidden(
        env_file_error,
        &[
            ("API_TOKEN=\"§\n", "line 1: API_TOKEN has an opening quote"),
            ("CLUSTER_TAG=\"web\nAPI_TOKEN=§\n", "line 1: CLUSTER_TAG has an opening quote"),
            ("API_TOKEN=$§\n", "line 1: API_TOKEN refers to ${[token]}"),
            ("§\n", "sets none of the variables"),
        ],
    );
}

#[test]
fn a_broken_file_of_doctl_shows_no_token() {
    assert_hidden(
        doctl_error,
        &[
            ("access-token: \"§\n", "cannot parse"),
            ("access-token: *§\n", "(line 1)"),
            ("access-token: §\naccess-token: §\n", "(line 2)"),
            ("access-token: §\ncontext: [a]\n", "(line 2)"),
            ("auth-contexts: §\n", "contexts: default"),
            ("auth-contexts:\n  §:\n", "contexts: [token], default"),
        ],
    );
}

#[test]
fn a_file_with_a_token_that_is_given_as_a_scenario_or_theme_shows_none() {
    let cases = [("API_TOKEN=§\n", "line 1"), ("token = '§'\n", "line 1")];
    assert_hidden(
        |home, text| {
            Scenario::load(&write(home.join("s.toml"), text)).err().map(|it| it.to_string())
        },
        &cases,
    );
    assert_hidden(
        |home, text| Theme::load(&write(home.join("t.toml"), text)).err().map(|it| it.to_string()),
        &cases,
    );
}

/// Returns the text with up to three typos. Each is inserted, or replaces a character.
fn with_typos(text: &'static str) -> impl Strategy<Value = String> {
    let typo = (any::<Index>(), select(TYPOS), any::<bool>());
    prop::collection::vec(typo, 1..4).prop_map(move |typos| {
        let mut parts: Vec<String> = text.chars().map(String::from).collect();
        for (index, typo, replaces) in typos {
            let part = index.get_mut(&mut parts);
            if replaces {
                part.clear();
            }
            part.push_str(typo);
        }
        parts.concat()
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(small_or_full(64, 2000)))]

    #[test]
    #[ignore = "slow: .ci/run runs it"]
    fn no_typo_shows_a_token(
        config in with_typos(CONFIG),
        env_file in with_typos(ENV_FILE),
        doctl in with_typos(DOCTL),
    ) {
        let folder = tempfile::tempdir().unwrap();
        let home = folder.path();
        let errors =
            [config_error(home, &config), env_file_error(home, &env_file), doctl_error(home, &doctl)];
        for error in errors.into_iter().flatten() {
            prop_assert!(!error.contains("hush"), "{error}");
        }
    }
}
