//! Long lists, through the client and the simulated API.

use std::sync::Arc;

use dropscale::cloud::digitalocean::{Client, ClientOptions};
use dropscale::io::hook::Processes;
use dropscale::observe::{MetricSelection, Observer};
use dropscale::simulator::Scenario;

use crate::simulated_api::Api;

#[tokio::test]
async fn fault_26_droplets_on_all_pages_are_found() {
    let api = Api::of(&Scenario::named("pages").unwrap());
    let cloud = Arc::new(
        Client::new(ClientOptions::new(api.url.parse().unwrap(), "simulated".into())).unwrap(),
    );
    for (snapshot, balancer) in [("web-snapshot", "web-lb"), ("other-snapshot-001", "other-lb-001")]
    {
        let config = format!(
            "[clusters.web]\ntag = 'web'\nbase_droplet = 'web-base'\nclone_prefix = \
             'web'\nsnapshot = '{snapshot}'\nload_balancer = '{balancer}'"
        );
        let spec =
            Arc::clone(&dropscale::config::parse_str(&config, "pages").unwrap().cluster().spec);
        let seen =
            Observer::new(cloud.clone(), Arc::new(Processes), spec, MetricSelection::default())
                .read()
                .await
                .unwrap();
        assert_eq!(
            seen.snapshot.as_ref().map(|it| it.name.as_str()),
            Some(snapshot),
            "{:?}",
            seen.problems
        );
        assert_eq!(
            seen.load_balancer.as_ref().map(|it| it.name.as_str()),
            Some(balancer),
            "{:?}",
            seen.problems
        );
    }
}
