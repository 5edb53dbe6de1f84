//! Sends the requests of a report, and checks what all responses have in common.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;
use tokio::time::Instant;

use super::{Assumption, Detail, Word};
use crate::io::cloud::digitalocean::{Client, Headers, take_items};
use crate::io::cloud::{ApiRequest, Cloud, CloudError, CloudErrorKind, Usage};

/// After this many requests without a response, the rest is not sent: each may take a minute.
const MAX_UNANSWERED: usize = 3;

/// Sends the requests of a report one at a time, and records their results.
pub struct Survey<'a> {
    pub client: &'a Client,
    exchanges: Vec<Exchange>,
    headers: Vec<Headers>,
    lists: Vec<ListShape>,
}

struct ListShape {
    name: Word,
    /// Whether the response has the items, or is known to be empty.
    has_items: bool,
    has_matching_total: bool,
}

struct Exchange {
    name: Word,
    duration: Duration,
    attempts: u64,
    error: Option<CloudError>,
    may_be_missing: bool,
}

#[derive(Default)]
pub struct FirstPage {
    pub items: Vec<Value>,
    pub is_complete: bool,
}

impl<'a> Survey<'a> {
    /// Starts a survey with a test request. Fails if its error means that no request can succeed.
    pub async fn start(client: &'a Client) -> Result<Self, CloudError> {
        use CloudErrorKind::{InvalidToken, LoginPage, RateLimited, Unreachable};
        let mut survey =
            Self { client, exchanges: Vec::new(), headers: Vec::new(), lists: Vec::new() };
        let request = ApiRequest::get(&["droplets"], "droplet:read").with("per_page", 1);
        survey.get("first_request", request).await;

        if let Some(error) = survey.last_error()
            && matches!(error.kind, InvalidToken | LoginPage | Unreachable | RateLimited { .. })
        {
            return Err(error.clone());
        }
        Ok(survey)
    }

    fn last_error(&self) -> Option<&CloudError> {
        self.exchanges.last()?.error.as_ref()
    }

    fn errors(&self) -> impl Iterator<Item = &CloudErrorKind> {
        self.exchanges.iter().filter_map(|exchange| Some(&exchange.error.as_ref()?.kind))
    }

    pub fn has_given_up(&self) -> bool {
        self.errors().filter(|kind| **kind == CloudErrorKind::Unreachable).count() >= MAX_UNANSWERED
    }

    /// Makes a call of one request, and records how it went.
    pub async fn call<T>(
        &mut self,
        name: Word,
        call: impl Future<Output = Result<T, CloudError>>,
    ) -> Option<T> {
        if self.has_given_up() {
            return None;
        }

        let started_at = Instant::now();
        let sent_before = self.client.usage().sent;
        let result = call.await;

        self.exchanges.push(Exchange {
            name,
            duration: started_at.elapsed(),
            attempts: self.client.usage().sent - sent_before,
            error: result.as_ref().err().cloned(),
            may_be_missing: false,
        });
        result.ok()
    }

    pub async fn get(&mut self, name: Word, request: ApiRequest) -> Option<Value> {
        let has_own_limit = request.has_own_rate_limit();
        let (body, headers) = self.call(name, self.client.get_with_headers(request)).await?;
        if !has_own_limit {
            self.headers.push(headers);
        }
        Some(body)
    }

    /// Returns whether a request is answered with 404. `None` after another error.
    pub async fn is_not_found(&mut self, name: Word, request: ApiRequest) -> Option<bool> {
        let is_found = self.get(name, request).await.is_some();
        let exchange = self.exchanges.last_mut().filter(|exchange| exchange.name == name)?;
        exchange.may_be_missing = true;

        if is_found {
            return Some(false);
        }
        match &exchange.error {
            Some(error) if error.is_not_found() => Some(true),
            _ => None,
        }
    }

    pub async fn list(&mut self, name: Word, request: ApiRequest, key: &str) -> Option<FirstPage> {
        // Larger pages of load balancers are known to time out.
        let per_page = if key == "load_balancers" { 50 } else { 200 };
        let mut body = self.get(name, request.with("per_page", per_page)).await?;
        let items = take_items(&mut body, key, 0);
        let count = items.as_ref().map_or(0, |items| items.len() as u64);
        let total = body["meta"]["total"].as_u64();

        let has_matching_total = total.is_some_and(|total| total.min(per_page) == count);
        self.lists.push(ListShape { name, has_items: items.is_some(), has_matching_total });

        let is_complete = match total {
            Some(total) => total <= count,
            None => count < per_page,
        };
        items.map(|items| FirstPage { items, is_complete })
    }

    pub fn missing_scopes(&self) -> BTreeSet<Word> {
        let scope = |kind: &CloudErrorKind| match kind {
            CloudErrorKind::MissingScope { scope } => Some(*scope),
            _ => None,
        };
        self.errors().filter_map(scope).collect()
    }

    pub fn requests(&self) -> BTreeMap<Word, Detail> {
        self.exchanges.iter().map(|exchange| (exchange.name, exchange.describe())).collect()
    }

    /// Checks the requests so far.
    pub fn check(&self) -> Vec<Assumption> {
        let requests = self.exchanges.iter().filter_map(|exchange| {
            let has_succeeded = exchange.has_succeeded()?;
            Some((exchange.name, has_succeeded))
        });
        let keys = self.lists.iter().map(|list| (list.name, list.has_items));
        let totals = self.lists.iter().map(|list| (list.name, list.has_matching_total));

        vec![
            check_each(
                "requests",
                "Each request gets a valid response at the first attempt",
                requests,
            ),
            check_each("list_keys", "A list has its key, or a total of 0", keys),
            check_each("list_totals", "`meta.total` counts the items of a list", totals),
            self.check_rate_limit_headers(),
            self.check_hour_limit(),
            self.check_date_header(),
        ]
    }

    fn check_rate_limit_headers(&self) -> Assumption {
        let cases = self.headers.iter().map(|headers| {
            headers.hour_limit.is_some() && headers.hour_left.is_some() && headers.reset.is_some()
        });
        let text = "Responses have the three `ratelimit-` headers";
        let assumption = Assumption::new("rate_limit_headers", text, cases);
        let Some(last) = self.headers.last() else { return assumption };

        let now = self.client.clock().now();
        let until_reset = last.reset.map(|at| at.duration_since(now).as_secs_f64().round());
        assumption
            .with("ratelimit-limit", Detail::number(last.hour_limit.map(f64::from)))
            .with("ratelimit-remaining", Detail::number(last.hour_left.map(f64::from)))
            .with("seconds_until_reset", Detail::number(until_reset))
    }

    fn check_hour_limit(&self) -> Assumption {
        let limits = self.headers.iter().filter_map(|headers| headers.hour_limit);
        let cases = limits.map(|limit| limit >= Usage::default().hour_limit);
        Assumption::new("hour_limit", "A token may send 5,000 requests an hour", cases)
    }

    fn check_date_header(&self) -> Assumption {
        let cases = self.headers.iter().map(|headers| headers.date.is_some());
        let ahead = self.client.clock().offset().map(|offset| offset.as_secs_f64().round());
        Assumption::new("date_header", "Responses have a `date` header", cases)
            .with("seconds_ahead", Detail::number(ahead))
    }
}

/// Returns an assumption about named cases, which lists those that fail.
fn check_each(id: Word, text: Word, cases: impl Iterator<Item = (Word, bool)>) -> Assumption {
    let cases: Vec<_> = cases.collect();
    let failed = cases.iter().filter(|(_, holds)| !holds).map(|(name, _)| *name);
    Assumption::new(id, text, cases.iter().map(|(_, holds)| *holds))
        .with("failed", Detail::words(failed))
}

impl Exchange {
    fn describe(&self) -> Detail {
        let status = match &self.error {
            Some(error) => error.status,
            None => Some(200),
        };
        Detail::Table(BTreeMap::from([
            ("status", Detail::number(status.map(f64::from))),
            ("attempts", Detail::number(Some(self.attempts as f64))),
            ("seconds", Detail::number(Some(self.duration.as_secs_f64()))),
        ]))
    }

    /// Returns whether the request succeeded at once, or `None` if the token lacks its scope.
    fn has_succeeded(&self) -> Option<bool> {
        match self.error.as_ref().map(|error| &error.kind) {
            Some(CloudErrorKind::MissingScope { .. }) => None,
            Some(kind) => {
                Some(*kind == CloudErrorKind::NotFound && self.may_be_missing && self.attempts == 1)
            }
            None => Some(self.attempts == 1),
        }
    }
}
