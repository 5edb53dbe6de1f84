//! A server in front of the simulated API that gives load balancers what only real ones have, such
//! as TLS passthrough.

use std::io;
use std::net::SocketAddr;

use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::header::CONTENT_LENGTH;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::TcpListener;

use crate::Result;

/// Passes requests on to `api`, and sets these fields in each load balancer of a response.
pub async fn serve(listener: TcpListener, api: SocketAddr, fields: Value) -> io::Result<()> {
    let client = local_client().map_err(io::Error::other)?;
    loop {
        let (stream, _) = listener.accept().await?;
        let client = client.clone();
        let fields = fields.clone();
        tokio::spawn(async move {
            let service = service_fn(|request| forward(&client, api, &fields, request));
            // The connection fails when the program ends in the middle of a request.
            let _ = http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
        });
    }
}

/// Returns a client for servers on this machine.
pub fn local_client() -> reqwest::Result<reqwest::Client> {
    #[expect(deprecated, reason = "dropscale uses the same provider")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    reqwest::Client::builder().no_proxy().tls_certs_only([]).build()
}

async fn forward(
    client: &reqwest::Client,
    api: SocketAddr,
    fields: &Value,
    request: Request<Incoming>,
) -> Result<Response<Full<Bytes>>> {
    let (head, body) = request.into_parts();
    let request = client.request(head.method, format!("http://{api}{}", head.uri));
    let body = body.collect().await?.to_bytes();
    let original = request.headers(head.headers).body(body).send().await?;

    let mut response = Response::new(Full::default());
    *response.status_mut() = original.status();
    response.headers_mut().clone_from(original.headers());
    response.headers_mut().remove(CONTENT_LENGTH);

    let mut body = original.bytes().await?;
    if let Ok(mut document) = serde_json::from_slice(&body) {
        set_fields(&mut document, fields);
        body = document.to_string().into();
    }
    *response.body_mut() = Full::new(body);
    Ok(response)
}

fn set_fields(document: &mut Value, fields: &Value) {
    // The cluster's load balancer is the only one in these cases.
    for pointer in ["/load_balancer", "/load_balancers/0"] {
        if let Some(Value::Object(balancer)) = document.pointer_mut(pointer)
            && let Value::Object(fields) = fields
        {
            balancer.extend(fields.clone());
        }
    }
}
