//! Records the requests of an operation for the history file: those that change something and those
//! that fail, with the request ids that DigitalOcean's support asks for.

use std::collections::VecDeque;
use std::mem;
use std::sync::{Arc, Mutex, PoisonError};

use serde::{Deserialize, Serialize};

/// How many requests are kept between calls of [`RecentRequests::take`]. Older ones are dropped.
const MAX_REQUESTS: usize = 64;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentRequest {
    /// Method and path, such as `POST /v2/droplets`.
    pub request: String,
    /// The HTTP status, if there was a response.
    pub status: Option<u16>,
    /// The request id from the response.
    pub id: Option<String>,
}

/// A list of the most recent requests, which all of its clones share.
#[derive(Debug, Clone, Default)]
pub struct RecentRequests(Arc<Mutex<VecDeque<SentRequest>>>);

impl RecentRequests {
    pub fn add(&self, request: SentRequest) {
        let mut requests = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if requests.len() == MAX_REQUESTS {
            requests.pop_front();
        }
        requests.push_back(request);
    }

    /// Removes and returns all requests.
    pub fn take(&self) -> Vec<SentRequest> {
        mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner)).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_requests_are_kept() {
        let recent = RecentRequests::default();
        let sent =
            |number: u32| SentRequest { request: number.to_string(), status: Some(202), id: None };
        (0..1000).for_each(|number| recent.clone().add(sent(number)));
        let kept = recent.take();
        assert_eq!((kept.len(), kept[MAX_REQUESTS - 1].request.as_str()), (MAX_REQUESTS, "999"));
        assert_eq!(recent.take(), []);
    }
}
