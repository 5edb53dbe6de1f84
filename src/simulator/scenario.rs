//! Scenarios describe a simulated account: its initial resources, its speed, its load and its
//! faults. They are TOML files; `assets/scenarios/demo.toml` explains every field.

use std::path::PathBuf;
use std::time::Duration;

use jiff::fmt::serde::unsigned_duration::{optional, required};
use serde::Deserialize;

use super::FaultConfig;
use super::reports::ReportsConfig;
use super::workload::WorkloadConfig;
use super::world::{BaseImage, Flaw};

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    pub description: String,
    #[serde(default = "region")]
    pub region: String,
    /// How long the account runs before the scenario starts.
    #[serde(default, deserialize_with = "required::deserialize")]
    pub history: Duration,
    #[serde(default)]
    pub image: BaseImage,
    #[serde(default)]
    pub account: AccountConfig,
    #[serde(default)]
    pub limits: LimitsConfig,
    #[serde(default)]
    pub cluster: ClusterConfig,
    #[serde(default)]
    pub snapshot: SnapshotConfig,
    /// More snapshots of the base droplet, with other versions of the application.
    #[serde(default)]
    pub versions: Vec<VersionConfig>,
    #[serde(default)]
    pub load_balancer: BalancerConfig,
    /// The firewall of the base droplet.
    #[serde(default)]
    pub firewall: Option<FirewallConfig>,
    /// Boot and shutdown of droplets.
    #[serde(default)]
    pub boot: BootConfig,
    #[serde(default)]
    pub metrics: MetricsConfig,
    /// How late changes become visible.
    #[serde(default)]
    pub consistency: ConsistencyConfig,
    /// The response times of the API.
    #[serde(default)]
    pub latency: LatencyConfig,
    /// Other resources in the account.
    #[serde(default)]
    pub others: OthersConfig,
    /// More droplets beside the cluster.
    #[serde(default)]
    pub droplets: Vec<DropletsConfig>,
    /// Whether the demo starts without a configuration, on the page of the account.
    #[serde(default)]
    pub watched: bool,
    pub workload: WorkloadConfig,
    #[serde(default)]
    pub faults: Vec<FaultConfig>,
    #[serde(skip)]
    pub folder: Option<PathBuf>,
}

fn region() -> String {
    "nyc3".to_owned()
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AccountConfig {
    /// How many droplets the account may have.
    pub droplet_limit: usize,
    /// How many SSH keys the account has.
    pub ssh_keys: u32,
    /// The valid token; any token if missing.
    pub token: Option<String>,
    /// The scopes of the token; all if missing.
    pub scopes: Option<Vec<String>>,
}

impl Default for AccountConfig {
    fn default() -> Self {
        Self { droplet_limit: 25, ssh_keys: 1, token: None, scopes: None }
    }
}

/// The rate limits; 0 means no limit.
#[derive(Debug, Clone, Copy, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LimitsConfig {
    /// Requests per hour.
    pub hour: u32,
    /// Requests per minute.
    pub minute: u32,
}

impl Default for LimitsConfig {
    fn default() -> Self {
        Self { hour: 5000, minute: 250 }
    }
}

#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ClusterConfig {
    pub tag: String,
    /// The base droplet's name.
    pub base: String,
    pub size: String,
    /// The name of the snapshot for clones.
    pub snapshot: String,
    /// The prefix of clone names.
    pub prefix: String,
    /// The number of clones at the start.
    pub clones: u32,
    /// Whether the base droplet has no public address.
    pub private: bool,
    /// Whether the base droplet has an IPv6 address.
    pub ipv6: bool,
    /// Whether another tool created these clones, such as `scale.go`.
    pub foreign: bool,
    /// Whether only the base droplet exists: without clones, tag, snapshot and load balancer.
    pub plain: bool,
    /// How many of the clones were created from an older snapshot.
    pub old_clones: u32,
    /// Whether the base droplet was rebuilt after the snapshot was taken.
    pub rebuilt: bool,
    /// The requests per second for which the cluster had one droplet before the start. If this is
    /// missing, the number of droplets never changed.
    pub requests_per_droplet: Option<f64>,
}

impl Default for ClusterConfig {
    fn default() -> Self {
        Self {
            tag: "web".to_owned(),
            base: "web-base".to_owned(),
            size: "s-1vcpu-1gb".to_owned(),
            snapshot: "web-snapshot".to_owned(),
            prefix: "web".to_owned(),
            clones: 1,
            private: false,
            ipv6: false,
            foreign: false,
            plain: false,
            old_clones: 0,
            rebuilt: false,
            requests_per_droplet: None,
        }
    }
}

/// The snapshot that clones are created from.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SnapshotConfig {
    /// The age of the snapshot. By default, it is a little newer than the base droplet.
    #[serde(deserialize_with = "optional::deserialize")]
    pub(crate) age: Option<Duration>,
    /// The only region where the snapshot is available; the cluster's if missing.
    pub region: Option<String>,
    /// The smallest disk that the snapshot fits on, in GiB.
    pub(crate) min_disk: Option<u64>,
    /// How long a new snapshot takes. DigitalOcean needs 1 to 3 minutes per GB of used disk space.
    #[serde(deserialize_with = "required::deserialize")]
    pub time: Duration,
}

impl Default for SnapshotConfig {
    fn default() -> Self {
        Self { age: None, region: None, min_disk: None, time: Duration::from_mins(15) }
    }
}

/// A snapshot with another version of the application.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct VersionConfig {
    pub name: String,
    #[serde(default)]
    pub(crate) flaw: Flaw,
    /// Whether the snapshot was taken from another droplet than the base, as Packer does.
    #[serde(default)]
    pub(crate) built_elsewhere: bool,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BalancerConfig {
    pub name: String,
    /// The tag that selects its droplets; without it they are added by id.
    pub tag: Option<String>,
    /// Whether the load balancer only forwards TCP, so that it does not measure requests.
    pub network: bool,
    /// How long the load balancer rejects further changes after a change.
    #[serde(deserialize_with = "required::deserialize")]
    pub busy: Duration,
    /// How long a droplet must pass health checks to be healthy.
    #[serde(deserialize_with = "required::deserialize")]
    pub healthy_after: Duration,
    /// The port of the health check. The droplets answer HTTP on port 80, and accept connections on 22.
    pub health_port: u16,
    /// The load balancer's VPC; that of the droplets if missing.
    pub vpc: Option<String>,
    /// How long a new load balancer takes to get its address.
    #[serde(deserialize_with = "required::deserialize")]
    pub starts_in: Duration,
    /// How long the load balancer takes to notice that a droplet has got or lost its tag.
    #[serde(deserialize_with = "required::deserialize")]
    pub(super) follows_tag_after: Duration,
    /// How long after the scenario's start the load balancer turns `errored` and stops forwarding.
    #[serde(deserialize_with = "optional::deserialize")]
    pub(super) errored_from: Option<Duration>,
    #[serde(deserialize_with = "optional::deserialize")]
    pub(super) errored_until: Option<Duration>,
    /// The name of another load balancer, which lists the first droplets by id.
    pub(super) second: Option<String>,
    pub reports: ReportsConfig,
}

impl Default for BalancerConfig {
    fn default() -> Self {
        Self {
            name: "web-lb".to_owned(),
            tag: None,
            network: false,
            busy: Duration::ZERO,
            healthy_after: Duration::from_secs(10),
            health_port: 80,
            vpc: None,
            starts_in: Duration::from_secs(60),
            follows_tag_after: Duration::ZERO,
            errored_from: None,
            errored_until: None,
            second: None,
            reports: ReportsConfig::default(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FirewallConfig {
    pub name: String,
    /// The tag of the protected droplets. Without a tag, the firewall lists the base droplet.
    pub tag: Option<String>,
    /// A tag whose droplets may connect.
    pub(crate) source_tag: Option<String>,
}

/// Boot and shutdown of droplets.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BootConfig {
    /// The time from the request to `active`.
    #[serde(deserialize_with = "required::deserialize")]
    pub time: Duration,
    /// The random variation of the boot time, from 0 to 1.
    pub jitter: f64,
    /// The time from `active` to the first response.
    #[serde(deserialize_with = "required::deserialize")]
    pub ready_after: Duration,
    /// How long a shutdown takes, and powering on again.
    #[serde(deserialize_with = "required::deserialize")]
    pub shutdown: Duration,
    /// The share of droplets that never become active.
    pub stuck: f64,
    /// The share of droplets that disappear instead of becoming active.
    pub(crate) vanish: f64,
    /// The share of droplets that fail all requests.
    pub sick: f64,
    /// The share of shutdowns and reboots that are accepted and have no effect.
    pub ignored_shutdowns: f64,
}

impl Default for BootConfig {
    fn default() -> Self {
        Self {
            time: Duration::from_secs(30),
            jitter: 0.2,
            ready_after: Duration::from_secs(5),
            shutdown: Duration::from_secs(8),
            stuck: 0.0,
            vanish: 0.0,
            sick: 0.0,
            ignored_shutdowns: 0.0,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct MetricsConfig {
    /// The time between two samples.
    #[serde(deserialize_with = "required::deserialize")]
    pub step: Duration,
    /// How late samples arrive.
    #[serde(deserialize_with = "required::deserialize")]
    pub lag: Duration,
    /// The time constant of the load average.
    #[serde(deserialize_with = "required::deserialize")]
    pub(crate) load_smoothing: Duration,
    /// How long all samples are kept. After that, every tenth is kept as long as `past`.
    #[serde(deserialize_with = "required::deserialize")]
    pub(crate) retention: Duration,
    /// How much history the metrics have before the account started.
    #[serde(deserialize_with = "required::deserialize")]
    pub past: Duration,
    /// The share of droplets whose metrics agent does not work.
    pub silent: f64,
}

impl Default for MetricsConfig {
    fn default() -> Self {
        Self {
            step: Duration::from_secs(120),
            lag: Duration::from_secs(20),
            load_smoothing: Duration::from_secs(60),
            retention: Duration::from_hours(7 * 24),
            past: Duration::ZERO,
            silent: 0.0,
        }
    }
}

/// How late changes become visible.
#[derive(Debug, Clone, Copy, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ConsistencyConfig {
    /// How old the data of a late read is.
    #[serde(deserialize_with = "required::deserialize")]
    pub lag: Duration,
    /// The share by which `lag` is shortened at random, from 0 to 1.
    pub(crate) lag_jitter: f64,
    /// The share of reads that are late.
    pub(crate) late_share: f64,
    /// The reads that can be late.
    pub(crate) late_reads: LateReads,
    /// How old the data in a list by tag is.
    #[serde(deserialize_with = "required::deserialize")]
    pub list_lag: Duration,
    /// How long a new droplet cannot be found after the response to its create request.
    #[serde(deserialize_with = "required::deserialize")]
    pub droplet_found_after: Duration,
    /// How long a new tag cannot be added to droplets.
    #[serde(deserialize_with = "required::deserialize")]
    pub tag_usable_after: Duration,
}

impl Default for ConsistencyConfig {
    fn default() -> Self {
        Self {
            lag: Duration::ZERO,
            lag_jitter: 0.0,
            late_share: 1.0,
            late_reads: LateReads::All,
            list_lag: Duration::ZERO,
            droplet_found_after: Duration::ZERO,
            tag_usable_after: Duration::ZERO,
        }
    }
}

/// The kinds of reads that can be late.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LateReads {
    /// All of the following.
    All,
    ById,
    /// Lists of droplets and snapshots.
    Lists,
    Tags,
    Actions,
    LoadBalancers,
}

/// The response times of the API.
#[derive(Debug, Clone, Copy, PartialEq, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LatencyConfig {
    #[serde(deserialize_with = "required::deserialize")]
    pub min: Duration,
    #[serde(deserialize_with = "required::deserialize")]
    pub max: Duration,
}

/// Other resources in the account.
#[derive(Debug, Clone, Copy, PartialEq, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct OthersConfig {
    /// Droplets with another tag.
    pub droplets: u32,
    /// Droplets of an Autoscale Pool.
    pub(crate) pool_droplets: u32,
    /// Snapshots that are listed before the cluster's.
    pub snapshots: u32,
    /// Load balancers that are listed before the cluster's.
    pub load_balancers: u32,
    pub tags: u32,
}

/// Droplets beside the cluster, with a steady load.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct DropletsConfig {
    /// The name of the droplets. If there are several, each gets a number.
    pub name: String,
    /// The number of droplets.
    pub count: u16,
    pub size: String,
    /// The tags of the droplets. `pool` puts them into the Autoscale Pool.
    pub tags: Vec<String>,
    /// The busy share of each droplet's CPU, from 0 to 1.
    pub cpu: f64,
    /// The used share of the last droplet's disk, from 0 to 1.
    pub(crate) disk: f64,
    /// Whether the droplets have the metrics agent.
    pub(crate) agent: bool,
    /// Whether the droplets are powered off.
    pub(crate) off: bool,
}

impl Default for DropletsConfig {
    fn default() -> Self {
        let size = ClusterConfig::default().size;
        Self {
            name: "droplet".to_owned(),
            count: 1,
            size,
            tags: Vec::new(),
            cpu: 0.1,
            disk: 0.3,
            agent: true,
            off: false,
        }
    }
}
