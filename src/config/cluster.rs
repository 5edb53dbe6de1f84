//! The settings of one cluster.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use toml::Value;

use super::field::{Field, Section, duration, flag, is_name, list, name_or_id, no_detail, text};
use super::file::read_text;
use super::hooks::read_hooks;
use super::input::{Input, Setting};
use super::logs::log_source;
use super::policy::{check_policy, read_policy};
use super::release::{read_kept_snapshots, read_release};
use crate::model::cluster::{
    CloneSpec, ClusterSpec, LogSource, MAX_TAG_LENGTH, Metric, Timing, check_prefix, clone_number,
    format_duration, is_reserved_tag, ownership_tag,
};
use crate::model::policy::{ForecastMode, Policy};

/// The most bytes that DigitalOcean accepts as user data.
const MAX_USER_DATA_BYTES: u64 = 64 * 1024;

const AS_BASE: &str = "same as the base droplet";

pub static CLUSTER: Section = Section {
    name: "",
    in_cluster: true,
    doc: "One table for each cluster. Replace `NAME` with a name of letters, digits, `_`, `-` and `:`.",
};
pub static CLONE: Section = Section {
    name: "clone",
    in_cluster: true,
    doc: "How new clones differ from the base droplet.",
};
static TIMING: Section = Section {
    name: "timing",
    in_cluster: true,
    doc: "Polling intervals and timeouts. The defaults suit most clusters.",
};

#[derive(Debug, Clone, PartialEq)]
pub struct ClusterConfig {
    /// Identifies the droplets, the load balancer and the snapshot.
    pub spec: Arc<ClusterSpec>,
    pub policy: Arc<Policy>,
    /// Whether the terminal interface starts with autoscaling on.
    pub auto: bool,
    /// Each value and its origin, in the order of the documentation.
    pub settings: Vec<Setting>,
}

/// Reads the settings of a cluster. `resolve` turns a configured path into one that can be opened.
/// The result is only valid if `input` has no problems afterwards.
pub fn read_cluster(
    name: &str,
    input: &mut Input<'_>,
    resolve: &dyn Fn(&str) -> PathBuf,
) -> ClusterConfig {
    let mut spec = read_identity(name, input);
    let auto = input.read(
        &CLUSTER,
        flag("auto").default(false),
        "Start the terminal interface with autoscaling on.",
    );
    let logs = input.read(
        &CLUSTER,
        log_source("logs").optional("the whole systemd journal").lenient(),
        "The logs that `dropscale logs` and the terminal interface show. docs/ssh.md explains it.",
    );
    spec.logs = logs.unwrap_or_default();
    let records = input.read(
        &CLUSTER,
        flag("record").default(false),
        "Log in to the droplets to record their programs, and the final logs of clones that fail. \
         Also record what the Logs tab quotes during an incident. docs/recording.md explains it.",
    );

    let scales_on_errors = input.read(
        &CLUSTER,
        flag("scale_on_errors").default(true),
        "Add droplets for errors and slow responses, and learn from them where your application is \
         full. docs/autoscaling-rules.md explains it.",
    );

    let mut policy = Policy { scales_on_errors, records, ..read_policy(input, resolve) };
    spec.clone = read_clone(input, resolve);
    policy.release = read_release(input);
    policy.snapshots.keep = read_kept_snapshots(input);
    spec.timing = read_timing(input);

    adapt_defaults(input, &mut spec.timing, &mut policy);
    policy.drains_like_balancer = input.is_default("timing.drain");
    policy.metrics_step = spec.timing.metrics_step;
    // `load_balancer = "false"` could name a load balancer. Together with `clone.drain`, which only
    // queue workers have, it means that there is none.
    if spec.load_balancer.eq_ignore_ascii_case("false") && spec.clone.drain.is_some() {
        spec.load_balancer.clear();
    }

    check_spec(input, &spec);
    check_intake(input, &spec, &policy);
    check_policy(input, &policy, &spec.timing, &spec.name);

    let settings = input.settings.clone();
    ClusterConfig { spec: Arc::new(spec), policy: Arc::new(policy), auto, settings }
}

/// Reads the settings that identify the cluster's resources. The other fields get their defaults.
fn read_identity(name: &str, input: &mut Input<'_>) -> ClusterSpec {
    let tag = input.read(
        &CLUSTER,
        text("tag", "a name of letters, digits, '_', '-' and ':'", is_tag)
            .variable("CLUSTER_TAG")
            .example("web"),
        "All droplets with this tag belong to the cluster.",
    );
    let base_droplet = input.read(
        &CLUSTER,
        name_or_id("base_droplet").variable("BASE_DROPLET").example("web-base"),
        "The droplet from which the snapshot was taken, by name or ID. It is never removed. \
         Before you choose a clone, tag it `dropscale:protect`, because machines with the old \
         configuration may still remove it.",
    );
    let snapshot = input.read(
        &CLUSTER,
        name_or_id("snapshot").variable("SNAPSHOT").example("web-snapshot"),
        "The snapshot from which clones are created, by name or ID.",
    );
    let clone_prefix = input.read(
        &CLUSTER,
        text(
            "clone_prefix",
            "at most 40 letters, digits and dashes, starting with a letter or digit",
            |prefix| check_prefix(prefix).is_ok(),
        )
        .variable("CLONE_PREFIX")
        .example("web"),
        "Clones are named with this prefix and a number, such as web001. Use a different prefix \
         for each cluster.",
    );
    let load_balancer = input.read(
        &CLUSTER,
        load_balancer_name().variable("LOAD_BALANCER").example("web-lb"),
        "The load balancer in front of the cluster, by name or ID. Write `false` for droplets \
         that fetch their own jobs.",
    );
    let protect = input.read(
        &CLUSTER,
        names("protect", "a list of names or IDs").example(vec!["web007"]),
        "Droplets that are never removed, by name or ID. The tag `dropscale:protect` has the same \
         effect.",
    );

    ClusterSpec {
        name: name.to_owned(),
        tag,
        base_droplet,
        snapshot,
        clone_prefix,
        load_balancer,
        protect,
        clone: CloneSpec::default(),
        timing: Timing::default(),
        logs: LogSource::default(),
    }
}

pub const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

const SHORT: Duration = Duration::from_millis(10);
const SECOND: Duration = seconds(1);
const MINUTE: Duration = seconds(60);
const HOUR: Duration = seconds(3600);
pub const DAY: Duration = seconds(86_400);

/// Returns true for letters, digits, `_`, `-` and `:`, the characters that DigitalOcean accepts in
/// tags.
pub fn is_tag(text: &str) -> bool {
    (1..=MAX_TAG_LENGTH).contains(&text.len())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "_-:".contains(c))
}

/// Declares the setting `load_balancer`. The value `false` is read as an empty name.
fn load_balancer_name() -> Field<String> {
    let parse_name = name_or_id("load_balancer").parse;
    Field::new("load_balancer", "a name or ID, or false", move |value| {
        if value.as_bool() == Some(false) { Ok(String::new()) } else { parse_name(value) }
    })
}

fn names(name: &'static str, expects: &str) -> Field<Vec<String>> {
    let item = |text: &str| if is_name(text) { Ok(text.to_owned()) } else { Err(no_detail()) };
    list(name, expects, item).default(Vec::<Value>::new())
}

fn slug(name: &'static str, expects: &str) -> Field<Option<String>> {
    text(name, expects, is_slug).optional(AS_BASE)
}

fn is_slug(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

fn read_clone(input: &mut Input<'_>, resolve: &dyn Fn(&str) -> PathBuf) -> CloneSpec {
    let size =
        input.read(&CLONE, slug("size", "the slug of a size").example("s-1vcpu-2gb"), "The size.");
    let fallback_sizes = input.read(
        &CLONE,
        names("fallback_sizes", "a list of slugs").example(vec!["s-1vcpu-2gb-amd", "s-2vcpu-2gb"]),
        "Sizes to try in this order if the size is not available.",
    );

    let region = input.read(
        &CLONE,
        slug("region", "the slug of a region").example("nyc3"),
        "The region. The snapshot must be available there.",
    );
    let vpc = input.read(
        &CLONE,
        slug("vpc", "the UUID of a VPC").example("c33931f2-a26a-4e61-b85c-4e95a2ec431b"),
        "The VPC. It must be the load balancer's, or clones receive no traffic.",
    );
    let public_networking = input.read(
        &CLONE,
        flag("public_networking").optional(AS_BASE).example(false),
        "Whether clones can be reached from the internet, and not only from their VPC.",
    );
    let ipv6 = input.read(
        &CLONE,
        flag("ipv6").optional(AS_BASE).example(true),
        "Whether clones get an IPv6 address.",
    );
    let project = input.read(
        &CLONE,
        text("project", "the UUID of a project", is_name)
            .optional("same as the load balancer")
            .example("4e1bfbc3-dc3e-41f2-a18f-1b4d7ba71679"),
        "The project. The token needs the scope `project:assign_resource`. Without a load balancer, the \
         default is your default project.",
    );

    let ssh_keys = input.read(
        &CLONE,
        names("ssh_keys", "a list of IDs or fingerprints").example(vec!["289794"]),
        "SSH keys that can log in as root. The API does not reveal those of the base droplet. \
         Without any, DigitalOcean emails a root password, or refuses the clone.",
    );
    let user_data_file = input.read(
        &CLONE,
        text("user_data_file", "a path, relative to the configuration file", is_name)
            .optional("none")
            .example("cloud-init.yaml"),
        "A file with user data for cloud-init, at most 64 KiB.",
    );
    let monitoring = input.read(
        &CLONE,
        flag("monitoring").optional("true if the image allows it").example(true),
        "Install the metrics agent. Unless the snapshot has it, only load balancer metrics are \
         available without it. With `true`, a refusal of the agent fails the addition.",
    );
    let extra_tags = input.read(
        &CLONE,
        list("extra_tags", "a list of tags", extra_tag)
            .default(Vec::<Value>::new())
            .example(vec!["env:production"]),
        "Tags in addition to the cluster's tag.",
    );
    let hooks = read_hooks(input, resolve);

    let user_data = user_data_file.and_then(|path| read_user_data(input, &resolve(&path)));
    CloneSpec {
        size,
        fallback_sizes,
        region,
        vpc,
        public_networking,
        ipv6,
        project,
        ssh_keys,
        user_data,
        monitoring: monitoring.unwrap_or(CloneSpec::default().monitoring),
        requires_monitoring: monitoring == Some(true),
        extra_tags,
        ..hooks
    }
}

fn read_user_data(input: &mut Input<'_>, path: &Path) -> Option<String> {
    match read_text(path, MAX_USER_DATA_BYTES) {
        Ok(user_data) => Some(user_data),
        Err(error) => {
            input
                .problem("clone.user_data_file", format!("cannot use {}: {error}", path.display()));
            None
        }
    }
}

/// Reports settings that need a load balancer in a cluster without one, and the other way round.
fn check_intake(input: &mut Input<'_>, spec: &ClusterSpec, policy: &Policy) {
    if spec.has_load_balancer() {
        if spec.clone.drain.is_some() {
            input.contradiction(
                "clone.drain",
                "load_balancer",
                "clone.drain needs `load_balancer = false`",
            );
        }
        return;
    }

    for key in keys_needing_load_balancer(policy) {
        if !input.is_default(&key) {
            input.contradiction(&key, "load_balancer", &format!("{key} needs a load balancer"));
        }
    }
}

fn keys_needing_load_balancer(policy: &Policy) -> Vec<String> {
    let mut keys = Vec::new();
    for metric in policy.metrics() {
        if matches!(metric, Metric::Requests | Metric::ResponseTime) {
            for table in ["target", "scale_up", "scale_down"] {
                keys.push(format!("{table}.{}", metric.key()));
            }
        }
    }
    if policy.forecast != ForecastMode::Off {
        keys.push("forecast".to_owned());
    }
    if policy.release.retires_base == Some(true) {
        keys.push("release.retire_base".to_owned());
    }
    keys
}

fn extra_tag(tag: &str) -> Result<String, String> {
    if is_reserved_tag(tag) {
        return Err(format!(". {tag:?} is reserved for dropscale"));
    }
    if is_tag(tag) { Ok(tag.to_owned()) } else { Err(no_detail()) }
}

/// Reads every field of `Timing` from the setting with the same name.
fn read_timing(input: &mut Input<'_>) -> Timing {
    let default = Timing::default();
    let mut read = |name, range, default, doc| read_interval(input, name, range, default, doc);
    Timing {
        poll: read(
            "poll",
            SECOND..=HOUR,
            default.poll,
            "How often droplets and load balancer are refreshed. At most every 30s while few API \
             requests are left.",
        ),
        metrics_step: read(
            "metrics_step",
            SECOND..=HOUR,
            default.metrics_step,
            "The interval between two samples of the API. Metrics are refreshed at this interval.",
        ),
        metrics_window: read(
            "metrics_window",
            SECOND..=DAY,
            default.metrics_window,
            "Metrics are averaged over this period. It must be at least twice `metrics_step`.",
        ),
        metrics_silent: read(
            "metrics_silent",
            SECOND..=DAY,
            default.metrics_silent,
            "Report a droplet that has sent no metrics for this long.",
        ),
        ..read_operation_timing(input)
    }
}

fn read_operation_timing(input: &mut Input<'_>) -> Timing {
    let default = Timing::default();
    let mut read = |name, range, default, doc| read_interval(input, name, range, default, doc);
    Timing {
        lock_settle: read(
            "lock_settle",
            SHORT..=MINUTE,
            default.lock_settle,
            "How long to wait after writing the lock before checking that no one else holds it.",
        ),
        step_poll: read(
            "step_poll",
            SHORT..=MINUTE,
            default.step_poll,
            "How often the cluster is refreshed while an operation waits.",
        ),
        create: read(
            "create",
            SECOND..=HOUR,
            default.create,
            "How long to search for a new droplet if the response to the create request was lost.",
        ),
        boot: read(
            "boot",
            SECOND..=HOUR,
            default.boot,
            "Timeout for a new droplet to become active, from the end of its creation. A longer \
             creation is continued later.",
        ),
        attach: read(
            "attach",
            SECOND..=HOUR,
            default.attach,
            "Timeout for the load balancer to add or remove a droplet. Reads may be late by two \
             thirds of it.",
        ),
        health: read(
            "health",
            SECOND..=HOUR,
            default.health,
            "Timeout for a new droplet to pass its health check.",
        ),
        drain: read(
            "drain",
            Duration::ZERO..=HOUR,
            default.drain,
            "How long open connections may continue after a droplet has left the load balancer. \
             Unless you set it, the load balancer's idle timeout counts.",
        ),
        shutdown: read(
            "shutdown",
            Duration::ZERO..=HOUR,
            default.shutdown,
            "Timeout for a graceful shutdown. After that, the droplet is deleted anyway.",
        ),
        delete: read(
            "delete",
            SECOND..=HOUR,
            default.delete,
            "Timeout for a deleted droplet to disappear.",
        ),
        backoff: read(
            "backoff",
            SECOND..=DAY,
            default.backoff,
            "How long autoscaling pauses after a failed operation. Each further failure doubles \
             it.",
        ),
        backoff_max: read(
            "backoff_max",
            SECOND..=DAY,
            default.backoff_max,
            "The longest pause after failed operations.",
        ),
        ..default
    }
}

fn read_interval(
    input: &mut Input<'_>,
    name: &'static str,
    range: RangeInclusive<Duration>,
    default: Duration,
    doc: &str,
) -> Duration {
    input.read(&TIMING, duration(name, range).default(format_duration(default)), doc)
}

/// Adapts defaults to the settings that are given, so that each of these can be given alone.
fn adapt_defaults(input: &mut Input<'_>, timing: &mut Timing, policy: &mut Policy) {
    let Timing { backoff, backoff_max, metrics_step, metrics_window, .. } = *timing;
    if backoff_max < backoff {
        input.adapt_default("timing.backoff_max", &mut timing.backoff_max, backoff);
        input.adapt_default("timing.backoff", &mut timing.backoff, backoff_max);
    }
    if metrics_window < metrics_step * 2 {
        input.adapt_default("timing.metrics_window", &mut timing.metrics_window, metrics_step * 2);
    }
    if policy.stale_after < metrics_step {
        input.adapt_default("stale_after", &mut policy.stale_after, metrics_step);
    }
}

fn check_spec(input: &mut Input<'_>, spec: &ClusterSpec) {
    let ClusterSpec { name, tag, clone_prefix, base_droplet, timing, .. } = spec;
    // The ownership tag of clones contains both the tag and the prefix.
    let excess = ownership_tag(tag, clone_prefix).len().saturating_sub(MAX_TAG_LENGTH);
    if excess > 0 {
        let max = tag.len().saturating_sub(excess);
        input.problem(
            "tag",
            format!(
                "tag is too long: with the clone_prefix {clone_prefix:?}, it can have at most \
                 {max} characters"
            ),
        );
    }

    if timing.metrics_window < timing.metrics_step * 2 {
        let rule = "timing.metrics_window must be at least twice timing.metrics_step";
        input.contradiction("timing.metrics_window", "timing.metrics_step", rule);
    }
    if timing.backoff_max < timing.backoff {
        input.contradiction(
            "timing.backoff_max",
            "timing.backoff",
            "timing.backoff_max must not be shorter",
        );
    }

    if !clone_prefix.is_empty() && clone_number(clone_prefix, base_droplet).is_some() {
        input.warnings.push(format!(
            "cluster {name:?}: the base droplet {base_droplet:?} is named like a clone. It is \
             never removed. To avoid confusion, set base_droplet to its ID"
        ));
    }
}
