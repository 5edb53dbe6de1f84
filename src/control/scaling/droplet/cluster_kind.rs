//! Droplets join and leave a cluster either through a load balancer or as queue workers. Steps that
//! differ between the two are methods of the enum in this file.

use super::check::{IfUnrunnable, run_check};
use super::confirmation::{self, Joined};
use super::health::{HealthResults, wait_for_health};
use super::leave::{FormerPlace, Removal};
use super::{TaggedClone, balancer, jobs, outside};
use crate::control::scaling::Phase;
use crate::control::scaling::result::{Done, OperationError, how_to_finish};
use crate::control::scaling::run::{DropletWork, LockMode};
use crate::model::cluster::{Advice, ClusterSpec, Droplet, DropletId, Member, Observation, advise};
use crate::model::policy::Refusal;

const UNCHECKED: &str = "without `clone.check`, its health is unknown";

/// How the droplets of a cluster get their work.
#[derive(Debug, Clone, Copy)]
pub enum ClusterKind {
    /// A load balancer is configured to send the droplets requests, though it may be missing now.
    Balancer,
    /// The droplets are queue workers, which fetch jobs as soon as they have booted.
    Jobs,
}

impl ClusterKind {
    pub fn of(spec: &ClusterSpec) -> Self {
        if spec.has_load_balancer() { Self::Balancer } else { Self::Jobs }
    }

    /// Lets a new clone join the cluster, and waits until it is healthy.
    pub async fn join(
        self,
        work: &DropletWork<'_>,
        droplet: &Droplet,
        observation: &Observation,
    ) -> Result<Joined, OperationError> {
        match self {
            Self::Balancer => confirmation::join(work, droplet, observation).await,
            // Tell a person who has confirmed the operation that nothing has checked the clone.
            // Autoscaling gets no such remark, because it would repeat it all day.
            Self::Jobs if work.run.spec.clone.check.is_none() && work.run.options.is_confirmed => {
                let remark = jobs::join(work, droplet).await?;
                Ok(Joined::Serving(remark.or(Some(UNCHECKED.to_owned()))))
            }
            Self::Jobs => jobs::join(work, droplet).await.map(Joined::Serving),
        }
    }

    /// Waits until a droplet that was powered on is in service. Returns a remark if that is not
    /// certain.
    pub async fn resume(
        self,
        work: &DropletWork<'_>,
        droplet: &Droplet,
        observation: &Observation,
    ) -> Result<Option<Advice>, OperationError> {
        match self {
            Self::Balancer => balancer::resume(work, droplet, observation).await,
            Self::Jobs if work.run.spec.clone.check.is_none() => Ok(Some(UNCHECKED.into())),
            // Any machine with the token may power a worker on, even one without its SSH key.
            Self::Jobs => {
                work.enter(Phase::Health);
                let remark = run_check(work, droplet, IfUnrunnable::PassWithoutAccess).await?;
                Ok(remark.map(Advice::from))
            }
        }
    }

    /// Takes a droplet out of the load balancer for a while, without removing it. Does nothing for
    /// a queue worker, because nothing would start its jobs again after `clone.drain`.
    pub async fn step_out(
        self,
        work: &DropletWork<'_>,
        id: DropletId,
        observation: &Observation,
    ) -> Result<(), OperationError> {
        let Self::Balancer = self else { return Ok(()) };
        let balancer = observation.require_load_balancer(&work.run.spec).map_err(Refusal::from)?;
        outside::start_rolling(work, balancer, id).await
    }

    /// Attaches a droplet again after [`Self::step_out`]. The droplet keeps its rolling tag.
    pub async fn step_in(
        self,
        work: &DropletWork<'_>,
        id: DropletId,
        observation: &Observation,
    ) -> Result<(), OperationError> {
        let Self::Balancer = self else { return Ok(()) };
        let balancer = observation.require_load_balancer(&work.run.spec).map_err(Refusal::from)?;
        work.enter(Phase::Attach);
        balancer::attach_again(work, balancer, id).await
    }

    /// Waits until a droplet passes a health check that starts after this call. Returns a remark if
    /// its health is unknown.
    pub async fn check_anew(
        self,
        work: &DropletWork<'_>,
        droplet: &Droplet,
        observation: &Observation,
        results: HealthResults,
    ) -> Result<Option<String>, OperationError> {
        work.enter(Phase::Health);
        match self {
            Self::Balancer => {
                let balancer =
                    observation.require_load_balancer(&work.run.spec).map_err(Refusal::from)?;
                wait_for_health(work, balancer, droplet, observation, results, LockMode::OpenLock)
                    .await
            }
            Self::Jobs if work.run.spec.clone.check.is_none() => Ok(Some(UNCHECKED.into())),
            Self::Jobs => run_check(work, droplet, IfUnrunnable::Fail).await,
        }
    }

    /// Returns true if too much load can make most droplets fail their health check. Then more
    /// clones may help.
    pub fn fails_from_overload(self) -> bool {
        matches!(self, Self::Balancer)
    }

    /// Marks a queue worker that may have jobs as finishing, and leaves its removal to a later
    /// operation. Returns `None` if the removal can go on now.
    pub async fn postpone(self, removal: &Removal<'_>) -> Result<Option<Done>, OperationError> {
        match self {
            Self::Balancer => Ok(None),
            Self::Jobs => Box::pin(jobs::postpone(removal)).await,
        }
    }

    /// Like [`Self::postpone`], for an addition that is undone. Returns true if the clone is
    /// finishing.
    pub async fn postpone_undoing(
        self,
        work: &DropletWork<'_>,
        droplet: &Droplet,
    ) -> Result<bool, OperationError> {
        match self {
            Self::Balancer => Ok(false),
            Self::Jobs => jobs::postpone_undoing(work, droplet).await,
        }
    }

    /// Takes a clone that is being removed out of the load balancer, if there is one. Refuses if
    /// the cluster cannot spare the clone.
    pub async fn withdraw(self, removal: &mut Removal<'_>) -> Result<FormerPlace, OperationError> {
        match self {
            Self::Balancer => balancer::withdraw(removal).await,
            Self::Jobs => Ok(FormerPlace::of(removal, &*removal.read_if_spare().await?)),
        }
    }

    /// Waits until a clone's open connections have ended. A queue worker needs no wait here,
    /// because the wait for its jobs happens earlier, while it has the finishing tag.
    pub async fn drain(
        self,
        removal: &mut Removal<'_>,
        place: &FormerPlace,
    ) -> Result<(), OperationError> {
        match self {
            Self::Balancer => balancer::drain(removal, place).await,
            Self::Jobs => Ok(()),
        }
    }

    /// Fails if stopping a clone that has drained could interrupt work.
    pub async fn require_idle(
        self,
        work: &DropletWork<'_>,
        clone: &TaggedClone,
        droplet: &Droplet,
    ) -> Result<(), OperationError> {
        match self {
            Self::Balancer => Ok(()),
            Self::Jobs => Box::pin(jobs::require_idle(work, clone, droplet)).await,
        }
    }

    /// Gives a clone work again after its removal was cancelled.
    pub async fn return_to_service(
        self,
        removal: &Removal<'_>,
        observation: Observation,
    ) -> Result<(), OperationError> {
        match self {
            Self::Balancer => balancer::return_to_service(removal, observation).await,
            Self::Jobs => Ok(()),
        }
    }

    /// Describes what happens to a clone when it is removed, in words that follow "It" or "Each".
    pub fn describe_removal(self, clone: &Member, spec: &ClusterSpec) -> &'static str {
        match self {
            Self::Balancer if clone.is_off() && clone.attached => {
                "is off. It leaves the load balancer and is deleted with its disk."
            }
            _ if clone.is_off() => "is off. It is deleted with its disk.",
            Self::Jobs if spec.lacks_drain() => "is shut down and deleted with its disk.",
            Self::Jobs => "finishes its jobs, and then it is shut down and deleted with its disk.",
            Self::Balancer if clone.attached => {
                "leaves the load balancer, its connections end, and then it is shut down and \
                 deleted with its disk."
            }
            Self::Balancer => {
                "is not behind the load balancer. It is shut down and deleted with its disk."
            }
        }
    }

    /// Adds to an error the state in which a half-removed clone is left, and what to do about it.
    pub fn explain_unfinished(
        self,
        TaggedClone { id, name, tag, .. }: &TaggedClone,
        stop: OperationError,
    ) -> OperationError {
        let remains = match (self, &stop) {
            (Self::Jobs, _) => advise!("is still billed. {}", how_to_finish()),
            (Self::Balancer, OperationError::Failed { .. }) => {
                advise!("has left the load balancer and is still billed. {}", how_to_finish())
            }
            (Self::Balancer, OperationError::Refused(_) | OperationError::Outdated(_)) => advise!(
                "was being removed. To keep it, power it on, attach it to the load balancer and \
                 remove its tag {tag}. Otherwise delete it"
            ),
        };
        stop.and(advise!("{name} (droplet {id}) {}", remains))
    }
}
