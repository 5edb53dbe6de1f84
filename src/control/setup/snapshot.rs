//! Takes a snapshot of the base droplet, which can take more than an hour. A droplet that is
//! powered off for it gets a tag before, so that any later run can power it on again.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use jiff::Timestamp;
use tokio_util::sync::CancellationToken;

use super::builder::{Builder, Delays, SetupError, search};
use crate::io::cloud::{ActionId, ActionStatus, Cloud, CloudError, DropletAction};
use crate::model::cluster::{
    Advice, ClusterSpec, Droplet, DropletId, DropletStatus, Image, SnapshotRequest, advise,
    elapsed, format_duration, power_on_tag,
};
use crate::model::release::Deployment;

/// How long DigitalOcean takes for a snapshot.
pub const SNAPSHOT_TIME: &str = crate::control::scaling::SNAPSHOT_TIME;

/// How long a droplet may take to shut down. After that, its power is cut.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(120);

/// How long Linux can keep written data in memory: 30 seconds, plus 5 until the next flush.
const WRITE_BACK_TIME: Duration = Duration::from_secs(35);

/// The age at which a request's tag is renewed. It only proves a snapshot that starts soon after.
const ANNOUNCEMENT_LIFETIME: Duration = Duration::from_secs(60);

/// How long a snapshot waits for another action on the droplet.
const BUSY_TIMEOUT: Duration = Duration::from_secs(300);

const REPORT_INTERVAL: Duration = Duration::from_secs(30);

/// Takes snapshots. Unlike a [`Builder`], it can move between threads.
pub(crate) struct SnapshotTaker<'a, R: ?Sized> {
    pub cloud: &'a dyn Cloud,
    pub report: &'a R,
    /// The release that needs a new snapshot. Without one, a snapshot that is being taken, or an
    /// existing one with the same name, is good enough.
    pub release: Option<&'a SnapshotRelease<'a>>,
    /// Whether to report progress regularly. That is not needed if the screen shows a timer.
    pub reminds: bool,
}

/// The release that waits for a snapshot.
pub(crate) struct SnapshotRelease<'a> {
    spec: &'a ClusterSpec,
    deployment: &'a Deployment,
    /// Whether DigitalOcean may have accepted a request for the snapshot.
    is_requested: AtomicBool,
}

/// The tag that says that a snapshot is about to be requested.
struct Announcement {
    tag: String,
    at: Timestamp,
}

impl<'a> SnapshotRelease<'a> {
    pub fn new(spec: &'a ClusterSpec, deployment: &'a Deployment) -> Self {
        Self { spec, deployment, is_requested: AtomicBool::new(false) }
    }

    /// Says why the snapshot is missing, and what to do.
    pub fn explain(&self, error: &SetupError) -> Advice {
        let cause = match error {
            SetupError::Cloud(error) if error.is_transient() => error.to_string(),
            SetupError::Cloud(error) => error.explain(),
            SetupError::Stopped => "stopped".to_owned(),
            _ => {
                return "DigitalOcean could not take the snapshot. Run the command again".into();
            }
        };
        if self.is_requested.load(Ordering::Relaxed) {
            advise!("{cause}. {}", self.deployment.advise_waiting())
        } else {
            advise!("{cause}. No snapshot was taken, and nothing was released")
        }
    }
}

impl<R: Fn(&Advice) + ?Sized> SnapshotTaker<'_, R> {
    /// Takes a snapshot of the droplet as it is now.
    pub async fn take(&self, droplet: &Droplet, name: &str) -> Result<Image, SetupError> {
        let may_reuse = self.release.is_none();
        let mut announcement = self.announce(droplet.id, name).await;
        self.detach_earlier_announcements(droplet, announcement.as_ref()).await;
        self.wait_for_writes(droplet).await;

        let mut busy_since = self.cloud.clock().now();
        let mut delays = Delays::default();
        loop {
            let actions = self.snapshot_actions(droplet.id).await?;
            let running = actions.iter().find(|action| action.status == ActionStatus::InProgress);
            if let Some(running) = running {
                if may_reuse {
                    // The running snapshot can have any name.
                    return self.wait_for_image(droplet, running.id, None, None).await;
                }
                self.wait_for_other_snapshot(droplet, running.id).await?;
                delays.wait().await;
                busy_since = self.cloud.clock().now();
                continue;
            }

            // The snapshot of an interrupted run may have been finished while the user confirmed
            // this one.
            let earlier = self.newest_snapshot(droplet.id, Some(name)).await?;
            if may_reuse && let Some(image) = earlier {
                return Ok(image);
            }

            announcement = self.renew(announcement, droplet.id, name).await;
            match self.request(droplet.id, name, &actions, busy_since).await {
                Ok(Some(action)) => {
                    return self
                        .wait_for_image(droplet, action, Some(name), earlier.as_ref())
                        .await;
                }
                Ok(None) => delays.wait().await,
                Err(error) => {
                    if !self.is_requested() {
                        self.retract(announcement).await;
                    }
                    return Err(error.into());
                }
            }
        }
    }

    /// Waits before a release's snapshot until Linux has flushed a just installed update to disk.
    async fn wait_for_writes(&self, droplet: &Droplet) {
        let Some(SnapshotRelease { spec, .. }) = self.release else { return };
        if droplet.status == DropletStatus::Off {
            return;
        }

        let wait = WRITE_BACK_TIME.min(spec.timing.metrics_step);
        (self.report)(&advise!(
            "Waiting {} for {} to write its latest changes to disk",
            format_duration(wait),
            droplet.name
        ));
        tokio::time::sleep(wait).await;
    }

    /// Tags the droplet with the request. Other machines then show the release, and the snapshot is
    /// known to be ours if this process dies. A snapshot without that tag is never deleted.
    async fn announce(&self, droplet: DropletId, name: &str) -> Option<Announcement> {
        let at = self.cloud.clock().now();
        let tag = SnapshotRequest::new(droplet, at, name).tag(&self.release?.spec.clone_prefix);
        if let Err(error) = self.cloud.add_tag(&tag, droplet).await {
            tracing::info!(%error, "cannot record the request for a snapshot");
        }
        Some(Announcement { tag, at })
    }

    /// Replaces an announcement that has become too old during a wait.
    async fn renew(
        &self,
        announcement: Option<Announcement>,
        droplet: DropletId,
        name: &str,
    ) -> Option<Announcement> {
        let age = elapsed(announcement.as_ref()?.at, self.cloud.clock().now());
        if age < ANNOUNCEMENT_LIFETIME {
            return announcement;
        }
        let renewed = self.announce(droplet, name).await;
        self.retract(announcement).await;
        renewed
    }

    /// Untags the requests of interrupted runs. The tags remain as proof that a snapshot is ours.
    async fn detach_earlier_announcements(&self, droplet: &Droplet, own: Option<&Announcement>) {
        let (Some(release), Some(own)) = (self.release, own) else { return };
        for tag in &droplet.tags {
            if *tag != own.tag
                && SnapshotRequest::parse(&release.spec.clone_prefix, tag).is_some()
                && let Err(error) = self.cloud.untag_droplet(tag, droplet.id).await
            {
                tracing::info!(%error, "cannot remove an earlier request for a snapshot");
            }
        }
    }

    /// Deletes the tag of a request, so that it cannot make another snapshot look like ours.
    async fn retract(&self, announcement: Option<Announcement>) {
        if let Some(Announcement { tag, .. }) = announcement
            && let Err(error) = self.cloud.delete_tag(&tag).await
        {
            tracing::info!(%error, "cannot delete the request for a snapshot");
        }
    }

    async fn wait_for_other_snapshot(
        &self,
        droplet: &Droplet,
        action: ActionId,
    ) -> Result<(), SetupError> {
        (self.report)(&advise!("Waiting for another snapshot of {} to finish", droplet.name));
        match self.wait_for_snapshot(droplet.id, action).await {
            Ok(()) | Err(SetupError::SnapshotFailed) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Requests a snapshot. Returns `None` if the request should be repeated.
    async fn request(
        &self,
        droplet: DropletId,
        name: &str,
        known_actions: &[DropletAction],
        busy_since: Timestamp,
    ) -> Result<Option<ActionId>, CloudError> {
        self.set_requested(true);
        let error = match self.cloud.take_snapshot(droplet, name).await {
            Ok(action) => return Ok(Some(action)),
            Err(error) => error,
        };

        if error.may_have_succeeded() {
            let find = || self.find_new_action(droplet, known_actions);
            let report = |text: &str| (self.report)(&text.into());
            let action = search(self.cloud, &report, &error, find).await?;
            return Ok(Some(action));
        }
        self.set_requested(false);

        // A droplet can be off before its shutdown has ended, and refuses other actions until then.
        if error.is_transient() && elapsed(busy_since, self.cloud.clock().now()) < BUSY_TIMEOUT {
            return Ok(None);
        }
        Err(error)
    }

    fn is_requested(&self) -> bool {
        self.release.is_some_and(|release| release.is_requested.load(Ordering::Relaxed))
    }

    fn set_requested(&self, is_requested: bool) {
        if let Some(release) = self.release {
            release.is_requested.store(is_requested, Ordering::Relaxed);
        }
    }

    async fn find_new_action(
        &self,
        droplet: DropletId,
        known: &[DropletAction],
    ) -> Result<Option<ActionId>, CloudError> {
        let actions = self.snapshot_actions(droplet).await?;
        let is_new = |id: &ActionId| known.iter().all(|action| action.id != *id);
        Ok(actions.iter().map(|action| action.id).find(is_new))
    }

    /// Waits for the snapshot that this action takes. `earlier` is an older one with the same name.
    async fn wait_for_image(
        &self,
        droplet: &Droplet,
        action: ActionId,
        name: Option<&str>,
        earlier: Option<&Image>,
    ) -> Result<Image, SetupError> {
        let mut text = advise!("Taking a snapshot of {}. This takes {SNAPSHOT_TIME}", droplet.name);
        if self.reminds {
            let command = match self.release {
                Some(release) => advise!("{} once it exists", release.deployment.command()),
                None => "the same command again".into(),
            };
            text = advise!("{}. If it is interrupted, run {}", text, command);
        }
        (self.report)(&text);
        self.wait_for_snapshot(droplet.id, action).await?;

        let mut delays = Delays::default();
        loop {
            // The list may be a little late and show only older snapshots.
            if let Some(image) = self.newest_snapshot(droplet.id, name).await?
                && earlier.is_none_or(|earlier| earlier.id != image.id)
            {
                return Ok(image);
            }
            delays.wait().await;
        }
    }

    /// Returns the newest snapshot of a droplet. If `name` is given, only that name counts.
    async fn newest_snapshot(
        &self,
        droplet: DropletId,
        name: Option<&str>,
    ) -> Result<Option<Image>, CloudError> {
        let is_wanted = |image: &Image| {
            image.droplet == Some(droplet) && name.is_none_or(|name| image.name == name)
        };
        let all = self.cloud.snapshots().await?;
        Ok(all.into_iter().filter(is_wanted).max_by_key(|image| (image.created_at, image.id)))
    }

    async fn snapshot_actions(&self, droplet: DropletId) -> Result<Vec<DropletAction>, CloudError> {
        let mut actions = self.cloud.actions(droplet).await?;
        actions.retain(|action| action.kind == "snapshot");
        Ok(actions)
    }

    /// Waits until a snapshot has been taken. Reports every 30 seconds how long that has taken.
    async fn wait_for_snapshot(
        &self,
        droplet: DropletId,
        action: ActionId,
    ) -> Result<(), SetupError> {
        let started_at = self.cloud.clock().now();
        let mut delays = Delays::default();
        let mut next_report = REPORT_INTERVAL;
        loop {
            match self.cloud.action(droplet, action).await {
                Ok(action) if action.status == ActionStatus::Completed => return Ok(()),
                Ok(action) if action.status == ActionStatus::Errored => {
                    return Err(SetupError::SnapshotFailed);
                }
                Err(error) if !error.is_transient() => return Err(error.into()),
                _ => delays.wait().await,
            }

            let duration = elapsed(started_at, self.cloud.clock().now());
            if self.reminds && duration >= next_report {
                (self.report)(&advise!(
                    "Still taking the snapshot after {}",
                    format_duration(duration)
                ));
                next_report = duration + REPORT_INTERVAL;
            }
        }
    }
}

impl Builder<'_> {
    /// Takes a snapshot of a droplet, or waits for the one that is being taken.
    pub async fn take_snapshot(&self, droplet: &Droplet, name: &str) -> Result<Image, SetupError> {
        let taker = SnapshotTaker {
            cloud: self.cloud,
            report: &|text: &Advice| (self.report)(&text.plain()),
            release: None,
            reminds: self.reminds,
        };
        taker.take(droplet, name).await
    }

    /// Shuts a droplet down and takes a snapshot. Powers the droplet on again, whatever fails, and
    /// as soon as `stop` is cancelled.
    pub(super) async fn take_snapshot_while_off(
        &self,
        droplet: &Droplet,
        name: &str,
        stop: &CancellationToken,
    ) -> Result<Image, SetupError> {
        let tag = power_on_tag(droplet.id);
        self.cloud.add_tag(&tag, droplet.id).await?;

        let snapshot = async {
            self.say(&format!("Shutting {} down", droplet.name));
            self.shut_down(droplet.id).await?;
            self.take_snapshot(droplet, name).await
        };
        let result = tokio::select! {
            result = snapshot => result,
            () = stop.cancelled() => {
                let base = &droplet.name;
                self.say(&format!("If a snapshot of {base} has started, it must finish first"));
                Err(SetupError::Stopped)
            }
        };

        self.power_on(droplet).await?;
        result
    }

    async fn shut_down(&self, id: DropletId) -> Result<(), SetupError> {
        let started_at = self.cloud.clock().now();
        self.cloud.shut_down(id).await?;

        let mut delays = Delays::default();
        let mut is_power_cut = false;
        while self.cloud.droplet(id).await?.status != DropletStatus::Off {
            delays.wait().await;
            if !is_power_cut && elapsed(started_at, self.cloud.clock().now()) > SHUTDOWN_TIMEOUT {
                match self.cloud.power_off(id).await {
                    Ok(_) => is_power_cut = true,
                    Err(error) if error.is_transient() => {}
                    Err(error) => return Err(error.into()),
                }
            }
        }
        Ok(())
    }

    /// Powers a droplet on and removes the tag that asks for it. Retries until it succeeds, unless
    /// the API refuses it.
    pub async fn power_on(&self, droplet: &Droplet) -> Result<(), SetupError> {
        self.say(&format!("Powering {} on", droplet.name));
        let mut delays = Delays::default();
        loop {
            match self.try_power_on(droplet.id).await {
                Ok(Power::On) => {
                    self.cloud.delete_tag(&power_on_tag(droplet.id)).await?;
                    return Ok(());
                }
                Ok(Power::NotYetOn) => {}
                Err(error) if error.is_transient() => {
                    tracing::info!(%error, "cannot power the droplet on yet");
                }
                Err(error) => {
                    return Err(SetupError::StillOff {
                        name: droplet.name.clone(),
                        id: droplet.id,
                        error,
                    });
                }
            }
            delays.wait().await;
        }
    }

    /// Reads the state of the droplet, and requests its start if it is off.
    async fn try_power_on(&self, id: DropletId) -> Result<Power, CloudError> {
        match self.cloud.droplet(id).await?.status {
            DropletStatus::Off => {
                self.cloud.power_on(id).await?;
                Ok(Power::NotYetOn)
            }
            DropletStatus::Active => {
                let actions = self.cloud.actions(id).await?;
                let now = self.cloud.clock().now();
                match actions.first() {
                    Some(newest) if is_going_off(newest, now) => Ok(Power::NotYetOn),
                    _ => Ok(Power::On),
                }
            }
            _ => Ok(Power::NotYetOn),
        }
    }
}

/// Returns true if a droplet's latest action is a recent shutdown, which may still turn it off.
fn is_going_off(action: &DropletAction, now: Timestamp) -> bool {
    ["shutdown", "power_off"].contains(&action.kind.as_str())
        && elapsed(action.started_at, now) < SHUTDOWN_TIMEOUT
}

enum Power {
    /// The droplet is on, and no shutdown is under way.
    On,
    NotYetOn,
}
