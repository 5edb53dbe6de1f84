//! The journal, `history` and `doctor`: the program with the simulated API.

use std::fs;
use std::hash::Hasher;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::launcher;
use crate::rewritten_api::{items, rewritten};
use crate::simulated_api::Api;
use crate::support::common::files_in;

const TOKEN: &str = "dop_v1_0123456789abcdef";

struct Desk {
    home: tempfile::TempDir,
    api: Api,
}

impl Desk {
    fn new(api: Api) -> Self {
        let home = tempfile::tempdir().unwrap();
        let timing =
            "lock_settle = '10ms'\nstep_poll = '100ms'\nboot = '2s'\ndrain = 0\nhealth = '5s'\n";
        let cluster = "tag = 'web'\nbase_droplet = 'base'\nsnapshot = 'snap'\nclone_prefix = \
                       'web'\nload_balancer = 'lb'\n";
        let text = format!("[clusters.web]\n{cluster}[clusters.web.timing]\n{timing}");
        fs::write(home.path().join("config.toml"), text).unwrap();
        Self { home, api }
    }

    fn state(&self) -> PathBuf {
        self.home.path().join("state")
    }

    fn journal(&self) -> PathBuf {
        self.state().join("dropscale/journal.jsonl")
    }

    /// Runs the program. Returns its exit code, standard output and standard error.
    fn run(&self, api: &str, arguments: &[&str]) -> (i32, String, String) {
        let mut command = launcher::dropscale(self.home.path());
        let config = self.home.path().join("config.toml");
        command.env("XDG_STATE_HOME", self.state());
        command.env("USER", "ann").env("API_TOKEN", TOKEN).env("DIGITALOCEAN_API_URL", api);
        command.arg("--config").arg(config).args(arguments);
        let output = command.output().unwrap();
        let (out, err) =
            (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap());
        assert!(!format!("{out}{err}").contains(TOKEN), "{out}{err}");
        (output.status.code().unwrap(), out, err)
    }

    fn ask(&self, arguments: &[&str]) -> (i32, String, String) {
        self.run(&self.api.url, arguments)
    }
}

fn lines(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

#[test]
fn an_operation_is_recorded_with_its_reason_values_and_requests() {
    let desk = Desk::new(Api::new(1, 0.9));
    let (code, out, err) = desk.ask(&["auto"]);
    assert_eq!(code, 0, "{out}{err}");
    let text = fs::read_to_string(desk.journal()).unwrap();
    assert!(!text.contains(TOKEN));
    assert_eq!((mode(&desk.journal()), mode(desk.journal().parent().unwrap())), (0o600, 0o700));
    let records = lines(&text);
    let first = &records[0];
    assert_eq!(
        (&first["event"], &first["kind"], &first["who"]["user"]),
        (&"evaluation".into(), &"up".into(), &"ann".into())
    );
    let rules = first["decision"]["rules"].as_array().unwrap();
    let load = rules.iter().find(|rule| rule["metric"] == "load").unwrap();
    assert!((0.5..1.0).contains(&load["value"].as_f64().unwrap()) && load["up"] == 0.35, "{load}");
    let events: Vec<&str> = records.iter().filter_map(|record| record["event"].as_str()).collect();
    assert_eq!(events[1..3], ["phase_begun", "phase_ended"]);
    let last = records.last().unwrap();
    assert_eq!(
        (&last["event"], &last["outcome"], &last["droplet_name"]),
        (&"ended".into(), &"done".into(), &"web002".into())
    );
    let requests: Vec<&str> = records
        .iter()
        .filter_map(|record| record["requests"].as_array())
        .flatten()
        .filter_map(|sent| sent["request"].as_str())
        .collect();
    assert!(requests.contains(&"POST /v2/droplets"), "{requests:?}");
}

#[test]
fn history_merges_journal_and_cloud_and_works_without_the_cloud() {
    let desk = Desk::new(Api::new(1, 0.25));
    let (code, out, err) = desk.ask(&["history"]);
    assert!(code == 0 && lines(&out).iter().all(|l| l["source"] == "cloud"), "{out}{err}");
    assert_eq!(desk.ask(&["up", "--yes"]).0, 0);
    fs::write(
        desk.journal(),
        fs::read_to_string(desk.journal()).unwrap() + "{\"journal\":1,\"at\"",
    )
    .unwrap();
    let (code, out, err) = desk.ask(&["history"]);
    assert!(code == 0 && err.contains("skipping 1 damaged line of the history file"), "{err}");
    let all = lines(&out);
    assert!(
        all.iter().any(|l| l["source"] == "journal")
            && all.iter().any(|l| l["action"]["kind"] == "create")
    );
    let times: Vec<jiff::Timestamp> =
        all.iter().map(|l| l["at"].as_str().unwrap().parse().unwrap()).collect();
    assert!(times.is_sorted());
    let (_, out, _) = desk.ask(&["history", "--since", "24h", "--limit", "2"]);
    assert_eq!(lines(&out).len(), 2);
    let (code, out, err) = desk.run("http://127.0.0.1:9", &["history", "--output", "text"]);
    assert!(code == 0 && err.contains("showing only the history file"), "{err}");
    let rows: Vec<&str> = out.lines().skip(1).collect();
    assert_eq!(rows.len(), 1, "one row per operation: {out}");
    for part in ["up", "web002", "done after ", "requested by hand", "ann@"] {
        assert!(rows[0].contains(part), "{part:?} is missing from {out}");
    }
    let (_, out, _) = desk.run("http://127.0.0.1:9", &["history", "--output", "text", "--details"]);
    assert!(out.lines().count() > 5 && out.contains("boot"), "{out}");
}

/// Returns what `history` says in the columns WHAT and DROPLET, the first word of RESULT, and BY.
fn operations_in_history(desk: &Desk) -> Vec<[String; 4]> {
    let (code, out, err) = desk.ask(&["history", "--since", "10m", "--output", "text"]);
    assert_eq!(code, 0, "{err}");
    let rows = out.lines().skip(1).map(|line| line.split_whitespace().collect::<Vec<_>>());
    rows.map(|words| [words[2], words[3], words[4], words[words.len() - 1]].map(str::to_owned))
        .collect()
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn history_has_the_same_operations_on_a_machine_that_has_run_none() {
    let desk = Desk::new(Api::new(2, 0.25));
    for command in
        [&["detach", "web001"][..], &["attach", "web001"], &["reboot", "web002"], &["up"]]
    {
        let (code, out, err) = desk.ask(&[command, &["--yes"]].concat());
        assert_eq!(code, 0, "{out}{err}");
    }
    let own = operations_in_history(&desk);
    fs::remove_file(desk.journal()).unwrap();
    let others = operations_in_history(&desk);

    let expected =
        [["detach", "web001"], ["attach", "web001"], ["reboot", "web002"], ["up", "web003"]];
    for rows in [&own, &others] {
        assert_eq!(rows.iter().map(|row| [&*row[0], &*row[1]]).collect::<Vec<_>>(), expected);
        assert!(rows[..3].iter().all(|row| row[2] == "done"), "{rows:?}");
    }
    let host = &others[0][3];
    assert!(
        own.iter().chain(&others).all(|row| row[3].to_lowercase().contains(host)),
        "{others:?}"
    );

    let documents = lines(&desk.ask(&["history"]).1);
    let reboot = documents.iter().find(|it| it["action"]["kind"] == "reboot").unwrap();
    assert_eq!(reboot["host"], **host);
    assert_eq!(documents.iter().filter(|it| it["source"] == "work").count(), 3);
}

#[test]
fn history_says_where_it_begins_if_older_entries_were_dropped() {
    let desk = Desk::new(Api::new(1, 0.25));
    let at = jiff::Timestamp::now() - jiff::SignedDuration::from_hours(14 * 24);
    let line = format!(r#"{{"journal":1,"at":"{at}","cluster":"web","event":"note"}}"#);
    fs::create_dir_all(desk.journal().parent().unwrap()).unwrap();
    let note = format!("has dropped anything before {}", at.strftime("%F %TZ"));
    let is_noted = |since| desk.ask(&["history", "--since", since]).2.contains(&note);

    fs::write(desk.journal().with_extension("jsonl.3"), &line).unwrap();
    assert!(!is_noted("30d"), "nothing has been dropped yet");

    fs::write(desk.journal().with_extension("jsonl.4"), &line).unwrap();
    assert_eq!(["30d", "7d"].map(is_noted), [true, false]);
}

#[test]
fn history_includes_actions_on_deleted_droplets() {
    let desk = Desk::new(Api::new(1, 0.25));
    assert_eq!(desk.ask(&["up", "--yes"]).0, 0);
    let created = desk.api.id("web002");
    assert_eq!(desk.ask(&["down", "--yes"]).0, 0);
    let (code, out, err) = desk.ask(&["history"]);
    assert_eq!((code, err.as_str()), (0, ""));
    let destroyed: Vec<Value> =
        lines(&out).into_iter().filter(|line| line["action"]["kind"] == "destroy").collect();
    assert_eq!(destroyed.len(), 1, "{destroyed:#?}");
    assert_eq!(
        (&destroyed[0]["droplet"], &destroyed[0]["droplet_name"]),
        (&created.into(), &"web002".into())
    );
}

#[test]
fn history_of_a_large_cluster_takes_few_requests() {
    let desk = Desk::new(Api::new(300, 0.25));
    let (code, _, err) = desk.ask(&["history"]);
    assert_eq!((code, err.as_str()), (0, ""));
    assert!(desk.api.requests().len() < 10, "{:?}", desk.api.requests());
}

#[test]
fn history_leaves_out_clusters_of_other_accounts_with_the_same_name() {
    let desk = Desk::new(Api::new(1, 0.25));
    assert_eq!(desk.ask(&["up", "--yes"]).0, 0);
    let journal = fs::read_to_string(desk.journal()).unwrap();
    let from_journal = || {
        lines(&desk.ask(&["history"]).1).iter().filter(|line| line["source"] == "journal").count()
    };
    assert_eq!(from_journal(), journal.lines().count());
    let account = lines(&journal)[0]["account"].as_str().unwrap().to_owned();
    fs::write(desk.journal(), journal.replace(&account, "another")).unwrap();
    assert_eq!(from_journal(), 0);
}

#[test]
fn a_journal_that_cannot_be_written_is_only_a_warning() {
    let desk = Desk::new(Api::new(1, 0.25));
    fs::write(desk.state(), "").unwrap();
    let (code, _, err) = desk.ask(&["up", "--yes"]);
    assert_eq!(
        (code, err.matches("warning: cannot write the history file").count()),
        (0, 1),
        "{err}"
    );
}

#[test]
fn the_doctor_deletes_expired_tags_only_with_fix() {
    let desk = Desk::new(Api::new(1, 0.25));
    let cloud = &desk.api;
    cloud.tag("base", "scaling-web-1000000000");
    let (code, out, _) = desk.ask(&["doctor"]);
    let report: Value = serde_json::from_str(&out).unwrap();
    // Every scaling leaves such a tag, and the next one deletes it.
    assert_eq!((code, &report["success"]), (0, &true.into()), "{out}");
    assert!(!report["checks"].to_string().contains("scaling-web"), "{out}");
    assert_eq!(desk.ask(&["doctor", "--fix"]).0, 3, "there is no terminal to confirm on");
    assert_eq!(desk.ask(&["doctor", "--fix", "--yes", "--read-only"]).0, 3);
    assert_eq!(desk.ask(&["doctor", "--fix", "--yes", "--dry-run"]).0, 0);
    assert_eq!(cloud.tags("base", "scaling-web-").len(), 1, "nothing was changed");
    let (code, out, err) = desk.ask(&["doctor", "--fix", "--yes"]);
    assert_eq!((code, cloud.tags("base", "scaling-web-").len()), (0, 0), "{out}{err}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_doctor_finishes_an_unfinished_operation_and_shows_its_cost() {
    let draining = "dropscale:draining:1000000000:00000000deadbeef";
    let desk = Desk::new(Api::new(2, 0.25));
    let cloud = &desk.api;
    cloud.tag("web002", draining);
    let (code, out, _) = desk.ask(&["doctor", "--output", "text"]);
    assert_eq!(code, 1, "{out}");
    let left = "web002 is only partly removed";
    let line = out.lines().find(|line| line.contains(left)).unwrap();
    assert!(
        line.ends_with("($12/mo)") && out.contains("`dropscale doctor --fix --config"),
        "{out}"
    );
    assert!(out.contains("Droplets without traffic cost $12.00/mo."), "{out}");
    assert_eq!(cloud.droplets(), ["base", "web001", "web002"], "nothing changes without --fix");
    let lock =
        format!("dropscale:claim:web:{}:00000000deadbeef", jiff::Timestamp::now().as_second());
    cloud.tag("base", &lock);
    let (code, out, _) = desk.ask(&["doctor", "--fix", "--yes"]);
    assert!(code == 3 && out.contains("if it was interrupted, its lock expires in"), "{out}");
    cloud.world.with(|world| world.delete_tag(&lock)).unwrap();
    let (code, out, err) = desk.ask(&["doctor", "--fix", "--yes"]);
    let names = vec!["base".to_owned(), "web001".to_owned()];
    assert_eq!((cloud.droplets(), cloud.members()), (names.clone(), names));
    let report: Value = serde_json::from_str(&out).unwrap();
    assert_eq!((code, &report["operation"]["kind"]), (0, &"recover".into()), "{out}{err}");
    assert_eq!(desk.ask(&["doctor"]).0, 0, "everything is fine");
}

#[test]
fn history_does_not_list_a_scale_that_stopped_short_as_done() {
    let desk = Desk::new(Api::new(2, 0.25));
    desk.api.tag("web001", "dropscale:protect");
    assert_eq!(desk.ask(&["scale", "1", "--yes"]).0, 3);
    let ends: Vec<Value> =
        lines(&desk.ask(&["history"]).1).into_iter().filter(|it| it["event"] == "ended").collect();
    assert!(matches!(&ends[..], [end] if end["outcome"] == "refused"), "{ends:?}");
}

#[test]
fn only_its_own_team_gets_the_log_lines_that_1e8ab29_has_kept() {
    let desk = Desk::new(Api::new(0, 0.25));
    let other_team = rewritten(&desk.api, |_, body| {
        if body["account"].is_object() {
            body["account"]["team"]["uuid"] = "another".into();
        }
        // IDs are unique among all accounts.
        for (list, field) in [("droplets", "id"), ("actions", "resource_id")] {
            for item in items(body, list) {
                item[field] = 1.into();
            }
        }
    });
    let released =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/versions/1e8ab29/state");
    let recording = desk.state().join("dropscale/recording/v1");
    fs::create_dir_all(&recording).unwrap();
    fs::copy(released.join("journal.jsonl"), desk.journal()).unwrap();
    for (api, is_own) in [(&desk.api.url, true), (&other_team.address, false)] {
        // The names of the files have a hash of the API's address.
        let mut hasher = fnv::FnvHasher::default();
        hasher.write(format!("{api} web").as_bytes());
        for file in files_in(&released.join("recording/v1"), "jsonl") {
            let name = file.file_name().unwrap().to_str().unwrap();
            let name = name.replace("e8ae1c289de888c1", &format!("{:016x}", hasher.finish()));
            fs::copy(&file, recording.join(name)).unwrap();
        }
        let (code, out, err) = desk.run(api, &["history", "--details"]);
        assert_eq!((code, err.as_str()), (0, ""));
        let shown = ["ERROR no database", "no such tag", "web001 left the cluster"]
            .map(|text| out.contains(text));
        assert_eq!(shown, [is_own; 3], "{out}");
        let from_journal = lines(&out).iter().filter(|line| line["source"] == "journal").count();
        assert_eq!(from_journal, if is_own { 31 } else { 0 });
    }
}
