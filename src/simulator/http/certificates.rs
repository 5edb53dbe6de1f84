//! Answers requests about certificates and domains.

use serde_json::{Value, json};

use super::documents::time;
use super::request::{Request, Response};
use crate::simulator::world::{Certificate, DNS_ZONE, TlsSettings};
use crate::simulator::{ApiError, World};

pub fn respond(world: &mut World, request: &Request) -> Result<Response, ApiError> {
    let now_ms = world.now_ms();
    let body =
        |certificate: &Certificate| Some(json!({ "certificate": document(certificate, now_ms) }));
    match (request.method, request.segments().as_slice()) {
        ("GET", ["domains"]) => {
            request.page("domains", &[DNS_ZONE], |name| json!({ "name": name, "ttl": 1800 }))
        }
        ("GET", ["certificates"]) => {
            request.page("certificates", world.certificates(), |certificate| {
                document(certificate, now_ms)
            })
        }
        ("GET", ["certificates", id]) => Ok((200, body(world.certificate(id)?))),
        ("POST", ["certificates"]) => Ok((201, body(&create(world, request)?))),
        _ => Err(ApiError::not_found()),
    }
}

fn create(world: &mut World, request: &Request) -> Result<Certificate, ApiError> {
    let name = request.text("name")?;
    if request.body["type"] != "lets_encrypt" {
        // An upload must have both fields, although the simulation ignores their content.
        request.text("private_key")?;
        request.text("leaf_certificate")?;
        return world.create_certificate(name, &[]);
    }

    let domains: Vec<&str> = request.body["dns_names"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .collect();
    if domains.is_empty() {
        return Err(ApiError::unprocessable("dns_names is required"));
    }
    world.create_certificate(name, &domains)
}

/// Reads the settings from the request that creates a load balancer.
pub fn tls_settings(request: &Request) -> TlsSettings {
    let mut rules = request.body["forwarding_rules"].as_array().into_iter().flatten();
    let https =
        rules.find(|rule| rule["entry_protocol"] == "https" && rule["tls_passthrough"] != true);
    TlsSettings {
        certificate_id: https
            .map(|rule| rule["certificate_id"].as_str().unwrap_or_default().to_owned()),
        redirects_http: request.body["redirect_http_to_https"] == true,
        disables_dns_records: request.body["disable_lets_encrypt_dns_records"] == true,
    }
}

fn document(certificate: &Certificate, now_ms: i64) -> Value {
    let is_issued = certificate.issued_at_ms <= now_ms;
    let not_after =
        if is_issued { time(certificate.expires_at_ms) } else { "0001-01-01T00:00:00Z".to_owned() };
    json!({
        "id": certificate.id,
        "name": certificate.name,
        "type": if certificate.is_managed { "lets_encrypt" } else { "custom" },
        "dns_names": if certificate.is_managed { json!(certificate.domains) } else { json!([""]) },
        "state": if is_issued { "verified" } else { "pending" },
        "not_after": not_after,
    })
}
