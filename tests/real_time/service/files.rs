//! The files of the service. A named pipe without a writer hangs like a file on a lost network
//! drive.

use std::fs;
use std::path::Path;
use std::process::Command;

use dropscale::simulator::{ApiError, ApiFault};
use rustix::process::Signal;

use super::{Service, cluster};
use crate::simulated_api::Api;
use crate::{launcher, poll};

fn let_hang(path: &Path) {
    fs::remove_file(path).unwrap();
    assert!(Command::new("mkfifo").args(["-m", "600"]).arg(path).status().unwrap().success());
}

#[test]
fn files_that_hang_stop_neither_scaling_nor_signals() {
    let api = Api::new(1, 0.05);
    let config = cluster("web", "web").replace("tag = 'web'", "tag = 'web'\nmin = 2");
    let mut service = Service::start(&api, &config, &[]);
    service.wait_for("Started");
    let path = service.home.path().join("config.toml");
    let valid = fs::read_to_string(&path).unwrap();
    let_hang(&path);
    let_hang(&service.home.path().join("token"));
    // The token is read again after it was rejected.
    let mut is_first = true;
    let reject_once = move |_: &_| {
        if std::mem::take(&mut is_first) {
            ApiFault::Error(ApiError::unauthorized())
        } else {
            ApiFault::None
        }
    };
    api.world.with(|world| world.inject(reject_once));
    service.signal(Signal::HUP);
    service.wait_for("it cannot be read: the file system does not respond");
    let lost = api.id("web001");
    api.world.with(|world| world.delete_by_hand(lost));
    poll::until("new clone", || api.droplets().len() == 2);

    fs::remove_file(&path).unwrap();
    fs::write(&path, valid.replace("min = 2", "min = 1")).unwrap();
    service.wait_for("The changed configuration applies now");
    let_hang(&path);
    service.signal(Signal::HUP);
    service.wait_for_systemd("RELOADING=1");
    service.stop();
}

#[test]
fn a_reload_checks_the_file_that_the_service_reads() {
    let api = Api::new(0, 0.05);
    let mut service = Service::start(&api, &cluster("web", "web"), &[]);
    service.wait_for("Started");
    let (home, pid) = (service.home.path(), service.child.id());
    let check = |pid: u32| {
        let mut command = launcher::dropscale(home);
        command.env("STATE_DIRECTORY", home).env("MAINPID", pid.to_string());
        command
            .args(["info", "--check", "--config"])
            .arg(home.join("missing.toml"))
            .output()
            .unwrap()
            .status
            .code()
    };
    assert_eq!([pid, pid + 1].map(check), [Some(0), Some(2)]);
    fs::write(home.join("config.toml"), "max =").unwrap();
    assert_eq!(check(pid), Some(2));
}

#[test]
fn a_new_hook_reaches_the_control_loop_that_is_running() {
    let api = Api::new(0, 0.05);
    let mut service = Service::start(&api, &cluster("web", "web"), &[]);
    service.wait_for("Started");

    let path = service.home.path().join("config.toml");
    let with_hook = "tag = 'web'\nclone.prepare = 'true'";
    fs::write(&path, fs::read_to_string(&path).unwrap().replace("tag = 'web'", with_hook)).unwrap();

    poll::until("demand for the hook", || !api.tags("base", "dropscale:prepare:").is_empty());
    service.stop();
}
