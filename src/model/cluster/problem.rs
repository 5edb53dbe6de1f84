//! Reasons why a cluster is only partly known: names in the configuration that match nothing, tags
//! of a later version, and failed requests.

use serde::{Serialize, Serializer};

use super::{
    Advice, Metric, Remedy, Setting, ToAdvice, UNPREPARED_TAG, advise, parse_preparation,
    short_list,
};

/// Something that is missing from an observation. In JSON it is its text.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Problem {
    /// No droplet has the cluster's tag.
    UnusedTag { tag: String },
    /// The base droplet was not found.
    NoBaseDroplet {
        /// Its name or id in the configuration.
        name: String,
        tag: String,
    },
    /// The load balancer was not found.
    NoLoadBalancer {
        /// Its name or id in the configuration.
        name: String,
        /// An existing load balancer that has the droplets, or else a similar name.
        closest: Option<String>,
    },
    /// A command needs a load balancer, and the cluster is configured without one.
    WithoutLoadBalancer,
    /// Several load balancers have the configured name.
    SeveralLoadBalancers {
        name: String,
        /// How many have that name.
        count: usize,
    },
    /// The snapshot was not found.
    NoSnapshot {
        /// Its name or id in the configuration.
        name: String,
        /// An existing snapshot with a similar name.
        closest: Option<String>,
    },
    /// The snapshot of the last release was deleted. The one before it is used.
    SnapshotDeleted {
        id: u64,
        /// The name of the previous snapshot.
        earlier: String,
        /// Whether the deleted snapshot was not from the base droplet.
        is_built_elsewhere: bool,
    },
    /// There is a newer snapshot with the configured name than that of the last release.
    NotReleased {
        name: String,
        /// The id of the newer snapshot.
        newest: u64,
    },
    /// Several snapshots have the configured name. The newest is used.
    SeveralSnapshots {
        name: String,
        /// How many have that name.
        count: usize,
        /// The id of the newest.
        newest: u64,
    },
    /// The load balancer does not forward HTTP, so it has no data for some metrics of the
    /// configuration.
    NoHttpMetrics {
        /// The load balancer.
        name: String,
        metrics: Vec<Metric>,
    },
    /// One of the user's metrics has no value, or its source has warned about it.
    OwnMetric { name: String, error: String },
    /// `clone.check` cannot be started.
    CheckCannotRun { error: String },
    /// A tag demands what this machine cannot do. A later version of dropscale may be managing the
    /// cluster.
    UnknownTag {
        /// The tag that this version cannot read.
        tag: String,
    },
    /// The request for the snapshots failed.
    SnapshotsUnread { error: String },
    /// Requests for metrics failed.
    MetricsUnread {
        /// The droplets, or the load balancer.
        sources: Vec<String>,
        error: String,
    },
}

impl Problem {
    pub(crate) fn what(&self) -> String {
        match self {
            Self::UnusedTag { tag } => format!("no droplet has the tag {tag:?}"),
            Self::NoBaseDroplet { name, tag } => {
                format!("there is no base droplet {name:?} with the tag {tag:?}")
            }
            Self::NoLoadBalancer { name, .. } => format!("there is no load balancer {name:?}"),
            Self::WithoutLoadBalancer => {
                "this needs a load balancer, and the cluster has none".to_owned()
            }
            Self::SeveralLoadBalancers { name, count } => {
                format!("{count} load balancers are named {name:?}")
            }
            Self::NoSnapshot { name, .. } => format!("there is no snapshot {name:?}"),
            Self::SnapshotDeleted { id, .. } => {
                format!("the snapshot of the last release was deleted (ID {id})")
            }
            Self::NotReleased { name, .. } => format!("there is a newer snapshot {name:?}"),
            Self::SeveralSnapshots { name, count, .. } => {
                format!("{count} snapshots are named {name:?}")
            }
            Self::NoHttpMetrics { name, metrics } => format!(
                "the load balancer {name:?} only forwards TCP, UDP or encrypted requests, so \
                 scaling by {} cannot work",
                short_list(metrics, |metric| metric.key())
            ),
            Self::UnknownTag { tag } if parse_preparation(tag).is_some() => {
                "the clones of this cluster need `clone.prepare`, which is not set on this machine"
                    .to_owned()
            }
            Self::UnknownTag { tag } if tag == UNPREPARED_TAG => {
                "`clone.prepare` has not succeeded on it".to_owned()
            }
            Self::UnknownTag { tag } => {
                format!(
                    "the tag {tag:?} is unknown, so a newer version of dropscale may be managing \
                     the cluster"
                )
            }
            Self::OwnMetric { name, error } => {
                format!("cannot rely on the metric {name} ({error})")
            }
            Self::CheckCannotRun { error } => format!("cannot run `clone.check` ({error})"),
            Self::SnapshotsUnread { error } => format!("cannot read the snapshots: {error}"),
            Self::MetricsUnread { sources, error } => {
                format!("cannot read metrics of {}: {error}", short_list(sources, String::clone))
            }
        }
    }

    /// Describes the problem's effect. Empty if the description of the problem already includes it.
    pub fn consequence(&self) -> &'static str {
        match self {
            Self::UnusedTag { .. } | Self::NoBaseDroplet { .. } => "The cluster cannot be scaled.",
            Self::NoLoadBalancer { .. } => "Droplets get no traffic, and none can be added.",
            Self::SeveralLoadBalancers { .. } => {
                "dropscale does not know which one to use, so it changes nothing."
            }
            Self::NoSnapshot { .. } => "No droplets can be added.",
            Self::SnapshotDeleted { .. } => "New droplets run the version before it.",
            Self::NotReleased { .. } => "It is not used until you release it.",
            Self::SeveralSnapshots { .. } => "New droplets are created from the newest one.",
            Self::NoHttpMetrics { .. } | Self::OwnMetric { .. } => {
                "Missing data prevents scaling down."
            }
            Self::UnknownTag { tag } if parse_preparation(tag).is_some() => {
                "This machine changes nothing."
            }
            Self::UnknownTag { .. } => "This version changes nothing.",
            Self::WithoutLoadBalancer
            | Self::SnapshotsUnread { .. }
            | Self::MetricsUnread { .. } => "",
            Self::CheckCannotRun { .. } => {
                "The health of the droplets is unknown, so none is replaced."
            }
        }
    }

    /// Describes what to do. Empty if dropscale tries again.
    pub fn advice(&self) -> Advice {
        match self {
            Self::UnusedTag { .. } => {
                advise!("correct {}, or tag the droplets", Setting::new("tag"))
            }
            Self::NoBaseDroplet { .. } => {
                advise!("tag it, or name another droplet as {}", Setting::new("base_droplet"))
            }
            Self::NoLoadBalancer { name, .. }
                if ["false", "none", "no", "off"].contains(&&*name.to_lowercase()) =>
            {
                "if the cluster has none, write `load_balancer = false` without quotes".into()
            }
            Self::NoLoadBalancer { closest: Some(closest), .. } => {
                advise!("set {}", Setting::new("load_balancer").with_text(closest))
            }
            Self::NoLoadBalancer { .. } => {
                advise!("create it, or correct {}", Setting::new("load_balancer"))
            }
            Self::SeveralLoadBalancers { .. } => {
                "set `load_balancer` to an ID from `doctl compute load-balancer list`".into()
            }
            Self::NoSnapshot { closest: Some(closest), .. } => {
                advise!("set {}", Setting::new("snapshot").with_text(closest))
            }
            Self::NoSnapshot { .. } => {
                advise!("create it from the base droplet, or correct {}", Setting::new("snapshot"))
            }
            Self::SnapshotDeleted { earlier, is_built_elsewhere, .. } => {
                Advice::new("until you release another one with ")
                    .name(Remedy::release(*is_built_elsewhere))
                    .then(format!(", {earlier} is used"))
            }
            Self::NotReleased { newest, .. } => {
                Advice::new("release it with ").name(Remedy::command(format!("deploy {newest}")))
            }
            Self::SeveralSnapshots { newest, .. } => {
                advise!("delete the others, or set {}", Setting::new("snapshot").with_text(newest))
            }
            Self::NoHttpMetrics { .. } => "use another metric, such as `cpu`".into(),
            Self::UnknownTag { tag } if parse_preparation(tag).is_some() => {
                advise!(
                    "set it, or run `doctl compute tag delete {tag}` once no machine has it any \
                     more"
                )
            }
            Self::UnknownTag { tag } if tag == UNPREPARED_TAG => {
                advise!("remove the clone, or prepare it yourself and remove its tag {tag}")
            }
            Self::UnknownTag { tag } => {
                advise!(
                    "upgrade this one, or run `doctl compute tag delete {tag}` if nothing uses \
                     the tag"
                )
            }
            Self::WithoutLoadBalancer
            | Self::SnapshotsUnread { .. }
            | Self::MetricsUnread { .. } => Advice::default(),
            Self::OwnMetric { name, .. } => {
                advise!("check its source and `metrics.{name}` in the configuration")
            }
            Self::CheckCannotRun { .. } => "correct it in the configuration".into(),
        }
    }

    /// Returns true if the configuration names something that does not exist.
    pub(crate) fn is_misconfiguration(&self) -> bool {
        matches!(
            self,
            Self::UnusedTag { .. }
                | Self::NoBaseDroplet { .. }
                | Self::NoLoadBalancer { .. }
                | Self::SeveralLoadBalancers { .. }
                | Self::NoSnapshot { .. }
        )
    }
}

impl ToAdvice for Problem {
    fn to_advice(&self) -> Advice {
        let solution = self.advice().in_shell();
        if solution.is_empty() {
            self.what().into()
        } else {
            advise!("{}: {}", self.what(), solution)
        }
    }
}

impl Serialize for Problem {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_advice().serialize(serializer)
    }
}
