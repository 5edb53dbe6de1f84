//! A clone is as protected and connected as the base droplet.

use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::{Advice, Droplet};
use dropscale::model::findings::{Finding, findings};
use dropscale::scaling::{Change, Outcome, PlanOptions};
use dropscale::simulator::{ApiError, ApiFault, Call, LastingFault};
use tokio::time::{Instant, sleep};

use super::bench::Bench;

/// Adds a clone and returns it.
async fn added(bench: &Bench) -> Droplet {
    let up = bench.up().await;
    assert!(up.outcome.as_ref().is_some_and(Outcome::is_done), "{up:#?}");
    let seen = bench.look().await;
    seen.members
        .into_iter()
        .map(|member| member.droplet)
        .find(|droplet| droplet.name == "web002")
        .unwrap()
}

fn with(settings: &str) -> Bench {
    Bench::new(&format!("metrics = {{ step = \"10s\", lag = \"1s\" }}\n{settings}"))
}

#[tokio::test(start_paused = true)]
async fn a_clone_gets_the_networks_of_the_base_droplet() {
    for (settings, is_private, has_ipv6) in [
        ("", false, false),
        ("cluster = { private = true }", true, false),
        ("cluster = { ipv6 = true }", false, true),
    ] {
        let clone = added(&with(settings)).await;
        assert_eq!((clone.is_private(), clone.has_ipv6()), (is_private, has_ipv6), "{settings}");
    }
    let mut bench = with("cluster = { private = true }");
    let spec = Arc::make_mut(&mut bench.spec);
    (spec.clone.public_networking, spec.clone.ipv6) = (Some(true), Some(true));
    let clone = added(&bench).await;
    assert!(!clone.is_private() && clone.has_ipv6(), "the configuration counts");
}

#[tokio::test(start_paused = true)]
async fn a_clone_gets_the_subnet_of_the_base_droplet_whenever_it_is_in_the_same_vpc() {
    for setting in ["none", "vpc", "region", "another vpc"] {
        let mut bench = with("");
        bench.by_hand("web-base", |world, id| world.set_subnet(id, Some("apps")));
        let base = bench.look().await.members.remove(0).droplet;
        let configured = &mut Arc::make_mut(&mut bench.spec).clone;
        match setting {
            "vpc" => configured.vpc = base.vpc,
            "region" => configured.region = Some(base.region),
            "another vpc" => configured.vpc = Some("another".to_owned()),
            _ => {}
        }

        let expected = (setting != "another vpc").then_some("apps");
        assert_eq!(added(&bench).await.subnet.as_deref(), expected, "{setting}");
    }
}

/// Returns an account whose base droplet is in a subnet, which no request may name.
fn refusing_subnets(settings: &str, error: ApiError) -> Bench {
    let bench = with(settings);
    bench.by_hand("web-base", |world, id| {
        world.set_subnet(id, Some("apps"));
        world.start_lasting_fault(LastingFault::SubnetRefused(error));
    });
    bench
}

async fn result_of_up(bench: &Bench) -> String {
    bench.up().await.outcome.unwrap().text().plain()
}

#[tokio::test(start_paused = true)]
async fn a_refused_subnet_is_left_out_and_nothing_else() {
    for message in ["subnet_uuid is not available for this account", "invalid request"] {
        let bench = refusing_subnets("cluster.private = true", ApiError::unprocessable(message));
        let result = result_of_up(&bench).await;
        assert!(result.starts_with("web002 is serving (DigitalOcean refused the base"), "{result}");

        let seen = bench.look().await;
        let base = &seen.base_member().unwrap().droplet;
        let clone = seen.droplet(bench.id_of("web002")).unwrap();
        assert!(clone.is_private() && clone.vpc == base.vpc && clone.has_tag("web"), "{clone:?}");
        assert_eq!(bench.creates(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn the_subnet_is_not_blamed_if_the_request_without_it_fails_too() {
    let bench = refusing_subnets("", ApiError::unprocessable("invalid request"));
    let refuse_creation = |call: &Call| match (call.method, call.path.as_str()) {
        ("POST", "/v2/droplets") => ApiFault::Error(ApiError::unprocessable("invalid request")),
        _ => ApiFault::None,
    };
    bench.world.with(|world| world.inject(refuse_creation));

    let state = format!("{:?}", bench.up().await);
    assert!(state.contains("trying without") && !state.contains("default subnet"), "{state}");
}

#[tokio::test(start_paused = true)]
async fn a_creation_is_only_repeated_after_a_clear_refusal_of_its_field() {
    for error in [
        ApiError::new(500, "subnet_uuid and monitoring have failed"),
        ApiError::new(403, "no permission for this subnet"),
        ApiError::invalid_ssh_key_ids(),
    ] {
        let bench = refusing_subnets("", error.clone());
        bench.up().await;
        assert_eq!((bench.creates(), bench.names().len()), (1, 1), "{error:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_clone_in_another_subnet_never_joins_even_if_its_addition_is_killed() {
    for is_killed in [false, true] {
        let bench = refusing_subnets("", ApiError::unprocessable("subnet_uuid is invalid"));
        let report_subnet = async {
            while bench.names().len() < 2 {
                sleep(Duration::from_secs(1)).await;
            }
            bench.by_hand("web002", |world, id| world.set_subnet(id, Some("default")));
        };
        if is_killed {
            tokio::select! {
                () = report_subnet => {}
                _ = bench.up() => panic!("the addition has ended"),
            }
        } else {
            let (result, ()) = tokio::join!(result_of_up(&bench), report_subnet);
            assert!(result.contains("the subnet default instead of"), "{result}");
        }

        bench.settle().await;
        assert_eq!(bench.names(), ["web001"]);
        let is_attachment = |write: &String| write.starts_with("POST /v2/load_balancers");
        assert!(!bench.mutations().iter().any(is_attachment));
    }
}

#[tokio::test(start_paused = true)]
async fn a_custom_image_does_without_the_agent_unless_the_user_has_asked_for_it() {
    for requires_monitoring in [false, true] {
        let mut bench = with("image = 'custom'");
        let settings = &mut Arc::make_mut(&mut bench.spec).clone;
        settings.ssh_keys = vec!["289794".to_owned()];
        settings.requires_monitoring = requires_monitoring;

        let result = result_of_up(&bench).await;
        let (creates, clones, words) = if requires_monitoring {
            (1, 1, "Monitoring is not supported")
        } else {
            (2, 2, "clones need it in their snapshot")
        };
        assert_eq!((bench.creates(), bench.names().len()), (creates, clones), "{result}");
        assert!(result.contains(words), "{result}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_refusal_that_stays_ends_the_repetitions() {
    for error in [ApiError::monitoring_unsupported(), ApiError::unprocessable("no")] {
        let bench = with("");
        bench.by_hand("web-base", |world, id| {
            world.set_subnet(id, Some("apps"));
            world.inject(move |call| match (call.method, call.path.as_str()) {
                ("POST", "/v2/droplets") => ApiFault::Error(error.clone()),
                _ => ApiFault::None,
            });
        });
        let result = result_of_up(&bench).await;
        assert!(bench.creates() == 2 && result.contains("rejected"), "{result}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_public_clone_waits_for_a_public_address() {
    let delay = Duration::from_secs(150);
    for is_private in [false, true] {
        let bench = with(&format!("cluster.private = {is_private}"));
        let fault = LastingFault::LatePublicAddress(delay);
        bench.world.with(|world| world.start_lasting_fault(fault));

        let started_at = Instant::now();
        let clone = added(&bench).await;
        assert_eq!((clone.is_private(), started_at.elapsed() < delay), (is_private, is_private));
    }
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_never_gets_its_public_address_is_removed() {
    let bench = with("");
    let fault = LastingFault::LatePublicAddress(Duration::from_hours(1));
    bench.world.with(|world| world.start_lasting_fault(fault));

    let result = result_of_up(&bench).await;
    assert!(result.starts_with("web002 is active, but did not get its address"), "{result}");
    assert_eq!(bench.names(), ["web001"]);
}

#[tokio::test(start_paused = true)]
async fn a_clone_joins_the_project_of_the_load_balancer() {
    let bench = with("");
    added(&bench).await;
    let project =
        |name| bench.by_hand(name, |world, id| world.droplet(id).unwrap().project.clone());
    let balancer = bench.look().await.load_balancer.unwrap();
    assert_eq!(
        (Some(project("web002")), project("web002") == project("web001")),
        (balancer.project, false)
    );

    let mut bench = with("");
    Arc::make_mut(&mut bench.spec).clone.project = Some("missing".to_owned());
    let up = bench.up().await;
    let text = up.outcome.as_ref().unwrap().text();
    assert_eq!(text, "web002 is serving (it could not be moved to its project)");
}

#[tokio::test(start_paused = true)]
async fn a_firewall_that_does_not_protect_clones_is_reported_before_the_first_one_is_added() {
    for (firewall, balancer, reported) in [
        ("name = \"fw\"", "", "the firewall \"fw\""),
        ("name = \"fw\", tag = \"web\"", "", ""),
        ("name = \"fw\", tag = \"other\"", "", ""),
        (
            "name = \"fw\", tag = \"web\"",
            "load_balancer = { tag = \"web\" }",
            "the firewall \"fw\" does not protect clones that are leaving the load balancer",
        ),
    ] {
        let bench = with(&format!("firewall = {{ {firewall} }}\n{balancer}"));
        let seen = bench.look().await;
        let found = findings(&seen, &bench.spec, &bench.policy);
        let plan =
            Change::Up(1).plan(&seen, &bench.spec, &bench.policy, PlanOptions::default()).unwrap();
        for texts in [found.iter().map(Finding::text).collect(), plan.warnings.texts()] {
            let text = Advice::join(texts, "; ").plain();
            assert!(
                text.contains(reported) && text.contains("the firewall") != reported.is_empty(),
                "{firewall}: {text}"
            );
        }
    }
}
