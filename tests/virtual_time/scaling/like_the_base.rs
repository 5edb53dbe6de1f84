//! A clone is as protected and connected as the base droplet.

use std::sync::Arc;

use dropscale::cluster::{Advice, Droplet};
use dropscale::model::findings::{Finding, findings};
use dropscale::scaling::{Change, Outcome, PlanOptions};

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
