//! Checks that the lists agree with each other, and with other ways to read the same thing.

use std::collections::BTreeSet;

use serde_json::Value;

use super::fields::Listed;
use super::survey::Survey;
use super::{Assumption, Detail, Word};
use crate::io::cloud::digitalocean::wire;
use crate::io::cloud::{ApiRequest, Cloud};
use crate::model::cluster::{Droplet, InvoiceItem, Membership, elapsed, is_reserved_tag};

/// No account has this tag, or a droplet with this ID.
const NO_TAG: &str = "dropscale:scope-check";
const NO_DROPLET: &str = "2147483647";

pub async fn check(survey: &mut Survey<'_>, account: &Listed) -> Vec<Assumption> {
    let droplets = account.droplets();
    let mut all =
        vec![check_pages(survey, account).await, check_by_id(survey, droplets.first()).await];
    all.extend(check_tag(survey, account, &droplets).await);
    all.extend(check_missing(survey).await);
    all.extend([check_gpus(account), check_members(account, &droplets), check_prices(account)]);
    all.extend([check_creation(account), check_snapshots(account)]);
    all.extend(check_invoice(survey, account, &droplets));
    all
}

fn list_droplets() -> ApiRequest {
    ApiRequest::get(&["droplets"], "droplet:read")
}

async fn check_pages(survey: &mut Survey<'_>, account: &Listed) -> Assumption {
    let droplets = account.items("droplets");
    let request = list_droplets().with("per_page", 1).with("page", 2);

    let mut holds = None;
    if let Some(second) = droplets.get(1)
        && let Some(page) = survey.get("second_page", request).await
    {
        let keeps_order = page["droplets"][0]["id"] == second["id"];
        let next_link = page["links"]["pages"]["next"].as_str();
        let links_to_third = next_link.is_some_and(|link| link.contains("page=3"));
        let has_third = droplets.len() > 2;
        holds = Some(keeps_order && links_to_third == has_third);
    }
    Assumption::new("pages", "Pages keep the order of a list, and link to the next one", holds)
}

async fn check_by_id(survey: &mut Survey<'_>, listed: Option<&Droplet>) -> Assumption {
    let mut holds = None;
    if let Some(listed) = listed
        && let Some(by_id) = survey.call("droplet_by_id", survey.client.droplet(listed.id)).await
    {
        let has_same_tags = BTreeSet::from_iter(&by_id.tags) == BTreeSet::from_iter(&listed.tags);
        holds = Some(by_id.status == listed.status && has_same_tags);
    }

    Assumption::new(
        "droplet_by_id",
        "A droplet has the same status and tags by ID as in the list",
        holds,
    )
}

/// Compares the list and the count of one tag with the list of all droplets.
async fn check_tag(
    survey: &mut Survey<'_>,
    account: &Listed,
    droplets: &[Droplet],
) -> [Assumption; 2] {
    // GPU droplets come last, and their tags test more. The tags of dropscale may change meanwhile.
    let tag =
        droplets.iter().rev().flat_map(|droplet| &droplet.tags).find(|tag| !is_reserved_tag(tag));
    let knows_all = account.is_complete("droplets") && account.is_complete("gpu_droplets");

    let mut is_listed = None;
    let mut is_counted = None;
    if knows_all && let Some(tag) = tag {
        let expected = ids_with_tag(account, tag);
        let request = ApiRequest::get(&["droplets"], "tag:read").with("tag_name", tag);
        if let Some(page) = survey.list("list_by_tag", request, "droplets").await
            && page.is_complete
        {
            is_listed = Some(ids(page.items.iter()) == expected);
        }
        let count = survey.call("tag_count", survey.client.count_tagged(tag)).await;
        is_counted = count.map(|count| count == expected.len() as u64);
    }

    [
        Assumption::new(
            "list_by_tag",
            "A list by tag has exactly the droplets with that tag",
            is_listed,
        ),
        Assumption::new("tag_count", "A tag counts its droplets", is_counted),
    ]
}

fn ids_with_tag(account: &Listed, tag: &str) -> BTreeSet<String> {
    let items = account.items("droplets").iter().chain(account.items("gpu_droplets"));
    let tag = Value::from(tag);
    ids(items.filter(|item| item["tags"].as_array().is_some_and(|tags| tags.contains(&tag))))
}

fn ids<'a>(items: impl Iterator<Item = &'a Value>) -> BTreeSet<String> {
    items.map(|item| item["id"].to_string()).collect()
}

async fn check_missing(survey: &mut Survey<'_>) -> [Assumption; 2] {
    let request = ApiRequest::get(&["droplets", NO_DROPLET], "droplet:read");
    let droplet_is_404 = survey.is_not_found("no_droplet", request).await;

    let request = ApiRequest::get(&["tags", NO_TAG], "tag:read");
    let tag_is_404 = survey.is_not_found("no_tag", request).await;

    let request = ApiRequest::get(&["droplets"], "tag:read").with("tag_name", NO_TAG);
    let is_empty =
        survey.list("list_by_no_tag", request, "droplets").await.map(|page| page.items.is_empty());

    [
        Assumption::new(
            "not_found",
            "An unknown droplet or tag is answered with 404",
            droplet_is_404.into_iter().chain(tag_is_404),
        ),
        Assumption::new("list_by_no_tag", "The list by an unknown tag is empty", is_empty),
    ]
}

fn check_gpus(account: &Listed) -> Assumption {
    let has_gpu =
        |item: &Value| item["size_slug"].as_str().is_some_and(|slug| slug.starts_with("gpu"));
    let mut cases: Vec<bool> = account.items("gpu_droplets").iter().map(has_gpu).collect();
    if account.items("droplets").iter().any(has_gpu) {
        cases.push(false);
    }

    Assumption::new(
        "gpu_list",
        "`type=gpus` lists the GPU droplets, which the usual list lacks",
        cases,
    )
}

fn check_members(account: &Listed, droplets: &[Droplet]) -> Assumption {
    let mut cases = Vec::new();
    for balancer in account.balancers() {
        if balancer.membership == Membership::ById || balancer.status != "active" {
            continue;
        }
        for droplet in droplets {
            if droplet.region == balancer.region && balancer.sends_to(droplet) {
                cases.push(balancer.has(droplet.id));
            }
        }
    }

    Assumption::new(
        "members_by_tag",
        "A load balancer that selects droplets by tag also lists their IDs",
        cases,
    )
}

fn check_prices(account: &Listed) -> Assumption {
    let sizes_in_use = account.items("droplets").iter().map(|droplet| &droplet["size"]);
    let sizes = account.items("sizes").iter().chain(sizes_in_use);
    let seen: Vec<Word> = sizes.filter_map(hours_per_month).collect();

    let cases = seen.iter().map(|hours| *hours != "other");
    Assumption::new("prices", "A monthly price is that of 672, 730 or 744 hours", cases)
        .with("hours", Detail::words(seen))
}

fn hours_per_month(size: &Value) -> Option<Word> {
    const TOLERANCE_HOURS: f64 = 6.0;
    let hours = size["price_monthly"].as_f64()? / size["price_hourly"].as_f64()?;
    for (word, usual_hours) in [("672", 672.0), ("730", 730.0), ("744", 744.0)] {
        if (hours - usual_hours).abs() < TOLERANCE_HOURS {
            return Some(word);
        }
    }
    Some("other")
}

fn check_creation(account: &Listed) -> Assumption {
    let is_active =
        account.items("droplets").first().is_some_and(|droplet| droplet["status"] == "active");
    let creations =
        account.items("actions").iter().filter(|action| is_active && action["type"] == "create");
    let cases = creations.map(|action| action["completed_at"].is_string());
    Assumption::new(
        "create_action",
        "The action that created a running droplet is completed",
        cases,
    )
}

fn check_snapshots(account: &Listed) -> Assumption {
    let id = |item: &Value| item["id"].to_string().replace('"', "");
    let images: BTreeSet<String> = account.items("images").iter().map(id).collect();
    let snapshots = if account.is_complete("images") { account.items("snapshots") } else { &[] };

    let cases = snapshots.iter().map(|snapshot| images.contains(&id(snapshot)));
    Assumption::new("snapshot_ids", "A snapshot is a private image with the same ID", cases)
}

fn is_on_invoice(droplet: &Droplet, items: &[InvoiceItem]) -> bool {
    items.iter().any(|item| {
        let first_word = item.description.split(' ').next();
        item.droplet == Some(droplet.id) && first_word == Some(&droplet.name)
    })
}

fn check_invoice(survey: &Survey<'_>, account: &Listed, droplets: &[Droplet]) -> [Assumption; 2] {
    const MAX_AGE_HOURS: f64 = 48.0;
    let parse = |item: &Value| wire::parse::<wire::InvoiceItem, InvoiceItem>(item.clone()).ok();
    let items: Vec<InvoiceItem> = account.items("invoice").iter().filter_map(parse).collect();
    let hours_since = |at| elapsed(at, survey.client.clock().now()).as_secs_f64() / 3600.0;

    let billed: Vec<&Droplet> =
        droplets.iter().filter(|droplet| hours_since(droplet.created_at) > MAX_AGE_HOURS).collect();
    let holds = if items.is_empty() || billed.is_empty() {
        None
    } else {
        // One droplet is enough, since others may have been renamed, or belong to Kubernetes.
        Some(billed.iter().any(|droplet| is_on_invoice(droplet, &items)))
    };
    let age = items.iter().filter_map(|item| item.until).max().map(hours_since);

    [
        Assumption::new(
            "invoice_droplets",
            "The invoice has the ID of a droplet, and starts with its name",
            holds,
        ),
        Assumption::new(
            "invoice_delay",
            "The invoice is at most two days old",
            age.map(|age| age <= MAX_AGE_HOURS),
        )
        .with("hours", Detail::number(age.map(f64::round))),
    ]
}
