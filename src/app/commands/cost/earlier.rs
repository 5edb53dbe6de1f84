//! `cost --month`: a month that has ended, from its invoice.

use std::fmt::Write;

use jiff::civil::Date;
use serde_json::json;

use super::{account_of, unattributed};
use crate::app::program::console::{Console, Ink, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::subject::Subject;
use crate::model::cluster::{Bill, Observation};

pub async fn show(
    month: Date,
    observation: &Observation,
    subject: Subject<'_>,
    console: Console,
) -> Result<Exit, Failure> {
    let name = month.strftime("%B %Y");
    let Some(invoice) = subject.client().invoice_of(month).await? else {
        let text = format!(
            "there is no invoice for {name}. DigitalOcean issues it at the start of the next month"
        );
        return Err(Failure::new(Exit::Failed, text));
    };
    let account = account_of(subject).await;
    let balancers =
        account.as_ref().map_or(observation.load_balancer.as_slice(), |account| &account.balancers);
    let bill =
        Bill::of_invoice(month, &invoice.items, observation, balancers, |item| match subject {
            Subject::Cluster(session) => item.was_member(session.spec()),
            Subject::Group(watched) => watched.is_account() && item.droplet.is_some(),
        });
    let unattributed = unattributed::find(&invoice.items, observation, subject).await;
    // A base droplet that is not on the invoice may have had a predecessor that still exists.
    let has_base = observation.base.is_some()
        && invoice.items.iter().any(|item| item.droplet == observation.base);
    let bill = match (subject, &account) {
        (Subject::Cluster(_), _) => {
            Bill { is_complete: bill.is_complete && has_base && unattributed.is_empty(), ..bill }
        }
        (_, Some(_)) => Bill { is_complete: false, ..bill },
        // Nothing tells which group a deleted droplet was in.
        (_, None) => Bill { deleted_droplets: None, is_complete: false, ..bill },
    };
    let text = || {
        let title = console.style.paint(Ink::Strong, &safe(&subject.spec().name, console.style));
        let at_least = if bill.is_complete { "" } else { "at least " };
        let mut text =
            format!("{title}, {name}\n  invoiced          {at_least}${:.2}\n", bill.so_far);
        let droplets = [
            ("droplets that exist", Some(bill.droplets)),
            ("deleted droplets", bill.deleted_droplets),
        ];
        let balancer = if balancers.len() == 1 { "load balancer" } else { "load balancers" };
        for (name, part) in
            droplets.into_iter().chain(balancers.first().map(|_| (balancer, bill.load_balancer)))
        {
            let amount =
                part.map_or_else(|| "unknown".to_owned(), |part| format!("${:.2}", part.so_far));
            let _ = writeln!(text, "    {name:<24} {amount}");
        }
        text += &unattributed::describe(&unattributed, console.style);
        if let Some(total) = invoice.total {
            let _ = writeln!(text, "The whole invoice, with all other products, is ${total:.2}.");
        }
        text
    };
    let document = || {
        let mut document = json!(bill);
        (document["cluster"], document["invoice"]) =
            (json!(subject.spec().name), json!(invoice.total));
        document
    };
    console.show(document, text)?;
    Ok(Exit::Done)
}
