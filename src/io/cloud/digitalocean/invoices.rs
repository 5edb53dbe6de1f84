//! The invoices of months that have ended.

use jiff::civil::Date;

use super::client::{Client, PER_PAGE};
use super::wire;
use crate::io::cloud::{ApiRequest, Result};
use crate::model::cluster::InvoiceItem;

const SCOPE: &str = "billing:read";

pub(crate) struct Invoice {
    /// In US dollars, if known.
    pub total: Option<f64>,
    pub items: Vec<InvoiceItem>,
}

impl Client {
    /// Returns the invoice of the month with this day, if there is one. Several are added up.
    pub(crate) async fn invoice_of(&self, month: Date) -> Result<Option<Invoice>> {
        let (list, period) = (
            ApiRequest::get(&["customers", "my", "invoices"], SCOPE),
            month.strftime("%Y-%m").to_string(),
        );
        let mut invoice = None;
        for listed in self
            .documents(&list, "invoices", PER_PAGE)
            .await?
            .iter()
            .filter(|it| it["invoice_period"] == period)
        {
            let Some(uuid) = listed["invoice_uuid"].as_str().filter(|uuid| !uuid.is_empty()) else {
                return Err(self.connection.invalid_response(&list, 200, "an invoice has no ID"));
            };
            let request = ApiRequest::get(&["customers", "my", "invoices", uuid], SCOPE);
            let items = self.documents(&request, "invoice_items", PER_PAGE).await?;
            let sum = invoice.get_or_insert(Invoice { total: Some(0.0), items: Vec::new() });
            sum.items.extend(self.parse_all::<wire::InvoiceItem, InvoiceItem>(&request, items)?);
            let amount = listed["amount"]
                .as_str()
                .and_then(|it| it.parse().ok())
                .filter(|it: &f64| it.is_finite());
            sum.total = sum.total.zip(amount).map(|(total, amount)| total + amount);
        }
        Ok(invoice)
    }
}
