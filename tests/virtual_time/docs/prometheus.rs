//! Runs the manual's alerts and the dashboard's queries through `promtool`, with a scrape each
//! minute.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};

use super::project;

const REFRESH: &str = "dropscale_last_refresh_timestamp_seconds";

fn series(name: &str, cluster: &str, values: &str) -> Value {
    json!({ "series": format!("{name}{{cluster=\"{cluster}\"}}"), "values": values })
}

fn firing(alert: &str, minute: u32, clusters: &[&str]) -> Value {
    let alerts: Vec<Value> =
        clusters.iter().map(|cluster| json!({ "exp_labels": { "cluster": cluster } })).collect();
    json!({ "alertname": alert, "eval_time": format!("{minute}m"), "exp_alerts": alerts })
}

fn check(test: &Value) {
    let page = fs::read_to_string(project("docs/service.md")).unwrap();
    let rules = page.split("```yaml\n").nth(1).unwrap().split("```").next().unwrap();
    let rules = format!("groups:\n- name: manual\n  rules:\n  {}", rules.replace('\n', "\n  "));

    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("rules.yml"), rules).unwrap();
    let file = json!({ "rule_files": ["rules.yml"], "tests": [test] });
    fs::write(folder.path().join("test.yml"), file.to_string()).unwrap();

    let mut promtool = Command::new("promtool");
    let output =
        promtool.args(["test", "rules", "test.yml"]).current_dir(&folder).output().unwrap();
    let printed = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&printed));
}

fn single_values() -> Vec<Value> {
    let text = fs::read_to_string(project("assets/grafana.json")).unwrap();
    let dashboard: Value = serde_json::from_str(&text).unwrap();
    let panels = dashboard["panels"].as_array().unwrap();
    panels.iter().filter(|panel| panel["type"] == "stat").cloned().collect()
}

#[test]
fn single_values_show_the_present() {
    let panels = single_values();
    assert!(!panels.is_empty());
    for panel in panels {
        assert_eq!(panel["targets"][0]["instant"], true, "{}", panel["title"]);
        // The first step is also the colour of a missing value.
        let steps = &panel["fieldConfig"]["defaults"]["thresholds"]["steps"];
        assert_ne!(steps[0]["color"], "green", "{}", panel["title"]);
    }
}

mod servers {
    use super::*;

    #[test]
    #[ignore = "needs promtool"]
    fn blindness_lasts_until_the_cluster_is_read_again() {
        // The token of `web` is rejected in minute 11. Its service is down from 31, is back with the
        // same token in 41, and gets a new one in 61. That of `jobs` only restarts.
        let input = [
            series("dropscale_up", "web", "1x10 0x19 stale _x9 0x19 1x9"),
            series(REFRESH, "web", "0+60x10 600x19 stale _x29 3660+60x9"),
            series("dropscale_up", "jobs", "1x10 stale _x2 1x56"),
            series(REFRESH, "jobs", "0+60x10 stale _x2 840+60x56"),
        ];
        let expected = (0..=70).map(|minute| {
            let clusters: &[&str] = if (20..61).contains(&minute) { &["web"] } else { &[] };
            firing("AutoscalingBlind", minute, clusters)
        });
        let expected: Vec<Value> = expected.collect();
        check(&json!({ "interval": "1m", "input_series": input, "alert_rule_test": expected }));
    }

    #[test]
    #[ignore = "needs promtool"]
    fn a_service_that_was_never_scraped_is_blind() {
        let expected =
            json!({ "alertname": "AutoscalingBlind", "eval_time": "1m", "exp_alerts": [{}] });
        check(&json!({ "interval": "1m", "input_series": [], "alert_rule_test": [expected] }));
    }

    #[test]
    #[ignore = "needs promtool"]
    fn every_limit_counts_as_the_maximum() {
        let mut input = Vec::new();
        let clusters =
            [("full", 9, 9, 0), ("costly", 4, 4, 1), ("calm", 4, 4, 0), ("retired", 9, 8, 0)];
        for (cluster, droplets, counted, is_reached) in clusters {
            input.push(series("dropscale_droplets", cluster, &format!("{droplets}x20")));
            input.push(series("dropscale_droplets_counted", cluster, &format!("{counted}x20")));
            input.push(series("dropscale_droplets_max", cluster, "9x20"));
            input.push(series("dropscale_limit_reached", cluster, &format!("{is_reached}x20")));
        }
        let expected = [
            firing("ClusterAtMaximum", 14, &[]),
            firing("ClusterAtMaximum", 16, &["costly", "full"]),
        ];
        check(&json!({ "interval": "1m", "input_series": input, "alert_rule_test": expected }));
    }

    #[test]
    #[ignore = "needs promtool"]
    fn an_outage_fires_until_a_droplet_serves_again() {
        let input = [
            series("dropscale_droplets_serving", "down", "3x4 0x4 1x4"),
            series("dropscale_droplets_serving", "rebooted", "1x4 0x1 1x7"),
            series("dropscale_droplets_serving", "unknown", "3x4 stale"),
        ];
        let mut expected = Vec::new();
        for minute in 0..15 {
            let clusters: &[&str] = if (7..10).contains(&minute) { &["down"] } else { &[] };
            expected.push(firing("NoDropletServes", minute, clusters));
        }
        check(&json!({ "interval": "1m", "input_series": input, "alert_rule_test": expected }));
    }

    #[test]
    #[ignore = "needs promtool"]
    fn the_dashboard_shows_a_dead_service_as_down() {
        let input = [
            series("dropscale_up", "web", "1x10 stale"),
            series("dropscale_autoscaling_enabled", "web", "1x10 stale"),
            series(REFRESH, "web", "0+60x10 stale"),
        ];
        let panels = single_values();
        let mut expected = Vec::new();
        for (title, alive, dead) in [("API", 1, 0), ("Autoscaling", 1, 0), ("Age of data", 0, 1200)]
        {
            let panel = panels.iter().find(|panel| panel["title"] == title).unwrap();
            let query = panel["targets"][0]["expr"].as_str().unwrap().replace("$cluster", ".*");
            for (time, value) in [("10m", alive), ("30m", dead)] {
                let samples = [json!({ "labels": "{cluster=\"web\"}", "value": value })];
                let query = format!("sum by (cluster) ({query})");
                expected.push(json!({ "expr": query, "eval_time": time, "exp_samples": samples }));
            }
        }
        check(&json!({ "interval": "1m", "input_series": input, "promql_expr_test": expected }));
    }
}
