//! What a cluster is: droplets and their roles, the load balancer, tags, metrics, time series and
//! cost.
//!
//! This module does no I/O and never asks for the time: `now` is an argument.

mod account;
mod activity;
mod advice;
mod arguments;
mod arrival;
mod billing;
mod finishing;
mod format;
mod hook;
mod intake;
mod member;
mod message;
mod metrics;
mod name;
mod observation;
mod problem;
mod releases;
mod remedy;
mod resources;
mod spec;
mod stage;
mod stuck;
mod tags;
mod time;

#[doc(hidden)]
pub use account::group::{Group, GroupId, Manager, Resources};
pub use account::pool::{Pool, PoolEvent, PoolMember, PoolStatus};
pub(crate) use account::pool::{quote_reason, quote_untrusted};
pub(crate) use activity::{Addition, time_to_show_addition};
pub use advice::{Advice, Setting, ToAdvice};
pub(crate) use advice::{Draft, LoggedAdvice, advise};
pub(crate) use arrival::{Arrival, Handover};
pub use billing::bill::{Bill, BillPart, INVOICE_INTERVAL, InvoiceItem};
pub use billing::cost::{Cost, Price};
pub use finishing::StuckDrain;
pub use format::{format_duration, format_time_left, seconds_left, short_list};
pub(crate) use format::{round_estimate, start_sentence};
pub use hook::{HookCommand, Preparation};
pub use intake::Intake;
pub use member::{MassFailure, Member};
pub use message::Message;
pub use metrics::load::{Estimate, LiveCpu, LiveLoad, LoadSample};
pub use metrics::metric::{
    Busy, DropletSeries, LoadBalancerSeries, Metric, Projection, Scope, Source, Unit,
};
pub use metrics::outliers::{Oddity, Outliers, Symptom};
pub use metrics::own_metric::{MetricOrigin, OwnKind, OwnMetric, PrometheusQuery};
pub use metrics::responses::Responses;
pub(crate) use metrics::responses::{FEW_ERRORS, FEW_RESPONSES};
pub use metrics::series::{LabelledSeries, Sample, Series};
pub(crate) use metrics::statistics::{last, median, quantile};
pub use name::{PrefixError, check_prefix, clone_number, free_clone_names};
pub use observation::{MAX_NEW_DROPLETS, Observation};
pub use problem::Problem;
pub(crate) use releases::caveats::{Caveats, CaveatsTag};
pub(crate) use releases::proof::{SnapshotProof, SnapshotRequest};
pub use releases::record::{ReleaseKind, ReleaseRecord};
pub use releases::release::{
    Release, ReleaseState, Trial, Version, parse_releasing, parse_replaces, replaces_tag,
};
pub(crate) use releases::release::{deploying_tag, renewing_tag};
pub use releases::verdict::{ReleaseFailure, Unchecked, Verdict};
pub use remedy::{Instruction, Remedy};
pub(crate) use resources::access::{
    AllowList, FirewallRule, FirewallRules, RuleDirection, TrustedSource,
};
pub(crate) use resources::certificate::{Certificate, covers_domain};
pub(crate) use resources::database::Database;
pub use resources::droplet::{
    Address, Droplet, DropletId, DropletStatus, IDLE_FREE_MEMORY, Image, Role, Size,
};
pub use resources::firewall::Firewall;
pub(crate) use resources::firewall_extension::FirewallExtension;
pub use resources::load_balancer::{
    Health, HealthCheck, LoadBalancer, LoadBalancerId, MAX_MEMBERS_BY_ID, Membership,
};
pub use spec::{CloneSpec, ClusterSpec, LogSource, Timing};
pub(crate) use stage::{Absence, Stage};
pub use tags::backoff::{Backoff, FailureClass};
pub use tags::cooldown::{Marker, Pause};
pub(crate) use tags::failure::{FailedAttempt, FailedStep, FailureRecord, Reply, Work};
pub(crate) use tags::fields::MAX_TAG_LENGTH;
#[doc(hidden)]
pub use tags::kind::tags_markdown;
pub(crate) use tags::kind::{Remover, Sign, TagKind};
pub(crate) use tags::learned::{Certainty, LearnedLimit, LimitReset};
pub use tags::legacy;
pub use tags::limits::TemporaryLimits;
pub use tags::lock::Lock;
pub use tags::lost::LostTags;
pub(crate) use tags::milestone::{Milestone, MilestoneTag};
pub(crate) use tags::motive::{Loss, Motive};
pub use tags::operation::{Nonce, OperationTag};
pub(crate) use tags::preparation::{parse_preparation, preparation_tag};
pub use tags::presence::Presence;
pub(crate) use tags::reservation::Reservation;
pub use tags::scalings::{RecordedReason, ScalingRecord};
#[doc(hidden)]
pub(crate) use tags::single_run::SingleRun;
pub use tags::table::{DETACHED_TAG, PROTECT_TAG};
pub(crate) use tags::table::{
    DRAIN_FAILED_TAG, REBOOTING_TAG, REHEARSAL_TAG, RETIRED_TAG, ROLLING_TAG, SERVING,
    UNPREPARED_TAG,
};
pub(crate) use tags::tag::{Tag, TagTime, TagValue};
pub use tags::tag::{is_reserved_tag, is_unknown_tag, ownership_tag, owning_cluster, power_on_tag};
pub(crate) use tags::take_out::TakeOut;
pub(crate) use tags::waiting::{Urgency, WaitingPerson};
pub use time::{Reading, elapsed};
