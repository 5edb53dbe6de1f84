//! Explains a failed connection in terms of the proxy and the certificate authority. The HTTP
//! library chooses the proxy from the environment, but its errors do not name it.

use hyper::Uri;
use hyper_util::client::proxy::matcher::Matcher;
use reqwest::Url;

use super::is_loopback;
use crate::io::cloud::authorities::describe_unreadable_file;

/// The variables that name a proxy, in order of precedence. Each has two spellings.
const PROXY_VARIABLES: [[&str; 2]; 2] =
    [["HTTPS_PROXY", "https_proxy"], ["ALL_PROXY", "all_proxy"]];

/// Advice for an unknown certificate authority. It differs on macOS, which ignores `SSL_CERT_FILE`.
const TRUST_ADVICE: &str = if cfg!(target_os = "macos") {
    "Add its authority to the keychain, and trust it there"
} else {
    "Add its authority to the system's certificates, or name it in SSL_CERT_FILE"
};

enum Route {
    Direct,
    /// The connection is direct, because the library ignores a value that it cannot parse.
    InvalidProxy {
        variable: &'static str,
    },
    /// The connection uses a proxy. `address` is `None` if it could contain part of a password.
    Proxy {
        variable: &'static str,
        address: Option<String>,
    },
}

/// Adds the proxy to the cause of a failed request, and what to do about an unknown authority.
pub fn explain_connection(error: &reqwest::Error, cause: &str) -> String {
    let text = name_proxy(error, cause);
    // The TLS library has no type that survives the wrapping of its error.
    if !cause.contains("UnknownIssuer") {
        return text;
    }
    match describe_unreadable_file() {
        Some(problem) => format!("{text}, and {problem}"),
        None => format!("{text}. {TRUST_ADVICE}"),
    }
}

/// Adds the proxy, if there is one, to the cause of a failed request.
pub fn name_proxy(error: &reqwest::Error, cause: &str) -> String {
    match error.url().map_or(Route::Direct, find_route) {
        Route::Direct => cause.to_owned(),
        Route::InvalidProxy { variable } => format!(
            "{variable} is not a URL like http://HOST:PORT, and the direct connection failed: \
             {cause}"
        ),
        Route::Proxy { variable, address: Some(address) } => {
            format!("the connection through the proxy {address} ({variable}) failed: {cause}")
        }
        Route::Proxy { variable, address: None } => format!(
            "the connection through the proxy in {variable} failed: {cause}. Percent-encode any \
             /, ? or # in its password"
        ),
    }
}

fn find_route(url: &Url) -> Route {
    // Our clients use no proxy for plain HTTP or this machine, and the library uses none under CGI.
    let host = url.host_str().unwrap_or_default();
    let is_cgi = std::env::var_os("REQUEST_METHOD").is_some();
    if url.scheme() != "https" || is_loopback(host) || is_cgi {
        return Route::Direct;
    }
    let Ok(target) = format!("https://{host}").parse::<Uri>() else { return Route::Direct };
    if is_exempt(&target) {
        return Route::Direct;
    }

    let mut route = Route::Direct;
    for (variable, value) in PROXY_VARIABLES.into_iter().filter_map(read_variable) {
        let matcher = Matcher::builder().https(value.as_str()).build_lossy();
        if let Some(proxy) = matcher.intercept(&target) {
            return Route::Proxy { variable, address: printable_address(proxy.uri(), &value) };
        }
        if !value.is_empty() && matches!(route, Route::Direct) {
            route = Route::InvalidProxy { variable };
        }
    }
    route
}

/// Returns true if `NO_PROXY` covers the target.
fn is_exempt(target: &Uri) -> bool {
    let Some((_, hosts)) = read_variable(["NO_PROXY", "no_proxy"]) else { return false };
    let matcher = Matcher::builder().https("http://any.invalid").no(hosts).build_lossy();
    matcher.intercept(target).is_none()
}

fn read_variable(spellings: [&'static str; 2]) -> Option<(&'static str, String)> {
    spellings.into_iter().find_map(|name| Some((name, std::env::var(name).ok()?)))
}

/// Returns the host and port of a proxy. A `/`, `?` or `#` in a password ends the address early, so
/// that the start of the credentials is taken for the host.
fn printable_address(proxy: &Uri, value: &str) -> Option<String> {
    let without_scheme = value.split_once("://").map_or(value, |(_, rest)| rest);
    if let Some((credentials, _)) = without_scheme.rsplit_once('@')
        && credentials.contains(['/', '?', '#'])
    {
        return None;
    }

    let host = proxy.host()?;
    Some(match proxy.port_u16() {
        Some(port) => format!("{host}:{port}"),
        None => host.to_owned(),
    })
}
