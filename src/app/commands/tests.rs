//! Tests of documents and texts.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::text;
use crate::app::program::cluster_flags::ClusterFlags;
use crate::app::program::console::Style;
use crate::app::program::json as documents;
use crate::app::program::json::StatusValues;
use crate::app::program::options::Global;
use crate::config::{Config, Flags, parse_str};
use crate::control::scaling::{Change, PlanOptions, Selection};
use crate::control::worker::{Decided, Evaluation};
use crate::io::cloud::Usage;
use crate::model::cluster::{
    ClusterSpec, CooldownTag, Droplet, DropletId, DropletStatus, Health, Image, LoadBalancer,
    LoadBalancerId, Member, Membership, Metric, Observation, Problem, Reading, Responses, Role,
};
use crate::model::findings::CauseHistory;
use crate::model::findings::findings;
use crate::model::policy::{Evidence, Past, Policy, ScalingAction, decide};

const CONFIG: &str = "[clusters.web]\ntag = 'web'\nbase_droplet = 'base'\nsnapshot = \
                      'snap'\nclone_prefix = 'web'\nload_balancer = 'lb'\n";

fn now() -> Timestamp {
    Timestamp::from_second(1_763_935_200).unwrap()
}

fn ago(seconds: i64) -> Timestamp {
    Timestamp::from_second(1_763_935_200 - seconds).unwrap()
}

struct Scene {
    config: Config,
    flags: ClusterFlags,
    observation: Observation,
}

impl Scene {
    /// The base droplet and a clone, both with these values.
    fn new(load: f64, memory: f64, bandwidth: f64) -> Self {
        let config = parse_str(CONFIG, "config.toml").unwrap();
        let values = [
            (Metric::Load, load),
            (Metric::FreeMemory, memory),
            (Metric::OutboundBandwidth, bandwidth),
        ];
        let readings: BTreeMap<Metric, Reading> = values
            .into_iter()
            .map(|(metric, value)| (metric, Reading { value, at: ago(45) }))
            .collect();
        let member = |id, name: &str, role| Member {
            replaces: None,
            failing_since: None,
            is_returning: false,
            droplet: droplet(id, name),
            role,
            attached: true,
            health: Health::Healthy,
            is_sampled: true,
            readings: readings.clone(),
            last_sample: Some(ago(45)),
            metrics_fetched_at: Some(ago(5)),
        };
        let mut observation = Observation::empty(now());
        observation.members = vec![member(1, "base", Role::Base), member(2, "web001", Role::Clone)];
        observation.base = Some(DropletId(1));
        observation.load_balancer = Some(LoadBalancer {
            id: LoadBalancerId("4de7".to_owned()),
            name: "lb".to_owned(),
            members: vec![DropletId(1), DropletId(2)],
            ..LoadBalancer::example(Membership::ById)
        });
        observation.snapshot = Some(Image {
            id: 77,
            name: "snap".to_owned(),
            regions: vec!["nyc3".to_owned()],
            min_disk_gib: 25,
            ..Image::default()
        });
        Self { config, flags: ClusterFlags::default(), observation }
    }

    fn spec(&self) -> &ClusterSpec {
        &self.config.cluster().spec
    }

    fn policy(&self) -> &Arc<Policy> {
        &self.config.cluster().policy
    }

    fn with<T>(&self, show: impl FnOnce(StatusValues<'_>) -> T) -> T {
        let evidence = Evidence {
            observation: &self.observation,
            spec: self.spec(),
            policy: self.policy(),
            past: Past::UNKNOWN,
        };
        let decided = Decided {
            observation: Arc::new(self.observation.clone()),
            diagnosis: evidence.diagnose(),
            decision: Arc::new(decide(&self.observation, self.spec(), self.policy())),
            findings: Arc::new(findings(&self.observation, self.spec(), self.policy())),
            policy: Arc::clone(self.policy()),
            spec: self.spec(),
            past: evidence.past,
            stolen_percents: &[].into(),
        };
        let evaluation = Evaluation::new(decided, &mut CauseHistory::default());
        let usage = Usage { hour_left: 4990, ..Usage::default() };
        show(StatusValues {
            evaluation: &evaluation,
            history: &documents::DropletHistory::new(),
            spec: self.spec(),
            policy: self.policy(),
            usage,
            command_flags: &self.flags,
            certificates: &[],
            scales_here: false,
        })
    }

    fn document(&self) -> Value {
        self.with(documents::status)
    }

    fn text(&self, style: Style) -> String {
        self.with(|status| text::status(status, style))
    }
}

fn droplet(id: u64, name: &str) -> Droplet {
    Droplet { created_at: ago(86_400 - i64::try_from(id).unwrap()), ..Droplet::example(id, name) }
}

/// Replaces runs of spaces by one, so that columns may move.
fn squeeze(text: &str) -> String {
    text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ") + "\n").collect()
}

fn keys(value: &Value) -> Vec<&str> {
    value.as_object().unwrap().keys().map(String::as_str).collect()
}

const M: [&str; 5] = ["ID", "valid", "load", "freeMemory", "outboundBandwidth"];

#[test]
fn status_starts_with_the_keys_of_scale_go() {
    let document = Scene::new(0.5, 1200.0, 0.25).document();
    assert_eq!(keys(&document)[..4], ["dropletMetrics", "clusterMetrics", "scaleUp", "scaleDown"]);
    assert_eq!(keys(&document["clusterMetrics"])[..5], M);
    assert_eq!(keys(&document["dropletMetrics"][1])[..5], M);
    assert_eq!(document["dropletMetrics"][1]["ID"], "web001");
    assert_eq!(document["clusterMetrics"]["ID"], "");
    assert_eq!(document["clusterMetrics"]["load"], json!(0.5));
    assert_eq!(document["clusterMetrics"]["freeMemory"].to_string(), "1200");
    assert_eq!(document["clusterMetrics"]["valid"], true);
    assert_eq!((&document["scaleUp"], &document["scaleDown"]), (&json!(true), &json!(false)));
    assert!(
        document["recommendation"].as_str().unwrap().starts_with("scale up: 2 → 3: Load per vCPU")
    );
}

#[test]
fn unknown_metrics_are_listed_and_invalid() {
    let mut scene = Scene::new(0.05, 1800.0, 0.0);
    scene.observation.members[1].readings.remove(&Metric::OutboundBandwidth);
    let document = scene.document();
    let clone = &document["dropletMetrics"][1];
    assert_eq!((&clone["valid"], &clone["outboundBandwidth"]), (&json!(false), &json!(0)));
    assert_eq!(clone["unknown"], json!(["outboundBandwidth"]));
    let base = &document["dropletMetrics"][0];
    assert_eq!(
        (&base["valid"], &base["outboundBandwidth"], base.get("unknown")),
        (&json!(true), &json!(0), None)
    );
    assert_eq!(
        document["clusterMetrics"]["valid"], false,
        "the mean of one of two droplets is not valid"
    );
    assert_eq!(document["scaleDown"], false, "missing data never scales down");
}

#[test]
fn metrics_are_invalid_during_the_cooldown() {
    let mut scene = Scene::new(0.5, 1200.0, 0.25);
    scene.observation.cooldown_tags.push(CooldownTag { at: ago(20) });
    let document = scene.document();
    assert_eq!(document["clusterMetrics"]["valid"], false);
    assert_eq!(document["cooldownRemaining"], 100);
    assert_eq!((&document["scaleUp"], &document["scaleDown"]), (&json!(false), &json!(false)));
    assert!(document["recommendation"].as_str().unwrap().contains("cooling down, 1m 40s left"));
}

#[test]
fn info_starts_with_the_keys_of_scale_go() {
    let scene = Scene::new(0.5, 1200.0, 0.25);
    let droplets = [json!({ "id": 1, "name": "base" }), json!({ "id": 2, "name": "web001" })];
    let document =
        documents::info(&scene.config, "file t", &scene.observation, &droplets, &scene.flags);
    assert_eq!(keys(&document)[..2], ["config", "info"]);
    let expected = [
        "tag",
        "baseDropletName",
        "snapshotName",
        "cloneNamePrefix",
        "LoadBalancerName",
        "maxDropletsInCluster",
        "scalingInterval",
        "scaleUpWhen",
        "scaleDownWhen",
    ];
    assert_eq!(keys(&document["config"])[..9], expected);
    assert_eq!(document["config"]["scalingInterval"], 120);
    assert_eq!(document["config"]["scaleUpWhen"]["freeMemory"], 800);
    assert_eq!(keys(&document["config"]["scaleUpWhen"])[..5], M);
    let expected = [
        "dropletCount",
        "droplets",
        "baseDroplet",
        "region",
        "dropletSize",
        "snapshotImageID",
        "loadBalancerID",
    ];
    assert_eq!(keys(&document["info"])[..7], expected);
    assert_eq!(document["info"]["baseDroplet"]["name"], "base");
    assert_eq!(document["info"]["snapshotImageID"], 77);
    let settings = document["settings"].as_array().unwrap();
    let tag = settings.iter().find(|setting| setting["key"] == "tag").unwrap();
    assert_eq!(*tag, json!({ "key": "tag", "value": "web", "origin": "config.toml:2" }));
}

#[test]
fn info_lists_what_is_missing() {
    let mut scene = Scene::new(0.5, 1200.0, 0.25);
    scene.observation = Observation::empty(now());
    let name = "snap".to_owned();
    let closest = None;
    scene.observation.problems.push(Problem::NoSnapshot { name, closest });
    let document = documents::info(&scene.config, "file t", &scene.observation, &[], &scene.flags);
    assert_eq!(document["info"]["baseDroplet"], Value::Null);
    assert_eq!(
        (&document["info"]["snapshotImageID"], &document["info"]["loadBalancerID"]),
        (&json!(-1), &json!(""))
    );
    let text = squeeze(&text::info(
        &scene.config,
        "file t",
        &scene.observation,
        &scene.flags,
        Style::default(),
    ));
    assert!(
        text.contains("base droplet not found") && text.contains("warning: there is no snapshot"),
        "{text}"
    );
    assert!(text.contains("load_balancer lb config.toml:6"), "{text}");
}

#[test]
fn a_threshold_that_is_off_is_minus_one() {
    let mut scene = Scene::new(0.5, 1200.0, 0.25);
    scene.config = parse_str(&(CONFIG.to_owned() + "scale_up.load = 1\n"), "config.toml").unwrap();
    let document = documents::info(&scene.config, "", &scene.observation, &[], &scene.flags);
    let up = &document["config"]["scaleUpWhen"];
    assert_eq!(
        (&up["load"], &up["freeMemory"], &up["valid"]),
        (&json!(1), &json!(-1), &json!(true))
    );
}

#[test]
fn auto_has_a_result_for_both_directions() {
    let scene = Scene::new(0.5, 1200.0, 0.25);
    let done = json!({ "success": true, "msg": "made" });
    let document = documents::auto(&scene.document(), ScalingAction::Up, done.clone());
    assert_eq!(keys(&document), ["status", "scaleUp", "scaleDown"]);
    assert_eq!(document["scaleUp"], done);
    assert_eq!(document["scaleDown"], json!({ "success": false, "msg": "" }));
    let document = documents::auto(&scene.document(), ScalingAction::NoChange, Value::Null);
    assert_eq!(document["scaleUp"], json!({ "success": false, "msg": "" }));
}

#[test]
fn status_shows_units_thresholds_ages_reasons_and_prices() {
    let text = squeeze(&Scene::new(0.5, 1200.0, 0.25).text(Style::default()));
    for part in [
        "web nyc3 · 2 droplets, 2 serving (min 1, max 5) · lb · $24.00/mo",
        "METRIC VALUE",
        "Load per vCPU 0.50 > 0.35 < 0.15",
        "Free memory 1200 MB < 800 MB > 900 MB",
        "45s",
        "web001 2 clone active healthy 0.50 1200 MB 0.2 Mbps 45s $12.00/mo",
        "2 → 3: Load per vCPU 0.50 is above 0.35\n",
        "4990 of 5000 API requests left this hour",
    ] {
        assert!(text.contains(part), "{part:?} is missing from\n{text}");
    }
    assert!(!text.contains('\u{1b}'));
}

#[test]
fn ascii_output_has_no_other_characters() {
    let mut scene = Scene::new(0.5, 1200.0, 0.25);
    scene.observation.members[1].droplet.name = "we\u{1b}[31mb\u{202e}ä".to_owned();
    let text = scene.text(Style { ascii: true, ..Style::default() });
    assert!(text.is_ascii() && !text.contains('\u{1b}'), "{text}");
    assert!(
        scene
            .text(Style { color: true, ..Style::default() })
            .contains("\u{1b}[33mscale up\u{1b}[0m")
    );
}

#[test]
fn unknown_values_are_not_shown_as_zero() {
    let mut scene = Scene::new(0.05, 1800.0, 0.1);
    scene.observation.members[1].readings.clear();
    scene.observation.members[1].last_sample = None;
    let text = squeeze(&scene.text(Style::default()));
    assert!(text.contains("unknown (data from 1 of 2)"), "{text}");
    assert!(text.contains("? ? ? no data"), "{text}");
}

#[test]
fn a_plan_shows_the_droplet_and_its_price() {
    let scene = Scene::new(0.5, 1200.0, 0.25);
    let options = PlanOptions::default();
    let style = Style::default();
    let plan = |change: Change| {
        change.plan(&scene.observation, scene.spec(), scene.policy(), options).unwrap()
    };
    let up = plan(Change::Up(1));
    assert_eq!(
        text::plan(&up, style),
        "Add clone web002 to cluster web: s-1vcpu-2gb in nyc3 from snapshot snap.\nPrice: \
         $12.00/mo. The cluster will have 3 droplets for $36.00/mo.\n"
    );
    assert!(text::requests(&up.requests, style).contains("  POST /v2/droplets {"));
    let down = plan(Change::Down(Selection::Count(1)));
    let text = text::plan(&down, style);
    assert!(
        text.starts_with(
            "Remove clone web001 (id 2, $12.00/mo) from cluster web. It leaves the load balancer"
        ),
        "{text}"
    );
    assert!(text.ends_with("The cluster will have 1 droplet for $12.00/mo.\n"), "{text}");
    let document = documents::planned(&down);
    assert_eq!((&document["success"], &document["dryRun"]), (&json!(true), &json!(true)));
    assert_eq!(document["plan"]["name"], "web001");
}

#[test]
fn a_removable_droplet_is_reported_with_the_command_that_removes_it() {
    let mut scene = Scene::new(0.5, 1200.0, 0.25);
    scene.observation.members[1].droplet.status = DropletStatus::Off;
    let global = Global {
        flags: Flags { context: Some("staging".to_owned()), ..Flags::default() },
        ..Global::default()
    };
    scene.flags = ClusterFlags::new(&global, &scene.config);
    let status = scene.text(Style::default());
    let id = scene.observation.members[1].droplet.id;
    assert!(
        status.contains(&format!("or remove it with `dropscale down {id} --context staging`\n")),
        "{status}"
    );
}

#[test]
fn the_table_of_droplets_names_each_stage() {
    use DropletStatus::{Active, Archive, New, Off, Unknown};
    let cases: [(DropletStatus, &[&str], bool, &str); 11] = [
        (New, &["pending"], false, "booting"),
        (New, &[], false, "booting"),
        (Active, &["pending"], true, "joining"),
        (Active, &[], true, "active"),
        (Active, &[], false, "detached"),
        (Unknown, &[], true, "unknown"),
        (Off, &[], true, "off"),
        (Archive, &[], true, "archived"),
        (Active, &["finishing"], true, "finishing"),
        (Active, &["finishing", "draining"], true, "draining"),
        (Active, &["pending", "draining"], true, "draining"),
    ];
    for (status, kinds, attached, word) in cases {
        let mut scene = Scene::new(0.5, 1200.0, 0.25);
        let clone = &mut scene.observation.members[1];
        clone.droplet.status = status;
        clone.attached = attached;
        clone.droplet.tags.extend(kinds.iter().map(|kind| format!("dropscale:{kind}:5:0a")));
        let text = squeeze(&scene.text(Style::default()));
        assert!(text.contains(&format!("web001 2 clone {word} ")), "{text}");
    }
}

#[test]
fn status_leads_with_the_worst_news_and_counts_serving_droplets() {
    let mut scene = Scene::new(0.5, 1200.0, 0.25);
    let mut off = scene.observation.members[1].clone();
    off.droplet.id = DropletId(3);
    off.droplet.name = "web002".to_owned();
    off.droplet.status = crate::model::cluster::DropletStatus::Off;
    scene.observation.members.push(off);
    let errors = Reading { value: 12.0, at: ago(45) };
    scene.observation.cluster_readings.insert(Metric::Errors, errors);
    let responses =
        Responses { at: errors.at, all: 1000.0, server_errors: 120.0, ..Responses::default() };
    scene.observation.responses = Some(vec![responses]);

    let text = scene.text(Style::default());
    let places = ["of all responses", "\n2 → 3: ", "warning: web002 is off", "METRIC"]
        .map(|part| text.find(part));
    assert!(places[0].is_some() && places.is_sorted(), "{text}");
}
