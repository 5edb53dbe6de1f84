//! `reboot`.

use dropscale::simulator::{ApiError, ApiFault, Call};
use serde_json::json;

use super::series::with_settings;
use super::{AMPLE_TIME, in_terminal, keys, quick, quick_config, run, type_into};
use crate::queue_workers::commands::{QUICK, program};
use crate::queue_workers::configuration;
use crate::simulated_api::{Api, changes, scenario};
use crate::support::sample::sample;

fn reboots(api: &Api) -> Vec<&'static str> {
    let kinds =
        api.world.with(|world| world.all_actions().map(|action| action.kind).collect::<Vec<_>>());
    kinds.into_iter().filter(|kind| *kind != "create" && *kind != "snapshot").collect()
}

#[test]
fn reboot_sends_the_requests_of_its_dry_run_and_ends_with_the_droplet_in_service() {
    for name in sample(2, ["base", "web001"]) {
        let api = Api::new(1, 0.25);
        let (code, planned, err) = quick(&api, &["reboot", name, "--dry-run"]);
        assert!(code == 0 && api.is_unchanged(), "{planned} {err}");
        let (code, document, err) = quick(&api, &["reboot", name, "--yes", "--output", "json"]);
        assert_eq!(
            (code, &document["msg"]),
            (0, &json!(format!("{name} was rebooted and is back in service"))),
            "{err}"
        );
        assert_eq!(
            (&keys(&document)[..2], &document["operation"]["kind"]),
            (&["success", "msg"][..], &json!("reboot"))
        );
        assert_eq!(
            (reboots(&api), api.members().len(), api.tags(name, "dropscale-r").len()),
            (vec!["reboot"], 2, 0)
        );

        let requests = planned["requests"]
            .as_array()
            .or(planned["plan"]["requests"].as_array())
            .unwrap()
            .iter();
        let mut planned: Vec<String> = requests
            .map(|it| format!("{} {}", it["method"], it["path"]).replace('"', ""))
            .collect();
        let mut sent = changes(api.requests());
        for list in [&mut planned, &mut sent] {
            let varying =
                ["<lock>", ":claim:", "<work>", "<result>", "dropscale-work:", "dropscale-series:"];
            list.retain(|request| !varying.iter().any(|name| request.contains(name)));
            // A wait of some seconds opens the lock, and so creates a lock and a reservation.
            list.retain(|request| request != "POST /v2/tags");
        }
        assert_eq!(sent, planned);
    }
}

#[test]
fn reboot_changes_nothing_unless_it_is_confirmed_and_possible() {
    let (api, home) = (Api::new(1, 0.25), tempfile::tempdir().unwrap());
    for (line, expected) in [("web001", 3), ("web001 --yes --read-only", 3), ("web077 --yes", 2)] {
        let arguments: Vec<&str> = ["reboot"].into_iter().chain(line.split(' ')).collect();
        assert_eq!(quick(&api, &arguments).0, expected, "{line}");
    }
    let path = quick_config(home.path(), AMPLE_TIME);
    let (code, shown) = in_terminal(&api.url, &["--config", &path, "reboot", "web001"], "n\n");
    assert!(
        code == 3 && shown.contains("It leaves lb first") && shown.contains("Reboot it? [y/N]"),
        "{shown}"
    );
    assert!(api.is_unchanged());

    let alone = Api::new(0, 0.25);
    let (code, document, _) = quick(&alone, &["reboot", "base", "--yes"]);
    assert!(
        code == 3
            && document.to_string().contains("Add a droplet with `dropscale up")
            && alone.is_unchanged()
    );
}

#[test]
fn yes_does_not_cut_the_power() {
    let mut hanging = scenario(1, 0.25);
    hanging.boot.ignored_shutdowns = 1.0;
    let api = Api::of(&hanging);
    let (code, document, _) = quick(&api, &["reboot", "web001", "--yes"]);
    assert!(
        code == 1 && document.to_string().contains("reboot 3164003 --power-cycle --config "),
        "{document}"
    );
    assert_eq!((reboots(&api), api.members().len()), (vec!["reboot"], 2));
    let (code, document, err) = quick(&api, &["reboot", "web001", "--yes", "--power-cycle"]);
    assert!(code == 0 && err.contains("loses data"), "{document} {err}");
    assert_eq!((reboots(&api), api.members().len()), (vec!["power_cycle", "reboot"], 2));
}

#[test]
fn yes_does_not_interrupt_jobs() {
    let (api, home) = (Api::new(1, 0.25), tempfile::tempdir().unwrap());
    let path = home.path().join("config.toml");
    let settings = format!("{QUICK}\ntarget.cpu = 60\nclone.check = ['/bin/sh', '-c', 'true']");
    std::fs::write(&path, configuration(&settings)).unwrap();
    let reboot =
        |flags: &[&str]| program(home.path(), &api, &[&["reboot", "web001"], flags].concat());
    let exit_code = |flags: &[&str]| reboot(flags).output().unwrap().status.code().unwrap();
    for flags in [&["--yes"][..], &["--yes", "--power-cycle"], &["--interrupt-jobs"]] {
        assert_eq!(exit_code(flags), 3, "{flags:?}");
    }
    assert_eq!(exit_code(&["base", "--yes"]), 3);
    let (code, shown) = type_into(&reboot(&[]), "y\nn\n");
    assert!(
        code == 3 && shown.contains("Interrupt its jobs? [y/N]") && api.is_unchanged(),
        "{shown}"
    );
    assert_eq!(type_into(&reboot(&[]), "y\ny\n").0, 0);
    assert_eq!(exit_code(&["--yes", "--interrupt-jobs"]), 0);
    assert_eq!(reboots(&api), ["reboot"; 2]);
}

#[test]
fn the_client_does_not_repeat_a_reboot_whose_response_is_lost() {
    let cases =
        [ApiFault::ResponseLost, ApiFault::ErrorAfter(ApiError::new(504, "Gateway Timeout"))];
    for fault in sample(2, cases) {
        let api = Api::new(1, 0.25);
        let is_reboot = |call: &Call| call.method == "POST" && call.path.ends_with("/actions");
        api.world.with(|world| {
            world.inject(move |call| if is_reboot(call) { fault.clone() } else { ApiFault::None });
        });
        let (code, document, err) = quick(&api, &["reboot", "web001", "--yes"]);
        assert_eq!((code, reboots(&api)), (0, vec!["reboot"]), "{document} {err}");
    }
}

fn rebooted(api: &Api) -> Vec<String> {
    api.world.with(|world| {
        let reboots = world.all_actions().filter(|action| action.kind == "reboot");
        let mut names: Vec<String> =
            reboots.map(|action| world.droplet(action.droplet).unwrap().name.clone()).collect();
        names.reverse();
        names
    })
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn all_reboots_the_clones_and_then_the_base_droplet_with_only_one_outside_at_a_time() {
    let api = Api::new(4, 0.25);
    let (off, guest) = (api.id("web002"), api.id("web004"));
    let fewest = std::sync::Arc::new(std::sync::atomic::AtomicUsize::new(usize::MAX));
    let seen = std::sync::Arc::clone(&fewest);
    api.world.with(|world| {
        world.power_off(off);
        world.untag_droplet("dropscale:clone:web:web", guest).unwrap();
        world.after_each_call(move |_, world| {
            seen.fetch_min(world.balancers()[0].members.len(), std::sync::atomic::Ordering::SeqCst);
        });
    });
    let (code, planned, _) = quick(&api, &["reboot", "--all", "--dry-run"]);
    assert!(
        code == 0
            && api.is_unchanged()
            && planned.to_string().contains("web002 is skipped: it is off"),
        "{planned}"
    );
    let (code, document, err) = with_settings(&api, "", &["reboot", "--all", "--yes"]);
    assert_eq!((code, &document["skipped"]), (0, &json!(["web004", "web002"])), "{document} {err}");
    assert_eq!(document["rebooted"], json!(["web001", "web003", "base"]));
    assert_eq!(rebooted(&api), ["web001", "web003", "base"]);
    assert_eq!((fewest.load(std::sync::atomic::Ordering::SeqCst), api.members().len()), (4, 5));
    assert_eq!(
        quick(&api, &["reboot", "web001", "web004", "--yes"]).0,
        3,
        "a guest is refused before anything starts"
    );
    assert_eq!(rebooted(&api).len(), 3);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn several_reboots_stop_at_the_first_that_fails() {
    let api = Api::new(3, 0.25);
    let path = format!("/v2/droplets/{}/actions", api.id("web001"));
    let refusal = ApiFault::Error(ApiError::new(422, "no"));
    let fault = move |call: &Call| {
        if call.method == "POST" && call.path == path { refusal.clone() } else { ApiFault::None }
    };
    api.world.with(|world| world.inject(fault));
    let (code, document, err) =
        with_settings(&api, "", &["reboot", "web003", "web003", "web001", "base", "--yes"]);
    assert_eq!((code, &document["rebooted"]), (1, &json!(["web003"])), "{document} {err}");
    assert!(
        document["msg"]
            .as_str()
            .unwrap()
            .contains(&format!("run `dropscale reboot {} base", api.id("web001"))),
        "{document}"
    );
    assert_eq!((rebooted(&api), api.members().len()), (vec!["web003".to_owned()], 4));
}

#[test]
fn without_health_results_a_series_needs_the_check_to_pass() {
    let cases = [("", (1, 1)), ("check = ['false']", (1, 1)), ("check = ['true']", (0, 2))];
    for (check, expected) in sample(3, cases) {
        let mut late = scenario(1, 0.25);
        late.metrics.lag = std::time::Duration::from_secs(3600);
        let api = Api::of(&late);
        let home = tempfile::tempdir().unwrap();
        let path = quick_config(home.path(), AMPLE_TIME);
        let text =
            std::fs::read_to_string(&path).unwrap().replace("health = '5s'", "health = '1s'");
        std::fs::write(&path, format!("{text}metrics_step = '1s'\n[clusters.web.clone]\n{check}"))
            .unwrap();
        let (code, document, err) = run(&api.url, &["--config", &path, "reboot", "--all", "--yes"]);
        assert_eq!((code, reboots(&api).len()), expected, "{check}: {document} {err}");
    }
}

#[test]
fn the_plan_for_workers_without_a_check_warns_and_the_series_goes_on() {
    let api = Api::new(1, 0.25);
    let home = tempfile::tempdir().unwrap();
    std::fs::write(
        home.path().join("config.toml"),
        configuration(&format!("{QUICK}\ntarget.cpu = 60")),
    )
    .unwrap();
    let output = program(home.path(), &api, &["reboot", "--all", "--yes", "--interrupt-jobs"])
        .output()
        .unwrap();
    let shown = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(shown.contains("even if the previous one does not work"), "{shown}");
    assert_eq!((output.status.code(), reboots(&api).len()), (Some(0), 2), "{shown}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn overload_stops_a_series_with_advice_that_means_the_rest_but_not_a_single_reboot() {
    let api = Api::new(4, 0.99);
    let ids = ["web001", "web002", "web003", "web004"].map(|name| api.id(name));
    for (id, name) in ids.into_iter().zip(["--all", "twin", "twin", &ids[0].to_string()]) {
        api.world.with(|world| world.rename(id, name));
    }
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), AMPLE_TIME);
    let reboot = |flags: &[&str]| {
        run(&api.url, &[&["--config", &path, "reboot", "--power-cycle"], flags].concat())
    };
    let (code, document, err) = reboot(&["--all", "--yes"]);
    let message = document["msg"].as_str().unwrap();
    assert!(code == 1 && message.contains("too busy") && api.is_unchanged(), "{document} {err}");

    let advice = shell_words::split(message.rsplit('`').nth(1).unwrap()).unwrap();
    let arguments: Vec<&str> =
        advice[1..].iter().map(String::as_str).chain(["--dry-run"]).collect();
    assert_eq!(run(&api.url, &arguments).1, reboot(&["--all", "--dry-run"]).1);
    assert_eq!(reboot(&["base", "--yes"]).0, 0);
}
