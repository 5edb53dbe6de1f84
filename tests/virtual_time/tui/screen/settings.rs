//! Settings that are typed into the palette.

use dropscale::cluster::ScalerHeartbeat;
use dropscale::config::parse_str;
use dropscale::tui::job::JobKind;

use super::*;

const CONFIG: &str = "[clusters.web]\ntag = 'web'\nbase_droplet = 'base'\nsnapshot = 'snap'\n\
                      clone_prefix = 'web'\nload_balancer = 'lb'\nmax = 9\ntarget.cpu = 60\n";

fn configured() -> Screen {
    let mut screen = Screen::with(Fixture::new(4).manual().build(), fixtures::options(), (80, 24));
    screen.app.set_config(Some(Arc::new(parse_str(CONFIG, "/etc/web.toml").unwrap())));
    screen
}

#[test]
fn a_setting_is_answered_with_its_line_and_file() {
    for (typed, place, line) in [
        (":max 12", "Change line 7 of /etc/web.toml", "max = 12"),
        (":min 2", "Add this to /etc/web.toml, under [clusters.web]", "min = 2"),
    ] {
        let mut screen = configured();
        screen.keys(typed);
        screen.expect(place);
        screen.expect(line);
        assert_eq!(screen.press(KeyCode::Enter), [], "{typed}");
    }
}

#[test]
fn a_target_is_backtested_above_its_line() {
    for typed in [":target 50", ":target.cpu = 50%"] {
        let mut screen = configured();
        let job = pane::start(&mut screen, typed);
        let words = ["backtest", "--targets", "50"].map(str::to_owned);
        assert_eq!(job.kind, JobKind::Command(words.into()));
        screen.expect("Change line 8 of /etc/web.toml");
        screen.expect("target.cpu is 50");
    }
}

#[test]
fn a_setting_is_answered_with_the_machine_that_scales() {
    let mut screen = configured();
    let heartbeat = ScalerHeartbeat::new(fixtures::now(), true, (1, 9), "vm");
    screen.update_observation(|seen| seen.scaler_heartbeats = vec![heartbeat]);
    screen.keys(":max 12");
    screen.expect("Autoscaling runs on vm");
    screen.expect(":limits --max 12 --until 6h");
    screen.expect_absent("/etc/web.toml");
}

#[test]
fn an_impossible_value_gets_no_line() {
    for (typed, answer) in [
        (":max 0", "is not a number from 1 to 1000"),
        (":target -5", "is not a positive number"),
        (":target 150", "up to 100"),
    ] {
        let mut screen = configured();
        screen.keys(typed);
        screen.expect(answer);
    }
}

#[test]
fn a_line_that_has_the_value_is_not_to_be_changed() {
    let mut screen = configured();
    screen.keys(":max 9");
    screen.expect("max is 9 already");

    let mut screen = configured();
    pane::start(&mut screen, ":target 60");
    screen.expect("target.cpu is 60 already");
    screen.expect_absent("Change line");
}
