//! The service tries `clone.check` before it is needed, repeats it on unchecked clones, and runs it
//! before it puts a droplet back.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::cluster::PROTECT_TAG;
use dropscale::io::hook::{CloneCall, HookCall, HookEnd, HookError, Hooks};
use dropscale::simulator::World;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::sleep;

use crate::api_variants::site::{MINUTE, Site};

const UNCHECKED_TAG: &str = "dropscale-unchecked";
const ROLLING_TAG: &str = "dropscale-rolling";
const REBOOTING_TAG: &str = "dropscale-rebooting";

/// The result of the hook for the name of a droplet.
type Answer = fn(&str) -> Result<(), HookError>;

const PASSES: Answer = |_| Ok(());
const TYPO: Answer = |_| Err(failure());
const WEB002_IS_BROKEN: Answer = |name| if name == "web002" { Err(failure()) } else { Ok(()) };

fn failure() -> HookError {
    let text = "exit status 7: cannot reach https://user:secret@db".to_owned();
    HookError::Failed { code: Some(7), text, is_silent: false }
}

#[derive(Debug)]
struct Hook {
    answer: Mutex<Answer>,
    runs: Mutex<usize>,
}

impl Hooks for Hook {
    fn run(&self, _: HookCall) -> BoxFuture<'static, Result<String, HookError>> {
        async { Ok(String::new()) }.boxed()
    }

    fn run_for(&self, call: CloneCall) -> BoxFuture<'static, HookEnd> {
        *self.runs.lock().unwrap() += 1;
        let result = self.answer.lock().unwrap()(&call.droplet.name).map(|()| String::new());
        sleep(Duration::from_secs(5)).map(|()| result.into()).boxed()
    }
}

/// Returns three droplets with too few requests to show which of them work.
fn site_with(answer: Answer, settings: &str) -> (Site, Arc<Hook>) {
    busy_site_with(0.2, answer, settings)
}

/// Returns three droplets with this many requests a second, whose load never makes them scale.
fn busy_site_with(rate: f64, answer: Answer, settings: &str) -> (Site, Arc<Hook>) {
    let settings =
        format!("scale_up.cpu = 99\nscale_down.cpu = 1\nclone.check = 'true'\n{settings}");
    let hook = Arc::new(Hook { answer: Mutex::new(answer), runs: Mutex::default() });
    let differences = format!("history = '0s'\nworkload.base = {rate:?}");
    (Site::new(&differences, &settings).with_hooks(hook.clone()), hook)
}

/// Returns a busy site whose unchecked clone web002 fails both the hook and its requests.
fn site_with_broken_clone(settings: &str) -> Site {
    let (site, _) = busy_site_with(30.0, WEB002_IS_BROKEN, settings);
    break_unchecked(&site, "web002");
    site
}

fn break_unchecked(site: &Site, name: &str) {
    tag(site, name, UNCHECKED_TAG);
    fail_requests(site, name, 1.0, 0.3);
}

/// Lets a droplet fail a share of its requests, and use the share `work` of its usual CPU time.
fn fail_requests(site: &Site, name: &str, failing: f64, work: f64) {
    let trouble =
        format!("kind = 'database'\ndroplet = '{name}'\nfailing = {failing:?}\nwork = {work:?}");
    site.world.with(|world| world.add_trouble(toml::from_str(&trouble).unwrap()));
}

fn id_of(world: &World, name: &str) -> Option<u64> {
    world.droplets().find(|droplet| droplet.name == name).map(|droplet| droplet.id)
}

fn tag(site: &Site, name: &str, tag: &str) {
    site.world.with(|world| {
        world.create_tag(tag).unwrap();
        world.tag_droplet(tag, id_of(world, name).unwrap()).unwrap();
    });
}

fn serves(site: &Site, name: &str) -> bool {
    site.world.with(|world| {
        id_of(world, name).is_some_and(|id| world.balancers()[0].members.contains_key(&id))
    })
}

fn count_unchecked(site: &Site) -> usize {
    site.world.with(|world| world.droplets().filter(|it| it.tags.contains(UNCHECKED_TAG)).count())
}

fn events(sent: &[String]) -> Vec<&str> {
    sent.iter().map(|line| line.split(':').next().unwrap()).collect()
}

#[tokio::test(start_paused = true)]
async fn a_hook_that_passes_is_tried_once_and_sends_nothing() {
    let (site, hook) = site_with(PASSES, "");
    assert_eq!(site.serve(sleep(MINUTE * 8)).await, [""; 0]);
    assert_eq!(*hook.runs.lock().unwrap(), 3);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_hook_that_fails_for_five_minutes_is_reported_until_it_passes() {
    for (minutes, expected) in [(4, &[][..]), (9, &["droplet_failing", "recovered"])] {
        let (site, hook) = site_with(TYPO, "");
        let story = async {
            sleep(MINUTE * minutes).await;
            *hook.answer.lock().unwrap() = PASSES;
            sleep(MINUTE * 10).await;
        };
        let sent = site.serve(story).await;

        assert_eq!(events(&sent), expected);
        let alarm = "`clone.check` fails for the serving droplets (exit code 7)";
        assert!(sent.first().is_none_or(|first| first.contains(alarm)), "{sent:?}");
        assert!(!sent.concat().contains("secret"), "{sent:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_hook_is_only_blamed_once_most_requests_succeed() {
    for (minutes_afterwards, is_blamed) in [(0, false), (14, true)] {
        let (site, _) = busy_site_with(30.0, TYPO, "");
        let outage = "kind = 'database'\nfailing = 1.0\nwork = 1.0\nuntil = '14m'";
        site.world.with(|world| world.add_trouble(toml::from_str(outage).unwrap()));
        let sent = site.serve(sleep(MINUTE * (14 + minutes_afterwards))).await;

        assert!(events(&sent).contains(&"server_errors"), "{sent:?}");
        assert_eq!(sent.concat().contains("correct the hook"), is_blamed, "{sent:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_program_that_does_not_exist_is_reported_at_once() {
    let (site, _) = site_with(|_| Err(HookError::CannotRun("no such file".to_owned())), "");
    let sent = site.serve(sleep(MINUTE * 5 / 2)).await;
    assert!(sent.len() == 1 && sent[0].contains("(no such file)"), "{sent:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn unchecked_clones_send_one_alert_that_ends_when_they_pass() {
    let (site, hook) = site_with(TYPO, "");
    tag(&site, "web001", UNCHECKED_TAG);
    let story = async {
        sleep(MINUTE * 3).await;
        tag(&site, "web002", UNCHECKED_TAG);
        sleep(MINUTE * 6).await;
        assert_eq!(count_unchecked(&site), 2);
        *hook.answer.lock().unwrap() = PASSES;
        sleep(MINUTE * 10).await;
    };
    let sent = site.serve(story).await;

    assert_eq!(events(&sent), ["droplet_failing", "recovered"]);
    assert!(sent[0].contains("failed for all droplets, so web001 joined"), "{sent:?}");
    assert!(sent[1].contains("no clone is marked as unchecked"), "{sent:?}");
    assert_eq!((count_unchecked(&site), site.count()), (0, 3));
}

#[tokio::test(start_paused = true)]
async fn only_the_unchecked_clone_that_keeps_failing_is_removed() {
    let web001_is_broken: Answer = |name| if name == "web001" { Err(failure()) } else { Ok(()) };
    let (site, _) = busy_site_with(30.0, web001_is_broken, "");
    break_unchecked(&site, "web001");
    tag(&site, "web002", UNCHECKED_TAG);
    site.serve(sleep(MINUTE * 7)).await;

    assert!(serves(&site, "web002"));
    assert_eq!((count_unchecked(&site), site.count()), (0, 2));
    assert_eq!(site.scalings()[0].droplets, ["web001"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_clone_that_the_load_needs_only_leaves_if_requests_fail_and_it_is_idle() {
    for (failing, work, count) in [(0.0, 0.3, 3), (1.0, 1.0, 3), (1.0, 0.3, 2)] {
        let (site, _) = busy_site_with(30.0, WEB002_IS_BROKEN, "");
        let story = async {
            sleep(MINUTE * 4).await;
            tag(&site, "web002", UNCHECKED_TAG);
            fail_requests(&site, "web002", failing, work);
            sleep(MINUTE * 9).await;
        };
        site.serve(story).await;
        assert_eq!(site.count(), count);
    }
}

#[tokio::test(start_paused = true)]
async fn a_broken_clone_also_leaves_a_cluster_that_does_not_scale_by_cpu() {
    let hook = Arc::new(Hook { answer: Mutex::new(WEB002_IS_BROKEN), runs: Mutex::default() });
    let settings = "target.requests = 11\nclone.check = 'true'\nscale_on_errors = false";
    let site = Site::new("history = '0s'\nworkload.base = 30.0", settings).with_hooks(hook);
    break_unchecked(&site, "web002");
    site.serve(sleep(MINUTE * 8)).await;
    assert_eq!(site.scalings()[0].droplets, ["web002"]);
}

#[tokio::test(start_paused = true)]
async fn the_end_of_an_alert_does_not_say_that_a_deleted_clone_passes() {
    let site = site_with_broken_clone("");
    let sent = site.serve(sleep(MINUTE * 16)).await;

    assert_eq!(site.count(), 2);
    let end = sent.iter().find(|line| line.contains("Resolved: no clone is marked as unchecked"));
    assert!(end.is_some() && !sent.concat().contains("`clone.check` passes"), "{sent:?}");
}

#[tokio::test(start_paused = true)]
async fn the_alert_of_a_service_that_only_advises_ends_with_the_mark() {
    let (site, hook) = site_with(TYPO, "mode = 'advise'");
    tag(&site, "web002", UNCHECKED_TAG);
    let story = async {
        sleep(MINUTE * 2).await;
        site.world.with(|world| world.delete_tag(UNCHECKED_TAG).unwrap());
        sleep(MINUTE * 8).await;
    };
    assert_eq!(events(&site.serve(story).await), ["droplet_failing", "recovered"]);
    assert_eq!(*hook.runs.lock().unwrap(), 0);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_failing_clone_that_has_to_stay_is_reported() {
    for (settings, is_protected) in [("min = 3", false), ("mode = 'up-only'", false), ("", true)] {
        let site = site_with_broken_clone(settings);
        if is_protected {
            tag(&site, "web002", PROTECT_TAG);
        }
        let sent = site.serve(sleep(MINUTE * 8)).await;

        assert!(serves(&site, "web002"), "{settings}");
        let last = sent.iter().rfind(|line| line.starts_with("droplet_failing")).unwrap();
        assert!(last.contains("keeps failing for web002, although other droplets pass"), "{last}");
        assert_eq!(last.contains("dropscale replace"), !is_protected, "{last}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_single_run_finds_a_failing_clone_too() {
    let site = site_with_broken_clone("");
    sleep(MINUTE * 4).await;
    let mut controller = site.controller();
    let seen = controller.evaluate().await.unwrap().observation;

    assert!(controller.check_unchecked_clones(&seen).await);
    let decision = controller.evaluate().await.unwrap().decision;
    assert_eq!(decision.to_string(), "3 → 2: web002 keeps failing `clone.check`");

    sleep(MINUTE * 6).await;
    assert_eq!(controller.evaluate().await.unwrap().decision.target(), None);
}

/// Leaves web002 as a killed operation with these tags does.
fn interrupt(site: &Site, tags: &[&str]) {
    for name in tags {
        tag(site, "web002", name);
    }
    site.world.with(|world| world.detach_by_hand(id_of(world, "web002").unwrap()));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_recovery_keeps_a_droplet_out_that_fails_the_hook_alone() {
    for tags in [&[ROLLING_TAG][..], &[REBOOTING_TAG, ROLLING_TAG]] {
        let (site, _) = site_with(WEB002_IS_BROKEN, "");
        interrupt(&site, tags);
        let sent = site.serve(sleep(MINUTE * 10)).await;

        assert!(!serves(&site, "web002") && site.count() == 3, "{tags:?}");
        let alarm = sent.iter().find(|it| it.starts_with("droplet_failing"));
        let alarm = alarm.unwrap_or_else(|| panic!("{sent:?}"));
        assert!(alarm.contains("web002 has failed `clone.check` or its command"), "{alarm}");
        let (before_attach, _) = alarm.split_once("dropscale attach ").unwrap();
        assert!(before_attach.contains("repair it before"), "{alarm}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_recovery_returns_a_droplet_unless_the_hook_tells_it_from_the_others() {
    for answer in [PASSES, TYPO] {
        let (site, _) = site_with(answer, "");
        interrupt(&site, &[ROLLING_TAG]);
        site.serve(sleep(MINUTE * 2)).await;
        assert!(serves(&site, "web002"));
    }
}
