use std::ops::RangeInclusive;

use jiff::Timestamp;

use super::*;
use crate::control::scaling::tests::{policy, spec};
use crate::model::cluster::{
    CooldownTag, Droplet, DropletStatus, Health, LoadBalancer, Lock, Membership, Nonce,
    OperationTag, REBOOTING_TAG,
};
use crate::model::findings::findings;

fn droplet(id: u64) -> Droplet {
    Droplet::example(id, &format!("web{id:03}"))
}

fn observation(ids: RangeInclusive<u64>, status: DropletStatus) -> Observation {
    let member = |id| Member::new(Droplet { status, ..droplet(id) }, Role::Clone, true);
    Observation { members: ids.map(member).collect(), ..Observation::empty(Timestamp::UNIX_EPOCH) }
}

fn texts(events: &[EventKind]) -> Vec<String> {
    events.iter().map(|event| event.text().plain()).collect()
}

fn kinds(events: Vec<NewEvent>) -> Vec<EventKind> {
    events.into_iter().map(|event| event.kind).collect()
}

fn droplets(changes: &mut Changes, observation: &Observation) -> Vec<EventKind> {
    kinds(changes.compare_droplets(observation, &spec()))
}

fn problems(changes: &mut Changes, observation: &Observation) -> Vec<NewEvent> {
    changes.compare_findings(
        &findings(observation, &spec(), &policy()),
        &ProblemList::default(),
        Situation { observation, spec: &spec(), policy: &policy() },
    )
}

fn compare(changes: &mut Changes, observation: &Observation) -> Vec<EventKind> {
    kinds(problems(changes, observation))
}

#[test]
fn only_the_log_has_the_advice_for_a_problem() {
    let events = problems(&mut Changes::default(), &observation(1..=1, DropletStatus::Off));
    let [NewEvent { kind, logged_text, .. }] = &events[..] else { panic!("{events:?}") };

    assert!(kind.text().plain().starts_with("web001 is off"), "{kind:?}");
    assert!(
        logged_text.plain().starts_with(&format!("{}: power it on", kind.text().plain())),
        "{logged_text:?}"
    );
}

#[test]
fn the_problem_of_a_deleted_droplet_is_gone_and_not_resolved() {
    let mut changes = Changes::default();
    let mut seen = observation(1..=2, DropletStatus::Active);
    seen.members[1].droplet.status = DropletStatus::Off;
    compare(&mut changes, &seen);
    seen.members[1]
        .droplet
        .tags
        .push(OperationTag { at: seen.at, nonce: Nonce::new(1) }.draining());
    seen.locks.push(Lock::new(seen.at, Nonce::new(1)));
    assert_eq!(compare(&mut changes, &seen), []);
    seen.members.pop();
    let texts = texts(&compare(&mut changes, &seen));
    assert!(
        texts.len() == 1 && texts[0].starts_with("Gone with the droplet: web002 is off"),
        "{texts:?}"
    );
}

#[test]
fn droplets_that_others_add_or_remove_are_one_event() {
    let mut changes = Changes::default();
    let mut compare =
        |ids| texts(&droplets(&mut changes, &observation(ids, DropletStatus::Active)));
    assert_eq!(compare(1..=1), [""; 0], "the first refresh is not a change");
    assert_eq!(compare(1..=155), ["154 droplets (web002, web003 … web155) joined the cluster"]);
    assert_eq!(compare(1..=154), ["web155 left the cluster"]);
}

#[test]
fn a_removal_by_another_dropscale_is_no_warning() {
    let removal = |prepare: fn(&mut Observation), cooldown_tags| {
        let mut changes = Changes::default();
        let mut seen = observation(1..=3, DropletStatus::Active);
        prepare(&mut seen);
        droplets(&mut changes, &seen);
        let events = droplets(
            &mut changes,
            &Observation { cooldown_tags, ..observation(1..=2, DropletStatus::Active) },
        );
        events
            .iter()
            .map(|event| format!("{:?}: {}", event.level(), event.text().plain()))
            .collect::<Vec<_>>()
            .concat()
    };
    let drain = |seen: &mut Observation| {
        seen.members[2]
            .droplet
            .tags
            .push(OperationTag { at: seen.at, nonce: Nonce::new(1) }.draining());
    };
    let planned = "Done: web003 was removed by another dropscale";
    assert_eq!(removal(drain, Vec::new()), planned);
    assert_eq!(removal(|_| {}, vec![CooldownTag { at: Timestamp::UNIX_EPOCH }]), planned);
    assert_eq!(removal(|_| {}, Vec::new()), "Warning: web003 left the cluster");
}

#[test]
fn droplets_of_our_own_operations_are_not_reported() {
    let mut changes = Changes::default();
    droplets(&mut changes, &observation(1..=1, DropletStatus::Active));
    let mut adding = observation(1..=2, DropletStatus::Active);
    adding.members[1]
        .droplet
        .tags
        .push(OperationTag { at: adding.at, nonce: Nonce::new(1) }.pending());
    assert_eq!(
        droplets(&mut changes, &adding),
        [],
        "the refresh may find it before the operation knows its id"
    );
    changes.ignore(DropletId(2));
    assert_eq!(droplets(&mut changes, &observation(1..=2, DropletStatus::Active)), []);
    assert_eq!(droplets(&mut changes, &observation(1..=1, DropletStatus::Active)), []);
}

#[test]
fn a_problem_is_reported_once_and_once_when_it_is_resolved() {
    let mut changes = Changes::default();
    let mut compare = |status| compare(&mut changes, &observation(1..=3, status));
    let off = compare(DropletStatus::Off);
    assert!(off.len() == 1 && off[0].text().plain().starts_with("3 droplets"), "{off:?}");
    assert_eq!(compare(DropletStatus::Off), []);
    let resolved = compare(DropletStatus::Active);
    assert!(
        resolved.len() == 1 && resolved[0].text().plain().ends_with("web003) are on again"),
        "{resolved:?}"
    );
}

/// Three healthy droplets that have run for a day.
fn healthy() -> Observation {
    let mut seen = observation(1..=3, DropletStatus::Active);
    seen.at = seen.members[0].droplet.created_at + SignedDuration::from_hours(24);
    seen.load_balancer = Some(LoadBalancer::example(Membership::ById));
    seen.members.iter_mut().for_each(|member| member.health = Health::Healthy);
    seen
}

#[test]
fn a_rebooted_droplet_is_healthy_again_when_it_passes_the_check() {
    let mut changes = Changes::default();
    let mut seen = healthy();
    seen.members[1].health = Health::Unhealthy;
    assert_eq!(compare(&mut changes, &seen).len(), 1);
    seen.locks.push(Lock::new(seen.at, Nonce::new(1)));
    seen.members[1].droplet.tags.push(REBOOTING_TAG.to_owned());
    assert_eq!(compare(&mut changes, &seen), []);
    seen.members[1].droplet.tags.pop();
    for health in [Health::Unknown, Health::Unhealthy] {
        seen.members[1].health = health;
        assert_eq!(compare(&mut changes, &seen), [], "it neither ends nor starts again");
    }
    seen.members[1].health = Health::Healthy;
    let text = "web002 is healthy again".to_owned();
    assert_eq!(
        compare(&mut changes, &seen),
        [EventKind::FindingResolved { droplet: Some(DropletId(2)), text: text.into() }]
    );
}

#[test]
fn a_problem_does_not_end_because_a_worse_one_hides_it() {
    let mut changes = Changes::default();
    let mut seen = healthy();
    seen.members[1].attached = false;
    compare(&mut changes, &seen);
    seen.members[1].droplet.status = DropletStatus::Off;
    let off = compare(&mut changes, &seen);
    assert!(matches!(off[..], [EventKind::Finding { .. }]), "{off:?}");
    assert_eq!(
        texts(&compare(&mut changes, &healthy())),
        ["web002 is on again", "web002 is behind the load balancer again"]
    );
}

#[test]
fn an_interrupted_operation_has_not_ended_when_its_recovery_starts() {
    let mut changes = Changes::default();
    let mut seen = healthy();
    seen.members[1].droplet.tags.push(OperationTag { at: seen.at, nonce: Nonce::new(1) }.pending());
    assert_eq!(compare(&mut changes, &seen).len(), 1);
    seen.locks.push(Lock::new(seen.at, Nonce::new(2)));
    assert_eq!(compare(&mut changes, &seen), []);
    assert_eq!(
        texts(&compare(&mut changes, &healthy())),
        ["the interrupted operation on web002 has ended"]
    );
}

#[test]
fn few_requests_are_reported_once_until_there_are_clearly_more() {
    let mut changes = Changes::default();
    let reports = [600, 499, 600, 500, 1500, 400]
        .map(|hour_left| changes.check_requests(Usage { hour_left, ..Usage::default() }).is_some());
    assert_eq!(reports, [false, true, false, false, false, true]);
}
