//! `dropscale doctor` names exactly the fault of a broken cluster and its solution, and finds
//! nothing in a sound one.

use std::process::Output;
use std::time::Duration;

use dropscale::simulator::{Scenario, SharedWorld, World};
use jiff::Timestamp;
use serde_json::Value;

use crate::launcher;
use crate::simulated_api::{Api, ManualClock};
use crate::support::sample::sample;

const SOUND: &str = "max = 4\ntarget.cpu = 60";

/// A base droplet and two clones. `settings` are more settings of the scenario, by table.
fn scenario(settings: &str) -> Scenario {
    let mut table: toml::Table = toml::from_str(
        r#"
        description = "a test"
        history = "15m"
        cluster = { size = "s-1vcpu-2gb", clones = 2 }
        load_balancer = { healthy_after = "0s" }
        boot = { time = "0s", ready_after = "0s", shutdown = "0s" }
        metrics = { step = "15s", lag = "0s" }
        limits = { hour = 0, minute = 0 }
        workload = { base = 60.0 }
        "#,
    )
    .unwrap();
    for (name, changes) in toml::from_str::<toml::Table>(settings).unwrap() {
        let section = table.entry(name).or_insert_with(|| toml::Table::new().into());
        section.as_table_mut().unwrap().extend(changes.as_table().unwrap().clone());
    }
    Scenario::parse(&table.to_string(), "test").unwrap()
}

/// Runs a command with this configuration of the cluster.
fn run(api: &Api, cluster: &str, arguments: &[&str]) -> Output {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("config.toml");
    let names = "tag = 'web'\nbase_droplet = 'web-base'\nsnapshot = 'web-snapshot'\nclone_prefix \
                 = 'web'\nload_balancer = 'web-lb'\nclone.ssh_keys = ['289794']\ntiming = { \
                 lock_settle = '10ms', step_poll = '100ms', drain = '0s' }\n";
    let changed: Vec<&str> =
        cluster.lines().filter_map(|line| line.split_once(" = ")).map(|(key, _)| key).collect();
    let is_kept = |line: &&str| !changed.iter().any(|key| line.starts_with(&format!("{key} ")));
    let names: Vec<&str> = names.lines().filter(is_kept).collect();
    std::fs::write(&path, format!("[clusters.web]\n{}\n{cluster}\n", names.join("\n"))).unwrap();
    let mut command = launcher::dropscale(home.path());
    command.env("API_TOKEN", "simulated").env("DIGITALOCEAN_API_URL", &api.url);
    command.arg("--config").arg(path).args(arguments).output().unwrap()
}

/// Returns the exit code, and everything that the doctor reports.
fn doctor(api: &Api, cluster: &str) -> (i32, Vec<Value>) {
    let output = run(api, cluster, &["doctor"]);
    let document: Value = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|error| panic!("{error}: {}", String::from_utf8_lossy(&output.stderr)));
    (output.status.code().unwrap(), document["checks"].as_array().unwrap().clone())
}

/// Checks that the doctor reports this problem with this solution, and no other.
fn assert_only(api: &Api, cluster: &str, code: i32, problem: &str, solution: &str) {
    let (found_code, found) = doctor(api, cluster);
    assert_eq!((found_code, found.len()), (code, 1), "{problem}: {found:#?}");
    let text = |key: &str| found[0][key].as_str().unwrap().to_owned();
    assert!(
        text("problem").contains(problem) && text("solution").contains(solution),
        "{problem}, {solution}: {found:#?}"
    );
    assert!(!text("consequence").is_empty(), "{found:#?}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn nothing_is_reported_in_a_sound_cluster_before_during_and_after_scaling() {
    let by_tag = "load_balancer = { tag = 'web' }\nconsistency = { list_lag = '2s' }";
    std::thread::scope(|scope| {
        for settings in sample(2, [by_tag, ""]) {
            scope.spawn(move || {
                scale_while_checking(&format!(
                    "boot = {{ time = '2s' }}\nmetrics = {{ step = '1s' }}\n{settings}"
                ));
            });
        }
    });
}

fn scale_while_checking(settings: &str) {
    let api = &Api::of(&scenario(settings));
    // Clones drain for longer than lists are late, as they do by default.
    let cluster =
        &format!("{SOUND}\ntiming = {{ lock_settle = '10ms', step_poll = '100ms', drain = '3s' }}");
    let assert_sound =
        |when: &str| assert_eq!(doctor(api, cluster), (0, Vec::new()), "{when}: {settings}");
    assert_sound("before");
    for command in ["up", "down"] {
        std::thread::scope(|scope| {
            // With late lists, the lock of the previous operation is still seen for a moment.
            let operation = scope.spawn(|| {
                let mut outputs = std::iter::repeat_with(|| run(api, cluster, &[command, "--yes"]));
                outputs.find(|output| output.status.code() != Some(3)).unwrap()
            });
            while !operation.is_finished() {
                assert_sound(command);
            }
            let output = operation.join().unwrap();
            assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
        });
        assert_sound(&format!("after {command}"));
    }
}

#[test]
fn a_clone_that_an_operation_switched_off_is_not_reported_when_lists_are_late() {
    let clock = ManualClock::starting_at(Timestamp::now().as_second());
    let late = scenario("consistency = { list_lag = '2s' }");
    let api = Api::serve(SharedWorld::new(&late, 1, clock).unwrap());
    api.tag("web001", "dropscale:draining:1000000000:00000000deadbeef");
    let id = api.id("web001");
    assert!(api.world.with(|world| world.power_off(id)));
    assert_eq!(doctor(&api, SOUND), (0, Vec::new()));
}

#[test]
fn each_broken_setting_of_the_account_is_named_with_its_solution() {
    let vpc = "c33931f2-a26a-4e61-b85c-4e95a2ec431b";
    let cases = [
        ("snapshot = { region = 'ams3' }", 1, "not available in nyc3", "image-action transfer"),
        (
            "snapshot = { min_disk = 80 }",
            1,
            "needs a disk of 80 GB, but s-1vcpu-2gb has 50 GB",
            "\"s-2vcpu-4gb\"",
        ),
        (
            "snapshot = { age = '720h' }",
            1,
            "was created after the snapshot",
            "droplet-action snapshot",
        ),
        (
            "cluster = { rebuilt = true }",
            1,
            "changed (rebuild) after the snapshot",
            "droplet-action snapshot",
        ),
        (
            "cluster = { old_clones = 1 }",
            1,
            "web001 was not created from",
            "`dropscale down CLONE_ID",
        ),
        (
            "load_balancer = { health_port = 8080 }",
            1,
            "droplets fail the health check",
            "-H Host:198.19.",
        ),
        (
            "load_balancer = { tag = 'lb' }",
            1,
            "selects droplets by the tag \"lb\"",
            "select the tag \"web\"",
        ),
        (
            &format!("load_balancer = {{ vpc = '{vpc}' }}"),
            1,
            "not in the same region and VPC",
            "load-balancer create",
        ),
        (
            "account = { droplet_limit = 5 }\nothers = { droplets = 2 }",
            1,
            "may have 5 droplets",
            "resource_limits",
        ),
        ("limits = { hour = 100 }", 1, "100 API requests per hour are too few", "target.requests"),
    ];
    for (settings, code, problem, solution) in sample(7, cases) {
        let api = Api::of(&scenario(settings));
        let mut solution = solution.to_owned();
        if solution.contains("CLONE_ID") {
            solution = solution.replace("CLONE_ID", &api.id("web001").to_string());
        }
        assert_only(&api, SOUND, code, problem, &solution);
    }
}

#[test]
fn each_wrong_value_of_the_configuration_is_named_with_its_solution() {
    let api = Api::of(&scenario("others = { load_balancers = 1 }"));
    let cases = [
        (
            "base_droplet = 'web-bsae'",
            "no base droplet \"web-bsae\"",
            "base_droplet = \"web-base\"",
        ),
        (
            "clone.size = 's-1vcpu-2g'",
            "does not sell droplets of the size \"s-1vcpu-2g\"",
            "such as \"s-1vcpu-2gb\"",
        ),
        (
            "clone.ssh_keys = ['my laptop']",
            "no SSH key \"my laptop\"",
            "doctl compute ssh-key list",
        ),
        (
            "snapshot = 'web-snapshto'",
            "no snapshot \"web-snapshto\"",
            "snapshot = \"web-snapshot\"",
        ),
        (
            "load_balancer = 'production'",
            "no load balancer \"production\"",
            "load_balancer = \"web-lb\"",
        ),
        (
            "load_balancer = 'other-lb-001'",
            "are behind the load balancer \"web-lb\"",
            "load_balancer = \"web-lb\"",
        ),
        ("tag = 'production'", "no droplet has the tag \"production\"", "Set `tag = \"web\"`"),
        ("load_balancer = 'wbe-lb'", "no load balancer \"wbe-lb\"", "load_balancer = \"web-lb\""),
        ("max = 12", "can list only 10", "select the tag \"web\""),
        ("target.cpu = 2", "target.cpu is 2%", "above 3%"),
        ("target.memory = 100", "no droplet can exceed", "below 90%"),
        ("scale_up.free_memory = 1900", "even an idle droplet has about 1503 MB", "below 1503 MB"),
        ("scale_up.load = 0.7\nscale_down.cpu = 1", "scale_down.cpu is 1%", "above 3%"),
        (
            "clone.vpc = 'c33931f2-a26a-4e61-b85c-4e95a2ec431b'",
            "not in the same region and VPC",
            "Set `vpc = \"760e",
        ),
    ];
    for (cluster, problem, solution) in sample(7, cases) {
        let has_rule = cluster.contains("target") || cluster.contains("scale_");
        let cluster =
            if has_rule { cluster.to_owned() } else { format!("{cluster}\ntarget.cpu = 60") };
        assert_only(&api, &cluster, 1, problem, solution);
    }
}

/// Without such a warning, the cluster would only never be scaled.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_load_balancer_that_does_not_measure_requests_is_named() {
    let api = Api::of(&scenario("load_balancer = { network = true }"));
    for (cluster, metric) in
        [("target.requests = 100", "requests"), ("scale_up.response_time = 500", "response_time")]
    {
        let problem = format!(
            "only forwards TCP, UDP or encrypted requests, so scaling by {metric} cannot work"
        );
        assert_only(&api, cluster, 1, &problem, "such as `cpu`");
        let output = run(&api, cluster, &["status"]);
        let status = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success() && status.contains(&problem), "{status}");
    }
    assert_eq!(doctor(&api, SOUND), (0, Vec::new()), "it measures nothing that is needed");
}

#[test]
fn each_missing_scope_is_named() {
    let all: Vec<&str> = dropscale::control::doctor::SCOPES.split_whitespace().collect();
    // Only some configurations need these. Snapshots are also found among the images.
    let optional =
        ["snapshot:read", "regions:read", "sizes:read", "account:read", "firewall:update"];
    let further = ["image:create", "database:read", "block_storage:read"];
    for missing in sample(5, all.iter().filter(|scope| !optional.contains(scope))) {
        let mut scenario = scenario("");
        scenario.account.scopes = Some(
            all.iter().chain(&further).filter(|s| *s != missing).map(|s| (*s).to_owned()).collect(),
        );
        assert_only(
            &Api::of(&scenario),
            SOUND,
            4,
            &format!("lacks the scope {missing}"),
            "tokens/new",
        );
    }
}

#[test]
fn leftovers_are_named_with_their_cost_and_solution() {
    type Break = fn(&mut World, u64);
    let broken: [(Break, &str, &str); 6] = [
        (
            |world, id| assert!(world.power_off(id)),
            "web001 is off and still billed",
            "`dropscale power-on CLONE_ID --config",
        ),
        (
            |world, id| world.untag_droplet("web", id).unwrap(),
            "web001 lacks the cluster's tag \"web\"",
            "`dropscale attach CLONE_ID",
        ),
        (
            World::detach_by_hand,
            "web001 is not behind the load balancer",
            "`dropscale attach CLONE_ID",
        ),
        (
            |world, id| {
                let tag = "dropscale:draining:1000000000:00000000deadbeef";
                world.create_tag(tag).unwrap();
                world.tag_droplet(tag, id).unwrap();
            },
            "web001 is only partly removed",
            "`dropscale doctor --fix",
        ),
        (
            |world, id| world.set_unhealthy(id, true),
            "web001 fails the load balancer's health check",
            "for HTTP with a 2xx status",
        ),
        (
            |world, id| world.rename(id, "web002"),
            "2 droplets are named web002",
            "droplet-action rename",
        ),
    ];
    for (break_it, problem, solution) in sample(6, broken) {
        let clock = ManualClock::starting_at(Timestamp::now().as_second());
        let api = Api::serve(SharedWorld::new(&scenario(""), 1, clock.clone()).unwrap());
        let id = api.id("web001");
        api.world.with(|world| break_it(world, id));
        // The load balancer reports health with the next sample.
        clock.advance(Duration::from_secs(16));
        assert_only(&api, SOUND, 1, problem, &solution.replace("CLONE_ID", &id.to_string()));
    }
}

#[test]
fn an_unhealthy_base_droplet_is_not_to_be_replaced() {
    let clock = ManualClock::starting_at(Timestamp::now().as_second());
    let api = Api::serve(SharedWorld::new(&scenario(""), 1, clock.clone()).unwrap());
    let base = api.id("web-base");
    api.world.with(|world| world.set_unhealthy(base, true));
    clock.advance(Duration::from_secs(16));
    let (_, found) = doctor(&api, SOUND);
    let solution = found[0]["solution"].as_str().unwrap();
    assert!(
        solution.contains("your cloud firewalls") && !solution.contains("replace"),
        "{solution}"
    );
}

#[test]
fn a_silent_metrics_agent_is_named_with_the_command_that_installs_it() {
    let mut scenario = scenario("");
    scenario.metrics.silent = 1.0;
    assert_only(
        &Api::of(&scenario),
        SOUND,
        1,
        "3 droplets (web-base, web001, web002) send no metrics",
        "insights.digitalocean.com/install.sh",
    );
}

#[test]
fn new_droplets_without_ssh_keys_are_a_note() {
    let api = Api::of(&scenario(""));
    assert_only(
        &api,
        &format!("{SOUND}\nclone.ssh_keys = []"),
        0,
        "without SSH keys",
        "doctl compute ssh-key list",
    );
}

#[test]
fn a_wrong_clock_is_named() {
    let clock = ManualClock::starting_at(Timestamp::now().as_second() + 600);
    let world = SharedWorld::new(&scenario(""), 1, clock).unwrap();
    assert_only(&Api::serve(world), SOUND, 1, "behind DigitalOcean's", "timedatectl set-ntp true");
}

#[test]
fn a_base_droplet_without_its_tag_is_named_with_the_command_that_tags_it() {
    let api = Api::of(&scenario(""));
    let base = api.id("web-base");
    api.world.with(|world| world.untag_droplet("web", base)).unwrap();
    let (_, found) = doctor(&api, SOUND);
    let solution = format!("`doctl compute droplet tag {base} --tag-name web`");
    assert!(found[0]["solution"].as_str().unwrap().contains(&solution), "{found:#?}");
}

#[test]
fn a_cluster_is_set_up_by_following_the_solutions() {
    let (_, found) = doctor(&Api::of(&scenario("cluster = { plain = true, clones = 0 }")), SOUND);
    let solutions: Vec<&str> =
        found.iter().map(|problem| problem["solution"].as_str().unwrap()).collect();
    let commands = ["doctl compute tag create web; ", "--vpc-uuid", "--snapshot-name web-snapshot"];
    assert_eq!(solutions.len(), commands.len(), "{found:#?}");
    assert!(
        solutions.iter().zip(commands).all(|(solution, command)| solution.contains(command)),
        "{found:#?}"
    );
}

#[test]
fn following_the_advice_for_a_deleted_base_droplet_leaves_no_problem() {
    let api = Api::of(&scenario(""));
    let base = api.id("web-base");
    api.world.with(|world| world.delete_by_hand(base));
    assert_only(&api, SOUND, 1, "no base droplet \"web-base\"", "web001");
    let (_, found) = doctor(&api, SOUND);
    let setting = found[0]["solution"].as_str().unwrap().split('`').nth(1).unwrap();
    assert_eq!(doctor(&api, &format!("{SOUND}\n{setting}")), (0, Vec::new()), "{setting}");
}

#[test]
fn a_clone_that_is_leaving_or_off_is_not_proposed_as_the_base_droplet() {
    let api = Api::of(&scenario("cluster = { clones = 3 }"));
    let (base, off) = (api.id("web-base"), api.id("web002"));
    api.tag("web001", "dropscale:draining:1000000000:00000000deadbeef");
    api.world.with(|world| (world.delete_by_hand(base), world.power_off(off)));
    let (_, found) = doctor(&api, SOUND);
    assert!(found[0]["solution"].as_str().unwrap().contains("web003"), "{found:#?}");
}

#[test]
fn an_unused_entry_of_the_schedule_is_only_a_note() {
    let api = Api::of(&scenario(""));
    let schedule = "schedule = [{ at = '08:00', min = 2 }, { at = '08:00', min = 1 }]";
    let (code, found) = doctor(&api, &format!("{SOUND}\n{schedule}"));
    assert_eq!((code, found.len()), (0, 1), "{found:#?}");
    assert!(found[0]["problem"].to_string().contains("never applies"), "{found:#?}");

    let (code, found) = doctor(&api, &format!("{SOUND}\n{schedule}\n[keys]\nunknown = 'f1'"));
    assert_eq!(code, 1, "{found:#?}");
}

#[test]
fn a_second_load_balancer_is_a_note_but_one_for_other_droplets_is_none() {
    let api = Api::of(&scenario("load_balancer.second = 'internal-lb'\nothers.load_balancers = 1"));
    assert_only(&api, SOUND, 0, "\"internal-lb\" also sends requests", "select the tag");

    let home = tempfile::tempdir().unwrap();
    let mut init = launcher::dropscale(home.path());
    init.env("API_TOKEN", "simulated").env("DIGITALOCEAN_API_URL", &api.url);
    let output =
        init.args(["init", "--droplet", "web-base", "--dry-run", "--yes"]).output().unwrap();
    let err = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && err.contains("also sends requests"), "{err}");
}

#[test]
fn a_health_check_that_only_connects_to_ssh_is_a_note() {
    let api = Api::of(&scenario("load_balancer.health_port = 22"));
    assert_only(&api, SOUND, 0, "only connects to port 22", "check your application instead");

    let home = tempfile::tempdir().unwrap();
    let mut init = launcher::dropscale(home.path());
    init.env("API_TOKEN", "simulated").env("DIGITALOCEAN_API_URL", &api.url);
    let output =
        init.args(["init", "--droplet", "web-base", "--dry-run", "--yes"]).output().unwrap();
    let err = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && err.contains("only connects to port 22"), "{err}");
}

#[test]
fn status_and_doctor_say_why_a_source_is_unknown_or_traffic_is_lost() {
    let cases = [
        ("load_balancer.reports.responses = 'counters'", "do not add up to the requests"),
        ("load_balancer.errored_from = '0s'", "has an error"),
    ];
    for (difference, cause) in sample(2, cases) {
        let api = Api::of(&scenario(difference));
        for command in ["status", "doctor"] {
            let text = String::from_utf8(run(&api, SOUND, &[command]).stdout).unwrap();
            assert!(text.contains(cause), "{command}: {text}");
        }
    }
}

#[test]
fn the_hook_has_to_pass_for_one_of_the_serving_droplets() {
    let api = Api::of(&scenario(""));
    let failing = format!("{SOUND}\nclone.check = 'false'");
    assert_only(&api, &failing, 1, "`clone.check` fails for web-base, web001, web002", "firewalls");

    let only_clones = "clone.check = ['sh', '-c', 'test $DROPSCALE_DROPLET != web-base']";
    assert_eq!(doctor(&api, &format!("{SOUND}\n{only_clones}")), (0, Vec::new()));
}
