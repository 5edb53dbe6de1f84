//! DigitalOcean's refusals are shown with its own reason, and with advice that helps.

use dropscale::cloud::Cloud;
use dropscale::simulator::{ApiError, ApiFault};
use serde_json::json;

use super::access::{doctor, run};
use crate::cloud::server::{Server, with_headers};
use crate::rewritten_api::rewritten;
use crate::simulated_api::{Api, scenario};

const UNPAID: &str = "There is currently an outstanding balance on your account";

#[tokio::test]
async fn a_refusal_has_its_reason_and_only_a_rate_limit_advises_waiting() {
    for (status, message, advice) in [
        (403, UNPAID, "account/billing"),
        (402, UNPAID, "account/billing"),
        (429, UNPAID, "account/billing"),
        (422, "Add a payment method, and please try again", "account/billing"),
        (403, "There is currently a lock on the account", "cloudsupport"),
        (401, "Your account is suspended", "cloudsupport"),
        (403, "This load balancer is managed by Kubernetes", "cloudsupport"),
        (403, "You are missing the required permission billing:read", "Create a token"),
        (403, "This will exceed your droplet limit", "raise it"),
        (422, "You have reached your load balancer limit", "raise it"),
        (429, "You have reached the maximum number of load balancers", "raise it"),
        (429, "Snapshot quota exceeded", "raise it"),
        (429, "You are rate-limited", "Wait a few minutes"),
        (422, "The name billing-api is taken", "Remove the cause"),
    ] {
        let body = json!({ "message": message }).to_string();
        let server = Server::start(move |_, _| with_headers(status, "", body.as_bytes()));
        let client = server.client();
        let text = client.create_tag("web").await.unwrap_err().explain();

        assert!(text.contains(message) && text.contains(advice), "{text}");
        assert_eq!(text.contains("scope"), advice == "Create a token", "{text}");
        assert_eq!(client.usage().paused_until.is_some(), advice.starts_with("Wait"), "{text}");
        assert_eq!(server.lines().len(), 1, "{text}");
    }
}

#[tokio::test]
async fn the_limit_of_ssh_keys_is_not_the_tokens() {
    let server = Server::start(|_, before| {
        let status = if before == 0 { 200 } else { 429 };
        with_headers(
            status,
            "ratelimit-limit: 10\r\nratelimit-remaining: 0\r\n",
            br#"{"ssh_keys":[]}"#,
        )
    });
    let client = server.client();
    client.ssh_keys().await.unwrap();
    assert_eq!(client.ssh_keys().await.unwrap_err().status, Some(429));

    let usage = client.usage();
    assert_eq!((usage.hour_limit, usage.hour_left, usage.paused_until), (5000, 4998, None));
}

fn refuse_creation(api: &Api) {
    api.world.with(|world| {
        world.inject(|call| {
            if call.method == "POST" {
                ApiFault::Error(ApiError::new(403, UNPAID))
            } else {
                ApiFault::None
            }
        });
    });
}

#[test]
fn the_doctor_names_an_unpaid_bill() {
    let api = Api::new(0, 0.25);
    refuse_creation(&api);
    let (code, text) = doctor(&api.url);
    assert!(code == 4 && text.contains(UNPAID) && !text.contains("scope"), "{code}: {text}");
}

#[test]
fn init_names_an_unpaid_bill() {
    let mut plain = scenario(0, 0.25);
    plain.cluster.plain = true;
    let api = Api::of(&plain);
    refuse_creation(&api);

    let home = tempfile::tempdir().unwrap();
    let mut init = crate::launcher::dropscale(home.path());
    init.env("API_TOKEN", "simulated").env("DIGITALOCEAN_API_URL", &api.url);
    let (code, text) = run(init.args(["init", "--yes", "--droplet", "base"]).current_dir(&home));
    assert!(
        code == 4 && text.contains(UNPAID) && text.contains("refuses changes"),
        "{code}: {text}"
    );
}

#[test]
fn the_doctor_names_a_locked_account() {
    let api = Api::new(0, 0.25);
    let locked = rewritten(&api, |path, body| {
        if path == "account" {
            body["account"]["status"] = "locked".into();
            body["account"]["status_message"] = "Please\nverify it.".into();
        }
    });
    let (_, text) = doctor(&locked.address);
    assert!(text.contains("the account is locked: Please verify it\n"), "{text}");
}
