//! `cost`: what the cluster, a group or the account costs this month. `earlier` shows another one.

mod earlier;
mod unattributed;

use std::fmt::Write;

use clap::Args;
use jiff::tz::TimeZone;
use serde_json::{Value, json};

use crate::app::program::console::{Console, Ink, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::subject::Subject;
use crate::control::observe::read_unneeded_snapshots;
use crate::io::cloud::{CloudErrorKind, DynCloud};
use crate::model::cluster::{Bill, Observation, Resources, plural};
use crate::model::release::UnneededSnapshot;
use crate::util::month::WantedMonth;

#[derive(Debug, Clone, Default, Args)]
pub struct CostArgs {
    /// Show the whole account instead of the configured cluster
    #[arg(long)]
    pub all: bool,
    /// Show an earlier month from its invoice: 2026-11, November or last
    #[arg(long, value_name = "MONTH")]
    pub month: Option<WantedMonth>,
}

pub async fn run(args: &CostArgs, subject: Subject<'_>, console: Console) -> Result<Exit, Failure> {
    // Only the server's clock tells which month this is.
    let observation = subject.read(false).await?;
    let current = observation.at.to_zoned_datetime(TimeZone::UTC).date().first_of_month();
    match args.month.map(|month| month.resolve(current)).filter(|month| *month != current) {
        Some(month) if month > current => Err(Failure::new(
            Exit::Usage,
            format!("{} has not started yet", month.strftime("%B %Y")),
        )),
        Some(month) => earlier::show(month, &observation, subject, console).await,
        None => show_current(&observation, subject, console).await,
    }
}

async fn show_current(
    observation: &Observation,
    subject: Subject<'_>,
    console: Console,
) -> Result<Exit, Failure> {
    let invoice = subject.client().invoice().await;
    let is_watched = matches!(subject, Subject::Group(_));
    let lacks_scope = invoice
        .as_ref()
        .is_err_and(|error| matches!(error.kind, CloudErrorKind::MissingScope { .. }));
    if let (Err(error), false) = (&invoice, lacks_scope) {
        console.warn(&format!(
            "deleted droplets are missing, because the invoice cannot be read: {}",
            error.explain()
        ));
    }
    let billing = |id: &_| subject.client().load_balancer_billing(id);
    let (invoice, account) = (invoice.as_deref().ok(), account_of(subject).await);
    let is_part = is_watched && account.is_none();
    let mut bill = match &account {
        Some(account) => Bill::of_account(observation, &account.balancers, invoice, billing),
        // Nothing tells which group a deleted droplet was in.
        None if is_part => {
            let bill = Bill::calculate(observation, subject.spec(), invoice, billing);
            Bill { deleted_droplets: None, is_complete: false, ..bill }
        }
        None => Bill::calculate(observation, subject.spec(), invoice, billing),
    };
    let unattributed = unattributed::find(invoice.unwrap_or_default(), observation, subject).await;
    bill.is_complete &= unattributed.is_empty();

    let unneeded = unneeded_snapshots(subject, observation, console).await;
    let text = || {
        let at_least = if bill.is_complete { "" } else { "at least " };
        let month = bill.month.strftime("%B %Y");
        let mut text = format!(
            "{}, {month}\n",
            console.style.paint(Ink::Strong, &safe(&subject.spec().name, console.style))
        );
        let _ = writeln!(text, "  so far            {at_least}${:.2}", bill.so_far);
        let _ = writeln!(
            text,
            "  end of the month  {at_least}${:.2} if nothing changes",
            bill.forecast
        );
        let balancer = match (&account, &observation.load_balancer) {
            (Some(account), _) => {
                account.balancers.first().map(|_| plural(account.balancers.len(), "load balancer"))
            }
            (None, None) if !subject.spec().has_load_balancer() => None,
            (None, Some(balancer)) if balancer.is_global() => {
                Some("global load balancer".to_owned())
            }
            (None, found) => Some(format!(
                "load balancer, {}",
                plural(found.as_ref().map_or(1, |it| it.nodes as usize), "node")
            )),
        };
        let droplets = [
            (plural(observation.members.len(), "droplet"), Some(bill.droplets)),
            ("deleted droplets".to_owned(), bill.deleted_droplets),
        ];
        for (name, part) in
            droplets.into_iter().chain(balancer.map(|name| (name, bill.load_balancer)))
        {
            let amounts = part.map(|part| {
                format!("${:.2} so far, ${:.2} in the end", part.so_far, part.forecast)
            });
            let _ = writeln!(text, "    {name:<24} {}", amounts.as_deref().unwrap_or("unknown"));
        }
        text += &unattributed::describe(&unattributed, console.style);
        if account.is_some() {
            text +=
                "Global load balancers, volumes, databases and other products are not included.\n";
        }
        if lacks_scope && !is_part {
            text += "Droplets that no longer exist are missing. To include them, add the scope \
                     billing:read to the token.\n";
        }
        if let Some(all @ [_, ..]) = unneeded.as_deref() {
            let (cost, count) =
                (UnneededSnapshot::describe_cost(all), plural(all.len(), "snapshot"));
            let _ = writeln!(
                text,
                "You also pay {cost} for {count} that the cluster does not need. `dropscale \
                 doctor` lists them."
            );
        }
        text
    };
    let document = || {
        let mut document = json!(bill);
        document["cluster"] = Value::from(subject.spec().name.as_str());
        document["unneeded_snapshots"] =
            json!(unneeded.as_ref().map(
                |all| json!({ "count": all.len(), "monthly": UnneededSnapshot::monthly(all) })
            ));
        document
    };
    console.show(document, text)?;
    Ok(Exit::Done)
}

async fn account_of(subject: Subject<'_>) -> Option<Resources> {
    match subject {
        Subject::Group(watched) if watched.is_account() => Some(watched.resources().await),
        _ => None,
    }
}

/// Returns `None` if that is unknown.
async fn unneeded_snapshots(
    subject: Subject<'_>,
    observation: &Observation,
    console: Console,
) -> Option<Vec<UnneededSnapshot>> {
    let Subject::Cluster(session) = subject else { return None };
    let unneeded = read_unneeded_snapshots(
        subject.client(),
        observation,
        session.spec(),
        &session.snapshot_retention(),
    )
    .await;
    let warn = |error: &_| {
        console.warn(&safe(
            &format!("cannot tell which snapshots are still needed: {error}"),
            console.style,
        ));
    };
    unneeded.inspect_err(warn).ok()
}
