//! A scripted HTTP server that records all requests.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

use dropscale::cloud::digitalocean::{ApiUrl, Client, ClientOptions, RetryPolicy};

/// A response of the server.
pub enum Reply {
    /// Sends these bytes and keeps the connection open.
    Raw(Vec<u8>),
    /// Sends these bytes and closes the connection.
    Close(Vec<u8>),
    /// Never responds.
    Hang,
}

/// A received request.
#[derive(Debug, Clone)]
pub struct Asked {
    /// Method and path, such as `GET /v2/droplets?tag_name=web`.
    pub line: String,
    /// All headers, in lower case.
    pub headers: String,
    pub body: String,
}

type Respond = dyn Fn(&Asked, usize) -> Reply + Send + Sync;

pub struct Server {
    pub address: String,
    asked: Arc<Mutex<Vec<Asked>>>,
    connections: Arc<AtomicUsize>,
}

impl Server {
    /// Starts a server. `respond` gets each request and the number of requests before it.
    pub fn start(respond: impl Fn(&Asked, usize) -> Reply + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let asked = Arc::new(Mutex::new(Vec::new()));
        let connections = Arc::new(AtomicUsize::new(0));
        let respond: Arc<Respond> = Arc::new(respond);
        let (requests, count) = (Arc::clone(&asked), Arc::clone(&connections));
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                count.fetch_add(1, Ordering::SeqCst);
                let (requests, respond) = (Arc::clone(&requests), Arc::clone(&respond));
                std::thread::spawn(move || serve(stream, &requests, &*respond));
            }
        });
        Self { address, asked, connections }
    }

    /// Starts a server that always sends the same response.
    pub fn always(status: u16, body: impl Into<Vec<u8>>) -> Self {
        let body = body.into();
        Self::start(move |_, _| ok(status, &body))
    }

    pub fn asked(&self) -> Vec<Asked> {
        self.asked.lock().unwrap().clone()
    }

    pub fn lines(&self) -> Vec<String> {
        self.asked().into_iter().map(|asked| asked.line).collect()
    }

    pub fn connections(&self) -> usize {
        self.connections.load(Ordering::SeqCst)
    }

    pub fn options(&self) -> ClientOptions {
        options(&self.address)
    }

    pub fn client(&self) -> Client {
        Client::new(self.options()).unwrap()
    }
}

/// Returns a local port that refuses connections. It is the client's end of an open connection, so
/// that the server of another test cannot get it.
pub fn closed_port() -> u16 {
    static CONNECTION: LazyLock<(TcpListener, TcpStream)> = LazyLock::new(|| {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        (listener, client)
    });
    let (_, client) = &*CONNECTION;
    client.local_addr().unwrap().port()
}

pub const TOKEN: &str = "dop_v1_5ecre75ecre75ecre7";

/// Returns options with short retry delays.
pub fn options(address: &str) -> ClientOptions {
    let url: ApiUrl = address.parse().unwrap();
    ClientOptions {
        retry: RetryPolicy { base_delay: Duration::from_millis(2), ..RetryPolicy::default() },
        ..ClientOptions::new(url, TOKEN.into())
    }
}

/// Returns a complete response.
pub fn ok(status: u16, body: &[u8]) -> Reply {
    with_headers(status, "", body)
}

/// Returns a complete response with more headers, each ending in `\r\n`.
pub fn with_headers(status: u16, headers: &str, body: &[u8]) -> Reply {
    let length =
        if status == 204 { String::new() } else { format!("content-length: {}\r\n", body.len()) };
    let head = format!(
        "HTTP/1.1 {status} Status\r\ncontent-type: application/json\r\n{length}{headers}\r\n"
    );
    Reply::Raw([head.as_bytes(), body].concat())
}

fn serve(stream: TcpStream, requests: &Mutex<Vec<Asked>>, respond: &Respond) {
    let mut reader = BufReader::new(stream.try_clone().unwrap());
    let mut stream = stream;
    while let Some(asked) = read_request(&mut reader) {
        let before = {
            let mut requests = requests.lock().unwrap();
            requests.push(asked.clone());
            requests.len() - 1
        };
        match respond(&asked, before) {
            // The client may close the connection early.
            Reply::Raw(bytes) => drop(stream.write_all(&bytes)),
            Reply::Close(bytes) => {
                let _ = stream.write_all(&bytes);
                let _ = stream.shutdown(std::net::Shutdown::Both);
                return;
            }
            Reply::Hang => {}
        }
    }
}

fn read_request(reader: &mut impl BufRead) -> Option<Asked> {
    let mut line = String::new();
    if reader.read_line(&mut line).ok()? == 0 {
        return None;
    }
    let (mut headers, mut length) = (String::new(), 0);
    loop {
        let mut header = String::new();
        reader.read_line(&mut header).ok()?;
        if header.trim().is_empty() {
            break;
        }
        if let Some(number) = header.to_lowercase().strip_prefix("content-length:") {
            length = number.trim().parse().ok()?;
        }
        headers.push_str(&header.to_lowercase());
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    let line = line.trim().trim_end_matches(" HTTP/1.1").to_owned();
    Some(Asked { line, headers, body: String::from_utf8(body).ok()? })
}
