//! Tests whether a droplet can have as many tags as the base droplet may need. DigitalOcean documents
//! no limit. The test fills the rehearsal's clone, because a full base droplet could not be locked.

use tokio::time::{Instant, sleep};

use crate::io::cloud::{Cloud, CloudError, ConsistentCloud};
use crate::model::cluster::{ClusterSpec, Droplet, DropletId, Tag};

/// The most tags that a base droplet needs, including the cluster's.
const BASE_TAGS: usize = 12;

/// The result of the test.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TagRoom {
    pub needed: usize,
    /// How many tags the clone has had at once, as far as that is known.
    pub reached: usize,
    /// The request that ended the test. Without one, missing tags were accepted but never shown.
    pub error: Option<CloudError>,
}

impl TagRoom {
    pub fn is_enough(&self) -> bool {
        self.reached >= self.needed
    }
}

/// Fills a clone with tags. Call [`Self::delete_tags`] afterwards, however that has ended.
pub struct TagFill<'a> {
    cloud: &'a ConsistentCloud,
    spec: &'a ClusterSpec,
    clone: DropletId,
    /// The tags that were requested, whether or not they exist.
    tags: Vec<String>,
    reached: usize,
}

impl<'a> TagFill<'a> {
    pub fn new(cloud: &'a ConsistentCloud, spec: &'a ClusterSpec, clone: DropletId) -> Self {
        Self { cloud, spec, clone, tags: Vec::new(), reached: 0 }
    }

    pub async fn measure(&mut self, base: Option<&Droplet>) -> TagRoom {
        let needed = BASE_TAGS + base.map_or(0, |base| count_user_tags(base, self.spec));
        let error = self.fill(needed).await.err();
        TagRoom { needed, reached: self.reached, error }
    }

    async fn fill(&mut self, needed: usize) -> Result<(), CloudError> {
        // This read shows all writes of the addition. A stale one could lead to too many tags.
        self.reached = self.cloud.droplet(self.clone).await?.tags.len();

        // The clone can lose one of its own tags meanwhile, so one round may not be enough.
        while self.reached < needed {
            for missing in (0..needed - self.reached).rev() {
                self.add_tag().await?;
                // The last tag only counts once a read shows it together with the others.
                if missing > 0 {
                    self.reached += 1;
                }
            }
            if !self.read_back().await? {
                break;
            }
        }
        Ok(())
    }

    async fn add_tag(&mut self) -> Result<(), CloudError> {
        let until = self.cloud.clock().now() + self.spec.timing.attach;
        let tag = self.spec.fill_tag(until, self.tags.len());
        self.tags.push(tag.clone());
        self.cloud.client().add_tag(&tag, self.clone).await
    }

    /// Counts the clone's tags once it shows all new ones. Returns false if it never does.
    async fn read_back(&mut self) -> Result<bool, CloudError> {
        let deadline = Instant::now() + self.spec.timing.attach;
        loop {
            let is_last = Instant::now() >= deadline;
            match self.cloud.client().droplet(self.clone).await {
                Ok(clone) => {
                    let shows_all = self.tags.iter().all(|tag| clone.has_tag(tag));
                    if shows_all || is_last {
                        self.reached = clone.tags.len();
                        return Ok(shows_all);
                    }
                }
                Err(error) if !is_last && (error.is_transient() || error.is_not_found()) => {}
                Err(error) => return Err(error),
            }
            sleep(self.spec.timing.step_poll).await;
        }
    }

    /// Deletes the tags. Any that remain expire, and are then left to the clean-up.
    pub async fn delete_tags(&self) {
        for tag in &self.tags {
            let _ = self.cloud.client().delete_tag(tag).await;
        }
    }
}

/// Counts the tags of the base droplet that take room from ours.
fn count_user_tags(base: &Droplet, spec: &ClusterSpec) -> usize {
    let is_users =
        |tag: &&String| !Tag::looks_like_ours(tag) && !tag.eq_ignore_ascii_case(&spec.tag);
    base.tags.iter().filter(is_users).count()
}
