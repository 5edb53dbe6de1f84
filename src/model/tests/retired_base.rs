//! The rules for the visitors while a retired base droplet runs beside the others.

use super::story::Story;
use crate::model::cluster::{DropletStatus, RETIRED_TAG, ScalingReason};
use crate::model::policy::{Reason, Refusal, ScalingAction};

/// A retired base droplet, and this many clones.
fn retired(clones: usize, max: usize) -> Story {
    let mut story = Story::new(clones + 1);
    story.policy.max = max;
    let base = &mut story.observation.members[0];
    base.attached = false;
    base.droplet.tags.push(RETIRED_TAG.to_owned());
    story
}

/// With `max = 4`, three clones have served 80 requests a second each, and a fourth has joined.
fn with_fourth_clone(scaling_reason: ScalingReason) -> Story {
    retired(3, 4).fine(30, 150.0).fine(3, 240.0).scaled_to(5, scaling_reason)
}

/// Autoscaling has added the fourth clone, and the sample of its boot has passed.
fn beyond_maximum() -> Story {
    with_fourth_clone(ScalingReason::Other).fine(1, 240.0)
}

/// Requests fail, and the newest clone is idle.
fn failing(story: Story, samples: usize, rate: f64, share: f64) -> Story {
    let newest = story.observation.members.len() - 1;
    story.with_samples(samples, rate, share, 100.0).with_idle(newest)
}

fn is_removed(story: &Story) -> bool {
    matches!(story.decision().reason, Reason::HarmfulDroplet { .. })
}

fn has_to_wait(story: &Story) -> bool {
    let refusals = story.decision().blocked_by;
    refusals.iter().any(|refusal| matches!(refusal, Refusal::HarmfulDroplet { .. }))
}

#[test]
fn the_droplet_beyond_the_maximum_leaves_although_the_target_wants_it() {
    let story = failing(beyond_maximum(), 1, 240.0, 0.15);
    assert!(!is_removed(&story));

    let story = failing(story, 1, 240.0, 0.15);
    let decision = story.decision();
    assert_eq!((decision.wanted, decision.desired), (ScalingAction::Down, 3));
    assert_eq!(story.cause(), "requests fail with web004 beyond the maximum");
}

#[test]
fn it_stays_if_it_cannot_be_the_cause_or_cannot_be_spared() {
    assert!(!is_removed(&failing(beyond_maximum(), 3, 240.0, 0.6)), "an outage");
    assert!(!is_removed(&failing(beyond_maximum(), 3, 440.0, 0.15)), "a rush");
    assert!(!is_removed(&failing(beyond_maximum(), 3, 320.0, 0.08)), "the others are too few");
    let large = retired(7, 8).fine(30, 400.0).fine(3, 560.0).scaled_to(9, ScalingReason::Other);
    assert!(!is_removed(&failing(large, 3, 700.0, 0.086)), "a mild overload of many");

    let harmed = failing(beyond_maximum(), 2, 240.0, 0.15);
    let mut at_minimum = harmed.clone();
    at_minimum.policy.min = 4;
    assert!(!is_removed(&at_minimum));

    let mut within_maximum = harmed.clone();
    within_maximum.policy.max = 5;
    assert!(!is_removed(&within_maximum));

    let mut base_is_off = harmed;
    base_is_off.observation.members[0].droplet.status = DropletStatus::Off;
    assert!(!is_removed(&base_is_off));
}

#[test]
fn a_clone_that_works_like_the_others_stays() {
    let story = beyond_maximum().with_samples(3, 240.0, 0.25, 100.0);
    assert!(!is_removed(&story), "an unrelated outage");
    assert!(!is_removed(&story.clone().with_idle(1)), "an older clone is sick");
    assert!(!is_removed(&story.clone().with_idle(1).with_idle(4)), "two clones are idle");
    assert!(is_removed(&story.with_idle(4)));
}

#[test]
fn only_a_clone_that_autoscaling_has_just_added_leaves() {
    for scaling_reason in [ScalingReason::Manual, ScalingReason::Release] {
        assert!(!is_removed(&failing(with_fourth_clone(scaling_reason), 3, 240.0, 0.15)));
    }
    assert!(is_removed(&failing(beyond_maximum().fine(7, 240.0), 2, 240.0, 0.15)));
    assert!(!is_removed(&failing(beyond_maximum().fine(8, 240.0), 2, 240.0, 0.15)));
}

#[test]
fn of_two_new_clones_the_idle_one_leaves() {
    let both = retired(2, 4).fine(30, 160.0).scaled_to(5, ScalingReason::Other);
    let story = both.with_samples(3, 160.0, 0.15, 100.0).with_idle(3);
    assert_eq!(story.cause(), "requests fail with web003 beyond the maximum");
}

#[test]
fn it_stays_without_fresh_readings_from_after_its_boot() {
    assert!(!is_removed(&failing(with_fourth_clone(ScalingReason::Other), 2, 240.0, 0.15)));

    let harmed = failing(beyond_maximum(), 2, 240.0, 0.15);
    for index in [1, 4] {
        let mut unread = harmed.clone();
        unread.usages.remove(&harmed.observation.members[index].droplet.id);
        assert!(!is_removed(&unread), "droplet {index} has no readings");
    }

    let mut stale = failing(harmed.clone(), 3, 240.0, 0.15);
    assert!(is_removed(&stale));
    stale.usages = harmed.usages;
    assert!(!is_removed(&stale));
}

#[test]
fn a_larger_clone_is_not_idle_because_of_its_size() {
    let mut story = failing(beyond_maximum(), 2, 240.0, 0.15);
    story.observation.members[4].droplet.size.vcpus *= 4;
    assert!(!is_removed(&story));
}

#[test]
fn it_stays_away_for_six_hours_unless_requests_fail_anyway() {
    let removed =
        failing(beyond_maximum(), 2, 240.0, 0.15).scaled_to(4, ScalingReason::HarmfulDroplet);
    assert!(has_to_wait(&removed.clone().fine(170, 240.0)));
    assert!(!has_to_wait(&removed.clone().fine(181, 240.0)));
    assert!(!has_to_wait(&failing(removed.clone(), 3, 240.0, 0.15)));

    let mut raised = removed.fine(5, 240.0);
    raised.policy.min = 4;
    assert!(!has_to_wait(&raised));
}

#[test]
fn errors_that_have_outlasted_its_removal_do_not_remove_it_again() {
    let removed =
        failing(beyond_maximum(), 2, 240.0, 0.15).scaled_to(4, ScalingReason::HarmfulDroplet);
    let added_again = failing(removed, 3, 240.0, 0.15).scaled_to(5, ScalingReason::Other);
    assert!(!is_removed(&failing(added_again, 4, 240.0, 0.15)));
}

#[test]
fn a_single_harmful_trial_is_taken_back_beside_a_retired_base_droplet() {
    let slow = retired(4, 50).fine(30, 220.0).overloaded(4, 220.0, 0.0);
    assert_eq!(slow.desired(), 5);

    let tried = slow.scaled_to(6, ScalingReason::TrialForVisitors);
    assert_eq!(tried.with_samples(2, 220.0, 0.12, 100.0).desired(), 4);
}
