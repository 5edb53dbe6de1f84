//! What the probe finds on a host that is in trouble.

use std::io::{BufRead, BufReader};
use std::os::unix::fs::symlink;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use super::fleet::Fleet;

const PROBE: &str = include_str!("../../../assets/probe.sh");

/// Returns the only droplet, read with a key that runs this probe.
fn read_with(probe: &str, fleet: &Fleet) -> Value {
    fleet.restrict_key("base", super::drain::RELEASED_PROBE);
    fleet.write("dropscale-probe", probe);
    let (code, out, err) = fleet.run(&["top", "-o", "json"]);
    assert_eq!(code, 0, "{out}{err}");
    serde_json::from_str::<Value>(&out).unwrap()["droplets"][0].take()
}

#[test]
#[ignore = "needs Linux and sshd"]
fn the_probe_of_the_released_version_keeps_working() {
    let droplet =
        read_with(include_str!("../../fixtures/versions/4f3f7fc/probe.sh"), &Fleet::start(0));
    assert!(
        droplet["programs"][0]["memory_bytes"].is_number() && droplet["connections"].is_number(),
        "{droplet:#}"
    );
    assert_eq!(droplet["disks"][0]["is_read_only"], false);
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_disk_is_odd_if_it_is_read_only_but_should_not_be() {
    let fleet = Fleet::start(0);
    let mounts = [
        ("a", "emergency", "rw,errors=remount-ro,emergency_ro"),
        ("b", "in-fstab", "ro"),
        ("c", "after-error", "ro"),
        ("d", "archive", "ro"),
        ("e", "bound", "ro"),
        ("e", "data", "rw"),
    ];
    let path = |name: &str| fleet.path(name).display().to_string();
    for (_, name, _) in mounts {
        std::fs::create_dir(path(name)).unwrap();
    }
    let lines = mounts.map(|(device, name, options)| {
        format!("/dev/{device} {} ext4 {options} 0 0\n", path(name))
    });
    fleet.write("mounts", &lines.concat());
    fleet.write(
        "fstab",
        &format!(
            "/dev/b {} ext4 defaults\n/dev/d {} ext4 noatime,ro\n",
            path("in-fstab"),
            path("archive")
        ),
    );
    fleet.write(
        "mountinfo",
        &format!("40 1 8:0 / {} rw,relatime - ext4 /dev/c ro\n", path("after-error")),
    );
    let files = [
        ("/proc/mounts", "mounts"),
        ("/etc/fstab", "fstab"),
        ("/proc/self/mountinfo", "mountinfo"),
    ];
    let probe =
        files.iter().fold(PROBE.to_owned(), |probe, (real, name)| probe.replace(real, &path(name)));
    let droplet = read_with(&probe, &fleet);
    let disks: Vec<&Value> =
        droplet["disks"].as_array().unwrap().iter().map(|disk| &disk["path"]).collect();
    assert_eq!(
        json!(disks),
        json!([
            "/".to_owned(),
            path("emergency"),
            path("in-fstab"),
            path("after-error"),
            path("data")
        ])
    );
    let odd = droplet["odd"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|it| it.as_str()?.strip_suffix(" has become read-only"));
    assert_eq!(odd.collect::<Vec<_>>(), ["emergency", "in-fstab", "after-error"].map(path));
}

#[test]
#[ignore = "needs Linux and sshd"]
fn pages_that_processes_share_count_once() {
    let folder = tempfile::tempdir().unwrap();
    symlink("/bin/sh", folder.path().join("twelve-forks")).unwrap();
    // They all end when their input closes.
    let script = "exec 3<&0; x=$(yes | head -c 8000000); for _ in $(seq 11); do read _ <&3 & \
                  done; echo; read _";
    let mut forks = Command::new(folder.path().join("twelve-forks"));
    let mut forks =
        forks.args(["-c", script]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    BufReader::new(forks.stdout.take().unwrap()).read_line(&mut String::new()).unwrap();
    let read = |probe: &str| {
        let output =
            Command::new("sh").args(["-c", r#"echo p | sh -c "$0""#, probe]).output().unwrap();
        let output = String::from_utf8_lossy(&output.stdout).into_owned();
        let (before, after) = output.split_once(" twelve-forks\n").unwrap();
        (before.rsplit(' ').nth(2).unwrap().parse::<u32>().unwrap(), after.starts_with("exact\n"))
    };
    let ((kib, is_exact), (repeated_kib, _)) =
        (read(PROBE), read(include_str!("../../fixtures/versions/4f3f7fc/probe.sh")));
    drop(forks.stdin.take());
    forks.wait().unwrap();
    assert!(is_exact && kib > 7_000 && kib * 8 < repeated_kib, "{kib} of {repeated_kib}");
}
