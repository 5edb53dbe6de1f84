//! Rate limits, the server's clock, and concurrent requests.

use std::time::{Duration, Instant};

use dropscale::cloud::{Cloud, CloudErrorKind};

use super::calls::new_droplet;
use super::server::{Server, ok, with_headers};

#[tokio::test]
async fn a_long_pause_is_an_error_and_no_requests_are_sent_during_it() {
    let server = Server::start(|_, _| {
        with_headers(429, "retry-after: 100\r\n", br#"{"id":"too_many_requests"}"#)
    });
    let client = server.client();
    let started_at = Instant::now();
    let at_least_left = || 99_u64.saturating_sub(started_at.elapsed().as_secs());
    let error = client.account().await.unwrap_err();
    assert_eq!(
        error.kind,
        CloudErrorKind::RateLimited { retry_after: Some(Duration::from_secs(100)) }
    );
    let clone = client.clone();
    let error = clone.create_droplet(&new_droplet()).await.unwrap_err();
    assert!(
        matches!(error.kind, CloudErrorKind::RateLimited { retry_after: Some(wait) } if wait.as_secs() >= at_least_left()),
        "{error}"
    );
    assert_eq!(error.status, None);
    assert_eq!(server.lines().len(), 1, "clones share the rate limits");
    let usage = client.usage();
    let pause =
        usage.paused_until.unwrap().duration_since(client.clock().now()).unsigned_abs().as_secs();
    assert!((at_least_left()..=100).contains(&pause), "{pause}");
    assert_eq!(usage.hour_left, 4999, "the minute's limit does not change the hour's");
}

#[tokio::test]
async fn the_hours_limit_pauses_requests_although_the_server_names_no_time() {
    let server =
        Server::always(429, r#"{"id":"too_many_requests","message":"API Rate limit exceeded."}"#);
    let client = server.client();
    assert_eq!(
        client.account().await.unwrap_err().kind,
        CloudErrorKind::RateLimited { retry_after: None }
    );
    assert!(client.usage().paused_until.is_some());
    assert!(matches!(
        client.account().await.unwrap_err().kind,
        CloudErrorKind::RateLimited { retry_after: Some(_) }
    ));
    assert_eq!(server.lines().len(), 1);
}

#[tokio::test]
async fn limits_and_clock_follow_the_headers() {
    let headers = "date: Tue, 24 Nov 2020 10:00:00 GMT\r\nratelimit-limit: \
                   6000\r\nratelimit-remaining: 4321\r\nratelimit-reset: 1606215600\r\n";
    let server = Server::start(move |_, _| with_headers(200, headers, br#"{"account":{}}"#));
    let client = server.client();
    assert_eq!((client.usage().hour_left, client.clock().offset()), (5000, None));
    assert_eq!(client.account().await.unwrap().droplet_limit, None, "a missing limit is not zero");
    let usage = client.usage();
    assert_eq!(
        (usage.hour_limit, usage.hour_left, usage.minute_left, usage.sent),
        (6000, 4321, 299, 1)
    );
    assert_eq!(client.clock().now().to_string()[..13], *"2020-11-24T10");
    assert_eq!(usage.paused_until, None);
}

#[tokio::test]
async fn requests_run_concurrently() {
    let gate = std::sync::Arc::new(std::sync::Barrier::new(4));
    // No request is answered before there are four.
    let server = Server::start(move |_, _| {
        gate.wait();
        ok(200, br#"{"account":{"droplet_limit":25}}"#)
    });
    let client = server.client();
    let all = futures::future::join_all((0..4).map(|_| client.account())).await;
    assert!(all.iter().all(Result::is_ok));
    assert_eq!(client.usage().sent, 4);
}
