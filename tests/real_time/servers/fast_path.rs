//! The service with a key that can only run the probe, as the manual shows it.

use std::fs;
use std::process::{Command, Stdio};

use super::fleet::Fleet;

/// Two droplets that accept nothing but the probe and two hooks, in a cluster with the fast path.
fn restricted() -> Fleet {
    let fleet = Fleet::start(1);
    for name in ["base", "web001"] {
        fleet.restrict_key(name, super::drain::key_options());
    }
    let config = fs::read_to_string(fleet.path("config.toml")).unwrap();
    fleet.write("config.toml", &format!("{config}\nfast_path = true\ntarget.cpu = 60\nmin = 2"));
    fleet
}

#[test]
#[ignore = "needs Linux and sshd"]
fn the_key_delivers_samples_and_runs_nothing_else() {
    let fleet = restricted();
    let (code, out, err) = fleet.run(&["top", "-o", "json"]);
    assert!(code == 0 && out.matches("\"error\": null").count() == 2, "{out}{err}");
    assert_ne!(fleet.run(&["run", "--", "touch ~/ran"]).0, 0);
    assert!(!fleet.path("base/ran").exists());
}

#[test]
#[ignore = "needs Linux and sshd"]
fn the_service_says_when_its_key_is_refused() {
    let fleet = restricted();
    fleet.refuse_key("base");
    fleet.refuse_key("web001");
    fleet
        .spawn(&["auto", "--watch", "--every", "1s"])
        .expect("the fast path cannot read enough droplets over SSH");
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "keeps all processors busy for 40 seconds"]
    fn full_processors_double_the_cluster() {
        let fleet = restricted();
        let spin = || {
            Command::new("sh")
                .args(["-c", "while kill -0 $PPID; do :; done"])
                .stderr(Stdio::null())
                .spawn()
                .unwrap()
        };
        let spinners: Vec<_> =
            (0..std::thread::available_parallelism().unwrap().get()).map(|_| spin()).collect();
        let mut service = fleet.spawn(&["auto", "--watch", "--every", "20s"]);
        service.expect("2 → 4: live CPU");
        for mut spinner in spinners {
            spinner.kill().and_then(|()| spinner.wait()).unwrap();
        }
    }
}
