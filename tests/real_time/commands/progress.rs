//! Long work on a terminal: while it runs, and what stays on the screen.

use std::time::Duration;

use dropscale::simulator::{ApiFault, Flaw, Scenario};
use regex::Regex;
use rustix::process::Signal;

use crate::deploy::site::{NAMES, Site, TIMING};
use crate::poll;
use crate::simulated_api::scenario;
use crate::tui::terminal::pty::{Pty, builder};

impl Site {
    fn watch(&self, line: &str, columns: u16) -> Pty {
        Pty::run(self.command(line).env("LANG", "C.UTF-8"), (columns, 40))
    }

    fn final_screen(&self, line: &str, columns: u16) -> String {
        Self::record(line, self.watch(line, columns))
    }

    /// Presses Ctrl-C as soon as this text is shown.
    fn interrupted_screen(&self, line: &str, text: &str) -> String {
        let mut terminal = self.watch(line, 80);
        terminal.expect(text);
        terminal.keys("\x03");
        Self::record(line, terminal)
    }

    /// Returns the screen at the end, without what differs between two runs.
    fn record(line: &str, mut terminal: Pty) -> String {
        let code = terminal.wait_for_end();
        terminal.drain();
        terminal.assert_modes_restored();

        let mut screen = terminal.text();
        for (pattern, replacement) in [
            (r"(?m-u) {2,}[0-9]+s$", "  [clock]"),
            (r"(?-u)[0-9]{8}-[0-9]{4}", "20261229-2359"),
            (r"(?-u)about [0-9,]+ requests", "about [many] requests"),
            (r"(?-u)[0-9]+\.[0-9]% of all", "[many] of all"),
            (r"(?-u)scaled [0-9a-z]+ ago", "scaled [just] ago"),
            // Just after a scaling, the first sample may not have arrived yet.
            (r"CPU is [^\n]+ with one droplet out|The CPU usage is not known[^.]+", "[CPU usage]"),
            (r"configuration to[ \n]+[^\n]+", "configuration to [file]"),
            (r"(?m-u) +$", ""),
        ] {
            screen = Regex::new(pattern).unwrap().replace_all(&screen, replacement).into_owned();
        }
        format!("$ dropscale {line}\n{}\n[exit code {code}]\n\n", screen.trim_end())
    }
}

fn booting_for_ever(clones: u32) -> Scenario {
    let mut account = scenario(clones, 0.4);
    account.boot.time = Duration::from_secs(3600);
    account
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn scaling_leaves_a_short_record() {
    let site = Site::new(1, "");
    let mut screens = site.final_screen("scale 4 --yes", 80);
    screens += &site.final_screen("scale 2 --yes", 120);
    screens += &site.final_screen("reboot --all --yes", 80);
    screens += &site.final_screen("doctor", 80);
    insta::assert_snapshot!(screens);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_release_ends_with_its_result_and_the_next_step() {
    let site = Site::new(1, "release.min_requests = 10\n");
    site.api.world.with(|world| world.add_built_image("bad", Flaw::Errors));
    let mut screens = site.final_screen("deploy --yes", 80);
    screens += &site.final_screen("rollback --retire-base --yes", 120);
    screens += &site.final_screen("deploy bad --yes", 80);
    insta::assert_snapshot!(screens);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_base_droplet_returns_between_the_canary_and_the_other_clones() {
    let site = Site::new(1, "release.min_requests = 10\n");
    site.run("detach base --yes", 0);
    let mut terminal = site.watch("deploy --retire-base --yes", 120);
    terminal.wait_for("the clock", |terminal| terminal.count("m left") > 0);

    let screen = Site::record("deploy", terminal);
    let steps = screen.lines().filter_map(|line| line.strip_prefix("  ✓ ")?.split(' ').next());
    assert_eq!(steps.collect::<Vec<_>>(), ["Snapshot", "Canary", "Attach", "Replace"], "{screen}");
    assert!(!screen.contains(" left"), "{screen}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_base_droplet_that_cannot_return_fails_its_step_but_not_the_release() {
    for (is_off, remedy) in [
        (true, "run `dropscale power-on base`, and then `dropscale attach base`."),
        (false, "To see why it fails, run `dropscale run --on base"),
    ] {
        let site = Site::new(1, "");
        site.configure("health = '1s'\n");
        site.run("detach base --yes", 0);
        let mut terminal = site.watch("deploy --retire-base --yes", 350);
        terminal.expect("✓ Snapshot");
        let base = site.api.id("base");
        site.api.world.with(|world| {
            if is_off { _ = world.power_off(base) } else { world.set_unhealthy(base, true) }
        });

        let screen = Site::record("deploy", terminal);
        assert!(screen.contains("✓ Replace") && screen.contains("✗ Attach"), "{screen}");
        let last_lines: Vec<&str> = screen.trim_end().lines().rev().take(2).collect();
        assert!(last_lines[0] == "[exit code 0]" && last_lines[1].contains(remedy), "{screen}");
    }
}

#[test]
fn a_waiting_release_does_not_list_the_droplets_of_another_operation() {
    let site = Site::of(booting_for_ever(1), "");
    let mut addition = site.start("up --yes -o text");
    poll::until("the new clone", || site.api.droplets().len() == 3);

    let mut terminal = site.watch("deploy a --yes", 120);
    terminal.expect("another operation is running");
    terminal.keys("\x03");
    terminal.expect("The release has not started");
    assert_eq!(terminal.count("web002"), 0, "{}", terminal.text());
    assert!(!terminal.text().contains("! Canary"), "{}", terminal.text());
    assert!(addition.child.try_wait().unwrap().is_none());
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_rollback_from_elsewhere_earns_the_release_no_tick() {
    let site = Site::new(1, "");
    site.run("pause 1h", 0);
    let mut terminal = site.watch("deploy a --yes", 120);
    terminal.expect("Waiting for the pause");
    let _rollback = site.start("rollback --yes");

    let screen = Site::record("deploy", terminal);
    assert!(screen.contains("! Canary        stopped by a rollback"), "{screen}");
    assert!(!screen.contains('✓'), "{screen}");
}

#[test]
fn the_record_of_init_has_what_it_has_created() {
    let mut account = scenario(0, 0.4);
    account.cluster.plain = true;
    account.snapshot.time = Duration::ZERO;
    insta::assert_snapshot!(Site::unconfigured(account).final_screen("init --yes", 80));
}

#[test]
fn an_interrupted_init_says_how_to_go_on() {
    let mut account = scenario(0, 0.4);
    account.cluster.plain = true;
    account.snapshot.time = Duration::from_secs(600);

    let screen = Site::unconfigured(account).interrupted_screen("init --yes", "Taking a snapshot");
    assert!(screen.contains("! Snapshot"), "{screen}");
    let ending = "\nStopped. Run `dropscale init` again to continue.\n[exit code 1]";
    assert!(screen.contains(ending), "{screen}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_failure_and_an_interruption_show_how_far_each_droplet_has_come() {
    let slow = || {
        let site = Site::unconfigured(booting_for_ever(1));
        site.configure(&format!("{NAMES}{}", TIMING.replace("drain = 0", "drain = 600")));
        site.api.world.with(|world| world.add_snapshot("a", Flaw::None));
        site
    };
    let mut screens = slow().interrupted_screen("up --yes", "● booting");
    screens += &slow().interrupted_screen("deploy a --yes", "● booting");
    screens += &slow().interrupted_screen("reboot web001 --yes", "● draining");

    let mut account = scenario(1, 0.4);
    account.boot.sick = 1.0;
    let failing = Site::of(account, "");
    failing.configure("health = '1s'\n");
    screens += &failing.final_screen("up --yes", 120);
    insta::assert_snapshot!(screens);
}

#[test]
fn the_droplets_of_an_earlier_operation_have_their_own_step() {
    let site = Site::unconfigured(scenario(1, 0.4));
    site.configure(&format!("{NAMES}{}", TIMING.replace("drain = 0", "drain = 600")));
    site.interrupted_screen("down --yes", "● draining");

    let screen = site.interrupted_screen("up --yes", "● draining");
    assert!(screen.contains("! Repair") && screen.contains("! draining"), "{screen}");
    assert!(!screen.contains(" Add  "), "{screen}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_new_clone_that_is_kept_although_it_is_unhealthy_earns_no_tick() {
    let mut account = scenario(1, 0.4);
    account.boot.sick = 1.0;
    let site = Site::of(account, "");
    site.configure("health = '1s'\n");
    for id in ["base", "web001"].map(|name| site.api.id(name)) {
        site.api.world.with(|world| world.set_unhealthy(id, true));
    }

    let screen = site.final_screen("up --yes", 120);
    assert!(screen.contains("! Add") && screen.contains("web002 was kept"), "{screen}");
    site.run("up --yes", 1).says("web003 was kept");
}

#[test]
fn forty_droplets_fit_the_screen_without_colours_and_in_ascii() {
    let mut account = booting_for_ever(1);
    account.account.droplet_limit = 50;
    account.load_balancer.tag = Some("web".to_owned());
    let site = Site::of(account, "max = 50\n");

    let mut command = site.command("scale +40 --yes --ascii");
    let mut terminal = Pty::run(command.env("NO_COLOR", "1"), (80, 24));
    terminal.expect("web002 and 9 more   * created  > booting");
    terminal.resize(60, 24);
    terminal.wait_for("narrower rows", |terminal| !terminal.text().contains("o joined"));

    assert_eq!(terminal.text().matches("0 of 40").count(), 1, "{}", terminal.text());
    assert!(terminal.is_ascii() && terminal.styles().is_empty());
}

#[test]
fn ctrl_z_gives_the_place_of_the_steps_to_the_shell_until_fg() {
    let site = Site::of(booting_for_ever(1), "");
    let command = site.command("scale 4 --yes");
    let mut shell = builder(&command);
    *shell.get_argv_mut() = vec!["/bin/sh".into(), "-i".into()];
    shell.env("PS1", "ready> ");
    shell.env("PROGRAM", command.get_program());
    let arguments = command.get_args().map(|argument| argument.to_str().unwrap());

    let mut terminal = Pty::start(shell, (120, 40));
    terminal.expect("ready>");
    terminal.keys(&format!("\"$PROGRAM\" {}\n", shell_words::join(arguments)));
    for _ in 0..2 {
        terminal.expect("booting");
        terminal.keys("\x1a");
        terminal.wait_for("the shell", |terminal| terminal.text().trim_end().ends_with("ready>"));
        assert!(!terminal.text().contains("0 of 2"), "{}", terminal.text());
        terminal.keys("fg\n");
    }
    terminal.expect("booting");
    assert_eq!(terminal.text().matches("0 of 2").count(), 1, "{}", terminal.text());

    terminal.keys("\x03");
    terminal.wait_for("the shell", |terminal| terminal.text().trim_end().ends_with("ready>"));
}

#[test]
fn ctrl_z_does_not_stop_a_command_that_no_shell_could_resume() {
    let site = Site::of(booting_for_ever(1), "");
    let mut terminal = site.watch("up --yes", 80);
    terminal.expect("● booting");
    terminal.keys("\x1a");
    terminal.resize(40, 40);
    terminal.wait_for("narrower rows", |terminal| !terminal.text().contains("created"));

    terminal.keys("\x03");
    assert_eq!(terminal.wait_for_end(), 1);
}

#[test]
fn a_frozen_terminal_does_not_hold_up_an_operation() {
    let site = Site::new(1, "");
    let mut terminal = site.watch("scale 4", 80);
    terminal.expect("[y/N]");
    // Ctrl-S stops the output, and Ctrl-Q continues it.
    terminal.keys("\x13y\n");
    poll::until("the end of the operation", || {
        site.api.members().len() == 4 && site.api.tags("base", "dropscale:claim").is_empty()
    });

    terminal.keys("\x11");
    terminal.expect("web002, web003 are serving.");
    assert_eq!(terminal.wait_for_end(), 0);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn scale_asks_again_if_the_cluster_has_changed_during_its_question() {
    let site = Site::new(2, "");
    let mut terminal = site.watch("scale 4", 120);
    terminal.expect("[y/N]");
    site.run("down --yes", 0);

    terminal.keys("y\n");
    terminal.expect("Add clones web003, web004");
    assert_eq!(site.api.droplets().len(), 2);
    terminal.keys("y\n");
    assert_eq!((terminal.wait_for_end(), site.api.members().len()), (0, 4));
}

#[test]
fn a_slow_api_is_named() {
    let site = Site::new(1, "");
    site.api.world.with(|world| world.inject(|_| ApiFault::Hangs));
    let mut terminal = site.watch("status", 80);

    terminal.expect("Waiting for DigitalOcean to answer  2s");
    terminal.signal(Signal::TERM);
}

#[test]
fn a_terminal_in_ci_gets_lines() {
    let site = Site::new(1, "");
    let mut terminal =
        Pty::run(site.command("up --yes").env("CI", "true").env("NO_COLOR", "1"), (120, 24));
    terminal.expect("done: web002 is serving");
    assert!(terminal.text().contains("web002: booting") && !terminal.text().contains("locking"));
    assert_eq!(terminal.count("\x1b"), 0);
}
