//! The invoices of months that have ended.

use jiff::civil::Date;
use serde_json::Value;

use super::client::{Client, PER_PAGE};
use super::wire;
use crate::io::cloud::{ApiRequest, Result};
use crate::model::cluster::InvoiceItem;

const SCOPE: &str = "billing:read";

pub(crate) struct Invoice {
    /// The total in US dollars, if it is known.
    pub total: Option<f64>,
    pub items: Vec<InvoiceItem>,
}

impl Client {
    /// Returns the invoice of the month with this day, if there is one. Several are added up.
    pub(crate) async fn invoice_of(&self, month: Date) -> Result<Option<Invoice>> {
        let request = ApiRequest::get(&["customers", "my", "invoices"], SCOPE);
        let period = month.strftime("%Y-%m").to_string();
        let mut summaries = self.documents(&request, "invoices", PER_PAGE).await?;
        summaries.retain(|summary| summary["invoice_period"] == period);
        if summaries.is_empty() {
            return Ok(None);
        }

        let mut items = Vec::new();
        for summary in &summaries {
            let uuid = summary["invoice_uuid"].as_str().unwrap_or_default();
            if uuid.is_empty() {
                return Err(self.connection.invalid_response(
                    &request,
                    200,
                    "an invoice has no ID",
                ));
            }
            items.extend(self.invoice_items(uuid).await?);
        }
        Ok(Some(Invoice { total: total_amount(&summaries), items }))
    }

    async fn invoice_items(&self, uuid: &str) -> Result<Vec<InvoiceItem>> {
        let request = ApiRequest::get(&["customers", "my", "invoices", uuid], SCOPE);
        let documents = self.documents(&request, "invoice_items", PER_PAGE).await?;
        self.parse_all::<wire::InvoiceItem, _>(&request, documents)
    }
}

/// Adds up the amounts of invoices. Returns `None` if any amount is unreadable.
fn total_amount(summaries: &[Value]) -> Option<f64> {
    let mut total = 0.0;
    for summary in summaries {
        let amount: f64 = summary["amount"].as_str()?.parse().ok()?;
        if !amount.is_finite() {
            return None;
        }
        total += amount;
    }
    Some(total)
}
