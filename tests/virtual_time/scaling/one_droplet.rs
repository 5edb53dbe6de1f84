//! What people do with a single droplet: take it out of the load balancer, put it back, and power
//! it on.

use std::time::Duration;

use dropscale::cluster::{
    DETACHED_TAG, DropletId, LoadBalancerSeries, Observation, PROTECT_TAG, ToAdvice,
};
use dropscale::policy::Policy;
use dropscale::scaling::{Change, OperationState, Outcome, PlanOptions, Selection};
use dropscale::simulator::{ApiError, ApiFault, LastingFault, RequestKind, World};
use tokio::time::{Instant, sleep};

use super::bench::Bench;
use crate::support::sample::sample;

const FAST: &str = "metrics = { step = \"10s\", lag = \"1s\" }\ncluster = { clones = 2 }";
const BALANCERS: [&str; 3] =
    ["", "load_balancer = { tag = \"web\" }", "load_balancer = { tag = \"lb\" }"];

fn id(bench: &Bench, name: &str) -> DropletId {
    DropletId(bench.by_hand(name, |_, id| id))
}

#[track_caller]
fn text(operation: &OperationState) -> String {
    operation.outcome.as_ref().map_or_default(Outcome::text).plain()
}

fn is_attached(bench: &Bench, name: &str) -> bool {
    bench.by_hand(name, |world, id| world.balancers().last().unwrap().members.contains_key(&id))
}

fn tags(bench: &Bench, name: &str) -> Vec<String> {
    bench.clones().into_iter().find(|clone| clone.name == name).unwrap().tags
}

/// A cluster whose load balancer may select droplets by the tag `lb`.
fn bench(balancer: &str) -> Bench {
    let bench = Bench::new(&format!("{FAST}\n{balancer}"));
    if balancer.contains("\"lb\"") {
        bench.world.with(|world| {
            world.create_tag("lb").unwrap();
            let ids: Vec<u64> = world.droplets().map(|droplet| droplet.id).collect();
            for id in ids {
                world.tag_droplet("lb", id).unwrap();
            }
        });
    }
    bench
}

#[tokio::test(start_paused = true)]
async fn a_clone_is_taken_out_for_debugging_and_put_back() {
    for balancer in BALANCERS {
        let bench = bench(balancer);
        sleep(Duration::from_secs(60)).await;
        let clone = id(&bench, "web002");
        let before = tags(&bench, "web002");
        let detach = bench.run(Change::Detach(clone)).await;
        assert_eq!(text(&detach), "web002 no longer gets requests", "{balancer}: {detach:#?}");
        assert!(!is_attached(&bench, "web002"));
        // It would be the first clone to go.
        let down = bench.run(Change::Down(Selection::Count(1))).await;
        assert_eq!(text(&down), "web001 was removed", "{balancer}: {down:#?}");
        let attach = bench.run(Change::Attach(clone)).await;
        assert_eq!(text(&attach), "web002 gets requests again", "{balancer}: {attach:#?}");
        assert!(is_attached(&bench, "web002"));
        assert_eq!(tags(&bench, "web002"), before, "{balancer}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_a_person_protected_stays_protected() {
    let bench = bench("");
    sleep(Duration::from_secs(60)).await;
    bench.by_hand("web002", |world, id| {
        world.create_tag(PROTECT_TAG).unwrap();
        world.tag_droplet(PROTECT_TAG, id).unwrap();
    });
    let clone = id(&bench, "web002");
    bench.run(Change::Detach(clone)).await;
    bench.run(Change::Attach(clone)).await;
    assert_eq!(tags(&bench, "web002"), [PROTECT_TAG, "web"]);
}

#[tokio::test(start_paused = true)]
async fn the_base_droplet_can_be_taken_out_unless_that_would_hide_it() {
    for (balancer, expected) in BALANCERS.into_iter().zip([
        "no longer gets",
        "To switch without downtime",
        "no longer gets",
    ]) {
        let bench = bench(balancer);
        sleep(Duration::from_secs(60)).await;
        let base = id(&bench, "web-base");
        let detach = bench.run(Change::Detach(base)).await;
        assert!(text(&detach).contains(expected), "{balancer}: {detach:#?}");
        bench.run(Change::Attach(base)).await;
        assert!(is_attached(&bench, "web-base"));
        assert!(bench.look().await.base.is_some(), "{balancer}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_droplet_is_powered_on() {
    for (balancer, name) in
        BALANCERS.into_iter().flat_map(|balancer| [(balancer, "web-base"), (balancer, "web002")])
    {
        let bench = bench(balancer);
        bench.by_hand(name, World::power_off);
        let on = bench.run(Change::PowerOn(id(&bench, name))).await;
        assert_eq!(text(&on), format!("{name} is on"), "{balancer}: {on:#?}");
        assert_eq!(bench.look().await.serving().count(), 3);
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_that_makes_no_sense_is_refused_with_the_reason() {
    let bench = bench("");
    sleep(Duration::from_secs(60)).await;
    bench.make("db-1", &["web"]);
    sleep(Duration::from_secs(60)).await;
    bench.by_hand("web002", World::power_off);
    let seen = bench.look().await;
    let refusal = |change: Change, seen: &Observation| {
        let options = PlanOptions { own: None, force: true };
        change.plan(seen, &bench.spec, &bench.policy, options).unwrap_err().to_advice().plain()
    };
    let [guest, on, off] = ["db-1", "web001", "web002"].map(|name| id(&bench, name));
    for (change, reason) in [
        (Change::PowerOn(guest), format!("`doctl compute droplet-action power-on {guest}`")),
        (Change::Attach(guest), format!("--droplet-ids {guest}`")),
        (Change::Detach(guest), format!("--droplet-ids {guest}`")),
        (Change::PowerOn(on), "it is on already".to_owned()),
        (Change::Attach(on), "it is behind the load balancer already".to_owned()),
        (Change::Attach(off), "it is off. Power it on first".to_owned()),
        (Change::Detach(DropletId(5)), "it is not in the cluster".to_owned()),
    ] {
        let text = refusal(change.clone(), &seen);
        assert!(text.contains(&reason), "{change:?}: {text}");
    }
    let mut one = seen.clone();
    one.members.retain(|member| member.droplet.id == on || Some(member.droplet.id) == one.base);
    one.members[0].attached = false;
    assert_eq!(refusal(Change::Detach(on), &one), "the minimum of 1 serving droplet is reached");
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_change_can_be_repeated() {
    for balancer in BALANCERS {
        for make in [Change::Detach, Change::Attach] {
            for call in sample(5, 1..40) {
                let bench = bench(balancer);
                sleep(Duration::from_secs(60)).await;
                let clone = id(&bench, "web002");
                if make(clone) == Change::Attach(clone) {
                    bench.run(Change::Detach(clone)).await;
                }
                let calls = u64::try_from(bench.calls()).unwrap();
                bench.kill_at(calls + call, call % 2 == 0, bench.run(make(clone))).await;
                bench.world.with(World::clear_injection);
                sleep(Duration::from_secs(400)).await;
                bench.run(Change::Attach(clone)).await;
                let context = format!("{balancer}, {:?} killed at call {call}", make(clone));
                assert!(is_attached(&bench, "web002"), "{context}");
                let tags = tags(&bench, "web002");
                assert!(
                    !tags.iter().any(|tag| tag == PROTECT_TAG || tag == DETACHED_TAG),
                    "{context}: {tags:?}"
                );
                assert_eq!(bench.names(), ["web001", "web002"], "{context}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_droplet_stays_if_others_fail_before_it_is_taken_out() {
    let bench = Bench::new(FAST);
    sleep(Duration::from_secs(60)).await;
    let clone = id(&bench, "web002");
    // While the API keeps the clone from being protected, all other droplets fail.
    let fails_until = Instant::now() + Duration::from_secs(60);
    bench.world.with(|world| {
        world.inject(move |call| {
            if Instant::now() >= fails_until || !call.path.contains("dropscale:protect/resources") {
                return ApiFault::None;
            }
            ApiFault::Error(ApiError::new(503, "Service Unavailable"))
        });
    });
    let others = async {
        sleep(Duration::from_secs(15)).await;
        for name in ["web-base", "web001"] {
            bench.by_hand(name, |world, id| world.set_unhealthy(id, true));
        }
    };
    let (detach, ()) = tokio::join!(bench.run(Change::Detach(clone)), others);
    assert!(is_attached(&bench, "web002"), "{detach:#?}");
    assert_eq!(text(&detach), "the minimum of 1 serving droplet is reached");
    assert_eq!(tags(&bench, "web002"), ["web"], "nothing is left");
}

#[tokio::test(start_paused = true)]
async fn a_clone_without_the_clusters_tag_stays_if_its_answers_are_needed() {
    let mut bench = bench("");
    bench.policy = std::sync::Arc::new(Policy { min: 3, ..(*bench.policy).clone() });
    sleep(Duration::from_secs(60)).await;
    bench.by_hand("web002", |world, id| world.untag_droplet("web", id)).unwrap();
    let detach = bench.run(Change::Detach(id(&bench, "web002"))).await;
    assert_eq!(text(&detach), "the minimum of 3 serving droplets is reached");
}

#[tokio::test(start_paused = true)]
async fn without_the_health_checks_a_detach_says_so_and_writes_nothing() {
    let bench = Bench::new(FAST);
    let health = RequestKind::BalancerMetric(LoadBalancerSeries::HealthChecks);
    let fault = LastingFault::Error(health, ApiError::new(500, "Unexpected server-side error"));
    bench.world.with(|world| world.start_lasting_fault(fault));

    let operation = bench.run(Change::Detach(id(&bench, "web001"))).await;
    assert!(text(&operation).starts_with("cannot read the health checks"), "{operation:?}");
    assert_eq!(bench.mutations(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_detach_and_a_removal_wait_out_a_short_outage_of_the_health_checks() {
    for is_removal in [false, true] {
        let bench = Bench::new(FAST);
        let health = RequestKind::BalancerMetric(LoadBalancerSeries::HealthChecks);
        let fault = LastingFault::Error(health, ApiError::new(500, "Unexpected server-side error"));
        bench.world.with(|world| world.start_lasting_fault(fault));

        let change = if is_removal {
            Change::Down(Selection::Count(1))
        } else {
            Change::Detach(id(&bench, "web001"))
        };
        let recovery = async {
            sleep(Duration::from_secs(90)).await;
            bench.world.with(World::end_lasting_faults);
        };
        let (operation, ()) = tokio::join!(bench.run(change), recovery);
        assert!(matches!(operation.outcome, Some(Outcome::Done(_))), "{operation:?}");
    }
}
