//! Sends the requests of a report, and checks what all responses have in common.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;
use tokio::time::Instant;

use super::{Assumption, Detail, Word};
use crate::io::cloud::digitalocean::{Client, Headers, take_items};
use crate::io::cloud::{ApiRequest, CloudError, CloudErrorKind, DynCloud, Usage};

/// After this many requests without a response, the rest is not sent: each may take a minute.
const MAX_UNANSWERED: usize = 3;

/// The requests so far, one after the other.
pub struct Survey<'a> {
    pub client: &'a Client,
    exchanges: Vec<Exchange>,
    headers: Vec<Headers>,
    /// For each list: whether it has its items or is known to be empty, and whether its total fits
    /// them.
    lists: Vec<(Word, bool, bool)>,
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
    /// Fails if no request can succeed.
    pub async fn start(client: &'a Client) -> Result<Self, CloudError> {
        use CloudErrorKind::{InvalidToken, LoginPage, RateLimited, Unreachable};
        let mut survey =
            Self { client, exchanges: Vec::new(), headers: Vec::new(), lists: Vec::new() };
        survey
            .get(
                "first_request",
                ApiRequest::get(&["droplets"], "droplet:read").with("per_page", 1),
            )
            .await;
        match survey.last_error() {
            Some(error)
                if matches!(
                    error.kind,
                    InvalidToken | LoginPage | Unreachable | RateLimited { .. }
                ) =>
            {
                Err(error.clone())
            }
            _ => Ok(survey),
        }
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
        let (started_at, sent) = (Instant::now(), self.client.usage().sent);
        let result = call.await;
        let (duration, attempts) = (started_at.elapsed(), self.client.usage().sent - sent);
        let error = result.as_ref().err().cloned();
        self.exchanges.push(Exchange { name, duration, attempts, error, may_be_missing: false });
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
        (is_found || exchange.error.as_ref().is_some_and(CloudError::is_not_found))
            .then_some(!is_found)
    }

    pub async fn list(&mut self, name: Word, request: ApiRequest, key: &str) -> Option<FirstPage> {
        // Larger pages of load balancers are known to time out.
        let per_page = if key == "load_balancers" { 50 } else { 200 };
        let mut body = self.get(name, request.with("per_page", per_page)).await?;
        let items = take_items(&mut body, key, 0);
        let count = items.as_ref().map_or(0, |items| items.len() as u64);
        let total = body["meta"]["total"].as_u64();
        self.lists.push((
            name,
            items.is_some(),
            total.is_some_and(|total| total.min(per_page) == count),
        ));
        Some(FirstPage {
            items: items?,
            is_complete: total.map_or(count < per_page, |total| total <= count),
        })
    }

    pub fn missing_scopes(&self) -> BTreeSet<Word> {
        let scope = |kind: &CloudErrorKind| match kind {
            CloudErrorKind::MissingScope { scope } => Some(*scope),
            _ => None,
        };
        self.errors().filter_map(scope).collect()
    }

    pub fn requests(&self) -> BTreeMap<Word, Detail> {
        let describe = |Exchange { name, duration, attempts, error, .. }: &Exchange| {
            let numbers = [
                ("status", error.as_ref().map_or(Some(200), |error| error.status).map(f64::from)),
                ("attempts", Some(*attempts as f64)),
                ("seconds", Some(duration.as_secs_f64())),
            ];
            (
                *name,
                Detail::Table(numbers.map(|(name, number)| (name, Detail::number(number))).into()),
            )
        };
        self.exchanges.iter().map(describe).collect()
    }

    /// Checks the requests so far.
    pub fn check(&self) -> Vec<Assumption> {
        let each = |id, text, cases: Vec<(Word, bool)>| {
            let failed = cases.iter().filter(|(_, holds)| !holds).map(|(name, _)| *name);
            Assumption::new(id, text, cases.iter().map(|(_, holds)| *holds))
                .with("failed", Detail::words(failed))
        };
        let requests = self
            .exchanges
            .iter()
            .filter_map(|exchange| Some((exchange.name, exchange.has_succeeded()?)));
        let keys = self.lists.iter().map(|(name, has_items, _)| (*name, *has_items));
        let totals = self.lists.iter().map(|(name, _, has_total)| (*name, *has_total));
        let mut all = vec![
            each(
                "requests",
                "Each request gets a valid response at the first attempt",
                requests.collect(),
            ),
            each("list_keys", "A list has its key, or a total of 0", keys.collect()),
            each("list_totals", "`meta.total` counts the items of a list", totals.collect()),
        ];
        all.extend(self.check_headers());
        all
    }

    fn check_headers(&self) -> [Assumption; 3] {
        let (all, last, clock) = (self.headers.iter(), self.headers.last(), self.client.clock());
        let number =
            |read: fn(&Headers) -> Option<u32>| Detail::number(last.and_then(read).map(f64::from));
        let reset = last
            .and_then(|last| last.reset)
            .map(|at| at.duration_since(clock.now()).as_secs_f64().round());
        let has_limits =
            |it: &Headers| it.hour_limit.is_some() && it.hour_left.is_some() && it.reset.is_some();
        let limits = all.clone().filter_map(|headers| headers.hour_limit);
        [
            Assumption::new(
                "rate_limit_headers",
                "Responses have the three `ratelimit-` headers",
                all.clone().map(has_limits),
            )
            .with("ratelimit-limit", number(|last| last.hour_limit))
            .with("ratelimit-remaining", number(|last| last.hour_left))
            .with("seconds_until_reset", Detail::number(reset)),
            Assumption::new(
                "hour_limit",
                "A token may send 5,000 requests an hour",
                limits.map(|limit| limit >= Usage::default().hour_limit),
            ),
            Assumption::new(
                "date_header",
                "Responses have a `date` header",
                all.map(|headers| headers.date.is_some()),
            )
            .with(
                "seconds_ahead",
                Detail::number(clock.offset().map(|offset| offset.as_secs_f64().round())),
            ),
        ]
    }
}

impl Exchange {
    /// Returns `None` if the token may not send it.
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
