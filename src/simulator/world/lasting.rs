//! Faults that last until a test ends them: of a kind of request, of the token, or of one droplet.

use std::time::Duration;

use super::{Action, World, ms};
use crate::io::cloud::NewDroplet;
use crate::simulator::droplet::{Droplet, State};
use crate::simulator::http::required_scopes;
use crate::simulator::request_kind::{RequestKind, named_droplet};
use crate::simulator::{ApiError, Call};

/// The duration of a creation, a shutdown or a power-on that hangs. No test runs for this long.
pub(super) const ENDLESS_MS: i64 = 365 * 86_400_000;

/// A fault that affects every request that it can. A number is the ID of a droplet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LastingFault {
    /// Requests of this kind get this error, and change nothing.
    Error(RequestKind, ApiError),
    /// This metric has no samples.
    Empty(RequestKind),
    MissingScope(&'static str),
    ReadOnlyToken,
    /// Requests to delete the droplet get this error.
    DeletionRefused(u64, ApiError),
    /// The droplet keeps running, but accepts no action and no deletion.
    Locked(u64),
    /// The next shutdown of the droplet does not finish, and blocks its deletion.
    EndlessShutdown(u64),
    /// The next power-on of the droplet does not finish, so the droplet stays off.
    EndlessPowerOn(u64),
    /// The next droplet that is created stays `new`.
    OneCreationHangs,
    /// All droplets that are created stay `new`.
    CreationsHang,
    /// No droplet can get more tags than this. DigitalOcean documents no such limit.
    TagLimit(usize),
    /// A request for a droplet gets this error if it names a subnet.
    SubnetRefused(ApiError),
    /// A droplet's public addresses are only listed this long after its creation was requested.
    LatePublicAddress(Duration),
}

/// The current faults, and what hangs because of them.
#[derive(Debug, Default)]
pub(super) struct LastingFaults {
    faults: Vec<LastingFault>,
    /// The droplets whose creation, shutdown or power-on hangs.
    hanging: Vec<u64>,
}

impl LastingFaults {
    pub fn is_empty_metric(&self, kind: RequestKind) -> bool {
        self.faults.contains(&LastingFault::Empty(kind))
    }

    pub fn check_new_droplet(&self, new: &NewDroplet) -> Result<(), ApiError> {
        for fault in &self.faults {
            if let LastingFault::SubnetRefused(error) = fault
                && new.subnet.is_some()
            {
                return Err(error.clone());
            }
        }
        self.check_tag_count(new.tags.len())
    }

    /// Refuses a request after which a droplet would have too many tags.
    pub fn check_tag_count(&self, count: usize) -> Result<(), ApiError> {
        for fault in &self.faults {
            if let LastingFault::TagLimit(limit) = fault
                && count > *limit
            {
                return Err(ApiError::unprocessable(format!(
                    "A droplet can only have {limit} tags"
                )));
            }
        }
        Ok(())
    }

    /// Returns true if the creation of this droplet hangs, and remembers that.
    pub fn catch_creation(&mut self, id: u64) -> bool {
        let is_first = self.hanging.is_empty();
        let hangs = self.faults.contains(&LastingFault::CreationsHang)
            || (is_first && self.faults.contains(&LastingFault::OneCreationHangs));
        if hangs {
            self.hanging.push(id);
        }
        hangs
    }

    /// Returns true if the shutdown of this droplet hangs, and remembers that.
    pub fn catch_shutdown(&mut self, id: u64) -> bool {
        self.catch(&LastingFault::EndlessShutdown(id), id)
    }

    /// Returns true if the power-on of this droplet hangs, and remembers that.
    pub fn catch_power_on(&mut self, id: u64) -> bool {
        self.catch(&LastingFault::EndlessPowerOn(id), id)
    }

    fn catch(&mut self, fault: &LastingFault, id: u64) -> bool {
        let hangs = self.faults.contains(fault);
        if hangs {
            self.hanging.push(id);
        }
        hangs
    }
}

impl World {
    pub fn start_lasting_fault(&mut self, fault: LastingFault) {
        self.lasting.faults.push(fault);
    }

    /// Ends all lasting faults. The actions that hang finish at once.
    pub fn end_lasting_faults(&mut self) {
        let now_ms = self.now_ms;
        for id in std::mem::take(&mut self.lasting).hanging {
            let Some(droplet) = self.droplets.get_mut(&id) else { continue };
            match &mut droplet.state {
                State::New { active_at_ms } => *active_at_ms = Some(now_ms),
                State::ShuttingDown { off_at_ms } => *off_at_ms = now_ms,
                State::PoweringOn { active_at_ms } => *active_at_ms = now_ms,
                State::Active | State::Off => {}
            }
            for action in self.actions.iter_mut().filter(|action| action.droplet == id) {
                action.completed_at_ms = action.completed_at_ms.map(|at_ms| at_ms.min(now_ms));
            }
        }
        self.update_droplets();
        self.update_members();
    }

    /// Returns the droplets whose creation, shutdown or power-on hangs.
    pub fn hanging_droplets(&self) -> &[u64] {
        &self.lasting.hanging
    }

    /// Returns the error that a call gets because of a lasting fault.
    pub fn lasting_error(&self, call: &Call) -> Option<ApiError> {
        self.lasting.faults.iter().find_map(|fault| self.error_of(fault, call))
    }

    fn error_of(&self, fault: &LastingFault, call: &Call) -> Option<ApiError> {
        let kind = RequestKind::of(call);
        let changed_droplet = named_droplet(call).filter(|_| call.method != "GET");
        let is_hanging = changed_droplet.is_some_and(|id| self.lasting.hanging.contains(&id));

        match fault {
            LastingFault::Error(failing, error) if kind == Some(*failing) => Some(error.clone()),
            LastingFault::MissingScope(scope) => deny_without(scope, call),
            LastingFault::ReadOnlyToken if call.method != "GET" => {
                deny_without(required_scopes(call).first()?, call)
            }
            LastingFault::DeletionRefused(id, error)
                if kind == Some(RequestKind::DeleteDroplet) && changed_droplet == Some(*id) =>
            {
                Some(error.clone())
            }
            LastingFault::Locked(id) if changed_droplet == Some(*id) => Some(self.pending_event()),
            _ if is_hanging => Some(self.pending_event()),
            _ => None,
        }
    }

    /// Returns the API's `locked`.
    pub(crate) fn shows_as_locked(&self, droplet: &Droplet) -> bool {
        droplet.is_locked() || self.lasting.faults.contains(&LastingFault::Locked(droplet.id))
    }

    /// Returns the addresses that the API lists, and whether each is public.
    pub(crate) fn shown_addresses(&self, droplet: &Droplet) -> Vec<(String, bool)> {
        let age_ms = self.now_ms - droplet.created_at_ms;
        let is_late = self.lasting.faults.iter().any(
            |fault| matches!(fault, LastingFault::LatePublicAddress(delay) if age_ms < ms(*delay)),
        );

        let mut addresses = droplet.addresses();
        if is_late {
            addresses.retain(|(_, is_public)| !is_public);
        }
        addresses
    }

    /// Gives the first droplets the action that has created them, from which a client can learn how
    /// long creations take. Call it before the first request.
    pub fn add_past_creations(&mut self) {
        let duration_ms = ms(self.scenario.boot.time);
        let ids: Vec<u64> = self.droplets.keys().copied().collect();
        for (index, id) in ids.into_iter().enumerate() {
            let started_at_ms = self.droplets[&id].created_at_ms;
            let action = Action {
                id: self.next_id() + super::FIRST_ACTION_ID,
                droplet: id,
                kind: "create",
                started_at_ms,
                completed_at_ms: Some(started_at_ms + duration_ms),
            };
            // Late reads rely on the order of the actions.
            self.actions.insert(index, action);
        }
    }
}

/// Returns the error for a call that needs a scope which the token lacks.
fn deny_without(scope: &'static str, call: &Call) -> Option<ApiError> {
    let required = required_scopes(call);
    if !required.contains(&scope) {
        return None;
    }

    // The response names no scope. A client can only name that of the operation, except for a list
    // by tag, which it can repeat without the tag.
    let named = if scope == "tag:read" { scope } else { *required.first()? };
    Some(ApiError::missing_named_scope(named))
}
