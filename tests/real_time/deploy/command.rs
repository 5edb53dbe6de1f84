//! `dropscale deploy`.

use std::time::Duration;

use dropscale::simulator::Flaw;
use rustix::process::{Pid, Signal, kill_process};

use super::site::{Site, TIMING};
use crate::simulated_api::{changes, scenario};

#[test]
fn a_single_droplet_becomes_a_cluster_that_releases_a_version_and_goes_back() {
    let mut account = scenario(0, 0.4);
    account.snapshot.time = Duration::ZERO;
    (account.cluster.plain, account.cluster.base) = (true, "web-1".to_owned());
    let site = Site::unconfigured(account);
    site.run("init --yes", 0);
    site.run("up --yes", 0);
    site.configure(TIMING);
    let mut deploy = site.start("deploy --yes");
    deploy.wait_for("Taking a snapshot of web-1");
    let ended = deploy.end();
    assert_eq!(ended.says("runs on all clones").document["success"], true);
    assert!(
        matches!(&site.versions()[..], [new] if new.starts_with("web-20")),
        "{:?}",
        site.versions()
    );
    site.run("deploy --undo --retire-base=false --yes", 0).says("web-snapshot is in use again");
    assert_eq!(site.versions(), ["web-snapshot"]);
    site.run("deploy web-snapshot --retire-base --yes", 0);
    assert_eq!(site.api.members(), site.api.droplets()[1..]);
    assert_eq!(site.api.tags("web-1", "web"), ["web"]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_same_version_again_changes_nothing_and_undo_leads_to_the_one_before() {
    let site = Site::new(1, "");
    let shown = site.in_terminal("deploy a --yes", "");
    assert!(shown.contains("✓ Replace"), "{shown}");
    assert!(!shown.contains("base: marking") && !shown.contains("locking the cluster"), "{shown}");
    let before = changes(site.api.requests());
    site.run("deploy a --yes", 0).says("already");
    assert_eq!(changes(site.api.requests()), before);
    let (_, shown) = crate::commands::in_terminal(&site.api.url, &["deploy", "--undo"], "n\nn\n");
    assert!(shown.contains("Roll back to snap? [y/N]"), "{shown}");
    site.run("deploy --undo --yes", 0);
    assert_eq!(site.versions(), ["snap"; 2]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn only_snapshots_of_earlier_releases_are_named_for_deletion() {
    let site = Site::new(1, "");
    site.api.world.with(|world| world.add_snapshot("backup", Flaw::None));
    for version in ["a", "b"] {
        let text = site.run(&format!("deploy {version} --yes"), 0).text;
        assert!(!text.contains("snapshot delete"), "{text}");
    }
    site.run("deploy --yes", 0).says("no longer needs these snapshots: a. ");
}

#[test]
fn a_signal_ends_the_command_and_says_how_to_go_on() {
    for (signal, flag) in [(Signal::INT, ""), (Signal::TERM, " --keep-logs")] {
        let site = Site::new(1, "");
        let mut deploy = site.start(&format!("deploy a --yes{flag}"));
        deploy.wait_for("Starting");
        kill_process(Pid::from_child(&deploy.child), signal).unwrap();
        let ended = deploy.end();
        assert_eq!(ended.code, Some(1), "{}", ended.text);
        ended.says("To roll back, run `dropscale rollback --from ");
        ended.says("you have to continue it").says("`dropscale status` shows how");
        assert!(!ended.text.contains("`dropscale deploy"), "{}", ended.text);
        assert_eq!(ended.text.contains("--keep-logs"), !flag.is_empty(), "{}", ended.text);
        assert!(site.versions().contains(&"snap".to_owned()));
    }
}

#[test]
fn a_size_beyond_the_spending_limit_is_refused_before_anything_is_written() {
    let site = Site::new(1, "max_monthly_cost = 40");
    for snapshot in ["", " a"] {
        site.run(&format!("deploy{snapshot} --size s-4vcpu-8gb --yes"), 3)
            .says("spending limit of $40/mo");
    }
    assert!(site.api.is_unchanged());
}

#[test]
fn the_plan_names_snapshot_size_and_price() {
    let site = Site::new(1, "");
    let plan = site.run("deploy --size s-4vcpu-8gb --dry-run -o text", 0);
    plan.says("(s-4vcpu-8gb)")
        .says("$48.00/mo each")
        .says("costs $60.00/mo")
        .says("`dropscale deploy snap --size s-4vcpu-8gb`");
    site.run("deploy --size s-1vcpu-1gb --yes", 3).says("needs a disk of 50 GB");
    site.run("deploy Snap --yes", 2).says("did you mean \"snap\"?");
    site.api.world.with(|world| world.add_built_image("built", Flaw::None));
    let (_, shown) = crate::commands::in_terminal(&site.api.url, &["deploy", "built"], "y\nn\n");
    assert!(
        shown.contains("take its place? [Y/n]") && shown.contains("One more clone ($12.00/mo)"),
        "{shown}"
    );
    assert!(site.api.is_unchanged());
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_snapshot_that_is_being_taken_is_waited_for_and_not_released() {
    let mut account = scenario(0, 0.4);
    account.snapshot.time = Duration::from_secs(4);
    let site = Site::of(account, "");
    let base = site.api.id("base");
    site.api.world.with(|world| world.take_snapshot(base, "backup").unwrap());
    site.run("deploy --yes", 0);
    assert!(site.versions()[0].starts_with("web-20"), "{:?}", site.versions());
}

#[test]
fn the_scope_for_snapshots_is_named() {
    let listed = include_str!("../../../docs/setup.md")
        .split("```text")
        .nth(1)
        .unwrap()
        .split("```")
        .next()
        .unwrap();
    assert!(include_str!("../../../docs/setup.md").contains("`image:create`"));
    let mut account = scenario(1, 0.4);
    account.account.scopes = Some(listed.split_whitespace().map(str::to_owned).collect());
    let site = Site::of(account, "");
    site.start("doctor").end().says("lacks the scope image:create");
    assert!(!site.run("deploy --yes", 4).says("image:create").text.contains("init"));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn every_machine_sees_a_rejection_and_what_the_base_droplet_serves() {
    let site = Site::new(1, "");
    site.api.world.with(|world| world.add_snapshot("bad", Flaw::Errors));
    let ended = site.run("deploy bad --yes", 1);
    let progress = &ended.says("The base droplet base still serves bad").document["progress"];
    assert_eq!(progress["verdict"]["result"], "fails");
    assert_eq!(
        (&progress["versions"][0]["snapshot"], &progress["versions"][0]["serving"]),
        (&"bad".into(), &1.into())
    );
    let history = site.run("history -o text", 0).text;
    let rows = history.lines().skip(1).filter(|line| !line.starts_with(' '));
    let kinds: Vec<&str> = rows.filter_map(|row| row.split_whitespace().nth(2)).collect();
    assert!(
        kinds.contains(&"release") && !kinds.contains(&"replace"),
        "a rejection is one row:\n{history}"
    );
    site.run("history --details -o text", 0).says("bad is rejected");
    std::fs::remove_file(crate::launcher::state_folder(site.home.path()).join("journal.jsonl"))
        .unwrap();
    assert_eq!(site.run("status", 0).document["release"], *progress);
    site.run("status -o text", 0)
        .says("Serving: bad on 1 droplet (base), snap on 1 droplet (web001)");
    site.run("history -o text", 0).says("fails   bad: ").says("server errors");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn what_terraform_undoes_is_reported_and_put_back() {
    let site = Site::new(1, "");
    for line in ["deploy a --yes", "scale 4 --yes", "detach web004 --yes", "pause 1h"] {
        site.run(line, 0);
    }
    let (base, tags) = (site.api.id("base"), site.api.tags("base", "dropscale"));
    for tag in &tags {
        site.api.world.with(|world| world.untag_droplet(tag, base).unwrap());
    }
    for id in ["web002", "web003"].map(|name| site.api.id(name)) {
        site.api.world.with(|world| world.detach_by_hand(id));
    }
    site.run("status -o text", 0)
        .says("error: 2 droplets")
        .says("`dropscale attach --all`")
        .says("lost a pause");
    assert!(!site.run("doctor --fix --yes", 1).text.contains("Replace them"));
    assert_eq!(site.api.tags("base", "dropscale-release").len(), 1);
    for line in ["attach --all --yes", "attach --all --yes", "resume"] {
        site.run(line, 0);
    }
    assert_eq!(site.api.members(), ["base", "web002", "web003"]);
    assert!(!site.run("status", 0).text.contains("lost"));
}

#[test]
fn the_dry_run_has_its_plan_whether_or_not_there_is_something_to_do() {
    let api = crate::simulated_api::Api::new(1, 0.1);
    for (line, text) in [
        ("deploy snap", "`dropscale deploy --renew`"),
        ("deploy --renew", "Renew the clones of cluster web"),
    ] {
        let (code, document, _) = crate::commands::run(
            &api.url,
            &format!("{line} --dry-run").split(' ').collect::<Vec<_>>(),
        );
        assert_eq!((code, &document["dryRun"]), (0, &true.into()), "{document}");
        assert!(document["plan"]["text"].as_str().unwrap().contains(text), "{document}");
    }
    assert!(api.is_unchanged());
}

/// Returns a cluster whose command was stopped when it printed `text`.
fn interrupted(line: &str, text: &str) -> Site {
    let site = Site::new(1, "");
    let mut deploy = site.start(line);
    deploy.wait_for(text);
    kill_process(Pid::from_child(&deploy.child), Signal::TERM).unwrap();
    deploy.end();
    site
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_renewal_follows_the_interrupted_release_that_it_finishes() {
    let site = interrupted("deploy a --yes", "waiting for health check");
    let older = site.api.id("web002");
    assert_eq!(site.run("deploy --renew --yes", 0).document["success"], true);
    assert_eq!(site.versions(), ["a"]);
    assert!(site.api.world.with(|world| world.droplet(older).is_err()));
}

#[test]
fn a_renewal_that_only_continues_another_says_so() {
    let site = interrupted("deploy --renew --yes", "Release started");
    let text = site.run("deploy --renew --dry-run", 0).text;
    assert!(text.contains("continues an earlier renewal"), "{text}");
}

#[test]
fn the_advice_after_an_interrupted_snapshot_keeps_the_options() {
    let site = Site::of(scenario(1, 0.4), "");
    let mut deploy = site.start("deploy --yes --extra --retire-base=false");
    deploy.wait_for("Taking a snapshot");
    kill_process(Pid::from_child(&deploy.child), Signal::INT).unwrap();
    deploy.end().says(" --extra '--retire-base=false'` releases it");
}
