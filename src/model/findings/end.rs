//! The end of a problem. A finding also disappears while nothing checks it, such as during a
//! reboot, so its end needs evidence.

use super::{
    Finding, FindingGroup, FindingKind, RESOLVED, ReleaseFinding, group_findings, release,
};
use crate::model::cluster::{
    Advice, ClusterSpec, Health, HookTrial, Member, Metric, Observation, Remedy, advise, elapsed,
    short_list,
};
use crate::model::policy::{ErrorLevel, Policy};
use crate::util::amount::dollars;

impl Finding {
    /// Returns true if the cluster shows that a problem which is no longer found has really ended.
    pub(crate) fn has_ended(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> bool {
        if let Some(id) = self.droplet {
            return observation
                .member(id)
                .is_none_or(|member| self.has_ended_on(member, observation, spec));
        }

        match &self.kind {
            FindingKind::MassFailure(_) => observation.members.iter().any(is_healthy),
            FindingKind::ServerErrors { .. } => {
                ErrorLevel::of(observation, &spec.timing, policy) == ErrorLevel::Tolerated
            }
            FindingKind::NobodyScales { .. } => observation.scaled_by().is_some(),
            FindingKind::HookFails { .. } => observation.hook_results.trial == HookTrial::Passed,
            FindingKind::Release(ReleaseFinding::BaseServesRejected { .. }) => {
                release::check_base(observation, spec).is_none()
            }
            FindingKind::Release(
                ReleaseFinding::NotServed { .. } | ReleaseFinding::ClonesFail { .. },
            ) => observation.releasing.is_none(),
            _ => true,
        }
    }

    /// Returns true if this finding is `earlier` under another kind, which must not end twice.
    pub(crate) fn continues(&self, earlier: &Self) -> bool {
        let is_detached = |finding: &Self| {
            matches!(finding.kind, FindingKind::Detached | FindingKind::DetachedTogether)
        };
        self.droplet == earlier.droplet && is_detached(self) && is_detached(earlier)
    }

    fn has_ended_on(&self, member: &Member, observation: &Observation, spec: &ClusterSpec) -> bool {
        match &self.kind {
            FindingKind::NotDrained(_) => true,
            // Nothing checks a droplet while an operation works on it.
            _ if member.is_unfinished() || member.is_rolling() => false,
            FindingKind::Unhealthy | FindingKind::FailsCheck => is_healthy(member),
            FindingKind::Off | FindingKind::NeverActive => member.is_active(),
            FindingKind::Detached
            | FindingKind::DetachedTogether
            | FindingKind::Untagged { .. } => member.attached,
            FindingKind::DiskFull { .. } => member.readings.contains_key(&Metric::Disk),
            FindingKind::NoMetrics { .. } => member
                .last_sample
                .is_some_and(|at| elapsed(at, observation.at) <= spec.timing.metrics_silent),
            FindingKind::Outdated => observation.releasing.is_none(),
            _ => true,
        }
    }
}

fn is_healthy(member: &Member) -> bool {
    member.is_in_rotation() && member.health == Health::Healthy
}

impl FindingGroup<'_> {
    /// Says what is true now that the problem has ended.
    pub(crate) fn describe_end(&self, were_errors_unanswered: bool) -> Advice {
        let who = self.who();
        let is = self.number("is", "are");
        let has = self.number("has", "have");

        let words = match &self.first().kind {
            FindingKind::Unhealthy | FindingKind::FailsCheck => format!("{who} {is} healthy again"),
            FindingKind::Off => format!("{who} {is} on again"),
            FindingKind::NeverActive => format!("{who} {is} active now"),
            FindingKind::Detached | FindingKind::DetachedTogether => {
                format!("{who} {is} behind the load balancer again")
            }
            FindingKind::Untagged { .. } => format!("{who} {has} the cluster's tag again"),
            FindingKind::DiskFull { .. } => format!("{who} {has} enough disk space again"),
            FindingKind::NoMetrics { .. } => format!("{who} {is} sending metrics now"),
            FindingKind::Outdated => {
                format!("{who} {} the version in use now", self.number("runs", "run"))
            }
            FindingKind::LeftOut | FindingKind::PartlyCreated | FindingKind::PartlyRemoved => {
                format!("the interrupted operation on {who} has ended")
            }
            FindingKind::NotDrained(_) => format!("the removal of {who} is no longer stuck"),
            FindingKind::MassFailure(_) => "droplets pass the health check again".to_owned(),
            FindingKind::ServerErrors { .. } if were_errors_unanswered => {
                "requests are answered again".to_owned()
            }
            FindingKind::ServerErrors { .. } => "server errors are rare again".to_owned(),
            FindingKind::TooManyDroplets { .. } => {
                "the cluster is within its maximum again".to_owned()
            }
            FindingKind::UncheckedClones { .. } => "no clone is marked as unchecked".to_owned(),
            FindingKind::HookFails { .. } => "`clone.check` passes".to_owned(),
            FindingKind::FirewallsForbidden => {
                "no clone's firewalls are unknown any more".to_owned()
            }
            FindingKind::NobodyScales { .. } => "a machine scales this cluster again".to_owned(),
            FindingKind::Release(ReleaseFinding::Blocked(_)) => {
                "the release is no longer blocked".to_owned()
            }
            FindingKind::Release(ReleaseFinding::BaseServesRejected { base, version, .. }) => {
                format!("{base} no longer serves {version}")
            }
            _ => return advise!("{RESOLVED}: {}", self.what()),
        };
        words.into()
    }
}

/// Says what has become of the droplets of some findings.
pub(crate) fn describe_droplets_now(
    mut findings: Vec<&Finding>,
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
) -> Vec<Advice> {
    findings.sort_unstable_by_key(|finding| finding.droplet);
    findings.dedup_by_key(|finding| finding.droplet);

    let mut well = Vec::new();
    let mut others = Vec::new();
    for finding in findings {
        let name = &finding.name;
        match finding.droplet.and_then(|id| observation.member(id)) {
            None => others.push(format!("{name} is gone")),
            Some(_) if finding.has_ended(observation, spec, policy) => {
                well.push(finding);
            }
            Some(member) if member.stage().is_detached() => {
                others.push(format!("{name} was taken out of service"));
            }
            Some(_) => others.push(format!("{name} is no longer checked")),
        }
    }

    let mut facts: Vec<Advice> =
        group_findings(well).iter().map(|group| group.describe_end(false)).collect();
    if !others.is_empty() {
        facts.push(short_list(&others, String::clone).into());
    }
    facts
}

/// Names each clone that `detach` has taken out, because nothing else would ever remove it.
pub(crate) fn remind_of_clones(findings: &[Finding]) -> Vec<Advice> {
    let mut reminders = Vec::new();
    for finding in findings {
        let Some(id) = finding.droplet else { continue };
        if finding.kind != FindingKind::TakenOut || !finding.is_removable {
            continue;
        }
        let price = finding.price.map_or_default(|it| format!(" ({}/mo)", dollars(it)));
        let deletion = Remedy::Replace(id).in_shell();
        let name = &finding.name;
        reminders
            .push(advise!("{name} is still out and billed{price}: delete it with {}", deletion));
    }
    reminders
}
