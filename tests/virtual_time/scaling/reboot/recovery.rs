//! A reboot that is killed, fails, or meets autoscaling and earlier versions.

use super::*;
use crate::support::driving;
use crate::support::driving::Drive;
use crate::support::driving::Operate;
use dropscale::cluster::WorkResult;
use dropscale::scaling::{Operation, RollingTask};

const TAGS: [&str; 2] = ["dropscale-rebooting", "dropscale-rolling"];

/// A cluster whose autoscaling replaces an unhealthy clone as early as it can.
fn impatient(settings: &str) -> Bench {
    let mut bench = cluster(1, settings);
    bench.configure().replace_unhealthy_after = Some(Duration::from_secs(1));
    bench
}

async fn count_calls(settings: &str, name: &str, method: RebootMethod) -> u64 {
    let bench = impatient(settings);
    bench.reboot(name, method).await;
    u64::try_from(bench.calls()).unwrap()
}

async fn dies_at_every_request(settings: &str, name: &str, method: RebootMethod) {
    for (number, is_done) in
        sample(13, pairs(1..=count_calls(settings, name, method).await, [false, true]))
    {
        let (bench, context) =
            (impatient(settings), format!("{name} {settings}: killed at {number}, {is_done}"));
        let run = Box::pin(bench.kill_at(number, is_done, bench.reboot(name, method)));
        check_recovery(&bench, name, &TAGS, &context, run).await;
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_kill_at_any_request_the_droplet_is_on_and_in_service() {
    dies_at_every_request("", "web001", Graceful).await;
    dies_at_every_request("", "web-base", PowerCycle).await;
    dies_at_every_request("load_balancer.tag = 'web'", "web001", PowerCycle).await;
}

#[tokio::test(start_paused = true)]
async fn after_a_kill_with_late_reads_the_droplet_is_on_and_in_service() {
    dies_at_every_request(LATE[0], "web001", PowerCycle).await;
    dies_at_every_request(&format!("{}\nload_balancer.tag = 'web'", LATE[1]), "web001", Graceful)
        .await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn after_a_failure_of_any_request_the_droplet_is_on_and_in_service() {
    for (number, fault) in
        sample(17, pairs(1..=count_calls("", "web001", PowerCycle).await, faults()))
    {
        let (bench, context) = (impatient(""), format!("request {number}: {fault:?}"));
        bench.fail(number, fault);
        let run = async {
            let is_done = bench.reboot("web001", PowerCycle).await.outcome.unwrap().is_done();
            assert!(!is_done || bench.reboots().len() == 1, "{context}");
        };
        check_recovery(&bench, "web001", &TAGS, &context, run).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_reboot_is_recovered_at_once_even_if_reads_are_late() {
    let by_tag = format!("{}\nload_balancer.tag = 'web'", LATE[1]);
    let phases = [Phase::Drain, Phase::Boot, Phase::Health];
    for (settings, phase) in
        sample(5, ["", LATE[0], &by_tag].into_iter().flat_map(|it| phases.map(|phase| (it, phase))))
    {
        let bench = impatient(settings);
        let (before, cloud, (report, started)) =
            (bench.droplets(), bench.cloud(1), watch_for(phase));
        let requested = Operation::requested(Change::Reboot(
            bench.by_hand("web001", |_, id| DropletId(id)),
            PowerCycle,
        ));
        let scaler = bench.scaler(&cloud);
        let stop = async {
            started.await;
            scaler.stop();
        };
        let (operation, ()) =
            tokio::join!(Box::pin(scaler.operate(bench.observer(&cloud), requested, report)), stop);
        if phase == Phase::Health {
            let outcome = operation.outcome.unwrap();
            assert!(outcome.is_done() && outcome.text().plain().contains("not awaited"));
        } else {
            assert_failed(&operation, "To put it back now, run `dropscale doctor --fix`");
        }
        bench.serve_for(MINUTE * 5).await;
        assert_eq!(bench.droplets(), before, "{settings} {phase:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn autoscaling_does_not_replace_a_clone_for_failing_its_check_while_it_boots() {
    let bench = impatient("boot.ready_after = '90s'");
    let (before, autoscale) = (bench.droplets(), Box::pin(bench.serve_for(MINUTE * 10)));
    let (operation, ()) = tokio::join!(bench.reboot("web001", PowerCycle), autoscale);
    assert!(text(&operation).ends_with(REBOOTED), "{}", text(&operation));
    assert_eq!(bench.droplets(), before);
}

#[tokio::test(start_paused = true)]
async fn a_version_that_ignores_the_tags_does_not_remove_the_clone_after_a_kill() {
    for phase in sample(3, [Phase::Drain, Phase::Boot, Phase::Health]) {
        let bench = impatient("boot.ready_after = '90s'");
        let (before, cloud) =
            (bench.droplets(), Arc::new((*bench.cloud(4)).clone().as_second_release()));
        let (spec, policy) = (Arc::clone(&bench.spec), Arc::clone(&bench.policy));
        let mut earlier = driving::controller(cloud, spec, policy, Arc::new(|| Nonce::new(99)));
        bench.kill_reboot(phase).await;
        for _ in 0..30 {
            let evaluation = earlier.evaluate().await.unwrap();
            assert_eq!(
                earlier.act(&evaluation, Arc::new(|_| {}), pending()).await,
                None,
                "{phase:?}"
            );
            sleep(MINUTE / 2).await;
        }
        bench.serve_for(MINUTE).await;
        assert_eq!(bench.droplets(), before, "{phase:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_clone_is_only_removed_by_name_once_its_reboot_is_finished() {
    let bench = cluster(1, "");
    let remove =
        Change::Down(Selection::Droplets(vec![bench.by_hand("web001", |_, id| DropletId(id))]));
    bench.kill_reboot(Phase::Boot).await;
    sleep(MINUTE * 6).await;
    assert!(
        text(&bench.run(remove.clone()).await)
            .contains("an earlier operation is unfinished (web001)")
    );
    bench.run(Change::Recover).await;
    bench.run(remove).await;
    assert_eq!(bench.names(), [""; 0]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_droplet_that_4f3f7fc_has_found_off_is_still_put_back() {
    let bench = cluster(1, "");
    let before = bench.droplets();
    bench.kill_reboot(Phase::Boot).await;
    // That version then only removes the rolling tag.
    bench.by_hand("web001", World::power_off);
    bench.by_hand("web001", |world, id| world.untag_droplet("dropscale-rolling", id)).unwrap();
    bench.serve_for(MINUTE * 7).await;
    assert_eq!(bench.droplets(), before);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_droplet_that_cannot_return_does_not_hold_up_scaling() {
    let mut bench = cluster(1, "");
    bench.kill_reboot(Phase::Boot).await;
    bench.by_hand("web001", |world, id| {
        world.power_off(id);
        world.inject(|call| match (call.method, call.path.ends_with("/actions")) {
            ("POST", true) => ApiFault::Error(ApiError::unprocessable("no capacity")),
            _ => ApiFault::None,
        });
    });
    bench.configure().min = 2;
    bench.serve_for(MINUTE * 30).await;
    assert_eq!(bench.names(), ["web001", "web002"]);
    bench.reports("web001 is off").await;
}

#[tokio::test(start_paused = true)]
async fn a_droplet_that_4f3f7fc_has_put_back_and_then_detached_stays_out() {
    let bench = cluster(1, "");
    bench.run(Change::Detach(bench.by_hand("web-base", |_, id| DropletId(id)))).await;
    let before = bench.droplets();
    // That version leaves this tag on it.
    let tag = "dropscale-rebooting";
    bench
        .by_hand("web-base", |world, id| {
            world.create_tag(tag).and_then(|()| world.tag_droplet(tag, id))
        })
        .unwrap();
    bench.serve_for(MINUTE * 7).await;
    assert_eq!(bench.droplets(), before);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn those_who_watch_see_the_droplet_healthy_as_soon_as_the_reboot_has_ended() {
    for delay in (0..10).map(Duration::from_secs) {
        let bench = cluster(1, "boot.ready_after = '40s'");
        let mut controller = bench.controller();
        let watch = async {
            sleep(delay).await;
            loop {
                controller.evaluate().await.unwrap();
                sleep(Duration::from_secs(2)).await;
            }
        };
        tokio::select! {
            operation = bench.reboot("web001", Graceful) => assert!(text(&operation).ends_with(REBOOTED)),
            _ = watch => {}
        }
        assert_eq!(controller.evaluate().await.unwrap().decision.serving, 2, "{delay:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn recovery_tries_again_to_attach_a_droplet_that_is_on() {
    let bench = cluster(1, "");
    let before = bench.droplets();
    bench.kill_reboot(Phase::Drain).await;
    sleep(MINUTE * 6).await;
    bench.world.with(|world| {
        world.inject(|call| match (call.method, call.path.starts_with("/v2/load_balancers/")) {
            ("POST", true) => ApiFault::Error(ApiError::unprocessable("no")),
            _ => ApiFault::None,
        });
    });
    assert_failed(&bench.run(Change::Recover).await, "dropscale doctor --fix");
    bench.world.with(World::clear_injection);
    bench.serve_for(MINUTE * 10).await;
    assert_eq!(bench.droplets(), before);
}

#[tokio::test(start_paused = true)]
async fn a_recovery_only_records_the_droplets_that_it_has_put_back() {
    let cases: [(&[&str], &[&str], WorkResult); 3] = [
        (&[], &["web001", "web002"], WorkResult::Done),
        (&["web001"], &["web002"], WorkResult::Done),
        (&["web001", "web002"], &["web001", "web002"], WorkResult::Refused),
    ];
    for (powered_off, recorded, result) in cases {
        let bench = cluster(4, "");
        let id_of = |name: &str| bench.by_hand(name, |_, id| DropletId(id));
        let endless_command = RollingTask {
            droplets: vec![id_of("web001"), id_of("web002")],
            run: Arc::new(|_| Box::pin(std::future::pending())),
        };
        let roll = Box::pin(bench.run(Change::Roll(endless_command)));
        tokio::time::timeout(MINUTE * 3, roll).await.unwrap_err();
        for name in powered_off {
            bench.by_hand(name, World::power_off);
        }
        sleep(MINUTE * 15).await;

        assert!(bench.run(Change::Recover).await.outcome.unwrap().is_done());
        let observation = bench.look().await;
        let record = observation.work_records.last().unwrap();
        let mut droplets = record.droplets.clone();
        droplets.sort();
        assert_eq!(droplets, recorded.iter().map(|name| id_of(name)).collect::<Vec<_>>());
        assert_eq!((record.name.as_str(), record.end.unwrap().result), (recorded[0], result));
    }
}
