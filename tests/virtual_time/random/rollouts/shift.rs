//! A cluster, its traffic, and what a person does with it.

use std::fmt::Write;
use std::time::Duration;

use dropscale::simulator::Scenario;
use dropscale::worker::ClusterSetup;

use super::exceptions::Exception;
use crate::api_variants::reports::Reports;

/// A trouble that passes the health check, but lets every request time out.
pub const HANGING: &str = "kind = 'database'\nfailing = 1.0\nwork = 0.2\ndelay = '30s'";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Task {
    Release,
    /// A release with `--extra`.
    ReleaseWithExtra,
    /// A release of a version that fails every request.
    BadRelease,
    /// A release of a version that passes its health check, but lets every request time out.
    HangingRelease,
    /// A release of a version beside which each request costs every droplet four times the CPU.
    CostlyRelease,
    /// A release of a version that works until the shift's `late_flaw` starts.
    BreakingRelease,
    /// A release of a new snapshot of the base droplet, which goes on serving.
    ReleaseOfBase,
    /// `detach`, and at once `deploy --retire-base`.
    Update,
    Rollback,
    /// The version of a [`Task::BreakingRelease`] breaks, and is rolled back once the service has stopped.
    LateRollback(Breakdown),
    RebootAll,
    /// `run --rolling` with the shift's `patch`.
    RollingPatch,
    /// Replaces the oldest clone.
    Replace,
    /// The same in two terminals. The second one confirms this many seconds later.
    ReplaceTwice(u64),
    /// The person only watches half an hour of traffic that needs `max` droplets.
    Rush,
}

impl Task {
    pub fn is_good_release(self) -> bool {
        matches!(self, Self::Release | Self::ReleaseWithExtra | Self::ReleaseOfBase | Self::Update)
    }

    /// Returns true if the version is broken from its start.
    pub fn is_broken_release(self) -> bool {
        matches!(self, Self::BadRelease | Self::HangingRelease)
    }
}

/// What goes wrong with a version after its canary has passed.
#[derive(Debug, Clone, Copy)]
pub struct LateFlaw {
    /// The fields of a trouble.
    pub trouble: &'static str,
    /// How long after the first droplet of the second batch serves the trouble starts.
    pub after_s: u64,
}

/// What happens between the end of a release and its rollback.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Breakdown {
    /// The fields of a trouble.
    pub trouble: &'static str,
    /// Whether clones of the broken version first fill `max`, as the service's trials can.
    pub fills_maximum: bool,
    /// How long the service goes on after that, or after the version has broken.
    pub service_s: u64,
    /// Whether the service gets no time to release its lock.
    pub is_killed: bool,
    pub has_extra: bool,
}

/// A change of the requests per second. A hundred keep one droplet fully busy.
#[derive(Debug, Clone, Copy)]
pub struct Ramp {
    pub at_minute: u32,
    pub minutes: u32,
    pub add: f64,
}

/// Traffic that fills the droplets of a release as soon as they serve.
#[derive(Debug, Clone, Copy)]
pub struct Surge {
    /// It starts when this many new droplets serve beside their predecessors.
    pub successors: usize,
    pub cpu_percent: f64,
    pub minutes: u32,
}

/// An update of the droplets that the health check does not see.
#[derive(Debug, Clone, Copy, Default)]
pub struct Patch {
    /// The share of a droplet's requests that it breaks for good.
    pub failing: f64,
    /// The share that fails at first, which fades away within `warm_up_s`.
    pub cold_failing: f64,
    pub warm_up_s: u64,
    /// Whether its requests take until their timeout.
    pub hangs: bool,
}

impl Patch {
    pub fn failing_after(self, served_s: u64) -> f64 {
        let coldness = 1.0 - (served_s as f64 / self.warm_up_s.max(1) as f64).min(1.0);
        self.failing.max(self.cold_failing * coldness)
    }
}

#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub struct Shift {
    pub seed: u64,
    pub droplets: usize,
    pub cpu_percent: f64,
    pub max: usize,
    /// The settings by which the cluster scales.
    pub rule: &'static str,
    pub has_service: bool,
    /// How late reads can be.
    pub lag: Duration,
    pub reports: Reports,
    pub reports_responses: bool,
    /// Whether visitors leave before a request times out, so that it gets no response.
    pub do_clients_leave: bool,
    pub patch: Patch,
    pub late_flaw: Option<LateFlaw>,
    /// What goes wrong in a [`Task::Rush`].
    pub exception: Option<Exception>,
    pub ramps: Vec<Ramp>,
    pub surge: Option<Surge>,
    /// The fields of each of the scenario's `troubles`.
    pub troubles: Vec<String>,
    /// The share of its processors at which a droplet is full.
    pub full_at: f64,
    pub is_strict: bool,
    /// Whether a base droplet with another version leaves by default, as it does with the command.
    pub retires_base: bool,
    /// Whether the advice of `status` is read every few minutes.
    pub reads_advice: bool,
    /// How much later than usual the first task starts.
    pub delay: Duration,
    pub tasks: Vec<Task>,
}

impl Shift {
    /// One task at steady traffic, without a service.
    pub fn new(droplets: usize, cpu_percent: f64, max: usize, task: Task) -> Self {
        Self {
            seed: 1,
            droplets,
            cpu_percent,
            max,
            rule: "target.cpu = 60",
            has_service: false,
            lag: Duration::ZERO,
            reports: Reports::default(),
            reports_responses: true,
            do_clients_leave: false,
            patch: Patch::default(),
            late_flaw: None,
            exception: None,
            ramps: Vec::new(),
            surge: None,
            troubles: Vec::new(),
            full_at: 1.0,
            is_strict: false,
            retires_base: false,
            reads_advice: false,
            delay: Duration::ZERO,
            tasks: vec![task],
        }
    }

    /// Returns the requests per second at the start. An idle droplet uses 2%.
    pub fn rate(&self) -> f64 {
        self.droplets as f64 * (self.cpu_percent - 2.0)
    }

    pub fn scenario(&self) -> Scenario {
        // A load balancer takes at most ten droplets by their IDs.
        let selection = if self.max < 10 { "" } else { ", tag = 'web'" };
        let mut reports = self.reports.settings();
        if !self.reports_responses {
            reports = reports.replace('{', "{ responses = 'missing',");
        }
        if self.do_clients_leave {
            reports = reports.replace('{', "{ clients_leave_after = '10s',");
        }
        let lag_s = self.reports.droplet_lag_s();
        let mut text = format!(
            "description = 'a shift'\n\
             history = '30m'\n\
             cluster = {{ size = 's-1vcpu-2gb', clones = {} }}\n\
             load_balancer = {{ name = 'web-lb'{selection}, {reports} }}\n\
             boot = {{ time = '50s', ready_after = '20s' }}\n\
             metrics = {{ lag = '{lag_s}s', past = '7h' }}\n\
             consistency = {{ lag = '{}s', late_share = 0.5, lag_jitter = 0.5 }}\n\
             [workload]\nbase = {:?}\nnoise = 0.02\n",
            self.droplets - 1,
            self.lag.as_secs(),
            self.rate(),
        );
        for Ramp { at_minute, minutes, add } in &self.ramps {
            let ramp = format!("at = '{at_minute}m'\nover = '{minutes}m'\nadd = {add:?}");
            writeln!(text, "[[workload.ramps]]\n{ramp}").unwrap();
        }
        let flaws = [
            format!("snapshot = 'hanging'\n{HANGING}"),
            "while_serving = 'costly'\nkind = 'slow'\nfactor = 4.0".to_owned(),
        ];
        for trouble in self.troubles.iter().chain(&flaws) {
            writeln!(text, "[[workload.troubles]]\n{trouble}").unwrap();
        }
        Scenario::parse(&text, "shift").unwrap()
    }

    pub fn setup(&self) -> ClusterSetup {
        let text = format!(
            "[clusters.web]\ntag = 'web'\nbase_droplet = 'web-base'\nsnapshot = 'web-snapshot'\n\
             clone_prefix = 'web'\nload_balancer = 'web-lb'\nmax = {}\n\
             timing.poll = '30s'\ntiming.step_poll = '10s'\n{}",
            self.max, self.rule
        );
        let config = dropscale::config::parse_str(&text, "shift").unwrap();
        let cluster = config.cluster();
        ClusterSetup { spec: cluster.spec.clone(), policy: cluster.policy.clone(), auto: true }
    }
}
