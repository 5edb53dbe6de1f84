//! Droplets and their roles in a cluster.

use std::fmt;
use std::net::Ipv4Addr;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::model::cluster::{ClusterSpec, DETACHED_TAG, OperationTag, PROTECT_TAG, Price};
use crate::util::advice;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DropletId(pub u64);

impl fmt::Display for DropletId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The API's status of a droplet. An active droplet is powered on, but may still be booting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum DropletStatus {
    /// Being created.
    New,
    /// Powered on.
    Active,
    /// Powered off; still billed.
    Off,
    Archive,
    /// A status that dropscale does not know.
    Unknown,
}

impl fmt::Display for DropletStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::New => "new",
            Self::Active => "active",
            Self::Off => "off",
            Self::Archive => "archive",
            Self::Unknown => "unknown",
        })
    }
}

/// The part of its memory that an idle droplet has available.
pub const IDLE_FREE_MEMORY: f64 = 0.7;

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Size {
    /// The API's name, such as `s-1vcpu-1gb`.
    pub slug: String,
    /// Virtual processors, at least 1.
    pub vcpus: u32,
    pub memory_mib: u64,
    pub disk_gib: u64,
    /// The price, if the API reports it.
    pub price: Option<Price>,
}

impl Size {
    /// The memory in MB of 10^6 bytes, the unit of the memory metrics and thresholds.
    pub fn memory_mb(&self) -> f64 {
        self.memory_mib as f64 * 1.048_576
    }

    /// The memory that an idle droplet has available, in MB. Busier droplets have less.
    pub(crate) fn idle_free_memory_mb(&self) -> f64 {
        self.memory_mb() * IDLE_FREE_MEMORY
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Address {
    /// The IP address as the API writes it.
    pub ip: String,
    /// True if it can be reached from the internet, not only from the VPC.
    pub public: bool,
    /// The mask of its subnet, for a private address.
    #[serde(skip)]
    pub(crate) netmask: Option<Ipv4Addr>,
}

/// An image or snapshot that droplets are created from.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Image {
    pub id: u64,
    pub name: String,
    /// Its operating system, such as `Ubuntu`. The name of a public image has only the version.
    pub distribution: Option<String>,
    /// The time of its creation.
    pub created_at: Option<Timestamp>,
    /// The regions where it is available. Empty if unknown.
    pub regions: Vec<String>,
    /// The smallest disk that it fits on, in GiB. 0 if unknown.
    pub min_disk_gib: u64,
    /// The droplet that it was taken from, if known.
    pub droplet: Option<DropletId>,
    /// Whether every account can use it, such as a distribution or an image of the Marketplace.
    #[serde(skip)]
    pub is_public: bool,
    /// Whether the user has uploaded it. A snapshot does not show that its droplet came from such
    /// an image.
    #[serde(skip)]
    pub is_custom: bool,
    /// Whether it has the protection tag, or tags that cannot be read.
    #[serde(skip)]
    pub is_protected: bool,
    /// The size that is billed, if known.
    #[serde(skip)]
    pub size_gb: Option<f64>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Droplet {
    pub id: DropletId,
    /// Its name, which is not unique.
    pub name: String,
    pub status: DropletStatus,
    /// True while DigitalOcean is working on it and refuses other changes.
    pub locked: bool,
    /// The time of its creation, by the server's clock.
    pub created_at: Timestamp,
    pub size: Size,
    /// The slug of its region.
    pub region: String,
    /// The image that it was created from, if known.
    pub image: Option<Image>,
    /// The id of its VPC.
    pub vpc: Option<String>,
    /// The id of its subnet, if the API names one.
    #[serde(skip)]
    pub subnet: Option<String>,
    pub tags: Vec<String>,
    pub addresses: Vec<Address>,
    /// The API's names of enabled features, such as `monitoring`.
    pub features: Vec<String>,
    /// Whether it is known to have volumes.
    pub has_volumes: bool,
    /// Whether it was created from an image of the Marketplace.
    pub is_from_marketplace: bool,
}

/// What a person has attached to a droplet. It outlasts the droplet, but no clone takes it over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Attachments {
    ReservedIp,
    Volume,
    Both,
}

impl Attachments {
    pub(crate) fn names(self) -> &'static str {
        match self {
            Self::ReservedIp => "a reserved IP",
            Self::Volume => "a volume",
            Self::Both => "a reserved IP and a volume",
        }
    }
}

/// The role of a droplet in its cluster. A clone is recognised by its ownership tag, never by its
/// name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// The droplet that clones are copies of. It gets our lock and cooldown tags, and is never
    /// removed.
    Base,
    /// Created by dropscale for this cluster, or adopted. Scaling down may remove it.
    Clone,
    /// Any other droplet with the cluster's tag. Shown and counted, never changed.
    Guest,
}

impl Role {
    /// Returns the role's name for messages, such as `base`.
    pub fn word(self) -> &'static str {
        match self {
            Self::Base => "base",
            Self::Clone => "clone",
            Self::Guest => "guest",
        }
    }
}

#[cfg(test)]
impl Droplet {
    /// An active droplet of a cluster tagged `web`, for tests.
    pub fn example(id: u64, name: &str) -> Self {
        Self {
            id: DropletId(id),
            name: name.to_owned(),
            status: DropletStatus::Active,
            locked: false,
            created_at: Timestamp::UNIX_EPOCH,
            size: Size {
                slug: "s-1vcpu-2gb".to_owned(),
                vcpus: 1,
                memory_mib: 2048,
                disk_gib: 50,
                price: Some(Price { hourly: 0.017_86, monthly: 12.0 }),
            },
            region: "nyc3".to_owned(),
            image: None,
            vpc: None,
            subnet: None,
            tags: vec!["web".to_owned()],
            addresses: Vec::new(),
            has_volumes: false,
            is_from_marketplace: false,
            features: Vec::new(),
        }
    }
}

impl Droplet {
    /// Returns true if it has this tag. The API keeps the upper and lower case that a tag was first
    /// created with, so the spelling can differ.
    pub fn has_tag(&self, tag: &str) -> bool {
        self.tags.iter().any(|t| t.eq_ignore_ascii_case(tag))
    }

    /// Returns its first public IPv4 address, or any other public one.
    pub fn public_ip(&self) -> Option<&str> {
        let public = || self.addresses.iter().filter(|address| address.public);
        public()
            .find(|address| address.ip.contains('.'))
            .or_else(|| public().next())
            .map(|address| address.ip.as_str())
    }

    /// Returns true if it can only be reached from its VPC. That is unknown for a droplet without
    /// any address.
    pub fn is_private(&self) -> bool {
        !self.addresses.is_empty() && !self.addresses.iter().any(|address| address.public)
    }

    /// Returns true if it has a volume or comes from a public image. No clone does, so a person has
    /// probably set it up, and it may hold the only copy of something.
    pub(crate) fn looks_hand_built(&self) -> bool {
        self.has_volumes || self.image.as_ref().is_some_and(|image| image.is_public)
    }

    /// Returns what a person has attached to it, if anything. A droplet has one public IPv4 address
    /// of its own, and the API lists a reserved IP as a second one.
    pub(crate) fn attachments(&self) -> Option<Attachments> {
        let public = self.addresses.iter().filter(|it| it.public && it.ip.contains('.'));
        let has_reserved_ip = public.count() > 1;
        match (has_reserved_ip, self.has_volumes) {
            (true, true) => Some(Attachments::Both),
            (true, false) => Some(Attachments::ReservedIp),
            (false, true) => Some(Attachments::Volume),
            (false, false) => None,
        }
    }

    /// Returns true if it can be reached over IPv6.
    pub fn has_ipv6(&self) -> bool {
        self.addresses.iter().any(|address| address.public && address.ip.contains(':'))
    }

    /// Returns the command that runs another one on this droplet.
    pub(crate) fn ssh_command(&self, command: &str) -> String {
        format!("ssh root@{} '{command}'", self.public_ip().unwrap_or(&self.name))
    }

    /// Returns true if another one of those droplets has the same name.
    pub(crate) fn shares_name<'a>(&self, mut droplets: impl Iterator<Item = &'a Self>) -> bool {
        droplets.any(|other| other.name == self.name && other.id != self.id)
    }

    /// Returns the name, with the ID if another one of those droplets has the same name.
    pub(crate) fn name_among<'a>(&self, droplets: impl Iterator<Item = &'a Self>) -> String {
        if self.shares_name(droplets) {
            format!("{} (id {})", self.name, self.id)
        } else {
            self.name.clone()
        }
    }

    /// Returns the argument that selects this droplet among those, whose names need not be unique.
    pub(crate) fn argument_among<'a>(&self, droplets: impl Iterator<Item = &'a Self>) -> String {
        if self.shares_name(droplets) {
            return self.id.to_string();
        }
        advice::name_or_id(&self.name, self.id)
    }

    pub(crate) const INSTALL_AGENT: &str =
        "curl -sSL https://repos.insights.digitalocean.com/install.sh | sudo bash";

    /// Returns the command that installs DigitalOcean's metrics agent.
    pub(crate) fn install_agent_command(&self) -> String {
        self.ssh_command(Self::INSTALL_AGENT)
    }

    /// The operation that is adding it.
    pub fn pending(&self) -> Option<OperationTag> {
        OperationTag::parse_pending(self.pending_tag()?)
    }

    /// The tag of the operation that is adding the droplet. A clone that was handed over during its
    /// creation may have both an adding and a pending tag, and then the adding tag counts.
    pub(crate) fn pending_tag(&self) -> Option<&String> {
        let left = self.tags.iter().find(|tag| OperationTag::parse_adding(tag).is_some());
        left.or_else(|| self.tags.iter().find(|tag| OperationTag::parse_pending(tag).is_some()))
    }

    /// The operation that is removing it.
    pub fn draining(&self) -> Option<OperationTag> {
        self.tags.iter().find_map(|tag| OperationTag::parse_draining(tag))
    }

    pub(crate) fn is_off(&self) -> bool {
        matches!(self.status, DropletStatus::Off | DropletStatus::Archive)
    }

    /// Returns true if it must never be removed: it is tagged `dropscale:protect`, or named in the
    /// configuration.
    pub fn is_protected(&self, spec: &ClusterSpec) -> bool {
        self.has_tag(PROTECT_TAG) || self.is_protected_by_person(spec)
    }

    /// Returns true if it is protected, and not merely by `detach`.
    pub(crate) fn is_protected_by_person(&self, spec: &ClusterSpec) -> bool {
        (self.has_tag(PROTECT_TAG) && !self.is_protected_by_detach())
            || spec.protect.iter().any(|p| *p == self.name || *p == self.id.to_string())
    }

    /// Returns true if its protection tag comes from `detach`, and not from a person.
    pub(crate) fn is_protected_by_detach(&self) -> bool {
        self.has_tag(PROTECT_TAG) && self.has_tag(DETACHED_TAG)
    }

    /// Returns true if dropscale created it for this cluster, or adopted it.
    pub(crate) fn is_owned(&self, spec: &ClusterSpec) -> bool {
        self.has_tag(&spec.ownership_tag())
    }

    /// Its role in the cluster with this base droplet.
    pub(crate) fn role(&self, spec: &ClusterSpec, base: Option<DropletId>) -> Role {
        if base == Some(self.id) || spec.is_base(self) {
            Role::Base
        } else if self.is_owned(spec) {
            Role::Clone
        } else {
            Role::Guest
        }
    }
}
