//! Writes the configuration of a new cluster: only the settings that it needs, each with a comment.

use std::fmt::Write;
use std::time::Duration;

use toml::Value;

use crate::model::cluster::format_duration;
use crate::model::policy::{Policy, Thresholds};

const HEAD: &str = "\
# Configuration of dropscale. `dropscale init --print` shows all settings. Do not store the API \
                    token here.
";

/// The target that suits most web applications: it leaves room for peaks until new droplets have
/// booted.
const RECOMMENDED_CPU_TARGET: i64 = 60;

/// What a cluster without a load balancer usually needs.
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

impl NewCluster {
    pub fn table(&self) -> String {
        let text = |key: &str, value: &str| format!("{key} = {}", Value::from(value));
        let mut lines = vec![
            (text("tag", &self.tag), "All droplets with this tag belong to the cluster."),
            (text("base_droplet", &self.base_droplet), "It is never removed."),
            (
                text("snapshot", &self.snapshot),
                "New droplets are created from it, until `deploy` releases another.",
            ),
            (
                text("clone_prefix", &self.clone_prefix),
                "The names of new droplets start with this.",
            ),
            match self.load_balancer.as_str() {
                "" => ("load_balancer = false".to_owned(), "The droplets fetch their own work."),
                name => (text("load_balancer", name), "It sends requests to healthy droplets."),
            },
            ("min = 1".to_owned(), "The minimum number of healthy droplets."),
            (format!("max = {}", self.max), "The maximum number of droplets. It limits the costs."),
        ];
        if let Some(key) = &self.ssh_key {
            lines.push((
                format!("clone.ssh_keys = [\"{key}\"]"),
                "It can log in to new droplets as root.",
            ));
        }
        if self.scaling_interval != Policy::default().scaling_interval {
            let interval = text("scaling_interval", &format_duration(self.scaling_interval));
            lines.push((interval, "How long autoscaling waits after each operation."));
        }
        if self.thresholds.is_none() {
            let target = format!("target.cpu = {RECOMMENDED_CPU_TARGET}");
            lines.push((target, "Add and remove droplets to keep the CPU at this percentage."));
            if !self.load_balancer.is_empty() {
                lines.push((
                    text("forecast", "full"),
                    "Learn from the last two weeks what will be needed.",
                ));
            }
        }
        // Older versions would refuse it.
        lines.push((
            "# release.keep_snapshots = 5".to_owned(),
            "Delete older snapshots that `deploy` took.",
        ));
        if self.load_balancer.is_empty() {
            lines.extend(JOB_EXAMPLES.map(|(setting, comment)| (format!("# {setting}"), comment)));
        }
        let mut table = format!("[clusters.{}]\n", key(&self.name));
        let width = lines.iter().map(|(setting, _)| setting.chars().count()).max().unwrap_or(0);
        for (setting, comment) in lines {
            let _ = writeln!(table, "{setting:<width$}  # {comment}");
        }
        if let Some((up, down)) = &self.thresholds {
            table.push_str(&self.threshold_table(
                "scale_up",
                "Add a droplet if any metric crosses its threshold.",
                up,
            ));
            table.push_str(&self.threshold_table(
                "scale_down",
                "Remove one if all metrics have crossed theirs.",
                down,
            ));
        }
        table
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
        if text.trim().is_empty() {
            return format!("{HEAD}\n{}", self.table());
        }
        let default = default_cluster.map_or_else(String::new, |name| {
            format!(
                "default_cluster = {}  # Commands use it without --cluster.\n",
                Value::from(name)
            )
        });
        format!("{default}{}\n\n{}", text.trim_end(), self.table())
    }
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
        let (before, after) = (parse_str(&first, "a").unwrap(), parse_str(&both, "a").unwrap());
        assert_eq!(after.cluster().spec, before.cluster().spec);
        assert_eq!((after.clusters.len(), after.read_only), (2, true));
    }

    #[test]
    fn thresholds_replace_the_target() {
        let up = [(Metric::Load, 0.7), (Metric::FreeMemory, 300.0)].into();
        let (scaling_interval, thresholds) =
            (Duration::from_secs(300), Some((up, [(Metric::Load, 0.3)].into())));
        let text = NewCluster { scaling_interval, thresholds, ..cluster("web") }.add_to("", None);
        let policy = parse_str(&text, "config.toml").unwrap().cluster().policy.clone();
        assert_eq!(
            (policy.targets.len(), policy.scale_up.len(), policy.scale_down.len()),
            (0, 2, 1)
        );
        assert_eq!(policy.scaling_interval, Duration::from_secs(300));
    }
}
