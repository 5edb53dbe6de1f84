//! Groups the droplets of an account. A group is a cluster that is only watched: it has no base
//! droplet, snapshot or clones, so there is nothing that an operation could start from.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use crate::model::cluster::{
    Droplet, DropletId, DropletStatus, LoadBalancer, LoadBalancerId, Membership, Pool,
    ScalerHeartbeat, Sign, Tag, TagKind, TagValue, is_reserved_tag, owning_cluster,
};
use crate::util::advice::{self, ShellCommand};

/// What an account contains at one moment.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Resources {
    /// The time, by the server's clock.
    pub at: Timestamp,
    /// All droplets, including those that dropscale does not manage.
    pub droplets: BTreeMap<DropletId, Droplet>,
    /// The load balancers. Empty if the token may not read them.
    pub(crate) balancers: Vec<LoadBalancer>,
    /// The Autoscale Pools. Empty if the token may not read them.
    pub(crate) pools: Vec<Pool>,
}

/// What the droplets of a group have in common, in the order of the account page.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupId {
    /// They are in the same account. This group has all droplets.
    Account,
    /// They are behind this load balancer.
    LoadBalancer(LoadBalancerId),
    /// They are in the Autoscale Pool with this ID.
    Pool(String),
    /// They have this tag.
    Tag(String),
    /// They fit no other group.
    Others,
    /// The nodes of all managed Kubernetes clusters.
    Kubernetes,
    /// One droplet that a command has named.
    Droplet(DropletId),
}

#[derive(Debug, Clone, PartialEq)]
pub enum Manager {
    /// DigitalOcean's autoscaler.
    Pool(Pool),
    /// Managed Kubernetes.
    Kubernetes,
    /// dropscale, and the machine on which it scales at the moment.
    Dropscale(Option<String>),
}

/// Droplets that belong together.
#[derive(Debug, Clone, PartialEq)]
pub struct Group {
    /// What the droplets have in common.
    pub id: GroupId,
    /// The name of the load balancer, pool or tag. It need not be unique.
    pub name: String,
    /// The droplets of the group, oldest first.
    pub members: Vec<DropletId>,
    /// The members that the account page lists under this group. It lists the others elsewhere.
    pub listed: Vec<DropletId>,
    /// The load balancer, if the group is one.
    pub balancer: Option<LoadBalancer>,
    /// What scales the group, if anything does.
    pub manager: Option<Manager>,
}

fn is_node(droplet: &Droplet) -> bool {
    droplet.has_tag("k8s") && droplet.tags.iter().any(|tag| tag.starts_with("k8s:"))
}

fn is_managed_by_dropscale(droplet: &Droplet) -> bool {
    droplet.tags.iter().filter_map(|tag| TagKind::of(tag)).any(|kind| kind.shows(Sign::Managed))
}

impl Droplet {
    /// Returns true if Kubernetes or dropscale manages the droplet.
    pub(crate) fn has_manager(&self) -> bool {
        is_node(self) || is_managed_by_dropscale(self)
    }
}

impl Resources {
    /// Returns the groups in their order. Each droplet is listed in exactly one.
    pub(crate) fn groups(&self) -> Vec<Group> {
        let mut groups = Vec::new();
        for (id, droplets) in self.droplets_by_group() {
            let group = self.build(id, &droplets);
            // The nodes behind a load balancer of Kubernetes already have a group.
            let is_redundant =
                group.listed.is_empty() && group.manager == Some(Manager::Kubernetes);
            if !is_redundant {
                groups.push(group);
            }
        }
        groups.sort_by_cached_key(|group| (group.id.rank(), group.name.to_lowercase()));
        groups
    }

    /// Returns the droplets that are listed in each group. Some groups have none.
    fn droplets_by_group(&self) -> BTreeMap<GroupId, BTreeSet<DropletId>> {
        let mut listed: BTreeMap<GroupId, BTreeSet<DropletId>> = BTreeMap::new();
        // A load balancer without droplets is billed, too.
        for balancer in &self.balancers {
            listed.insert(GroupId::LoadBalancer(balancer.id.clone()), BTreeSet::new());
        }
        // A pool without droplets can create some at any time.
        for pool in &self.pools {
            let has_droplets = pool.members.keys().any(|id| self.droplets.contains_key(id));
            if !has_droplets {
                listed.insert(GroupId::Pool(pool.id.clone()), BTreeSet::new());
            }
        }

        let tag_counts = self.count_tags();
        for droplet in self.droplets.values() {
            listed.entry(self.place(droplet, &tag_counts)).or_default().insert(droplet.id);
        }
        listed
    }

    /// Returns how many droplets have each of the user's tags.
    fn count_tags(&self) -> BTreeMap<&String, usize> {
        let mut counts = BTreeMap::new();
        for tag in self.droplets.values().flat_map(|droplet| &droplet.tags) {
            if !is_reserved_tag(tag) {
                *counts.entry(tag).or_default() += 1;
            }
        }
        counts
    }

    /// Returns the group with this ID. A deleted group has no members.
    pub(crate) fn group(&self, id: &GroupId) -> Group {
        if *id != GroupId::Account
            && let Some(group) = self.groups().into_iter().find(|group| group.id == *id)
        {
            return group;
        }
        self.build(id.clone(), &BTreeSet::new())
    }

    /// Finds a group by its name or ID, or else by any tag.
    pub(crate) fn find_group(&self, name: &str) -> Option<Group> {
        for group in self.groups() {
            let has_id = match &group.id {
                GroupId::LoadBalancer(LoadBalancerId(id)) | GroupId::Pool(id) => id == name,
                _ => false,
            };
            if has_id || group.name.eq_ignore_ascii_case(name) {
                return Some(group);
            }
        }

        if let Some(pool) = self.pools.iter().find(|pool| pool.name == name || pool.id == name) {
            return Some(self.group(&GroupId::Pool(pool.id.clone())));
        }

        let mut tags = self.droplets.values().flat_map(|droplet| &droplet.tags);
        let tag = tags.find(|tag| tag.eq_ignore_ascii_case(name))?;
        Some(self.group(&GroupId::Tag(tag.clone())))
    }

    pub(crate) fn pool_of(&self, droplet: DropletId) -> Option<&Pool> {
        self.pools.iter().find(|pool| pool.members.contains_key(&droplet))
    }

    /// Returns true if pools own all droplets, so that `init` would find no base droplet.
    pub(crate) fn has_only_pools(&self) -> bool {
        !self.pools.is_empty() && self.droplets.keys().all(|id| self.pool_of(*id).is_some())
    }

    /// Returns the group in which a droplet is listed.
    fn place(&self, droplet: &Droplet, tag_counts: &BTreeMap<&String, usize>) -> GroupId {
        if is_node(droplet) {
            return GroupId::Kubernetes;
        }
        if let Some(balancer) = self.balancers.iter().find(|balancer| is_behind(droplet, balancer))
        {
            return GroupId::LoadBalancer(balancer.id.clone());
        }
        if let Some(pool) = self.pool_of(droplet.id) {
            return GroupId::Pool(pool.id.clone());
        }
        if let Some(balancer) = self.balancer_of_clone(droplet) {
            return GroupId::LoadBalancer(balancer.id.clone());
        }

        // The rarest shared tag says most about a droplet: `worker` rather than `production`. A tag
        // that no other droplet has comes last.
        let counts =
            droplet.tags.iter().filter_map(|tag| tag_counts.get(tag).map(|&count| (tag, count)));
        match counts.min_by_key(|&(tag, count)| (count == 1, count, tag)) {
            Some((tag, _)) => GroupId::Tag(tag.clone()),
            None => GroupId::Others,
        }
    }

    /// Returns the load balancer of a clone's cluster. A clone is not behind it while it boots or leaves.
    fn balancer_of_clone(&self, droplet: &Droplet) -> Option<&LoadBalancer> {
        let cluster_tag = droplet.tags.iter().find_map(|tag| owning_cluster(tag))?;
        self.balancers.iter().find(|balancer| {
            let mut droplets = self.droplets.values();
            droplets.any(|other| other.has_tag(cluster_tag) && is_behind(other, balancer))
        })
    }

    fn build(&self, id: GroupId, listed: &BTreeSet<DropletId>) -> Group {
        let balancer = self.balancer_of_group(&id);
        let pool = self.pool_of_group(&id);
        let droplets = self.members_oldest_first(&id, listed);

        let name = match &id {
            GroupId::Droplet(_) => droplets.first().map_or("deleted", |droplet| &droplet.name),
            GroupId::Account => "account",
            GroupId::LoadBalancer(id) => balancer.map_or(&id.0, |balancer| &balancer.name),
            GroupId::Pool(id) => pool.map_or(id, |pool| &pool.name),
            GroupId::Tag(tag) => tag,
            GroupId::Others => "Others",
            GroupId::Kubernetes => "Kubernetes",
        };

        let members: Vec<DropletId> = droplets.iter().map(|droplet| droplet.id).collect();
        let manager = if id == GroupId::Account {
            None
        } else if let Some(of_droplets) = self.manager(&droplets, balancer.is_some()) {
            Some(of_droplets)
        } else {
            pool.cloned().map(Manager::Pool)
        };

        Group {
            name: name.to_owned(),
            listed: members.iter().copied().filter(|id| listed.contains(id)).collect(),
            members,
            balancer: balancer.cloned(),
            manager,
            id,
        }
    }

    fn members_oldest_first(&self, id: &GroupId, listed: &BTreeSet<DropletId>) -> Vec<&Droplet> {
        let balancer = self.balancer_of_group(id);
        let pool = self.pool_of_group(id);
        let is_member = |droplet: &&Droplet| match id {
            GroupId::Droplet(only) => *only == droplet.id,
            GroupId::Account => true,
            GroupId::LoadBalancer(_) => {
                listed.contains(&droplet.id)
                    || balancer.is_some_and(|balancer| is_behind(droplet, balancer))
            }
            GroupId::Pool(_) => pool.is_some_and(|pool| pool.members.contains_key(&droplet.id)),
            GroupId::Tag(tag) => droplet.has_tag(tag),
            GroupId::Others | GroupId::Kubernetes => listed.contains(&droplet.id),
        };
        let mut droplets: Vec<&Droplet> = self.droplets.values().filter(is_member).collect();
        droplets.sort_by_key(|droplet| (droplet.created_at, droplet.id));
        droplets
    }

    fn balancer_of_group(&self, group: &GroupId) -> Option<&LoadBalancer> {
        let GroupId::LoadBalancer(id) = group else { return None };
        self.balancers.iter().find(|balancer| balancer.id == *id)
    }

    fn pool_of_group(&self, group: &GroupId) -> Option<&Pool> {
        let GroupId::Pool(id) = group else { return None };
        self.pools.iter().find(|pool| pool.id == *id)
    }

    /// Returns what scales these droplets. A tag such as `production` can span several managers, so
    /// all droplets must have the same one. Behind a load balancer, one droplet is enough.
    fn manager(&self, droplets: &[&Droplet], has_balancer: bool) -> Option<Manager> {
        let agree = |condition: &dyn Fn(&&Droplet) -> bool| {
            if has_balancer {
                droplets.iter().any(condition)
            } else {
                !droplets.is_empty() && droplets.iter().all(condition)
            }
        };

        if agree(&|droplet| is_node(droplet)) {
            return Some(Manager::Kubernetes);
        }
        for pool in &self.pools {
            if agree(&|droplet| pool.members.contains_key(&droplet.id)) {
                return Some(Manager::Pool(pool.clone()));
            }
        }
        if agree(&|droplet| is_managed_by_dropscale(droplet)) {
            return Some(Manager::Dropscale(self.scaling_host(droplets)));
        }
        None
    }

    /// Returns the machine that scales these droplets at the moment.
    fn scaling_host(&self, droplets: &[&Droplet]) -> Option<String> {
        let tags = droplets.iter().flat_map(|droplet| &droplet.tags);
        let mut scaler_heartbeats: Vec<ScalerHeartbeat> = tags
            .filter_map(|tag| match Tag::parse(tag)?.value {
                TagValue::ScalerHeartbeat(heartbeat) => Some(heartbeat),
                _ => None,
            })
            .collect();
        scaler_heartbeats.sort_by_key(|heartbeat| (heartbeat.at, !heartbeat.is_on));

        let scaler = ScalerHeartbeat::last_alive(scaler_heartbeats.iter(), self.at)?;
        Some(scaler.host.clone())
    }

    /// Returns the command that makes a cluster of a group, unless something else scales it.
    /// Without a common purpose, only the selected droplet counts.
    pub(crate) fn init_command(
        &self,
        group: &Group,
        selected: Option<DropletId>,
    ) -> Option<ShellCommand> {
        if matches!(group.manager, Some(Manager::Pool(_) | Manager::Kubernetes)) {
            return None;
        }

        let has_common_purpose = !matches!(group.id, GroupId::Others | GroupId::Account);
        // Behind a load balancer, the droplets are alike. A tag can join very different ones.
        let mut candidates = Vec::new();
        if group.balancer.is_none() {
            candidates.extend(selected);
        }
        if has_common_purpose {
            candidates.extend(group.listed.iter().chain(&group.members));
        }
        let is_clone =
            |droplet: &Droplet| droplet.tags.iter().any(|tag| owning_cluster(tag).is_some());
        let base = candidates
            .iter()
            .filter_map(|id| self.droplets.get(id))
            .find(|droplet| droplet.status == DropletStatus::Active && !is_clone(droplet))?;

        let argument = base.argument_among(self.droplets.values());
        let mut command = advice::command(["init", "--droplet", &argument]);
        let balancers_of_base = self.balancers.iter().filter(|balancer| is_behind(base, balancer));
        if balancers_of_base.count() > 1
            && let Some(balancer) = &group.balancer
        {
            command = command.and(format!("--load-balancer {}", balancer.id));
        }
        Some(command)
    }
}

/// Like [`LoadBalancer::sends_to`], but also true for a droplet that is off.
fn is_behind(droplet: &Droplet, balancer: &LoadBalancer) -> bool {
    balancer.has(droplet.id)
        || matches!(&balancer.membership, Membership::ByTag(tag) if droplet.has_tag(tag))
}

impl GroupId {
    pub(crate) fn is_droplet(&self) -> bool {
        matches!(self, Self::Droplet(_))
    }

    fn rank(&self) -> u8 {
        match self {
            Self::Account => 0,
            Self::LoadBalancer(_) => 1,
            Self::Pool(_) => 2,
            Self::Tag(_) | Self::Droplet(_) => 3,
            Self::Others => 4,
            Self::Kubernetes => 5,
        }
    }
}

impl Group {
    /// Says what its droplets have in common, and what scales them.
    pub fn describe(&self) -> String {
        let mut parts = Vec::new();
        if let Some(kind) = self.kind_text() {
            parts.push(kind.to_owned());
        }
        if let Some(manager) = &self.manager {
            parts.push(match manager {
                Manager::Pool(pool) => pool.to_string(),
                Manager::Kubernetes => "nodes of managed Kubernetes".to_owned(),
                Manager::Dropscale(Some(host)) => format!("scaled by dropscale on {host}"),
                Manager::Dropscale(None) => "managed by dropscale".to_owned(),
            });
        }
        parts.join(", ")
    }

    fn kind_text(&self) -> Option<&'static str> {
        if self.balancer.as_ref().is_some_and(LoadBalancer::is_global) {
            return Some("global load balancer");
        }
        match self.id {
            GroupId::Droplet(_) => Some("droplet"),
            GroupId::LoadBalancer(_) => Some("load balancer"),
            GroupId::Tag(_) => Some("tag"),
            GroupId::Others => Some("no load balancer, pool or tag"),
            GroupId::Account | GroupId::Pool(_) | GroupId::Kubernetes => None,
        }
    }

    /// Returns true if its load balancer should report how many requests fail. A global one needs no
    /// droplets, but any other answers with errors once it has lost them.
    pub(crate) fn counts_responses(&self) -> bool {
        let Some(balancer) = &self.balancer else { return false };
        balancer.forwards_http && !(balancer.is_global() && self.members.is_empty())
    }

    /// Returns the Autoscale Pool that scales the group.
    pub(crate) fn pool(&self) -> Option<&Pool> {
        if let Some(Manager::Pool(pool)) = &self.manager { Some(pool) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::{Health, PoolMember};

    fn resources(tags: &[&[&str]]) -> Resources {
        let droplet = |(id, tags): (u64, &&[&str])| {
            let tags = tags.iter().map(|tag| (*tag).to_owned()).collect();
            (DropletId(id), Droplet { tags, ..Droplet::example(id, &format!("d{id}")) })
        };
        Resources { droplets: (0..).zip(tags).map(droplet).collect(), ..Resources::default() }
    }

    fn balancer(name: &str, members: &[u64]) -> LoadBalancer {
        let id = LoadBalancerId(name.to_owned());
        let members = members.iter().copied().map(DropletId).collect();
        LoadBalancer {
            id,
            name: name.to_owned(),
            members,
            ..LoadBalancer::example(Membership::ById)
        }
    }

    #[test]
    fn a_booting_clone_is_listed_with_its_load_balancer() {
        let mut all = resources(&[&["web"], &["web", "dropscale:clone:web:web"], &["web"]]);
        all.balancers = vec![balancer("lb", &[0])];
        let groups = all.groups();
        assert_eq!(groups[0].listed, [DropletId(0), DropletId(1)]);
        assert_eq!(groups[1].listed, [DropletId(2)]);
    }

    #[test]
    fn in_the_group_of_a_tag_init_starts_from_the_selected_droplet() {
        let mut all = resources(&[&["prod"], &["prod"], &["prod"]]);
        all.balancers = vec![balancer("lb", &[0])];
        let group = all.find_group("prod").unwrap();
        for (selected, name) in [(Some(DropletId(2)), "d2"), (None, "d1")] {
            assert_eq!(
                all.init_command(&group, selected).map(|command| command.plain()),
                Some(format!("dropscale init --droplet {name}"))
            );
        }
    }

    #[test]
    fn the_tag_of_a_rehearsal_names_no_group() {
        let groups = resources(&[&["dropscale-rehearsal"], &["dropscale-rehearsal"]]).groups();
        assert_eq!(groups.into_iter().map(|group| group.id).collect::<Vec<_>>(), [GroupId::Others]);
    }

    #[test]
    fn each_droplet_is_listed_once_by_load_balancer_then_pool_then_tag() {
        let node: &[&str] = &["k8s", "k8s:worker"];
        let mut all = resources(&[
            &["prod"],
            &["prod"],
            &["prod"],
            &["prod", "jobs"],
            &["jobs", "prod", "x"],
            &["prod"],
            &["dropscale:protect"],
            node,
        ]);
        all.balancers = vec![
            balancer("b", &[0, 1]),
            balancer("a", &[1]),
            balancer("ingress", &[7]),
            balancer("idle", &[]),
        ];
        let member = PoolMember { health: Health::Healthy, unhealthy_reason: String::new() };
        all.pools = vec![Pool {
            id: "1".to_owned(),
            name: "api".to_owned(),
            limits: Some((2, 8)),
            members: [(DropletId(2), member)].into(),
            ..Pool::default()
        }];
        let summary = |group: &Group| {
            format!(
                "{} {:?} of {}",
                group.name,
                group.listed.iter().map(|id| id.0).collect::<Vec<_>>(),
                group.members.len()
            )
        };
        let expected = [
            "a [] of 1",
            "b [0, 1] of 2",
            "idle [] of 0",
            "api [2] of 1",
            "jobs [3, 4] of 2",
            "prod [5] of 6",
            "Others [6] of 1",
            "Kubernetes [7] of 1",
        ];
        assert_eq!(all.groups().iter().map(summary).collect::<Vec<_>>(), expected);
        let init = |name| all.init_command(&all.find_group(name).unwrap(), None);
        assert_eq!(init("B").unwrap().plain(), "dropscale init --droplet d0");
        assert_eq!(init("a").unwrap().plain(), "dropscale init --droplet d1 --load-balancer a");
        assert_eq!(["api", "kubernetes", "others"].map(init), [None, None, None]);
        assert_eq!(all.find_group("x").unwrap().members, [DropletId(4)]);
    }

    #[test]
    fn a_cluster_of_another_machine_is_recognised_by_its_tags() {
        let seen = ScalerHeartbeat::new(Timestamp::UNIX_EPOCH, true, (1, 5), "bastion").tag("web");
        let mut all = resources(&[&["web", &seen], &["web", "dropscale:clone:web:web"]]);
        all.balancers = vec![balancer("lb", &[0, 1])];
        assert_eq!(all.groups()[0].describe(), "load balancer, scaled by dropscale on bastion");
        all.at += ScalerHeartbeat::EXPIRY * 2;
        assert_eq!(all.groups()[0].describe(), "load balancer, managed by dropscale");
    }

    #[test]
    fn a_container_that_has_stopped_does_not_hide_its_successor() {
        let started_at = Timestamp::UNIX_EPOCH;
        let stopped_at = started_at + jiff::SignedDuration::from_secs(30);
        let started = ScalerHeartbeat::new(started_at, true, (1, 5), "new").tag("web");
        let stopped = ScalerHeartbeat::new(stopped_at, false, (1, 5), "old").tag("web");
        let mut all = resources(&[&["web", &stopped, &started]]);
        all.balancers = vec![balancer("lb", &[0])];
        all.at = stopped_at;
        assert_eq!(all.groups()[0].describe(), "load balancer, scaled by dropscale on new");
    }
}
