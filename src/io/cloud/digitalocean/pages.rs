//! Reads lists to their last page. Only the page numbers of the links are used, so every request
//! goes to the configured URL.

use std::ops::RangeInclusive;

use futures::future;
use reqwest::Url;
use serde_json::Value;

use super::connection::Connection;
use crate::io::cloud::{ApiRequest, Result};

/// The page limit, which stops a list that never ends. No account has this many pages.
const MAX_PAGES: u32 = 500;

/// How many pages of a long list are requested in parallel.
const PARALLEL_PAGES: u32 = 8;

/// How many times a list is read at most if it shrinks while its pages are fetched.
const MAX_READS: u32 = 3;

/// Returns all items of a list, which the response has under `key`.
pub async fn fetch_all(
    connection: &Connection,
    request: &ApiRequest,
    key: &str,
    per_page: u32,
) -> Result<Vec<Value>> {
    let mut reads = 1;
    loop {
        let Listing { items, got_shorter, .. } =
            fetch_once(connection, request, key, per_page).await?;
        // A list that has shrunk is read again: when an item disappears, the first item of the next
        // page moves to a page that was already read.
        if !got_shorter || reads == MAX_READS {
            return Ok(items);
        }
        reads += 1;
    }
}

/// The items of a list that have been read so far.
#[derive(Default)]
struct Listing {
    items: Vec<Value>,
    largest_total: u64,
    /// Whether the total fell between two requests.
    got_shorter: bool,
    is_latest_page_empty: bool,
}

impl Listing {
    fn add_page(&mut self, response: &mut Value, key: &str) -> std::result::Result<(), String> {
        let Some(items) = take_items(response, key, self.items.len()) else {
            return Err(format!("it has no list of {key}"));
        };
        self.is_latest_page_empty = items.is_empty();
        self.items.extend(items);

        if let Some(total) = total(response) {
            self.got_shorter |= total < self.largest_total;
            self.largest_total = self.largest_total.max(total);
        }
        Ok(())
    }

    /// Returns the pages to request together after this one, or `None` at the end of the list.
    fn next_batch(
        &self,
        response: &Value,
        page: u32,
    ) -> std::result::Result<Option<RangeInclusive<u32>>, String> {
        let next = match next_page(response, page, self.items.len(), self.is_latest_page_empty) {
            NextPage::Number(next) => next,
            NextPage::End => return Ok(None),
            NextPage::Unreadable => {
                return Err("the link to its next page is unreadable".to_owned());
            }
        };
        if next <= page || self.is_latest_page_empty {
            return Err("the link to its next page leads back".to_owned());
        }

        let last_link = response.pointer("/links/pages/last").and_then(Value::as_str);
        let last_of_list = last_link.and_then(page_number).unwrap_or(next);
        let last_of_batch = last_of_list.clamp(next, next.saturating_add(PARALLEL_PAGES - 1));
        Ok(Some(next..=last_of_batch))
    }
}

/// Reads the first page, and then the others in parallel batches.
async fn fetch_once(
    connection: &Connection,
    request: &ApiRequest,
    key: &str,
    per_page: u32,
) -> Result<Listing> {
    let mut listing = Listing::default();
    let mut batch = 1..=1;

    while *batch.end() <= MAX_PAGES {
        let next_batch =
            fetch_batch(connection, request, key, per_page, batch, &mut listing).await?;
        match next_batch {
            Some(pages) => batch = pages,
            None => return Ok(listing),
        }
    }

    let message = format!("the list did not end after {MAX_PAGES} pages");
    Err(connection.invalid_response(request, 200, &message))
}

/// Adds these pages to the listing. Returns the next batch, or `None` at the end of the list.
async fn fetch_batch(
    connection: &Connection,
    request: &ApiRequest,
    key: &str,
    per_page: u32,
    pages: RangeInclusive<u32>,
    listing: &mut Listing,
) -> Result<Option<RangeInclusive<u32>>> {
    let invalid = |status, message: &str| connection.invalid_response(request, status, message);
    let last_page = *pages.end();

    let requests: Vec<ApiRequest> =
        pages.map(|page| request.clone().with("page", page).with("per_page", per_page)).collect();
    let mut responses =
        future::try_join_all(requests.iter().map(|request| connection.json(request))).await?;
    for (status, response) in &mut responses {
        listing.add_page(response, key).map_err(|message| invalid(*status, &message))?;
    }

    // The links of the last page tell how the list continues.
    let Some((status, last_response)) = responses.last() else {
        return Err(invalid(200, "it has no pages"));
    };
    listing.next_batch(last_response, last_page).map_err(|message| invalid(*status, &message))
}

/// Returns the items of a page that follows `earlier` items. An empty list can lack its key, but
/// only the total proves that it is empty.
pub fn take_items(response: &mut Value, key: &str, earlier: usize) -> Option<Vec<Value>> {
    match response.get_mut(key).map(Value::take) {
        Some(Value::Array(items)) => Some(items),
        None | Some(Value::Null) if total(response)? <= earlier as u64 => Some(Vec::new()),
        _ => None,
    }
}

/// Returns the number of items on all pages.
fn total(response: &Value) -> Option<u64> {
    response.pointer("/meta/total").and_then(Value::as_u64)
}

#[derive(Debug, PartialEq)]
enum NextPage {
    Number(u32),
    End,
    Unreadable,
}

/// Finds the page after this one. Without any links, the total decides.
fn next_page(response: &Value, page: u32, items_read: usize, is_page_empty: bool) -> NextPage {
    let link = match response.pointer("/links/pages/next") {
        Some(Value::String(link)) => link.as_str(),
        None | Some(Value::Null) => "",
        Some(_) => return NextPage::Unreadable,
    };
    if !link.is_empty() {
        return page_number(link).map_or(NextPage::Unreadable, NextPage::Number);
    }

    let has_other_links = response.pointer("/links/pages").is_some_and(Value::is_object);
    if has_other_links || is_page_empty {
        return NextPage::End;
    }
    let has_more = total(response).is_some_and(|total| total > items_read as u64);
    if has_more { NextPage::Number(page + 1) } else { NextPage::End }
}

/// Returns the `page` parameter of a link, which may be absolute or relative.
fn page_number(link: &str) -> Option<u32> {
    let url = Url::parse("http://localhost/").ok()?.join(link).ok()?;
    url.query_pairs().find(|(key, _)| key == "page").and_then(|(_, value)| value.parse().ok())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_page_behind_the_last_item_may_lack_its_key() {
        let take = |earlier| take_items(&mut json!({"meta": {"total": 11}}), "tags", earlier);
        assert_eq!([take(11), take(10)], [Some(Vec::new()), None]);
    }

    #[test]
    fn the_next_page_is_found_in_every_form_the_api_has() {
        for (response, next) in [
            (
                json!({"links": {"pages": {"next": "https://evil.example/v2/l?page=2"}}}),
                NextPage::Number(2),
            ),
            (json!({"links": {"pages": {"next": "/v2/l?per_page=2&page=7"}}}), NextPage::Number(7)),
            (json!({"links": {"pages": {"next": "?page=-1"}}}), NextPage::Unreadable),
            (json!({"links": {"pages": {"next": 2}}}), NextPage::Unreadable),
            (json!({"links": {"pages": {"next": null}}}), NextPage::End),
            (json!({"links": {"pages": {"prev": "x"}}, "meta": {"total": 9}}), NextPage::End),
            (json!({"links": {"pages": null}, "meta": {"total": 2}}), NextPage::End),
            (json!({"links": null}), NextPage::End),
            (json!({}), NextPage::End),
            (json!({"links": {}, "meta": {"total": 3}}), NextPage::Number(2)),
        ] {
            assert_eq!(next_page(&response, 1, 2, false), next, "{response}");
        }
        assert_eq!(next_page(&json!({"meta": {"total": 3}}), 1, 0, true), NextPage::End);
    }
}
