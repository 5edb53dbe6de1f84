//! Lets the survey's script read the configurations in `tests/scripts/surveys/configurations.sh`,
//! and judges what it prints.

use std::process::Command;
use std::{env, fs};

use super::survey_script::definitions;
use crate::model::cluster::{Droplet, HealthCheck};
use crate::model::survey::{
    Danger, Endpoint, Facts, Forwarding, connection_notes, judge_base, judge_clone,
};

fn read(path: &str) -> String {
    fs::read_to_string(format!("{}/{path}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// Runs commands in an empty folder, and leaves its path out of their output.
fn run(commands: &str, awk: &str) -> String {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().canonicalize().unwrap().display().to_string();
    fs::write(folder.path().join("case"), format!("ln -s {awk} awk\n{commands}")).unwrap();

    let output = Command::new("sh")
        .arg("case")
        .current_dir(&path)
        .env("PATH", format!("{path}:{}", env::var("PATH").unwrap()))
        .env("LC_ALL", "C")
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
    String::from_utf8(output.stdout).unwrap().replace(&format!("{path}/"), "")
}

fn evidence(output: &str) -> Vec<String> {
    let check = HealthCheck { protocol: "http".to_owned(), port: 80, path: "/".to_owned() };
    let forwarding = Forwarding {
        site: Some(Endpoint { port: 80, uses_tls: false }),
        health_check: Some(check),
        offers_https: true,
        ..Forwarding::default()
    };
    let lines =
        format!("{}health-is-front-page\n{output}", read("tests/scripts/surveys/stateless.txt"));
    let facts = Facts::parse(lines.lines());
    let report = judge_base(&facts, &Droplet::example(1, "web-1"), Some(&forwarding));
    let notes = report.notes.into_iter().chain(connection_notes(&facts, 10));
    report.findings.into_iter().chain(notes).map(|finding| finding.evidence).collect()
}

mod servers {
    use super::*;

    #[test]
    #[ignore = "needs gawk and mawk"]
    fn each_configuration_gets_its_findings_and_no_others() {
        let functions = definitions();
        let cases = read("tests/scripts/surveys/configurations.sh");
        let (helpers, cases) = cases.split_once("\n## ").unwrap();

        let mut failures = Vec::new();
        for case in cases.split("\n## ") {
            let expected: Vec<&str> =
                case.lines().filter_map(|line| line.strip_prefix("# Finds: ")).collect();
            for awk in ["/usr/bin/gawk", "/usr/bin/mawk"] {
                let output = run(&format!("{functions}\n{helpers}\n## {case}"), awk);
                let found = evidence(&output);
                if found != expected || output.contains("SECRET") {
                    failures.push(format!("{case}\n{awk} finds {found:?} in\n{output}"));
                }
            }
        }
        assert!(failures.is_empty(), "{}", failures.join("\n"));
    }

    #[test]
    #[ignore = "needs gawk and mawk"]
    fn only_the_tables_of_a_user_show_that_postgresql_was_written() {
        let functions = definitions();
        for (size, path, is_written) in [
            (8192, "/var/lib/postgresql/17/main/base/16384/16385", true),
            (8192, "/var/lib/docker/volumes/db/_data/base/5/16385.1", true),
            (8192, "/var/lib/postgresql/17/main/base/16384/2619", false),
            (8192, "/var/lib/postgresql/17/main/base/16384/16385_vm", false),
            (0, "/var/lib/postgresql/17/main/base/16384/16385", false),
            (8192, "/srv/shop/base/2027/orders.csv", false),
            (5000, "/srv/shop/base/2027/20270105", false),
        ] {
            for awk in ["/usr/bin/gawk", "/usr/bin/mawk"] {
                let count = r#"awk -v since=1 -v snapshot=- "$COUNT_FILES_AWK""#;
                let output =
                    run(&format!("{functions}\necho '9 9 105 {size} {path}' | {count}"), awk);
                let report =
                    judge_clone(&Facts::parse(["user 0"].into_iter().chain(output.lines())));
                let mut dangers = report.findings.iter().map(|finding| finding.danger);
                let has_found = dangers.any(|danger| danger == Some(Danger::WrittenDatabase));
                assert_eq!(has_found, is_written, "{awk}: {path}: {output}");
            }
        }
    }
}
