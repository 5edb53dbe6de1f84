//! Lists and orders certificates. DNS is only read.

use jiff::Timestamp;
use serde::Deserialize;

use super::client::{Client, PER_PAGE};
use crate::io::cloud::{AccountCertificate, ApiRequest, CertificateState, NewCertificate, Result};

impl Client {
    pub(crate) async fn certificates(&self) -> Result<Vec<AccountCertificate>> {
        let request = ApiRequest::get(&["certificates"], "certificate:read");
        let documents = self.documents(&request, "certificates", PER_PAGE).await?;
        self.parse_all::<Document, _>(&request, documents)
    }

    pub(crate) async fn account_certificate(&self, id: &str) -> Result<AccountCertificate> {
        let request = ApiRequest::get(&["certificates", id], "certificate:read");
        self.one::<Document, _>(request, "certificate").await
    }

    pub(crate) async fn order_certificate(
        &self,
        new: &NewCertificate,
    ) -> Result<AccountCertificate> {
        self.one::<Document, _>(ApiRequest::order_certificate(new), "certificate").await
    }

    /// Notes that an order was only refused because another run has made it.
    pub(crate) fn forget_refused_order(&self, new: &NewCertificate) {
        self.connection.forget_refusal(&ApiRequest::order_certificate(new));
    }

    /// Returns the domains whose DNS the account manages.
    pub(crate) async fn dns_zones(&self) -> Result<Vec<String>> {
        let request = ApiRequest::get(&["domains"], "domain:read");
        let zones = self.documents(&request, "domains", PER_PAGE).await?;
        Ok(zones
            .iter()
            .filter_map(|zone| zone["name"].as_str())
            .map(str::to_ascii_lowercase)
            .collect())
    }
}

#[derive(Deserialize)]
struct Document {
    id: String,
    name: String,
    state: String,
    dns_names: Option<Vec<String>>,
    not_after: Option<String>,
    #[serde(rename = "type")]
    kind: Option<String>,
}

impl TryFrom<Document> for AccountCertificate {
    type Error = String;

    fn try_from(document: Document) -> std::result::Result<Self, String> {
        let state = match document.state.as_str() {
            "verified" => CertificateState::Issued,
            "error" => CertificateState::Failed,
            _ => CertificateState::Pending,
        };

        // Until a certificate is issued, its date is a placeholder.
        let mut expires_at = None;
        if state == CertificateState::Issued {
            let date = document.not_after.and_then(|text| text.parse::<Timestamp>().ok());
            expires_at = Some(date.ok_or("it has no expiry date")?);
        }

        // An uploaded certificate can have one empty name.
        let names = document.dns_names.iter().flatten().filter(|name| !name.is_empty());
        Ok(Self {
            domains: names.map(|name| name.to_ascii_lowercase()).collect(),
            is_managed: document.kind.as_deref() == Some("lets_encrypt"),
            id: document.id,
            name: document.name,
            state,
            expires_at,
        })
    }
}
