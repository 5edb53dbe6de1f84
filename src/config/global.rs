//! The settings that do not belong to a cluster.

use toml::{Table, Value};

use super::environment::Environment;
use super::field::{
    Field, Section, count, flag, is_name, keys, list, name_or_id, no_detail, one_of, text, to_text,
};
use super::flags::Flags;
use super::input::Input;
use super::load::Config;
use super::notify::{Notify, notify};
use crate::config::column::Column;
use crate::config::keymap::{KeyOverride, Keymap};
use crate::io::cloud::digitalocean::ApiUrl;
use crate::io::ssh::{AddressChoice, Ssh, is_user_name};
use crate::util::suggest::did_you_mean;

const API_URL_VARIABLE: &str = "DIGITALOCEAN_API_URL";

static TOP: Section = Section {
    name: "",
    in_cluster: false,
    doc: "Settings at the top of the file, before the first table.",
};
static KEYS: Section = Section {
    name: "keys",
    in_cluster: false,
    doc: "Key bindings of the terminal interface. Each action takes a key, a list of keys, or \
          `[]` for none.",
};

pub fn read_default_cluster(input: &mut Input<'_>, flags: &Flags) -> Option<String> {
    input.read(
        &TOP,
        name_or_id("default_cluster")
            .flag("--cluster", flags.cluster.clone())
            .optional("the only cluster")
            .example("web"),
        "The cluster that commands use without `--cluster`. Without it, the terminal interface \
         starts with all clusters.",
    )
}

/// The address of the API. A rejected one is not shown if it may contain a password.
fn api_url() -> Field<ApiUrl> {
    Field::new("api_url", "an https URL (or http on this machine)", |value| {
        let text = to_text(value).ok_or_else(no_detail)?;
        let url = text.parse::<ApiUrl>();
        if url.is_err() && text.contains(['@', '?', '#']) {
            *value = "(hidden)".into();
        }
        url.map_err(|error| format!(". {error}"))
    })
}

/// Warns if an empty variable leads to the real API. A script that failed to fill it in probably
/// meant a simulator.
pub(crate) fn api_url_warning(
    config: &Config,
    flags: &Flags,
    environment: &Environment,
) -> Option<String> {
    let is_real = flags.api_url.is_none() && config.api_url == ApiUrl::default();
    if !is_real || !environment.is_empty(API_URL_VARIABLE) {
        return None;
    }
    Some(format!(
        "{API_URL_VARIABLE} is set but empty, so the real API at {} is used",
        config.api_url
    ))
}

/// Returns a configuration without clusters.
pub fn read_global(input: &mut Input<'_>, flags: &Flags) -> Config {
    Config {
        api_url: input.read(
            &TOP,
            api_url()
                .default(ApiUrl::default().to_string())
                .variable(API_URL_VARIABLE)
                .flag("--api-url", flags.api_url.clone()),
            "The address of the API. `--api-url` overrides it.",
        ),
        read_only: input.read(
            &TOP,
            flag("read_only").default(false).flag("--read-only", flags.read_only.then_some(true)),
            "Never change anything in the cloud, as with `--read-only`.",
        ),
        theme: input.read(
            &TOP,
            text("theme", "the name of a theme or the path of a theme file", is_name)
                .default("default")
                .flag("--theme", flags.theme.clone())
                .lenient(),
            "The colours of the terminal interface. `--theme` overrides it.",
        ),
        colors: input.read(
            &TOP,
            one_of("colors", &["auto", "none", "16", "256"]).default("auto").lenient(),
            "The number of colours that the terminal supports, if it is not detected correctly. \
             `--color` overrides it.",
        ),
        mouse: input.read(
            &TOP,
            flag("mouse").default(false).flag("--mouse", flags.mouse.then_some(true)).lenient(),
            "Use the mouse in the terminal interface, as with `--mouse`. Hold Shift to select \
             text.",
        ),
        live: input.read(
            &TOP,
            flag("live").default(false).lenient(),
            "Read live metrics over SSH as soon as the terminal interface opens.",
        ),
        charts: input.read(
            &TOP,
            one_of("charts", &["braille", "blocks"]).default("braille").lenient(),
            "The characters of live charts and panels. Use `blocks` if your font lacks braille.",
        ),
        ssh: read_ssh(input),
        journal: input.read(
            &TOP,
            flag("journal").default(true),
            "Record operations in a local file for `dropscale history`.",
        ),
        notify: read_notify(input),
        columns: read_columns(input),
        retention: read_retention(input),
        keymap: Keymap::default(),
        clusters: Vec::new(),
        chosen: None,
        file: None,
        warnings: Vec::new(),
        notes: Vec::new(),
        settings: Vec::new(),
    }
}

fn read_notify(input: &mut Input<'_>) -> Vec<Notify> {
    let example = Table::from_iter([("webhook".to_owned(), "https://example.com/alerts".into())]);
    input.read(
        &TOP,
        notify("notify").default(Vec::<Value>::new()).example(vec![example]),
        "The receivers of notifications from `dropscale auto --watch`, each with its `events`. \
         docs/service.md explains it.",
    )
}

fn read_columns(input: &mut Input<'_>) -> Option<Vec<Column>> {
    input.read(
        &TOP,
        list("columns", &format!("a list of columns ({})", column_names().join(", ")), column)
            .optional("chosen automatically")
            .lenient()
            .example(vec!["status", "cpu", "memory", "age", "price"]),
        "The columns of the droplet table after the name. Columns that do not fit are left out, \
         starting with the last. Type `:columns` in the terminal interface to try them out.",
    )
}

/// How much is kept of the recordings of all clusters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    pub days: usize,
    pub(crate) megabytes: usize,
}

fn read_retention(input: &mut Input<'_>) -> Retention {
    let days = input.read(
        &TOP,
        count("recording_days", 1..=366).default(7),
        "The days that the recording keeps. docs/recording.md explains it.",
    );
    let megabytes = input.read(
        &TOP,
        count("recording_mb", 10..=100_000).default(200),
        "The largest size of the recording of all clusters, in MB.",
    );
    Retention { days, megabytes }
}

fn read_ssh(input: &mut Input<'_>) -> Ssh {
    let user = input.read(
        &TOP,
        text("ssh_user", "a user name", is_user_name).default(Ssh::default().user).lenient(),
        "The user for shells, commands and logs on droplets.",
    );
    let address = input.read(
        &TOP,
        one_of("ssh_address", &["auto", "public", "private"]).default("auto").lenient(),
        "The address of a droplet that SSH uses. `auto` takes the private one if this machine is \
         in its subnet or there is no public one.",
    );
    let address = match address.as_str() {
        "public" => AddressChoice::Public,
        "private" => AddressChoice::Private,
        _ => AddressChoice::Auto,
    };
    let runtime_folder =
        input.environment.and_then(|environment| environment.variable("XDG_RUNTIME_DIR"));
    Ssh { user, address, runtime_folder: runtime_folder.map(str::to_owned) }
}

fn column_names() -> Vec<&'static str> {
    Column::all().into_iter().map(Column::key).collect()
}

fn column(name: &str) -> Result<Column, String> {
    Column::from_key(name).ok_or_else(|| did_you_mean(name, column_names()))
}

pub fn read_keymap(input: &mut Input<'_>) -> Keymap {
    let default = Keymap::default();
    let overrides = read_key_overrides(input, &default);
    let (keymap, conflicts) = default.with_overrides(&overrides);
    for conflict in conflicts {
        let key = KEYS.key(conflict.name);
        input.warn(&key, format!("{key}: {conflict}"));
    }
    keymap
}

fn read_key_overrides(input: &mut Input<'_>, default: &Keymap) -> Vec<KeyOverride> {
    let mut overrides = Vec::new();
    for binding in default.listed_bindings() {
        let names: Vec<String> = binding.keys.iter().map(ToString::to_string).collect();
        let field = keys(binding.name).default(names).lenient();
        if let Some(keys) = input.read_given(&KEYS, field, &format!("{}.", binding.description())) {
            overrides.push(KeyOverride { name: binding.name, keys });
        }
    }
    overrides
}
