//! What an interface, `status` and the service say while another process works on the droplets.

use std::sync::Arc;
use std::time::Duration;

use dropscale::app::commands::outputs::CommandOutputs;
use dropscale::cloud::RebootMethod;
use dropscale::cluster::{Droplet, DropletId, WorkRecord, WorkResult};
use dropscale::scaling::{Change, RollingTask};
use dropscale::tui::{Options, fixtures};
use dropscale::worker::{AppState, Replacement};
use futures::FutureExt;
use regex::Regex;
use tokio::time::{Instant, sleep, timeout};

use super::Screen;
use crate::api_variants::site::{MINUTE, Site};
use crate::support::driving::Drive;
use crate::support::sample::sample;

/// `timing.health` and two samples.
const LONGEST_RETURN: Duration = Duration::from_mins(7);

/// Returns three idle droplets that never scale, and that are no longer new.
async fn site() -> Site {
    let site = Site::new(
        "history = '0s'\nworkload.base = 30.0",
        "min = 2\nscale_up.cpu = 95\nscale_down.cpu = 1",
    );
    sleep(MINUTE * 20).await;
    site
}

fn id_of(site: &Site, name: &str) -> DropletId {
    DropletId(site.world.with(|world| world.droplets().find(|it| it.name == name).unwrap().id))
}

/// Returns the screen and the output of `status` for each minute of some work elsewhere.
async fn watch(site: &Site, work: impl Future<Output = ()>) -> Vec<[String; 2]> {
    let handle = site.start(true);
    sleep(MINUTE).await;
    let mut work = Box::pin(work);
    let mut seen = Vec::new();
    while timeout(MINUTE, &mut work).await.is_err() {
        let state = AppState::clone(&handle.state.borrow());
        let status = CommandOutputs::of(&state).unwrap().status;
        let options = Options { clock: site.world.clock().clone(), ..fixtures::options() };
        seen.push([Screen::with(state, options, (120, 30)).text(), status]);
    }
    seen
}

#[track_caller]
fn expect_in_both(seen: &[[String; 2]], pattern: &str) {
    let regex = Regex::new(pattern).unwrap();
    let is_shown = seen.iter().any(|texts| texts.iter().all(|text| regex.is_match(text)));
    assert!(is_shown, "no {pattern:?} in\n{}", seen.concat().join("\n"));
}

/// Returns a command that takes this long, after which its droplet fails the check for a while.
fn update(site: &Site, name: &str, run_time: Duration, start_time: Duration) -> RollingTask {
    let world = site.world.clone();
    let run = move |droplet: Droplet| {
        let world = world.clone();
        let update = async move {
            world.with(|world| world.set_unhealthy(droplet.id.0, true));
            sleep(run_time).await;
            tokio::spawn(async move {
                sleep(start_time).await;
                world.with(|world| world.set_unhealthy(droplet.id.0, false));
            });
            true
        };
        update.boxed()
    };
    RollingTask { droplets: vec![id_of(site, name)], run: Arc::new(run) }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_series_of_reboots_shows_its_machine_its_droplet_and_its_progress() {
    let site = site().await;
    let mut controller = site.controller().with_host("ci-7".into());
    let mut series = crate::support::driving::reboots();
    for member in &controller.evaluate().await.unwrap().observation.members {
        series.add(member);
    }
    let reboot = async {
        let report = Arc::new(|_: &_| {});
        controller.reboot_series(&mut series, RebootMethod::Graceful, report).await.unwrap();
    };
    let seen = watch(&site, reboot).await;

    expect_in_both(&seen, r"ci-7 is rebooting web001 +\(?2 of 3, about \d+m left");
    expect_in_both(&seen, r"web001 .*rebooting");
    // Nothing announces the first step during the seconds in which it takes the lock.
    for text in seen[1..].concat() {
        assert!(!text.contains("unhealthy") && !text.contains("is working on"), "{text}");
    }

    let tags: Vec<(String, _)> = site
        .world
        .with(|world| world.tags().into_iter().map(|(tag, on)| (tag.to_owned(), on)).collect());
    let records = WorkRecord::parse_all("web", tags.iter().map(|(tag, _)| tag.as_str()));
    let results: Vec<_> = records.iter().map(|record| record.end.unwrap().result).collect();
    assert_eq!(results, [WorkResult::Done; 3]);
    let on_droplets = tags.iter().filter(|(tag, on)| tag.starts_with("dropscale-work") && *on > 0);
    assert_eq!(on_droplets.count(), 1, "{tags:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn work_that_waits_without_the_lock_is_shown_too() {
    let site = site().await;
    let clone = id_of(&site, "web001");
    assert!(site.change(Change::Detach(clone)).await.is_done());
    let mut controller = site.controller().with_host("ci-7".into());
    let work = async {
        site.world.with(|world| world.set_unhealthy(clone.0, true));
        let heal = async {
            sleep(MINUTE * 2).await;
            site.world.with(|world| world.set_unhealthy(clone.0, false));
        };
        tokio::join!(controller.request(Change::Attach(clone)), heal);

        let seen = controller.evaluate().await.unwrap().observation;
        let mut replacement = Replacement::new(seen.droplet(clone).unwrap().clone(), false);
        controller.replace_clone(&mut replacement, Arc::new(|_| {})).await.unwrap();
    };
    let seen = watch(&site, work).await;

    expect_in_both(&seen, "ci-7 is putting web001 back");
    expect_in_both(&seen, "web001 .*checking");
    expect_in_both(&seen, "ci-7 is adding web003");
    expect_in_both(&seen, "ci-7 is replacing web001");
}

#[tokio::test(start_paused = true)]
async fn a_good_rolling_command_sends_no_alert() {
    for seed in sample(12, 0..24) {
        let mut rng = fastrand::Rng::with_seed(seed);
        let site = site().await;
        let run_time = Duration::from_secs(rng.u64(5..900));
        let start_time = Duration::from_secs(rng.u64(100..170));
        let batches = ["web-base", "web001"].map(|name| update(&site, name, run_time, start_time));
        let story = async {
            sleep(Duration::from_secs(rng.u64(60..180))).await;
            site.controller().roll_series(&batches, Arc::new(|_| {})).await.unwrap();
            sleep(MINUTE * 3).await;
        };
        assert_eq!(site.serve(story).await, [""; 0], "{seed}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn planned_work_excuses_only_its_own_droplet_and_only_for_a_while() {
    for seed in sample(6, 0..12) {
        let mut rng = fastrand::Rng::with_seed(seed);
        let site = site().await;
        let handle = site.start(true);
        let run_time = Duration::from_secs(rng.u64(5..600));
        let broken = update(&site, "web001", run_time, MINUTE * 600);
        let batches = [broken, update(&site, "web002", run_time, Duration::ZERO)];
        let mut controller = site.controller();
        let series = controller.roll_series(&batches, Arc::new(|_| {}));
        // The series may be killed at any time after the droplet has returned.
        let lifetime = run_time + Duration::from_secs(rng.u64(120..900));

        let is_shown = |name: &str| {
            let status = CommandOutputs::of(&handle.state.borrow()).unwrap().status;
            status.lines().any(|line| line.starts_with(name) && line.contains("unhealthy"))
        };
        let check = async {
            let id = id_of(&site, "web001").0;
            for is_member in [true, false] {
                while site.world.with(|it| it.balancers()[0].members.contains_key(&id)) == is_member
                {
                    sleep(Duration::from_secs(1)).await;
                }
            }
            let returned_at = Instant::now();
            // The base droplet has the reservation of the series.
            let base = id_of(&site, "web-base").0;
            site.world.with(|world| world.set_unhealthy(base, true));
            sleep(MINUTE * 6).await;
            assert!(is_shown("web-base"), "{seed}");

            tokio::time::sleep_until(returned_at + LONGEST_RETURN + MINUTE * 3 / 2).await;
            assert!(is_shown("web001"), "{seed}");
        };
        let (end, ()) = tokio::join!(timeout(lifetime, series), check);
        assert!(!matches!(end, Ok(Ok(()))), "{seed}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_droplet_that_was_just_rebooted_has_no_low_cpu() {
    let site = Site::new(
        "history = '0s'\nworkload.base = 330.0\ncluster.clones = 5",
        "min = 2\nscale_up.cpu = 95\nscale_down.cpu = 1",
    );
    sleep(MINUTE * 20).await;
    let mut controller = site.controller();
    let mut series = crate::support::driving::reboots();
    for member in controller.evaluate().await.unwrap().observation.members.iter().take(2) {
        series.add(member);
    }
    let reboot = async {
        let report = Arc::new(|_: &_| {});
        controller.reboot_series(&mut series, RebootMethod::Graceful, report).await.unwrap();
        sleep(MINUTE * 8).await;
    };

    let seen = watch(&site, reboot).await;
    expect_in_both(&seen, "rebooting");
    for [screen, _] in &seen {
        assert!(!screen.contains("CPU low"), "{screen}");
    }
}
