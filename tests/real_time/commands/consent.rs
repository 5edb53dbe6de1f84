//! `--yes` accepts no loss that the command line has not named.

use dropscale::simulator::Flaw;

use super::type_into;
use crate::deploy::site::Site;
use crate::queue_workers::commands::{QUICK, program};
use crate::queue_workers::configuration;
use crate::simulated_api::Api;
use crate::support::sample::sample;

/// Queue workers without `clone.drain`.
struct Workers {
    api: Api,
    home: tempfile::TempDir,
}

impl Workers {
    fn new() -> Self {
        let home = tempfile::tempdir().unwrap();
        let settings = format!("{QUICK}\ntarget.cpu = 60");
        std::fs::write(home.path().join("config.toml"), configuration(&settings)).unwrap();
        Self { api: Api::new(1, 0.25), home }
    }

    fn command(&self, line: &str) -> std::process::Command {
        program(self.home.path(), &self.api, &line.split(' ').collect::<Vec<_>>())
    }

    #[track_caller]
    fn run(&self, line: &str, code: i32) -> String {
        let output = self.command(line).output().unwrap();
        let text = String::from_utf8([output.stderr, output.stdout].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}: {text}");
        text
    }

    fn has_deleted(&self) -> bool {
        self.api.requests().iter().any(|request| request.starts_with("DELETE /v2/droplets/"))
    }
}

const REMOVALS: [&str; 6] =
    ["down", "down web001", "scale 1", "scale -1", "replace web001", "doctor --rehearse"];

#[test]
fn yes_removes_no_queue_worker_with_its_jobs() {
    let workers = Workers::new();
    for line in REMOVALS {
        assert!(workers.run(&format!("{line} --yes"), 3).contains("Pass --interrupt-jobs"));
    }
    assert!(workers.api.is_unchanged());
}

#[test]
fn a_flag_or_a_second_answer_accepts_the_loss_of_jobs() {
    for line in sample(6, REMOVALS) {
        let workers = Workers::new();
        let (code, shown) = type_into(&workers.command(line), "y\nn\n");
        assert!(code == 3 && shown.contains("Interrupt its jobs? [y/N]"), "{shown}");
        assert!(workers.api.is_unchanged());

        workers.run(&format!("{line} --yes --interrupt-jobs"), 0);
        assert!(workers.has_deleted());
    }
}

#[test]
fn a_queue_worker_that_is_off_has_no_jobs_to_lose() {
    let workers = Workers::new();
    let id = workers.api.id("web001");
    assert!(workers.api.world.with(|world| world.power_off(id)));
    workers.run("down --yes", 0);
    assert!(workers.has_deleted());
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn yes_only_removes_the_last_clone_of_the_version_in_use_by_name() {
    let site = Site::new(1, "");
    site.api.world.with(|world| world.add_built_image("new", Flaw::None));
    site.run("deploy new --yes --retire-base=false", 0);

    let advice = format!("run `dropscale down {}`", site.api.id("web002"));
    for line in ["down --yes", "scale 1 --yes"] {
        site.run(line, 3).says("no droplet would run the version in use").says(&advice);
    }
    site.run("down web002 --yes", 0);
}
