//! `hosts --format ssh-config` with a real `ssh`.

use std::fs;
use std::process::Command;

use super::fleet::Fleet;

#[test]
#[cfg_attr(not(has_sshd), ignore = "needs Linux and sshd")]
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
