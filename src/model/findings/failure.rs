//! The notices of work that fails or hangs: the step, the droplet, what DigitalOcean has answered,
//! and what a person can do.

use strum::VariantArray;

use super::{Level, Notice, NoticeKind};
use crate::model::cluster::{
    Advice, DropletId, FailedStep, FailureRecord, KnownRefusal, Member, Observation, Reply, Timing,
    Work, advise, format_duration, short_list,
};
use crate::model::policy::{Decision, ScalingAction};
use crate::util::advice::dropscale;

pub(crate) const STATUS_PAGE: &str = "https://status.digitalocean.com";

const CANNOT_START: &str = "cannot lock or read the cluster";

impl Notice {
    /// Finds the work that fails, and the creations that are overdue.
    pub fn of_failures(
        observation: &Observation,
        decision: &Decision,
        timing: &Timing,
    ) -> Vec<Self> {
        let mut notices = Vec::new();
        for &work in Work::VARIANTS {
            if let Some(record) = observation.current_failure(work, timing)
                && is_worth_a_notice(&record, decision, observation)
            {
                notices.push(Self::of_failure(&record, observation));
            }
        }
        notices.extend(Self::of_overdue_creations(observation));
        notices
    }

    fn of_failure(record: &FailureRecord, observation: &Observation) -> Self {
        let droplets = failed_droplets(record, observation);
        let step = describe_step(record, &droplets);
        let what = match &record.attempt.reply {
            Some(reply) => format!("{step}: {}", describe_reply(reply)),
            None => format!("{step} in time"),
        };

        let is_serious = record.has_lasted() || record.refuses_token();
        Self::new(
            NoticeKind::Failure(record.work),
            if is_serious { Level::Error } else { Level::Warning },
            what,
        )
        .on(only_droplet(&droplets))
        .with_brief(step)
        .with_consequence(describe_consequence(record.work))
        .with_solution(advise(record))
    }

    fn of_overdue_creations(observation: &Observation) -> Option<Self> {
        let overdue: Vec<&Member> =
            observation.members.iter().filter(|member| observation.is_overdue(member)).collect();
        let usual = match observation.usual_creation_time(overdue.first()?) {
            Some(time) => format!("the last creation took {}", format_duration(time)),
            None => "even a large snapshot takes only half an hour".to_owned(),
        };

        let consequence = if observation.limit_beside_stuck_additions() == Some(0) {
            "Autoscaling adds no more clones until one of them has started."
        } else {
            "Autoscaling adds other clones if the load needs them."
        };
        Some(
            Self::new(
                NoticeKind::OverdueCreation,
                Level::Warning,
                format!("DigitalOcean is still creating {}, although {usual}", names(&overdue)),
            )
            .on(only_droplet(&overdue))
            .with_brief(format!("DigitalOcean is still creating {}", names(&overdue)))
            .with_consequence(consequence)
            .with_solution(format!("check {STATUS_PAGE}, or ask DigitalOcean's support")),
        )
    }
}

fn is_worth_a_notice(
    record: &FailureRecord,
    decision: &Decision,
    observation: &Observation,
) -> bool {
    // Without another attempt, nothing shows whether the fault is still there.
    let is_still_tried = |action| decision.wanted == action || record.until > observation.at;
    // The backoff says enough about a clone that did not boot or become healthy.
    let has_reply = record.attempt.reply.is_some();
    match record.work {
        Work::Addition => has_reply && is_still_tried(ScalingAction::Up),
        Work::Removal => is_still_tried(ScalingAction::Down),
        Work::Recovery | Work::Release => true,
        Work::Upkeep => record.has_lasted() || record.refuses_token(),
    }
}

/// Returns the droplets that still exist, in the order of the record.
fn failed_droplets<'a>(record: &FailureRecord, observation: &'a Observation) -> Vec<&'a Member> {
    let mut droplets: Vec<&Member> =
        record.attempt.droplets.iter().filter_map(|id| observation.member(*id)).collect();
    if record.work == Work::Recovery {
        let stuck = observation.still_stuck();
        droplets.retain(|member| stuck.contains(member));
        if droplets.is_empty() {
            return stuck;
        }
    }
    droplets
}

fn only_droplet(droplets: &[&Member]) -> Option<DropletId> {
    if let [only] = droplets { Some(only.droplet.id) } else { None }
}

/// Lists droplets by name and ID, because a later clone can get the same name.
fn names(droplets: &[&Member]) -> String {
    if droplets.is_empty() {
        return "a clone".to_owned();
    }
    short_list(droplets, |member| format!("{} (ID {})", member.droplet.name, member.droplet.id))
}

fn describe_step(record: &FailureRecord, droplets: &[&Member]) -> String {
    let names = names(droplets);
    match (record.attempt.step, record.work) {
        (_, Work::Upkeep) => "cannot change the cluster's tags".to_owned(),
        (FailedStep::Start, Work::Addition) => format!("{CANNOT_START} to add a clone"),
        (FailedStep::Start, Work::Removal) => format!("{CANNOT_START} to remove a clone"),
        (FailedStep::Start, Work::Recovery) => format!("{CANNOT_START} to resume work on {names}"),
        (FailedStep::Start, Work::Release) => format!("{CANNOT_START} for the release"),
        (FailedStep::Create, _) => format!("cannot create {names}"),
        (FailedStep::Boot, _) => format!("cannot start {names}"),
        (FailedStep::Attach, _) => format!("cannot add {names} to the load balancer"),
        (FailedStep::Health, _) => format!("cannot confirm the health of {names}"),
        (FailedStep::Tag, _) => format!("cannot change the tags of {names}"),
        (FailedStep::Detach, _) => format!("cannot take {names} out of service"),
        (FailedStep::Delete, _) => format!("cannot delete {names}"),
        (FailedStep::Restart, _) => format!("cannot restart {names}"),
    }
}

fn describe_reply(reply: &Reply) -> String {
    match reply {
        Reply::MissingScope(scopes) => format!("the token lacks the scope {scopes}"),
        Reply::Error { status, message } => {
            format!("DigitalOcean answered \"{message}\" (HTTP {status})")
        }
        Reply::NoResponse => "DigitalOcean did not answer".to_owned(),
    }
}

fn describe_consequence(work: Work) -> &'static str {
    match work {
        Work::Addition => "The cluster cannot grow.",
        Work::Removal => "The cluster cannot shrink.",
        Work::Recovery => "Until that works, autoscaling removes no other clone.",
        Work::Release => "The release waits.",
        Work::Upkeep => "Scaling needs them for its lock.",
    }
}

fn advise(record: &FailureRecord) -> Advice {
    let remedy = match &record.attempt.reply {
        Some(Reply::MissingScope(_)) => {
            "create a token with the scopes that docs/setup.md lists".to_owned()
        }
        Some(Reply::Error { status: 401, .. }) => "create a new token".to_owned(),
        Some(Reply::Error { status: 429 | 500.., .. }) => format!("check {STATUS_PAGE}"),
        Some(Reply::NoResponse) => format!("check the network and {STATUS_PAGE}"),
        Some(Reply::Error { message, .. }) => match KnownRefusal::of(message) {
            Some(refusal) => refusal.remedy().to_owned(),
            None => "remove the cause, or ask DigitalOcean's support".to_owned(),
        },
        None => "look at the droplet in DigitalOcean's control panel".to_owned(),
    };
    match record.work {
        Work::Recovery => {
            advise!(
                "{remedy}. Then run {}, or let autoscaling try again",
                dropscale("doctor --fix")
            )
        }
        Work::Addition | Work::Removal | Work::Release | Work::Upkeep => remedy.into(),
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::model::cluster::{FailedAttempt, FailureClass, KNOWN_ANSWERS};

    #[test]
    fn a_known_refusal_has_its_own_advice_on_every_machine() {
        for (message, advice) in KNOWN_ANSWERS {
            let attempt = FailedAttempt {
                step: FailedStep::Create,
                class: FailureClass::Refused,
                droplets: Vec::new(),
                reply: Some(Reply::Error { status: 422, message: message.to_owned() }),
            };
            let now = Timestamp::from_second(1_780_000_000).unwrap();
            let record =
                FailureRecord::after(Work::Addition, attempt, None, now, &Timing::default());
            let read = FailureRecord::parse(&record.tag("web")).unwrap();
            assert!(advise(&read).plain().contains(advice), "{message}");
        }
    }
}
