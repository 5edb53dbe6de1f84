//! Reads managed databases. Their documents contain passwords, so no error quotes them.

use futures::future;
use serde_json::Value;

use super::Client;
use crate::io::cloud::{ApiRequest, CloudErrorKind, Result};
use crate::model::cluster::{Database, TrustedSource};

const SCOPE: &str = "database:read";

impl Client {
    /// Returns the databases with their trusted sources, or `None` if the token lacks the scope,
    /// which nothing else needs.
    pub(crate) async fn databases(&self) -> Result<Option<Vec<Database>>> {
        match self.list_databases().await {
            Err(error) if matches!(error.kind, CloudErrorKind::MissingScope { .. }) => Ok(None),
            databases => databases.map(Some),
        }
    }

    pub(crate) async fn list_databases(&self) -> Result<Vec<Database>> {
        // The documents, and their passwords, are dropped before the next request.
        let documents = self.list_without_pages(&["databases"], "databases").await?;
        let reads = documents.into_iter().map(|document| {
            let text = |key: &str| document[key].as_str().unwrap_or_default().to_owned();
            self.database_with_sources(text("id"), text("name"))
        });
        future::try_join_all(reads).await
    }

    async fn database_with_sources(&self, id: String, name: String) -> Result<Database> {
        let rules = self.list_without_pages(&["databases", &id, "firewall"], "rules").await?;
        Ok(Database { id, name, sources: rules.iter().map(source).collect() })
    }

    /// Fetches a list that has no pages. A `null` or missing list counts as empty, and so does a
    /// 404, which means that the database was just deleted.
    async fn list_without_pages(&self, segments: &[&str], key: &str) -> Result<Vec<Value>> {
        let request = ApiRequest::get(segments, SCOPE);
        let (status, mut response) = match self.connection.json(&request).await {
            Err(error) if error.is_not_found() => return Ok(Vec::new()),
            response => response?,
        };

        let list = response.as_object_mut().map(|object| object.remove(key).unwrap_or_default());
        match list {
            Some(Value::Array(items)) => Ok(items),
            Some(Value::Null) => Ok(Vec::new()),
            _ => Err(self.connection.invalid_response(
                &request,
                status,
                &format!("it has no list of {key}"),
            )),
        }
    }
}

pub(super) fn may_return_passwords(request: &ApiRequest) -> bool {
    request.scope == SCOPE
}

fn source(rule: &Value) -> TrustedSource {
    let value = match &rule["value"] {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    match rule["type"].as_str() {
        Some("droplet") => TrustedSource::Droplet(value),
        Some("tag") => TrustedSource::Tag(value),
        Some("ip_addr") => TrustedSource::Addresses(value),
        _ => TrustedSource::Other,
    }
}
