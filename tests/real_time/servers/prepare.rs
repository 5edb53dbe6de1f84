//! `clone.prepare` with the real program and a real `sshd`.

use std::fs;

use super::drain::key_options;
use super::fleet::{Fleet, LATER};

/// New droplets have the restricted key, and this script as their hook.
fn fleet(script: &str) -> Fleet {
    let fleet = Fleet::start(0);
    fleet.restrict_key(LATER, &key_options().replace("'systemctl stop worker'", "install-release"));
    fleet.write_program("later/install-release", script);
    let config = fs::read_to_string(fleet.path("config.toml")).unwrap();
    fleet.write("config.toml", &format!("{config}\nclone.prepare = {{ ssh = 'install-release' }}"));
    fleet
}

#[test]
#[ignore = "needs Linux and sshd"]
fn its_output_is_only_in_the_journal() {
    let fleet = fleet(r"printf 'fetching\nwith hunter2\033[2J\n'; echo 'no such tag' >&2; exit 4");
    let (code, out, err) = fleet.run(&["up", "--yes", "-v"]);
    let expected = "web001 could not be prepared: install-release over SSH failed (exit code 4)";
    assert!(code == 1 && out.contains(expected) && out.contains("history --details"), "{out}{err}");
    assert_eq!(fleet.api.droplets(), ["base"]);
    let all = [
        out,
        err,
        fleet.run(&["history"]).1,
        fleet.run(&["history", "-o", "json"]).1,
        fleet.run(&["status"]).1,
    ]
    .concat();
    assert!(!all.contains("hunter2") && !all.contains("no such tag"), "{all}");
    let details = fleet.run(&["history", "--details"]).1;
    let has = |text| details.lines().any(|line| line.contains(" prepare ") && line.contains(text));
    assert!(has("with hunter2[2J") && has("no such tag"), "{details}");
}

#[test]
#[ignore = "needs Linux and sshd"]
fn it_is_repeated_after_a_kill() {
    let fleet = fleet("echo run >> ~/runs; [ ! -p ~/pipe ] || cat ~/pipe");
    let pipe = fleet.pipe("later/pipe");
    let mut up = fleet.spawn(&["up", "--yes"]);
    let _running = up.wait_for_reader(&pipe);
    drop(up);
    fs::remove_file(&pipe).unwrap();
    let id = fleet.api.id("web001");
    let is_attached =
        || fleet.api.world.with(|world| world.balancers()[0].members.contains_key(&id));
    assert_eq!((fleet.run(&["hosts"]).0, is_attached()), (3, false));
    fleet.api.world.with(|world| {
        let lock = world
            .tags()
            .into_iter()
            .find(|(tag, _)| tag.starts_with("dropscale:claim:"))
            .unwrap()
            .0
            .to_owned();
        world.delete_tag(&lock).unwrap();
    });
    let (_, out, err) = fleet.run(&["doctor", "--fix", "--yes"]);
    assert!(
        is_attached() && fs::read_to_string(fleet.path("later/runs")).unwrap() == "run\nrun\n",
        "{out}{err}"
    );
    assert_eq!(fleet.run(&["hosts"]).1.lines().count(), 2);
}
