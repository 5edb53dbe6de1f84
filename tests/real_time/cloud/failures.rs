//! Errors and retries.

use std::sync::Arc;
use std::time::Duration;

use dropscale::cloud::digitalocean::{Client, ClientOptions, TokenSource};
use dropscale::cloud::{Cloud, CloudErrorKind};
use dropscale::cluster::DropletId;
use serde_json::json;

use super::calls::{call, droplet, new_droplet};
use super::server::{Asked, Reply, Server, TOKEN, closed_port, ok, options, with_headers};
use crate::poll;

#[tokio::test]
async fn a_create_request_without_a_response_is_not_repeated() {
    let half = b"HTTP/1.1 202 OK\r\ncontent-length: 1000\r\n\r\n{\"droplet\":".to_vec();
    for bytes in [Vec::new(), half, b"HTTP/1.1 2".to_vec(), b"garbage\r\n\r\n".to_vec()] {
        let server = Server::start(move |_, _| Reply::Close(bytes.clone()));
        let error = server.client().create_droplet(&new_droplet()).await.unwrap_err();
        assert!(error.may_have_succeeded(), "{error}");
        assert_eq!(server.lines(), ["POST /v2/droplets"]);
    }
    for (status, body) in [(500, "{}"), (503, "<html>"), (202, "{}"), (202, "<html>"), (302, "")] {
        let server = Server::always(status, body);
        let error = server.client().create_droplet(&new_droplet()).await.unwrap_err();
        assert!(error.may_have_succeeded(), "{status} {body}: {error}");
        assert_eq!(server.lines().len(), 1, "{status} {body}");
    }
}

#[tokio::test]
async fn a_create_request_on_a_reused_connection_is_not_repeated() {
    let server = Server::start(|_, before| match before {
        0 => ok(200, br#"{"account":{"droplet_limit":25}}"#),
        _ => Reply::Close(Vec::new()),
    });
    let client = server.client();
    assert_eq!(client.account().await.unwrap().droplet_limit, Some(25));
    assert!(client.create_droplet(&new_droplet()).await.unwrap_err().may_have_succeeded());
    assert_eq!(server.lines(), ["GET /v2/account", "POST /v2/droplets"]);
    assert_eq!(server.connections(), 1);
}

#[tokio::test]
async fn a_create_request_is_repeated_after_a_rate_limit() {
    let server = Server::start(|_, before| match before {
        0 => {
            with_headers(429, "retry-after: 0\r\nratelimit-remaining: 0\r\n", b"Too many requests")
        }
        _ => ok(202, json!({"droplet": droplet(7)}).to_string().as_bytes()),
    });
    assert_eq!(server.client().create_droplet(&new_droplet()).await.unwrap().id, DropletId(7));
    assert_eq!(server.lines().len(), 2);
    let full = r#"{"id":"unprocessable_entity","message":"creating this/these droplet(s) will exceed your droplet limit"}"#;
    let server = Server::always(422, full);
    let error = server.client().create_droplet(&new_droplet()).await.unwrap_err();
    assert_eq!(
        (error.kind.clone(), error.may_have_succeeded()),
        (CloudErrorKind::AccountLimit, false)
    );
    assert_eq!(server.lines().len(), 1, "an account limit is permanent");
}

#[tokio::test]
async fn harmless_requests_are_repeated_up_to_four_times() {
    let server = Server::start(|_, before| match before {
        0 => Reply::Close(Vec::new()),
        1 => Reply::Close(b"HTTP/1.1 200 OK\r\ncontent-length: 99\r\n\r\n{".to_vec()),
        2 => ok(503, b"<html>busy</html>"),
        _ => ok(200, br#"{"account":{"droplet_limit":25}}"#),
    });
    assert_eq!(server.client().account().await.unwrap().droplet_limit, Some(25));
    assert_eq!(server.lines().len(), 4);
    let broken =
        Server::always(500, r#"{"id":"server_error","message":"Unexpected server-side error"}"#);
    let error = broken.client().account().await.unwrap_err();
    assert_eq!(
        (error.kind, error.status, broken.lines().len()),
        (CloudErrorKind::Temporary, Some(500), 4)
    );
}

#[tokio::test]
async fn a_deletion_succeeds_although_its_first_response_was_lost() {
    let server = Server::start(|_, before| {
        match before {
        0 => Reply::Close(Vec::new()),
        _ => ok(404, br#"{"id":"not_found","message":"The resource you were accessing could not be found."}"#),
    }
    });
    server.client().delete_droplet(DropletId(7)).await.unwrap();
    let stranger = Server::always(404, "<html>404 Not Found</html>");
    let error = stranger.client().delete_droplet(DropletId(7)).await.unwrap_err();
    assert_eq!(
        error.kind,
        CloudErrorKind::InvalidResponse,
        "a proxy does not know whether a droplet exists"
    );
}

#[tokio::test]
async fn a_hanging_server_causes_a_timeout() {
    let headless = |_: &Asked, _| Reply::Hang;
    let half = |_: &Asked, _| Reply::Raw(b"HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n{".to_vec());
    for server in [Server::start(headless), Server::start(half)] {
        let mut options = server.options();
        options.timeout = Duration::from_secs(1);
        options.create_timeout = Duration::from_secs(1);
        options.retry.max_attempts = 2;
        let client = Client::new(options).unwrap();
        let error = client.account().await.unwrap_err();
        assert_eq!(error.kind, CloudErrorKind::Unreachable, "{error}");
        // The server may read a request after the client has given up.
        poll::until("second request", || server.lines().len() >= 2);
        assert_eq!(server.lines().len(), 2);
        let error = client.create_droplet(&new_droplet()).await.unwrap_err();
        assert!(
            error.may_have_succeeded()
                && error.to_string().starts_with("Cannot reach DigitalOcean: "),
            "{error}"
        );
        poll::until("third request", || server.lines().len() >= 3);
        assert_eq!(server.lines().len(), 3);
    }
}

#[tokio::test]
async fn a_refused_connection_is_reported() {
    let port = closed_port();
    let client = Client::new(options(&format!("http://127.0.0.1:{port}"))).unwrap();
    let error = client.account().await.unwrap_err();
    assert_eq!((error.kind.clone(), error.status), (CloudErrorKind::Unreachable, None));
    assert!(error.message.contains("refused"), "{error}");
}

#[tokio::test]
async fn a_busy_load_balancer_is_retried() {
    let busy = r#"{"id":"forbidden","message":"Load Balancer can't be updated while it processes previous actions"}"#;
    let server = Server::start(
        move |_, before| if before < 2 { ok(403, busy.as_bytes()) } else { ok(204, b"") },
    );
    call(&server.client(), "attach").await.unwrap();
    assert_eq!(server.lines().len(), 3);
    let always = Server::always(403, busy);
    let error = call(&always.client(), "attach").await.unwrap_err();
    assert_eq!(error.kind, CloudErrorKind::Temporary);
}

#[tokio::test]
async fn a_missing_scope_is_named() {
    let server = Server::always(
        403,
        r#"{"id":"Forbidden","message":"You are not authorized to perform this operation"}"#,
    );
    let client = server.client();
    for (name, scope) in [
        ("droplets", "droplet:read"),
        ("create_droplet", "droplet:create"),
        ("delete_droplet", "droplet:delete"),
        ("shut_down", "droplet:update"),
        ("snapshots", "snapshot:read"),
        ("private_images", "image:read"),
        ("sizes", "sizes:read"),
        ("load_balancers", "load_balancer:read"),
        ("attach", "load_balancer:update"),
        ("tags", "tag:read"),
        ("create_tag", "tag:create"),
        ("delete_tag", "tag:delete"),
        ("account", "account:read"),
        ("droplet_series", "monitoring:read"),
    ] {
        assert_eq!(
            call(&client, name).await.unwrap_err().kind,
            CloudErrorKind::MissingScope { scope },
            "{name}"
        );
    }
}

#[tokio::test]
async fn shutting_down_a_droplet_that_is_off_succeeds() {
    let server = Server::always(
        422,
        r#"{"id":"unprocessable_entity","message":"Droplet is already powered off."}"#,
    );
    assert_eq!(server.client().shut_down(DropletId(7)).await.unwrap(), None);
    let pending = Server::always(422, r#"{"message":"Droplet already has a pending event."}"#);
    assert_eq!(
        pending.client().shut_down(DropletId(7)).await.unwrap_err().kind,
        CloudErrorKind::Temporary
    );
    assert_eq!(pending.lines().len(), 1, "an action is not repeated");
    let existing = Server::always(422, r#"{"message":"Tag already exists"}"#);
    existing.client().create_tag("web").await.unwrap();
}

#[tokio::test]
async fn a_failed_tls_handshake_is_reported() {
    let server = Server::always(200, "");
    let address = server.address.replace("http:", "https:");
    let error =
        Client::new(options(&address)).unwrap().create_droplet(&new_droplet()).await.unwrap_err();
    assert_eq!((error.kind.clone(), error.status), (CloudErrorKind::Unreachable, None));
    assert!(error.message.contains("tls"), "{error}");
    assert!(server.asked().iter().all(|asked| !asked.line.contains("droplets")));
}

#[tokio::test]
async fn a_rejected_token_is_read_again_and_the_request_repeated_if_it_was_replaced() {
    let server = Server::start(|asked, _| {
        if asked.headers.contains("bearer dop_v1_new") {
            return ok(200, br#"{"account":{"droplet_limit":25}}"#);
        }
        ok(401, br#"{"id":"unauthorized","message":"Unable to authenticate you."}"#)
    });
    let with_source = |token: Option<&'static str>| {
        let token_source: TokenSource = Arc::new(move || token.map(Into::into));
        Client::new(ClientOptions { token_source: Some(token_source), ..server.options() }).unwrap()
    };
    assert_eq!(with_source(Some("dop_v1_new")).account().await.unwrap().droplet_limit, Some(25));
    assert_eq!(server.lines().len(), 2);
    for unusable in [None, Some(TOKEN)] {
        let error = with_source(unusable).account().await.unwrap_err();
        assert_eq!(error.kind, CloudErrorKind::InvalidToken);
    }
    assert_eq!(server.lines().len(), 4, "the same token is not tried again");
}
