//! Images that need an SSH key, because they have no root password.

use std::fs;

use dropscale::simulator::Flaw;
use serde_json::json;

use super::{Home, PLAIN, account, on_terminal, read};
use crate::rewritten_api::{items, rewritten};
use crate::simulated_api::Api;
use crate::support::sample::sample;

fn account_with(image: &str, keys: u32) -> Api {
    account(&format!("{PLAIN}\nimage = '{image}'\naccount.ssh_keys = {keys}"))
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_missing_key_is_named_until_it_is_set() {
    let cases = [("fedora", 2, "ssh-key list"), ("custom", 0, "ssh-key import")];
    for (image, keys, advice) in sample(2, cases) {
        let (api, home) = (account_with(image, keys), Home::new());
        let (code, _, err) = home.run(&api, &["init", "--dry-run"]);
        assert!(code == 0 && err.contains("refuses to create") && err.contains(advice), "{err}");

        let (code, document, err) = home.run(&api, &["init", "--yes"]);
        assert_eq!((code, &document["msg"]), (0, &json!("The cluster web is set up")), "{err}");
        assert!(document["next"][0].to_string().contains("clone.ssh_keys"), "{document}");

        let (code, document, _) = home.run(&api, &["doctor"]);
        assert_eq!((code, &document["checks"][0]["level"]), (1, &json!("error")), "{document}");

        let (code, document, err) = home.run(&api, &["up", "--yes"]);
        let output = format!("{document}{err}");
        assert!(code == 1 && output.contains("Set `clone.ssh_keys"), "{output}");

        if keys > 0 {
            fs::write(home.config(), read(&home.config()) + "clone.ssh_keys = ['289795']\n")
                .unwrap();
            let (code, document, err) = home.run(&api, &["up", "--yes"]);
            assert_eq!((code, &document["msg"]), (0, &json!("web001 is serving")), "{err}");
        }
    }
}

#[test]
fn only_a_known_need_is_a_problem() {
    let cases = [("ubuntu", 2, false), ("fedora", 1, false), ("debian", 2, true)];
    for (image, keys, is_unknown) in sample(3, cases) {
        let (api, home) = (account_with(image, keys), Home::new());
        let (code, document, err) = home.run(&api, &["init", "--yes"]);
        assert_eq!((code, &document["msg"]), (0, &json!("The cluster web is ready")), "{err}");

        let (code, checks, _) = home.run(&api, &["doctor"]);
        assert_eq!(code, 0, "{checks}");
        for output in [err, checks.to_string()] {
            assert_eq!(output.contains("unknown whether DigitalOcean"), is_unknown, "{output}");
            assert!(!output.contains("refuses"), "{output}");
        }
    }
}

#[test]
fn a_terminal_insists_on_a_key() {
    let (api, home) = (account_with("fedora", 2), Home::new());
    // The key gets an empty answer and 0 first.
    let shown =
        on_terminal(&home.command(&api, &["init", "--port=80", "--max=2"]), "\n\n0\n2\ny\n");
    assert!(shown.contains("web is ready") && !shown.contains("0) none"), "{shown}");
    assert!(read(&home.config()).contains("clone.ssh_keys = [\"289795\"]"));
}

#[test]
fn the_snapshot_of_another_droplet_is_judged_by_its_own_image() {
    let api = account("cluster = { clones = 0 }\naccount.ssh_keys = 2");
    api.world.with(|world| world.add_snapshot("packed", Flaw::None));
    let server = rewritten(&api, |path, body| {
        for snapshot in items(body, "snapshots") {
            snapshot["resource_id"] = json!("1");
        }
        if path.starts_with("images/") {
            body["image"]["distribution"] = json!("Fedora");
        }
    });
    let arguments = ["init", "--dry-run", "--snapshot", "packed", "--api-url", &server.address];
    let (_, _, err) = Home::new().run(&api, &arguments);
    assert!(err.contains("They come from Fedora"), "{err}");
}
