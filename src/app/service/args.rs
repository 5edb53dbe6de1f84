//! The arguments of `auto`. All of them are about the service.

use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use crate::app::program::options::interval;

#[derive(Debug, Clone, Args)]
pub struct AutoArgs {
    /// Continue until stopped
    #[arg(long)]
    pub watch: bool,
    /// How often to check the metrics, with --watch
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = interval)]
    #[arg(requires = "watch")]
    pub every: Duration,
    /// Scale all configured clusters, with --watch
    #[arg(long, requires = "watch")]
    pub all: bool,
    /// Serve metrics, health and the URL of scale.go on this address, with --watch, such as
    /// localhost:9184
    #[arg(long, value_name = "ADDRESS", requires = "watch", value_parser = listen_address)]
    pub listen: Option<SocketAddr>,
    /// File with the secret that requests to --listen must send to read or scale the cluster with op=
    #[arg(long, value_name = "FILE", requires = "listen")]
    pub(crate) secret_file: Option<PathBuf>,
}

/// Parses the address of a server, such as `localhost:9184`.
pub fn listen_address(text: &str) -> Result<SocketAddr, String> {
    if let Some(port) = text.strip_prefix(':') {
        return Err(format!(
            "write 127.0.0.1:{port} for this machine only, or 0.0.0.0:{port} for all"
        ));
    }
    // A name can have both kinds of address. Prefer IPv4, which more clients try first.
    let address = text.to_socket_addrs().ok().and_then(Iterator::min);
    address.ok_or_else(|| "expected an address of this machine, such as 127.0.0.1:9184".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_as_people_write_them() {
        assert_eq!(listen_address("localhost:9184"), listen_address("127.0.0.1:9184"));
        assert!(listen_address(":9184").unwrap_err().contains("127.0.0.1:9184"));
    }
}
