//! `replace`: the order of its two steps, and what remains if one of them fails.

use std::sync::Arc;

use dropscale::cluster::{DETACHED_TAG, DropletId, Metric, PROTECT_TAG};
use dropscale::scaling::{Change, Phase, Reporter};
use dropscale::simulator::{ApiError, ApiFault};
use dropscale::worker::{Command, ConfirmedReplacement, ReleaseError, Replacement};
use tokio::time::sleep;

use super::bench::Bench;
use super::reboot::room::busy_cluster;
use super::reboot::watch_for;
use crate::deploy::driver::{MINUTE, cluster};
use crate::deploy::faults::kill_at;
use crate::deploy::large::worker;
use crate::support::driving::Drive;
use crate::support::sample::{pairs, sample};

type End = (Replacement, Result<(), ReleaseError>);

impl Bench {
    async fn replace_reporting(&self, name: &str, may_remove_first: bool, report: Reporter) -> End {
        let members = self.look().await.members;
        let clone = members.into_iter().find(|member| member.droplet.name == name).unwrap();
        let mut replacement = Replacement::new(clone.droplet, may_remove_first);
        let end = self.controller().replace_clone(&mut replacement, report).await;
        (replacement, end)
    }

    async fn replace(&self, name: &str) -> End {
        Box::pin(self.replace_reporting(name, true, Arc::new(|_| {}))).await
    }

    /// The creations and deletions of droplets, in order.
    fn comings_and_goings(&self) -> Vec<&'static str> {
        let is_creation = |request: &str| request == "POST /v2/droplets";
        let mut requests = self.mutations();
        requests.retain(|it| is_creation(it) || it.starts_with("DELETE /v2/droplets/"));
        // A deletion is repeated until the shutdown has ended.
        requests.dedup_by(|later, earlier| later == earlier && !is_creation(later));
        requests.iter().map(|it| if is_creation(it) { "add" } else { "remove" }).collect()
    }
}

#[track_caller]
fn assert_ended_with((_, end): &End, text: &str) {
    assert!(
        matches!(end, Err(ReleaseError::Blocked(why)) if why.plain().contains(text)),
        "{end:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn the_new_clone_comes_first_and_the_service_removes_neither() {
    let cases = ["", "boot.time = '12m'", "consistency = { lag = '60s', late_share = 0.5 }"];
    for settings in sample(3, cases) {
        let mut bench = busy_cluster(3, 15.0, settings).await;
        bench.configure().targets = [(Metric::Cpu, 60.0)].into();
        bench.configure().min = 3;
        let (replacement, end) = bench.beside_service(bench.replace("web001")).await;
        assert_eq!((end, replacement.is_removed()), (Ok(()), true), "{settings}");
        assert_eq!(bench.comings_and_goings(), ["add", "remove"], "{settings}");
        assert_eq!((bench.names(), bench.holds()), (vec!["web002".into(), "web003".into()], 0));
    }
}

#[tokio::test(start_paused = true)]
async fn the_named_clone_stays_unless_the_new_one_has_proved_to_work() {
    for (settings, lag, why) in [
        ("boot.ready_after = '24h'", MINUTE / 60, "was not healthy"),
        ("", MINUTE * 60, "not known to work"),
    ] {
        let bench = cluster(1, settings);
        bench.world.with(|world| world.set_metrics_lag(lag));
        let end = bench.replace("web001").await;
        assert_ended_with(&end, why);
        assert!(bench.clones().iter().any(|clone| clone.name == "web001" && clone.attached));
    }

    let bench = cluster(1, "");
    let refusal = ApiFault::Error(ApiError::new(422, "no"));
    bench.world.with(|world| {
        world.inject(move |call| {
            let is_creation = call.method == "POST" && call.path == "/v2/droplets";
            if is_creation { refusal.clone() } else { ApiFault::None }
        });
    });
    assert!(bench.replace("web001").await.1.is_err());
    assert_eq!((bench.names(), bench.holds()), (vec!["web001".to_owned()], 0));
}

#[tokio::test(start_paused = true)]
async fn without_room_it_removes_first_but_only_if_that_was_confirmed() {
    let mut bench = busy_cluster(3, 30.0, "").await;
    bench.configure().max = 3;
    let (_, end) = bench.replace_reporting("web001", false, Arc::new(|_| {})).await;
    assert!(matches!(end, Err(ReleaseError::Refused(_))), "{end:?}");

    assert_eq!(bench.replace("web001").await.1, Ok(()));
    assert_eq!((bench.comings_and_goings(), bench.count()), (vec!["remove", "add"], 3));
}

#[tokio::test(start_paused = true)]
async fn removing_first_respects_the_minimum_and_the_load_unless_the_clone_is_sick() {
    for (percent, min, why) in [(30.0, 3, "the minimum of 3 needs"), (75.0, 1, "the load needs")] {
        let mut bench = busy_cluster(3, percent, "").await;
        bench.configure().min = min;
        bench.configure().max = 3;
        assert_ended_with(&bench.replace("web001").await, why);
        assert_eq!(bench.comings_and_goings(), [""; 0]);

        // The service wants the free place as well.
        bench.by_hand("web001", |world, id| world.set_unhealthy(id, true));
        sleep(MINUTE * 10).await;
        assert_eq!(bench.beside_service(bench.replace("web001")).await.1, Ok(()), "{why}");
        assert_eq!((bench.comings_and_goings(), bench.count()), (vec!["remove", "add"], 3));
    }
}

#[tokio::test(start_paused = true)]
async fn nothing_is_removed_first_if_no_clone_could_be_added_afterwards() {
    let mut bench = cluster(2, "");
    bench.configure().max = 3;
    bench.delete_snapshot("web-snapshot");
    assert_ended_with(&bench.replace("web001").await, "snapshot");
    assert_eq!(bench.comings_and_goings(), [""; 0]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_busy_cluster_gets_its_replacement_unless_it_needs_both_clones() {
    let bench = busy_cluster(2, 80.0, "").await;
    assert_eq!(bench.replace("web001").await.1, Ok(()));

    let bench = busy_cluster(2, 80.0, "").await;
    bench.set_cpu(3, 80.0);
    sleep(MINUTE * 6).await;
    let end = bench.replace("web001").await;
    assert_ended_with(&end, "too busy");
    assert_eq!((end.0.added.is_some(), bench.count()), (true, 3));
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_is_protected_meanwhile_stays() {
    let bench = cluster(1, "");
    let (report, booting) = watch_for(Phase::Boot);
    let protect = async {
        booting.await;
        bench.by_hand("web001", |world, id| {
            world.create_tag(PROTECT_TAG).unwrap();
            world.tag_droplet(PROTECT_TAG, id).unwrap();
        });
    };
    let end = tokio::join!(Box::pin(bench.replace_reporting("web001", false, report)), protect).0;
    assert_ended_with(&end, "it is protected");
    assert_eq!(bench.names(), ["web001", "web002"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_kill_at_any_request_leaves_a_clone_that_serves() {
    for (number, is_carried_out) in sample(23, pairs(5.., [false, true])) {
        let bench = cluster(1, "");
        let replace = async { drop(bench.replace("web001").await) };
        let was_killed = kill_at(&bench, number, is_carried_out, replace).await;
        bench.serve_for(MINUTE * 12).await;

        let clones = bench.clones();
        let are_settled = clones.iter().all(|clone| clone.attached && clone.tags == ["web"]);
        assert!(are_settled && !clones.is_empty(), "{number}: {clones:?}");
        if !was_killed {
            assert_eq!(bench.names(), ["web002"]);
            break;
        }
    }
}

/// Returns a cluster whose `web001` was taken out, and the replacement of that clone.
async fn with_clone_out(settings: &str) -> (Bench, Replacement) {
    let bench = cluster(2, settings);
    let id = bench.by_hand("web001", |_, id| DropletId(id));
    assert!(bench.run(Change::Detach(id)).await.outcome.unwrap().is_done());
    sleep(MINUTE * 2).await;

    let clone = bench.look().await.droplet(id).unwrap().clone();
    (bench, Replacement::new(clone, false))
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_was_taken_out_is_only_replaced_after_the_second_question() {
    for settings in ["", "consistency = { lag = '60s', late_share = 0.5 }"] {
        let (bench, mut replacement) = with_clone_out(settings).await;
        let end = bench.controller().replace_clone(&mut replacement, Arc::new(|_| {})).await;
        assert!(end.is_err() && bench.comings_and_goings().is_empty(), "{end:?}");

        replacement.may_end_protection = true;
        let end = bench.controller().replace_clone(&mut replacement, Arc::new(|_| {})).await;
        assert_eq!(
            (end, bench.comings_and_goings()),
            (Ok(()), vec!["add", "remove"]),
            "{settings}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_protection_that_a_person_has_added_meanwhile_is_never_ended() {
    let (bench, mut replacement) = with_clone_out("").await;
    replacement.may_end_protection = true;
    let mut controller = bench.controller();
    let keep = async {
        while bench.creates() == 0 {
            sleep(MINUTE / 60).await;
        }
        bench.by_hand("web001", |world, id| world.untag_droplet(DETACHED_TAG, id).unwrap());
    };
    let (end, ()) =
        tokio::join!(controller.replace_clone(&mut replacement, Arc::new(|_| {})), keep);

    assert!(end.is_err());
    assert_eq!(bench.comings_and_goings(), ["add"]);
    assert!(bench.clones()[0].tags.contains(&PROTECT_TAG.to_owned()));
}

/// Returns a quiet cluster whose `web001` was taken out, and the confirmed deletion of that clone.
async fn with_spare_clone(settings: &str) -> (Bench, Replacement) {
    let bench = busy_cluster(4, 15.0, settings).await;
    let id = bench.by_hand("web001", |_, id| DropletId(id));
    assert!(bench.run(Change::Detach(id)).await.outcome.unwrap().is_done());
    bench.set_cpu(3, 10.0);
    sleep(MINUTE * 8).await;

    let mut deletion = Replacement::new(bench.look().await.droplet(id).unwrap().clone(), false);
    deletion.may_end_protection = true;
    deletion.only_deletes = true;
    (bench, deletion)
}

impl Bench {
    async fn carry_out(&self, mut replacement: Replacement) -> End {
        let end = self.controller().replace_clone(&mut replacement, Arc::new(|_| {})).await;
        (replacement, end)
    }

    /// Does what `attach` does on a machine that has been faster to get the lock.
    fn put_back_by_hand(&self) {
        self.by_hand("web001", |world, id| {
            let balancer = world.balancers()[0].id.clone();
            world.add_members(&balancer, &[id]).unwrap();
            for tag in [PROTECT_TAG, DETACHED_TAG] {
                world.untag_droplet(tag, id).unwrap();
            }
        });
    }
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_nobody_misses_is_deleted_without_buying_another() {
    for settings in sample(2, ["", "consistency = { lag = '60s', late_share = 0.5 }"]) {
        let (bench, deletion) = with_spare_clone(settings).await;
        assert_eq!(Box::pin(bench.carry_out(deletion)).await.1, Ok(()), "{settings}");
        assert_eq!((bench.comings_and_goings(), bench.holds()), (vec!["remove"], 0));
        assert_eq!(bench.names(), ["web002", "web003"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_confirmed_deletion_is_checked_again() {
    let cases: [(fn(&mut Bench), _); 3] = [
        (|bench| bench.set_cpu(3, 80.0), "enough droplets"),
        (|bench| bench.configure().min = 4, "enough droplets"),
        (|bench| bench.put_back_by_hand(), "was put back"),
    ];
    for (change, why) in cases {
        let (mut bench, deletion) = with_spare_clone("").await;
        change(&mut bench);
        sleep(MINUTE * 6).await;
        let tags = bench.clones().remove(0).tags;
        assert_ended_with(&Box::pin(bench.carry_out(deletion)).await, why);
        assert_eq!((bench.comings_and_goings().len(), bench.clones().remove(0).tags), (0, tags));
    }
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_is_put_back_while_its_successor_boots_stays() {
    let (bench, mut replacement) = with_clone_out("").await;
    replacement.may_end_protection = true;
    let put_back = async {
        while bench.creates() == 0 {
            sleep(MINUTE / 60).await;
        }
        bench.put_back_by_hand();
    };
    let (end, ()) = tokio::join!(Box::pin(bench.carry_out(replacement)), put_back);
    assert_ended_with(&end, "was put back");
    assert_eq!(bench.comings_and_goings(), ["add"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_waiting_deletion_asks_again_if_a_colleague_has_put_the_clone_back() {
    for is_put_back in [true, false] {
        let (bench, deletion) = with_spare_clone("boot.time = '4m'").await;
        let laptop = worker(&bench, false);
        let confirm = async {
            sleep(MINUTE).await;
            let usual = ConfirmedReplacement::of(deletion.droplet.id);
            let confirmed =
                ConfirmedReplacement { may_end_protection: true, only_deletes: true, ..usual };
            laptop.commands.send(Command::Replace { cluster: 0, confirmed }).await.unwrap();
            sleep(MINUTE).await;
            if is_put_back {
                bench.put_back_by_hand();
            }
        };
        tokio::join!(Box::pin(bench.up()), confirm);
        sleep(MINUTE * 10).await;

        let events = Arc::clone(&laptop.state.borrow().clusters[0].events);
        let asks_again = events.iter().any(|it| it.kind.text().plain().contains("confirmed again"));
        let is_kept = bench.names().contains(&"web001".to_owned());
        assert_eq!((asks_again, is_kept), (is_put_back, is_put_back), "{events:#?}");
    }
}
