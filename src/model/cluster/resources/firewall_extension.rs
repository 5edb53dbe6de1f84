//! Decides which firewalls of the base droplet must also select its clones.
//!
//! A droplet without a firewall has all its ports open, and each further firewall only opens more.
//! So firewalls are only extended to clones that have none, and then all of them together.

use std::time::Duration;

use shell_words::quote;

use crate::model::cluster::{
    ClusterSpec, Droplet, Firewall, Health, Membership, Observation, Role, elapsed,
};

/// The firewalls of a base droplet, which need the ownership tag to protect its public clones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FirewallExtension {
    pub ownership_tag: String,
    /// At least one firewall. Full ones come first, so that they fail before any other is changed.
    pub firewalls: Vec<Firewall>,
    /// Whether the base droplet serves behind these firewalls. An idle one may have been closed off, and
    /// its rules would then lock out all visitors, so only a person may extend them.
    pub is_proven: bool,
}

impl FirewallExtension {
    /// How often the firewalls are read while clones have none, so that a repair shows soon.
    pub const RECHECK_INTERVAL: Duration = Duration::from_secs(60);

    /// Returns `None` if the base droplet has no firewall, or if one protects serving clones.
    /// `other_tags` are the tags that a serving clone has besides the ownership tag.
    pub fn find(
        all: &[Firewall],
        base: &Droplet,
        ownership_tag: String,
        other_tags: &[String],
    ) -> Option<Self> {
        let is_selected = |tag: &String| all.iter().any(|firewall| firewall.selects(tag));
        if is_selected(&ownership_tag) || other_tags.iter().any(is_selected) {
            return None;
        }

        let of_base = all.iter().filter(|firewall| firewall.covers(base)).cloned();
        let (mut firewalls, with_room): (Vec<_>, Vec<_>) = of_base.partition(Firewall::is_full);
        firewalls.extend(with_room);
        if firewalls.is_empty() {
            None
        } else {
            Some(Self { ownership_tag, firewalls, is_proven: true })
        }
    }

    /// Like [`Self::find`], for an existing cluster. Private clones need no firewall.
    pub fn for_cluster(
        all: &[Firewall],
        observation: &Observation,
        spec: &ClusterSpec,
    ) -> Option<Self> {
        let member = observation.base_member()?;
        let base = &member.droplet;
        if !spec.has_public_clones(base) {
            return None;
        }

        let mut other_tags = spec.clone.extra_tags.clone();
        other_tags.push(spec.tag.clone());
        if let Some(balancer) = &observation.load_balancer
            && let Membership::ByTag(tag) = &balancer.membership
        {
            other_tags.push(tag.clone());
        }
        let extension = Self::find(all, base, spec.ownership_tag(), &other_tags)?;
        // A rollback puts the base droplet back without waiting for its health check.
        let was_put_back = observation.release_record().is_some_and(|record| record.returns_base);
        let is_proven = member.serves() && (member.health == Health::Healthy || !was_put_back);
        Some(Self { is_proven, ..extension })
    }

    /// Returns true if a clone is open, or if the next one will be because a firewall is full.
    /// Otherwise the next addition probably closes the gap.
    pub fn needs_person(&self, observation: &Observation, spec: &ClusterSpec) -> bool {
        // The addition of a newer clone may have extended the firewalls since they were read.
        let certain_after = Self::RECHECK_INTERVAL + spec.timing.longest_lag();
        let has_open_clone = observation.members.iter().any(|member| {
            let droplet = &member.droplet;
            member.role == Role::Clone
                && !droplet.is_private()
                && !observation.account_firewalls.iter().any(|firewall| firewall.covers(droplet))
                && elapsed(droplet.created_at, observation.at) > certain_after
        });
        has_open_clone || self.firewalls.iter().any(Firewall::is_full)
    }

    /// Names the firewalls, as in `the firewall "web"`.
    pub fn names(&self) -> String {
        let names: Vec<String> =
            self.firewalls.iter().map(|firewall| format!("{:?}", firewall.name)).collect();
        let noun = if names.len() == 1 { "firewall" } else { "firewalls" };
        format!("the {noun} {}", names.join(", "))
    }

    /// Says what a person has to do if dropscale cannot add the tag.
    pub fn advice(&self) -> String {
        let tag = &self.ownership_tag;
        let mut commands = vec![format!("doctl compute tag create {tag}")];
        for firewall in &self.firewalls {
            let id = quote(&firewall.id);
            commands.push(format!("doctl compute firewall add-tags {id} --tag-names {tag}"));
        }
        let command = commands.join(" && ");

        match self.firewalls.iter().find(|firewall| firewall.is_full()) {
            Some(full) => format!(
                "A firewall has at most {} tags, so remove one from {:?}, and run `{command}`",
                Firewall::MAX_TAGS,
                full.name
            ),
            None if self.is_proven => format!("Run `{command}`"),
            None => format!("If those rules let a droplet serve, run `{command}`"),
        }
    }

    /// Says what an addition does about the firewalls before it creates a clone.
    pub fn announce(&self) -> String {
        format!(
            "no firewall protects clones yet, so dropscale first adds their tag {} to {}",
            self.ownership_tag,
            self.names()
        )
    }
}

impl ClusterSpec {
    /// Returns true if new clones get a public address.
    pub(crate) fn has_public_clones(&self, base: &Droplet) -> bool {
        self.clone.public_networking.unwrap_or_else(|| !base.is_private())
    }
}

impl Observation {
    /// Like [`Self::firewall_extension`], if an addition makes that change.
    pub(crate) fn due_firewall_extension(&self, spec: &ClusterSpec) -> Option<FirewallExtension> {
        self.firewall_extension(spec).filter(|extension| extension.is_proven)
    }

    /// Returns the change that public clones need if no firewall protects them.
    pub(crate) fn firewall_extension(&self, spec: &ClusterSpec) -> Option<FirewallExtension> {
        FirewallExtension::for_cluster(&self.account_firewalls, self, spec)
    }
}
