//! Tags that the base droplet has lost. Terraform removes all tags that it does not know, and a
//! base droplet can be deleted. The tags then still exist in the account, whereas dropscale deletes
//! those that it has finished with.

use jiff::Timestamp;

use crate::model::cluster::{
    ClusterSpec, Observation, Pause, Release, ReleaseRecord, Role, TemporaryLimits, Version,
    parse_releasing,
};

/// What the base droplet has lost.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct LostTags {
    /// The tags of a release that the clones confirm. They count as if the base droplet had them,
    /// until they are put back.
    pub restorable: Vec<String>,
    /// The version in use according to a release that no clone confirms.
    pub version: Option<Version>,
    /// Pauses that have not ended.
    pub pauses: Vec<Pause>,
    /// Limits that have not ended.
    pub limits: Vec<TemporaryLimits>,
}

impl LostTags {
    /// Searches the account's tags that no droplet has. The observation has only what the droplets'
    /// own tags say.
    pub(crate) fn find(unused: &[String], observation: &Observation, spec: &ClusterSpec) -> Self {
        let ours = observation.members.iter().filter(|member| member.role != Role::Guest);
        let Some(founded_at) = ours.map(|member| member.droplet.created_at).min() else {
            return Self::default();
        };
        let search = TagSearch { unused, observation, prefix: &spec.clone_prefix, founded_at };

        let mut lost = Self {
            pauses: search.running_pauses(),
            limits: search.running_limits(),
            ..Self::default()
        };
        if let Some(release) = &observation.release {
            lost.restorable = search.companions(release);
        } else if let Some(release) = search.newest_release() {
            let is_configured =
                observation.version_in_use(spec).is_ok_and(|version| version == release.in_use);
            if search.is_confirmed(&release) {
                lost.restorable = search.companions(&release);
                lost.restorable.push(release.tag(search.prefix));
            } else if !is_configured {
                lost.version = Some(release.in_use);
            }
        }

        lost
    }
}

struct TagSearch<'a> {
    unused: &'a [String],
    observation: &'a Observation,
    prefix: &'a str,
    /// The creation of the cluster's oldest droplet. Older tags may be from a deleted cluster.
    founded_at: Timestamp,
}

impl TagSearch<'_> {
    fn is_since_founding(&self, at: Timestamp) -> bool {
        at.as_second() >= self.founded_at.as_second()
    }

    fn running_pauses(&self) -> Vec<Pause> {
        let pauses = self.unused.iter().filter_map(|tag| Pause::parse(self.prefix, tag));
        pauses.filter(|pause| pause.until > self.observation.at).collect()
    }

    fn running_limits(&self) -> Vec<TemporaryLimits> {
        let now = self.observation.at;
        TemporaryLimits::parse_all(self.prefix, self.unused)
            .into_iter()
            .filter(|limits| limits.until > now && self.is_since_founding(limits.at))
            .collect()
    }

    fn newest_release(&self) -> Option<Release> {
        let releases = self.unused.iter().filter_map(|tag| Release::parse(self.prefix, tag));
        releases.filter(|release| self.is_of_this_cluster(release)).max_by_key(|release| {
            let started_at = self.record(release).map(|(_, record)| record.at);
            (started_at, release.number)
        })
    }

    fn is_of_this_cluster(&self, release: &Release) -> bool {
        if self.earliest_start(release).is_some_and(|at| self.is_since_founding(at)) {
            return true;
        }
        let configured = self.observation.snapshot.as_ref().map(|image| image.id);
        let image = release.in_use.image;
        Some(image) != configured && self.has_clone_of(image)
    }

    /// Returns when a release started or, without a record, when its snapshot was created.
    fn earliest_start(&self, release: &Release) -> Option<Timestamp> {
        match self.record(release) {
            Some((_, record)) => Some(record.at),
            None => self.observation.image(release.target().image)?.created_at,
        }
    }

    fn has_clone_of(&self, image: u64) -> bool {
        let mut clones =
            self.observation.members.iter().filter(|member| member.role == Role::Clone);
        clones.any(|clone| self.observation.image_of(clone) == Some(image))
    }

    fn is_confirmed(&self, release: &Release) -> bool {
        // A first trial that has its other tags was never on the base droplet: its start failed.
        let is_failed_start =
            self.observation.is_first_canary(release) && self.observation.releasing.is_some();
        let is_running =
            self.running_tag(release).is_some() || self.observation.releasing.is_some();
        (self.has_clone_of(release.in_use.image) && !is_failed_start)
            || (self.has_clone_of(release.other.image) && is_running)
    }

    fn record(&self, release: &Release) -> Option<(&String, ReleaseRecord)> {
        let records = self
            .unused
            .iter()
            .filter_map(|tag| Some((tag, ReleaseRecord::parse(self.prefix, tag)?)));
        records.filter(|(_, record)| record.belongs_to(release)).max_by_key(|(_, record)| record.at)
    }

    fn running_tag(&self, release: &Release) -> Option<&String> {
        self.unused.iter().find(|tag| {
            parse_releasing(self.prefix, tag).is_some_and(|(first, _)| first <= release.number)
        })
    }

    /// The missing tags that belong with a release.
    fn companions(&self, release: &Release) -> Vec<String> {
        let has_record =
            self.observation.release_records.iter().any(|record| record.belongs_to(release));

        let mut tags = Vec::new();
        if self.observation.releasing.is_none()
            && let Some(tag) = self.running_tag(release)
        {
            tags.push(tag.clone());
        }
        if !has_record && let Some((tag, _)) = self.record(release) {
            tags.push(tag.clone());
        }
        tags
    }
}
