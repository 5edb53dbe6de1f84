//! The faults of a run, and the words that a notification about each must have.

use dropscale::cluster::{DropletSeries, LoadBalancerSeries};
use dropscale::simulator::{ApiError, Droplet, LastingFault, RequestKind, World};

use crate::random::monitor::is_leaving;

pub const CPU: RequestKind = RequestKind::DropletMetric(DropletSeries::Cpu);
pub const LOAD: RequestKind = RequestKind::DropletMetric(DropletSeries::Load1);
pub const HEALTH: RequestKind = RequestKind::BalancerMetric(LoadBalancerSeries::HealthChecks);
pub const REQUESTS: RequestKind =
    RequestKind::BalancerMetric(LoadBalancerSeries::RequestsPerSecond);
pub const RESPONSES: RequestKind = RequestKind::BalancerMetric(LoadBalancerSeries::Responses);
pub const RESPONSE_TIME: RequestKind =
    RequestKind::BalancerMetric(LoadBalancerSeries::ResponseTimeP95);

const SERVER_ERROR: &str = "Unexpected server-side error";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    None,
    /// Status 500.
    Fails(RequestKind),
    /// Status 422.
    Refused(RequestKind),
    Empty(RequestKind),
    MissingScope(&'static str),
    ReadOnlyToken,
    /// The command of the custom metric fails.
    BacklogFails,
    /// The newest clone is locked before any removal.
    Locked,
    /// These three hit the first clone whose removal starts.
    LockedWhileLeaving,
    DeletionRefused,
    EndlessShutdown,
    OneCreationHangs,
    CreationsHang,
    /// All droplets fail their health check, as during a reboot.
    Down,
    /// All droplets pass their health check, and fail every other request.
    ServerErrors,
}

impl Fault {
    /// Starts the fault. Returns false if the droplet that it needs is not there yet.
    pub fn start(self, world: &mut World) -> bool {
        let leaving = world.droplets().find(|droplet| is_leaving(droplet)).map(|it| it.id);
        let lasting = match self {
            Self::None | Self::BacklogFails => return true,
            Self::Down | Self::ServerErrors => {
                self.set_application(world, true);
                return true;
            }
            Self::Fails(kind) => Some(LastingFault::Error(kind, ApiError::new(500, SERVER_ERROR))),
            Self::Refused(kind) => Some(LastingFault::Error(kind, refusal(kind))),
            Self::Empty(kind) => Some(LastingFault::Empty(kind)),
            Self::MissingScope(scope) => Some(LastingFault::MissingScope(scope)),
            Self::ReadOnlyToken => Some(LastingFault::ReadOnlyToken),
            Self::Locked => newest(world).map(|droplet| LastingFault::Locked(droplet.id)),
            Self::LockedWhileLeaving => leaving.map(LastingFault::Locked),
            Self::DeletionRefused => leaving
                .map(|id| LastingFault::DeletionRefused(id, refusal(RequestKind::DeleteDroplet))),
            Self::EndlessShutdown => leaving.map(LastingFault::EndlessShutdown),
            Self::OneCreationHangs => Some(LastingFault::OneCreationHangs),
            Self::CreationsHang => Some(LastingFault::CreationsHang),
        };

        let Some(lasting) = lasting else { return false };
        world.start_lasting_fault(lasting);
        true
    }

    pub fn end(self, world: &mut World) {
        world.end_lasting_faults();
        if matches!(self, Self::Down | Self::ServerErrors) {
            self.set_application(world, false);
        }
    }

    fn set_application(self, world: &mut World, is_broken: bool) {
        let ids: Vec<u64> = world.droplets().map(|droplet| droplet.id).collect();
        for id in ids {
            if self == Self::Down {
                world.set_unhealthy(id, is_broken);
            } else {
                world.set_errors(id, is_broken);
            }
        }
    }

    /// Returns the one kind of request that it affects, if it has one.
    pub fn kind(self) -> Option<RequestKind> {
        match self {
            Self::Fails(kind) | Self::Refused(kind) | Self::Empty(kind) => Some(kind),
            _ => None,
        }
    }

    /// Returns true if it stops nothing but removals.
    pub fn only_stops_removals(self) -> bool {
        let is_of_removal = matches!(
            self,
            Self::Locked
                | Self::LockedWhileLeaving
                | Self::DeletionRefused
                | Self::EndlessShutdown
                | Self::MissingScope("droplet:delete")
        );
        is_of_removal
            || matches!(self.kind(), Some(RequestKind::DeleteDroplet | RequestKind::Detach))
    }

    pub fn is_of_creation(self) -> bool {
        matches!(self, Self::OneCreationHangs | Self::CreationsHang)
    }

    /// Returns true if the load balancer refuses new clones. After three of them, a release waits
    /// for a person.
    pub fn refuses_clones(self) -> bool {
        matches!(
            self,
            Self::Refused(RequestKind::Attach) | Self::MissingScope("load_balancer:update")
        )
    }

    pub fn is_of_token(self) -> bool {
        matches!(self, Self::MissingScope(_) | Self::ReadOnlyToken)
    }

    /// Returns DigitalOcean's message or the scope. A notification must have one of them.
    pub fn causes(self) -> Vec<String> {
        let messages = match self {
            Self::Fails(_) => vec![SERVER_ERROR.to_owned()],
            Self::Refused(kind) => vec![refusal(kind).message],
            Self::DeletionRefused => vec![refusal(RequestKind::DeleteDroplet).message],
            Self::MissingScope(scope) => vec![scope.to_owned()],
            Self::ReadOnlyToken => [":create", ":delete", ":update"].map(str::to_owned).into(),
            Self::Locked | Self::LockedWhileLeaving | Self::EndlessShutdown => vec![
                ApiError::pending_event(false).message,
                ApiError::pending_event(true).message,
                "locked".to_owned(),
            ],
            _ => Vec::new(),
        };
        messages.iter().map(|message| message.trim_end_matches('.').to_owned()).collect()
    }

    /// Returns words for the step or the source. A notification must have one of them.
    pub fn steps(self) -> &'static [&'static str] {
        match self {
            Self::Fails(kind) | Self::Refused(kind) | Self::Empty(kind) => words_for(kind),
            Self::BacklogFails => &["backlog"],
            Self::Locked
            | Self::LockedWhileLeaving
            | Self::DeletionRefused
            | Self::EndlessShutdown => &["delet", "remov", "shut"],
            Self::OneCreationHangs | Self::CreationsHang => &["creat"],
            // A scope says which step it is for.
            _ => &[],
        }
    }
}

pub fn newest(world: &World) -> Option<&Droplet> {
    world.droplets().max_by_key(|droplet| droplet.id)
}

/// Only the first message is known from DigitalOcean. The others stand for any that is unexpected.
fn refusal(kind: RequestKind) -> ApiError {
    ApiError::unprocessable(match kind {
        RequestKind::CreateDroplet => "Region is not available",
        RequestKind::DeleteDroplet => "This Droplet cannot be destroyed.",
        _ => "The resource is in an invalid state.",
    })
}

fn words_for(kind: RequestKind) -> &'static [&'static str] {
    const BALANCER_METRICS: &str = "metrics of the load balancer";

    match kind {
        HEALTH => &["health", BALANCER_METRICS],
        CPU => &["cpu"],
        LOAD => &["load"],
        REQUESTS => &["requests", "reqs/", BALANCER_METRICS],
        RESPONSES => &["response", "errors", BALANCER_METRICS],
        RESPONSE_TIME => &["response", BALANCER_METRICS],
        RequestKind::DropletMetric(_) => &["metric"],
        RequestKind::ListDroplets => &["read", "list", "refresh"],
        RequestKind::ReadDroplet => &["read", "add", "boot", "creat", "remov", "delet", "drain"],
        RequestKind::CreateDroplet => &["creat", "add"],
        RequestKind::DeleteDroplet => &["delet", "remov"],
        RequestKind::StartAction => &["action", "shut", "power"],
        RequestKind::ReadActions => &["action", "resume"],
        RequestKind::ReadSnapshots => &["snapshot", "read"],
        RequestKind::ReadBalancer => &["load balancer", "web-lb", "read"],
        RequestKind::Attach => &["load balancer", "web-lb", "attach"],
        RequestKind::Detach => &["load balancer", "web-lb", "detach", "out of service"],
        RequestKind::Untag => &["tag", "out of service"],
        RequestKind::ReadTags
        | RequestKind::CreateTag
        | RequestKind::DeleteTag
        | RequestKind::Tag => &["tag", "lock"],
        RequestKind::ReadAccount => &["account"],
    }
}
