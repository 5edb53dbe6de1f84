//! The URL of the API. The token is sent there, so URLs that would reveal it are rejected: plain
//! HTTP to other machines, and URLs that are easily mistaken for others.

use std::fmt;
use std::str::FromStr;

use reqwest::Url;
use thiserror::Error;

const DEFAULT: &str = "https://api.digitalocean.com";

/// A URL of the API: `https` to any host, or `http` to this machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiUrl {
    text: String,
    loopback: bool,
}

/// A reason to reject a URL.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ApiUrlError {
    #[error("not a URL: {0}; write it like {DEFAULT}")]
    Invalid(String),
    /// The protocol is not HTTP.
    #[error("the protocol {0:?} is not supported; write the URL like {DEFAULT}")]
    Scheme(String),
    /// The token would be sent unencrypted.
    #[error("http is only allowed for localhost; use https for {0:?}")]
    NotEncrypted(String),
    /// The URL contains a user name or a password.
    #[error("remove the user name and password from the URL; pass the token with --token-file")]
    Credentials,
    /// The URL has a query or a fragment, which starts with this character.
    #[error("remove the `{0}` and everything after it")]
    Trailing(char),
    /// The URL ends in `/v2`, which the client adds to each request itself.
    #[error("remove /v2 from the URL")]
    Version,
}

impl ApiUrl {
    /// Returns true if the API is on this machine.
    pub(crate) fn is_loopback(&self) -> bool {
        self.loopback
    }

    /// Returns false for `http`, which is only allowed on this machine.
    pub(crate) fn is_encrypted(&self) -> bool {
        self.text.starts_with("https:")
    }

    /// Returns the URL of a path, or `None` if a segment would change the meaning of the path.
    pub(super) fn join(&self, segments: &[&str]) -> Option<Url> {
        if segments.iter().any(|segment| matches!(*segment, "" | "." | "..")) {
            return None;
        }
        let mut url = Url::parse(&self.text).ok()?;
        url.path_segments_mut().ok()?.pop_if_empty().extend(segments);
        Some(url)
    }
}

impl Default for ApiUrl {
    /// Returns DigitalOcean's URL.
    fn default() -> Self {
        Self { text: DEFAULT.to_owned(), loopback: false }
    }
}

impl FromStr for ApiUrl {
    type Err = ApiUrlError;

    fn from_str(text: &str) -> Result<Self, ApiUrlError> {
        let url = Url::parse(text.trim()).map_err(|e| ApiUrlError::Invalid(e.to_string()))?;
        if !matches!(url.scheme(), "http" | "https") {
            return Err(ApiUrlError::Scheme(url.scheme().to_owned()));
        }
        if !url.username().is_empty() || url.password().is_some() {
            return Err(ApiUrlError::Credentials);
        }
        if url.query().is_some() {
            return Err(ApiUrlError::Trailing('?'));
        }
        if url.fragment().is_some() {
            return Err(ApiUrlError::Trailing('#'));
        }

        let host = url.host_str().unwrap_or_default();
        let loopback = is_loopback(host);
        if url.scheme() == "http" && !loopback {
            return Err(ApiUrlError::NotEncrypted(host.to_owned()));
        }

        let text = url.as_str().trim_end_matches('/');
        if url.path().trim_end_matches('/').ends_with("/v2") {
            return Err(ApiUrlError::Version);
        }
        Ok(Self { text: text.to_owned(), loopback })
    }
}

impl fmt::Display for ApiUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.text)
    }
}

/// Returns true for this machine. The URL parser has normalised the host: `127.1` is `127.0.0.1`
/// here.
pub fn is_loopback(host: &str) -> bool {
    let bare = host.strip_prefix('[').and_then(|h| h.strip_suffix(']')).unwrap_or(host);
    host == "localhost" || bare.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn https_anywhere_and_http_on_this_machine() {
        for (text, shown) in [
            ("https://api.digitalocean.com", "https://api.digitalocean.com"),
            ("https://proxy.example/do/", "https://proxy.example/do"),
            ("http://127.0.0.1:8080/", "http://127.0.0.1:8080"),
            ("http://127.9.8.7", "http://127.9.8.7"),
            ("http://localhost:1", "http://localhost:1"),
            ("http://LOCALHOST:1", "http://localhost:1"),
            ("http://[::1]:8080", "http://[::1]:8080"),
            ("  https://api.digitalocean.com\n", "https://api.digitalocean.com"),
        ] {
            assert_eq!(
                text.parse::<ApiUrl>().map(|url| url.to_string()),
                Ok(shown.to_owned()),
                "{text}"
            );
        }
        assert_eq!(DEFAULT.parse(), Ok(ApiUrl::default()));
        assert!("http://[::1]".parse::<ApiUrl>().unwrap().is_loopback());
        assert!(!ApiUrl::default().is_loopback());
    }

    #[test]
    fn an_address_that_would_show_the_token_is_refused() {
        use ApiUrlError::{Credentials, NotEncrypted, Scheme, Trailing, Version};
        for (text, error) in [
            ("http://api.digitalocean.com", NotEncrypted("api.digitalocean.com".to_owned())),
            ("http://localhost.evil.com", NotEncrypted("localhost.evil.com".to_owned())),
            ("http://127.0.0.1.evil.com", NotEncrypted("127.0.0.1.evil.com".to_owned())),
            ("http://10.0.0.1", NotEncrypted("10.0.0.1".to_owned())),
            ("http://0.0.0.0", NotEncrypted("0.0.0.0".to_owned())),
            ("http://[::ffff:10.0.0.1]", NotEncrypted("[::ffff:a00:1]".to_owned())),
            ("http://127.0.0.1@evil.com", Credentials),
            ("https://user:secret@api.digitalocean.com", Credentials),
            ("https://api.digitalocean.com?x=1", Trailing('?')),
            ("https://api.digitalocean.com#x", Trailing('#')),
            ("https://api.digitalocean.com/v2/", Version),
            ("ftp://127.0.0.1", Scheme("ftp".to_owned())),
            ("file:///etc/passwd", Scheme("file".to_owned())),
        ] {
            assert_eq!(text.parse::<ApiUrl>(), Err(error), "{text}");
        }
        for text in ["", "api.digitalocean.com", "https://", "//api.digitalocean.com"] {
            assert!(matches!(text.parse::<ApiUrl>(), Err(ApiUrlError::Invalid(_))), "{text}");
        }
    }

    #[test]
    fn a_segment_never_changes_the_path() {
        let url: ApiUrl = "https://proxy.example/do/".parse().unwrap();
        let joined = url.join(&["v2", "tags", "a:b/../c?d#e"]).unwrap();
        assert_eq!(joined.as_str(), "https://proxy.example/do/v2/tags/a:b%2F..%2Fc%3Fd%23e");
        assert_eq!(url.join(&["v2", "tags", ".."]), None);
        assert_eq!(url.join(&["v2", "tags", ""]), None);
        let plain = ApiUrl::default().join(&["v2", "droplets"]).unwrap();
        assert_eq!(plain.as_str(), "https://api.digitalocean.com/v2/droplets");
    }
}
