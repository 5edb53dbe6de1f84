//! `cost`: shows what the cluster, a group or the account costs this month. `earlier` shows a past
//! month, from its invoice.

mod earlier;
mod unattributed;

use std::fmt::Write;

use clap::Args;
use jiff::tz::TimeZone;
use serde_json::{Value, json};

use crate::app::program::console::{Console, Style, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::subject::Subject;
use crate::control::observe::read_unneeded_snapshots;
use crate::io::cloud::{Cloud, CloudErrorKind};
use crate::model::cluster::{Bill, BillPart, InvoiceItem, Observation, Resources};
use crate::model::release::UnneededSnapshot;
use crate::util::amount::plural;
use crate::util::ink::Ink;
use crate::util::month::WantedMonth;

#[derive(Debug, Clone, Default, Args)]
pub struct CostArgs {
    /// Show the whole account instead of the configured cluster
    #[arg(long)]
    pub all: bool,
    /// Show an earlier month from its invoice: 2026-11, November or last
    #[arg(long, value_name = "MONTH")]
    pub(crate) month: Option<WantedMonth>,
}

pub async fn run(args: &CostArgs, subject: Subject<'_>, console: Console) -> Result<Exit, Failure> {
    let with_health = false;
    let observation = subject.read(with_health).await?;

    // Only the server's clock tells which month this is.
    let current = observation.at.to_zoned_datetime(TimeZone::UTC).date().first_of_month();
    let month = args.month.map_or(current, |month| month.resolve(current));
    if month > current {
        let text = format!("{} has not started yet", month.strftime("%B %Y"));
        return Err(Failure::new(Exit::Usage, text));
    }

    if month == current {
        show_current(&observation, subject, console).await
    } else {
        earlier::show(month, &observation, subject, console).await
    }
}

async fn show_current(
    observation: &Observation,
    subject: Subject<'_>,
    console: Console,
) -> Result<Exit, Failure> {
    let invoice = subject.client().invoice().await;
    let lacks_scope = invoice
        .as_ref()
        .is_err_and(|error| matches!(error.kind, CloudErrorKind::MissingScope { .. }));
    if !lacks_scope && let Err(error) = &invoice {
        console.warn(&format!(
            "deleted droplets are missing, because the invoice cannot be read: {}",
            error.explain()
        ));
    }

    let items = invoice.as_deref().ok();
    let account = account_of(subject).await;
    let mut bill = calculate(observation, subject, account.as_ref(), items);
    let unattributed = unattributed::find(items.unwrap_or_default(), observation, subject).await;
    if !unattributed.is_empty() {
        bill.is_complete = false;
    }
    let unneeded = unneeded_snapshots(subject, observation, console).await;

    let month =
        CurrentMonth { subject, observation, account, bill, unattributed, unneeded, lacks_scope };
    console.show(|| month.document(), || month.text(console.style))?;
    Ok(Exit::Done)
}

fn calculate(
    observation: &Observation,
    subject: Subject<'_>,
    account: Option<&Resources>,
    invoice: Option<&[InvoiceItem]>,
) -> Bill {
    if let Some(account) = account {
        return Bill::of_account(observation, &account.balancers, invoice);
    }

    let bill = Bill::new(observation, subject.spec(), invoice);
    match subject {
        Subject::Cluster(_) => bill,
        // Nothing tells which group a deleted droplet was in.
        Subject::Group(_) => Bill { deleted_droplets: None, is_complete: false, ..bill },
    }
}

/// What `cost` shows about this month.
struct CurrentMonth<'a> {
    subject: Subject<'a>,
    observation: &'a Observation,
    /// The resources of the account, if the subject is the whole account.
    account: Option<Resources>,
    bill: Bill,
    /// The names of deleted droplets that may have belonged to the cluster.
    unattributed: Vec<&'a str>,
    unneeded: Option<Vec<UnneededSnapshot>>,
    /// Whether the token lacks the scope to read the invoice.
    lacks_scope: bool,
}

impl CurrentMonth<'_> {
    fn document(&self) -> Value {
        let mut document = json!(self.bill);
        document["cluster"] = json!(self.subject.spec().name);
        document["unneeded_snapshots"] = match &self.unneeded {
            Some(all) => json!({ "count": all.len(), "monthly": UnneededSnapshot::monthly(all) }),
            None => Value::Null,
        };
        document
    }

    fn text(&self, style: Style) -> String {
        let bill = &self.bill;
        let title = style.paint(Ink::Strong, &safe(&self.subject.spec().name, style));
        let mut text = format!("{title}, {}\n", bill.month.strftime("%B %Y"));

        let at_least = if bill.is_complete { "" } else { "at least " };
        let Bill { so_far, forecast, .. } = bill;
        let _ = writeln!(text, "  so far            {at_least}${so_far:.2}");
        let _ = writeln!(text, "  end of the month  {at_least}${forecast:.2} if nothing changes");

        text += &part_line(&plural(self.observation.members.len(), "droplet"), Some(bill.droplets));
        text += &part_line("deleted droplets", bill.deleted_droplets);
        if let Some(label) = self.balancer_label() {
            text += &part_line(&label, bill.load_balancer);
        }
        text + &self.describe_omissions(style)
    }

    /// Returns the label of the load balancers' line, or `None` if there are none to pay for.
    fn balancer_label(&self) -> Option<String> {
        if let Some(account) = &self.account {
            return match account.balancers.len() {
                0 => None,
                count => Some(plural(count, "load balancer")),
            };
        }

        let nodes = match &self.observation.load_balancer {
            Some(balancer) if balancer.is_global() => {
                return Some("global load balancer".to_owned());
            }
            Some(balancer) => balancer.nodes as usize,
            None if self.subject.spec().has_load_balancer() => 1,
            None => return None,
        };
        Some(format!("load balancer, {}", plural(nodes, "node")))
    }

    /// Lists the costs that the bill does not include.
    fn describe_omissions(&self, style: Style) -> String {
        let mut text = unattributed::describe(&self.unattributed, style);
        if self.account.is_some() {
            text +=
                "Global load balancers, volumes, databases and other products are not included.\n";
        }

        let is_one_group = matches!(self.subject, Subject::Group(_)) && self.account.is_none();
        if self.lacks_scope && !is_one_group {
            text += "Droplets that no longer exist are missing. To include them, add the scope \
                     billing:read to the token.\n";
        }

        if let Some(snapshots) = &self.unneeded
            && !snapshots.is_empty()
        {
            let cost = UnneededSnapshot::describe_cost(snapshots);
            let count = plural(snapshots.len(), "snapshot");
            let _ = writeln!(
                text,
                "You also pay {cost} for {count} that the cluster does not need. `{}` lists them.",
                self.subject.command_flags().command("doctor")
            );
        }
        text
    }
}

fn part_line(label: &str, part: Option<BillPart>) -> String {
    let amounts = match part {
        Some(part) => format!("${:.2} so far, ${:.2} in the end", part.so_far, part.forecast),
        None => "unknown".to_owned(),
    };
    format!("    {label:<24} {amounts}\n")
}

async fn account_of(subject: Subject<'_>) -> Option<Resources> {
    match subject {
        Subject::Group(watched) if watched.is_account() => Some(watched.resources().await),
        _ => None,
    }
}

/// Returns the snapshots that a cluster does not need, or `None` if they are unknown.
async fn unneeded_snapshots(
    subject: Subject<'_>,
    observation: &Observation,
    console: Console,
) -> Option<Vec<UnneededSnapshot>> {
    let Subject::Cluster(session) = subject else { return None };
    let retention = &session.policy().snapshots;
    match read_unneeded_snapshots(subject.client(), observation, session.spec(), retention).await {
        Ok(unneeded) => Some(unneeded),
        Err(error) => {
            let text = format!("cannot tell which snapshots are still needed: {error}");
            console.warn(&safe(&text, console.style));
            None
        }
    }
}
