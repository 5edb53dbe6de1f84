//! Examples of what the service sends. `random::traffic::alerts` checks the laws on random days.

use std::sync::Arc;

use dropscale::cloud::RebootMethod;
use dropscale::cluster::DropletId;
use dropscale::scaling::{Change, Deployment, Operation};
use dropscale::simulator::Flaw;
use tokio::time::sleep;

use crate::api_variants::site::{MINUTE, Site};
use crate::support::driving::Drive;
use crate::support::sample::sample;

const SERVING_TAG: &str = "web-serving";

fn events(sent: &[String]) -> Vec<&str> {
    sent.iter().map(|line| line.split(':').next().unwrap()).collect()
}

fn id_of(site: &Site, name: &str) -> DropletId {
    DropletId(site.world.with(|world| world.droplets().find(|it| it.name == name).unwrap().id))
}

/// Takes a droplet out as soon as autoscaling does not hold the lock.
async fn detach(site: &Site, name: &str) {
    for _ in 0..10 {
        if site.change(Change::Detach(id_of(site, name))).await.is_done() {
            return;
        }
        sleep(MINUTE / 2).await;
    }
    panic!("{name} was not taken out");
}

/// Returns a site that never scales, and whose load balancer selects a tag of its own.
fn site_with_serving_tag(clones: usize) -> Site {
    let differences = format!(
        "history = '0s'\nload_balancer.tag = '{SERVING_TAG}'\ncluster.clones = {clones}\nworkload.base = 30.0"
    );
    let site = Site::new(&differences, "scale_up.cpu = 95\nscale_down.cpu = 1");
    site.world.with(|world| {
        world.create_tag(SERVING_TAG).unwrap();
        for id in world.droplets().map(|droplet| droplet.id).collect::<Vec<_>>() {
            world.tag_droplet(SERVING_TAG, id).unwrap();
        }
    });
    site
}

fn set_serving_tag(site: &Site, has_tag: bool) {
    let base = id_of(site, "web-base").0;
    site.world.with(|world| {
        if has_tag {
            world.tag_droplet(SERVING_TAG, base).unwrap();
        } else {
            world.untag_droplet(SERVING_TAG, base).unwrap();
        }
    });
}

/// Takes the serving tag from the base droplet for this many minutes.
async fn lose_tag(site: &Site, minutes: u32) {
    sleep(MINUTE * 3).await;
    set_serving_tag(site, false);
    sleep(MINUTE * minutes).await;
}

#[tokio::test(start_paused = true)]
async fn a_site_that_loses_its_only_droplet_is_reported_at_once() {
    let site = site_with_serving_tag(0);
    let sent = site.serve(lose_tag(&site, 2)).await;

    assert_eq!(events(&sent)[0], "droplet_failing");
    assert!(sent[0].contains("No droplet is serving") && sent[0].contains("`dropscale attach "));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_lost_base_droplet_is_reported_after_five_minutes_and_until_it_returns() {
    for (minutes, expected) in [(3, &[][..]), (9, &["droplet_failing", "recovered"])] {
        let site = site_with_serving_tag(2);
        let story = async {
            lose_tag(&site, minutes).await;
            set_serving_tag(&site, true);
            sleep(MINUTE * 8).await;
        };
        let sent = site.serve(story).await;

        assert_eq!(events(&sent), expected);
        let ending = "web-base is behind the load balancer again. The problem lasted about ";
        assert!(sent.last().is_none_or(|last| last.contains(ending)), "{sent:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_base_droplet_that_a_release_puts_back_is_only_reported_if_it_stays_unhealthy() {
    for is_broken in sample(2, [false, true]) {
        // Its first health check takes longer than a sample.
        let differences = "load_balancer.healthy_after = '130s'\nworkload.base = 60.0";
        let site = Site::new(differences, "scale_up.cpu = 95\nscale_down.cpu = 1");
        let story = async {
            detach(&site, "web-base").await;
            let base = id_of(&site, "web-base").0;
            site.world.with(|world| world.set_unhealthy(base, is_broken));
            sleep(MINUTE * 3).await;
            let id = site.world.with(|world| world.add_snapshot("update", Flaw::None));

            let seen = site.controller().read_for_release().await.unwrap();
            let image = seen.snapshots.iter().find(|image| image.id == id).unwrap();
            let update = Deployment::of(image, None, &seen, site.spec()).unwrap();
            let start = Change::Deploy(update.with_options(false, Some(true)));
            assert!(site.change(start).await.is_done());
            sleep(MINUTE * 25).await;
            assert!(site.world.with(|world| world.balancers()[0].members.contains_key(&base)));
        };
        let sent = site.serve(story).await;
        assert_eq!(events(&sent).contains(&"droplet_failing"), is_broken, "{sent:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn repeated_reboots_only_send_an_alert_if_the_droplet_stays_dead() {
    for is_dead in sample(2, [true, false]) {
        // Its first health check takes longer than a sample.
        let differences =
            "history = '0s'\nload_balancer.healthy_after = '130s'\nworkload.base = 60.0";
        let site = Site::new(differences, "scale_up.cpu = 95\nscale_down.cpu = 1");
        let base = id_of(&site, "web-base");
        let script = async {
            sleep(MINUTE * 3).await;
            site.world.with(|world| world.set_unhealthy(base.0, is_dead));
            for _ in 0..4 {
                let reboot = Operation::requested(Change::Reboot(base, RebootMethod::Graceful));
                let controller = site.controller();
                let patience = sleep(MINUTE * if is_dead { 4 } else { 10 });
                Box::pin(controller.run(reboot, Arc::new(|_| {}), patience)).await;
            }
        };
        let sent = site.serve(script).await;
        let expected: &[&str] = if is_dead { &["droplet_failing"] } else { &[] };
        assert_eq!(events(&sent), expected, "{sent:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn detach_ends_the_alert_about_a_lost_base_droplet() {
    let site = site_with_serving_tag(2);
    let story = async {
        // Neither an earlier detach of the base droplet nor one of a clone explains the loss.
        detach(&site, "web-base").await;
        set_serving_tag(&site, true);
        sleep(MINUTE).await;
        lose_tag(&site, 9).await;
        detach(&site, "web001").await;
        sleep(MINUTE * 8).await;
        assert!(site.change(Change::Detach(id_of(&site, "web-base"))).await.is_done());
        assert!(!site.change(Change::Detach(id_of(&site, "web-base"))).await.is_done(), "twice");
        sleep(MINUTE * 8).await;
    };
    let sent = site.serve(story).await;

    assert_eq!(events(&sent), ["droplet_failing", "recovered"]);
    let ending = "web-base was taken out of service";
    assert!(sent[1].contains(ending) && sent[1].contains("lasted about 1"), "{sent:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_base_droplet_that_is_out_on_purpose_sends_nothing() {
    let site = site_with_serving_tag(2);
    let story = async {
        sleep(MINUTE * 3).await;
        detach(&site, "web-base").await;
        sleep(MINUTE * 10).await;
    };
    assert_eq!(site.serve(story).await, [""; 0]);

    let site = site_with_serving_tag(2);
    set_serving_tag(&site, false);
    sleep(MINUTE).await;
    assert_eq!(site.serve(sleep(MINUTE * 10)).await, [""; 0], "it was out before the start");

    for clone in ["web001", "web002"].map(|name| id_of(&site, name).0) {
        site.world.with(|world| world.set_unhealthy(clone, true));
    }
    let sent = site.serve(sleep(MINUTE * 6)).await;
    assert!(!sent.is_empty() && sent.iter().all(|it| !it.contains("Terraform")), "{sent:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_end_of_errors_says_what_is_true_and_names_a_clone_that_is_still_out() {
    let errors =
        "{ kind = 'database', failing = 0.9, work = 1.0, droplet = 'web001', from = '4m' }";
    let differences = format!("workload.base = 60.0\nworkload.troubles = [{errors}]");
    let site = Site::new(&differences, "target.cpu = 60\nmin = 2\nscale_down_after = '1h'");
    let story = async {
        sleep(MINUTE * 13).await;
        detach(&site, "web001").await;
        sleep(MINUTE * 14).await;
    };
    let sent = site.serve(story).await;

    let end = sent.iter().find(|it| it.contains("Resolved: requests succeed again"));
    let end = end.unwrap_or_else(|| panic!("{sent:?}"));
    let id = id_of(&site, "web001");
    let reminder =
        format!("web001 is still out and billed ($12/mo): delete it with `dropscale replace {id}`");
    assert!(end.contains("The problem lasted about ") && end.contains(&reminder), "{end}");
}
