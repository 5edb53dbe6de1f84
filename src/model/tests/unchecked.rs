//! The removal of unchecked clones that keep failing `clone.check`, which the base droplet passes.

use proptest::prelude::*;

use super::story::Story;
use crate::model::cluster::{DropletId, UNCHECKED_TAG};
use crate::model::policy::Reason;

/// The base droplet and these unchecked clones have served 55 requests a second each.
fn needed(clones: usize) -> Story {
    let mut story = Story::new(clones + 1).fine(30, rate_for(clones));
    for clone in &mut story.observation.members[1..] {
        clone.droplet.tags.push(UNCHECKED_TAG.to_owned());
        story.observation.hook_results.failing_clones.push(clone.droplet.id);
    }
    story
}

fn rate_for(clones: usize) -> f64 {
    (clones + 1) as f64 * 55.0
}

/// This share of the requests fails, and the CPU target still needs all droplets.
fn failing(clones: usize, share: f64) -> Story {
    let story = Story { cpu_per_request: 1.0 / (1.0 - share), ..needed(clones) };
    story.with_samples(2, rate_for(clones), share, 100.0)
}

fn leaving(story: &Story) -> Vec<DropletId> {
    match story.decision().reason {
        Reason::FailsHook { droplets, .. } => droplets,
        _ => Vec::new(),
    }
}

#[test]
fn a_needed_clone_leaves_if_it_is_idle_and_its_share_of_the_requests_fails() {
    assert_eq!(leaving(&failing(4, 0.2).with_idle(3)), [DropletId(3)]);
    assert_eq!(leaving(&failing(4, 0.1).with_idle(3)), []);
    assert_eq!(leaving(&failing(4, 0.2)), []);
}

#[test]
fn needed_clones_leave_one_at_a_time() {
    assert_eq!(leaving(&failing(4, 0.4).with_idle(2).with_idle(3)).len(), 1);
}

#[test]
fn clones_that_the_load_can_spare_leave_together() {
    assert_eq!(leaving(&needed(4).fine(10, 80.0)).len(), 3);
    assert_eq!(leaving(&needed(4).fine(7, 80.0).with_samples(3, 80.0, 0.3, 100.0)).len(), 3);
}

#[test]
fn a_clone_that_has_joined_during_the_sample_is_not_idle() {
    let mut story = failing(1, 0.5).with_idle(1);
    assert_eq!(leaving(&story).len(), 1);

    let count = story.observation.history.len();
    for sample in &mut story.observation.history[..count - 1] {
        sample.serving = 1.0;
    }
    assert_eq!(leaving(&story), []);
}

proptest! {
    #[test]
    fn no_outage_removes_a_clone_that_the_load_needs(
        clones in 1..8_usize,
        share in 0.0..=1.0,
        samples in 1..12_usize,
    ) {
        let story = needed(clones).with_samples(samples, rate_for(clones), share, 100.0);
        prop_assert_eq!(leaving(&story), []);
    }
}
