//! People can overrule the limit that autoscaling has learned.

use crate::deploy::site::Site;
use crate::simulated_api::Api;
use crate::support::common::NAMES;
use crate::tui::terminal::pty::Pty;

const IGNORING: &str = "scale_on_errors = false\n";

fn site() -> Site {
    let site = Site { api: Api::new(0, 0.15), home: tempfile::tempdir().unwrap() };
    site.configure(&NAMES.replace("scale_up = { load = 90.0 }", "target.cpu = 60"));
    site.configure("timing = { metrics_step = '1s', poll = '1s' }\n");
    site
}

fn is_in_status(site: &Site) -> bool {
    site.run("status -o json", 0).document.to_string().contains("seems full")
}

/// Starts the interface, and waits until it names the limit.
fn open_interface(site: &Site) -> Pty {
    let mut pty = Pty::run(&mut site.command("--cluster web"), (160, 40));
    pty.expect("seems full at 45");
    pty
}

#[test]
fn the_status_names_no_ignored_limit() {
    let site = site();
    site.api.store_limit();
    assert!(is_in_status(&site));
    site.configure(IGNORING);
    assert!(!is_in_status(&site));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_screen_names_no_limit_that_a_reload_has_made_it_ignore() {
    let site = site();
    site.api.store_limit();
    let mut pty = open_interface(&site);
    // The overview keeps the earlier event, whereas this tab shows the present.
    pty.keys("w");
    pty.expect("Droplets needed");
    pty.expect("seems full at 45");
    site.configure(IGNORING);
    pty.wait_for("the limit to disappear", |pty| !pty.text().contains("seems full"));
}

#[test]
fn limits_shows_the_learned_limit_and_whether_it_is_ignored() {
    let site = site();
    let shown = || site.run("limits -o json", 0).document["learnedLimit"].clone();
    assert!(shown().is_null());

    site.api.store_limit();
    site.run("limits -o text", 0).says("Learned limit: 45 requests a second for each droplet");
    assert_eq!(shown()["ignored"], false);

    site.configure(IGNORING);
    site.run("limits -o text", 0).says("This machine ignores it").says("scale_on_errors = false");
    assert_eq!(shown()["ignored"], true);
}

#[test]
fn limits_reads_no_metrics_and_runs_no_command() {
    let site = site();
    let trace = site.home.path().join("has-run");
    site.configure(&format!(
        "metrics.jobs = {{ command = ['/usr/bin/touch', '{}'], per_droplet = 8 }}\n",
        trace.display()
    ));
    site.api.store_limit();

    site.run("limits -o text", 0).says("Learned limit: 45");
    let requests = site.api.requests();
    assert!(!requests.iter().any(|request| request.contains("/monitoring/")), "{requests:?}");
    assert!(!trace.exists());

    site.start("status").end();
    assert!(trace.exists());
}

#[test]
fn limits_shows_no_limit_of_another_size() {
    let site = site();
    let now = jiff::Timestamp::now().as_second();
    site.api.tag("base", &format!("dropscale-full:web:{}:{}:45:adds:c-8", now - 30, now + 3600));
    assert!(site.run("limits -o json", 0).document["learnedLimit"].is_null());
}

#[test]
fn forgetting_writes_nothing_without_a_limit_or_without_permission() {
    let site = site();
    site.run("limits --forget", 0).says("There is no learned limit");
    site.api.store_limit();
    site.run("limits --forget --dry-run", 0).says("dropscale-forgot:web:");
    site.run("limits --forget --read-only", 3);
    site.run("limits --forget --end", 2);
    assert!(site.api.is_unchanged());
}

#[test]
fn a_forgotten_limit_stays_forgotten_and_temporary_limits_stay() {
    let site = site();
    let tags = |start| site.api.tags("base", start);
    let old_tag = site.api.store_limit();
    site.run("limits --max 7 --until 2h", 0);
    site.run("limits --forget", 0).says("the learned limit is forgotten");
    site.run("limits --forget", 0).says("There is no learned limit");

    // Another machine has not seen that yet.
    site.api.tag("base", &old_tag);
    assert!(!is_in_status(&site));
    site.run("auto", 0);
    assert!(tags("dropscale-full:").is_empty());
    assert_eq!((tags("dropscale-forgot:").len(), tags("dropscale:limits:").len()), (1, 1));
}

#[test]
fn only_a_later_reset_of_this_cluster_hides_a_limit() {
    let site = site();
    let now = jiff::Timestamp::now().as_second();
    let earlier = format!("dropscale-forgot:web:{}", now - 600);
    site.api.tag("base", &earlier);
    site.api.tag("base", &format!("dropscale-forgot:web:{}", now - 10 * 86_400));
    site.api.tag("base", &format!("dropscale-forgot:web:{}", now + 86_400));
    site.api.tag("base", &format!("dropscale-forgot:other:{now}"));
    site.api.store_limit();

    site.run("auto", 0);
    assert!(is_in_status(&site));
    assert_eq!(site.api.tags("base", "dropscale-forgot:web:"), [earlier]);
}

#[test]
fn the_palette_forgets_the_limit() {
    let site = site();
    site.api.store_limit();
    let mut pty = open_interface(&site);
    pty.keys(":limits --forget");
    pty.expect("Forget the learned limit");
    pty.keys("\r");
    pty.expect("Cancel");
    assert!(site.api.is_unchanged());
    pty.keys("y");
    // The result and the row of the history, which can replace it, both have this word.
    pty.expect("forgotten");
    assert!(site.api.tags("base", "dropscale-full:").is_empty());
}
