//! Makes the simulated API look like one on another machine. The program gets a name that cannot be
//! resolved, and a proxy on a local port that answers for that name with TLS.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::sync::Arc;
use std::thread;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use tempfile::TempDir;

use crate::simulated_api::Api;

const CREATE_CERTIFICATE: &str = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 \
     -nodes -keyout key.pem -out certificate.pem -subj /CN=api.invalid \
     -addext subjectAltName=DNS:api.invalid -addext basicConstraints=critical,CA:FALSE";

pub struct RemoteApi {
    folder: TempDir,
    proxy: String,
}

impl RemoteApi {
    pub fn before(api: &Api) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut openssl = Command::new("openssl");
        openssl.args(CREATE_CERTIFICATE.split_whitespace()).current_dir(&folder);
        let output = openssl.output().unwrap();
        assert!(output.status.success(), "{output:?}");

        let certificate = CertificateDer::from_pem_file(folder.path().join("certificate.pem"));
        let key = PrivateKeyDer::from_pem_file(folder.path().join("key.pem"));
        #[expect(deprecated, reason = "the program uses ring, too")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate.unwrap()], key.unwrap());
        let config = Arc::new(config.unwrap());

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = format!("http://{}", listener.local_addr().unwrap());
        let address = api.url.trim_start_matches("http://").to_owned();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let (config, address) = (Arc::clone(&config), address.clone());
                thread::spawn(move || relay(stream, config, &address));
            }
        });
        Self { folder, proxy }
    }

    /// Lets a command use this API.
    pub fn direct<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        command
            .env("DIGITALOCEAN_API_URL", "https://api.invalid")
            .env("HTTPS_PROXY", &self.proxy)
            .env("SSL_CERT_FILE", self.folder.path().join("certificate.pem"))
    }
}

/// Accepts a tunnel, and passes one request on to the API at `address`.
fn relay(mut client: TcpStream, config: Arc<ServerConfig>, address: &str) -> io::Result<()> {
    read_head(&mut BufReader::new(&client))?;
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;

    let mut tunnel =
        BufReader::new(StreamOwned::new(ServerConnection::new(config).unwrap(), client));
    let head = read_head(&mut tunnel)?;
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
    tunnel.read_exact(&mut body)?;

    let mut api = TcpStream::connect(address)?;
    api.write_all(&[head.as_bytes(), b"connection: close\r\n\r\n", &body].concat())?;
    io::copy(&mut api, tunnel.get_mut())?;
    tunnel.get_mut().flush()
}

/// Reads the first line of a request and its headers, and leaves out the empty line after them.
fn read_head(reader: &mut impl BufRead) -> io::Result<String> {
    let mut head = String::new();
    loop {
        let mut line = String::new();
        reader.read_line(&mut line)?;
        if line.trim().is_empty() {
            return Ok(head);
        }
        head += &line;
    }
}
