//! People can overrule the limit that autoscaling has learned.

use crate::common::NAMES;
use crate::release::site::Site;
use crate::simulated_api::Api;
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
fn the_screen_names_no_limit_that_a_reload_has_made_it_ignore() {
    let site = site();
    site.api.store_limit();
    let mut pty = open_interface(&site);
    // The overview keeps the earlier event, whereas this tab shows the present.
    pty.keys("w");
    pty.expect("What asks for how many");
    pty.expect("seems full at 45");
    site.configure(IGNORING);
    pty.wait_for("the limit to disappear", |pty| !pty.text().contains("seems full"));
}
