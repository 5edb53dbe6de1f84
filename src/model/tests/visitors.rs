//! The rules that listen to the visitors.

use super::story::Story;
use crate::model::cluster::{Certainty, LearnedLimit, Metric, ScalingReason};
use crate::model::policy::ForecastMode;

/// Three droplets that have served 45 requests a second each, at 45% CPU.
fn known_good() -> Story {
    let mut story = Story::new(3).fine(30, 135.0);
    story.policy.max_step = Some(50);
    story
}

/// The `known_good` cluster after a surge to 186 requests a second has shown a limit of 50 each.
fn after_one_overload() -> Story {
    known_good().overloaded(1, 186.0, 36.0 / 186.0).scales_to(5).fine(12, 186.0)
}

#[test]
fn a_stall_keeps_all_droplets_although_the_requests_fall() {
    let story = Story::new(6).fine(30, 330.0).stalled(3, 130.0, 0.4);
    assert_eq!(story.desired(), 6);

    let story = story.scaled_to(7, ScalingReason::TrialForVisitors).stalled(12, 130.0, 0.4);
    assert_eq!(story.desired(), 7);
    assert_eq!(story.cause(), "40% of the requests fail; each droplet gets 19 requests a second");
}

#[test]
fn the_hold_ends_after_six_hours() {
    let story = Story::new(6).fine(30, 330.0).stalled(4, 330.0, 0.4).scales_to(7);
    assert_eq!(story.clone().stalled(170, 330.0, 0.4).desired(), 8, "the next trial is due");
    assert!(story.stalled(190, 330.0, 0.4).desired() < 7);
}

#[test]
fn usual_errors_are_no_trouble_even_if_their_share_rises_at_night() {
    let story = Story::new(4).with_samples(30, 200.0, 0.02, 100.0);
    assert!(!story.diagnosis().has_harm());
    assert!(!story.clone().with_samples(5, 40.0, 0.1, 100.0).diagnosis().has_harm());
    assert!(story.with_samples(1, 200.0, 0.08, 100.0).diagnosis().has_harm());
}

#[test]
fn a_database_is_only_named_if_each_response_takes_less_cpu() {
    let story = known_good().overloaded(3, 135.0, 0.3);
    assert!(story.diagnosis().has_harm() && !story.diagnosis().is_stall());
}

#[test]
fn a_load_above_the_known_good_one_gets_droplets_whatever_the_cpu_says() {
    let story = known_good().overloaded(1, 186.0, 36.0 / 186.0);
    assert_eq!(story.desired(), 5);
    assert_eq!(story.cause(), "19% of the requests fail; each droplet gets 62 requests a second");
    assert_eq!(
        known_good().fine(1, 170.0).desired(),
        3,
        "nothing is added while visitors are fine"
    );
}

#[test]
fn max_and_max_step_bind_an_addition_for_visitors() {
    let mut story = known_good().overloaded(1, 400.0, 0.65);
    story.policy.max_step = Some(2);
    assert_eq!(story.desired(), 5);
    story.policy.max = 4;
    assert_eq!(story.desired(), 4);
}

#[test]
fn bots_get_one_step_if_the_site_serves_as_much_as_before() {
    let flood = |story: Story| story.overloaded(3, 5000.0, 1.0 - 135.0 / 5000.0);
    assert_eq!(flood(flood(known_good()).scales_to(6)).desired(), 6);
}

#[test]
fn bots_that_overrun_the_site_get_four_times_the_droplets_at_most() {
    let flood = |story: Story| story.overloaded(3, 5000.0, 1.0 - 110.0 / 5000.0);
    let story = flood(flood(flood(known_good()).scales_to(6)).scales_to(12));
    assert_eq!(flood(story).desired(), 12);
}

#[test]
fn real_visitors_get_more_than_that() {
    let story = known_good().overloaded(3, 1000.0, 0.85).scales_to(6);
    let story = story.overloaded(3, 1000.0, 0.7).scales_to(12).overloaded(3, 1000.0, 0.4);
    assert!(story.desired() > 12);
}

#[test]
fn a_scanner_on_a_tiny_site_gets_one_trial_and_no_more() {
    let story = Story::new(1).fine(30, 0.3).with_samples(3, 3.0, 0.9, 100.0);
    assert_eq!(story.desired(), 1);
    let story = story.with_samples(1, 3.0, 0.9, 100.0).scales_to(2);
    assert_eq!(story.with_samples(10, 3.0, 0.9, 100.0).desired(), 2);
}

#[test]
fn thresholds_add_nothing_for_visitors() {
    let mut story = known_good().overloaded(6, 186.0, 0.2);
    story.policy.targets.clear();
    story.policy.scale_up = [(Metric::Cpu, 80.0)].into();
    assert_eq!(story.desired(), 3);
}

#[test]
fn a_trouble_right_after_a_removal_takes_it_back_and_teaches_a_limit() {
    let story = Story::new(4).fine(30, 160.0).scales_to(3).overloaded(1, 160.0, 10.0 / 160.0);
    assert_eq!(story.cause(), "requests fail, perhaps because of the last removal");

    let story = story.scales_to(4).fine(12, 160.0);
    let limit = story.limit().unwrap();
    assert!((limit.load - 50.0).abs() < 0.01 && limit.is_confirmed(), "{limit:?}");
    assert_eq!(story.desired(), 4);
    assert_eq!(story.fine(1, 190.0).desired(), 5, "it adds before requests fail again");
}

#[test]
fn an_unexplained_trouble_gets_one_clone_after_eight_minutes_and_more_if_that_helps() {
    let story = Story::new(6).fine(30, 330.0).overloaded(3, 330.0, 0.4);
    assert_eq!(story.desired(), 6);
    let story = story.overloaded(1, 330.0, 0.4).scales_to(7);

    assert_eq!(story.clone().overloaded(1, 330.0, 0.3).desired(), 7, "its effect is not known yet");
    assert_eq!(story.clone().overloaded(2, 330.0, 0.3).desired(), 12);
    let useless = story.overloaded(10, 330.0, 0.4);
    assert!(
        useless.desired() == 7 && useless.says("about 198 requests a second with 6 and with 7")
    );
}

#[test]
fn a_response_time_target_does_not_wait_eight_minutes_and_quick_errors_are_no_help() {
    let mut story = Story::new(3).fine(30, 170.0);
    story.policy.targets.insert(Metric::ResponseTime, 800.0);
    let story = story.with_samples(2, 170.0, 0.0, 2000.0).scales_to(4);

    assert!(story.clone().with_samples(3, 170.0, 0.0, 1200.0).desired() > 4);
    let quick_errors = story.with_samples(3, 170.0, 0.2, 1200.0);
    assert!(!quick_errors.cause().contains("helped"), "{}", quick_errors.cause());
}

#[test]
fn the_clone_of_one_stall_counts_for_the_next() {
    let story = Story::new(4).fine(30, 230.0).stalled(4, 230.0, 0.4).scales_to(5);
    let story = story.stalled(1, 230.0, 0.4).fine(8, 230.0).stalled(7, 230.0, 0.4);
    assert_eq!(story.desired(), 5);
    assert_eq!(story.limit(), None);
}

#[test]
fn nothing_is_tried_during_a_release() {
    let mut story = known_good().overloaded(8, 135.0, 0.3);
    story.observation.releasing = Some(1);
    assert_eq!(story.desired(), 3);
}

#[test]
fn one_overload_teaches_a_limit_that_only_keeps_droplets() {
    let story = after_one_overload();
    let limit = story.limit().unwrap();
    assert!((limit.load - 50.0).abs() < 0.01 && !limit.is_confirmed(), "{limit:?}");
    assert_eq!(story.desired(), 5);
    assert!(
        story.says("your application seems full at 50 requests a second per droplet, at 50% CPU")
    );
    assert!(story.says("`dropscale limits --forget`") && !story.says("target.requests"));
    assert!(story.says("keeps 1 more droplet than your targets need."));

    assert_eq!(story.clone().fine(1, 245.0).desired(), 5);
    assert_eq!(story.fine(8, 160.0).desired(), 4);
}

#[test]
fn the_advice_allows_for_the_forecast() {
    let mut story =
        after_one_overload().overloaded(1, 270.0, 20.0 / 270.0).scales_to(7).fine(6, 270.0);
    assert!(story.says("set `target.requests = 42`"));
    story.policy.forecast = ForecastMode::Full;
    assert!(story.says("set `target.requests = 28`"));
}

#[test]
fn a_second_overload_is_answered_at_once_and_confirms_the_limit() {
    let story = after_one_overload().overloaded(1, 270.0, 20.0 / 270.0).scales_to(7);
    assert!(story.fine(6, 270.0).limit().unwrap().is_confirmed());
}

#[test]
fn three_good_samples_above_the_limit_erase_it() {
    let story = after_one_overload();
    let limit = story.limit().unwrap();
    let story = story.with_stored(&limit).fine(2, 280.0);
    assert!(!story.diagnosis().has_dropped(&limit));
    assert!(story.fine(1, 280.0).diagnosis().has_dropped(&limit));
}

#[test]
fn the_tag_keeps_a_limit_for_a_day_and_for_one_size() {
    let story = after_one_overload();
    let limit = story.limit().unwrap();
    let mut story = story.with_stored(&limit).without_samples().fine(30, 186.0);
    assert_eq!((story.limit().as_ref(), story.desired()), (Some(&limit), 5));

    let mut resized = story.clone();
    resized.observation.members[0].droplet.size.slug = "s-4vcpu-8gb".to_owned();
    assert_eq!(resized.limit(), None);

    story.observation.at = limit.until;
    assert!(story.limit().is_none() && story.diagnosis().has_dropped(&limit));
}

#[test]
fn a_stall_that_ends_after_an_addition_teaches_nothing_even_in_growing_traffic() {
    let morning = known_good().fine(1, 138.0);
    for story in [morning.clone().stalled(4, 141.0, 0.4), morning.overloaded(4, 141.0, 0.0)] {
        assert_eq!(story.scales_to(4).fine(8, 150.0).limit(), None);
    }
}

#[test]
fn retries_teach_nothing() {
    let story = known_good().overloaded(1, 400.0, 0.9).scales_to(6).fine(8, 135.0);
    assert_eq!(story.limit(), None);
}

#[test]
fn a_removal_goes_a_quarter_beyond_the_known_good_load_or_takes_one_droplet() {
    assert_eq!(Story::new(10).fine(30, 200.0).desired(), 8);
    assert_eq!(Story::new(3).fine(30, 30.0).desired(), 2);
    assert_eq!(Story::new(10).fine(30, 550.0).fine(40, 200.0).desired(), 4);
}

#[test]
fn after_a_trouble_one_removal_takes_a_third_of_the_droplets_at_most() {
    let story = Story::new(4).fine(30, 230.0).stalled(4, 230.0, 0.4);
    let story = story.scaled_to(12, ScalingReason::TrialForVisitors).stalled(8, 230.0, 0.4);
    assert_eq!(story.clone().fine(8, 230.0).desired(), 8);
    assert_eq!(story.fine(70, 230.0).desired(), 4);
}

#[test]
fn a_failed_removal_is_not_repeated_even_if_a_stall_has_followed_it() {
    let story = Story::new(4).fine(30, 160.0).scales_to(3).overloaded(1, 160.0, 10.0 / 160.0);
    let story = story.scales_to(4).stalled(20, 160.0, 0.4).fine(50, 160.0);
    assert!(story.desired() == 4 && !story.limit().unwrap().is_confirmed());

    let only_stalled = Story::new(4).fine(30, 160.0).scales_to(3).stalled(1, 160.0, 0.4);
    assert_eq!(only_stalled.scales_to(4).stalled(20, 160.0, 0.4).fine(50, 160.0).desired(), 3);
}

#[test]
fn a_failed_removal_is_remembered_if_its_queue_only_overflows_in_the_third_sample() {
    let story = Story::new(4).fine(30, 160.0).scales_to(3).with_samples(2, 160.0, 0.0, 5000.0);
    let story = story.overloaded(1, 160.0, 10.0 / 160.0).scales_to(4);
    assert_eq!(story.stalled(20, 160.0, 0.4).fine(50, 160.0).desired(), 4);
}

#[test]
fn a_trouble_that_goes_on_at_a_good_load_teaches_nothing() {
    let slow = |story: Story, samples| story.with_samples(samples, 170.0, 0.0, 2000.0);
    let story = slow(slow(known_good(), 3).scales_to(4), 5);
    let story = story.scaled_to(5, ScalingReason::TrialForVisitors);
    assert_eq!(slow(story, 1).fine(8, 170.0).limit(), None);
}

#[test]
fn an_overload_that_the_processors_explain_teaches_nothing() {
    let story = known_good().overloaded(1, 330.0, 0.7).scales_to(6).fine(8, 330.0);
    assert_eq!(story.limit(), None);
}

/// A cluster of six droplets after a rush with slow responses, which an addition has ended. During the
/// rush, `failed` droplets were out of service, and each of the others got `load` requests a second.
fn after_slow_rush(failed: usize, load: f64) -> Story {
    let mut story = Story::new(6).fine(30, 180.0);
    for index in 1..=failed {
        story = story.with_failing(index);
    }
    let rate = load * (6 - failed) as f64;
    let story = story.with_samples(3, rate, 0.0, 2000.0);
    story.scaled_to(12, ScalingReason::TrialForVisitors).fine(8, rate)
}

#[test]
fn slow_responses_only_teach_a_limit_if_the_processors_were_not_overloaded() {
    for failed in 0..=2 {
        // In a story, the load of a droplet is also its CPU usage.
        for load in 55..=99 {
            let limit = after_slow_rush(failed, f64::from(load)).limit();
            assert_eq!(limit.is_some(), load < 90, "{failed} failed at {load}%: {limit:?}");
        }
    }
}

#[test]
fn the_end_of_a_backup_is_no_sign_of_a_stall() {
    let mut story = Story { base_job_percent: 80.0, ..Story::new(3) }.fine(30, 60.0);
    story.base_job_percent = 0.0;
    let story = story.overloaded(3, 60.0, 0.1);
    assert!(story.diagnosis().has_harm() && !story.diagnosis().is_stall());
}

#[test]
fn mild_errors_are_a_trouble_if_they_last_are_slow_or_come_at_a_new_load() {
    let mild = |samples, rate, p95_ms| known_good().with_samples(samples, rate, 0.03, p95_ms);
    assert!(!mild(6, 135.0, 100.0).diagnosis().has_harm());
    assert_eq!(mild(7, 135.0, 100.0).desired(), 4);
    assert!(mild(1, 135.0, 5000.0).diagnosis().has_harm());
    assert!(mild(1, 160.0, 100.0).diagnosis().has_harm());
}

#[test]
fn a_useless_trial_is_repeated_after_an_hour_and_then_after_two() {
    let failing = |story: Story, samples| story.overloaded(samples, 330.0, 0.4);
    let story = failing(failing(Story::new(6).fine(30, 330.0), 4).scales_to(7), 29);
    assert_eq!(story.desired(), 7);
    let story = failing(failing(story, 2).scales_to(8), 59);
    assert_eq!(story.desired(), 8);
    assert_eq!(failing(story, 2).desired(), 9);
}

#[test]
fn a_clone_that_was_taken_back_in_vain_is_tried_again() {
    let failing = |story: Story, samples, share| story.with_samples(samples, 220.0, share, 100.0);
    let slow = Story::new(4).fine(30, 220.0).overloaded(4, 220.0, 0.0);
    let taken_back = failing(slow.scales_to(5), 2, 0.12).scales_to(4);

    assert_eq!(taken_back.clone().overloaded(40, 220.0, 0.0).desired(), 4);
    let tried_again = failing(taken_back, 3, 0.3).scales_to(5);
    assert!(failing(tried_again, 2, 0.12).desired() > 5);
}

/// Sets `scale_on_errors = false`.
fn ignoring(mut story: Story) -> Story {
    story.policy.scales_on_errors = false;
    story
}

#[test]
fn a_droplet_of_a_person_is_named_and_stays_until_the_traffic_falls() {
    let story = Story::new(4).fine(30, 220.0).scaled_to(5, ScalingReason::Manual);
    let story = story.with_samples(3, 220.0, 0.12, 100.0);
    assert!(story.desired() == 5 && story.says("errors rose from"));
    assert_eq!(ignoring(story).with_samples(10, 150.0, 0.12, 100.0).desired(), 4);
}

#[test]
fn without_scale_on_errors_only_the_hold_and_the_return_of_a_removal_remain() {
    assert_eq!(ignoring(known_good()).overloaded(10, 186.0, 0.6).desired(), 3);

    let removal = ignoring(Story::new(4)).fine(30, 160.0).scales_to(3);
    let story = removal.overloaded(1, 160.0, 0.06).scales_to(4).fine(12, 160.0);
    assert_eq!(story.with_stored(&after_one_overload().limit().unwrap()).limit(), None);
}

#[test]
fn only_a_measured_limit_is_renewed() {
    let story = after_one_overload();
    for certainty in [Certainty::Measured, Certainty::Assumed] {
        let limit = LearnedLimit { certainty, ..story.limit().unwrap() };
        let later = story.clone().with_stored(&limit).without_samples().fine(200, 186.0);
        assert_eq!(later.limit().unwrap().until > limit.until, certainty == Certainty::Measured);
    }
}

#[test]
fn an_old_limit_is_only_probed_off_peak() {
    let mut limit = after_one_overload().limit().unwrap();
    limit.at -= std::time::Duration::from_hours(8 * 24);
    let after = |rate| Story::new(6).with_stored(&limit).fine(60, rate).fine(20, 216.0).desired();
    assert_eq!([after(100.0), after(255.0)], [6, 5]);
}

#[test]
fn a_probe_takes_one_droplet_at_a_time_and_ends_with_one_slow_sample() {
    let mut limit = after_one_overload().limit().unwrap();
    limit.at -= std::time::Duration::from_hours(8 * 24);
    let story = Story::new(10).with_stored(&limit).fine(60, 424.0);
    assert_eq!(story.cause(), "a test of whether droplets are still full at 50 requests a second");

    let story = story.scales_to(9).fine(2, 424.0);
    assert_eq!(story.desired(), 9);
    let story = story.fine(1, 424.0).scales_to(8);
    let slow = story.clone().overloaded(1, 424.0, 0.0);
    assert_eq!(slow.cause(), "visitors suffer, which ends the test of the learned limit");
    assert!(slow.scales_to(10).fine(6, 424.0).limit().unwrap().at > limit.at);
    assert_eq!(story.fine(4, 424.0).limit(), None);
}

#[test]
fn a_short_stall_right_after_a_removal_teaches_nothing() {
    let story = Story::new(4).fine(30, 160.0).scales_to(3).stalled(1, 160.0, 0.4);
    assert_eq!(story.scales_to(4).fine(12, 160.0).limit(), None);
}

#[test]
fn slowness_needs_three_samples_in_a_row_and_then_counts_from_the_first() {
    let slow = |story: Story, samples| story.overloaded(samples, 100.0, 0.0);
    let twice = slow(Story::new(4).fine(30, 100.0).scales_to(3), 2);
    assert!(!twice.diagnosis().has_harm() && twice.desired() == 3);
    assert!(!slow(twice.clone().fine(1, 100.0), 2).diagnosis().has_harm());
    assert_eq!(slow(twice, 1).cause(), "responses are slow, perhaps because of the last removal");
}

#[test]
fn unanswered_requests_hold_removals_for_six_hours_and_buy_nothing() {
    let calm = Story::new(4).fine(40, 100.0).unanswered(1.0);
    for (rate, share) in [(100.0, 0.15), (130.0, 0.23), (250.0, 0.6)] {
        let story = calm.clone().with_samples(10, rate, share, 100.0);
        assert_eq!(story.desired(), 4, "{}", story.cause());
        assert!(story.cause().contains("of the requests are unanswered"), "{}", story.cause());
        assert!(story.with_samples(180, rate, share, 100.0).desired() < 4, "{rate}");
    }
}

#[test]
fn unanswered_requests_take_no_removal_back() {
    let story = Story::new(4).fine(40, 100.0).unanswered(1.0).scales_to(3);
    assert_eq!(story.with_samples(2, 110.0, 0.1, 100.0).desired(), 3);
}

#[test]
fn unanswered_requests_get_droplets_beside_any_other_sign_of_overload() {
    let calm = Story::new(4).fine(40, 100.0);
    let slow = calm.clone().unanswered(1.0).overloaded(10, 100.0, 0.15);
    let with_errors = calm.clone().unanswered(0.6).with_samples(10, 100.0, 0.3, 100.0);
    let collapsed = calm.unanswered(1.0).with_samples(10, 100.0, 0.8, 100.0);
    assert_eq!([slow, with_errors, collapsed].map(|story| story.desired()), [5; 3]);
}

#[test]
fn only_a_clone_that_was_added_for_this_trouble_did_not_help() {
    let tried = Story::new(6).fine(30, 330.0).with_samples(4, 330.0, 0.0, 3000.0).scales_to(7);
    let useless = tried.with_samples(6, 330.0, 0.0, 3000.0);
    assert!(useless.says("another droplet did not help"));

    let next = useless.fine(8, 330.0).with_samples(6, 330.0, 0.0, 3000.0);
    assert!(next.says("a clone was useless for an earlier problem") && !next.says("did not help"));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn droplets_are_called_useless_unless_the_traffic_has_outgrown_them() {
    // A seventh droplet clearly lowers the requests for each, but a tenth does not.
    for (droplets, error_share) in [(6, 0.0), (6, 0.4), (9, 0.0), (9, 0.4)] {
        for percent in 40..=100 {
            let rate = 55.0 * droplets as f64;
            let mut story = Story::new(droplets).fine(30, rate).overloaded(4, rate, error_share);
            let load = rate * (1.0 - error_share) / (droplets + 1) as f64;
            story.cpu_per_request = (f64::from(percent) + 0.5) / load;
            let story = story.scaled_to(droplets + 1, ScalingReason::TrialForVisitors);
            let story = story.overloaded(6, rate, error_share);

            let case = format!("{droplets} droplets, {error_share} at {percent}%");
            let may_be_too_few = percent >= 90 && droplets == 9;
            assert_eq!(story.says("did not help"), !may_be_too_few, "{case}");
            assert_eq!(story.says("the CPU was still overloaded"), may_be_too_few, "{case}");
            // Lasting errors get their alert, even if the application only keeps the CPU spinning.
            assert_eq!(story.diagnosis().has_failed_trial(), error_share > 0.0, "{case}");
        }
    }
}

#[test]
fn a_full_cpu_only_excuses_an_addition_if_the_requests_have_grown_with_it() {
    for (later_rate, is_useless) in [(180.0, true), (240.0, true), (360.0, false), (700.0, false)] {
        // 120 requests a second succeed throughout.
        let mut story = Story::new(3).fine(30, 110.0);
        story.cpu_per_request = 10.0;
        let story = story.overloaded(4, 180.0, 1.0 - 120.0 / 180.0);
        let story = story.scaled_to(6, ScalingReason::TrialForVisitors);
        let story = story.overloaded(6, later_rate, 1.0 - 120.0 / later_rate);
        assert_eq!(story.says("did not help"), is_useless, "{later_rate}");
    }
}

#[test]
fn droplets_that_are_too_few_to_end_the_queues_of_a_rush_are_not_called_useless() {
    let story = Story::new(6).fine(30, 300.0).overloaded(4, 840.0, 0.0);
    let story = story.scaled_to(9, ScalingReason::TrialForVisitors).overloaded(6, 840.0, 0.0);
    assert!(story.says("the CPU was still overloaded") && !story.says("did not help"));
}

#[test]
fn an_addition_for_visitors_quotes_no_metric_that_is_within_its_target() {
    let story = known_good().overloaded(1, 186.0, 36.0 / 186.0);
    assert_eq!(story.decision().why(), "more is needed than the targets ask for");
}

/// One droplet fails at once, whatever the load. Its errors are diluted as droplets return.
#[test]
fn errors_that_follow_the_number_of_droplets_teach_no_limit_unless_requests_wait() {
    let removal_and_return = |usual_share: f64, share, p95_ms| {
        let story = Story::new(4).with_samples(30, 160.0, usual_share, 100.0).scales_to(3);
        let story = story.with_samples(2, 160.0, share, p95_ms);
        let story = story.scaled_to(4, ScalingReason::TooManyRequests);
        story.with_samples(12, 160.0, usual_share, 100.0).limit()
    };
    for usual_share in [0.08, 0.15] {
        let diluted = usual_share * 1.5 + 0.03;
        assert_eq!(removal_and_return(usual_share, diluted, 100.0), None, "{usual_share}");
        assert!(removal_and_return(usual_share, diluted, 5000.0).is_some(), "{usual_share}");
    }

    // A broken page beside workers that refuse at once what is too much for them.
    for usual_share in [0.01, 0.025, 0.04] {
        assert!(removal_and_return(usual_share, 0.2, 100.0).is_some(), "{usual_share}");
    }
}

/// Returns a cluster whose errors started when two clones were added for a rush.
fn after_harmful_clones() -> Story {
    let story = Story::new(3).fine(30, 170.0).fine(2, 270.0).scales_to(5);
    story.with_samples(4, 270.0, 0.4, 100.0)
}

#[test]
fn clones_that_have_brought_errors_get_one_trial_and_no_further_one_for_an_hour() {
    let tried = after_harmful_clones().scales_to(6).with_samples(2, 270.0, 0.5, 100.0);
    let mut story = tried.scales_to(5);
    for _ in 0..25 {
        story = story.with_samples(1, 270.0, 0.4, 100.0);
        assert!(story.desired() <= 5, "{}", story.cause());
    }
}

#[test]
fn no_clone_is_tried_for_errors_from_before_a_removal() {
    let of_load = after_harmful_clones().scaled_to(3, ScalingReason::Forecast);
    assert!(of_load.diagnosis().visitors.trial.is_none());

    let confirmed = of_load.with_samples(2, 170.0, 0.4, 100.0);
    assert!(confirmed.diagnosis().visitors.trial.is_some());
}

/// The removal may be repeated, because one sample of quick errors looks like a database's short
/// stall, and a false limit is billed for a day. Each repetition may fail one more sample.
#[test]
fn a_removal_is_repeated_if_its_overload_only_shows_as_quick_errors_in_one_sample() {
    let story = Story::new(4).fine(30, 160.0).scales_to(3).with_samples(1, 160.0, 0.4, 100.0);
    assert_eq!(story.scales_to(4).fine(20, 160.0).desired(), 3);
}

/// A collapse at a rate that used to be fine looks like a locked database, so it only gets single
/// clones. The application may therefore fail for a long time.
#[test]
fn a_collapse_that_the_rate_does_not_explain_gets_one_clone_at_a_time() {
    let collapsed = |story: Story, samples| story.overloaded(samples, 220.0, 0.97);
    let tried = collapsed(Story::new(4).fine(30, 220.0), 4).scales_to(5);
    assert_eq!(collapsed(tried.clone(), 14).desired(), 5);
    assert_eq!(collapsed(tried, 32).desired(), 6);
}
