//! The table of all tags. The parser, the clean-up, `adopt`, `init --undo` and `docs/tags.md`
//! follow from it.

use std::time::Duration;

use super::failure;
use super::fields::parse_unix_seconds;
use super::kind::{Remover, Sign, TagKind, TagScope, TagTarget};
use super::learned::{LearnedLimit, LimitReset};
use super::milestone::Milestone;
use super::preparation;
use super::rehearsal::{self, FillTag};
use super::tag::TagValue;
use crate::model::cluster::releases::proof::approval_from_fields;
use crate::model::cluster::releases::release::{replaces_from_fields, running_from_fields};
use crate::model::cluster::{
    Backoff, CaveatsTag, CooldownTag, DetachRecord, FailureRecord, Lock, LockRequest, OperationTag,
    Pause, Release, ReleaseRecord, Reservation, ScalerHeartbeat, ScalingRecord, SingleRun,
    SnapshotProof, SnapshotRequest, TemporaryLimits, WorkRecord,
};

/// The start of the tag by which a load balancer from `init` selects droplets. The cluster's tag
/// follows.
pub(crate) const SERVING: &str = "dropscale-serving:";

/// A droplet with this tag is outside the load balancer for a while, and has to be put back.
pub(crate) const ROLLING_TAG: &str = "dropscale-rolling";

/// A droplet with this tag is being rebooted, and has to end up on and in service.
pub(crate) const REBOOTING_TAG: &str = "dropscale-rebooting";

/// The drain command of this clone failed when it last ran.
pub(crate) const DRAIN_FAILED_TAG: &str = "dropscale-drain-failed";

/// `clone.prepare` has not succeeded on this clone yet.
pub(crate) const UNPREPARED_TAG: &str = "dropscale:unprepared";

/// This clone has joined without passing `clone.check`, which also failed for the serving droplets.
pub(crate) const UNCHECKED_TAG: &str = "dropscale-unchecked";

/// The clone of a rehearsal gets it, to measure how soon it appears.
pub(crate) const REHEARSAL_TAG: &str = "dropscale-rehearsal";

/// A droplet with this tag is never removed.
pub const PROTECT_TAG: &str = "dropscale:protect";

/// A clone with this tag was taken out of the load balancer by a person, and is protected until it
/// is put back. Earlier releases ignore it.
pub const DETACHED_TAG: &str = "dropscale-detached";

/// The tag of a base droplet that a release has taken out of the load balancer.
pub const RETIRED_TAG: &str = "dropscale-retired";

/// The start of the marker of an unfinished extension of firewalls.
pub(super) const EXTENDING: &str = "dropscale-extending:";

/// The starts by which frequent searches skip a tag without parsing it.
pub(super) const OWNERSHIP: &str = "dropscale:clone:";
pub(super) const UNCONFIRMED: &str = "dropscale-unconfirmed:";
pub(super) const RESERVATION: &str = "dropscale-series:";
pub(in crate::model::cluster) const SCALING_RECORD: &str = "dropscale-log:";
pub(super) const WORK_RECORD: &str = "dropscale-work:";

/// The first row that can read a tag counts, so the backoff of a release precedes that of the
/// cluster.
pub(super) const SECTIONS: &[(&str, &[TagKind])] = &[
    ("Membership", MEMBERSHIP),
    ("Operations", OPERATIONS),
    ("Releases", RELEASES),
    ("Autoscaling", AUTOSCALING),
    ("Records", RECORDS),
];

const MEMBERSHIP: &[TagKind] = &[
    TagKind {
        start: OWNERSHIP,
        scope: TagScope::Clones,
        fields: "<cluster tag>:<prefix>",
        read: |fields| {
            fields.rsplit_once(':').map(|(cluster, prefix)| TagValue::Ownership { cluster, prefix })
        },
        target: TagTarget::Clone,
        meaning: "The ownership tag: dropscale created or adopted the droplet, and may remove it",
        end: "never",
        removers: &[Remover::Undo],
        signs: &[Sign::Managed],
    },
    TagKind {
        start: PROTECT_TAG,
        scope: TagScope::Droplet,
        fields: "",
        read: |_| Some(TagValue::Flag),
        target: TagTarget::Any,
        meaning: "The protection tag: the droplet or snapshot is never removed",
        end: "never, unless dropscale added it together with the detached or adding tag",
        removers: &[Remover::Person],
        signs: &[],
    },
    TagKind {
        start: SERVING,
        scope: TagScope::ClusterTag,
        fields: "<cluster tag>",
        read: |_| Some(TagValue::Flag),
        target: TagTarget::BaseOrClone,
        meaning: "The serving tag: a load balancer from `init` sends it requests",
        end: "when it leaves the load balancer",
        removers: &[Remover::Person, Remover::Undo],
        signs: &[Sign::Managed],
    },
    TagKind {
        start: DETACHED_TAG,
        scope: TagScope::Droplet,
        fields: "",
        read: |_| Some(TagValue::Flag),
        target: TagTarget::Clone,
        meaning: "`detach` took it out and protected it",
        end: "with `attach`",
        removers: &[],
        signs: &[],
    },
];

const OPERATIONS: &[TagKind] = &[
    TagKind {
        start: "dropscale:claim:",
        scope: TagScope::Prefix,
        fields: "<time>:<nonce><host in hex>",
        read: |fields| Lock::from_fields(fields).map(TagValue::Lock),
        target: TagTarget::Base,
        meaning: "The lock",
        end: "with the operation, or after 5 minutes without renewal",
        removers: &[Remover::CleanUp, Remover::Undo],
        signs: &[Sign::Base],
    },
    TagKind {
        start: "scaling-",
        scope: TagScope::CooldownPrefix,
        fields: "<time>",
        read: |fields| {
            parse_unix_seconds(fields).map(|at| TagValue::CooldownTag(CooldownTag { at }))
        },
        target: TagTarget::Base,
        meaning: "The cooldown tag, which `scale.go` also uses",
        end: "after the cooldown and `metrics_window`",
        removers: &[Remover::CleanUp, Remover::Undo],
        signs: &[Sign::Base],
    },
    TagKind {
        start: "dropscale:pending:",
        scope: TagScope::Droplet,
        fields: "<time>:<nonce>",
        read: |fields| OperationTag::from_fields(fields).map(TagValue::Pending),
        target: TagTarget::Clone,
        meaning: "It is being added",
        end: "when it serves, or is deleted",
        removers: &[Remover::Adopt, Remover::CleanUp],
        signs: &[],
    },
    TagKind {
        start: "dropscale:adding:",
        scope: TagScope::Droplet,
        fields: "<time>:<nonce>",
        read: |fields| OperationTag::from_fields(fields).map(TagValue::Adding),
        target: TagTarget::Clone,
        meaning: "It is being added, and DigitalOcean is still restoring its snapshot",
        end: "when an operation continues with it",
        removers: &[Remover::Adopt, Remover::CleanUp],
        signs: &[],
    },
    TagKind {
        start: preparation::START,
        scope: TagScope::Prefix,
        fields: "<seconds>",
        read: |fields| {
            fields
                .parse()
                .ok()
                .map(|seconds: u16| TagValue::Preparation(Duration::from_secs(seconds.into())))
        },
        target: TagTarget::Base,
        meaning: "New clones need [`clone.prepare`](hooks.md#preparing-new-droplets), which takes \
                  this long. Machines without the setting change nothing",
        end: "never. A newly measured time replaces it",
        removers: &[Remover::Person, Remover::Undo],
        signs: &[],
    },
    TagKind {
        start: UNPREPARED_TAG,
        scope: TagScope::Droplet,
        fields: "",
        read: |_| Some(TagValue::Flag),
        target: TagTarget::Clone,
        meaning: "It must not get requests yet",
        end: "when `clone.prepare` has succeeded",
        removers: &[Remover::Person],
        signs: &[],
    },
    TagKind {
        start: "dropscale-preparing:",
        scope: TagScope::Droplet,
        fields: "<time>:<nonce>",
        read: |fields| OperationTag::from_fields(fields).map(TagValue::Preparing),
        target: TagTarget::Clone,
        meaning: "`clone.prepare` may be running on this queue worker. It drains once that [has \
                  ended](hooks.md#preparing-new-droplets)",
        end: "when the end of every run is known",
        removers: &[Remover::CleanUp],
        signs: &[],
    },
    TagKind {
        start: UNCHECKED_TAG,
        scope: TagScope::Droplet,
        fields: "",
        read: |_| Some(TagValue::Flag),
        target: TagTarget::Clone,
        meaning: "It has joined although `clone.check` [fails for all \
                  droplets](hooks.md#if-the-hook-cannot-pass)",
        end: "when it passes the hook",
        removers: &[Remover::Person],
        signs: &[],
    },
    TagKind {
        start: UNCONFIRMED,
        scope: TagScope::Droplet,
        fields: "<until>:<nonce>",
        read: |fields| OperationTag::from_fields(fields).map(TagValue::Unconfirmed),
        target: TagTarget::Clone,
        meaning: "Its addition [waits for the load balancer](api.md#slow-confirmations)",
        end: "after its addition",
        removers: &[Remover::CleanUp],
        signs: &[],
    },
    TagKind {
        start: "dropscale:draining:",
        scope: TagScope::Droplet,
        fields: "<time>:<nonce>",
        read: |fields| OperationTag::from_fields(fields).map(TagValue::Draining),
        target: TagTarget::Clone,
        meaning: "It is being removed",
        end: "when it is deleted, or kept after all",
        removers: &[Remover::Adopt, Remover::CleanUp],
        signs: &[],
    },
    TagKind {
        start: "dropscale:finishing:",
        scope: TagScope::Droplet,
        fields: "<time>:<nonce>",
        read: |fields| OperationTag::from_fields(fields).map(TagValue::Finishing),
        target: TagTarget::Clone,
        meaning: "It [finishes its jobs](hooks.md#draining). Once it is idle, it also gets a \
                  draining tag with the same nonce. That tag has the time 0 if the clone was off",
        end: "when it is deleted",
        removers: &[Remover::Person, Remover::Adopt, Remover::CleanUp],
        signs: &[],
    },
    TagKind {
        start: "dropscale-check:",
        scope: TagScope::Droplet,
        fields: "<time>:<nonce>",
        read: |fields| OperationTag::from_fields(fields).map(TagValue::LastCheck),
        target: TagTarget::Clone,
        meaning: "It is about to be shut down. A response that shows this tag is recent enough for \
                  the [last check](api.md#keeping-a-clone)",
        end: "after that check",
        removers: &[Remover::CleanUp],
        signs: &[],
    },
    TagKind {
        start: DRAIN_FAILED_TAG,
        scope: TagScope::Droplet,
        fields: "",
        read: |_| Some(TagValue::Flag),
        target: TagTarget::Clone,
        meaning: "`clone.drain` failed when it last ran",
        end: "when the command works again",
        removers: &[Remover::Adopt, Remover::CleanUp],
        signs: &[],
    },
    TagKind {
        start: "dropscale:leaving:",
        scope: TagScope::ClusterTag,
        fields: "<cluster tag>",
        read: |_| Some(TagValue::Leaving),
        target: TagTarget::Clone,
        meaning: "It is being removed. Only old versions write this tag",
        end: "when it is deleted",
        removers: &[Remover::Adopt, Remover::Undo],
        signs: &[],
    },
    TagKind {
        start: ROLLING_TAG,
        scope: TagScope::Droplet,
        fields: "",
        read: |_| Some(TagValue::Flag),
        target: TagTarget::BaseOrClone,
        meaning: "`reboot` or `run --rolling` took it out, and it has to be put back",
        end: "when it is back",
        removers: &[],
        signs: &[],
    },
    TagKind {
        start: REBOOTING_TAG,
        scope: TagScope::Droplet,
        fields: "",
        read: |_| Some(TagValue::Flag),
        target: TagTarget::BaseOrClone,
        meaning: "It is being rebooted, and has to end up on and in service",
        end: "when it is back",
        removers: &[],
        signs: &[],
    },
    TagKind {
        start: REHEARSAL_TAG,
        scope: TagScope::Droplet,
        fields: "",
        read: |_| Some(TagValue::Flag),
        target: TagTarget::Clone,
        meaning: "`doctor --rehearse --report` measures how soon it appears",
        end: "with that run, or the next one",
        removers: &[],
        signs: &[],
    },
    TagKind {
        start: rehearsal::START,
        scope: TagScope::Prefix,
        fields: "<until>:<number>",
        read: |fields| FillTag::from_fields(fields).map(TagValue::Fill),
        target: TagTarget::Clone,
        meaning: "`doctor --rehearse` tests how many tags a droplet can have",
        end: "with that test, or at `<until>`",
        removers: &[Remover::CleanUp, Remover::Undo],
        signs: &[],
    },
    TagKind {
        start: "dropscale:power-on:",
        scope: TagScope::Droplet,
        fields: "<droplet ID>",
        read: |fields| {
            fields.parse().is_ok_and(|id: u64| id.to_string() == fields).then_some(TagValue::Flag)
        },
        target: TagTarget::Base,
        meaning: "`init` powered it off for a snapshot, and has to power it on",
        end: "when it is on",
        removers: &[],
        signs: &[],
    },
    TagKind {
        start: EXTENDING,
        scope: TagScope::Clones,
        fields: "<cluster tag>:<prefix>",
        read: |fields| fields.contains(':').then_some(TagValue::Flag),
        target: TagTarget::Base,
        meaning: "Its [firewalls](clusters.md#firewalls) are being extended to clones",
        end: "when clones have all of them, or none",
        removers: &[Remover::Person, Remover::Undo],
        signs: &[],
    },
];

const RELEASES: &[TagKind] = &[
    TagKind {
        start: "dropscale-release:",
        scope: TagScope::Prefix,
        fields: "<number>:<state>:<version>:<version>[:extra]",
        read: |fields| Release::from_fields(fields).map(TagValue::Release),
        target: TagTarget::Base,
        meaning: "The version in use and the other one. The state is `trial`, `accepted` or \
                  `rejected`",
        end: "with a higher number",
        removers: &[Remover::Undo],
        signs: &[Sign::Base, Sign::Lasting],
    },
    TagKind {
        start: "dropscale:deploying:",
        scope: TagScope::Prefix,
        fields: "<number>:<time>",
        read: |fields| {
            running_from_fields(fields).map(|(number, at)| TagValue::Releasing(number, at))
        },
        target: TagTarget::Base,
        meaning: "A release is running",
        end: "with the release",
        removers: &[Remover::CleanUp, Remover::Undo],
        signs: &[Sign::Base, Sign::Lasting],
    },
    TagKind {
        start: "dropscale:renewing:",
        scope: TagScope::Prefix,
        fields: "<number>:<time>",
        read: |fields| {
            running_from_fields(fields).map(|(number, at)| TagValue::Releasing(number, at))
        },
        target: TagTarget::Base,
        meaning: "The same, for `deploy --renew`",
        end: "with the release",
        removers: &[Remover::CleanUp, Remover::Undo],
        signs: &[Sign::Base, Sign::Lasting],
    },
    TagKind {
        start: "dropscale:releasing:",
        scope: TagScope::Prefix,
        fields: "<number>:<time>",
        read: |fields| {
            running_from_fields(fields).map(|(number, at)| TagValue::Releasing(number, at))
        },
        target: TagTarget::Base,
        meaning: "The same, from an old version that keeps no release record",
        end: "with the release",
        removers: &[Remover::CleanUp, Remover::Undo],
        signs: &[Sign::Base, Sign::Lasting],
    },
    TagKind {
        start: "dropscale:backoff:",
        scope: TagScope::ReleasePrefix,
        fields: "<until>:<failures>:<class>",
        read: |fields| Backoff::from_fields(fields).map(TagValue::ReleaseBackoff),
        target: TagTarget::Base,
        meaning: "Steps of the release have failed. This does not delay scaling",
        end: "at `<until>`, or with the release",
        removers: &[Remover::CleanUp, Remover::Undo],
        signs: &[],
    },
    TagKind {
        start: Milestone::BaseReturned.start(),
        scope: TagScope::Prefix,
        fields: "<number>:<time>",
        read: |fields| Milestone::BaseReturned.read(fields),
        target: TagTarget::Base,
        meaning: "The base droplet [has returned](release-rules.md#the-base-droplet), so the release \
                  does not attach it again",
        end: "with the release",
        removers: &[Remover::CleanUp, Remover::Undo],
        signs: &[],
    },
    TagKind {
        start: Milestone::Busy.start(),
        scope: TagScope::Prefix,
        fields: "<number>:<time>",
        read: |fields| Milestone::Busy.read(fields),
        target: TagTarget::Base,
        meaning: "The release no longer [waits for less load](release-rules.md#under-load)",
        end: "with the release",
        removers: &[Remover::CleanUp, Remover::Undo],
        signs: &[],
    },
    TagKind {
        start: "dropscale-replaces:",
        scope: TagScope::Droplet,
        fields: "<droplet ID>:<time>",
        read: |fields| {
            replaces_from_fields(fields).map(|(droplet, at)| TagValue::Replaces(droplet, at))
        },
        target: TagTarget::Clone,
        meaning: "It takes the place of this droplet",
        end: "with the release at the latest",
        removers: &[Remover::Adopt, Remover::CleanUp],
        signs: &[],
    },
    TagKind {
        start: "dropscale-prune:",
        scope: TagScope::Prefix,
        fields: "<number>:<time>:<droplet ID>:<snapshot ID>:<checksum of its name>",
        read: approval_from_fields,
        target: TagTarget::None,
        meaning: "The confirmed plan lets this release [delete the \
                  snapshot](release-rules.md#deleting-old-snapshots)",
        end: "with the release, or after 30 days",
        removers: &[Remover::Person, Remover::CleanUp, Remover::Undo],
        signs: &[],
    },
    TagKind {
        start: RETIRED_TAG,
        scope: TagScope::Droplet,
        fields: "",
        read: |_| Some(TagValue::Flag),
        target: TagTarget::Base,
        meaning: "A release took it out of the load balancer",
        end: "when it is back",
        removers: &[],
        signs: &[],
    },
];

const AUTOSCALING: &[TagKind] = &[
    TagKind {
        start: "dropscale:pause:",
        scope: TagScope::Prefix,
        fields: "<until>",
        read: |fields| parse_unix_seconds(fields).map(|until| TagValue::Pause(Pause { until })),
        target: TagTarget::Base,
        meaning: "Autoscaling is paused",
        end: "at `<until>`, or with `resume`",
        removers: &[Remover::CleanUp, Remover::Undo],
        signs: &[Sign::Base, Sign::Lasting],
    },
    TagKind {
        start: RESERVATION,
        scope: TagScope::Prefix,
        fields: "<until>:<nonce>:<host>",
        read: |fields| Reservation::from_fields(fields).map(TagValue::Reservation),
        target: TagTarget::BaseOrClone,
        meaning: "A [series](series.md) is running, so nothing scales down. A clone \
                  has it while `replace` replaces it, and any droplet while `attach` or \
                  `power-on` waits for it without the lock. With the nonce of the lock, it \
                  marks that as [open](operations.md#who-goes-first)",
        end: "with the series, or after 5 minutes without renewal",
        removers: &[Remover::CleanUp, Remover::Undo],
        signs: &[],
    },
    TagKind {
        start: "dropscale-waiting:",
        scope: TagScope::Prefix,
        fields: "<until>:<next|now|rollback>:<nonce>:<host>",
        read: |fields| LockRequest::from_fields(fields).map(TagValue::Waiting),
        target: TagTarget::Base,
        meaning: "A person waits for the lock, so autoscaling starts no operation. With `now`, its \
                  addition [steps aside](scaling.md#while-autoscaling-is-busy). With `rollback`, \
                  a release does too",
        end: "with that person's operation, or after 45 seconds without renewal",
        removers: &[Remover::CleanUp, Remover::Undo],
        signs: &[],
    },
    TagKind {
        start: "dropscale-full:",
        scope: TagScope::Prefix,
        fields: "<time>:<until>:<requests>:<adds|keeps|assumed>:<size>",
        read: |fields| LearnedLimit::from_fields(fields).map(TagValue::LearnedLimit),
        target: TagTarget::Base,
        meaning: "The [learned limit](autoscaling-rules.md#the-learned-limit), in requests a \
                  second for each droplet",
        end: "at `<until>` unless it is renewed, when droplets serve more, or with \
              `limits --forget`",
        removers: &[Remover::CleanUp, Remover::Undo],
        signs: &[],
    },
    TagKind {
        start: "dropscale-forgot:",
        scope: TagScope::Prefix,
        fields: "<time>",
        read: |fields| LimitReset::from_fields(fields).map(TagValue::LimitReset),
        target: TagTarget::Base,
        meaning: "`limits --forget` has erased the learned limit. Only later samples teach one",
        end: "after 9 days, or with a newer one",
        removers: &[Remover::CleanUp, Remover::Undo],
        signs: &[],
    },
    TagKind {
        start: "dropscale-out:",
        scope: TagScope::Prefix,
        fields: "<time>[:base]",
        read: |fields| DetachRecord::from_fields(fields).map(TagValue::DetachRecord),
        target: TagTarget::Base,
        meaning: "`detach` has taken a droplet out, so [earlier \
                  errors](autoscaling-rules.md#after-you-take-a-droplet-out) add no clone and set no \
                  limit. With `base`, that was the base droplet, which then sends no alert",
        end: "after 12 hours, or with five newer ones",
        removers: &[Remover::CleanUp, Remover::Undo],
        signs: &[],
    },
    TagKind {
        start: "dropscale:limits:",
        scope: TagScope::Prefix,
        fields: "<time>:<until>:<min>:<max>",
        read: |fields| TemporaryLimits::from_fields(fields).map(TagValue::Limits),
        target: TagTarget::Base,
        meaning: "Temporary limits. An empty limit follows the schedule",
        end: "at `<until>`, or with newer limits",
        removers: &[Remover::CleanUp, Remover::Undo],
        signs: &[Sign::Base, Sign::Lasting],
    },
    TagKind {
        start: "dropscale:backoff:",
        scope: TagScope::Prefix,
        fields: "<until>:<failures>:<class>",
        read: |fields| Backoff::from_fields(fields).map(TagValue::Backoff),
        target: TagTarget::Base,
        meaning: "Additions have failed, so autoscaling waits",
        end: "at `<until>`. The tag stays a while longer, to count failures in a row",
        removers: &[Remover::CleanUp, Remover::Undo],
        signs: &[Sign::Base],
    },
    TagKind {
        start: failure::START,
        scope: TagScope::Prefix,
        fields: "<work>:<since>:<time>:<until>:<failures>:<class>:<step>:<droplets>:<answer>",
        read: |fields| Some(TagValue::Failure(Box::new(FailureRecord::from_fields(fields)?))),
        target: TagTarget::Base,
        meaning: "Says why `add`, `remove`, `finish` or `release` has failed, and until when that \
                  waits. The answer is DigitalOcean's",
        end: "when the work succeeds, or is no longer needed",
        removers: &[Remover::CleanUp, Remover::Undo],
        signs: &[],
    },
    TagKind {
        start: "dropscale-seen:",
        scope: TagScope::Prefix,
        fields: "<time>:<on|off>:<min>:<max>:<host>",
        read: |fields| ScalerHeartbeat::from_fields(fields).map(TagValue::ScalerHeartbeat),
        target: TagTarget::Base,
        meaning: "This machine scales the cluster, or has stopped. It renews the tag every 20 \
                  minutes",
        end: "after 45 minutes. The newest one stays",
        removers: &[Remover::CleanUp, Remover::Undo],
        signs: &[Sign::Managed],
    },
    TagKind {
        start: "dropscale-seen:",
        scope: TagScope::Prefix,
        fields: "<time>:once:<host>",
        read: |fields| SingleRun::from_fields(fields).map(TagValue::SingleRun),
        target: TagTarget::Base,
        meaning: "This machine ran `auto` once",
        end: "after 45 minutes",
        removers: &[Remover::CleanUp, Remover::Undo],
        signs: &[],
    },
];

const RECORDS: &[TagKind] = &[
    TagKind {
        start: SCALING_RECORD,
        scope: TagScope::Prefix,
        fields: "<time>:<from>:<to>:<reason>:<host>__<names>__<part>",
        read: |fields| ScalingRecord::from_fields(fields).map(TagValue::ScalingRecord),
        target: TagTarget::Clone,
        meaning: "A scaling record, with the names of up to three droplets. Only the steps of `replace` \
                  and the extension of an addition have a part. A removal's record is on no droplet",
        end: "after a week, or 100 newer ones",
        removers: &[Remover::Undo],
        signs: &[],
    },
    TagKind {
        start: WORK_RECORD,
        scope: TagScope::Prefix,
        fields: "<time>-<ms>:<nonce>:<task>:<step>:<result>:<droplet IDs>:<name>:<host>",
        read: |fields| Some(TagValue::WorkRecord(Box::new(WorkRecord::from_fields(fields)?))),
        target: TagTarget::Base,
        meaning: "A work record, with the ID, the droplets and the result of an operation. The \
                  records of additions and removals are on no droplet. Of all other records, the base \
                  droplet only has the newest",
        end: "after a week, or 100 newer ones. Additions and removals are counted apart, up to 150",
        removers: &[Remover::Person, Remover::Undo],
        signs: &[],
    },
    TagKind {
        start: "dropscale-deploy:",
        scope: TagScope::Prefix,
        fields: "…:<verdict>:<host>",
        read: |fields| ReleaseRecord::from_fields(fields).map(TagValue::ReleaseRecord),
        target: TagTarget::Base,
        meaning: "A release record, for `history`: versions, options, verdict and machine. Only \
                  the newest is on a droplet",
        end: "after 20 newer ones",
        removers: &[Remover::Undo],
        signs: &[Sign::Managed, Sign::Lasting],
    },
    TagKind {
        start: "dropscale-caveats:",
        scope: TagScope::Prefix,
        fields: "<number>:<time>:<errors>:<responses>:<letters>",
        read: |fields| CaveatsTag::from_fields(fields).map(TagValue::Caveats),
        target: TagTarget::Base,
        meaning: "What the result of the last release adds to its verdict: unusual server errors, \
                  an overload (`o`), a hook that cannot pass (`h`), sticky sessions (`s`), \
                  unanswered requests (`u`) or a rise of 4xx (`c` and a percentage)",
        end: "with the next release, or after 20 if it has an `o` or an `h`",
        removers: &[Remover::CleanUp, Remover::Undo],
        signs: &[],
    },
    TagKind {
        start: "dropscale-taking:",
        scope: TagScope::Prefix,
        fields: "<droplet ID>:<time>:<checksum of its name>",
        read: |fields| SnapshotRequest::from_fields(fields).map(TagValue::SnapshotRequest),
        target: TagTarget::Base,
        meaning: "`deploy` has started to take this snapshot",
        end: "with the next release, or after 30 days if a newer one has replaced it",
        removers: &[Remover::Person, Remover::CleanUp, Remover::Undo],
        signs: &[],
    },
    TagKind {
        start: "dropscale-snapshot:",
        scope: TagScope::Prefix,
        fields: "<droplet ID>:<snapshot ID>:<checksum of its name>",
        read: |fields| SnapshotProof::from_fields(fields).map(TagValue::SnapshotProof),
        target: TagTarget::None,
        meaning: "`deploy` took this snapshot, so `release.keep_snapshots` may delete it",
        end: "with the first release after the snapshot is gone",
        removers: &[Remover::Person, Remover::Undo],
        signs: &[],
    },
];
