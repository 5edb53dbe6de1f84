//! Failed connections name the proxy or the file of certificates, and never a password.

use std::fs;

use crate::cloud::server::{Server, closed_port};
use crate::commands::program;
use crate::simulated_api::Api;
use crate::support::sample::sample;

const API: &str = "https://api.invalid";

/// Returns the error of a command that cannot reach the API.
fn error(api: &str, variables: &[(&str, &str)]) -> String {
    let home = tempfile::tempdir().unwrap();
    let mut command = program(home.path(), api, &["info"]);
    let output = command.envs(variables.iter().copied()).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert!(!text.contains("hush"), "{text}");
    text
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_dead_proxy_is_named_with_its_variable() {
    let address = format!("127.0.0.1:{}", closed_port());
    for variable in sample(2, ["https_proxy", "ALL_PROXY"]) {
        let text = error(API, &[(variable, &format!("http://hush:hush@hush@{address}/"))]);
        let expected = format!("the proxy {address} ({variable}) failed: Connection refused");
        assert!(text.contains(&expected), "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_proxy_that_rejects_the_password_is_named() {
    let proxy = Server::always(407, "");
    let address = proxy.address.trim_start_matches("http://");
    let text = error(API, &[("HTTPS_PROXY", &format!("hush:hush@{address}"))]);
    assert!(text.contains(&format!("the proxy {address} (HTTPS_PROXY) failed")), "{text}");
    assert!(text.contains("authorization required"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn credentials_that_are_taken_for_the_address_are_not_shown() {
    let port = closed_port();
    let value = format!("http://127.0.0.1:{port}/hush@proxy.invalid");
    let text = error(API, &[("HTTPS_PROXY", &value)]);
    assert!(text.contains("Percent-encode") && !text.contains(&port.to_string()), "{text}");
}

/// The address 0.0.0.0 leads to this machine without counting as loopback.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_mistyped_proxy_is_reported_as_unused() {
    let api = format!("https://0.0.0.0:{}", closed_port());
    let text = error(&api, &[("HTTPS_PROXY", "htp://hush:hush@proxy.invalid")]);
    assert!(text.contains("HTTPS_PROXY is not a URL like http://HOST:PORT"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_proxy_that_is_not_used_is_not_blamed() {
    let proxy = Server::always(407, "");
    for (host, exempt) in [("0.0.0.0", "0.0.0.0"), ("localhost", "")] {
        let api = format!("https://{host}:{}", closed_port());
        let text = error(&api, &[("HTTPS_PROXY", &proxy.address), ("no_proxy", exempt)]);
        assert!(!text.to_lowercase().contains("proxy"), "{text}");
    }
    assert_eq!(proxy.connections(), 0);
}

#[test]
fn prometheus_only_uses_the_proxy_for_other_machines() {
    let api = Api::new(0, 0.1);
    let home = tempfile::tempdir().unwrap();
    let proxy = Server::always(407, "");
    let status = |host: &str| {
        let path = home.path().join("config.toml");
        let metric = format!("prometheus = 'https://{host}', query = 'up', per_droplet = 1");
        fs::write(&path, format!("[clusters.web]\nmetrics.jobs = {{ {metric} }}")).unwrap();
        let mut command = program(home.path(), &api.url, &["status", "--output", "text"]);
        command.arg("--config").arg(path).env("HTTPS_PROXY", &proxy.address);
        let output = command.output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };

    let text = status(&format!("localhost:{}", closed_port()));
    assert!(text.contains("Connection refused"), "{text}");
    assert_eq!(proxy.connections(), 0);

    let text = status("prometheus.invalid");
    assert!(text.contains("through the proxy 127.0.0.1:"), "{text}");
}

#[test]
#[cfg(target_os = "linux")]
fn a_file_of_certificates_that_cannot_be_used_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    fs::write(path("text.pem"), "no certificate").unwrap();
    let api = format!("https://localhost:{}", closed_port());

    for (file, expected) in [
        (path("missing.pem"), "cannot read FILE (SSL_CERT_FILE): No such file"),
        (path(""), "cannot read FILE (SSL_CERT_FILE): Is a directory"),
        (path("text.pem"), "FILE (SSL_CERT_FILE) has no certificate in PEM format"),
        (String::new(), "SSL_CERT_FILE is set but empty"),
    ] {
        let text = error(&api, &[("SSL_CERT_FILE", &file)]);
        assert!(text.contains(&expected.replacen("FILE (", &format!("{file} ("), 1)), "{text}");
        assert!(text.contains("Correct SSL_CERT_FILE") && !text.contains("network"), "{text}");
    }

    // A connection without TLS needs no certificates.
    let text = error(&api.replace("https", "http"), &[("SSL_CERT_FILE", &path("missing.pem"))]);
    assert!(text.contains("Check the network") && !text.contains("SSL_CERT_FILE"), "{text}");
}

#[test]
#[cfg(target_os = "linux")]
fn receivers_and_prometheus_name_that_file_too() {
    let api = Api::new(0, 0.1);
    let home = tempfile::tempdir().unwrap();
    let config = home.path().join("config.toml");
    let missing = home.path().join("missing.pem");
    let url = format!("https://localhost:{}", closed_port());

    let metric = format!("prometheus = '{url}', query = 'up', per_droplet = 1");
    for (settings, arguments) in [
        (format!("[[notify]]\nwebhook = '{url}'"), &["doctor", "--notify"][..]),
        (format!("[clusters.web]\nmetrics.jobs = {{ {metric} }}"), &["status"]),
    ] {
        fs::write(&config, settings).unwrap();
        let mut command = program(home.path(), &api.url, arguments);
        command.arg("--config").arg(&config).env("SSL_CERT_FILE", &missing);
        let text = String::from_utf8(command.output().unwrap().stdout).unwrap();
        assert!(text.contains("missing.pem (SSL_CERT_FILE): No such file"), "{text}");
    }
}
