//! The real client over HTTP and the client in memory return the same data.

use std::sync::Arc;

use dropscale::cloud::digitalocean::{Client, ClientOptions};
use dropscale::cloud::{ActionId, Cloud, NewDroplet, NewLoadBalancer, Window};
use dropscale::cluster::{DropletId, DropletSeries, DropletStatus, LoadBalancerSeries};
use dropscale::simulator::{Scenario, SimulatedCloud};
use jiff::Timestamp;

use super::server::{EPOCH, Server};

struct Both {
    server: Server,
    http: Client,
    memory: SimulatedCloud,
}

/// Makes the same call with both clients and checks that the results are equal.
macro_rules! agree {
    ($both:expr, $cloud:ident => $call:expr) => {{
        let $cloud = &$both.http;
        let over_http = $call.await.unwrap();
        let $cloud = &$both.memory;
        assert_eq!(over_http, $call.await.unwrap(), stringify!($call));
        over_http
    }};
}

impl Both {
    fn new(settings: &str) -> Self {
        let server = Server::start(settings);
        let url = format!("http://{}", server.address()).parse().unwrap();
        let options = ClientOptions {
            clock: server.clock.clone(),
            ..ClientOptions::new(url, "simulated".into())
        };
        let memory = SimulatedCloud::new(server.api.world.clone(), server.clock.clone());
        Self { http: Client::new(options).unwrap(), memory, server }
    }
}

fn web002(image: u64) -> NewDroplet {
    NewDroplet {
        name: "web002".to_owned(),
        region: "nyc3".to_owned(),
        size: "s-2vcpu-4gb".to_owned(),
        image,
        tags: vec!["web".to_owned(), "up:1".to_owned()],
        monitoring: true,
        vpc: None,
        subnet: None,
        is_private: false,
        has_ipv6: false,
        ssh_keys: Vec::new(),
        user_data: None,
    }
}

#[test]
fn the_scenarios_of_the_example_are_valid() {
    for (name, droplets) in [("ten", 10), ("thousand", 1000)] {
        let file = format!("{}/examples/terminal_cost/{name}.toml", env!("CARGO_MANIFEST_DIR"));
        let scenario = Scenario::named_or_file(&file).unwrap();
        assert_eq!(scenario.cluster.clones + 1, droplets, "{name}");
    }
}

#[tokio::test]
async fn pools_and_network_load_balancers_are_equal() {
    let both = Both::new(
        "history = \"30m\"\nload_balancer = { network = true }\nothers = { pool_droplets = 2 }",
    );
    let pool = agree!(both, cloud => cloud.pools()).remove(0);
    assert_eq!(pool.members.len(), 2);
    assert_eq!(agree!(both, cloud => cloud.pool_history(&pool.id)).len(), 1);
    let balancer = agree!(both, cloud => cloud.load_balancers())[0].clone();
    assert!(!balancer.forwards_http);
    let end = Timestamp::from_second(EPOCH).unwrap();
    let window = Window { start: Timestamp::from_second(EPOCH - 600).unwrap(), end };
    for (series, has_data) in
        [(LoadBalancerSeries::RequestsPerSecond, false), (LoadBalancerSeries::HealthChecks, true)]
    {
        let found = agree!(both, cloud => cloud.load_balancer_series(&balancer.id, series, window));
        assert_eq!(!found.is_empty(), has_data, "{series:?}");
    }
}

#[tokio::test]
async fn lists_are_equal_to_the_last_page() {
    let settings = "limits = { hour = 0, minute = 0 }\naccount = { droplet_limit = 1000 }\nothers \
                    = { droplets = 3, snapshots = 210, load_balancers = 60, tags = 210 }";
    let both = Both::new(settings);
    assert_eq!(agree!(both, cloud => cloud.droplets("web")).len(), 2);
    assert_eq!(agree!(both, cloud => cloud.droplets("other")).len(), 3);
    assert_eq!(agree!(both, cloud => cloud.snapshots()).len(), 211);
    assert_eq!(agree!(both, cloud => cloud.private_images()).len(), 211);
    assert_eq!(agree!(both, cloud => cloud.tags()).len(), 213);
    assert_eq!(agree!(both, cloud => cloud.account()).droplet_limit, Some(1000));
    let balancers = agree!(both, cloud => cloud.load_balancers());
    assert_eq!(balancers.len(), 61);
    agree!(both, cloud => cloud.load_balancer(&balancers[60].id));
    let (over_http, in_memory) =
        (both.http.droplet(DropletId(1)).await, both.memory.droplet(DropletId(1)).await);
    assert!(over_http.unwrap_err().is_not_found() && in_memory.unwrap_err().is_not_found());
}

#[tokio::test]
async fn a_droplet_is_equal_from_creation_to_deletion() {
    let both = Both::new("boot = { time = \"30s\", jitter = 0.0 }");
    let image = both.memory.snapshots().await.unwrap()[0].id;
    let made = both.http.create_droplet(&web002(image)).await.unwrap();
    assert_eq!(made, both.memory.droplet(made.id).await.unwrap());
    for _ in 0..2 {
        agree!(both, cloud => cloud.droplet(made.id));
        let actions = agree!(both, cloud => cloud.actions(made.id));
        agree!(both, cloud => cloud.action(made.id, ActionId(actions[0].id.0)));
        both.server.pass(31);
    }
    both.http.shut_down(made.id).await.unwrap();
    assert_eq!(agree!(both, cloud => cloud.actions(made.id)).len(), 2);
    both.server.pass(60);
    agree!(both, cloud => cloud.droplet(made.id));
    both.http.delete_droplet(made.id).await.unwrap();
    assert!(both.memory.droplet(made.id).await.unwrap_err().is_not_found());
}

#[tokio::test]
async fn the_parts_of_a_new_cluster_are_equal() {
    let both = Both::new("cluster = { plain = true }\nsnapshot = { time = \"60s\" }");
    let base = agree!(both, cloud => cloud.all_droplets())[0].clone();
    both.http.create_tag("web").await.unwrap();
    both.http.tag_droplet("web", base.id).await.unwrap();
    let new = NewLoadBalancer {
        name: "web-lb".to_owned(),
        region: base.region.clone(),
        vpc: base.vpc.clone(),
        tag: "web".to_owned(),
        port: 8080,
        health_path: "/health".to_owned(),
        certificate_id: None,
    };
    let made = both.http.create_load_balancer(&new).await.unwrap();
    assert_eq!(
        (made.status.as_str(), &made.ip, made.members.as_slice()),
        ("new", &None, &[base.id][..])
    );
    let url = made.health_check.as_ref().unwrap().url("localhost");
    assert_eq!(url, "http://localhost:8080/health");
    let action = both.http.take_snapshot(base.id, "web-snapshot").await.unwrap();
    assert!(
        both.memory.take_snapshot(base.id, "other").await.unwrap_err().is_transient(),
        "one is being taken"
    );
    for snapshots in [0, 1] {
        agree!(both, cloud => cloud.load_balancer(&made.id));
        agree!(both, cloud => cloud.action(base.id, action));
        assert_eq!(agree!(both, cloud => cloud.snapshots()).len(), snapshots);
        both.server.pass(61);
    }
    assert!(both.http.power_off(base.id).await.unwrap().is_some());
    assert!(both.http.power_off(base.id).await.unwrap().is_none(), "it is off already");
    assert_eq!(agree!(both, cloud => cloud.droplet(base.id)).status, DropletStatus::Off);
    assert!(both.memory.power_on(base.id).await.unwrap().is_some());
    both.server.pass(61);
    assert!(both.http.power_on(base.id).await.unwrap().is_none(), "it is on already");
    assert_eq!(agree!(both, cloud => cloud.droplet(base.id)).status, DropletStatus::Active);
}

#[tokio::test]
async fn a_custom_image_and_a_load_balancer_with_https_are_equal() {
    let both = Both::new("image = 'custom'\ncluster = { plain = true }");
    let certificate = both.server.api.world.with(|world| world.add_certificate("shop", &[], 0));
    let base = agree!(both, cloud => cloud.all_droplets()).remove(0);
    assert!(base.image.unwrap().is_custom);

    both.http.create_tag("web").await.unwrap();
    let new = NewLoadBalancer {
        name: "web-lb".to_owned(),
        region: base.region,
        vpc: base.vpc,
        tag: "web".to_owned(),
        port: 8080,
        health_path: "/".to_owned(),
        certificate_id: Some(certificate.id.clone()),
    };
    for (creator, name) in [(&both.http as &dyn Cloud, "first"), (&both.memory, "second")] {
        let new = NewLoadBalancer { name: name.to_owned(), ..new.clone() };
        let made = creator.create_load_balancer(&new).await.unwrap();
        let read = agree!(both, cloud => cloud.load_balancer(&made.id));
        assert_eq!(read.certificate_ids, [certificate.id.clone()].into());
        assert_eq!(read.target_ports, [8080].into());
    }
}

#[tokio::test]
async fn metrics_are_equal() {
    use DropletSeries as D;
    use LoadBalancerSeries as L;

    let both = Both::new("history = \"20m\"");
    let second = |at| Timestamp::from_second(at).unwrap();
    let window = Window { start: second(EPOCH - 900), end: second(EPOCH) };
    let id = both.memory.droplets("web").await.unwrap()[0].id;
    let of_droplets = [
        D::Load1,
        D::Cpu,
        D::MemoryFree,
        D::MemoryAvailable,
        D::MemoryCached,
        D::MemoryTotal,
        D::FilesystemFree,
        D::FilesystemSize,
        D::PublicOutbound,
        D::PublicInbound,
        D::PrivateOutbound,
        D::PrivateInbound,
    ];
    for series in of_droplets {
        assert!(
            !agree!(both, cloud => cloud.droplet_series(id, series, window)).is_empty(),
            "{series:?}"
        );
    }
    let balancer = both.memory.load_balancers().await.unwrap()[0].id.clone();
    let of_balancers = [L::HealthChecks, L::RequestsPerSecond, L::ResponseTimeP95];
    for series in of_balancers {
        agree!(both, cloud => cloud.load_balancer_series(&balancer, series, window));
    }
    let health =
        agree!(both, cloud => cloud.load_balancer_series(&balancer, L::HealthChecks, window));
    assert_eq!(health.len(), 2, "one series for each member");
}

#[tokio::test]
async fn the_client_learns_the_simulated_time() {
    let both = Both::new("");
    let local = Arc::clone(&both.server.clock);
    assert_eq!(both.http.clock().offset(), None);
    both.http.account().await.unwrap();
    assert_eq!(both.http.clock().now(), dropscale::cloud::Clock::now(&*local));
}
