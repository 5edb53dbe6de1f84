//! The assumptions that a rehearsal tests by writing.

use std::collections::BTreeMap;

use super::{Assumption, Detail};
use crate::control::doctor::rehearse::{Findings, RemovalErrors};
use crate::io::cloud::CloudError;

pub(super) fn check(findings: &Findings) -> [Assumption; 3] {
    [check_writes(findings), check_tag_room(findings), check_removal(findings)]
}

fn check_writes(findings: &Findings) -> Assumption {
    let holds = match findings.lasting_refusal() {
        Some(_) => Some(false),
        None => findings.is_complete.then_some(true),
    };
    let text = "DigitalOcean accepts the writes that add and remove a clone";
    let mut assumption = Assumption::new("rehearsal_writes", text, holds);

    let mut statuses_by_end = BTreeMap::<_, BTreeMap<_, _>>::new();
    for refusal in &findings.refusals {
        let status = Detail::number(refusal.error.status.map(f64::from));
        statuses_by_end.entry(refusal.end.word()).or_default().insert(refusal.write, status);
    }
    for (end, statuses) in statuses_by_end {
        assumption = assumption.with(end, Detail::Table(statuses));
    }
    assumption
}

fn check_tag_room(findings: &Findings) -> Assumption {
    let id = "rehearsal_tags";
    let text = "A droplet can have as many tags as scaling may need";
    let Some(room) = &findings.tag_room else { return Assumption::new(id, text, None) };

    let was_cut_short = room.error.as_ref().is_some_and(CloudError::is_transient);
    let holds = (!was_cut_short).then_some(room.is_enough());
    let count = |count: usize| Detail::number(Some(count as f64));
    Assumption::new(id, text, holds)
        .with("needed", count(room.needed))
        .with("reached", count(room.reached))
}

fn check_removal(findings: &Findings) -> Assumption {
    let holds = match findings.removal_errors {
        Some(RemovalErrors::NotRisen) => Some(true),
        Some(RemovalErrors::Risen) => Some(false),
        Some(RemovalErrors::TooFewRequests | RemovalErrors::Unknown) | None => None,
    };
    let text = "A load balancer lets a removed droplet finish its requests";
    Assumption::new("rehearsal_removal", text, holds)
        .with("server_errors", Detail::words(findings.removal_errors.map(RemovalErrors::word)))
}
