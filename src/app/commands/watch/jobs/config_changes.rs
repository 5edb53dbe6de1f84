//! Shows what a person has changed in the editor that `:config` has opened.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use crate::app::program::config_watch::keep_identity;
use crate::app::program::console::{Console, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::options::Global;
use crate::config::{self, Config, Environment, Flags};
use crate::model::cluster::ToAdvice;
use crate::tui::job::JobScope;
use crate::util::ink::Ink;

/// The settings that the interface only reads when it starts, besides those that choose its droplets.
const READ_AT_START: [&str; 9] = [
    "auto",
    "colors",
    "default_cluster",
    "journal",
    "mouse",
    "read_only",
    "recording_days",
    "recording_mb",
    "theme",
];

pub fn show(
    scope: &JobScope,
    global: &Global,
    environment: &Environment,
    console: Console,
) -> Result<Exit, Failure> {
    let style = console.style;
    let flags = Flags { any_cluster: true, ..global.flags.clone() };
    let mut after = match config::load(&flags, environment) {
        Ok(config) => config,
        Err(errors) => {
            console.fail(&Failure::new(Exit::Usage, errors.to_advice()));
            console.print("\ndropscale keeps using the last valid configuration.\n")?;
            return Ok(Exit::Usage);
        }
    };
    let Some(before) = scope.config.as_deref() else { return Ok(Exit::Done) };

    let changes = list_changes(before, &after);
    if changes.is_empty() {
        console.print("No setting has changed.\n")?;
        return Ok(Exit::Done);
    }
    let mut text = style.paint(Ink::Strong, "These settings have changed:") + "\n";
    for change in changes {
        let _ = writeln!(text, "  {}", safe(&change, style));
    }
    text.push_str(
        "\nThis dropscale uses them within ten seconds, or after its running operation.\n",
    );
    console.print(&text)?;

    if let Some(host) = &scope.other_scaler {
        console.warn(&format!(
            "autoscaling runs on {host}, and this machine has its own file. Unless that service \
             reads the same one, make the change there too"
        ));
    }
    let mut needs_restart = keep_identity(&mut after, before);
    let names = |config: &Config| -> Vec<String> {
        config.clusters.iter().map(|cluster| cluster.spec.name.clone()).collect()
    };
    if names(before) != names(&after) {
        needs_restart.push("list of clusters".to_owned());
    }
    let (old, new) = (values(before), values(&after));
    let is_read_at_start = |key: &&String| {
        let name = key.rsplit('.').next().unwrap_or_default();
        !key.starts_with("keys.") && READ_AT_START.contains(&name)
    };
    let edited = new.keys().filter(|key| old.get(*key) != new.get(*key));
    needs_restart.extend(edited.filter(is_read_at_start).cloned());
    if !needs_restart.is_empty() {
        console.warn(&format!("restart dropscale to use the new {}", needs_restart.join(", ")));
    }
    for warning in after.warnings.iter().filter(|warning| !before.warnings.contains(warning)) {
        console.warn(warning);
    }
    Ok(Exit::Done)
}

/// Returns a line for each setting whose value differs, such as `clusters.web.max: 8 → 12`.
fn list_changes(before: &Config, after: &Config) -> Vec<String> {
    let (old, new) = (values(before), values(after));
    let keys: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    let mut lines = Vec::new();
    for key in keys.into_iter().filter(|key| old.get(*key) != new.get(*key)) {
        let [old, new] = [&old, &new].map(|values| values.get(key).map_or("not set", |it| it));
        lines.push(format!("{key}: {old} → {new}"));
    }
    // The addresses of receivers are secret.
    if before.notify != after.notify {
        lines.push("notify: the receivers or their events".to_owned());
    }
    lines
}

fn values(config: &Config) -> BTreeMap<String, String> {
    let mut values = BTreeMap::new();
    for setting in &config.settings {
        values.insert(setting.key.clone(), setting.value.clone());
    }
    for cluster in &config.clusters {
        for setting in &cluster.settings {
            let key = format!("clusters.{}.{}", cluster.spec.name, setting.key);
            values.insert(key, setting.value.clone());
        }
    }
    for binding in config.keymap.listed_bindings().iter().filter(|binding| binding.is_custom) {
        values.insert(format!("keys.{}", binding.name), config.keymap.format_keys(binding));
    }
    values
}
