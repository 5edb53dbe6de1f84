//! Finds, loads and checks scenarios.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::{Scenario, size};
use crate::model::cluster::{CloneSpec, ClusterSpec, LogSource, Timing};
use crate::util::input::read_small_file;
use crate::util::text::group_digits;
use crate::util::token::hide_tokens;

/// The most resources of each kind at the start of a scenario. All of them are kept in memory.
const MAX_RESOURCES: usize = 10_000;

#[derive(Debug, thiserror::Error)]
pub enum ScenarioError {
    /// No built-in scenario and no file has this name.
    #[error(
        "unknown scenario {0:?}. Pass a file or one of {names}",
        names = Scenario::names().join(", ")
    )]
    Unknown(String),
    /// The file cannot be read.
    #[error("cannot read the scenario {path}: {error}", path = path.display())]
    Unreadable { path: PathBuf, error: std::io::Error },
    #[error("the scenario {name} is invalid: {problem}")]
    Invalid { name: String, problem: String },
}

/// The names and files of the built-in scenarios.
const EMBEDDED: [(&str, &str); 15] = [
    ("demo", include_str!("../../assets/scenarios/demo.toml")),
    ("shop", include_str!("../../assets/scenarios/shop.toml")),
    ("account", include_str!("../../assets/scenarios/account.toml")),
    ("night", include_str!("../../assets/scenarios/night.toml")),
    ("calm", include_str!("../../assets/scenarios/calm.toml")),
    ("burst", include_str!("../../assets/scenarios/burst.toml")),
    ("flaky", include_str!("../../assets/scenarios/flaky.toml")),
    ("by-tag", include_str!("../../assets/scenarios/by-tag.toml")),
    ("large", include_str!("../../assets/scenarios/large.toml")),
    ("empty-metrics", include_str!("../../assets/scenarios/empty-metrics.toml")),
    ("pages", include_str!("../../assets/scenarios/pages.toml")),
    ("plain", include_str!("../../assets/scenarios/plain.toml")),
    ("guide", include_str!("../../assets/scenarios/guide.toml")),
    ("busy", include_str!("../../assets/scenarios/busy.toml")),
    ("tutorial", include_str!("../../assets/scenarios/tutorial.toml")),
];

impl Scenario {
    /// Returns the configuration for the cluster.
    pub fn cluster_spec(&self) -> ClusterSpec {
        ClusterSpec {
            name: self.cluster.tag.clone(),
            tag: self.cluster.tag.clone(),
            base_droplet: self.cluster.base.clone(),
            snapshot: self.cluster.snapshot.clone(),
            clone_prefix: self.cluster.prefix.clone(),
            load_balancer: self.load_balancer.name.clone(),
            clone: CloneSpec::default(),
            logs: LogSource::default(),
            protect: Vec::new(),
            timing: Timing::default(),
        }
    }

    pub fn names() -> Vec<&'static str> {
        EMBEDDED.iter().map(|(name, _)| *name).collect()
    }

    /// Returns the name and the description of each built-in scenario. Every start builds the help,
    /// so this parses none of them.
    pub(crate) fn descriptions() -> impl Iterator<Item = (&'static str, &'static str)> {
        let find = |text: &'static str| {
            text.lines().find_map(|line| line.strip_prefix("description = \""))
        };
        EMBEDDED
            .iter()
            .map(move |(name, text)| (*name, find(text).unwrap_or_default().trim_end_matches('"')))
    }

    pub fn named(name: &str) -> Result<Self, ScenarioError> {
        let (_, text) = EMBEDDED
            .iter()
            .find(|(n, _)| *n == name)
            .ok_or_else(|| ScenarioError::Unknown(name.to_owned()))?;
        Self::parse(text, name)
    }

    pub fn load(path: &Path) -> Result<Self, ScenarioError> {
        let text = read_small_file(path)
            .map_err(|error| ScenarioError::Unreadable { path: path.to_owned(), error })?;
        let scenario = Self::parse(&text, &path.display().to_string())?;
        Ok(Self { folder: path.parent().map(Path::to_owned), ..scenario })
    }

    /// Returns a built-in scenario, or loads a file.
    pub fn named_or_file(name: &str) -> Result<Self, ScenarioError> {
        match Self::named(name) {
            Err(unknown @ ScenarioError::Unknown(_)) if !Path::new(name).exists() => Err(unknown),
            Err(ScenarioError::Unknown(_)) => Self::load(Path::new(name)),
            result => result,
        }
    }

    /// Parses a scenario. `name` is used in errors.
    pub fn parse(text: &str, name: &str) -> Result<Self, ScenarioError> {
        let invalid = |problem: String| ScenarioError::Invalid { name: name.to_owned(), problem };
        let scenario: Self =
            toml::from_str(text).map_err(|error| invalid(hide_tokens(&error.to_string())))?;
        scenario.check().map_err(invalid)?;
        Ok(scenario)
    }

    fn check(&self) -> Result<(), String> {
        check_share("boot.jitter", self.boot.jitter)?;
        check_share("boot.stuck", self.boot.stuck)?;
        check_share("boot.vanish", self.boot.vanish)?;
        check_share("boot.sick", self.boot.sick)?;
        check_share("metrics.silent", self.metrics.silent)?;
        check_share("consistency.late_share", self.consistency.late_share)?;
        check_share("consistency.lag_jitter", self.consistency.lag_jitter)?;
        for droplets in &self.droplets {
            check_share("droplets.cpu", droplets.cpu)?;
            check_share("droplets.disk", droplets.disk)?;
        }
        for fault in &self.faults {
            check_share("the probability of a fault", fault.probability)?;
        }

        self.check_counts()?;
        if self.metrics.step < Duration::from_secs(1) {
            return Err("metrics.step must be at least 1s".to_owned());
        }
        if self.latency.min > self.latency.max {
            return Err("latency.min must not be greater than latency.max".to_owned());
        }

        for droplets in &self.droplets {
            check_size("droplets", &droplets.size)?;
        }
        check_size("cluster", &self.cluster.size)
    }

    fn check_counts(&self) -> Result<(), String> {
        let others = self.others;
        let groups = self.droplets.iter().map(|group| u32::from(group.count));
        let base_and_more = [1, self.cluster.clones, others.droplets, others.pool_droplets];
        let droplets = groups.chain(base_and_more).fold(0, u32::saturating_add);

        for (kind, count) in [
            ("droplets", droplets),
            ("snapshots", others.snapshots),
            ("load balancers", others.load_balancers),
            ("tags", others.tags),
            ("SSH keys", self.account.ssh_keys),
        ] {
            if count as usize > MAX_RESOURCES {
                return Err(format!("it has more than {} {kind}", group_digits(MAX_RESOURCES)));
            }
        }
        Ok(())
    }
}

fn check_share(name: &str, value: f64) -> Result<(), String> {
    if !(0.0..=1.0).contains(&value) {
        return Err(format!("{name} must be between 0 and 1, not {value}"));
    }
    Ok(())
}

fn check_size(table: &str, slug: &str) -> Result<(), String> {
    if size::by_slug(slug).is_none() {
        let known = size::SIZES.map(|size| size.slug).join(", ");
        return Err(format!("unknown {table}.size {slug:?}. Use one of {known}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scenario_has_at_most_ten_thousand_droplets() {
        let parse = |clones: u32| {
            let text = format!("description = 'x'\nworkload.base = 1.0\ncluster.clones = {clones}");
            Scenario::parse(&text, "x")
        };
        assert!(parse(9999).is_ok());
        for clones in [10_000, u32::MAX] {
            assert!(parse(clones).unwrap_err().to_string().ends_with("more than 10,000 droplets"));
        }
    }

    #[test]
    fn every_count_of_resources_is_limited() {
        for key in [
            "others.droplets",
            "others.pool_droplets",
            "others.snapshots",
            "others.load_balancers",
            "others.tags",
            "account.ssh_keys",
        ] {
            let parse = |count: u32| {
                let text = format!("description = 'x'\nworkload.base = 1.0\n{key} = {count}");
                Scenario::parse(&text, "x")
            };
            assert!(parse(9000).is_ok(), "{key}");
            for count in [10_001, u32::MAX] {
                assert!(parse(count).is_err_and(|it| it.to_string().contains("10,000")), "{key}");
            }
        }
    }
}
