//! `replace` only gives up a sound clone once the responses have shown that the new one works.

use std::sync::Arc;
use std::time::Duration;

use dropscale::simulator::{ApiError, LastingFault, World};
use dropscale::worker::Replacement;
use fastrand::Rng;
use tokio::time::sleep;

use super::bench::Bench;
use super::reboot::room::busy_cluster;
use super::responses::{RESPONSES, ROSE, reason, site, site_with_stale_snapshot};
use crate::deploy::driver::MINUTE;
use crate::support::driving::Drive;
use crate::support::sample::{pairs, sample};

fn has_old_clone(names: &[String]) -> bool {
    names.iter().any(|name| name == "web001")
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_hangs_is_noticed_although_its_visitors_leave() {
    let bench = busy_cluster(4, 20.0, "load_balancer.reports.clients_leave_after = '10s'").await;
    let hang = "droplet = 'web004'\nkind = 'database'\nfailing = 1.0\nwork = 0.2\ndelay = '30s'";
    bench.world.with(|world| world.add_trouble(toml::from_str(hang).unwrap()));

    let (end, names) = bench.replace_first().await;
    assert!(reason(&end).starts_with(ROSE), "{end:?}");
    assert_eq!(names, ["web001", "web002", "web003"]);
}

#[tokio::test(start_paused = true)]
async fn missing_responses_keep_both_clones_unless_the_errors_are_optional() {
    let outage = LastingFault::Error(RESPONSES, ApiError::new(503, "down"));
    let empty = LastingFault::Empty(RESPONSES);
    for (fault, has_check) in sample(3, [(empty.clone(), false), (outage, false), (empty, true)]) {
        let mut bench = site().await;
        bench.world.with(|world| world.start_lasting_fault(fault));
        if has_check {
            bench.check_with(|_, _| true);
        }

        let (end, names) = bench.replace_first().await;
        assert_eq!((end.is_ok(), has_old_clone(&names)), (has_check, !has_check), "{end:?}");
        assert!(has_check || format!("{end:?}").contains("nothing shows that web004 works"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_site_without_visitors_needs_no_responses() {
    let bench = site().await;
    bench.world.with(|world| world.set_load_factor(0.0));
    sleep(MINUTE * 20).await;
    let (end, names) = bench.replace_first().await;
    assert!(end.is_ok() && !has_old_clone(&names), "{end:?}");
}

#[tokio::test(start_paused = true)]
async fn a_rush_excuses_no_dead_clone_and_stops_no_sound_one() {
    for is_dead in sample(2, [true, false]) {
        let bench = if is_dead { site_with_stale_snapshot().await } else { site().await };
        let rush = async {
            sleep(MINUTE).await;
            bench.set_cpu(4, 35.0);
        };
        let ((end, names), ()) = tokio::join!(bench.replace_first(), rush);
        assert_eq!((end.is_err(), has_old_clone(&names)), (is_dead, is_dead), "{end:?}");
    }
}

/// Something that lowers the errors of a dead clone for a while, or hides them.
#[derive(Debug, Clone, Copy)]
enum Distraction {
    Restart,
    Crash,
    Detach,
    Deletion,
    MissingResponses,
    Outage,
    Rush,
}

const DISTRACTIONS: [Distraction; 7] = [
    Distraction::Restart,
    Distraction::Crash,
    Distraction::Detach,
    Distraction::Deletion,
    Distraction::MissingResponses,
    Distraction::Outage,
    Distraction::Rush,
];

impl Distraction {
    async fn happen(self, bench: &Bench, id: u64, rng: &mut Rng) {
        let change = |change: &dyn Fn(&mut World)| bench.world.with(|world| change(world));
        match self {
            Self::Restart => {
                change(&|world| world.set_unhealthy(id, true));
                sleep(Duration::from_secs(rng.u64(20..120))).await;
                change(&|world| world.set_unhealthy(id, false));
            }
            Self::Crash => change(&|world| world.set_unhealthy(id, true)),
            Self::Detach => change(&|world| world.detach_by_hand(id)),
            Self::Deletion => change(&|world| world.delete_by_hand(id)),
            Self::MissingResponses => {
                change(&|world| world.start_lasting_fault(LastingFault::Empty(RESPONSES)));
            }
            Self::Outage => {
                change(&|world| world.set_outage(true));
                sleep(Duration::from_secs(rng.u64(60..900))).await;
                change(&|world| world.set_outage(false));
            }
            Self::Rush => bench.set_cpu(4, 20.0 + 40.0 * rng.f64()),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn whatever_happens_to_a_dead_clone_the_sound_one_stays() {
    for seed in sample(30, 0..210) {
        let rng = &mut Rng::with_seed(seed);
        let bench = site_with_stale_snapshot().await;
        sleep(Duration::from_secs(rng.u64(0..120))).await;
        let distraction = rng.choice(DISTRACTIONS).unwrap();

        let meanwhile = async {
            bench.wait_for_end_of_step().await;
            let id = bench.id_of("web004").0;
            sleep(Duration::from_secs(rng.u64(0..300))).await;
            distraction.happen(&bench, id, rng).await;
        };
        let ((end, names), ()) = tokio::join!(bench.replace_first(), meanwhile);
        assert!(end.is_err() && has_old_clone(&names), "seed {seed}, {distraction:?}: {end:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn earlier_errors_of_all_droplets_hide_no_dead_clone_and_stop_no_sound_one() {
    let incidents = [
        "kind = 'database'\nfailing = 0.06\nwork = 1.0",
        "kind = 'bursts'\nfailing = 0.02\nchance = 1.0",
    ];
    for ((incident, is_dead), minutes) in
        sample(5, pairs(pairs(incidents, [true, false]), [4, 9, 30]))
    {
        let bench = if is_dead { site_with_stale_snapshot().await } else { site().await };
        bench.world.with(|world| world.add_trouble(toml::from_str(incident).unwrap()));
        sleep(MINUTE * minutes).await;

        let (end, names) = bench.replace_first().await;
        assert_eq!(has_old_clone(&names), is_dead, "{incident} for {minutes}m: {end:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_replacement_that_removes_first_still_fails_for_a_dead_clone() {
    for is_dead in sample(2, [true, false]) {
        let mut bench = if is_dead { site_with_stale_snapshot().await } else { site().await };
        bench.configure().max = 4;
        let clone = bench.look().await.droplet(bench.id_of("web001")).unwrap().clone();
        let may_remove_first = true;
        let mut replacement = Replacement::new(clone, may_remove_first);

        let mut controller = bench.controller();
        let end = Box::pin(controller.replace_clone(&mut replacement, Arc::new(|_| {}))).await;
        assert!(end.is_err() == is_dead && replacement.is_removed(), "{end:?}");
        assert_eq!(bench.names().len(), 3);
    }
}
