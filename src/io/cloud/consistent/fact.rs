//! What a write has made true, and whether a response shows it.

use std::fmt;

use crate::io::cloud::{ActionId, DropletAction, TagSummary};
use crate::model::cluster::{
    Droplet, DropletId, DropletStatus, Image, LoadBalancer, LoadBalancerId,
};

/// The effect of a write, which every up-to-date response has to show.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fact {
    Droplet { id: DropletId, exists: bool },
    Booted(DropletId),
    Status(DropletId, DropletStatus),
    Tag { name: String, exists: bool },
    Tagged { id: DropletId, tag: String, is_set: bool },
    Balancer(LoadBalancerId),
    Member { balancer: LoadBalancerId, id: DropletId, is_listed: bool },
    Action(DropletId, ActionId),
    Snapshot(String),
    SnapshotDeleted(u64),
}

/// A kind of read. DigitalOcean can return stale data for one kind while the others are current.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Query {
    Droplet(DropletId),
    /// The droplets with a tag, or all.
    Droplets(Option<String>),
    Tags,
    Balancers(Option<LoadBalancerId>),
    Actions(DropletId, Option<ActionId>),
    Images,
}

impl Query {
    /// Returns true if status 404 is an answer, and not a fault of the API.
    pub fn can_be_missing(&self) -> bool {
        matches!(self, Self::Droplet(_) | Self::Balancers(Some(_)) | Self::Actions(..))
    }
}

/// The resources in a response. The list is empty after status 404.
#[derive(Debug, Clone, Copy)]
pub enum Content<'a> {
    Droplets(&'a [Droplet]),
    Tags(&'a [TagSummary]),
    Balancers(&'a [LoadBalancer]),
    Actions(&'a [DropletAction]),
    Images(&'a [Image]),
}

impl Fact {
    pub fn droplet(&self) -> Option<DropletId> {
        match self {
            Self::Droplet { id, .. }
            | Self::Tagged { id, .. }
            | Self::Member { id, .. }
            | Self::Booted(id)
            | Self::Status(id, _)
            | Self::Action(id, _) => Some(*id),
            Self::Tag { .. } | Self::Balancer(_) | Self::Snapshot(_) | Self::SnapshotDeleted(_) => {
                None
            }
        }
    }

    /// Returns true if the fact only becomes true some time after its request, as a boot does.
    pub fn takes_time(&self) -> bool {
        matches!(self, Self::Booted(_) | Self::Status(..) | Self::Snapshot(_))
    }

    /// Returns true if no person or other machine is expected to undo the fact, as with a deletion.
    pub fn is_final(&self) -> bool {
        matches!(
            self,
            Self::Droplet { exists: false, .. }
                | Self::Tag { exists: false, .. }
                | Self::Booted(_)
                | Self::SnapshotDeleted(_)
        )
    }

    /// Returns true if an earlier fact may be false once this one is true.
    pub fn replaces(&self, earlier: &Self) -> bool {
        match (self, earlier) {
            (Self::Droplet { id, exists: false }, _) => earlier.droplet() == Some(*id),
            (Self::Status(id, _), Self::Status(other, _)) => id == other,
            (Self::Tag { name, .. }, Self::Tag { name: other, .. }) => {
                name.eq_ignore_ascii_case(other)
            }
            // A tag cannot be both deleted and on a droplet.
            (Self::Tagged { tag, is_set: true, .. }, Self::Tag { name, exists: false })
            | (Self::Tag { name, exists: false }, Self::Tagged { tag, .. }) => {
                name.eq_ignore_ascii_case(tag)
            }
            (Self::Tagged { id, tag, .. }, Self::Tagged { id: other, tag: other_tag, .. }) => {
                id == other && tag.eq_ignore_ascii_case(other_tag)
            }
            (
                Self::Member { balancer, id, .. },
                Self::Member { balancer: other_balancer, id: other, .. },
            ) => id == other && balancer == other_balancer,
            _ => self == earlier,
        }
    }

    /// Returns whether a response shows the fact, or `None` if it says nothing about the fact.
    pub fn is_shown(&self, query: &Query, content: Content<'_>) -> Option<bool> {
        match (self, content) {
            (_, Content::Droplets(droplets)) => self.is_shown_by_droplets(query, droplets),
            (_, Content::Balancers(balancers)) => self.is_shown_by_balancers(query, balancers),
            (Self::Tag { name, exists }, Content::Tags(tags)) => {
                Some(tags.iter().any(|tag| tag.name.eq_ignore_ascii_case(name)) == *exists)
            }
            (Self::Action(id, action), Content::Actions(actions)) => {
                let lists_all = *query == Query::Actions(*id, None);
                let asks_for_action = *query == Query::Actions(*id, Some(*action));
                if !lists_all && !asks_for_action {
                    return None;
                }
                Some(actions.iter().any(|other| other.id == *action))
            }
            (Self::Snapshot(name), Content::Images(images)) => {
                Some(images.iter().any(|image| image.name == *name))
            }
            (Self::SnapshotDeleted(id), Content::Images(images)) => {
                Some(images.iter().all(|image| image.id != *id))
            }
            _ => None,
        }
    }

    fn is_shown_by_droplets(&self, query: &Query, droplets: &[Droplet]) -> Option<bool> {
        if let Self::Tag { name, exists: false } = self {
            return Some(!droplets.iter().any(|droplet| droplet.has_tag(name)));
        }

        let id = self.droplet()?;
        let Some(droplet) = droplets.iter().find(|droplet| droplet.id == id) else {
            return self.is_shown_by_absence(query);
        };
        match self {
            Self::Droplet { exists, .. } => Some(*exists),
            Self::Booted(_) => Some(droplet.status != DropletStatus::New),
            Self::Status(_, status) => Some(droplet.status == *status),
            Self::Tagged { tag, is_set, .. } => Some(droplet.has_tag(tag) == *is_set),
            _ => None,
        }
    }

    /// Like [`Self::is_shown`], for a response that lacks the fact's droplet.
    fn is_shown_by_absence(&self, query: &Query) -> Option<bool> {
        match (self, query) {
            (Self::Droplet { id, exists }, Query::Droplet(asked)) if asked == id => Some(!exists),
            (Self::Droplet { exists: false, .. }, Query::Droplets(_)) => Some(true),
            // Only the list of all droplets must have a new one, whatever its tags are.
            (Self::Droplet { exists: true, .. }, Query::Droplets(None)) => Some(false),
            (Self::Tagged { tag, is_set, .. }, Query::Droplets(Some(listed)))
                if tag.eq_ignore_ascii_case(listed) =>
            {
                Some(!is_set)
            }
            _ => None,
        }
    }

    fn is_shown_by_balancers(&self, query: &Query, balancers: &[LoadBalancer]) -> Option<bool> {
        let find = |id: &LoadBalancerId| balancers.iter().find(|balancer| balancer.id == *id);
        match (self, query) {
            (Self::Balancer(id), Query::Balancers(None)) => Some(find(id).is_some()),
            (Self::Balancer(id), Query::Balancers(Some(asked))) if asked == id => {
                Some(find(id).is_some())
            }
            (Self::Member { balancer, id, is_listed }, _) => {
                Some(find(balancer)?.has(*id) == *is_listed)
            }
            // Only a removed tag has to show here, because a droplet that is off is not listed in
            // spite of its tag.
            (Self::Tagged { id, tag, is_set: false }, _) => {
                let balancer = balancers.iter().find(|balancer| balancer.selects(tag))?;
                Some(!balancer.has(*id))
            }
            _ => None,
        }
    }
}

impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Droplet { id, exists: true } => write!(f, "droplet {id} was created"),
            Self::Droplet { id, exists: false } => write!(f, "droplet {id} was deleted"),
            Self::Booted(id) => write!(f, "droplet {id} has booted"),
            Self::Status(id, status) => write!(f, "droplet {id} is {status}"),
            Self::Tag { name, exists: true } => write!(f, "the tag {name} was created"),
            Self::Tag { name, exists: false } => write!(f, "the tag {name} was deleted"),
            Self::Tagged { id, tag, is_set: true } => write!(f, "droplet {id} got the tag {tag}"),
            Self::Tagged { id, tag, is_set: false } => write!(f, "droplet {id} lost the tag {tag}"),
            Self::Balancer(id) => write!(f, "load balancer {id} was created"),
            Self::Member { id, is_listed: true, .. } => {
                write!(f, "droplet {id} joined the load balancer")
            }
            Self::Member { id, is_listed: false, .. } => {
                write!(f, "droplet {id} left the load balancer")
            }
            Self::Action(id, action) => {
                write!(f, "action {} of droplet {id} was started", action.0)
            }
            Self::Snapshot(name) => write!(f, "the snapshot {name} was taken"),
            Self::SnapshotDeleted(id) => write!(f, "snapshot {id} was deleted"),
        }
    }
}
