//! Each fault, as a client sees it.

use dropscale::simulator::{ApiError, ApiFault};

use super::server::Server;

const AUTH: &str = "authorization: Bearer simulated\r\n";

/// Creates a tag with this fault. Returns whether it exists then, and the status of the response.
async fn create_tag(fault: ApiFault) -> (bool, Option<u16>) {
    let server = Server::start("");
    server.inject_once(fault);
    let response = server.send("POST", "/v2/tags", AUTH, r#"{"name": "made"}"#).await;
    (server.get("/v2/tags/made").await.status == 200, response.map(|response| response.status))
}

#[tokio::test]
async fn an_error_can_come_before_or_after_the_change() {
    let error = || ApiError::new(503, "Unexpected server-side error");
    assert_eq!(create_tag(ApiFault::Error(error())).await, (false, Some(503)));
    assert_eq!(create_tag(ApiFault::ErrorAfter(error())).await, (true, Some(503)));
}

#[tokio::test]
async fn a_lost_connection_sends_nothing() {
    assert_eq!(create_tag(ApiFault::ConnectionLost).await, (false, None));
    assert_eq!(create_tag(ApiFault::ResponseLost).await, (true, None));
}

#[tokio::test]
async fn an_invalid_response_is_a_web_page() {
    let server = Server::start("");
    server.inject_once(ApiFault::InvalidResponse);
    let response = server.get("/v2/account").await;
    assert_eq!((response.status, response.header("content-type")), (200, Some("text/html")));
    assert!(response.text.starts_with("<html>"), "{}", response.text);
}

#[tokio::test]
async fn a_hanging_request_does_not_block_others() {
    let server = Server::start("");
    server.inject_once(ApiFault::Hangs);
    let hanging = server.send("POST", "/v2/tags", AUTH, r#"{"name": "made"}"#);
    tokio::pin!(hanging);
    let answered = async {
        // The fault affects the first request, which must be the hanging one.
        while server.api.world.with(|world| world.requests()) == 0 {
            tokio::task::yield_now().await;
        }
        server.get("/v2/tags/made").await.status
    };
    tokio::select! {
        _ = &mut hanging => panic!("it got a response"),
        status = answered => assert_eq!(status, 404, "others get a response, and nothing was changed"),
    }
}

#[tokio::test]
async fn faults_of_the_scenario_affect_matching_requests() {
    let settings =
        "faults = [{ kind = \"error\", path = \"/v2/tags\", status = 500, from = \"60s\" }]";
    let server = Server::start(settings);
    assert_eq!(server.get("/v2/tags").await.status, 200, "not yet");
    server.pass(60);
    assert_eq!(server.get("/v2/tags").await.status, 500);
    assert_eq!(server.get("/v2/account").await.status, 200);
}
