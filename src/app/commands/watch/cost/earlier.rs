//! `cost --month`: a month that has ended, from its invoice.

use std::fmt::Write;

use jiff::civil::Date;
use serde_json::json;

use super::{account_of, unattributed};
use crate::app::program::console::{Console, Style, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::subject::Subject;
use crate::model::cluster::{Bill, BillPart, InvoiceItem, Observation};
use crate::util::ink::Ink;

pub async fn show(
    month: Date,
    observation: &Observation,
    subject: Subject<'_>,
    console: Console,
) -> Result<Exit, Failure> {
    let month_name = month.strftime("%B %Y");
    let Some(invoice) = subject.client().invoice_of(month).await? else {
        let text = format!(
            "there is no invoice for {month_name}. DigitalOcean issues it at the start of the \
             next month"
        );
        return Err(Failure::new(Exit::Failed, text));
    };

    let account = account_of(subject).await;
    let balancers = match &account {
        Some(account) => &account.balancers[..],
        None => observation.load_balancer.as_slice(),
    };
    let mut bill = Bill::of_invoice(month, &invoice.items, observation, balancers, |item| {
        belongs_to(item, subject)
    });
    let unattributed = unattributed::find(&invoice.items, observation, subject).await;
    if !unattributed.is_empty() || !includes_base_droplet(&invoice.items, observation) {
        bill.is_complete = false;
    }
    if let Subject::Group(watched) = subject {
        bill.is_complete = false;
        if !watched.is_account() {
            // Nothing tells which group a deleted droplet was in.
            bill.deleted_droplets = None;
        }
    }

    let name = &subject.spec().name;
    let mut text = format!("{}, {month_name}\n", title(name, console.style));
    text += &describe(&bill, balancers.len());
    text += &unattributed::describe(&unattributed, console.style);
    if let Some(total) = invoice.total {
        let _ = writeln!(text, "The whole invoice, with all other products, is ${total:.2}.");
    }

    let mut document = json!(bill);
    document["cluster"] = json!(name);
    document["invoice"] = json!(invoice.total);
    console.show(|| document, || text)?;
    Ok(Exit::Done)
}

fn belongs_to(item: &InvoiceItem, subject: Subject<'_>) -> bool {
    match subject {
        Subject::Cluster(session) => item.was_member(session.spec()),
        Subject::Group(watched) => watched.is_account() && item.droplet.is_some(),
    }
}

/// Returns true if the base droplet is on the invoice. If not, a predecessor's cost may be missing.
fn includes_base_droplet(invoice: &[InvoiceItem], observation: &Observation) -> bool {
    observation.base.is_some() && invoice.iter().any(|item| item.droplet == observation.base)
}

fn title(name: &str, style: Style) -> String {
    style.paint(Ink::Strong, &safe(name, style))
}

fn describe(bill: &Bill, balancer_count: usize) -> String {
    let at_least = if bill.is_complete { "" } else { "at least " };
    let mut text = format!("  invoiced          {at_least}${:.2}\n", bill.so_far);

    text += &part_line("droplets that exist", Some(bill.droplets));
    text += &part_line("deleted droplets", bill.deleted_droplets);
    if balancer_count > 0 {
        let label = if balancer_count == 1 { "load balancer" } else { "load balancers" };
        text += &part_line(label, bill.load_balancer);
    }
    text
}

fn part_line(label: &str, part: Option<BillPart>) -> String {
    match part {
        Some(part) => format!("    {label:<24} ${:.2}\n", part.so_far),
        None => format!("    {label:<24} unknown\n"),
    }
}
