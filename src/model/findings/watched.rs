//! The problems of a group that is only watched. Besides the findings of its droplets, these are what
//! its load balancer and its Autoscale Pools report, and for the whole account, the errors of each
//! load balancer.

use std::collections::BTreeMap;

use super::check::watched_findings;
use super::{Finding, FindingKind, Level, Notice, NoticeKind};
use crate::model::cluster::{
    Advice, ClusterSpec, Group, GroupId, Health, Membership, Observation, Pool, PoolStatus, Remedy,
    Resources, Timing, elapsed, format_duration, quote_reason, quote_untrusted, short_list,
};
use crate::model::policy::Policy;
use crate::util::advice;
use crate::util::amount::plural;

const CHECK_THE_POOL: &str = "check the pool in the control panel";

pub(crate) struct WatchedProblems {
    pub findings: Vec<Finding>,
    pub notices: Vec<Notice>,
}

impl WatchedProblems {
    pub fn find(
        group: &Group,
        resources: &Resources,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> Self {
        let findings = watched_findings(observation, spec, policy);
        let mut problems = Self { findings, notices: Vec::new() };
        for balancer in resources.balancers.iter().filter(|balancer| balancer.is_errored()) {
            let is_own = group.balancer.as_ref().is_some_and(|own| own.id == balancer.id);
            if is_own || group.id == GroupId::Account {
                problems.notices.push(Notice::errored_balancer(balancer));
            }
        }

        for pool in &resources.pools {
            if depends_on(group, pool) {
                problems.notices.extend(describe_status(pool, observation));
            }
            problems.explain_unhealthy_members(pool, observation);
        }
        problems
    }

    /// Adds a notice for each reason that the pool gives. A droplet's own finding blames a load
    /// balancer, so it only stays if the droplet also fails the check of one.
    fn explain_unhealthy_members(&mut self, pool: &Pool, observation: &Observation) {
        let mut by_reason: BTreeMap<&str, Vec<Finding>> = BTreeMap::new();
        for (id, member) in pool.members.iter().filter(|(_, it)| it.health == Health::Unhealthy) {
            let is_its =
                |it: &Finding| it.droplet == Some(*id) && it.kind == FindingKind::Unhealthy;
            let Some(index) = self.findings.iter().position(is_its) else { continue };

            let reason = &member.unhealthy_reason;
            by_reason.entry(reason).or_default().push(self.findings[index].clone());
            if observation.member(*id).is_some_and(|member| member.failing_since.is_none()) {
                self.findings.remove(index);
            }
        }

        for (reason, findings) in by_reason {
            let names = short_list(&findings, |finding| finding.name.clone());
            let what =
                format!("{} reports {names} as unhealthy{}", title(pool), quote_reason(reason));
            let droplet = if let [only] = &findings[..] { only.droplet } else { None };
            let notice = Notice::new(NoticeKind::Pool, Level::Warning, what)
                .on(droplet)
                .with_brief(format!("the pool reports {names} as unhealthy"))
                .with_solution(CHECK_THE_POOL);
            self.notices.push(Notice { findings, ..notice });
        }
    }
}

/// Returns true if a pool's status concerns a group. For a tag, sharing droplets is not enough.
fn depends_on(group: &Group, pool: &Pool) -> bool {
    let shares_droplets = group.members.iter().any(|id| pool.members.contains_key(id));
    group.id == GroupId::Account
        || group.pool().is_some_and(|own| own.id == pool.id)
        || (group.balancer.is_some() && shares_droplets)
}

fn title(pool: &Pool) -> String {
    format!("the Autoscale Pool {}", quote_untrusted(&pool.name))
}

fn describe_status(pool: &Pool, observation: &Observation) -> Option<Notice> {
    let title = title(pool);
    let notice = match &pool.status {
        PoolStatus::Normal => return None,
        PoolStatus::Other(status) => {
            let what = format!("{title} has the status {}", quote_untrusted(status));
            Notice::new(NoticeKind::Pool, Level::Warning, what)
        }
        PoolStatus::Error => {
            let brief = format!("{title} reports an error");
            let what = match pool.last_failure() {
                Some(event) => format!(
                    "{brief}, and failed to scale from {} to {} {} ago{}",
                    event.from,
                    plural(event.to, "droplet"),
                    format_duration(elapsed(event.at, observation.at)),
                    quote_reason(&event.error_reason),
                ),
                None => brief.clone(),
            };
            Notice::new(NoticeKind::Pool, Level::Error, what).with_brief(brief)
        }
    };
    Some(notice.with_solution(CHECK_THE_POOL))
}

impl Notice {
    /// Returns the lasting errors among the findings of a group, in words that name the group.
    pub fn of_group_errors(group: &Group, findings: &[Finding]) -> Option<Self> {
        let balancer = group.balancer.as_ref()?;
        let (finding, percent) = findings.iter().find_map(|finding| match finding.kind {
            FindingKind::ServerErrors { percent, .. } => Some((finding, percent)),
            _ => None,
        })?;

        let name = quote_untrusted(&balancer.name);
        let error = |what| Self::new(NoticeKind::GroupErrors, Level::Error, what);
        let notice = if group.members.is_empty() {
            let solution = match &balancer.membership {
                Membership::ByTag(tag) => {
                    format!("give its droplets the tag {}", quote_untrusted(tag))
                }
                Membership::ById => "add its droplets in the control panel".to_owned(),
            };
            error(format!(
                "{name} has no droplets, and {percent:.1}% of its responses are server errors"
            ))
            .with_solution(solution)
        } else {
            let argument = advice::name_or_id(&balancer.name, &balancer.id);
            let command = Remedy::Command(advice::command(["logs", "--summary", &argument]));
            error(format!("{percent:.1}% of the responses of {name} are server errors"))
                .with_solution(Advice::new("find the cause with ").name(command))
        };
        Some(Self { findings: vec![finding.clone()], ..notice })
    }
}

/// Says why the server errors of a group's load balancer are not known, if they are not. A load balancer
/// without recent responses may be idle, but its metrics may just as well be late.
pub(crate) fn describe_missing_errors(
    group: &Group,
    observation: &Observation,
    timing: &Timing,
) -> Option<&'static str> {
    if !group.counts_responses() {
        return None;
    }
    match observation.recent_responses(timing) {
        None => Some("errors unknown"),
        Some([]) if !group.members.is_empty() => Some("no recent responses"),
        Some(_) => None,
    }
}
