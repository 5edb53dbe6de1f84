//! `cost`: what the cluster costs this month.

use std::fmt::Write;

use serde_json::{Value, json};

use crate::cloud::{Cloud, CloudErrorKind};
use crate::cluster::{Bill, plural};
use crate::program::console::{Console, Ink, safe};
use crate::program::exit::{Exit, Failure};
use crate::program::subject::Subject;

/// Runs the command.
pub async fn run(subject: Subject<'_>, console: Console) -> Result<Exit, Failure> {
    let (observation, invoice) = futures::future::join(subject.read(false), subject.client().invoice()).await;
    let is_watched = matches!(subject, Subject::Group(_));
    let observation = observation?;
    let lacks_scope = invoice.as_ref().is_err_and(|error| matches!(error.kind, CloudErrorKind::MissingScope { .. }));
    if let (Err(error), false) = (&invoice, lacks_scope) {
        console.warn(&format!("deleted droplets are missing, because the invoice cannot be read: {}", error.explain()));
    }
    let created_at = |id: &_| subject.client().load_balancer_created_at(id);
    let bill = Bill::calculate(&observation, subject.spec(), invoice.as_deref().ok(), created_at);
    // Nothing tells which group a deleted droplet was in.
    let bill = if is_watched { Bill { deleted_droplets: None, is_complete: false, ..bill } } else { bill };
    let text = || {
        let at_least = if bill.is_complete { "" } else { "at least " };
        let month = bill.month.strftime("%B %Y");
        let mut text =
            format!("{}, {month}\n", console.style.paint(Ink::Strong, &safe(&subject.spec().name, console.style)));
        let _ = writeln!(text, "  so far            {at_least}${:.2}", bill.so_far);
        let _ = writeln!(text, "  end of the month  {at_least}${:.2} if nothing changes", bill.forecast);
        let balancer = match &observation.load_balancer {
            Some(balancer) if balancer.is_global() => "global load balancer".to_owned(),
            found => format!("load balancer, {}", plural(found.as_ref().map_or(1, |it| it.nodes as usize), "node")),
        };
        for (name, part) in [
            (plural(observation.members.len(), "droplet"), Some(bill.droplets)),
            ("deleted droplets".to_owned(), bill.deleted_droplets),
            (balancer, bill.load_balancer),
        ]
        .into_iter()
        .take(if !subject.spec().has_load_balancer() && observation.load_balancer.is_none() { 2 } else { 3 })
        {
            let amounts = part.map(|part| format!("${:.2} so far, ${:.2} in the end", part.so_far, part.forecast));
            let _ = writeln!(text, "    {name:<24} {}", amounts.as_deref().unwrap_or("unknown"));
        }
        if lacks_scope && !is_watched {
            text += "Droplets that no longer exist are missing. To include them, add the scope billing:read to the token.\n";
        }
        text
    };
    let document = || {
        let mut document = json!(bill);
        document["cluster"] = Value::from(subject.spec().name.as_str());
        document
    };
    console.show(document, text)?;
    Ok(Exit::Done)
}
