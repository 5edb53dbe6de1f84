//! What is sent where, and that the token is never shown.

use dropscale::cloud::digitalocean::Client;
use dropscale::cloud::{Cloud, CloudErrorKind};

use super::calls::{DOES, call};
use super::server::{Server, TOKEN, options, with_headers};

#[tokio::test]
async fn redirects_are_not_followed() {
    let stranger = Server::always(200, r#"{"account":{"droplet_limit":1}}"#);
    for status in [301, 302, 303, 307, 308] {
        let location = format!("location: {}/v2/account\r\n", stranger.address);
        let server = Server::start(move |_, _| with_headers(status, &location, b""));
        let error = server.client().account().await.unwrap_err();
        assert_eq!((error.kind, error.status), (CloudErrorKind::InvalidResponse, Some(status)));
    }
    assert!(stranger.asked().is_empty());
}

#[tokio::test]
async fn requests_have_the_documented_form() {
    let server = Server::always(204, "");
    let client = server.client();
    for name in DOES {
        call(&client, name).await.unwrap();
    }
    let asked = server.asked();
    let (lb, resource) = (
        "/v2/load_balancers/4de7ac8b-495b-4884-9a69-1050c6793cd6/droplets",
        r#"{"resources":[{"resource_id":"3164444","resource_type":"droplet"}]}"#,
    );
    let sent: Vec<(&str, &str)> =
        asked.iter().map(|a| (a.line.as_str(), a.body.as_str())).collect();
    assert_eq!(
        sent,
        [
            ("DELETE /v2/droplets/3164444", ""),
            (format!("POST {lb}").as_str(), r#"{"droplet_ids":[3164444]}"#),
            (format!("DELETE {lb}").as_str(), r#"{"droplet_ids":[3164444]}"#),
            ("POST /v2/tags", r#"{"name":"scaling-web-1763935200"}"#),
            ("DELETE /v2/tags/scaling-web-1763935200", ""),
            ("POST /v2/tags/web/resources", resource),
            ("DELETE /v2/tags/web/resources", resource),
        ]
    );
    assert!(asked[0].headers.contains(&format!("authorization: bearer {TOKEN}")));
    assert!(
        asked[0].headers.contains(concat!("user-agent: dropscale/", env!("CARGO_PKG_VERSION")))
    );
    let series =
        Server::always(200, r#"{"status":"success","data":{"resultType":"matrix","result":[]}}"#);
    assert_eq!(call(&series.client(), "droplet_series").await.unwrap(), "[]");
    assert_eq!(
        series.lines(),
        ["GET /v2/monitoring/metrics/droplet/bandwidth?host_id=3164444&interface=public&\
          direction=outbound&start=1763934960&end=1763935200"]
    );
}

#[tokio::test]
async fn special_characters_in_a_name_do_not_change_the_path() {
    let server = Server::always(204, "");
    let client = server.client();
    for tag in ["", "..", "."] {
        assert_eq!(
            client.delete_tag(tag).await.unwrap_err().kind,
            CloudErrorKind::Rejected,
            "{tag:?}"
        );
    }
    client.delete_tag("a/../../droplets?x#y").await.unwrap();
    assert_eq!(server.lines(), ["DELETE /v2/tags/a%2F..%2F..%2Fdroplets%3Fx%23y"]);
}

#[tokio::test]
async fn the_token_is_never_shown() {
    let echo = format!("x-request-id: {TOKEN}\r\n");
    let body = format!(r#"{{"message":"\u001b[31mno: Bearer {TOKEN}"}}"#);
    let server = Server::start(move |_, _| with_headers(401, &echo, body.as_bytes()));
    let client = server.client();
    let error = client.account().await.unwrap_err();
    assert_eq!(error.kind, CloudErrorKind::InvalidToken);
    assert_eq!(error.message, "[31mno: Bearer [token]");
    let garbage = Server::always(200, format!("<html>{TOKEN}</html>"));
    let odd = garbage.client().account().await.unwrap_err();
    for text in [
        format!("{error} {error:?}"),
        format!("{odd} {odd:?}"),
        format!("{client:?} {:?}", server.options()),
    ] {
        assert!(!text.contains("5ecre7"), "{text}");
    }
    for bad in ["", "  ", "dop\nv1", "dop v1", "d\u{f6}p"] {
        let mut options = server.options();
        options.token = bad.into();
        assert_eq!(Client::new(options).unwrap_err().kind, CloudErrorKind::InvalidToken);
    }
}

/// Runs in its own process, since the log level of each line is cached by whichever test logs it
/// first.
#[test]
fn the_log_contains_neither_the_token_nor_user_data() {
    let program = std::env::current_exe().unwrap();
    let alone = ["--ignored", "--exact", "cloud::requests::in_its_own_process"];
    let ended = std::process::Command::new(program).args(alone).output();
    let text = String::from_utf8(ended.unwrap().stdout).unwrap();
    assert!(text.contains("1 passed"), "{text}");
}

#[tokio::test]
#[ignore = "run by the test above"]
async fn in_its_own_process() {
    #[derive(Clone, Default)]
    struct Log(std::sync::Arc<std::sync::Mutex<Vec<u8>>>);
    impl std::io::Write for Log {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().extend_from_slice(bytes);
            Ok(bytes.len())
        }
        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }
    let log = Log::default();
    let writer = log.clone();
    let subscriber = tracing_subscriber::fmt()
        .with_max_level(tracing::Level::TRACE)
        .with_writer(move || writer.clone());
    let server = Server::start(|asked, _| {
        with_headers(422, "x-request-id: r77\r\n", asked.headers.as_bytes())
    });
    {
        let _guard = tracing::subscriber::set_default(subscriber.finish());
        call(&server.client(), "create_droplet").await.unwrap_err();
    }
    let text = String::from_utf8(log.0.lock().unwrap().clone()).unwrap();
    assert!(
        text.contains("/v2/droplets") && text.contains("r77") && text.contains("422"),
        "{text}"
    );
    assert!(!text.contains("5ecre7") && !text.contains("hunter2"), "{text}");
}

/// Hundreds of requests then need a single TLS handshake.
#[tokio::test]
async fn http2_is_offered_besides_http1() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let mut options = options(&format!("https://{}", listener.local_addr().unwrap()));
    options.retry.max_attempts = 1;
    let offered = std::thread::spawn(move || {
        let (mut stream, mut acceptor) =
            (listener.accept().unwrap().0, rustls::server::Acceptor::default());
        loop {
            acceptor.read_tls(&mut stream).unwrap();
            if let Some(accepted) = acceptor.accept().map_err(|(error, _)| error).unwrap() {
                let protocols = accepted.client_hello().alpn().into_iter().flatten();
                return protocols
                    .map(|name| String::from_utf8_lossy(name).into_owned())
                    .collect::<Vec<_>>();
            }
        }
    });
    Client::new(options).unwrap().account().await.unwrap_err();
    assert_eq!(offered.join().unwrap(), ["h2", "http/1.1"]);
}
