//! The documents that commands print. They start with the keys of `scale.go`, the function that
//! this program replaces, in its order. There, unknown numbers are 0, `valid` is false, and
//! `unknown` names them.

use std::collections::BTreeMap;

use serde_json::{Map, Number, Value, json};

use super::cluster_flags::ClusterFlags;
use crate::config::Config;
use crate::control::next::outlook;
use crate::control::scaling::{OperationState, Outcome};
use crate::control::worker::Evaluation;
use crate::io::cloud::Usage;
use crate::model::cluster::{
    ClusterSpec, DropletId, Member, Metric, Observation, Reading, Series, advise, seconds_left,
};
use crate::model::findings::{Notice, ProblemList};
use crate::model::policy::{CapacityEstimate, Explanation, Policy, ScalingAction, Thresholds};
use crate::model::release::{ReleaseProgress, Rollout};

/// The metrics of `scale.go`, with its names.
pub const SCALE_GO_METRICS: [(Metric, &str); 3] = [
    (Metric::Load, "load"),
    (Metric::FreeMemory, "freeMemory"),
    (Metric::OutboundBandwidth, "outboundBandwidth"),
];

/// The value of a threshold that is off, as in `scale.go`.
const OFF: f64 = -1.0;

/// Converts a number, whole ones without a decimal point.
#[expect(clippy::cast_possible_truncation, reason = "the value is an integer below 1e15")]
fn number(value: f64) -> Value {
    if value.fract() == 0.0 && value.abs() < 1e15 {
        return Value::from(value as i64);
    }
    Number::from_f64(value).map_or(Value::Null, Value::Number)
}

/// The metrics object of `scale.go`. It is valid if all metrics are known.
fn metrics(id: &str, value: impl Fn(Metric) -> Option<f64>) -> Map<String, Value> {
    let values = SCALE_GO_METRICS.map(|(metric, name)| (name, value(metric)));
    let unknown: Vec<&str> =
        values.iter().filter(|(_, value)| value.is_none()).map(|(name, _)| *name).collect();

    let mut map = Map::new();
    map.insert("ID".to_owned(), id.into());
    map.insert("valid".to_owned(), unknown.is_empty().into());
    for (name, value) in values {
        map.insert(name.to_owned(), number(value.unwrap_or(0.0)));
    }
    if !unknown.is_empty() {
        map.insert("unknown".to_owned(), unknown.into());
    }
    map
}

fn thresholds(thresholds: &Thresholds) -> Map<String, Value> {
    let mut map = metrics("", |metric| Some(thresholds.get(&metric).copied().unwrap_or(OFF)));
    map.insert(
        "thresholds".to_owned(),
        named(thresholds.iter().map(|(metric, value)| (*metric, number(*value)))),
    );
    map
}

fn named(values: impl Iterator<Item = (Metric, Value)>) -> Value {
    Value::Object(values.map(|(metric, value)| (metric.key().to_owned(), value)).collect())
}

fn readings<'a>(readings: impl Iterator<Item = (Metric, &'a Reading)>) -> Value {
    named(readings.map(|(metric, reading)| {
        (metric, json!({ "value": number(reading.value), "at": reading.at }))
    }))
}

/// The samples of each metric of each droplet.
pub type DropletHistory = BTreeMap<DropletId, BTreeMap<Metric, Series>>;

#[derive(Debug, Clone, Copy)]
pub struct StatusValues<'a> {
    pub evaluation: &'a Evaluation,
    pub history: &'a DropletHistory,
    pub spec: &'a ClusterSpec,
    /// The configured scaling policy.
    pub policy: &'a Policy,
    /// The API requests of this process.
    pub usage: Usage,
    /// Flags to append to suggested commands, so that they reach the same cluster.
    pub command_flags: &'a ClusterFlags,
    pub certificates: &'a [Notice],
    /// Whether this program acts on the decision.
    pub scales_here: bool,
}

impl StatusValues<'_> {
    pub fn problems(&self) -> ProblemList {
        self.evaluation.shown_problems(self.certificates, self.scales_here)
    }
}

pub fn status(values: StatusValues<'_>) -> Value {
    values.command_flags.document(|| status_fields(values))
}

fn status_fields(values: StatusValues<'_>) -> Value {
    let StatusValues { evaluation, spec, policy, usage, command_flags, .. } = values;
    let Evaluation { observation, decision, .. } = evaluation;
    let cooldown = observation.cooldown(policy.scaling_interval);
    let situation = evaluation.situation(spec);
    let next = outlook(decision, situation);
    // Scripts may read this text, so it starts with the action, and counts like `dropletCount`.
    let counts = decision.total_counts(observation);
    let explanation = Explanation { counts, keeps: None, ..evaluation.explanation() };
    let sentence = decision.sentence(&explanation);
    let recommendation = match decision.action {
        ScalingAction::NoChange => sentence,
        action => advise!("{action}: {}", sentence),
    };

    let mut release = json!(ReleaseProgress::new(observation, spec, &evaluation.policy));
    if let Some(running) = Rollout::running(observation, spec, &evaluation.policy) {
        release["advice"] = command_flags.complete(running.current_advice()).into();
    }

    json!({
        "dropletMetrics": observation.members.iter().map(droplet_metrics).collect::<Vec<_>>(),
        "clusterMetrics": cluster_metrics(observation, policy),
        "scaleUp": decision.action == ScalingAction::Up,
        "scaleDown": decision.action == ScalingAction::Down,
        "recommendation": recommendation,
        "dropletCount": observation.count(),
        "cooldownRemaining": cooldown.map_or(0, seconds_left),
        "nextLimits": next_limits(policy, observation),
        "pauseRemaining": observation.pause().map_or(0, seconds_left),
        "decision": **decision,
        "diagnosis": evaluation.diagnosis.cause(decision),
        "capacity": evaluation.assessment.capacity.and_then(capacity),
        "next": { "state": next.key(), "text": command_flags.complete(next.describe(situation)) },
        "findings": values.problems().to_json(|text| command_flags.complete(text)),
        "release": release,
        "usage": usage,
        "at": observation.at,
    })
}

fn capacity(capacity: CapacityEstimate) -> Option<Value> {
    let rounded = |rate: f64| number((rate * 10.0).round() / 10.0);
    Some(json!({
        "requestsPerSecond": rounded(capacity.traffic.rate),
        "fullAt": rounded(capacity.credible_total()?),
        "testedUpTo": capacity.tested_with(capacity.serving).map(rounded),
        "source": capacity.source(capacity.serving),
    }))
}

fn droplet_metrics(member: &Member) -> Map<String, Value> {
    let value = |metric| member.readings.get(&metric).map(|reading| reading.value);
    let all_readings = member.readings.iter().map(|(metric, reading)| (*metric, reading));

    let mut map = metrics(&member.droplet.name, value);
    map.insert("dropletID".to_owned(), member.droplet.id.0.into());
    map.insert("role".to_owned(), json!(member.role));
    map.insert("serves".to_owned(), member.serves().into());
    map.insert("health".to_owned(), json!(member.health));
    map.insert("metrics".to_owned(), readings(all_readings));
    map
}

fn cluster_metrics(observation: &Observation, policy: &Policy) -> Map<String, Value> {
    let custom_metrics =
        observation.cluster_readings.keys().copied().filter(|metric| metric.own_kind().is_some());
    let mut means = BTreeMap::new();
    for metric in Metric::ALL.into_iter().chain(custom_metrics) {
        if let Some((mean, _)) = observation.cluster_reading(metric) {
            means.insert(metric, mean);
        }
    }

    let mut map = metrics("", |metric| means.get(&metric).map(|mean| mean.value));
    if !are_means_valid(observation, policy) {
        map.insert("valid".to_owned(), false.into());
    }
    map.insert("metrics".to_owned(), readings(means.iter().map(|(metric, mean)| (*metric, mean))));
    map
}

/// Returns true if the means are valid as in `scale.go`: they include all serving droplets, and the
/// cluster is not in its cooldown.
fn are_means_valid(observation: &Observation, policy: &Policy) -> bool {
    let serving = observation.serving().count();
    let is_complete = SCALE_GO_METRICS
        .iter()
        .filter_map(|(metric, _)| observation.cluster_reading(*metric))
        .all(|(_, droplets)| droplets == serving);
    is_complete && serving > 0 && observation.cooldown(policy.scaling_interval).is_none()
}

pub fn next_limits(policy: &Policy, observation: &Observation) -> Value {
    let Some((at, limits)) = policy.next_limits(observation) else { return Value::Null };
    json!({ "at": at.timestamp(), "min": limits.min, "max": limits.max })
}

/// The document of `info`, with the droplets as the API returns them.
pub fn info(
    config: &Config,
    token_origin: &str,
    observation: &Observation,
    droplets: &[Value],
    flags: &ClusterFlags,
) -> Value {
    let cluster = config.cluster();
    let spec = &cluster.spec;
    let policy = &cluster.policy;
    let base = observation.base_member().map(|member| &member.droplet);
    let is_base =
        |droplet: &&Value| base.is_some_and(|base| droplet["id"].as_u64() == Some(base.id.0));
    let snapshot_id = match &observation.snapshot {
        Some(snapshot) => json!(snapshot.id),
        None => json!(-1),
    };
    let balancer_id = observation.load_balancer.as_ref().map_or("", |balancer| &balancer.id.0);

    json!({
        "config": {
            "tag": spec.tag,
            "baseDropletName": spec.base_droplet,
            "snapshotName": spec.snapshot,
            "cloneNamePrefix": spec.clone_prefix,
            "LoadBalancerName": spec.load_balancer,
            "maxDropletsInCluster": policy.max,
            "scalingInterval": policy.scaling_interval.as_secs(),
            "scaleUpWhen": thresholds(&policy.scale_up),
            "scaleDownWhen": thresholds(&policy.scale_down),
            "minDropletsInCluster": policy.min,
        },
        "info": {
            "dropletCount": observation.count(),
            "droplets": droplets,
            "baseDroplet": droplets.iter().find(is_base),
            "region": base.map_or("", |base| base.region.as_str()),
            "dropletSize": base.map_or("", |base| base.size.slug.as_str()),
            "snapshotImageID": snapshot_id,
            "loadBalancerID": balancer_id,
            "cost": observation.cost(),
            "dropletLimit": observation.droplet_limit,
            "problems": flags.document(|| json!(observation.problems)),
        },
        "nextLimits": next_limits(policy, observation),
        "cluster": spec.name,
        "clusters": config.clusters.iter().map(|cluster| &cluster.spec.name).collect::<Vec<_>>(),
        "configFile": config.file,
        "token": token_origin,
        "settings": config.settings.iter().chain(&cluster.settings).collect::<Vec<_>>(),
        "warnings": config.warnings,
    })
}

/// The document of an operation that has ended.
pub fn operation(state: &OperationState, flags: &ClusterFlags) -> Value {
    let outcome = state.outcome.as_ref();
    json!({
        "success": outcome.is_some_and(Outcome::is_done) && !state.has_unconfirmed(),
        "msg": flags.complete(outcome.map_or_else(|| "it did not end".into(), Outcome::text)),
        "operation": progress(state, flags),
    })
}

/// The progress of an operation. Its first clone is also described by the fields that were there
/// before an operation could work on several.
pub fn progress(state: &OperationState, flags: &ClusterFlags) -> Value {
    let mut document = flags.document(|| json!(state));
    document["reason"] = flags.complete_stored(&state.reason).into();
    if let Some(clone) = state.clones.first() {
        document["droplet"] = json!(clone.droplet);
        document["droplet_name"] = json!(clone.name);
        document["phases"] = json!(clone.phases);
    }
    document
}

/// The progress of each of these operations.
pub fn operations(states: &[OperationState], flags: &ClusterFlags) -> Value {
    states.iter().map(|state| progress(state, flags)).collect()
}

/// The document of a dry run. The first clone is also described by the fields that were there
/// before a plan could have several.
pub fn planned(plan: &impl serde::Serialize) -> Value {
    let mut plan = json!(plan);
    if let Some(name) = plan["names"].get(0).cloned() {
        plan["name"] = name;
    }
    if let Some(Value::Object(clone)) = plan["clones"].get(0).cloned() {
        for (key, value) in clone {
            plan[key] = value;
        }
    }
    json!({ "success": true, "msg": "dry run: nothing was changed", "dryRun": true, "plan": plan })
}

/// The document of an operation that was not started.
pub fn refused(reason: &str) -> Value {
    json!({ "success": false, "msg": reason })
}

/// The document of `auto`, with that of the operation for this action.
pub fn auto(status: &Value, action: ScalingAction, operation: Value) -> Value {
    let (up, down) = match action {
        ScalingAction::Up => (operation, refused("")),
        ScalingAction::Down => (refused(""), operation),
        ScalingAction::NoChange => (refused(""), refused("")),
    };
    json!({ "status": status, "scaleUp": up, "scaleDown": down })
}
