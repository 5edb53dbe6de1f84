//! What a cluster is: droplets and their roles, the load balancer, tags, metrics, time series and cost.
//!
//! This module does no I/O and never asks for the time: `now` is an argument.

mod backoff;
mod bill;
mod cost;
mod droplet;
mod finishing;
mod firewall;

mod format;
mod group;
mod intake;
pub mod legacy;
mod limits;
mod load;
mod load_balancer;
mod lost;
mod member;
mod metric;
mod name;
mod observation;
mod outliers;
mod own_metric;
mod pool;
mod presence;
mod problem;
mod record;
mod release;
mod responses;
mod scalings;
mod series;
mod spec;
mod tag;
mod time;
mod verdict;
mod versions;

pub use backoff::{Backoff, FailureClass};
pub use bill::{Bill, BillPart, INVOICE_INTERVAL, InvoiceItem};
pub use cost::{Cost, Price};
pub use droplet::{Address, Droplet, DropletId, DropletStatus, IDLE_FREE_MEMORY, Image, Role, Size};
pub use finishing::StuckDrain;
pub use firewall::Firewall;
pub use format::{dollars, format_duration, format_time_left, plural, seconds_left, short_list};
#[doc(hidden)]
pub use group::{Group, GroupId, Manager, Resources};
pub use intake::Intake;
pub use limits::TemporaryLimits;
pub use load::{Estimate, LiveCpu, LiveLoad, LoadSample};
pub use load_balancer::{Health, HealthCheck, LoadBalancer, LoadBalancerId, MAX_MEMBERS_BY_ID, Membership};
pub use lost::LostTags;
pub use member::{MassFailure, Member};
pub use metric::{Busy, DropletSeries, LoadBalancerSeries, Metric, Projection, Scope, Source, Unit};
pub use name::{PrefixError, check_prefix, clone_number, free_clone_names};
pub use observation::{MAX_NEW_DROPLETS, Observation};
pub use outliers::{Oddity, Outliers, Symptom};
pub use own_metric::{MetricOrigin, OwnKind, OwnMetric};
pub use pool::{Pool, PoolEvent};
pub use presence::Presence;
pub use problem::Problem;
pub use record::{ReleaseKind, ReleaseRecord};
pub(crate) use release::{RETIRED_TAG, deploying_tag};
pub use release::{
    Release, ReleaseState, Trial, Version, parse_releasing, parse_replaces, releasing_tag, replaces_tag,
};
pub use responses::Responses;
pub(crate) use responses::{last, quantile};
pub use scalings::{RecordedReason, ScalingRecord};
#[doc(hidden)]
pub use scalings::{RecordedReason as LoggedReason, ScalingRecord as LogEntry};
pub use series::{LabelledSeries, Sample, Series};
pub use spec::{CloneSpec, ClusterSpec, LogSource, Timing};
pub use tag::{
    DETACHED_TAG, Lock, Marker, Nonce, OperationTag, PROTECT_TAG, Pause, is_reserved_tag, is_unknown_tag,
    ownership_tag, owning_cluster, power_on_tag,
};
pub(crate) use tag::{DRAIN_FAILED_TAG, MAX_TAG_LENGTH, ROLLING_TAG, SERVING};
pub use time::{Reading, elapsed};
pub use verdict::{ReleaseFailure, Unchecked, Verdict};
