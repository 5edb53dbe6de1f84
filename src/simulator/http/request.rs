//! Requests and responses.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::simulator::ApiError;

const DEFAULT_PAGE_SIZE: usize = 20;
const MAX_PAGE_SIZE: usize = 200;

#[derive(Debug, Clone, Default)]
pub struct Request {
    pub method: &'static str,
    /// The decoded parts of the path after `/v2/`.
    pub path: Vec<String>,
    pub query: BTreeMap<String, String>,
    /// The JSON body, or null if the request has none.
    pub body: Value,
    /// Scheme and host, for links in the response.
    pub origin: String,
}

/// A successful response: status and body.
pub type Response = (u16, Option<Value>);

pub const NO_CONTENT: Response = (204, None);

impl Request {
    pub fn parse(
        method: &str,
        path: &str,
        query: &str,
        body: &[u8],
        origin: String,
    ) -> Result<Self, ApiError> {
        let method = ["GET", "POST", "DELETE", "PUT"].into_iter().find(|known| *known == method);
        let path = path.strip_prefix("/v2/").ok_or_else(ApiError::not_found)?;
        let body = match body {
            [] => Value::Null,
            body => serde_json::from_slice(body).map_err(|error| {
                ApiError::new(400, format!("the body is not valid JSON: {error}"))
            })?,
        };

        Ok(Self {
            method: method.ok_or_else(|| ApiError::new(405, "Method not allowed"))?,
            path: path.split('/').filter(|part| !part.is_empty()).map(decode).collect(),
            query: form_urlencoded::parse(query.as_bytes()).into_owned().collect(),
            body,
            origin,
        })
    }

    /// Returns the path as a slice to match on.
    pub fn segments(&self) -> Vec<&str> {
        self.path.iter().map(String::as_str).collect()
    }

    pub fn parameter(&self, name: &str) -> Result<&str, ApiError> {
        let missing = || ApiError::new(400, format!("missing required parameter: {name}"));
        self.query.get(name).map(String::as_str).ok_or_else(missing)
    }

    /// Returns a string from the body.
    pub fn text(&self, name: &str) -> Result<&str, ApiError> {
        let wrong = || ApiError::unprocessable(format!("{name} is required and must be a string"));
        self.body
            .get(name)
            .and_then(Value::as_str)
            .filter(|text| !text.is_empty())
            .ok_or_else(wrong)
    }

    /// Returns the requested page of a list.
    pub fn page<T>(
        &self,
        name: &str,
        all: &[T],
        document: impl FnMut(&T) -> Value,
    ) -> Result<Response, ApiError> {
        let page = self.page_parameter("page", 1)?;
        let size = self.page_parameter("per_page", DEFAULT_PAGE_SIZE)?.min(MAX_PAGE_SIZE);
        let last = all.len().div_ceil(size).max(1);
        let items: Vec<Value> =
            all.iter().skip((page - 1).saturating_mul(size)).take(size).map(document).collect();

        let links = self.page_links(page, last);
        // `json!` would copy the items.
        let mut body = json!({ name: null, "links": links, "meta": { "total": all.len() } });
        body[name] = Value::Array(items);
        Ok((200, Some(body)))
    }

    fn page_links(&self, page: usize, last: usize) -> Value {
        if last == 1 {
            return json!({});
        }

        let mut pages = json!({});
        if page > 1 {
            pages["first"] = self.link_to_page(1).into();
            pages["prev"] = self.link_to_page((page - 1).min(last)).into();
        }
        if page < last {
            pages["next"] = self.link_to_page(page + 1).into();
            pages["last"] = self.link_to_page(last).into();
        }
        json!({ "pages": pages })
    }

    fn page_parameter(&self, name: &str, default: usize) -> Result<usize, ApiError> {
        let Some(text) = self.query.get(name) else { return Ok(default) };
        let number = text.parse().ok().filter(|number| *number > 0);
        number.ok_or_else(|| ApiError::new(400, format!("{name} must be a positive integer")))
    }

    fn link_to_page(&self, page: usize) -> String {
        let mut query = form_urlencoded::Serializer::new(String::new());
        query.extend_pairs(self.query.iter().filter(|(name, _)| *name != "page"));
        let query = query.append_pair("page", &page.to_string()).finish();
        format!("{}/v2/{}?{query}", self.origin, self.path.join("/"))
    }
}

fn decode(part: &str) -> String {
    percent_encoding::percent_decode_str(part).decode_utf8_lossy().into_owned()
}

pub fn parse_id(part: &str) -> Result<u64, ApiError> {
    part.parse().map_err(|_| ApiError::not_found())
}
