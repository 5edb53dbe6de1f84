//! Events tells each fact once, and an incident only tells what belongs to it.

use crossterm::event::KeyCode;
use dropscale::cloud::RebootMethod;
use dropscale::cluster::DropletId;
use dropscale::scaling::RollingTask;
use futures::future::BoxFuture;

use super::*;

impl Night {
    fn id_of(&self, name: &str) -> DropletId {
        DropletId(self.world.with(|world| world.droplets().find(|it| it.name == name).unwrap().id))
    }

    /// Starts with a load that needs all four droplets, and a minimum that allows fewer.
    async fn with_maximum(max: usize) -> Self {
        let scenario = SCENARIO.replace("base = 170.0", "base = 215.0");
        let night = Self::new(
            &scenario,
            &CONFIG.replace("min = 4", "min = 2").replace("max = 6", &format!("max = {max}")),
            1,
        );
        night.pass(6).await;
        night
    }

    /// Returns the list of events in the process that has recorded them, and in another one.
    async fn both_lists(self) -> [String; 2] {
        let present = self.present();
        [present, self.morning().await].map(|Morning { mut screen, .. }| {
            screen.resize(300, 80);
            let text = screen.text();
            assert_eq!(find_repetition(&text), None, "{text}");
            text
        })
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_release_and_its_rejection_are_told_once_and_with_the_reason() {
    let night = Night::start("").await;
    night.request(night.release("web-v3").unwrap()).await;
    night.pass(30).await;

    let mut screen = night.present().screen;
    screen.keys("i");
    screen.expect("%: web-v3 was rejected");
    for list in night.both_lists().await {
        assert_eq!(list.matches("release web-v3: ").count(), 1, "{list}");
        assert!(list.contains("Failed to release") && list.contains("server errors"), "{list}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_recovery_is_told_once_and_the_return_of_the_power_is_not_lost() {
    let night = Night::start("").await;
    night.change("web002", 8, |world, id| _ = world.power_off(id)).await;
    night.change("web002", 12, |world, id| _ = world.power_on(id).unwrap()).await;
    for list in night.both_lists().await {
        assert_eq!(list.matches(" healthy again").count(), 1, "{list}");
        assert!(list.contains("web002 is on again"), "{list}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_release_after_the_errors_have_ended_opens_its_own_incident() {
    let night = Night::with_maximum(9).await;
    night.change("web002", 8, |world, id| world.set_errors(id, true)).await;
    night.request(Change::Detach(night.id_of("web002"))).await;
    night.pass(8).await;
    night.request(night.release("web-v3").unwrap()).await;
    night.pass(30).await;

    let mut present = night.present();
    let headlines = present.headlines();
    let [first, second] = &present.incidents[..] else { panic!("{}", present.screen.text()) };
    assert_eq!(first.cause(), Some("web002 may have been failing"), "{headlines}");
    assert_eq!(second.cause(), Some("web-v3 was rejected"), "{headlines}");
    assert!(!headlines.contains("bursts"), "{headlines}");
    night.both_lists().await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_release_during_errors_is_a_step_of_their_incident_and_not_its_cause() {
    let night = Night::start("").await;
    night.change("web002", 6, |world, id| world.set_errors(id, true)).await;
    night.request(night.release("web-v3").unwrap()).await;
    night.pass(10).await;
    night.change("web002", 30, |world, id| world.set_errors(id, false)).await;

    let mut present = night.present();
    let headlines = present.headlines();
    assert_eq!(present.incidents.len(), 1, "{headlines}");
    present.screen.resize(200, 60);
    present.screen.expect("Failed to release web-v3");
    assert!(!headlines.contains("web-v3"), "{headlines}");
}

#[tokio::test(start_paused = true)]
async fn while_an_incident_lasts_only_a_moved_cursor_brings_the_headline_of_the_past() {
    let night = Night::new(SCENARIO, CONFIG, 1);
    night.change("web002", 8, |world, id| world.set_errors(id, true)).await;

    let mut screen = night.present().screen;
    screen.expect("of requests fail ");
    screen.expect_absent("of requests failed");
    screen.expect_absent(" Now  ");
    screen.press(KeyCode::Left);
    screen.expect(" Now  ");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn why_has_one_entry_for_a_stall_and_its_figure_stands_only_in_the_headline() {
    let night = Night::new(SCENARIO, &CONFIG.replace("min = 4", "min = 1").replace("60", "50"), 1);
    night.change("web-base", 0, |world, _| world.stall_database(true)).await;
    let figure = regex::Regex::new("[0-9]% (errors|failed|of (all |the )?re)").unwrap();

    for _ in 0..4 {
        night.pass(4).await;
        let mut screen = night.present().screen;
        screen.keys("w");
        let text = screen.text();
        let (above, _) = text.split_once(&format!("╰{}", "─".repeat(118))).unwrap();
        let (_, problems) = above.split_once("╭ Problems").unwrap();
        assert_eq!(problems.lines().filter(|row| !row.starts_with("│  ")).count(), 2, "{text}");
        assert_eq!(figure.find_iter(above).count(), 1, "{text}");
        assert!(!text.lines().next().unwrap().contains('✗'), "{text}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_reboot_is_only_an_incident_if_the_droplet_does_not_recover() {
    for (ready_after, is_incident) in [("100s", false), ("24h", true)] {
        let scenario = format!("boot = {{ ready_after = '{ready_after}' }}\n{SCENARIO}");
        let night = Night::new(&scenario, &CONFIG.replace("min = 4", "min = 3"), 1);
        night.pass(6).await;
        night.request(Change::Reboot(night.id_of("web001"), RebootMethod::Graceful)).await;
        night.pass(25).await;

        let headlines = night.present().headlines();
        assert_eq!(headlines.contains("failed its health check"), is_incident, "{headlines}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_rolling_command_that_restarts_the_application_is_no_incident() {
    let night = Night::new(SCENARIO, &CONFIG.replace("min = 4", "min = 3"), 1);
    night.pass(6).await;
    let run = Arc::new(|_| Box::pin(std::future::ready(true)) as BoxFuture<'static, bool>);
    night.request(Change::Roll(RollingTask { droplets: vec![night.id_of("web001")], run })).await;
    night.change("web001", 3, |world, id| world.set_unhealthy(id, true)).await;
    night.change("web001", 15, |world, id| world.set_unhealthy(id, false)).await;

    let mut present = night.present();
    assert!(present.incidents.is_empty(), "{}", present.headlines());
}
