//! Loads the configuration: finds the file, reads all settings, and decides which cluster is
//! selected.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use toml::de::{DeTable, DeValue};

use super::cluster::{ClusterConfig, read_cluster};
use super::environment::Environment;
use super::field::FieldInfo;
use super::file::{SourceFile, read_text};
use super::flags::Flags;
use super::global::{Retention, api_url_warning, read_default_cluster, read_global, read_keymap};
use super::input::{Input, Setting};
use super::notify::{Notify, Receiver};
use super::problem::{ConfigError, ConfigErrors, Origin};
use super::program::locate_program;
use super::structure;
use crate::config::column::Column;
use crate::config::keymap::Keymap;
use crate::io::cloud::digitalocean::ApiUrl;
use crate::io::ssh::Ssh;
use crate::model::cluster::{Advice, advise};
use crate::util::advice::dropscale;
use crate::util::suggest::did_you_mean;

pub const MAX_FILE_BYTES: u64 = 1024 * 1024;

#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "independent settings")]
pub struct Config {
    /// The clusters, in the order of the file. There is at least one, except from
    /// [`load_existing`].
    pub clusters: Vec<ClusterConfig>,
    /// The index of the selected cluster. `None` if there are several and none had to be selected.
    pub chosen: Option<usize>,
    pub api_url: ApiUrl,
    /// Whether all changes are forbidden.
    pub read_only: bool,
    /// The key bindings of the terminal interface.
    pub keymap: Keymap,
    /// The name of a theme, or the path of a theme file.
    pub theme: String,
    /// The number of colours that the terminal supports, as the setting `colors` writes it.
    pub(crate) colors: String,
    /// Whether the terminal interface reacts to the mouse.
    pub(crate) mouse: bool,
    /// Whether the terminal interface reads live metrics from the start.
    pub live: bool,
    /// The characters of live charts, as the setting `charts` writes them.
    pub(crate) charts: String,
    /// How droplets are reached.
    pub ssh: Ssh,
    /// Whether operations are recorded for `dropscale history`.
    pub journal: bool,
    /// Who is notified of problems.
    pub(crate) notify: Vec<Notify>,
    /// The columns of the droplet table, if they are configured.
    pub columns: Option<Vec<Column>>,
    /// How much is kept of the recordings.
    pub(crate) retention: Retention,
    pub file: Option<PathBuf>,
    /// Valid settings that are probably mistakes.
    pub warnings: Vec<String>,
    /// The subset of `warnings` that does not make `doctor` fail.
    pub(crate) notes: Vec<String>,
    /// The settings that do not belong to a cluster, with their origins.
    pub settings: Vec<Setting>,
}

impl Config {
    /// Returns the index of the selected cluster, or of the first one.
    pub fn selected(&self) -> usize {
        self.chosen.unwrap_or_default()
    }

    /// Returns the selected cluster, or the first one.
    pub fn cluster(&self) -> &ClusterConfig {
        &self.clusters[self.selected()]
    }
}

/// Whether a configuration must have a cluster.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Clusters {
    Required,
    Optional,
}

/// Loads the configuration. Flags override environment variables, which override the file.
pub fn load(flags: &Flags, environment: &Environment) -> Result<Config, ConfigErrors> {
    let path = config_path(flags, environment);
    read_path(path.as_deref(), flags, environment, Clusters::Required)
}

/// Loads the configuration to which a cluster will be added. There may be no cluster yet, and no
/// file. Environment variables that configure a cluster are ignored.
pub fn load_existing(flags: &Flags, environment: &Environment) -> Result<Config, ConfigErrors> {
    let variables: Vec<String> = cluster_variables().filter_map(|field| field.variable).collect();
    let environment = environment.without(&variables);
    let flags = Flags { cluster: None, any_cluster: true, ..flags.clone() };

    let path = flags.config.clone().or_else(|| environment.default_config_path());
    let text = match &path {
        Some(path) if path.exists() => read_file(path)?,
        _ => String::new(),
    };
    read(&text, path.as_deref(), &flags, &environment, Clusters::Optional)
}

/// Reads a configuration without flags and environment variables. `file_name` appears in error
/// messages.
pub fn parse_str(text: &str, file_name: &str) -> Result<Config, ConfigErrors> {
    let path = Path::new(file_name);
    read(text, Some(path), &Flags::default(), &Environment::default(), Clusters::Required)
}

/// Returns the configuration if it is valid and has no cluster. After `None`, call [`load`] to get
/// the clusters or the mistakes.
pub(crate) fn load_without_cluster(flags: &Flags, environment: &Environment) -> Option<Config> {
    let path = config_path(flags, environment);
    let config = read_path(path.as_deref(), flags, environment, Clusters::Optional).ok()?;
    config.clusters.is_empty().then_some(config)
}

/// Returns the path from `--config`, or else the default one if that file exists.
fn config_path(flags: &Flags, environment: &Environment) -> Option<PathBuf> {
    match &flags.config {
        Some(path) => Some(path.clone()),
        None => environment.default_config_path().filter(|path| path.exists()),
    }
}

fn read_path(
    path: Option<&Path>,
    flags: &Flags,
    environment: &Environment,
    clusters: Clusters,
) -> Result<Config, ConfigErrors> {
    let text = match path {
        Some(path) => read_file(path)?,
        None => String::new(),
    };
    read(&text, path, flags, environment, clusters)
}

fn read_file(path: &Path) -> Result<String, ConfigError> {
    read_text(path, MAX_FILE_BYTES).map_err(|error| {
        let advice = if path.exists() {
            Advice::default()
        } else {
            advise!(". {} creates a configuration file", dropscale("init"))
        };
        ConfigError::general(advise!(
            "cannot read {}: {error}{}",
            path.display().to_string(),
            advice
        ))
    })
}

/// Describes all settings, in the order of the documentation.
pub fn fields() -> Vec<FieldInfo> {
    // Reading an empty file records the description of each setting.
    let file = SourceFile::new("", "");
    let empty_input = || Input::new(&file, None, None, None);

    let mut global = empty_input();
    read_default_cluster(&mut global, &Flags::default());
    read_global(&mut global, &Flags::default());

    let mut cluster = empty_input();
    read_cluster("", &mut cluster, &|path| path.into());

    let mut keys = empty_input();
    read_keymap(&mut keys);

    [global.fields, cluster.fields, keys.fields].concat()
}

struct ClusterTable<'a> {
    name: String,
    origin: Option<Origin>,
    table: Option<&'a DeTable<'a>>,
}

fn read(
    text: &str,
    path: Option<&Path>,
    flags: &Flags,
    environment: &Environment,
    clusters: Clusters,
) -> Result<Config, ConfigErrors> {
    let name = path.map_or_default(Path::to_string_lossy);
    let file = SourceFile::new(&name, text);
    let (root, syntax_errors) = DeTable::parse_recoverable(text);
    let mut input = Input::new(&file, Some(root.get_ref()), None, Some(environment));
    structure::check(&mut input, root.get_ref());

    let default_cluster = read_default_cluster(&mut input, flags);
    let mut config = read_global(&mut input, flags);
    input.warnings.extend(api_url_warning(&config, flags, environment));
    config.keymap = read_keymap(&mut input);

    let tables = cluster_tables(&file, root.get_ref(), environment);
    let has_mistakes = !input.problems.is_empty() || !syntax_errors.is_empty();
    if tables.is_empty() && clusters == Clusters::Required && !has_mistakes {
        input.problems.push(no_cluster(path, environment));
    }
    let may_choose_none = flags.any_cluster && !configures_cluster(environment);
    config.chosen = choose(&tables, default_cluster.as_deref(), may_choose_none, &mut input);

    let folder = path.and_then(Path::parent).unwrap_or(Path::new(""));
    let resolve = |path: &str| environment.resolve(path, folder);
    locate_receivers(&mut config.notify, &resolve);
    read_clusters(tables, &mut config, &mut input, &resolve);

    check_overlap(&config.clusters, &mut input);
    report_syntax_errors(&file, &syntax_errors, &mut input.problems);
    if !input.problems.is_empty() {
        return Err(ConfigErrors::new(input.problems));
    }

    config.file = path.map(Path::to_owned);
    config.warnings = input.warnings;
    config.notes = input.notes;
    config.settings = input.settings;
    Ok(config)
}

fn locate_receivers(entries: &mut [Notify], resolve: &dyn Fn(&str) -> PathBuf) {
    for notify in entries {
        if let Receiver::Command(words) = &mut notify.receiver {
            locate_program(words, resolve);
        }
    }
}

/// Adds the clusters to `config`.
fn read_clusters<'a>(
    tables: Vec<ClusterTable<'a>>,
    config: &mut Config,
    input: &mut Input<'a>,
    resolve: &dyn Fn(&str) -> PathBuf,
) {
    for (index, ClusterTable { name, origin, table }) in tables.into_iter().enumerate() {
        // Environment variables only apply to the selected cluster.
        let environment = if index == config.selected() { input.environment } else { None };
        let mut cluster_input = Input::new(&input.file, table, origin, environment);
        config.clusters.push(read_cluster(&name, &mut cluster_input, resolve));

        input.problems.append(&mut cluster_input.problems);
        input.warnings.append(&mut cluster_input.warnings);
        input.notes.append(&mut cluster_input.notes);
    }

    // No cluster may delete a snapshot that another one is configured to use.
    let snapshots: Vec<String> =
        config.clusters.iter().map(|cluster| cluster.spec.snapshot.clone()).collect();
    for cluster in &mut config.clusters {
        Arc::make_mut(&mut cluster.policy).snapshots.configured.clone_from(&snapshots);
    }
}

/// Returns the clusters of the file. Without any, the environment variables can configure one.
fn cluster_tables<'a>(
    file: &SourceFile<'_>,
    root: &'a DeTable<'a>,
    environment: &Environment,
) -> Vec<ClusterTable<'a>> {
    let mut tables = Vec::new();
    if let Some(DeValue::Table(clusters)) = root.get("clusters").map(toml::Spanned::get_ref) {
        for (name, value) in clusters {
            if let DeValue::Table(table) = value.get_ref() {
                tables.push(ClusterTable {
                    name: name.get_ref().to_string(),
                    origin: Some(file.origin(&name.span())),
                    table: Some(table),
                });
            }
        }
    }

    if tables.is_empty() && configures_cluster(environment) {
        let name = environment.variable("CLUSTER_TAG").unwrap_or("cluster").to_owned();
        tables.push(ClusterTable { name, origin: None, table: None });
    }
    tables
}

pub(super) fn cluster_variables() -> impl Iterator<Item = FieldInfo> {
    fields().into_iter().filter(|field| field.section.in_cluster && field.variable.is_some())
}

fn configures_cluster(environment: &Environment) -> bool {
    cluster_variables()
        .any(|field| field.variable.is_some_and(|name| environment.variable(&name).is_some()))
}

fn no_cluster(path: Option<&Path>, environment: &Environment) -> ConfigError {
    if path.is_none()
        && let Some(service) = environment.service_files()
    {
        return ConfigError::general(service.explain_missing_config());
    }

    ConfigError::general(match (path, environment.default_config_path()) {
        (Some(path), _) => {
            format!("{} configures no cluster. Add a table [clusters.web]", path.display()).into()
        }
        (None, Some(path)) => {
            let path = path.display();
            advise!(
                "no configuration found. Run {} to create {path}, `dropscale` to see your \
                 droplets, or {} to try dropscale",
                dropscale("init"),
                dropscale("demo")
            )
        }
        (None, None) => "no configuration found. Pass a file with --config".into(),
    })
}

/// Returns the index of the selected cluster.
fn choose(
    tables: &[ClusterTable<'_>],
    wanted: Option<&str>,
    may_choose_none: bool,
    input: &mut Input<'_>,
) -> Option<usize> {
    let names: Vec<&str> = tables.iter().map(|table| table.name.as_str()).collect();
    let known = names.join(", ");

    if let Some(wanted) = wanted {
        let index = names.iter().position(|name| *name == wanted);
        if index.is_none() && !names.is_empty() {
            let suggestion = did_you_mean(wanted, names);
            let text = format!("unknown cluster {wanted:?} (configured: {known}){suggestion}");
            input.problem("default_cluster", text);
        }
        return index;
    }

    if names.len() <= 1 {
        return Some(0);
    }
    if !may_choose_none {
        let text = format!(
            "several clusters are configured. Choose one with --cluster or default_cluster: {known}"
        );
        input.problems.push(ConfigError::general(text));
    }
    None
}

/// Reports clusters with the same tag as a mistake, and warns of those with the same prefix.
fn check_overlap(clusters: &[ClusterConfig], input: &mut Input<'_>) {
    let mut cluster_by_tag = BTreeMap::new();
    let mut cluster_by_prefix = BTreeMap::new();
    for cluster in clusters {
        let name = &cluster.spec.name;
        let tag = &cluster.spec.tag;
        let prefix = &cluster.spec.clone_prefix;
        if tag.is_empty() || prefix.is_empty() {
            // The missing setting has already been reported.
            continue;
        }

        if let Some(other) = cluster_by_tag.insert(tag.to_ascii_lowercase(), name) {
            let setting = cluster.settings.iter().find(|setting| setting.key == "tag");
            let origin = setting.map(|setting| setting.origin.clone());
            let text = format!(
                "clusters {other:?} and {name:?} have the same tag {tag:?}. Each cluster needs \
                 its own"
            );
            input.problems.push(ConfigError { origin, text: text.into() });
        } else if let Some(other) = cluster_by_prefix.insert(prefix, name) {
            input.warnings.push(format!(
                "clusters {other:?} and {name:?} have the same clone_prefix {prefix:?}, so their \
                 clones get the same names. Use a different prefix for each cluster"
            ));
        }
    }
}

/// Adds the syntax errors, and drops other problems on the same lines: they are consequences.
fn report_syntax_errors(
    file: &SourceFile<'_>,
    errors: &[toml::de::Error],
    problems: &mut Vec<ConfigError>,
) {
    let syntax_errors: Vec<ConfigError> = errors.iter().map(|error| file.describe(error)).collect();
    let broken_lines: Vec<usize> = syntax_errors.iter().filter_map(line_number).collect();

    problems
        .retain(|problem| line_number(problem).is_none_or(|line| !broken_lines.contains(&line)));
    problems.extend(syntax_errors);
}

fn line_number(problem: &ConfigError) -> Option<usize> {
    match &problem.origin {
        Some(Origin::File(place)) => Some(place.line),
        _ => None,
    }
}
