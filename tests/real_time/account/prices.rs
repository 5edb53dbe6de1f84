//! Prices that the API does not tell.

use super::access::run;
use crate::commands::program;
use crate::rewritten_api::{items, rewritten};
use crate::simulated_api::Api;

#[test]
fn the_price_of_a_load_balancer_follows_its_type_and_not_its_protocol() {
    let api = Api::new(0, 0.25);
    for (kind, price) in [("REGIONAL", "$24.00"), ("REGIONAL_NETWORK", "$30.00")] {
        let server = rewritten(&api, move |path, body| {
            if path.starts_with("customers") {
                *body = 403.into();
            }
            for balancer in items(body, "load_balancers") {
                balancer["type"] = kind.into();
                balancer["size_unit"] = 2.into();
                balancer["created_at"] = "2020-01-01T00:00:00Z".into();
                balancer["forwarding_rules"][0]["entry_protocol"] = "tcp".into();
            }
        });
        let home = tempfile::tempdir().unwrap();
        for command in [&["cost"][..], &["init", "--undo", "--dry-run"]] {
            let (_, text) =
                run(program(home.path(), &server.address, &["-o", "text"]).args(command));
            assert!(
                text.lines().any(|line| line.contains("load balancer") && line.contains(price)),
                "{text}"
            );
        }
    }
}
