//! What is reported when, minute by minute.

use std::ops::Range;

use super::*;
use crate::control::worker::Evaluation;
use crate::io::cloud::CloudErrorKind;
use crate::model::cluster::{
    Droplet, Problem, Release, ReleaseState, Responses, ToAdvice, Version, advise,
};
use crate::model::cluster::{Health, Member, Observation};
use crate::model::findings::{Finding, FindingKind};
use crate::model::policy::{NEWS_INTERVAL, Recurrence, RecurringErrors};
use crate::tui::fixtures::{Fixture, now};

/// Returns the notifications of an hour, each with the minute in which it is sent.
fn sent(states: impl Fn(u64) -> ClusterState) -> Vec<(u64, &'static str)> {
    let mut alerts = Alerts::default();
    let at = |minute: u64| now() + Duration::from_secs(minute * 60);
    let mut update = |minute| alerts.update(&assessed(&states(minute)), at(minute));
    (0..60)
        .flat_map(|minute| update(minute).into_iter().map(move |new| (minute, new.event.key())))
        .collect()
}

fn assessed(state: &ClusterState) -> ClusterState {
    let mut state = state.clone();
    state.assess();
    state
}

fn evaluation(cluster: &mut ClusterState) -> &mut Evaluation {
    cluster.evaluation.as_mut().unwrap()
}

fn observation_mut(cluster: &mut ClusterState) -> &mut Observation {
    std::sync::Arc::make_mut(&mut evaluation(cluster).observation)
}

fn cluster(fixture: Fixture) -> ClusterState {
    fixture.build().clusters.remove(0)
}

fn failing(kind: CloudErrorKind) -> ClusterState {
    let error = "DigitalOcean is not available".to_owned();
    let connection = ConnectionState::Failing { since: now(), error, kind, retry_at: now() };
    ClusterState { connection, ..cluster(Fixture::new(3)) }
}

#[test]
fn the_end_of_a_problem_says_that_its_droplet_is_gone() {
    let mut alerts = Alerts::default();
    let mut state = cluster(Fixture::new(3));
    let full = Finding::for_droplet(
        FindingKind::DiskFull { percent: 95.0 },
        &Droplet::example(7, "web007"),
        true,
    );
    evaluation(&mut state).findings = vec![full].into();
    alerts.update(&assessed(&state), now());
    let ended = alerts.update(&cluster(Fixture::new(3)), now() + CALM);
    assert!(ended[0].text.starts_with("Resolved: web007 is gone."), "{ended:?}");
}

#[test]
fn an_event_is_reported_once_and_once_when_it_is_over() {
    let busy = || cluster(Fixture::new(3).max(3).load(0.95));
    let calm = || cluster(Fixture::new(3));
    assert_eq!(
        sent(|minute| if minute < 20 { busy() } else { calm() }),
        [(0, "at_maximum"), (24, "recovered")]
    );
    assert_eq!(sent(|_| calm()), []);
}

#[test]
fn the_droplet_limit_of_the_account_is_reported_until_there_is_room() {
    let state = |minute| {
        let mut state = cluster(Fixture::new(3).load(0.95));
        let observation = observation_mut(&mut state);
        observation.droplet_limit = Some(5);
        observation.other_droplets = Some(if minute < 20 { 2 } else { 1 });
        evaluation(&mut state).decision =
            crate::model::policy::decide(state.observation().unwrap(), &state.spec, &state.policy)
                .into();
        state
    };
    assert_eq!(sent(state), [(5, "cannot_scale"), (24, "recovered")]);
}

#[test]
fn what_only_the_plan_refuses_is_reported_too() {
    let mut state = cluster(Fixture::new(3).load(0.95));
    let observation = observation_mut(&mut state);
    observation.snapshot.as_mut().unwrap().regions = vec!["elsewhere".to_owned()];
    assert_eq!(sent(|_| state.clone()), [(5, "cannot_scale")]);
}

#[test]
fn the_notification_of_the_maximum_names_the_workers_that_fill_it() {
    let mut state = cluster(Fixture::new(3).max(3).load(0.95));
    let clone = observation_mut(&mut state).members.last_mut().unwrap();
    clone.droplet.tags.push(
        crate::model::cluster::OperationTag {
            at: now(),
            nonce: crate::model::cluster::Nonce::new(1),
        }
        .finishing(),
    );
    let ending = format!("; {} takes up room until it has finished its jobs", clone.droplet.name);
    let text = &Alerts::default().update(&assessed(&state), now())[0].text;
    assert!(text.ends_with(&ending), "{text}");
}

#[test]
fn a_state_that_comes_and_goes_is_reported_once_an_hour() {
    let state =
        |minute| cluster(Fixture::new(3).max(3).load(if minute % 16 < 8 { 0.95 } else { 0.46 }));
    assert_eq!(sent(state), [(0, "at_maximum"), (12, "recovered")]);
    let state =
        |minute| cluster(Fixture::new(3).max(3).load(if minute % 2 == 0 { 0.95 } else { 0.46 }));
    assert_eq!(sent(state), [(0, "at_maximum")]);
}

#[test]
fn the_verdict_about_a_release_is_reported_once_and_has_no_end() {
    use crate::model::cluster::{Release, ReleaseState, Version};
    let state = |minute| {
        let mut state = cluster(Fixture::new(3));
        let version = |image| Version { image, size: "s-1vcpu-1gb".to_owned() };
        let verdict = match minute {
            0..5 => ReleaseState::Trial,
            5..20 => ReleaseState::Accepted,
            _ => ReleaseState::Rejected,
        };
        let observation = observation_mut(&mut state);
        let in_use = version(1);
        let other = version(2);
        let number = if minute < 20 { 1 } else { 2 };
        observation.release =
            Some(Release { number, state: verdict, in_use, other, has_extra: false });
        observation.releasing = (minute < 40).then_some(1);
        state
    };
    assert_eq!(sent(state), [(5, "release_accepted"), (20, "release_rejected")]);
}

#[test]
fn errors_and_full_disks_are_reported_until_they_are_known_to_be_over() {
    let state = |minute| {
        let mut state = cluster(Fixture::new(3));
        let kinds = [
            FindingKind::ServerErrors { percent: 66.0, released: None },
            FindingKind::DiskFull { percent: 95.0 },
        ];
        let findings =
            if minute < 10 { Vec::from(kinds.map(Finding::for_cluster)) } else { Vec::new() };
        evaluation(&mut state).findings = findings.into();
        if minute >= 30 {
            let good =
                Responses { at: now(), all: 1000.0, server_errors: 1.0, ..Responses::default() };
            observation_mut(&mut state).responses = Some(vec![good]);
        }
        state
    };
    assert_eq!(
        sent(state),
        [(0, "server_errors"), (0, "disk_full"), (14, "recovered"), (34, "recovered")]
    );
}

#[test]
fn the_first_alert_about_errors_names_a_retired_base_droplet_beyond_the_maximum() {
    let names_it = |max: usize, percent: f64, released: Option<&str>| {
        let mut state = cluster(Fixture::new(5));
        state.policy = crate::model::policy::Policy { max, ..(*state.policy).clone() }.into();
        let base = &mut observation_mut(&mut state).members[0];
        base.attached = false;
        base.droplet.tags.push(crate::model::cluster::RETIRED_TAG.to_owned());
        let kind = FindingKind::ServerErrors { percent, released: released.map(str::to_owned) };
        evaluation(&mut state).findings = vec![Finding::for_cluster(kind)].into();

        let sent = Alerts::default().update(&assessed(&state), now());
        let alarm = sent.iter().find(|it| it.event == AlertEvent::ServerErrors).unwrap();
        alarm.text.contains("it keeps its connections")
    };
    assert!(names_it(4, 15.0, None));
    assert!(names_it(4, 15.0, Some("v2")));
    assert!(!names_it(5, 15.0, None), "`max` has room for it");
    assert!(!names_it(4, 60.0, None), "one clone cannot cause so many errors");
}

#[test]
fn only_the_end_of_the_last_problem_ends_an_incident() {
    let mut alerts = Alerts::default();
    let at = |minute: u64| now() + Duration::from_secs(minute * 60);
    let state = |minute| {
        let mut state = cluster(Fixture::new(3).max(3).load(if minute < 20 { 0.95 } else { 0.46 }));
        let off = Finding::for_droplet(FindingKind::Off, &Droplet::example(7, "web007"), true);
        evaluation(&mut state).findings =
            Vec::from_iter((3..10).contains(&minute).then_some(off)).into();
        state
    };
    let sent = (0..40).flat_map(|minute| alerts.update(&assessed(&state(minute)), at(minute)));
    let ends: Vec<_> = sent.filter_map(|sent| Some((sent.resolved?, sent.ends_incident))).collect();
    assert_eq!(ends, [(AlertEvent::DropletFailing, None), (AlertEvent::AtMaximum, Some(at(0)))]);
}

#[test]
fn text_has_no_control_characters() {
    let mut state = failing(CloudErrorKind::InvalidToken);
    let ConnectionState::Failing { error, .. } = &mut state.connection else { unreachable!() };
    *error = "web\u{1b}[2J\u{202e}\nis off".to_owned();
    assert_eq!(
        Alerts::default().update(&assessed(&state), now())[0].text,
        "cannot read the cluster. web[2J is off"
    );
}

#[test]
fn a_rejected_token_is_reported_at_once_and_an_outage_after_five_minutes() {
    assert_eq!(sent(|_| failing(CloudErrorKind::InvalidToken)), [(0, "token_refused")]);
    assert_eq!(sent(|_| failing(CloudErrorKind::Temporary)), [(5, "cannot_scale")]);
    let short = |minute| {
        if minute < 4 { failing(CloudErrorKind::Temporary) } else { cluster(Fixture::new(3)) }
    };
    assert_eq!(sent(short), []);
    let then_busy = |minute| match minute {
        0 => failing(CloudErrorKind::Temporary),
        1 => cluster(Fixture::new(3)),
        _ => cluster(Fixture::new(3).scaling_up()),
    };
    assert_eq!(sent(then_busy), [], "it was over before the operation started");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_certificate_is_reported_each_week_then_each_day_and_once_when_it_is_replaced() {
    let mut alerts = Alerts::default();
    let state = cluster(Fixture::new(3));
    let mut days = Vec::new();
    let expires_at = Some(now() + DAY * 20);
    let certificate = crate::model::cluster::Certificate {
        name: "a".to_owned(),
        expires_at,
        is_managed: false,
        has_failed: false,
    };
    for minute in (0..17 * 1440).step_by(4) {
        let at = now() + Duration::from_secs(minute * 60);
        let is_replaced = minute >= 15 * 1440 + 60;
        let problem = if is_replaced { None } else { Notice::of_certificate(&certificate, at) };
        alerts.set_certificates(Vec::from_iter(problem));
        days.extend(
            alerts
                .update(&assessed(&state), at)
                .iter()
                .map(|sent| (minute / 1440, sent.event.key())),
        );
    }
    let mut expected = [0, 7, 13, 14, 15].map(|day| (day, "certificate_expiring")).to_vec();
    expected.push((15, "recovered"));
    assert_eq!(days, expected);
}

#[test]
fn a_release_that_is_rejected_and_ends_between_two_refreshes_is_reported() {
    let state = |has_release: bool| {
        let mut state = cluster(Fixture::new(3));
        let version = |image| Version { image, size: "s-1vcpu-1gb".to_owned() };
        let release = Release {
            number: 2,
            state: ReleaseState::Rejected,
            in_use: version(1),
            other: version(2),
            has_extra: false,
        };
        let observation = observation_mut(&mut state);
        observation.release = has_release.then_some(release);
        state
    };
    assert_eq!(sent(|minute| state(minute >= 10)), [(10, "release_rejected")]);
    assert_eq!(sent(|_| state(true)), [], "it had ended before the service started");
}

#[test]
fn one_mistake_in_the_setup_does_not_hide_another() {
    let snapshot = Problem::NoSnapshot { name: "snap".to_owned(), closest: None };
    let balancer = Problem::NoLoadBalancer { name: "lb".to_owned(), closest: None };
    let mut alerts = Alerts::default();
    let mut sent = Vec::new();
    for minute in 0..30 {
        let mut problems = vec![snapshot.clone()];
        // The problem with the load balancer comes and goes.
        if minute >= 10 && minute % 2 == 0 {
            problems.push(balancer.clone());
        }
        let findings = problems.into_iter().map(FindingKind::Problem).map(Finding::for_cluster);
        let mut state = cluster(Fixture::new(3));
        evaluation(&mut state).findings = findings.collect::<Vec<_>>().into();
        let new = alerts.update(&assessed(&state), now() + Duration::from_secs(minute * 60));
        sent.extend(new.into_iter().map(|notification| (minute, notification.text)));
    }
    assert_eq!(
        sent,
        [(5, snapshot.to_advice().plain()), (10, advise!("{}; {}", snapshot, balancer).plain())]
    );
}

/// Returns what is sent over an hour, if the metrics and the whole API fail in these minutes.
fn sent_in_outages(
    of_metrics: Range<u64>,
    of_api: &[(Range<u64>, CloudErrorKind)],
) -> Vec<(u64, Notification)> {
    let healthy = cluster(Fixture::new(3));
    let unread =
        Problem::MetricsUnread { sources: vec!["web001".to_owned()], error: "500".to_owned() };
    let mut alerts = Alerts::default();
    let mut sent = Vec::new();
    for minute in 0..60 {
        let mut state = match of_api.iter().find(|(minutes, _)| minutes.contains(&minute)) {
            Some((_, kind)) => failing(kind.clone()),
            None => healthy.clone(),
        };
        state.metrics_outage = of_metrics.contains(&minute).then(|| unread.clone());
        let new = alerts.update(&assessed(&state), now() + Duration::from_secs(minute * 60));
        sent.extend(new.into_iter().map(|notification| (minute, notification)));
    }
    sent
}

fn events(sent: &[(u64, Notification)]) -> Vec<(u64, &'static str)> {
    sent.iter().map(|(minute, notification)| (*minute, notification.event.key())).collect()
}

#[test]
fn scaling_only_recovers_with_its_last_cause() {
    let sent = sent_in_outages(0..45, &[(18..30, CloudErrorKind::Temporary)]);
    assert_eq!(events(&sent), [(10, "cannot_scale"), (23, "cannot_scale"), (49, "recovered")]);
    let text = &sent[2].1.text;
    let ending = "Resolved: the cluster can be scaled again; the metrics can be read again. The \
                  problem lasted at least 44m";
    assert_eq!(text, ending);
}

#[test]
fn scaling_does_not_recover_while_a_cause_is_too_young_to_be_reported() {
    let sent = sent_in_outages(10..60, &[(0..10, CloudErrorKind::Temporary)]);
    assert_eq!(events(&sent), [(5, "cannot_scale"), (20, "cannot_scale")]);
}

#[test]
fn a_brief_cause_only_delays_the_recovery_while_it_lasts() {
    let sent = sent_in_outages(13..16, &[(0..10, CloudErrorKind::Temporary)]);
    assert_eq!(events(&sent), [(5, "cannot_scale"), (16, "recovered")]);
}

#[test]
fn scaling_does_not_recover_between_two_returns_of_a_cause() {
    let of_api = [10..18, 28..31, 32..35].map(|minutes| (minutes, CloudErrorKind::Temporary));
    let sent = sent_in_outages(0..26, &of_api);
    assert_eq!(events(&sent).last(), Some(&(39, "recovered")));
}

#[test]
fn a_repaired_token_only_means_that_scaling_works_if_nothing_else_fails() {
    for (of_metrics, can_scale) in [(0..0, true), (0..60, false)] {
        let sent = sent_in_outages(of_metrics, &[(18..30, CloudErrorKind::InvalidToken)]);
        let (minute, last) = sent.last().unwrap();
        assert_eq!((*minute, last.resolved), (34, Some(AlertEvent::TokenRefused)));
        assert_eq!(last.prevents_scaling, can_scale);
    }
}

#[test]
fn scaling_does_not_recover_while_the_token_is_refused() {
    let of_api = [(0..10, CloudErrorKind::Temporary), (12..60, CloudErrorKind::InvalidToken)];
    let sent = sent_in_outages(0..0, &of_api);
    assert_eq!(events(&sent), [(5, "cannot_scale"), (12, "token_refused")]);
}

#[test]
fn a_repaired_token_ends_its_alert_although_metrics_fail_briefly() {
    let sent = sent_in_outages(13..16, &[(0..10, CloudErrorKind::InvalidToken)]);
    assert_eq!(events(&sent), [(0, "token_refused"), (14, "recovered")]);
    assert!(sent[1].1.prevents_scaling);
}

/// Returns the ends that are reported for a clone that fails its check for ten minutes, and is then
/// changed.
fn ends_after_failing_check(change: impl Fn(&mut Member)) -> Vec<String> {
    let mut alerts = Alerts::default();
    let mut ends = Vec::new();
    for minute in 0..40 {
        let mut state = cluster(Fixture::new(3));
        let observation = observation_mut(&mut state);
        let clone = &mut observation.members[1];
        if minute < 10 {
            clone.health = Health::Unhealthy;
            evaluation(&mut state).findings =
                vec![Finding::for_droplet(FindingKind::Unhealthy, &clone.droplet, false)].into();
        } else {
            change(clone);
        }
        let sent = alerts.update(&assessed(&state), now() + Duration::from_secs(minute * 60));
        ends.extend(sent.into_iter().filter(|it| it.resolved.is_some()).map(|it| it.text));
    }
    ends
}

#[test]
fn a_failing_droplet_is_only_resolved_once_it_is_well_or_taken_out() {
    let ending =
        |words: &str| [format!("Resolved: web001 {words}. The problem lasted at least 9m")];
    assert_eq!(ends_after_failing_check(|_| {}), ending("is healthy again"));
    assert_eq!(
        ends_after_failing_check(|clone| clone.attached = false),
        ending("was taken out of service")
    );
    assert!(ends_after_failing_check(|clone| clone.health = Health::Unknown).is_empty());
}

/// Returns a reading that a cluster could give, and for how many updates it stays.
fn draw_reading(rng: &mut fastrand::Rng) -> (Reading, u32) {
    let news_after = rng.choice([None, None, None, Some(NEWS_INTERVAL)]).unwrap();
    let goes_on = Reading::GoesOn { has_lasted: rng.bool(), news_after };
    let absences =
        [Reading::Lingers, Reading::Unknown, Reading::Blip, Reading::Gone, Reading::Gone];
    let reading = if rng.bool() { goes_on } else { rng.choice(absences).unwrap() };
    let longest = rng.choice([3, 20, 100]).unwrap();
    (reading, rng.u32(1..longest))
}

/// Feeds random readings to one machine, and checks its laws after each of them.
fn check_machine(key: AlertKey, most_alarms_per_hour: usize, seed: u64) {
    let rng = &mut fastrand::Rng::with_seed(seed);
    let terms = key.terms();
    let mut machine = Machine::default();
    let mut now = now();
    let mut alarms: Vec<Timestamp> = Vec::new();
    let mut is_open = false;
    let mut readable_calm = Duration::ZERO;

    for _ in 0..60 {
        let (reading, updates) = draw_reading(rng);
        for _ in 0..updates {
            let passed = Duration::from_secs(rng.u64(1..60));
            now += passed;
            let message = machine.step(reading, terms, now);
            readable_calm = match reading {
                Reading::GoesOn { .. } | Reading::Lingers => Duration::ZERO,
                Reading::Unknown => readable_calm,
                Reading::Blip | Reading::Gone => readable_calm + passed,
            };

            if message == Some(Message::End) {
                assert!(is_open, "{seed}: an end without an alarm");
                assert!(reading == Reading::Gone && readable_calm >= CALM, "{seed}: a false end");
                is_open = false;
            } else if message.is_some() {
                assert!(matches!(reading, Reading::GoesOn { .. }), "{seed}: a needless alarm");
                alarms.push(now);
                is_open = true;
            }

            let recent = alarms.iter().rev().take_while(|at| elapsed(**at, now) < RELAPSE).count();
            assert!(recent <= most_alarms_per_hour, "{seed}: {recent} alarms in an hour");
            if reading == Reading::Gone && readable_calm >= CALM_AFTER_RELAPSE {
                assert!(!is_open, "{seed}: an alarm without an end");
            }
            if matches!(reading, Reading::GoesOn { has_lasted: true, .. }) {
                let may_rest = !terms.interval.is_zero() && recent > 0;
                assert!(is_open || may_rest, "{seed}: a silent problem");
            }
        }
    }
}

#[test]
fn the_machine_keeps_its_laws_on_random_readings() {
    // News comes every ten minutes, errors relapse at once, and a droplet can return every five.
    let at_maximum = AlertKey::of(AlertEvent::AtMaximum);
    for (key, most) in [(at_maximum, 6), (CANNOT_SCALE, 6), (SERVER_ERRORS, 7), (LOST_BASE, 12)] {
        for seed in 0..50 {
            check_machine(key, most, seed);
        }
    }
}

/// Returns the notifications of a site whose samples have this many responses, and these errors.
fn sent_for_errors(all: f64, errors: &[f64]) -> Vec<(u64, &'static str)> {
    sent(|minute| with_errors(all, errors, minute))
}

/// Returns a cluster whose samples, two minutes apart, had these errors until this minute.
fn with_errors(all: f64, errors: &[f64], minute: u64) -> ClusterState {
    let mut responses = Vec::new();
    for (index, at_minute) in (0..=minute).step_by(2).enumerate() {
        responses.push(Responses {
            at: now() - Duration::from_secs((minute - at_minute) * 60),
            all,
            server_errors: errors.get(index).copied().unwrap_or(0.0),
            ..Responses::default()
        });
    }
    let mut state = cluster(Fixture::new(3));
    let observation = observation_mut(&mut state);
    observation.responses = Some(responses);
    evaluation(&mut state).findings =
        crate::model::findings::findings(state.observation().unwrap(), &state.spec, &state.policy)
            .into();
    state
}

#[test]
fn a_lucky_sample_of_a_quiet_site_ends_no_alarm() {
    // No three of the later samples have ten errors together.
    let errors = [4.0, 4.0, 4.0, 2.0, 2.0, 1.0, 2.0, 2.0, 0.0, 2.0, 1.0, 2.0, 0.0, 2.0, 2.0];
    assert_eq!(sent_for_errors(5.0, &errors), [(4, "server_errors"), (34, "recovered")]);
}

#[test]
fn waves_start_an_alarm_from_sixty_errors() {
    let waves = |errors: f64| [errors, 0.0, 0.0, 0.0].repeat(4);
    assert_eq!(sent_for_errors(20.0, &waves(14.0)), []);
    assert_eq!(sent_for_errors(20.0, &waves(15.0)), [(24, "server_errors"), (30, "recovered")]);
}

/// Returns true if a site with six responses in each sample sends an alarm after these errors.
fn is_quiet_site_reported(errors: &[f64]) -> bool {
    let at = |age: u32| now() - Duration::from_secs(120) * age;
    let newest_first = (0..).zip(errors.iter().rev());
    let mut responses: Vec<Responses> = newest_first
        .map(|(age, errors)| Responses {
            at: at(age),
            all: 6.0,
            server_errors: *errors,
            ..Responses::default()
        })
        .collect();
    responses.reverse();

    let mut state = cluster(Fixture::new(3));
    observation_mut(&mut state).responses = Some(responses);
    let sent = Alerts::default().update(&assessed(&state), now());
    sent.iter().any(|it| it.event == AlertEvent::ServerErrors)
}

#[test]
fn faint_waves_start_an_alarm_once_they_are_a_tenth_of_six_hours() {
    let calm = |hours: usize| vec![0.0; hours * 30];
    let waves = |hours: usize| [0.0, 0.0, 0.0, 2.0, 3.0].repeat(hours * 6);
    assert!(is_quiet_site_reported(&[calm(8), waves(4)].concat()));

    assert!(!is_quiet_site_reported(&[calm(8), waves(3)].concat()));
    assert!(!is_quiet_site_reported(&waves(4)), "the day before this night is unknown");
    let outage = vec![6.0; 30];
    assert!(!is_quiet_site_reported(&[calm(8), outage, calm(2), waves(1)].concat()));
}

#[test]
fn faint_waves_after_an_outage_are_no_relapse() {
    let errors = [vec![8.0; 3], vec![0.0; 5], [4.0, 0.0, 0.0].repeat(7)].concat();
    assert_eq!(sent_for_errors(8.0, &errors), [(4, "server_errors"), (10, "recovered")]);
}

/// Returns true if the errors until this minute come in waves, after an alarm that ended in an earlier minute.
fn has_waves(errors: &[f64], minute: u64, recovered_minute: Option<u64>) -> bool {
    let state = with_errors(100.0, errors, minute);
    let recovered_at = recovered_minute.map(|it| now() - Duration::from_mins(minute - it));
    let observation = state.observation().unwrap();
    RecurringErrors::find(observation, &state.spec.timing, &state.policy, recovered_at)
        .is_some_and(|errors| errors.pattern == Recurrence::Waves)
}

#[test]
fn waves_count_from_the_last_sample_of_an_outage() {
    // The first wave is in minute 8, before the end of the outage is reported.
    let errors = [vec![80.0, 80.0, 80.0, 0.0], [80.0, 0.0, 0.0, 0.0].repeat(4)].concat();
    assert!(!has_waves(&errors, 24, Some(14)));
    assert!(has_waves(&errors, 32, Some(14)));
}

#[test]
fn waves_that_were_reported_do_not_count_again() {
    let errors = [80.0, 0.0, 0.0, 0.0].repeat(5);
    assert!(has_waves(&errors, 32, None));
    assert!(!has_waves(&errors, 32, Some(30)));
}

/// A cluster whose base droplet has a firewall with this many tags, none of which clones have.
fn with_firewall(droplets: usize, clone_age: Duration, tags: usize) -> ClusterState {
    let mut state = cluster(Fixture::new(droplets));
    let observation = observation_mut(&mut state);
    for member in &mut observation.members {
        member.droplet.created_at = observation.at - clone_age;
    }
    observation.account_firewalls = vec![crate::model::cluster::Firewall {
        id: "fw-1".to_owned(),
        name: "wall".to_owned(),
        droplets: observation.base.into_iter().collect(),
        tags: (0..tags).map(|number| format!("tag{number}")).collect(),
        ..Default::default()
    }];
    state
}

#[test]
fn open_clones_are_reported_until_their_firewall_is_repaired() {
    let state = |minute| match minute {
        ..10 => with_firewall(3, DAY, 0),
        10..30 => with_firewall(1, DAY, 0),
        _ => cluster(Fixture::new(3)),
    };
    assert_eq!(sent(state), [(0, "clones_unprotected"), (34, "recovered")]);
    assert_eq!(sent(|_| with_firewall(1, DAY, 5)), [(0, "clones_unprotected")]);
}

#[test]
fn an_unfinished_extension_is_only_reported_if_it_stays() {
    let unfinished = || {
        let mut state = with_firewall(3, DAY, 0);
        let marker =
            crate::model::cluster::extending_tag(&state.spec.tag, &state.spec.clone_prefix);
        observation_mut(&mut state).members[0].droplet.tags.push(marker);
        state
    };
    assert_eq!(sent(|_| unfinished()), [(5, "clones_unprotected")]);
    assert_eq!(sent(|minute| if minute < 3 { unfinished() } else { cluster(Fixture::new(3)) }), []);
}

#[test]
fn a_firewall_that_an_addition_extends_is_not_reported() {
    assert_eq!(sent(|_| with_firewall(1, DAY, 4)), []);
    // The firewalls were read before the addition.
    assert_eq!(sent(|_| with_firewall(2, Duration::from_secs(30), 0)), []);
}
