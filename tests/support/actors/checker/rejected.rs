//! No version that was rejected or rolled back gets into service, unless a person asks for it. This
//! follows the tags as they are written, and knows nothing of how the program reads their history.

use std::collections::BTreeMap;

use dropscale::cluster::{Release, ReleaseRecord, ReleaseState, elapsed};
use dropscale::simulator::Call;
use jiff::Timestamp;

use super::Checker;
use super::seen::Seen;

impl Checker {
    fn release(&self) -> Option<Release> {
        let tags = self.droplets.values().flat_map(|seen| &seen.tags);
        tags.filter_map(|tag| Release::parse(&self.spec.clone_prefix, tag))
            .max_by_key(|release| release.number)
    }

    /// What a cluster has lost with its tags is not expected of it.
    pub(super) fn follow_rejections(&mut self, now: Timestamp) {
        let Some(Release { state, in_use, other, .. }) = self.release() else {
            return self.rejected.clear();
        };
        match state {
            ReleaseState::Rejected => _ = self.rejected.entry(other.image).or_insert(now),
            ReleaseState::Trial => _ = self.rejected.remove(&other.image),
            ReleaseState::Accepted => {}
        }
        self.rejected.remove(&in_use.image);
        self.snapshots.rejected.extend(self.rejected.keys());
    }

    fn is_rejected(&self, image: u64, now: Timestamp) -> bool {
        self.rejected.get(&image).is_some_and(|since| elapsed(*since, now) > self.grace)
    }

    /// A clone that has served may return if its removal is given up, since the minimum comes
    /// first. One that was requested before the rejection boots into a load balancer that selects
    /// the cluster's tag, which nothing can prevent while the API hides it.
    pub(super) fn check_version(
        &self,
        call: &Call,
        before: &BTreeMap<u64, Seen>,
        now: Timestamp,
    ) -> Option<String> {
        let starts = |(id, is): &(&u64, &Seen)| match before.get(id) {
            None => call.path == "/v2/droplets",
            Some(was) if was.status == "new" => false,
            Some(was) => {
                is.attached && !was.attached && was.is_pending() && !self.joined.contains(id)
            }
        };
        let mut started =
            self.droplets.iter().filter(starts).filter(|(id, _)| !self.requested.contains(id));
        let (id, _) = started.find(|(_, is)| self.is_rejected(is.image, now))?;
        Some(format!("droplet {id} gets into service with a rejected version"))
    }

    /// Checks the commands in a text of `status`. `undone` is the image that `deploy --undo` leads
    /// to.
    pub fn check_advice(
        &mut self,
        text: &str,
        undone: Option<u64>,
        images: &BTreeMap<String, u64>,
        now: Timestamp,
    ) {
        let records = self.droplets.values().flat_map(|seen| &seen.tags);
        let record = records
            .filter_map(|tag| ReleaseRecord::parse(&self.spec.clone_prefix, tag))
            .max_by_key(|it| it.number);
        let runs = |name: &str| {
            let mut named = self
                .droplets
                .iter()
                .filter(|(id, seen)| seen.name == name || id.to_string() == name);
            let (_, only) = named.next().filter(|_| named.next().is_none())?;
            if name == self.spec.base_droplet {
                return record.as_ref()?.base_image;
            }
            // The commands refuse an unmanaged droplet. It can have the name of a deleted clone
            // that a stale list still shows.
            only.tags.contains(&self.spec.ownership_tag()).then_some(only.image)
        };
        let is_bad = |command: &&str| {
            let image = match command.split(' ').collect::<Vec<_>>()[..] {
                ["dropscale", "attach" | "power-on", name] => runs(name),
                ["dropscale", "deploy", "--undo"]
                | ["dropscale", "rollback"]
                | ["dropscale", "rollback", "--from", _] => undone,
                ["dropscale", "deploy", name, ..] => {
                    name.parse().ok().or_else(|| images.get(name).copied())
                }
                _ => None,
            };
            image.is_some_and(|image| self.is_rejected(image, now))
        };
        if let Some(command) = text.split('`').skip(1).step_by(2).find(is_bad) {
            self.fault(
                now,
                &format!("`{command}` would put a rejected version into service: {text}"),
            );
        }
    }
}
