//! A wrong health check, and a domain that still points at the base droplet, do not fill the
//! cluster.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::Metric;
use dropscale::policy::{ForecastMode, Policy};
use dropscale::simulator::World;
use dropscale::worker::Evaluation;
use tokio::time::sleep;

use super::bench::Bench;
use crate::deploy::driver::MINUTE;
use crate::support::driving::Drive;

const WRONG_CHECK: &str = "load_balancer = { health_port = 8080 }";
const MAX: usize = 7;

fn cluster(settings: &str, configure: impl FnOnce(&mut Policy)) -> Bench {
    let mut bench = Bench::new(&format!(
        "history = '10m'\nmetrics = {{ step = '60s', lag = '5s' }}\n{settings}"
    ));
    Arc::make_mut(&mut bench.spec).timing.metrics_step = MINUTE;
    let policy = Arc::make_mut(&mut bench.policy);
    policy.max = MAX;
    policy.metrics_step = MINUTE;
    policy.scaling_interval = Duration::from_secs(1);
    configure(policy);
    bench
}

/// Runs rounds of autoscaling, each on a machine that knows nothing of the previous one.
async fn autoscale(bench: &Bench, rounds: usize, interval: Duration) -> Evaluation {
    for _ in 0..rounds {
        sleep(interval).await;
        let mut controller = bench.controller();
        let evaluation = controller.evaluate().await.unwrap();
        controller.act(&evaluation, Arc::new(|_| {}), pending()).await;
    }
    bench.controller().evaluate().await.unwrap()
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_wrong_health_check_costs_one_clone_at_a_time() {
    let policies: [fn(&mut Policy); 5] = [
        |_| {},
        |policy| policy.replace_unhealthy_after = Some(MINUTE),
        |policy| policy.targets = [(Metric::Requests, 50.0)].into(),
        |policy| {
            policy.targets = [(Metric::Cpu, 60.0)].into();
            policy.min = 2;
        },
        |policy| {
            policy.targets = [(Metric::Cpu, 60.0)].into();
            policy.forecast = ForecastMode::On;
        },
    ];
    for configure in crate::support::sample::sample(2, policies) {
        let bench = cluster(WRONG_CHECK, configure);
        let decision = autoscale(&bench, 3, Duration::ZERO).await.decision;
        assert_eq!((bench.creates(), bench.count()), (1, 2), "{decision}: {:?}", bench.policy);
        assert!(
            decision.to_string().contains("a new clone has failed it too, and the load is low"),
            "{decision}"
        );

        // The start of the failure is no longer among the samples that are read.
        for count in [3, 2, 3, 2] {
            let decision = autoscale(&bench, 1, MINUTE * 31).await.decision;
            assert_eq!(bench.count(), count, "{decision}: {:?}", bench.policy);
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn failing_droplets_that_are_busy_or_silent_may_be_overloaded() {
    let signs: [fn(&mut World, u64); 2] =
        [World::toggle_runaway, |world, id| world.set_agent(id, false)];
    for sign in signs {
        let bench = cluster(WRONG_CHECK, |_| {});
        autoscale(&bench, 2, MINUTE).await;
        assert_eq!(bench.creates(), 1);

        bench.by_hand("web001", sign);
        sleep(MINUTE * 10).await;
        autoscale(&bench, 2, MINUTE).await;
        assert_eq!(bench.creates(), 3);
    }
}

#[tokio::test(start_paused = true)]
async fn crashed_droplets_are_made_up_for_while_new_clones_work() {
    let bench = cluster("", |_| {});
    bench.world.with(|world| world.set_load_factor(0.1));
    bench.by_hand("web-base", |world, id| world.set_unhealthy(id, true));
    for name in ["web001", "web002"] {
        bench.by_hand(name, |world, id| world.set_unhealthy(id, true));
        let decision = autoscale(&bench, 2, MINUTE * 10).await.decision;
        assert_eq!(decision.serving, 1, "after the crash of {name}: {decision}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_busy_base_droplet_adds_no_clones_until_the_others_get_work() {
    let policies: [fn(&mut Policy); 2] = [
        |policy| policy.scale_up = [(Metric::Load, 0.35)].into(),
        |policy| policy.targets = [(Metric::Cpu, 30.0)].into(),
    ];
    for configure in policies {
        let bench = cluster("", configure);
        bench.world.with(|world| world.set_load_factor(0.0));
        bench.by_hand("web-base", World::toggle_runaway);
        autoscale(&bench, 3, MINUTE * 6).await;
        assert_eq!(bench.creates(), 0);

        bench.world.with(|world| world.set_load_factor(4.0));
        autoscale(&bench, 1, MINUTE * 3).await;
        assert!(bench.creates() > 0);
    }
}
