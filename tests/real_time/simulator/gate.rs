//! Token, scopes, rate limits, and the headers of every response.

use super::server::{EPOCH, Server};

#[tokio::test]
async fn a_request_without_the_token_is_rejected() {
    let server = Server::start("account = { token = \"right\" }");
    for headers in [
        "",
        "authorization: Bearer wrong\r\n",
        "authorization: Bearer \r\n",
        "authorization: right\r\n",
    ] {
        let response = server.send("GET", "/v2/account", headers, "").await.unwrap();
        assert_eq!(
            (response.status, response.body["id"].as_str()),
            (401, Some("unauthorized")),
            "{headers:?}"
        );
    }
    let response =
        server.send("GET", "/v2/account", "authorization: Bearer right\r\n", "").await.unwrap();
    assert_eq!(response.status, 200);
}

#[tokio::test]
async fn scopes_limit_what_a_token_can_do() {
    let server = Server::start("account = { scopes = [\"droplet:read\", \"droplet:create\"] }");
    assert_eq!(server.get("/v2/droplets").await.status, 200);
    for path in ["/v2/droplets?tag_name=web", "/v2/tags", "/v2/actions/1"] {
        let response = server.get(path).await;
        assert_eq!(
            (response.status, response.body["id"].as_str()),
            (403, Some("Forbidden")),
            "{path}"
        );
    }
    let tagged = r#"{"name": "a", "region": "nyc3", "size": "c-2", "image": 1, "tags": ["web"]}"#;
    assert_eq!(
        server.ask("POST", "/v2/droplets", tagged).await.status,
        403,
        "an image and a tag need scopes as well"
    );
}

#[tokio::test]
async fn every_response_has_rate_limits_date_and_request_id() {
    let server = Server::start("limits = { hour = 100, minute = 50 }");
    let (first, second) = (server.get("/v2/account").await, server.get("/v2/nothing/here").await);
    assert_eq!((first.status, second.status), (200, 404));
    for (response, left) in [(&first, "99"), (&second, "98")] {
        assert_eq!(response.header("ratelimit-limit"), Some("100"));
        assert_eq!(response.header("ratelimit-remaining"), Some(left));
        assert_eq!(response.header("ratelimit-reset"), Some((EPOCH + 3600).to_string().as_str()));
        assert_eq!(
            response.header("date"),
            Some("Thu, 28 May 2026 20:26:40 GMT"),
            "the simulated time"
        );
        assert_eq!(response.header("content-type"), Some("application/json"));
    }
    assert_ne!(first.header("x-request-id"), second.header("x-request-id"));
    assert_eq!(second.body["request_id"].as_str(), second.header("x-request-id"));
    server.pass(86_400);
    assert_eq!(
        server.get("/v2/account").await.header("date"),
        Some("Fri, 29 May 2026 20:26:40 GMT")
    );
}

#[tokio::test]
async fn only_the_minutes_limit_has_a_retry_after_header() {
    let server = Server::start("limits = { hour = 3, minute = 2 }");
    server.get("/v2/account").await;
    server.get("/v2/account").await;
    let burst = server.get("/v2/account").await;
    assert_eq!((burst.status, burst.header("ratelimit-remaining")), (429, Some("0")));
    assert_eq!(burst.body["id"], "too_many_requests");
    let wait: u64 = burst.header("retry-after").unwrap().parse().unwrap();
    server.pass(wait);
    assert_eq!(server.get("/v2/account").await.status, 200, "after this wait");
    server.pass(120);
    let spent = server.get("/v2/account").await;
    assert_eq!((spent.status, spent.header("retry-after")), (429, None));
}

#[tokio::test]
async fn without_a_limit_there_are_no_headers_for_it() {
    let server = Server::start("limits = { hour = 0, minute = 0 }");
    let response = server.get("/v2/account").await;
    assert_eq!((response.status, response.header("ratelimit-remaining")), (200, None));
}

#[tokio::test]
async fn invalid_requests_are_rejected() {
    let server = Server::start("");
    assert_eq!(server.get("/v2/account/").await.status, 200, "a trailing slash is accepted");
    let cases = [
        ("GET", "/", "", 404),
        ("GET", "/v2/droplets/abc", "", 404),
        ("PUT", "/v2/droplets", "{}", 404),
        ("POST", "/v2/tags", "{not json", 400),
        ("POST", "/v2/tags", "{}", 422),
        ("GET", "/v2/droplets?page=0", "", 400),
    ];
    for (method, path, body, status) in cases {
        let response = server.ask(method, path, body).await;
        assert_eq!(response.status, status, "{method} {path}");
        assert!(
            response.body["message"].is_string() && response.body["id"].is_string(),
            "{method} {path}"
        );
    }
    let bad_tag = server.ask("POST", "/v2/tags", r#"{"name": "a b"}"#).await;
    assert_eq!(
        (bad_tag.status, bad_tag.body.get("id"), bad_tag.body.get("message")),
        (400, None, None)
    );
}
