//! A load balancer that keeps each visitor on one droplet.

use serde_json::json;

use super::site::Site;
use crate::rewritten_api::{items, rewritten};

const IN_PLAN: &str = "only new visitors reach the canary";
const IN_RESULT: &str = "only new visitors reached the canary";

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_plan_and_the_result_say_that_only_new_visitors_reach_the_canary() {
    let mut site = Site::new(1, "");
    assert!(!site.run("deploy a --dry-run", 0).text.contains(IN_PLAN));

    let proxy = rewritten(&site.api, |path, body| {
        if path.starts_with("load_balancers") {
            for balancer in items(body, "load_balancers") {
                balancer["sticky_sessions"] = json!({ "type": "cookies", "cookie_name": "LB" });
            }
        }
    });
    site.api.url.clone_from(&proxy.address);

    site.run("deploy a --dry-run", 0).says(IN_PLAN);
    let ended = site.run("deploy a --yes", 0);
    assert!(ended.document["msg"].as_str().unwrap().contains(IN_RESULT), "{}", ended.text);
    assert!(!site.run("rollback --dry-run", 0).text.contains(IN_PLAN));
}
