//! No removal interrupts a job.

use std::future::{pending, ready};
use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::{PROTECT_TAG, ToAdvice};
use dropscale::scaling::{Change, Outcome, PlanOptions, Selection};
use dropscale::simulator::{ApiError, ApiFault, World};
use tokio::time::sleep;

use super::{BACKLOG, workers, workers_in};
use crate::deploy::driver::MINUTE;
use crate::scaling::bench::{Bench, pending as operation};
use crate::support::driving::Drive;
use crate::support::sample::sample;

fn tag_first_clone(bench: &Bench, tag: &str) {
    bench.by_hand("web001", |world, id| {
        world.create_tag(tag).and_then(|()| world.tag_droplet(tag, id)).unwrap();
    });
}

fn delete_finishing_tags(bench: &Bench) {
    for tag in bench.traces().iter().filter(|tag| tag.starts_with("dropscale:finishing:")) {
        bench.world.with(|world| world.delete_tag(tag)).unwrap();
    }
}

impl Bench {
    /// Lets a controller run the drain command, and stops it before it removes anything.
    async fn ask_drain_command(&self) {
        let mut controller = self.controller();
        let evaluation = controller.evaluate().await.unwrap();
        controller.act(&evaluation, Arc::new(|_| {}), ready(())).await;
        sleep(MINUTE).await;
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_clone_drains_for_hours_without_the_lock_while_scaling_up_goes_on() {
    for waits in [false, true] {
        let bench = workers(2, BACKLOG);
        let mut controller = bench.controller();
        bench.queue().waits = waits;
        bench.set_backlog("16");
        let seen = bench.autoscale(&mut controller, MINUTE * 30).await;
        assert_eq!((bench.finishing(), seen.observation.lock()), (vec!["web002".to_owned()], None));
        assert_eq!((seen.decision.serving, seen.decision.count), (2, 3));
        bench.reports("web002 is finishing its jobs").await;
        bench.set_backlog("800");
        let seen = bench.autoscale(&mut controller, MINUTE * 10).await;
        assert_eq!(
            (seen.decision.serving, seen.decision.count),
            (5, 6),
            "it counts for the maximum"
        );
        bench.set_backlog("40");
        bench.autoscale(&mut controller, MINUTE * 120).await;
        assert_eq!(bench.finishing(), ["web002"]);
        bench.autoscale(&mut controller, MINUTE * 40).await;
        assert_eq!(bench.names(), ["web001", "web003", "web004", "web005"]);
        assert_eq!(bench.traces(), [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_finishing_clone_does_not_count_for_the_minimum() {
    let mut bench = workers(2, BACKLOG);
    bench.configure().min = 2;
    assert!(matches!(bench.down_by(2).await.outcome, Some(Outcome::Refused(_))));
    assert!(matches!(bench.down().await.outcome, Some(Outcome::Refused(_))));
    assert_eq!(bench.finishing(), ["web002"]);
    bench.configure().min = 3;
    bench.set_backlog("0");
    bench.autoscale(&mut bench.controller(), MINUTE * 10).await;
    assert_eq!(bench.names(), ["web001", "web002", "web003"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_failing_command_stops_removals_on_every_machine_until_it_works() {
    let bench = workers(3, BACKLOG);
    let mut controller = bench.controller();
    (bench.queue().broken, bench.queue().job_time) = (vec!["drain"], MINUTE);
    bench.down().await;
    bench.set_backlog("0");
    let seen = bench.autoscale(&mut controller, MINUTE * 60).await;
    assert_eq!((bench.count(), bench.finishing().len()), (4, 1));
    assert!(
        seen.decision.to_string().contains("removals have stopped, because web003 did not drain"),
        "{}",
        seen.decision
    );
    bench
        .reports(
            "Warning: web003 did not drain and is still billed ($6/mo), because `clone.drain` \
             fails",
        )
        .await;
    bench.queue().broken.clear();
    bench.autoscale(&mut controller, MINUTE * 15).await;
    assert_eq!(bench.count(), 1);
}

#[tokio::test(start_paused = true)]
async fn after_the_timeout_a_clone_stays_until_a_person_powers_it_off() {
    let mut bench = workers(2, BACKLOG);
    Arc::make_mut(&mut bench.spec).clone.drain_timeout = MINUTE * 5;
    let mut controller = bench.controller();
    bench.queue().waits = true;
    bench.down().await;
    bench.set_backlog("0");
    bench.autoscale(&mut controller, MINUTE * 60).await;
    assert_eq!((bench.count(), bench.finishing().len()), (3, 1));
    bench.reports("because `clone.drain_timeout` has passed").await;
    bench.by_hand("web002", World::power_off);
    bench.autoscale(&mut controller, MINUTE * 3).await;
    assert_eq!(bench.names(), ["web001"]);
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_is_powered_on_again_has_to_drain_again() {
    let bench = workers(1, BACKLOG);
    bench.set_backlog("0");
    bench.down().await;
    bench.by_hand("web001", World::power_off);
    sleep(MINUTE).await;
    bench.ask_drain_command().await;
    bench.reports("Info: web001 has no jobs left").await;
    bench.by_hand("web001", World::power_on).unwrap();
    sleep(MINUTE * 2).await;
    bench.autoscale(&mut bench.controller(), MINUTE * 20).await;
    assert_eq!(bench.finishing(), ["web001"]);
}

#[tokio::test(start_paused = true)]
async fn a_report_does_not_count_after_a_restart() {
    let bench = workers(1, BACKLOG);
    bench.queue().job_time = Duration::ZERO;
    bench.set_backlog("0");
    bench.down().await;
    bench.ask_drain_command().await;
    bench.by_hand("web001", World::shut_down).unwrap();
    sleep(MINUTE).await;
    bench.by_hand("web001", World::power_on).unwrap();
    bench.queue().idle_at.clear();
    bench.queue().job_time = MINUTE * 30;
    sleep(MINUTE * 2).await;
    let mut controller = bench.controller();
    bench.autoscale(&mut controller, MINUTE * 20).await;
    assert_eq!(bench.finishing(), ["web001"]);
    bench.autoscale(&mut controller, MINUTE * 20).await;
    assert_eq!(bench.count(), 1);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_clone_keeps_its_new_jobs_whenever_it_is_restarted() {
    for delay in sample(3, (0..).step_by(2).map(Duration::from_secs)) {
        let bench =
            workers_in("latency = { min = '6s', max = '6s' }\nboot.shutdown = '15s'", 1, BACKLOG);
        bench.queue().job_time = Duration::ZERO;
        bench.set_backlog("0");
        bench.down().await;
        let id = bench.by_hand("web001", |_, id| id);
        let restart = async {
            sleep(delay).await;
            bench.world.with(|world| {
                drop(world.cut_power(id));
                if world.power_on(id).is_ok() {
                    bench.queue().job_time = MINUTE * 60;
                }
                world.droplet(id).is_ok()
            })
        };
        let mut controller = bench.controller();
        let (existed, _) = tokio::join!(restart, bench.autoscale(&mut controller, MINUTE * 6));
        assert_eq!(bench.queue().killed, [""; 0], "restarted after {delay:?}");
        if !existed {
            return;
        }
        assert!(delay < MINUTE * 6, "it is never removed");
    }
}

#[tokio::test(start_paused = true)]
async fn a_protected_clone_can_be_kept_although_it_was_reported_idle() {
    let bench = workers(1, BACKLOG);
    bench.queue().job_time = Duration::ZERO;
    bench.down().await;
    bench.ask_drain_command().await;
    bench.reports("web001 has no jobs left").await;
    tag_first_clone(&bench, PROTECT_TAG);
    delete_finishing_tags(&bench);
    bench.autoscale(&mut bench.controller(), MINUTE * 20).await;
    assert_eq!(
        (bench.names(), bench.traces()),
        (vec!["web001".to_owned()], vec![PROTECT_TAG.to_owned()])
    );
}

#[tokio::test(start_paused = true)]
async fn the_failure_of_an_abandoned_drain_does_not_count_for_the_next_one() {
    let bench = workers(1, BACKLOG);
    bench.queue().broken = vec!["drain"];
    bench.down().await;
    bench.ask_drain_command().await;
    bench.reports("because `clone.drain` fails").await;
    delete_finishing_tags(&bench);
    sleep(MINUTE).await;
    bench.down().await;
    bench.reports("web001 is finishing its jobs").await;
}

#[tokio::test(start_paused = true)]
async fn without_the_command_only_a_person_removes_clones() {
    let mut bench = workers(1, BACKLOG);
    Arc::make_mut(&mut bench.spec).clone.drain = None;
    bench.set_backlog("0");
    let seen = bench.autoscale(&mut bench.controller(), MINUTE * 60).await;
    assert!(seen.decision.to_string().contains("without `clone.drain`"), "{}", seen.decision);
    bench.queue().broken = vec!["check"];
    assert!(matches!(bench.up().await.outcome, Some(Outcome::Failed(_) | Outcome::Done(_))));
    assert_eq!(
        (bench.names().len(), bench.queue().killed.len()),
        (2, 0),
        "not even one that fails its first check"
    );
    bench.queue().broken.clear();
    bench.refuses("a", "without `clone.drain`").await;
    assert!(bench.down().await.outcome.unwrap().is_done());
    assert_eq!(bench.names(), ["web001"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_new_clone_that_fails_its_check_finishes_its_jobs_too() {
    let bench = workers(2, BACKLOG);
    let break_it = async {
        sleep(MINUTE / 4).await;
        bench.by_hand("web003", |world, id| world.set_unhealthy(id, true));
    };
    let (up, ()) = tokio::join!(bench.up(), break_it);
    assert!(
        up.outcome.unwrap().text().plain().contains("web003 will be removed after its last job")
    );
    bench.autoscale(&mut bench.controller(), MINUTE * 190).await;
    assert_eq!(bench.names(), ["web001", "web002"]);
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_may_boot_at_any_moment_is_not_deleted() {
    let bench = workers(1, BACKLOG);
    let mut error = None;
    bench.world.with(|world| {
        world.inject(move |call| {
            if call.method == "POST" && call.path == "/v2/droplets" {
                error = Some(ApiError::unprocessable("not now"));
            }
            let is_of_droplet = call.path.starts_with("/v2/droplets/");
            assert!(
                !(is_of_droplet && call.method == "DELETE"),
                "it tries to delete {}",
                call.path
            );
            error.take_if(|_| is_of_droplet).map_or(ApiFault::None, ApiFault::Error)
        });
    });
    let failure = bench.up().await.outcome.unwrap();
    assert!(failure.text().plain().contains("web002 is still booting"), "{failure:?}");
    bench.set_backlog("24");
    bench.autoscale(&mut bench.controller(), MINUTE * 15).await;
    assert_eq!(bench.names(), ["web001", "web002"]);
    assert_eq!(bench.traces(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn an_overdue_clone_that_boots_between_two_attempts_to_delete_it_keeps_its_jobs() {
    for has_drain in [true, false] {
        let mut bench = workers(1, BACKLOG);
        let spec = Arc::make_mut(&mut bench.spec);
        (spec.timing.boot, spec.timing.delete) = (Duration::ZERO, MINUTE * 10);
        if !has_drain {
            spec.clone.drain = None;
        }
        let mut error = None;
        bench.world.with(|world| {
            world.inject(move |call| {
                if call.method == "POST" && call.path == "/v2/droplets" {
                    error = Some(ApiError::unprocessable("not now"));
                }
                error
                    .take_if(|_| call.path.starts_with("/v2/droplets/"))
                    .map_or(ApiFault::None, ApiFault::Error)
            });
        });
        let failure = bench.up().await.outcome.unwrap();
        assert_eq!(bench.queue().killed, [""; 0]);
        assert!(failure.text().plain().contains("web002 may have jobs by now"), "{failure:?}");
        assert!(
            bench.mutations().iter().any(|request| request.starts_with("DELETE /v2/droplets/"))
        );
        assert_eq!(bench.names(), ["web001", "web002"]);
    }
}

#[tokio::test(start_paused = true)]
async fn recovery_does_not_trust_a_draining_tag_or_an_old_report() {
    for is_reported in [false, true] {
        let bench = workers(1, BACKLOG);
        tag_first_clone(&bench, &operation(3600).draining());
        if is_reported {
            tag_first_clone(&bench, &operation(3600).draining().replace("draining", "finishing"));
        }
        bench.run(Change::Recover).await;
        assert_eq!((bench.finishing().len(), bench.queue().killed.len()), (1, 0));
        assert_eq!(bench.look().await.unfinished().count(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_clone_only_causes_a_warning_if_nothing_removes_it() {
    let bench = workers(1, BACKLOG);
    tag_first_clone(&bench, &operation(0).draining().replace("draining", "finishing"));
    tag_first_clone(&bench, &operation(0).draining());
    bench.reports("Info: web001 has no jobs left, and can be removed").await;
    sleep(MINUTE * 11).await;
    bench.reports("Warning: web001 is only partly removed").await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_clone_that_is_protected_meanwhile_stays() {
    let bench = workers(1, BACKLOG);
    let mut controller = bench.controller();
    bench.queue().waits = true;
    bench.down().await;
    bench.set_backlog("0");
    bench.autoscale(&mut controller, MINUTE * 5).await;
    tag_first_clone(&bench, PROTECT_TAG);
    bench.autoscale(&mut controller, MINUTE * 200).await;
    assert_eq!(bench.names(), ["web001"]);
    bench
        .reports("start the workers again, and end the removal with `doctl compute droplet untag")
        .await;
}

#[tokio::test(start_paused = true)]
async fn single_runs_complete_a_removal_however_rare_they_are() {
    let bench = workers(1, BACKLOG);
    bench.set_backlog("0");
    bench.down().await;
    for _ in 0..5 {
        let mut controller = bench.controller();
        let evaluation = controller.evaluate().await.unwrap();
        controller.act(&evaluation, Arc::new(|_| {}), pending()).await;
        drop(controller);
        sleep(MINUTE * 60).await;
    }
    assert_eq!((bench.count(), bench.queue().killed.len()), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn no_job_and_no_clone_is_lost_wherever_a_removal_is_killed() {
    let removal = async |bench: &Bench| {
        bench.queue().job_time = MINUTE;
        bench.set_backlog("0");
        let down = bench.down().await;
        let mut controller = bench.controller();
        while bench.count() > 1 {
            if let Ok(evaluation) = controller.evaluate().await {
                controller.act(&evaluation, Arc::new(|_| {}), pending()).await;
            }
            sleep(MINUTE).await;
        }
        down
    };
    let whole = workers(1, BACKLOG);
    removal(&whole).await;
    for number in sample(7, 1..=whole.calls() as u64) {
        let bench = workers(1, BACKLOG);
        Box::pin(bench.kill_at(number, number % 2 == 0, removal(&bench))).await;
        bench.world.with(World::clear_injection);
        bench.autoscale(&mut bench.controller(), MINUTE * 20).await;
        assert_eq!(bench.count(), 1, "killed at request {number}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_hold_on_a_worker_that_finishes_its_jobs_allows_a_removal_by_hand() {
    let bench = workers(2, BACKLOG);
    bench.down().await;
    let seen = bench.look().await;
    let hold = format!(
        "dropscale-series:web:{}:{}:vm",
        seen.at.as_second() + 60,
        dropscale::cluster::Nonce::new(7)
    );
    let despite_cooldown = PlanOptions { force: true, ..PlanOptions::default() };
    for is_finishing in [true, false] {
        let mut seen = seen.clone();
        let clone = seen.members.iter_mut().skip(1).find(|it| it.is_draining() == is_finishing);
        clone.unwrap().droplet.tags.push(hold.clone());
        let removal = Change::Down(Selection::Count(1));
        let plan = removal.plan(&seen, &bench.spec, &bench.policy, despite_cooldown);
        assert_eq!(plan.is_ok(), is_finishing, "{plan:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_total_of_a_plan_leaves_a_finishing_clone_out_of_both_count_and_price() {
    let bench = workers(2, BACKLOG);
    bench.down().await;
    let seen = bench.look().await;
    let despite_cooldown = PlanOptions { force: true, ..PlanOptions::default() };
    for (change, total) in [
        (Change::Down(Selection::Count(1)), "1 droplet for $6.00/mo"),
        (Change::Up(1), "3 droplets for $18.00/mo"),
    ] {
        let plan = change.plan(&seen, &bench.spec, &bench.policy, despite_cooldown).unwrap();
        assert!(plan.text.to_advice().plain().contains(total), "{:?}", plan.text);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_replaced_worker_finishes_its_jobs_while_the_new_one_works() {
    let bench = workers(1, BACKLOG);
    bench.set_backlog("500");
    let clone = bench.look().await.members.pop().unwrap().droplet;
    let mut replacement = dropscale::worker::Replacement::new(clone, false);

    let mut controller = bench.controller();
    let end = controller.replace_clone(&mut replacement, std::sync::Arc::new(|_| {})).await;
    assert_eq!((end, replacement.is_removed()), (Ok(()), true));
    assert_eq!((bench.names(), bench.queue().killed.len()), (vec!["web002".to_owned()], 0));
}
