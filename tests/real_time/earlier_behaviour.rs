//! What worked in 0.3.0 with a token that may not do everything.

use std::fs;
use std::hash::Hasher;

use dropscale::simulator::{ApiError, ApiFault};
use serde_json::json;

use crate::deploy::site::Site;
use crate::launcher;
use crate::support::sample::sample;

#[test]
fn a_pause_whose_write_is_not_authorized_exits_with_4() {
    let cases =
        [("pause 1h", 401, 4), ("resume", 401, 4), ("pause 1h", 403, 4), ("pause 1h", 400, 1)];
    for (line, status, code) in sample(4, cases) {
        let site = Site::new(0, "");
        site.run("pause 2h", 0);
        site.api.world.with(|world| {
            world.inject(move |call| {
                if call.method != "GET" && call.path.contains("pause") {
                    return ApiFault::Error(ApiError::new(status, "Unable to authenticate you"));
                }
                ApiFault::None
            });
        });
        site.run(line, code);
    }
}

/// Leaves the files of 0.3.0 after the removal of a failed clone.
fn add_final_logs(site: &Site, account: Option<&str>) {
    let state = launcher::state_folder(site.home.path());
    fs::create_dir_all(state.join("recording/v1")).unwrap();

    let mut cluster = fnv::FnvHasher::default();
    cluster.write(format!("{} web", site.api.url).as_bytes());
    let name = format!("recording/v1/499562-{:016x}-0000000000000000-run.jsonl", cluster.finish());
    let logs = include_str!(
        "../fixtures/versions/1e8ab29/state/recording/v1/\
         499562-e8ae1c289de888c1-0000000000000000-e709c3c1e52c1658.jsonl"
    );
    fs::write(state.join(name), logs).unwrap();

    let line =
        include_str!("../fixtures/versions/1e8ab29/state/journal.jsonl").lines().last().unwrap();
    let mut record: serde_json::Value = serde_json::from_str(line).unwrap();
    record["account"] = json!(account);
    fs::write(state.join("journal.jsonl"), format!("{record}\n")).unwrap();
}

#[test]
fn without_the_account_old_final_logs_are_shown_or_said_to_be_left_out() {
    for account in [None, Some("maybe-another")] {
        let site = Site::new(0, "");
        add_final_logs(&site, account);
        site.api.world.with(|world| {
            world.inject(|call| {
                if call.path == "/v2/account" {
                    return ApiFault::Error(ApiError::new(
                        403,
                        "You are not authorized to perform this operation",
                    ));
                }
                ApiFault::None
            });
        });

        let text = site.run("history --details", 0).text;
        assert_eq!(text.contains("ERROR no database"), account.is_none(), "{text}");
        assert_eq!(
            text.contains("leaving out the final logs of 1 droplet"),
            account.is_some(),
            "{text}"
        );
    }
}
