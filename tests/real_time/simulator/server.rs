//! A simulated API with a manual clock, and a minimal HTTP client.

use std::sync::Arc;
use std::time::Duration;

use dropscale::simulator::{ApiFault, Scenario, SharedWorld};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::poll;
use crate::simulated_api::{Api, ManualClock};

/// The start of each simulation: Thu, 28 May 2026 20:26:40 GMT.
pub const EPOCH: i64 = 1_780_000_000;

pub struct Server {
    pub api: Api,
    pub clock: Arc<ManualClock>,
}

/// A response.
#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    pub head: String,
    pub text: String,
    pub body: Value,
}

impl Answer {
    pub fn header(&self, name: &str) -> Option<&str> {
        let line =
            self.head.lines().find(|line| line.to_lowercase().starts_with(&format!("{name}:")))?;
        Some(line.split_once(':')?.1.trim())
    }
}

impl Server {
    /// Starts an API with one base droplet, one clone, and these settings.
    pub fn start(settings: &str) -> Self {
        let text = format!("description = \"a test\"\n{settings}\n[workload]\nbase = 40.0\n");
        let clock = ManualClock::starting_at(EPOCH);
        let world =
            SharedWorld::new(&Scenario::parse(&text, "test").unwrap(), 1, clock.clone()).unwrap();
        Self { api: Api::serve(world), clock }
    }

    /// The host and port.
    pub fn address(&self) -> &str {
        self.api.url.strip_prefix("http://").unwrap()
    }

    pub fn pass(&self, seconds: u64) {
        self.clock.advance(Duration::from_secs(seconds));
    }

    /// Injects a fault into the next request only.
    pub fn inject_once(&self, fault: ApiFault) {
        let mut fault = Some(fault);
        self.api.world.with(|world| world.inject(move |_| fault.take().unwrap_or_default()));
    }

    pub async fn get(&self, path: &str) -> Answer {
        self.ask("GET", path, "").await
    }

    pub async fn ask(&self, method: &str, path: &str, body: &str) -> Answer {
        self.send(method, path, "authorization: Bearer simulated\r\n", body).await.unwrap()
    }

    /// Sends a request with these headers. Returns `None` if the connection closes without a
    /// response.
    pub async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &str,
        body: &str,
    ) -> Option<Answer> {
        let mut stream = TcpStream::connect(self.address()).await.unwrap();
        let (host, length) = (self.address(), body.len());
        let request = format!(
            "{method} {path} HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\ncontent-length: \
             {length}\r\n{headers}\r\n{body}"
        );
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut bytes = Vec::new();
        let read = tokio::time::timeout(poll::PATIENCE, stream.read_to_end(&mut bytes)).await;
        if read.expect("an response in time").is_err() || bytes.is_empty() {
            return None;
        }
        let response = String::from_utf8(bytes).unwrap();
        let (head, text) = response.split_once("\r\n\r\n").unwrap();
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        let body = serde_json::from_str(text).unwrap_or_default();
        Some(Answer { status, head: head.to_owned(), text: text.to_owned(), body })
    }
}
