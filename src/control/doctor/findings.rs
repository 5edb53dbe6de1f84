//! The findings that the terminal interface and `status` report, too.

use super::load_balancer::foreign_tag;
use super::{Diagnosis, Facts, Fix, Topic, missing};
use crate::model::cluster::{Problem, Stage};
use crate::model::findings::{
    Finding, FindingKind, Notice, NoticeKind, ProblemList, ReleaseFinding,
};

pub fn check(facts: &Facts<'_>, problems: &ProblemList) -> Vec<Diagnosis> {
    let real = problems.with_only(|finding| {
        !is_normal_or_explained(&finding.kind, facts) && !is_outdated(finding, facts)
    });
    real.iter().map(|notice| explain(notice.clone(), facts)).collect()
}

/// The rest of the account can show a better solution for a resource that is missing.
fn explain(notice: Notice, facts: &Facts<'_>) -> Diagnosis {
    if let Some(FindingKind::Problem(problem)) = notice.finding_kind()
        && let Some(solution) = missing::find(problem, facts)
    {
        return Diagnosis { solution, ..Diagnosis::of_notice(notice) };
    }
    Diagnosis::of_notice(notice)
}

impl Diagnosis {
    pub(crate) fn of_notice(notice: Notice) -> Self {
        let droplets = match notice.droplet {
            Some(id) => vec![id],
            None => notice.findings.iter().filter_map(|finding| finding.droplet).collect(),
        };
        let wasted: Vec<_> = notice.findings.iter().filter(|finding| finding.is_wasted()).collect();
        let prices: Vec<f64> = wasted.iter().filter_map(|finding| finding.price).collect();

        let topic = topic(&notice);
        let solution = notice.solution.clone().in_shell().capitalized();
        Self {
            droplets,
            monthly: if prices.is_empty() { None } else { Some(prices.iter().sum()) },
            unpriced: wasted.len() - prices.len(),
            fix: notice.finding_kind().and_then(fix_for),
            consequence: notice.consequence,
            ..Self::new(notice.level, topic, notice.what, "", solution)
        }
    }
}

fn topic(notice: &Notice) -> Topic {
    match notice.kind {
        NoticeKind::Finding | NoticeKind::Explained | NoticeKind::RewordedErrors => {
            notice.findings.first().map_or(Topic::Cluster, topic_of_finding)
        }
        NoticeKind::Diagnosis(_) | NoticeKind::LikelyCause(_) if notice.droplet.is_some() => {
            Topic::Droplet
        }
        NoticeKind::Diagnosis(_)
        | NoticeKind::Trial
        | NoticeKind::Certificate
        | NoticeKind::GroupErrors
        | NoticeKind::ErroredBalancer => Topic::LoadBalancer,
        NoticeKind::UntriedSnapshot => Topic::Snapshot,
        NoticeKind::LikelyCause(_)
        | NoticeKind::Overdue
        | NoticeKind::Pool
        | NoticeKind::Failure(_)
        | NoticeKind::OverdueCreation => Topic::Cluster,
        NoticeKind::PartialCounts | NoticeKind::LearnedLimit => Topic::Targets,
        NoticeKind::WaitingBase | NoticeKind::Unconfirmed => Topic::Droplet,
    }
}

fn fix_for(kind: &FindingKind) -> Option<Fix> {
    match kind {
        FindingKind::BeingCreated { .. }
        | FindingKind::PartlyCreated
        | FindingKind::PartlyRemoved
        | FindingKind::Drained
        | FindingKind::LeftOut
        | FindingKind::Release(ReleaseFinding::TagsLost) => Some(Fix::Recover),
        FindingKind::FutureCooldownTag { .. } | FindingKind::InvalidBackoff { .. } => {
            Some(Fix::DeleteTag)
        }
        _ => None,
    }
}

fn topic_of_finding(finding: &Finding) -> Topic {
    match &finding.kind {
        FindingKind::Problem(Problem::UnusedTag { .. } | Problem::NoBaseDroplet { .. }) => {
            Topic::BaseDroplet
        }
        FindingKind::Problem(Problem::NoSnapshot { .. } | Problem::SeveralSnapshots { .. }) => {
            Topic::Snapshot
        }
        FindingKind::Problem(
            Problem::NoLoadBalancer { .. } | Problem::SeveralLoadBalancers { .. },
        )
        | FindingKind::MassFailure(_) => Topic::LoadBalancer,
        FindingKind::Problem(Problem::NoHttpMetrics { .. } | Problem::OwnMetric { .. }) => {
            Topic::Targets
        }
        _ if finding.droplet.is_some() => Topic::Droplet,
        _ => Topic::Cluster,
    }
}

/// Returns true for findings that are normal during scaling, and for those that other checks
/// explain better.
fn is_normal_or_explained(kind: &FindingKind, facts: &Facts<'_>) -> bool {
    match kind {
        // Controllers or people act at the same time.
        FindingKind::SeveralLocks { .. }
        | FindingKind::ScaledRepeatedly { .. }
        // The check of the token names the missing scope.
        | FindingKind::FirewallsForbidden => true,
        FindingKind::Unhealthy | FindingKind::FailsCheck => {
            facts.findings.iter().any(|other| matches!(other.kind, FindingKind::MassFailure(_)))
        }
        FindingKind::ServerErrors { .. } => facts.observation.serving().next().is_none(),
        FindingKind::Detached | FindingKind::DetachedTogether => {
            facts.other_load_balancer().is_some() || foreign_tag(facts).is_some()
        }
        // If the cluster is empty, the cause is a wrong or missing tag.
        FindingKind::DropletsOutsideCluster { .. } => facts.observation.members.is_empty(),
        // If the base droplet is missing, it is probably one of the guests.
        FindingKind::Guest => facts.observation.base.is_none(),
        _ => false,
    }
}

/// Returns true if the account shows that a finding was only due to an old list. Lists by tag are a
/// little late.
fn is_outdated(finding: &Finding, facts: &Facts<'_>) -> bool {
    let is_account_unknown = facts.account.is_empty();
    if is_account_unknown {
        return false;
    }

    let in_account = |id| facts.account.iter().find(|droplet| droplet.id == id);
    if let FindingKind::DropletsOutsideCluster { droplets } = &finding.kind {
        let mut existing = droplets.iter().filter_map(|id| in_account(*id));
        return existing.all(|droplet| droplet.has_tag(&facts.spec.tag));
    }

    let Some(id) = finding.droplet else { return false };
    let Some(droplet) = in_account(id) else {
        // The droplet has been deleted since.
        return true;
    };
    let is_in_operation = Stage::of_operation(droplet).is_some_and(Stage::needs_operation);
    match finding.kind {
        // These findings end with their operation.
        FindingKind::BeingCreated { .. }
        | FindingKind::PartlyCreated
        | FindingKind::PartlyRemoved
        | FindingKind::Drained => !is_in_operation,
        FindingKind::ForeignOperationTag { .. } => false,
        // An operation that has just started explains the rest.
        _ => is_in_operation,
    }
}
