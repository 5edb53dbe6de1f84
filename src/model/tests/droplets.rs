//! The rules that look at the droplets, and the trials that visitors cannot judge.

use super::story::Story;
use crate::model::cluster::{Health, Metric, PROTECT_TAG, ScalingReason};
use crate::model::policy::{ForecastMode, ScalingAction};

fn with_job(droplets: usize, percent: f64) -> Story {
    Story { base_job_percent: percent, ..Story::new(droplets) }
}

#[test]
fn the_busiest_droplet_gets_relief_and_keeps_it() {
    let story = with_job(4, 45.0).fine(30, 190.0);
    assert_eq!(story.desired(), 5);
    assert_eq!(story.cause(), "web000 has CPU 92%, the others 48%");
    assert_eq!(story.scales_to(5).fine(30, 190.0).desired(), 5);
}

#[test]
fn a_full_droplet_gets_no_clones_while_visitors_are_fine() {
    let mut story = Story::new(3).with_samples(30, 135.0, 0.02, 100.0);
    story.base_job_percent = 100.0;
    assert_eq!(story.clone().with_samples(4, 135.0, 0.02, 100.0).desired(), 3);
    assert!(story.overloaded(4, 135.0, 0.1).desired() > 3);
}

#[test]
fn a_full_droplet_adds_a_clone_only_if_the_others_are_above_their_target() {
    for droplets in 2..=8_u8 {
        for percent in (20..60_u8).step_by(3).chain([63, 70]) {
            let rate = f64::from(droplets) * f64::from(percent);
            let mut story = Story::new(droplets.into()).fine(30, rate);
            story.base_job_percent = 100.0;
            let has_grown = story.fine(4, rate).desired() > droplets.into();
            assert_eq!(has_grown, percent > 60, "{droplets} droplets at {percent}%");
        }
    }
}

#[test]
fn a_backup_on_the_only_droplet_gets_one_clone_but_a_surge_gets_more() {
    let calm = Story::new(1).fine(30, 20.0);
    assert_eq!(Story { base_job_percent: 100.0, ..calm.clone() }.fine(1, 20.0).desired(), 2);
    assert!(calm.fine(1, 99.0).desired() > 2);
}

#[test]
fn a_chance_sample_of_a_steady_load_adds_no_clone() {
    let mut story = Story::new(4);
    for _ in 0..20 {
        story = story.fine(1, 228.0).fine(1, 244.0);
    }
    assert_eq!(story.desired(), 4);
    assert_eq!(story.fine(1, 290.0).desired(), 5);
}

#[test]
fn vanished_traffic_keeps_the_droplets_but_a_quiet_night_is_no_outage() {
    let after_fall = |rate: f64| {
        let mut story = Story::new(6).fine(200, rate).fine(10, rate / 50.0);
        story.policy.forecast = ForecastMode::Full;
        story
    };
    assert!(after_fall(420.0).desired() == 6 && after_fall(420.0).says("may be an outage"));
    assert!(after_fall(0.04).desired() < 6 && !after_fall(0.04).says("outage"));
}

#[test]
fn a_clone_that_does_not_lower_the_memory_leaves_again_but_no_other_in_its_place() {
    let mut story = Story { memory_percent: 90.0, ..Story::new(3) }.fine(30, 30.0);
    story.policy.targets.insert(Metric::Memory, 70.0);
    story.policy.targets.remove(&Metric::Cpu);
    let mut story = story.scales_to(4).fine(4, 30.0);
    assert_eq!(story.desired(), 3);

    story.observation.members[3].droplet.tags.push(PROTECT_TAG.to_owned());
    assert_eq!(story.desired(), 4);
}

/// Returns a cluster whose only droplet has crashed, after a trial clone was added.
fn with_trial_clone() -> Story {
    let story = Story::new(1).fine(30, 30.0).with_failing(0).with_samples(3, 30.0, 1.0, 100.0);
    assert_eq!(story.decision().wanted, ScalingAction::Up);
    let mut story = story.scaled_to(2, ScalingReason::HealthTrial);
    story.policy.max = 2;
    story
}

#[test]
fn a_trial_clone_that_never_passes_the_check_leaves_again() {
    let mut story = with_trial_clone();
    let clone = &mut story.observation.members[1];
    clone.health = Health::Unhealthy;
    clone.failing_since = Some(clone.droplet.created_at);
    let id = clone.droplet.id;
    assert_eq!(story.with_samples(4, 30.0, 1.0, 100.0).decision().target(), Some(id));
}

#[test]
fn a_trial_clone_that_has_served_stays() {
    let story = with_trial_clone().fine(24, 30.0).with_failing(1).with_samples(4, 30.0, 1.0, 100.0);
    assert_ne!(story.decision().wanted, ScalingAction::Down);
}
