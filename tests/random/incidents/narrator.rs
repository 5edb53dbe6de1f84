//! Events tells each fact once, and an incident only tells what belongs to it.

use crossterm::event::KeyCode;
use dropscale::cloud::RebootMethod;
use dropscale::cluster::DropletId;
use dropscale::scaling::{RollingTask, Selection};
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
    screen.expect("% (web-v3 was rejected)");
    for list in night.both_lists().await {
        assert_eq!(list.matches("Release of web-v3 by ").count(), 1, "{list}");
        assert!(list.contains(" failed: ") && list.contains("server errors"), "{list}");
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
    assert!(first.story.contains("web002 stopped serving"), "{headlines}");
    assert!(!first.story.contains("web-v3") && !headlines.contains("bursts"), "{headlines}");
    assert!(second.story.contains("rejected web-v3"), "{headlines}");
    assert!(!second.story.contains("web002"), "{headlines}");
    night.both_lists().await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_release_during_errors_stays_a_part_of_their_incident() {
    let night = Night::start("").await;
    night.change("web002", 6, |world, id| world.set_errors(id, true)).await;
    night.request(night.release("web-v3").unwrap()).await;
    night.pass(10).await;
    night.change("web002", 30, |world, id| world.set_errors(id, false)).await;

    let mut present = night.present();
    let headlines = present.headlines();
    assert_eq!(present.incidents.len(), 1, "{headlines}");
    assert!(headlines.contains("the release of web-v3 started"), "{headlines}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_removal_is_only_blamed_while_no_other_cause_is_known() {
    type Trouble = fn(&mut World, u64);
    let cases: [(Trouble, bool); 3] = [
        (|world, id| _ = world.power_off(id), false),
        (|world, _| world.stall_database(true), false),
        (|world, _| world.set_load_factor(1.8), true),
    ];
    for (trouble, is_blamed) in cases {
        let night = Night::with_maximum(6).await;
        night.request(Change::Down(Selection::Droplets(vec![night.id_of("web003")]))).await;
        night.pass(6).await;
        night.change("web001", 14, trouble).await;

        let headlines = night.present().headlines();
        assert!(!headlines.starts_with("No incident"), "{headlines}");
        assert_eq!(headlines.contains("dropscale removed web003"), is_blamed, "{headlines}");
    }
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
async fn why_has_one_entry_for_a_stall_and_its_figure_stands_only_in_the_headline() {
    let night = Night::new(SCENARIO, &CONFIG.replace("min = 4", "min = 1").replace("60", "50"), 1);
    night.change("web-base", 0, |world, _| world.stall_database(true)).await;
    let figure = regex::Regex::new("[0-9]% (errors|of (all |the )?re)").unwrap();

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
async fn a_failure_after_the_end_of_the_errors_is_told_as_later() {
    let night = Night::start("").await;
    night.change("web002", 6, |world, id| world.set_errors(id, true)).await;
    night.change("web002", 6, |world, id| world.set_errors(id, false)).await;
    night.change("web001", 1, |world, id| _ = world.power_off(id)).await;
    night.change("web001", 10, |world, id| _ = world.power_on(id).unwrap()).await;

    let headlines = night.present().headlines();
    assert!(headlines.contains("After that had ended, web001 went off"), "{headlines}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_droplet_that_is_taken_out_only_gets_the_credit_if_none_was_added() {
    for (max, has_credit) in [(4, true), (5, false)] {
        let night = Night::with_maximum(max).await;
        night.change("web002", 4, |world, id| world.set_errors(id, true)).await;
        night.request(Change::Up(1)).await;
        night.pass(6).await;
        night.request(Change::Detach(night.id_of("web002"))).await;
        night.pass(10).await;

        let headlines = night.present().headlines();
        let credit = "The errors ended after web002 was taken out";
        assert_eq!(headlines.contains(credit), has_credit, "{headlines}");
        assert_eq!(headlines.contains("web002 stopped serving"), !has_credit, "{headlines}");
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
