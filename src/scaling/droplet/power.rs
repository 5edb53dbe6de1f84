//! Changes the power state of a droplet that stays.

use crate::cloud::{Cloud, CloudError};
use crate::cluster::{Droplet, DropletStatus, FailureClass, format_duration};
use crate::scaling::Phase;
use crate::scaling::result::Stop;
use crate::scaling::run::DropletWork;

/// Powers a droplet on, and returns it as soon as it is active.
pub async fn power_on(work: &DropletWork<'_, impl Cloud>, droplet: &Droplet) -> Result<Droplet, Stop> {
    let (Droplet { id, name, .. }, timing) = (droplet, &work.run.spec.timing);
    work.enter(Phase::Boot);
    // A second request does no harm.
    work.change(async || work.run.cloud.power_on(*id).await.map(|_| ())).await?;
    let is_active = |response: Result<Droplet, CloudError>| {
        response.map(|droplet| (droplet.status == DropletStatus::Active).then_some(droplet))
    };
    work.poll(timing.boot, || work.run.cloud.droplet(*id), is_active).await?.ok_or_else(|| {
        Stop::failed(FailureClass::Boot, format!("{name} was not on within {}", format_duration(timing.boot)))
    })
}
