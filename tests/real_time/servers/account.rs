//! SSH to droplets that belong to no cluster.

use dropscale::simulator::Scenario;

use super::fleet::Fleet;

#[test]
#[ignore = "needs Linux and sshd"]
fn a_group_has_shells_logs_and_live_values() {
    let fleet = Fleet::start(1);
    let settings = std::fs::read_to_string(fleet.path("config.toml")).unwrap();
    fleet.write("config.toml", settings.lines().next().unwrap());
    fleet.write("web001/app.log", "hello\n");
    let run = |arguments: &[&str]| {
        let mut command = fleet.command(arguments);
        for name in ["BASE_DROPLET", "SNAPSHOT", "CLUSTER_TAG", "CLONE_PREFIX", "LOAD_BALANCER"] {
            command.env_remove(name);
        }
        let output = command.args(["--cluster", "lb"]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    assert!(run(&["logs", "--file", "~/app.log"]).contains("web001 app.log: hello"));
    assert_eq!(run(&["top", "-o", "json"]).matches("\"error\": null").count(), 2);
    assert!(run(&["ssh", "--dry-run"]).starts_with("ssh "));
    assert!(fleet.api.is_unchanged());
}

/// A cluster, and beside it `db`, two droplets named `twin`, and another `web001`.
fn fleet_with_neighbours() -> Fleet {
    let mut scenario = crate::simulated_api::scenario(1, 0.25);
    let neighbour = Scenario::named("account")
        .unwrap()
        .droplets
        .into_iter()
        .find(|it| it.name == "db")
        .unwrap();
    for name in ["db", "twin", "twin", "web001"] {
        scenario.droplets.push(neighbour.clone());
        name.clone_into(&mut scenario.droplets.last_mut().unwrap().name);
    }
    Fleet::of(&scenario)
}

#[test]
#[ignore = "needs Linux and sshd"]
fn with_a_configuration_names_reach_the_account_and_on_stays_in_the_cluster() {
    let fleet = fleet_with_neighbours();
    fleet.write("db/app.log", "hello\n");
    assert!(fleet.run(&["logs", "db", "--file", "~/app.log"]).1.contains("db app.log: hello"));
    assert_eq!(fleet.run(&["top", "db", "-o", "json"]).1.matches("\"error\": null").count(), 1);
    assert_eq!(
        fleet.run(&["run", "db", "--yes", "--", "echo $DROPLET"]),
        (0, "db: db\n".to_owned(), String::new())
    );
    let address = |arguments: &[&str]| fleet.run(arguments).1.lines().last().unwrap().to_owned();
    assert_eq!(address(&["hosts", "web001"]), address(&["hosts"]));
    for (arguments, code, message) in [
        (&["run", "db", "--", "true"][..], 3, "Pass --yes"),
        (&["run", "--on", "db", "--yes", "--", "true"], 2, "is not in the cluster"),
        (&["ssh", "twin"], 2, "2 droplets are named \"twin\". Pass an ID"),
        (&["run", "web", "--yes", "--", "true"], 2, "Select it with --cluster"),
    ] {
        let (exit, _, error) = fleet.run(arguments);
        assert!(exit == code && error.contains(message), "{arguments:?}: {error}");
    }
    let mut pty = fleet.in_terminal(&["run", "db", "--", "touch", "ran"]);
    pty.expect("Run `touch ran` on db? [y/N]");
    pty.keys("n\r");
    assert_eq!(pty.wait_for_end(), 3);
    let mut pty = fleet.in_terminal(&["top", "db"]);
    pty.expect("account / db");
    assert!(!pty.text().contains("twin"), "{}", pty.text());
}
