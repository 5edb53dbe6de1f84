//! The configuration of a cluster.

use std::time::Duration;

use super::{Droplet, HookCommand, Preparation, ownership_tag};

/// The resources of a cluster, and how its clones are made.
#[derive(Debug, Clone, PartialEq)]
pub struct ClusterSpec {
    pub name: String,
    /// The tag of its droplets.
    pub tag: String,
    /// The base droplet's name or id.
    pub base_droplet: String,
    /// The snapshot's name or id.
    pub snapshot: String,
    /// The start of clone names. Valid according to `check_prefix`.
    pub clone_prefix: String,
    /// The load balancer's name or id. Empty if the cluster has none.
    pub load_balancer: String,
    /// The differences between clones and the base droplet.
    pub clone: CloneSpec,
    /// Names or ids of droplets that are never removed.
    pub protect: Vec<String>,
    /// Polling intervals and timeouts.
    pub timing: Timing,
    /// Where its droplets write their logs.
    pub logs: LogSource,
}

/// Where the log of a droplet is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LogSource {
    /// These units in the journal of systemd. Without any, the whole journal.
    Journal(Vec<String>),
    /// These files. A path may contain `*`.
    Files(Vec<String>),
    /// The output of this shell command.
    Command(String),
}

impl Default for LogSource {
    fn default() -> Self {
        Self::Journal(Vec::new())
    }
}

impl ClusterSpec {
    /// Returns true if `clone.check` is the health check.
    pub(crate) fn has_own_checks(&self) -> bool {
        !self.has_load_balancer() && self.clone.check.is_some()
    }

    /// Describes a group that is only watched. It names no resource, so no operation can be planned
    /// with it.
    pub(crate) fn watched(name: &str, timing: Timing) -> Self {
        Self {
            name: name.to_owned(),
            tag: String::new(),
            base_droplet: String::new(),
            snapshot: String::new(),
            clone_prefix: String::new(),
            load_balancer: String::new(),
            clone: CloneSpec::default(),
            protect: Vec::new(),
            timing,
            logs: LogSource::default(),
        }
    }

    /// Returns false if the droplets fetch their own work, such as jobs from a queue.
    pub(crate) fn has_load_balancer(&self) -> bool {
        !self.load_balancer.is_empty()
    }

    /// Returns true if a removal may interrupt jobs, because nothing tells when a clone is idle.
    pub(crate) fn lacks_drain(&self) -> bool {
        !self.has_load_balancer() && self.clone.drain.is_none()
    }

    /// The tag of the clones that dropscale created for this cluster.
    pub fn ownership_tag(&self) -> String {
        ownership_tag(&self.tag, &self.clone_prefix)
    }

    /// Returns true if this droplet has the name or id of the base droplet.
    pub(crate) fn is_base(&self, droplet: &Droplet) -> bool {
        droplet.name == self.base_droplet || droplet.id.to_string() == self.base_droplet
    }
}

/// Settings of new clones. Except for the hooks, `None` and empty lists mean the same as for the base
/// droplet.
#[derive(Debug, Clone, PartialEq)]
pub struct CloneSpec {
    /// The size's slug.
    pub size: Option<String>,
    /// Slugs of sizes to try in this order if the size is not available.
    pub fallback_sizes: Vec<String>,
    /// The region's slug.
    pub region: Option<String>,
    /// The VPC's UUID.
    pub vpc: Option<String>,
    /// Whether a clone can be reached from the internet.
    pub public_networking: Option<bool>,
    /// Whether a clone gets an IPv6 address.
    pub ipv6: Option<bool>,
    /// The UUID of its project. `None` means the load balancer's.
    pub project: Option<String>,
    /// Ids or fingerprints of SSH keys to install. The API does not report those of the base
    /// droplet.
    pub ssh_keys: Vec<String>,
    /// The user data for cloud-init.
    pub user_data: Option<String>,
    /// Installs the metrics agent.
    pub monitoring: bool,
    /// Whether the user has asked for the agent. Otherwise, a clone does without it if DigitalOcean
    /// refuses to install it.
    pub requires_monitoring: bool,
    /// More tags, besides the cluster's.
    pub extra_tags: Vec<String>,
    /// The hook that runs once for a new clone, before its check.
    pub prepare: Option<Preparation>,
    /// The hook that must succeed before the clone gets requests.
    pub check: Option<HookCommand>,
    /// Without a load balancer: the hook that stops the clone from taking jobs, and succeeds once
    /// it is idle.
    pub drain: Option<HookCommand>,
    /// After this time, a clone that is still not idle is reported.
    pub drain_timeout: Duration,
}

impl Default for CloneSpec {
    fn default() -> Self {
        Self {
            size: None,
            fallback_sizes: Vec::new(),
            region: None,
            vpc: None,
            public_networking: None,
            ipv6: None,
            project: None,
            ssh_keys: Vec::new(),
            user_data: None,
            monitoring: true,
            requires_monitoring: false,
            extra_tags: Vec::new(),
            prepare: None,
            check: None,
            drain: None,
            drain_timeout: Duration::from_hours(6),
        }
    }
}

/// Polling intervals and timeouts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timing {
    /// The interval between two reads of the droplets and the load balancer.
    pub poll: Duration,
    /// The API's step between two samples. Metrics are not fetched more often.
    pub metrics_step: Duration,
    /// The period over which samples are averaged, at least two steps.
    pub metrics_window: Duration,
    /// A droplet without samples for this long is reported.
    pub metrics_silent: Duration,
    /// The delay between writing a lock and reading it back.
    pub lock_settle: Duration,
    /// The interval at which an operation checks what it waits for.
    pub step_poll: Duration,
    /// How long to search for a droplet after a create request without a response.
    pub create: Duration,
    /// The longest time for a droplet to become active.
    pub boot: Duration,
    /// The longest time for the load balancer to add or remove a droplet.
    pub attach: Duration,
    /// The longest time for a droplet to pass the health check.
    pub health: Duration,
    /// The time for connections to end before the shutdown.
    pub drain: Duration,
    /// The longest time for a shutdown.
    pub shutdown: Duration,
    /// The longest time for a deletion.
    pub delete: Duration,
    /// The backoff after a failed operation. It doubles with each failure.
    pub backoff: Duration,
    pub backoff_max: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        let seconds = Duration::from_secs;
        Self {
            poll: seconds(30),
            metrics_step: seconds(120),
            metrics_window: seconds(240),
            metrics_silent: seconds(600),
            lock_settle: seconds(2),
            step_poll: seconds(4),
            create: seconds(90),
            boot: seconds(300),
            attach: seconds(120),
            health: seconds(180),
            drain: seconds(60),
            shutdown: seconds(120),
            delete: seconds(120),
            backoff: seconds(60),
            backoff_max: seconds(900),
        }
    }
}

impl Timing {
    /// The load balancer checks a droplet at least this often in each step of the metrics.
    pub(crate) const CHECKS_PER_STEP: u32 = 8;

    /// How many steps a sample can be late: ten minutes by default, and one until the next request.
    pub(crate) const LONGEST_DELAY_STEPS: u32 = 6;

    /// The longest time until a droplet is known to pass the health check. The newest result can be
    /// almost two steps old.
    pub(crate) fn health_known(&self) -> Duration {
        self.health + self.metrics_step * 2
    }

    /// The longest wait for the load balancer to confirm a droplet, if it or its results are slow.
    pub(crate) fn longest_confirmation(&self) -> Duration {
        self.health + self.longest_sample_delay()
    }

    /// The time that a new clone gets to be listed by the load balancer and to pass its check.
    pub(crate) fn longest_joining(&self) -> Duration {
        self.longest_confirmation().max(self.attach + self.health_known())
    }

    /// Returns true if `attach` is below its default. A slow load balancer then gets no extra time.
    pub(crate) fn is_attach_shortened(&self) -> bool {
        self.attach < Self::default().attach
    }

    /// Like [`Self::is_attach_shortened`], for `health`.
    pub(crate) fn is_health_shortened(&self) -> bool {
        self.health < Self::default().health
    }

    /// The age up to which a source's newest sample counts as late, and not as missing data.
    pub(crate) fn longest_sample_delay(&self) -> Duration {
        self.metrics_step * Self::LONGEST_DELAY_STEPS
    }

    /// The longest time for which a short reboot looks like a failing health check. It can spoil two
    /// samples, and the next one arrives a step later.
    pub(crate) fn longest_reboot_trace(&self) -> Duration {
        self.metrics_step * 3
    }

    /// The longest time by which a read may be late. The rest of `attach` is left for the change
    /// itself.
    pub(crate) fn longest_lag(&self) -> Duration {
        self.attach * 2 / 3
    }

    /// The longest time that an operation takes, including its undo, while the API responds.
    pub fn longest_operation(&self) -> Duration {
        let up =
            self.lock_settle * 10 + self.create + self.boot + self.attach + self.health_known();
        let down = self.attach + self.drain + self.shutdown + self.delete;
        (up + down) + self.step_poll * 10
    }
}
