//! Answers a setting that is typed into the palette, such as `max 12`. The interface never writes
//! the configuration, so it says where to change it.

use super::edit_config;
use crate::config::keymap::{KeyAction, KeyContext};
use crate::config::{Config, Origin, Setting};
use crate::model::cluster::Metric;
use crate::tui::command::parse_limit;
use crate::tui::status::autoscaling::other_scaler;
use crate::tui::view::Context;

pub enum SettingAnswer {
    Text(String),
    /// A target that can be tried on past traffic first. `advice` says how to set it.
    CpuTarget {
        percent: f64,
        advice: String,
    },
}

/// Returns `None` if the line is not a limit or a target with a value.
pub fn explain_setting(line: &str, context: &Context) -> Option<SettingAnswer> {
    if context.cluster.group.is_some() {
        return None;
    }

    let line = line.to_lowercase().replace('=', " ");
    let words: Vec<&str> = line.split_whitespace().collect();
    Some(match words[..] {
        [key @ ("min" | "max"), value] => SettingAnswer::Text(explain_limit(key, value, context)),
        ["target", value] if Metric::ALL.iter().any(|metric| metric.key() == value) => return None,
        ["target", value] => explain_target(main_target(context), value, context),
        ["target", name, value] => explain_target(find_metric(name, context)?, value, context),
        [key, value] => {
            explain_target(find_metric(key.strip_prefix("target.")?, context)?, value, context)
        }
        _ => return None,
    })
}

fn explain_limit(key: &str, value: &str, context: &Context) -> String {
    let count = match parse_limit(value) {
        Ok(count) => count,
        Err(mistake) => return mistake,
    };

    let lasting = describe_change(key, &count.to_string(), context);
    let palette_key = context.first_key(KeyContext::Page, KeyAction::Palette);
    format!(
        "{lasting}\n\nTo change it for a while, on every machine:\n\n  {palette_key}limits --{key} \
         {count} --until 6h"
    )
}

fn explain_target(metric: Metric, value: &str, context: &Context) -> SettingAnswer {
    let Ok(target @ 0.01..=f64::MAX) = value.trim_end_matches('%').parse::<f64>() else {
        return SettingAnswer::Text(format!("{value:?} is not a positive number"));
    };
    if matches!(metric, Metric::Cpu | Metric::Memory) && target > 100.0 {
        let text = format!("The target for {} is a percentage, up to 100", metric.title());
        return SettingAnswer::Text(text);
    }

    let key = format!("target.{}", metric.key());
    let is_in_use = context.cluster.policy.targets.get(&metric) == Some(&target);
    let advice = if is_in_use && other_scaler(context.cluster).is_none() {
        describe_no_change(&key, &target.to_string())
    } else {
        describe_change(&key, &target.to_string(), context)
    };
    // A backtest replays the requests of a load balancer.
    if metric == Metric::Cpu && target >= 1.0 && context.cluster.spec.has_load_balancer() {
        return SettingAnswer::CpuTarget { percent: target, advice };
    }
    SettingAnswer::Text(advice)
}

/// Returns the metric that a target without a name means.
fn main_target(context: &Context) -> Metric {
    let targets = &context.cluster.policy.targets;
    if targets.contains_key(&Metric::Cpu) {
        return Metric::Cpu;
    }
    targets.keys().copied().find(|metric| metric.own_kind().is_none()).unwrap_or(Metric::Cpu)
}

/// Finds a metric that has a target already, or else the CPU usage.
fn find_metric(name: &str, context: &Context) -> Option<Metric> {
    let mut metrics = context.cluster.policy.targets.keys().copied().chain([Metric::Cpu]);
    metrics.find(|metric| metric.own_kind().is_none() && metric.key() == name)
}

fn describe_no_change(key: &str, value: &str) -> String {
    format!("{key} is {value} already, so there is nothing to change.")
}

fn describe_change(key: &str, value: &str, context: &Context) -> String {
    let name = &context.cluster.spec.name;
    let line = format!("\n\n  {key} = {value}");
    if let Some(other) = other_scaler(context.cluster) {
        let host = &other.host;
        return format!("Autoscaling runs on {host}. Set this in the configuration there:{line}");
    }

    let Some(config) = context.config else {
        return format!("Set this in your configuration file, under [clusters.{name}]:{line}");
    };
    let setting = find_setting(key, name, config);
    if setting.is_some_and(|it| it.value == value) {
        return describe_no_change(key, value);
    }

    let mut editor = String::new();
    if edit_config(context).is_ok() {
        let palette = context.first_key(KeyContext::Page, KeyAction::Palette);
        editor = format!("\n\n`{palette}config` opens the file.");
    }
    match (setting.map(|it| &it.origin), &config.file) {
        // The line can be in a table such as `[clusters.web.target]`, where it has a shorter name.
        (Some(Origin::File(place)), _) if key.contains('.') => {
            let (number, file) = (place.line, &place.file);
            format!("Change line {number} of {file}, so that {key} is {value}.{editor}")
        }
        (Some(Origin::File(place)), _) => {
            format!("Change line {} of {}:{line}{editor}", place.line, place.file)
        }
        (Some(Origin::Variable(variable)), _) => {
            format!("Start dropscale again with this variable:\n\n  {variable}={value}")
        }
        (_, Some(file)) => {
            format!("Add this to {}, under [clusters.{name}]:{line}{editor}", file.display())
        }
        (_, None) => {
            format!("There is no configuration file. Run `dropscale init`, and then set:{line}")
        }
    }
}

fn find_setting<'a>(key: &str, cluster: &str, config: &'a Config) -> Option<&'a Setting> {
    let cluster = config.clusters.iter().find(|other| other.spec.name == cluster)?;
    cluster.settings.iter().find(|setting| setting.key == key)
}
