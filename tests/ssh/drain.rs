//! The drain script and the keys of the manual, with a real `sshd`.

use std::fs;

use super::fleet::Fleet;
use crate::jobs::commands::{QUICK, program};
use crate::jobs::configuration;

const WORKERS: &str = include_str!("../../docs/workers.md");

/// The options of the probe's key in the manual of 0.2.0, which are still on droplets.
const RELEASED_PROBE: &str = r#"restrict,command="echo dropscale-ready; exec /bin/sh /usr/local/bin/dropscale-probe" "#;

fn key_options(page: &str) -> &str {
    page.lines().find_map(|line| line.strip_suffix("ssh-ed25519 AAAA…")).unwrap()
}

fn script() -> &'static str {
    WORKERS.split("```").find_map(|block| block.strip_prefix("sh\n#!/bin/sh\n")).unwrap()
}

/// Runs `down` for a clone whose host key is still unknown. Its keys are files with their options, and `systemctl` exits with `code`.
/// Returns whether the worker was asked to stop, and whether the clone was deleted.
fn down(script: &str, keys: &[(&str, &str)], code: u8) -> (bool, bool) {
    let fleet = Fleet::start(1);
    fleet.create_key("drain-key");
    let line = |(file, options): &(&str, &str)| {
        options.replace("/usr/local/bin/dropscale-probe", concat!(env!("CARGO_MANIFEST_DIR"), "/assets/probe.sh"))
            + &fs::read_to_string(fleet.path(&format!("{file}.pub"))).unwrap()
    };
    fleet.write("web001/keys", &keys.iter().map(line).collect::<String>());
    fleet.write_program("web001/systemctl", &format!("echo \"$@\" > ~/asked; exit {code}"));
    let home = fleet.path("");
    let folder = home.to_str().unwrap();
    fleet.write_program("drain", &script.replace("/run/credentials/dropscale.service/", folder).replace("root@", ""));
    fleet.write("config.toml", &configuration(&format!("{QUICK}\ntarget.cpu = 60\nclone.drain = '{folder}drain'")));
    // The `ssh` in this folder leads every address to the local server.
    program(&home, &fleet.api, &["down", "--yes"]).env("PATH", format!("{folder}:/usr/bin:/bin")).output().unwrap();
    let was_asked = fs::read_to_string(fleet.path("web001/asked")).is_ok_and(|words| words == "stop worker\n");
    (was_asked, fleet.api.droplets() == ["base"])
}

#[test]
#[cfg_attr(not(has_sshd), ignore = "needs Linux and sshd")]
fn the_script_drains_a_new_clone_and_fails_if_the_worker_does_not_stop() {
    let restricted = [("key", RELEASED_PROBE), ("drain-key", key_options(WORKERS))];
    for (keys, code) in [(&restricted[..], 0), (&restricted, 5), (&[("key", "")], 0)] {
        let result = down(script(), keys, code);
        assert_eq!(result, (true, code == 0), "{keys:?}");
    }
}

#[test]
#[cfg_attr(not(has_sshd), ignore = "needs Linux and sshd")]
fn the_key_of_the_probe_never_makes_a_busy_worker_look_idle() {
    let plain = r#"exec ssh -o BatchMode=yes -o StrictHostKeyChecking=accept-new "root@$DROPSCALE_PRIVATE_IP" systemctl stop worker"#;
    for (script, options) in [(plain, key_options(include_str!("../../docs/fast-path.md"))), (script(), RELEASED_PROBE)]
    {
        let result = down(script, &[("key", options)], 0);
        assert_eq!(result, (false, false), "{script} with {options}");
    }
}
