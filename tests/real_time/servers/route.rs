//! The user's configuration of a real `ssh`, and `hosts --format ssh-config`.

use std::fs;
use std::process::Command;

use super::fleet::{Fleet, Running};
use crate::poll;

#[test]
#[ignore = "needs Linux and sshd"]
fn the_file_alone_takes_the_same_route_as_dropscale() {
    let fleet = Fleet::start(1);
    // The jump host is reached through another one, and the key has a space in its path.
    fs::rename(fleet.path("key"), fleet.path("my key")).unwrap();
    let config = fs::read_to_string(fleet.path("ssh_config")).unwrap();
    let jumps = "Host inner\nProxyJump bastion\nStrictHostKeyChecking accept-new\n";
    fleet.write(
        "ssh_config",
        &format!("{jumps}{config}IdentityFile \"{}\"\n", fleet.path("my key").display()),
    );
    fleet.configure("web001", &format!("ProxyJump {}@inner", Fleet::user()));
    let (code, file, err) = fleet.run(&["hosts", "--format", "ssh-config"]);
    assert_eq!((code, err.as_str()), (0, ""));
    // The recipe in the manual finds the droplets like this.
    let hosts: Vec<&str> = file.lines().filter_map(|line| line.strip_prefix("Host ")).collect();
    assert_eq!(hosts, ["base", "web001"]);
    // With any other name, `ssh` would contact the address of a simulated droplet.
    let mut names = file
        .lines()
        .map(|line| line.trim().to_lowercase())
        .filter(|line| line.starts_with("hostname "));
    assert!(names.all(|line| line == "hostname 127.0.0.1"), "{file}");
    fleet.write("hosts.conf", &file);
    for (host, jumps) in hosts.into_iter().zip([0, 2]) {
        let mut ssh = Command::new("/usr/bin/ssh");
        ssh.env_clear()
            .env("PATH", "/usr/bin:/bin")
            .args(["-n", "-F"])
            .arg(fleet.path("hosts.conf"));
        let output = ssh.args([host, "echo $DROPLET"]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), host, "{file}{output:?}");
        assert_eq!(fleet.count_connections(super::fleet::LATER), jumps);
    }
}

#[test]
#[ignore = "needs Linux and sshd"]
fn two_files_of_known_hosts_stay_two_whatever_their_names_are() {
    let fleet = Fleet::start(0);
    let [first, second] = ["known hosts", "the team's hosts"].map(|name| fleet.path(name));
    let setting = format!("\"{}\" \"{}\"", first.display(), second.display());
    fleet.configure("base", &format!("UserKnownHostsFile {setting}"));

    let (code, file, _) = fleet.run(&["hosts", "--format", "ssh-config"]);
    assert_eq!(code, 0);
    assert!(file.contains(&format!("    userknownhostsfile {setting}\n")), "{file}");
}

#[test]
#[ignore = "needs Linux and sshd"]
fn an_agent_with_many_keys_gets_advice_that_works() {
    let fleet = Fleet::start(0);
    let socket = fleet.path("agent");
    let mut agent = Command::new("ssh-agent");
    agent.arg("-Da").arg(&socket);
    let _agent = Running::start(agent);

    let mut add = Command::new("ssh-add");
    add.env("SSH_AUTH_SOCK", &socket);
    for number in 0..6 {
        let key = format!("other-key-{number}");
        fleet.create_key(&key);
        add.arg(fleet.path(&key));
    }
    poll::until("agent", || add.output().unwrap().status.success());
    fleet.configure("base", &format!("IdentityAgent {}", socket.display()));

    let (code, out, _) = fleet.run(&["run", "--", "true"]);
    assert!(code == 1 && out.contains("too many authentication failures"), "{out}");
    assert!(out.contains("IdentitiesOnly yes") && !out.contains("ssh-add"), "{out}");

    fleet.configure("base", "IdentitiesOnly yes");
    let (code, out, _) = fleet.run(&["run", "--", "true"]);
    assert_eq!(code, 0, "{out}");
}
