//! Writes the configuration of a new cluster: only the settings that it needs, each with a comment.

use std::fmt::Write;
use std::ops::Range;
use std::time::Duration;

use toml::Value;
use toml::de::DeTable;

use crate::model::cluster::format_duration;
use crate::model::policy::{Policy, Thresholds};

const HEAD: &str = "\
# Configuration of dropscale. `dropscale init --print` shows all settings. Do not store the API \
                    token here.
";

/// The target that suits most web applications: it leaves room for peaks until new droplets have
/// booted.
const RECOMMENDED_CPU_TARGET: i64 = 60;

/// Example settings for a cluster of queue workers, each with its comment.
const JOB_EXAMPLES: [(&str, &str); 4] = [
    (
        r#"clone.drain = { ssh = "systemctl stop worker" }"#,
        "Stops a queue worker, and succeeds once it is idle.",
    ),
    (
        r#"clone.check = { ssh = "systemctl is-active worker" }"#,
        "Succeeds while a queue worker is healthy.",
    ),
    (
        r#"metrics.backlog.command = "/usr/local/bin/count-jobs""#,
        "Prints the number of waiting and running jobs.",
    ),
    ("metrics.backlog.per_droplet = 8", "How many of them need one droplet."),
];

/// A cluster to add to the configuration.
#[derive(Debug, Clone, PartialEq)]
pub struct NewCluster {
    pub name: String,
    pub tag: String,
    /// The base droplet's name or id.
    pub base_droplet: String,
    /// The snapshot's name or id.
    pub snapshot: String,
    pub clone_prefix: String,
    /// The load balancer's name or id. Empty if there is none.
    pub load_balancer: String,
    /// The id of the SSH key that new droplets get.
    pub ssh_key: Option<String>,
    /// The maximum number of droplets.
    pub max: usize,
    /// The cooldown.
    pub scaling_interval: Duration,
    /// Thresholds for scaling up and down. Without them, the cluster gets a target.
    pub thresholds: Option<(Thresholds, Thresholds)>,
}

/// A line of the file: a setting, and the comment behind it.
struct Line {
    setting: String,
    comment: &'static str,
}

impl Line {
    fn new(setting: impl Into<String>, comment: &'static str) -> Self {
        Self { setting: setting.into(), comment }
    }

    fn quoted(key: &str, value: &str, comment: &'static str) -> Self {
        Self::new(format!("{key} = {}", Value::from(value)), comment)
    }
}

impl NewCluster {
    pub fn table(&self) -> String {
        let mut lines = self.basic_lines();
        lines.extend(self.optional_lines());
        lines.extend(self.example_lines());

        let mut table = format!("[clusters.{}]\n", key(&self.name));
        let width = lines.iter().map(|line| line.setting.chars().count()).max().unwrap_or(0);
        for Line { setting, comment } in lines {
            let _ = writeln!(table, "{setting:<width$}  # {comment}");
        }

        if let Some((up, down)) = &self.thresholds {
            let up_comment = "Add a droplet if any metric crosses its threshold.";
            let down_comment = "Remove one if all metrics have crossed theirs.";
            table.push_str(&self.threshold_table("scale_up", up_comment, up));
            table.push_str(&self.threshold_table("scale_down", down_comment, down));
        }
        table
    }

    fn basic_lines(&self) -> Vec<Line> {
        vec![
            Line::quoted("tag", &self.tag, "All droplets with this tag belong to the cluster."),
            Line::quoted("base_droplet", &self.base_droplet, "It is never removed."),
            Line::quoted(
                "snapshot",
                &self.snapshot,
                "New droplets are created from it, until `deploy` releases another.",
            ),
            Line::quoted(
                "clone_prefix",
                &self.clone_prefix,
                "The names of new droplets start with this.",
            ),
            match self.load_balancer.as_str() {
                "" => Line::new("load_balancer = false", "The droplets fetch their own work."),
                name => {
                    Line::quoted("load_balancer", name, "It sends requests to healthy droplets.")
                }
            },
            Line::new("min = 1", "The minimum number of healthy droplets."),
            Line::new(
                format!("max = {}", self.max),
                "The maximum number of droplets. It limits the costs.",
            ),
        ]
    }

    fn optional_lines(&self) -> Vec<Line> {
        let mut lines = Vec::new();
        if let Some(key) = &self.ssh_key {
            let comment = "It can log in to new droplets as root.";
            lines.push(Line::new(format!("clone.ssh_keys = [\"{key}\"]"), comment));
        }

        if self.scaling_interval != Policy::default().scaling_interval {
            let interval = format_duration(self.scaling_interval);
            let comment = "How long autoscaling waits after each operation.";
            lines.push(Line::quoted("scaling_interval", &interval, comment));
        }

        if self.thresholds.is_none() {
            let comment = if self.load_balancer.is_empty() {
                "Add and remove droplets to keep the CPU at this percentage."
            } else {
                "The usual CPU. The forecast lets known peaks take it up to 80."
            };
            lines.push(Line::new(format!("target.cpu = {RECOMMENDED_CPU_TARGET}"), comment));
            if !self.load_balancer.is_empty() {
                let comment = "Learn from the last two weeks what will be needed.";
                lines.push(Line::quoted("forecast", "full", comment));
            }
        }
        lines
    }

    /// Returns the lines that are commented out.
    fn example_lines(&self) -> Vec<Line> {
        // `keep_snapshots` is only an example, because older versions would refuse the setting.
        let mut lines = vec![Line::new(
            "# release.keep_snapshots = 5",
            "Delete older snapshots that `deploy` took.",
        )];
        if self.load_balancer.is_empty() {
            for (setting, comment) in JOB_EXAMPLES {
                lines.push(Line::new(format!("# {setting}"), comment));
            }
        }
        lines
    }

    fn threshold_table(&self, name: &str, comment: &str, thresholds: &Thresholds) -> String {
        let lines =
            thresholds.iter().map(|(metric, value)| format!("{} = {value}\n", metric.key()));
        format!(
            "\n# {comment}\n[clusters.{}.{name}]\n{}",
            key(&self.name),
            lines.collect::<String>()
        )
    }

    /// Returns the text of a configuration file with this cluster at its end. Nothing else changes,
    /// except that `default_cluster` may be added at the beginning.
    pub fn add_to(&self, text: &str, default_cluster: Option<&str>) -> String {
        let text = without_byte_order_mark(text);
        if text.trim().is_empty() {
            return format!("{HEAD}\n{}", self.table());
        }

        let default = match default_cluster.map(Value::from) {
            Some(name) => {
                format!("default_cluster = {name}  # Commands use it without --cluster.\n")
            }
            None => String::new(),
        };
        format!("{default}{}\n\n{}", text.trim_end(), self.table())
    }
}

pub(crate) fn ssh_user_line(user: &str) -> String {
    format!("ssh_user = {}  # The user for shells, commands and logs.\n", Value::from(user))
}

/// Returns the text of a configuration file with this `ssh_user`. Comments and all other settings
/// stay.
pub(crate) fn with_ssh_user(text: &str, user: &str) -> String {
    let mut text = without_byte_order_mark(text).to_owned();
    if let Some(span) = find_ssh_user(&text) {
        text.replace_range(span, &Value::from(user).to_string());
        return text;
    }

    // The setting must come before the first table.
    let start = if text.starts_with(HEAD) { HEAD.len() } else { 0 };
    text.insert_str(start, &ssh_user_line(user));
    text
}

/// Returns where the value of `ssh_user` is in a configuration file.
fn find_ssh_user(text: &str) -> Option<Range<usize>> {
    let root = DeTable::parse(text).ok()?.into_inner();
    let value = root.get("ssh_user")?;
    if value.get_ref().is_table() { None } else { Some(value.span()) }
}

/// Removes the mark of some editors, which would be invalid TOML behind a line that we add.
fn without_byte_order_mark(text: &str) -> &str {
    text.trim_start_matches('\u{feff}')
}

/// Quotes a name that is not a bare key.
fn key(name: &str) -> String {
    let is_bare = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_' || c == '-');
    if is_bare { name.to_owned() } else { Value::from(name).to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::parse_str;
    use crate::model::cluster::Metric;

    fn cluster(name: &str) -> NewCluster {
        NewCluster {
            name: name.to_owned(),
            tag: name.to_owned(),
            base_droplet: format!("{name}-1"),
            snapshot: format!("{name} \"snapshot\""),
            clone_prefix: name.chars().filter(char::is_ascii_alphanumeric).collect(),
            load_balancer: format!("{name}-lb"),
            ssh_key: Some("289794".to_owned()),
            max: 7,
            scaling_interval: Duration::from_secs(120),
            thresholds: None,
        }
    }

    #[test]
    fn a_new_file_is_short_and_valid() {
        let text = cluster("env:web").add_to("", None);
        assert!(text.lines().count() < 16, "{text}");
        let config = parse_str(&text, "config.toml").unwrap();
        assert!(config.warnings.is_empty(), "{:?}", config.warnings);
        assert_eq!(
            (config.cluster().policy.max, config.cluster().spec.name.as_str()),
            (7, "env:web")
        );
        assert_eq!(config.cluster().policy.targets, [(Metric::Cpu, 60.0)].into());
        assert_eq!(config.cluster().spec.clone.ssh_keys, ["289794"]);
        assert_eq!(config.cluster().spec.snapshot, "env:web \"snapshot\"");
    }

    #[test]
    fn a_second_cluster_changes_nothing_for_the_first() {
        let first = format!("# Mine.\nread_only = true\n\n{}", cluster("web").table());
        let both = cluster("api").add_to(&first, Some("web"));
        assert!(both.contains(first.trim_end()), "{both}");
        let before = parse_str(&first, "a").unwrap();
        let after = parse_str(&both, "a").unwrap();
        assert_eq!(after.cluster().spec, before.cluster().spec);
        assert_eq!((after.clusters.len(), after.read_only), (2, true));
    }

    #[test]
    fn a_line_is_not_added_before_a_byte_order_mark() {
        let plain = cluster("web").table();
        let marked = format!("\u{feff}{plain}");
        let add_cluster = |text| cluster("api").add_to(text, Some("web"));
        assert_eq!(add_cluster(&marked), add_cluster(&plain));
        assert_eq!(with_ssh_user(&marked, "ops"), with_ssh_user(&plain, "ops"));
    }

    #[test]
    fn thresholds_replace_the_target() {
        let up = [(Metric::Load, 0.7), (Metric::FreeMemory, 300.0)].into();
        let scaling_interval = Duration::from_secs(300);
        let thresholds = Some((up, [(Metric::Load, 0.3)].into()));
        let text = NewCluster { scaling_interval, thresholds, ..cluster("web") }.add_to("", None);
        let policy = parse_str(&text, "config.toml").unwrap().cluster().policy.clone();
        assert_eq!(
            (policy.targets.len(), policy.scale_up.len(), policy.scale_down.len()),
            (0, 2, 1)
        );
        assert_eq!(policy.scaling_interval, Duration::from_secs(300));
    }
}
