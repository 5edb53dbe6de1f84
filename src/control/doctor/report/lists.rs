//! Checks that the lists agree with each other, and with other ways to read the same thing.

use std::collections::BTreeSet;

use serde_json::Value;

use super::fields::Listed;
use super::survey::Survey;
use super::{Assumption, Detail};
use crate::io::cloud::digitalocean::wire;
use crate::io::cloud::{ApiRequest, DynCloud};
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
    let mut holds = None;
    if let [_, second, ..] = account.items("droplets") {
        let page =
            survey.get("second_page", list_droplets().with("per_page", 1).with("page", 2)).await;
        holds = page.map(|page| {
            let has_next =
                page["links"]["pages"]["next"].as_str().is_some_and(|link| link.contains("page=3"));
            page["droplets"][0]["id"] == second["id"]
                && has_next == (account.items("droplets").len() > 2)
        });
    }
    Assumption::new("pages", "Pages keep the order of a list, and link to the next one", holds)
}

async fn check_by_id(survey: &mut Survey<'_>, listed: Option<&Droplet>) -> Assumption {
    let mut holds = None;
    if let Some(listed) = listed {
        let read = survey.call("droplet_by_id", survey.client.droplet(listed.id)).await;
        let state = |droplet: &Droplet| {
            (droplet.status, droplet.tags.iter().cloned().collect::<BTreeSet<_>>())
        };
        holds = read.map(|read| state(&read) == state(listed));
    }
    Assumption::new(
        "droplet_by_id",
        "A droplet has the same status and tags by ID as in the list",
        holds,
    )
}

/// Compares with the list of all droplets. A tag of a GPU droplet shows more, and those of
/// dropscale may change meanwhile.
async fn check_tag(
    survey: &mut Survey<'_>,
    account: &Listed,
    droplets: &[Droplet],
) -> [Assumption; 2] {
    let tag =
        droplets.iter().rev().flat_map(|droplet| &droplet.tags).find(|tag| !is_reserved_tag(tag));
    let (mut is_listed, mut is_counted) = (None, None);
    if let Some(tag) =
        tag.filter(|_| account.is_complete("droplets") && account.is_complete("gpu_droplets"))
    {
        let ids = |items: &mut dyn Iterator<Item = &Value>| {
            items.map(|it| it["id"].to_string()).collect::<BTreeSet<_>>()
        };
        let has_tag = |item: &&Value| {
            item["tags"].as_array().is_some_and(|tags| tags.iter().any(|it| it == tag))
        };
        let expected = ids(&mut account
            .items("droplets")
            .iter()
            .chain(account.items("gpu_droplets"))
            .filter(has_tag));
        let request = ApiRequest::get(&["droplets"], "tag:read").with("tag_name", tag);
        let page = survey.list("list_by_tag", request, "droplets").await;
        is_listed = page
            .filter(|page| page.is_complete)
            .map(|page| ids(&mut page.items.iter()) == expected);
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

async fn check_missing(survey: &mut Survey<'_>) -> [Assumption; 2] {
    let droplet = survey
        .is_not_found("no_droplet", ApiRequest::get(&["droplets", NO_DROPLET], "droplet:read"))
        .await;
    let tag = survey.is_not_found("no_tag", ApiRequest::get(&["tags", NO_TAG], "tag:read")).await;
    let request = ApiRequest::get(&["droplets"], "tag:read").with("tag_name", NO_TAG);
    let is_empty =
        survey.list("list_by_no_tag", request, "droplets").await.map(|page| page.items.is_empty());
    [
        Assumption::new(
            "not_found",
            "An unknown droplet or tag is answered with 404",
            droplet.into_iter().chain(tag),
        ),
        Assumption::new("list_by_no_tag", "The list by an unknown tag is empty", is_empty),
    ]
}

fn check_gpus(account: &Listed) -> Assumption {
    let has_gpu =
        |item: &Value| item["size_slug"].as_str().is_some_and(|slug| slug.starts_with("gpu"));
    let misplaced = account.items("droplets").iter().filter(|item| has_gpu(item)).map(|_| false);
    let cases = account.items("gpu_droplets").iter().map(has_gpu).chain(misplaced);
    Assumption::new(
        "gpu_list",
        "`type=gpus` lists the GPU droplets, which the usual list lacks",
        cases,
    )
}

fn check_members(account: &Listed, droplets: &[Droplet]) -> Assumption {
    let balancers = account.balancers();
    let by_tag =
        balancers.iter().filter(|it| it.membership != Membership::ById && it.status == "active");
    let cases = by_tag.flat_map(|balancer| {
        let is_selected =
            |droplet: &&Droplet| droplet.region == balancer.region && balancer.sends_to(droplet);
        droplets.iter().filter(is_selected).map(|droplet| balancer.has(droplet.id))
    });
    Assumption::new(
        "members_by_tag",
        "A load balancer that selects droplets by tag also lists their IDs",
        cases,
    )
}

fn check_prices(account: &Listed) -> Assumption {
    let hours =
        |size: &Value| Some(size["price_monthly"].as_f64()? / size["price_hourly"].as_f64()?);
    let of_droplets = account.items("droplets").iter().map(|droplet| &droplet["size"]);
    let describe = |hours: f64| {
        let known = [("672", 672.0), ("730", 730.0), ("744", 744.0)];
        known
            .into_iter()
            .find(|(_, known)| (hours - known).abs() < 6.0)
            .map_or("other", |(word, _)| word)
    };
    let seen: Vec<_> =
        account.items("sizes").iter().chain(of_droplets).filter_map(hours).map(describe).collect();
    Assumption::new(
        "prices",
        "A monthly price is that of 672, 730 or 744 hours",
        seen.iter().map(|it| *it != "other"),
    )
    .with("hours", Detail::words(seen))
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
    let cases = account.items("snapshots").iter().filter(|_| account.is_complete("images"));
    Assumption::new(
        "snapshot_ids",
        "A snapshot is a private image with the same ID",
        cases.map(|it| images.contains(&id(it))),
    )
}

fn check_invoice(survey: &Survey<'_>, account: &Listed, droplets: &[Droplet]) -> [Assumption; 2] {
    const MAX_AGE_HOURS: f64 = 48.0;
    let parse = |item: &Value| wire::parse::<wire::InvoiceItem, InvoiceItem>(item.clone()).ok();
    let items: Vec<InvoiceItem> = account.items("invoice").iter().filter_map(parse).collect();
    let hours_since = |at| elapsed(at, survey.client.clock().now()).as_secs_f64() / 3600.0;
    let is_named = |droplet: &Droplet| {
        items.iter().any(|it| {
            it.droplet == Some(droplet.id)
                && it.description.split(' ').next() == Some(&droplet.name)
        })
    };
    let billed: Vec<&Droplet> = droplets
        .iter()
        .filter(|it| !items.is_empty() && hours_since(it.created_at) > MAX_AGE_HOURS)
        .collect();
    // Others may have been renamed, or belong to Kubernetes.
    let holds = (!billed.is_empty()).then(|| billed.into_iter().any(is_named));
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
