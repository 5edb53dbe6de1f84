//! Keeps what a person needs after DigitalOcean has refused a write: the request, its ID, and what
//! this process has bought.
//!
//! A request's body is kept here and not in its [`CloudError`], because errors become tags and
//! notifications. The body only leaves for the terminal and the log.

use std::mem::discriminant;

use serde_json::Value;

use super::write::Write;
use crate::io::cloud::{ApiRequest, CloudError, CloudErrorKind};

/// The length of each list. A service runs for months, so older entries are dropped.
const MAX_ENTRIES: usize = 1000;

/// A write that DigitalOcean has refused, and has not accepted since.
#[derive(Debug, Clone)]
pub(crate) struct RefusedWrite {
    pub write: Write,
    /// The body that was sent, without `user_data`, which often contains secrets.
    pub body: Option<Value>,
    pub error: CloudError,
    pub request_id: Option<String>,
    /// Whether this process has since deleted the droplet that the write was for.
    pub is_droplet_deleted: bool,
}

impl RefusedWrite {
    /// Returns the method, the path and the body on one line.
    pub fn sent(&self) -> String {
        match &self.body {
            Some(body) => format!("{} {body}", self.error.request),
            None => self.error.request.clone(),
        }
    }

    /// Returns true if the error's own advice may not help.
    pub fn needs_way_on(&self) -> bool {
        self.error.is_unforeseen_refusal() || self.error.is_transient() || self.error.is_not_found()
    }

    /// Returns true if the same kind of write has got the same answer.
    pub fn is_like(&self, other: &Self) -> bool {
        discriminant(&self.write) == discriminant(&other.write)
            && self.error.message == other.error.message
    }
}

/// A write that DigitalOcean has refused at any time, for whatever reason but being busy.
#[derive(Debug, Clone)]
pub(crate) struct PastRefusal {
    pub write: Write,
    pub error: CloudError,
    /// Whether the account has since become as the write wanted it.
    pub is_overcome: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PurchaseKind {
    Droplet,
    LoadBalancer,
    Snapshot,
}

/// Something that is billed, which this process has created and has not deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Purchase {
    pub kind: PurchaseKind,
    pub name: String,
    /// `None` for a snapshot, and if the response was lost.
    pub id: Option<String>,
    /// False if the response was lost, so that the resource may not exist.
    pub is_confirmed: bool,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct WriteLog {
    /// Oldest first.
    pub refused: Vec<RefusedWrite>,
    /// Unlike `refused`, this keeps what was accepted later, and has refusals for a missing scope.
    pub past_refusals: Vec<PastRefusal>,
    pub purchases: Vec<Purchase>,
}

impl WriteLog {
    pub(super) fn add_success(&mut self, request: &ApiRequest, response: &[u8]) {
        let Some(write) = Write::of(request) else { return };
        self.add_purchase(&write, Some(response));
        self.note_done(&write);
    }

    /// Records a failure. `request_id` and the error's message must be safe to print.
    pub(super) fn add_failure(
        &mut self,
        request: &ApiRequest,
        error: &CloudError,
        request_id: Option<String>,
    ) {
        let Some(write) = Write::of(request) else { return };
        self.add_past_refusal(&write, request, error);
        if error.may_have_succeeded() {
            self.add_purchase(&write, None);
        } else if error.is_not_found() && matches!(write, Write::DeleteDroplet { .. }) {
            self.note_done(&write);
        } else if is_refusal(&write, error) {
            self.add_refusal(RefusedWrite {
                write,
                body: request.body.clone().map(without_user_data),
                error: error.clone(),
                request_id,
                is_droplet_deleted: false,
            });
        }
    }

    /// Notes that a write has taken effect, so that its earlier refusals are not reported.
    pub(super) fn note_done(&mut self, write: &Write) {
        self.refused.retain(|refused| refused.write != *write);
        for refusal in self.past_refusals.iter_mut().filter(|refusal| refusal.write == *write) {
            refusal.is_overcome = true;
        }

        let Write::DeleteDroplet { droplet } = write else { return };
        self.purchases.retain(|purchase| purchase.id.as_ref() != Some(droplet));
        for refused in &mut self.refused {
            if refused.write.droplet() == Some(droplet.as_str()) {
                refused.is_droplet_deleted = true;
            }
        }
    }

    fn add_past_refusal(&mut self, write: &Write, request: &ApiRequest, error: &CloudError) {
        let is_gone_already = error.is_not_found() && request.method == reqwest::Method::DELETE;
        if error.is_transient() || is_gone_already {
            return;
        }
        self.past_refusals.retain(|earlier| earlier.write != *write);
        let refusal =
            PastRefusal { write: write.clone(), error: error.clone(), is_overcome: false };
        push_bounded(&mut self.past_refusals, refusal);
    }

    fn add_refusal(&mut self, refusal: RefusedWrite) {
        if !self.refused.iter().any(|earlier| earlier.is_like(&refusal)) {
            tracing::info!(
                request_id = refusal.request_id,
                sent = refusal.sent(),
                "{}",
                refusal.error
            );
        }
        self.refused.retain(|earlier| earlier.write != refusal.write);
        push_bounded(&mut self.refused, refusal);
    }

    /// Records what a write creates, if that is billed. `response` is `None` if it was lost.
    fn add_purchase(&mut self, write: &Write, response: Option<&[u8]>) {
        let (kind, name, id_pointer) = match write {
            Write::CreateDroplet { name } => (PurchaseKind::Droplet, name, "/droplet/id"),
            Write::CreateLoadBalancer { name } => {
                (PurchaseKind::LoadBalancer, name, "/load_balancer/id")
            }
            Write::TakeSnapshot { name, .. } => (PurchaseKind::Snapshot, name, "/snapshot/id"),
            _ => return,
        };
        let document: Value =
            serde_json::from_slice(response.unwrap_or_default()).unwrap_or_default();
        let id = match document.pointer(id_pointer) {
            Some(Value::String(id)) => Some(id.clone()),
            Some(Value::Number(id)) => Some(id.to_string()),
            _ => None,
        };

        // An earlier attempt without a response was for the same resource.
        self.purchases
            .retain(|other| other.is_confirmed || other.kind != kind || other.name != *name);
        let purchase = Purchase { kind, name: name.clone(), id, is_confirmed: response.is_some() };
        push_bounded(&mut self.purchases, purchase);
    }
}

/// Returns true if an answer may be about the request itself, and so may never change.
fn is_refusal(write: &Write, error: &CloudError) -> bool {
    match error.kind {
        CloudErrorKind::Rejected
        | CloudErrorKind::AccountLimit
        | CloudErrorKind::SizeUnavailable => true,
        // Unlike a pending event, this answer gives no reason why the fault should pass.
        CloudErrorKind::Temporary => {
            error.is_pending_event() && error.message.to_lowercase().contains("try again")
        }
        // For other writes, this only means that their resource is gone, or is not visible yet.
        CloudErrorKind::NotFound => matches!(
            write,
            Write::CreateDroplet { .. }
                | Write::CreateLoadBalancer { .. }
                | Write::OrderCertificate { .. }
                | Write::TakeSnapshot { .. }
                | Write::CreateTag { .. }
        ),
        _ => false,
    }
}

fn without_user_data(mut body: Value) -> Value {
    if let Some(fields) = body.as_object_mut() {
        fields.shift_remove("user_data");
    }
    body
}

fn push_bounded<T>(list: &mut Vec<T>, entry: T) {
    if list.len() >= MAX_ENTRIES {
        list.remove(0);
    }
    list.push(entry);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::cloud::NewDroplet;

    fn creation(name: &str, size: &str) -> ApiRequest {
        ApiRequest::create_droplet(&NewDroplet {
            name: name.to_owned(),
            size: size.to_owned(),
            user_data: Some("hunter2".to_owned()),
            ..NewDroplet::default()
        })
    }

    fn fail(log: &mut WriteLog, request: &ApiRequest, kind: CloudErrorKind) {
        let message = "no".to_owned();
        let error = CloudError { kind, request: request.to_string(), status: Some(422), message };
        log.add_failure(request, &error, None);
    }

    #[test]
    fn a_refusal_counts_until_the_same_change_is_accepted() {
        let mut log = WriteLog::default();
        fail(&mut log, &creation("web001", "small"), CloudErrorKind::Rejected);
        log.add_success(&creation("web002", "small"), b"{}");
        let sent = log.refused[0].sent();
        assert!(sent.contains("web001") && !sent.contains("hunter2"), "{sent}");

        log.add_success(&creation("web001", "large"), b"{}");
        assert!(log.refused.is_empty());
    }

    #[test]
    fn a_droplet_is_billed_from_its_request_to_its_deletion() {
        let mut log = WriteLog::default();
        fail(&mut log, &creation("web001", "small"), CloudErrorKind::Unreachable);
        assert!(!log.purchases[0].is_confirmed);

        log.add_success(&creation("web001", "small"), br#"{"droplet":{"id":7}}"#);
        fail(&mut log, &ApiRequest::shut_down(7), CloudErrorKind::Rejected);
        fail(&mut log, &ApiRequest::delete_droplet(7), CloudErrorKind::Rejected);
        assert_eq!((log.purchases.len(), log.purchases[0].id.as_deref()), (1, Some("7")));

        fail(&mut log, &ApiRequest::delete_droplet(7), CloudErrorKind::NotFound);
        assert_eq!((log.purchases.len(), log.refused.len()), (0, 1));
        assert!(log.refused[0].is_droplet_deleted);
    }
}
