//! Settings of a client.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use secrecy::SecretString;

use super::{ApiUrl, RetryPolicy};
use crate::io::cloud::{Clock, SystemClock, Usage};

/// Returns the current token, which may have been replaced. `None` if it cannot be read.
pub type TokenSource = Arc<dyn Fn() -> Option<SecretString> + Send + Sync>;

#[derive(Clone)]
pub struct ClientOptions {
    pub api_url: ApiUrl,
    /// The token, which is only ever sent to `api_url`.
    pub token: SecretString,
    /// Returns the token again after the server has rejected it.
    pub token_source: Option<TokenSource>,
    pub clock: Arc<dyn Clock>,
    /// The timeout of a request that can be repeated.
    pub timeout: Duration,
    /// The timeout of a request that must not be sent twice, such as creating a droplet.
    pub create_timeout: Duration,
    /// The number of attempts and the delays between them.
    pub retry: RetryPolicy,
    /// The requests allowed per minute, which the API does not report. The default rises with a
    /// raised hourly limit.
    pub minute_limit: u32,
    /// Whether every request but GET is refused without being sent.
    pub only_reads: bool,
}

impl ClientOptions {
    /// Returns the default settings for this address and token.
    pub fn new(api_url: ApiUrl, token: SecretString) -> Self {
        Self {
            api_url,
            token,
            token_source: None,
            clock: Arc::new(SystemClock),
            timeout: Duration::from_secs(30),
            create_timeout: Duration::from_secs(60),
            retry: RetryPolicy::default(),
            minute_limit: Usage::default().minute_limit,
            only_reads: false,
        }
    }
}

impl fmt::Debug for ClientOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientOptions").field("api_url", &self.api_url).finish_non_exhaustive()
    }
}
