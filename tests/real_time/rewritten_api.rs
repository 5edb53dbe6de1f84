//! A server in front of the simulated API that changes its JSON, for what only real accounts
//! contain.

use std::fmt::Write as _;
use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::Value;

use crate::cloud::server::{Asked, Server, with_headers};
use crate::simulated_api::Api;

/// Starts a server that passes requests on. `rewrite` gets the path after `/v2/` with its query,
/// and the JSON of the response. It can set another status by replacing the JSON with that number.
pub fn rewritten(api: &Api, rewrite: impl Fn(&str, &mut Value) + Send + Sync + 'static) -> Server {
    let address = api.url.trim_start_matches("http://").to_owned();
    Server::start(move |asked, _| {
        let (status, headers, body) = forward(&address, asked);
        let Ok(mut body) = serde_json::from_str(&body) else {
            return with_headers(status, &headers, body.as_bytes());
        };
        rewrite(asked.line.split_once("/v2/").unwrap().1, &mut body);
        match body.as_u64() {
            Some(status) => with_headers(status.try_into().unwrap(), &headers, b"{}"),
            None => with_headers(status, &headers, body.to_string().as_bytes()),
        }
    })
}

/// Like [`rewritten`], for the requests that the simulator does not know: a response of `rewrite`
/// has the status 200.
pub fn extended(api: &Api, rewrite: impl Fn(&str, &mut Value) + Send + Sync + 'static) -> Server {
    let address = api.url.trim_start_matches("http://").to_owned();
    Server::start(move |asked, _| {
        let (status, headers, body) = forward(&address, asked);
        let Ok(original) = serde_json::from_str::<Value>(&body) else {
            return with_headers(status, &headers, body.as_bytes());
        };
        let mut body = original.clone();
        rewrite(asked.line.split_once("/v2/").unwrap().1, &mut body);
        let status = if status == 404 && body != original { 200 } else { status };
        with_headers(
            body.as_u64().map_or(status, |it| it.try_into().unwrap()),
            &headers,
            body.to_string().as_bytes(),
        )
    })
}

pub fn forward(address: &str, asked: &Asked) -> (u16, String, String) {
    let mut stream = TcpStream::connect(address).unwrap();
    let headers = asked.headers.replace("bearer", "Bearer");
    write!(stream, "{} HTTP/1.1\r\n{headers}connection: close\r\n\r\n{}", asked.line, asked.body)
        .unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    let mut headers = String::new();
    for line in
        head.lines().filter(|line| line.starts_with("date") || line.starts_with("ratelimit"))
    {
        write!(headers, "{line}\r\n").unwrap();
    }
    (head.split(' ').nth(1).unwrap().parse().unwrap(), headers, body.to_owned())
}

/// Returns the items of a list, or the single item, whose key is the same without the `s`.
pub fn items<'a>(body: &'a mut Value, key: &str) -> Vec<&'a mut Value> {
    let found = body.as_object_mut().into_iter().flatten().find(|(name, _)| key.starts_with(*name));
    match found {
        Some((_, Value::Array(list))) => list.iter_mut().collect(),
        Some((_, item)) => vec![item],
        None => Vec::new(),
    }
}

/// Removes a field of an object.
pub fn remove(object: &mut Value, key: &str) {
    object.as_object_mut().unwrap().remove(key);
}
