//! Findings with their consequences. Those about droplets are shown for one and for several.

use dropscale::cluster::{DropletId, MassFailure, Metric, Problem, StuckDrain};
use dropscale::model::findings::{
    Finding, FindingKind, FirewallFault, ReleaseFinding, group_findings,
};
use dropscale::policy::Limits;
use dropscale::util::advice;

use super::{Example, MINUTES, example, now, s};

const LIMITS: Limits = Limits { min: 3, max: 8 };

fn problems() -> impl Iterator<Item = FindingKind> {
    let error = || s("timed out after 10s");
    let all = [
        Problem::UnusedTag { tag: s("web") },
        Problem::NoBaseDroplet { name: s("web-base"), tag: s("web") },
        Problem::NoLoadBalancer { name: s("weblb"), closest: Some(s("web-lb")) },
        Problem::WithoutLoadBalancer,
        Problem::SeveralLoadBalancers { name: s("web-lb"), count: 2 },
        Problem::NoSnapshot { name: s("web-v2"), closest: None },
        Problem::SnapshotDeleted { id: 7, earlier: s("web-v1"), is_built_elsewhere: false },
        Problem::SnapshotDeleted { id: 7, earlier: s("web-v1"), is_built_elsewhere: true },
        Problem::NotReleased { name: s("web-v2"), newest: 7 },
        Problem::SeveralSnapshots { name: s("web-v2"), count: 2, newest: 7 },
        Problem::NoHttpMetrics { name: s("web-lb"), metrics: vec![Metric::Requests] },
        Problem::OwnMetric { name: s("backlog"), error: error() },
        Problem::CheckCannotRun { error: s("no such file") },
        Problem::UnknownTag { tag: s("dropscale:new") },
        Problem::SnapshotsUnread { error: error() },
        Problem::MetricsUnread { sources: vec![s("web002")], error: error() },
    ];
    all.into_iter().map(FindingKind::Problem)
}

fn of_releases() -> impl Iterator<Item = FindingKind> {
    let (version, command) = (|| s("web-v2"), || advice::dropscale("deploy web-v2"));
    let all = [
        ReleaseFinding::BaseServesRejected {
            base: s("web-base"),
            version: s("web-v3"),
            command: Some(command()),
            is_built_elsewhere: false,
        },
        ReleaseFinding::NotServed { version: version(), command: command() },
        ReleaseFinding::ClonesFail {
            version: version(),
            can_roll_back: true,
            is_built_elsewhere: false,
        },
        ReleaseFinding::ClonesFail {
            version: version(),
            can_roll_back: false,
            is_built_elsewhere: true,
        },
        ReleaseFinding::TagsLost,
        ReleaseFinding::VersionLost { version: version(), command: command(), configured: None },
        ReleaseFinding::PauseLost { remaining: MINUTES },
        ReleaseFinding::LimitsLost { limits: LIMITS },
    ];
    all.into_iter().map(FindingKind::Release)
}

fn of_clusters() -> Vec<FindingKind> {
    vec![
        FindingKind::TooManyDroplets { count: 6, max: 4, guests: 1 },
        FindingKind::MassFailure(MassFailure { failing: 4, checked: 5 }),
        FindingKind::ServerErrors { percent: 13.7, released: None },
        FindingKind::ServerErrors { percent: 13.7, released: Some(s("web-v2")) },
        FindingKind::DuplicateName { name: s("web002"), count: 2 },
        FindingKind::DropletsOutsideCluster { droplets: vec![DropletId(77)] },
        FindingKind::FirewallGap { name: s("web"), protects_serving: false },
        FindingKind::FirewallGap { name: s("web"), protects_serving: true },
        FindingKind::FirewallsForbidden,
        FindingKind::Firewall { name: s("web"), fault: FirewallFault::Failed },
        FindingKind::Firewall { name: s("web"), fault: FirewallFault::Pending },
        FindingKind::Firewall { name: s("web"), fault: FirewallFault::MissingDenial },
        FindingKind::Firewall { name: s("web"), fault: FirewallFault::OnlyDenies },
        FindingKind::FutureCooldownTag { at: now() },
        FindingKind::InvalidBackoff { until: now() },
        FindingKind::Paused { remaining: MINUTES },
        FindingKind::TemporaryLimits { limits: LIMITS, until: s("Mon 18:00 UTC") },
        FindingKind::NobodyScales { host: s("bastion"), since: now(), has_stopped: true },
        FindingKind::NobodyScales { host: s("bastion"), since: now(), has_stopped: false },
        FindingKind::OtherLimits { host: s("bastion"), limits: (3, 8), own: (2, 4) },
        FindingKind::NoLiveSamples { error: s("permission denied") },
        FindingKind::UncheckedClones { names: vec![s("web002"), s("web003")], failing: vec![] },
        FindingKind::UncheckedClones { names: vec![s("web002")], failing: vec![s("web002")] },
        FindingKind::HookFails { error: s("exit code 7") },
        FindingKind::Releasing { snapshot: s("web-v2"), new: 1, all: 5 },
        FindingKind::ScaledRepeatedly { times: 3 },
        FindingKind::SeveralLocks { count: 2 },
    ]
}

fn of_droplets() -> Vec<FindingKind> {
    vec![
        FindingKind::DiskFull { percent: 94.0 },
        FindingKind::LeftOut,
        FindingKind::BeingCreated { since: MINUTES, usual: Some(MINUTES * 2) },
        FindingKind::PartlyCreated,
        FindingKind::Finishing { since: MINUTES },
        FindingKind::Drained,
        FindingKind::NotDrained(StuckDrain::Fails),
        FindingKind::NotDrained(StuckDrain::Kept),
        FindingKind::PartlyRemoved,
        FindingKind::ForeignOperationTag { tag: s("dropscale:pending:5:0a") },
        FindingKind::Off,
        FindingKind::NeverActive,
        FindingKind::Detached,
        FindingKind::DetachedTogether,
        FindingKind::TakenOut,
        FindingKind::Outdated,
        FindingKind::BaseNotReplaced,
        FindingKind::Untagged { tag: s("web") },
        FindingKind::Unhealthy,
        FindingKind::FailsCheck,
        FindingKind::NoMetrics { silent_for: Some(MINUTES) },
        FindingKind::NoMetrics { silent_for: None },
        FindingKind::Guest,
    ]
}

fn describe(findings: &[Finding]) -> Example {
    let group = &group_findings(findings)[0];
    example(
        &findings[0].kind,
        format!("{:?}: {}. {}", group.level(), group.text().plain(), group.consequence().plain())
            .trim_end()
            .to_owned(),
    )
}

pub fn findings() -> Vec<Example> {
    let whole = problems()
        .chain(of_releases())
        .chain(of_clusters())
        .map(|kind| describe(&[Finding::for_cluster(kind)]));
    let each = of_droplets().into_iter().flat_map(|kind| {
        let finding = |id| Finding::for_droplet(kind.clone(), &crate::policy::droplet(id), true);
        let one = (kind != FindingKind::DetachedTogether).then(|| describe(&[finding(2)]));
        one.into_iter().chain(
            (kind != FindingKind::BaseNotReplaced).then(|| describe(&[4, 1, 3, 2].map(finding))),
        )
    });
    whole.chain(each).collect()
}
