//! Reads managed databases. Their documents contain passwords, so no error quotes them.

use futures::future;
use serde_json::Value;

use super::Client;
use crate::io::cloud::{ApiRequest, CloudErrorKind, Result};
use crate::model::cluster::{Database, TrustedSource};

const SCOPE: &str = "database:read";

impl Client {
    /// Returns the databases with their trusted sources, or `None` if the token lacks the scope, which nothing else needs.
    pub(crate) async fn databases(&self) -> Result<Option<Vec<Database>>> {
        let listed = match self.list_without_pages(&["databases"], "databases").await {
            Err(error) if matches!(error.kind, CloudErrorKind::MissingScope { .. }) => return Ok(None),
            listed => listed?,
        };
        let read = async |database: &Value| {
            let [id, name] = ["id", "name"].map(|key| database[key].as_str().unwrap_or_default().to_owned());
            let rules = self.list_without_pages(&["databases", &id, "firewall"], "rules").await?;
            Ok(Database { id, name, sources: rules.iter().map(source).collect() })
        };
        future::try_join_all(listed.iter().map(read)).await.map(Some)
    }

    /// An empty list is `null` or missing here, and a database that was just deleted has none.
    async fn list_without_pages(&self, segments: &[&str], key: &str) -> Result<Vec<Value>> {
        let request = ApiRequest::get(segments, SCOPE);
        let (status, mut response) = match self.connection.json(&request).await {
            Err(error) if error.is_not_found() => return Ok(Vec::new()),
            response => response?,
        };
        match response.as_object_mut().map(|object| object.remove(key).unwrap_or_default()) {
            Some(Value::Array(items)) => Ok(items),
            Some(Value::Null) => Ok(Vec::new()),
            _ => Err(self.connection.invalid_response(&request, status, &format!("it has no list of {key}"))),
        }
    }
}

fn source(rule: &Value) -> TrustedSource {
    let value = rule["value"].as_str().map_or_else(|| rule["value"].to_string(), str::to_owned);
    match rule["type"].as_str() {
        Some("droplet") => TrustedSource::Droplet(value),
        Some("tag") => TrustedSource::Tag(value),
        Some("ip_addr") => TrustedSource::Addresses(value),
        _ => TrustedSource::Other,
    }
}
