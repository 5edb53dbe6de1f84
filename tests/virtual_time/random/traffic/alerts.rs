//! The laws of the notifications, checked against the simulator's traffic at the moments of its
//! samples. The samples have noise, so each check leaves a margin around its threshold.
//!
//! A sample is *high* above `warn_errors`. Errors *go on* while the newest sample is high, and so
//! are three of the last six, or while they come in the *waves* that `assessment::errors` defines.
//! Within one run of the service, these laws hold:
//!
//! 1. **No silent outage.** After three high samples in a row, and while waves have at least 60
//!    errors, the last message about errors is `server_errors`. Within an hour of a `recovered`,
//!    three high samples among six are enough, as in a crash loop. After an alarm in that hour, the
//!    next `recovered` waits for 30 minutes instead of five.
//! 2. **No false all-clear.** `recovered` is never sent while the newest sample is high or unknown.
//! 3. **A blip is nothing.** Errors that don't go on never send an alarm, and never prolong one.
//! 4. **Every alarm ends**, after at most 40 minutes of readable samples in which errors did not go
//!    on. It stays open if new clones have only diluted the errors.
//! 5. **Worse is news.** An open alert is sent again when three samples in a row are three times as
//!    high as a known level, or 30 points higher. That level is the lower of what the last message
//!    reported and the highest sample of the half hour before. This happens at most once in ten
//!    minutes.

use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicUsize, Ordering};

use dropscale::app::service::NotificationFeed;
use dropscale::simulator::World;
use fastrand::Rng;
use tokio::time::sleep;

use super::day::{Day, Driver, Kind, Trouble};
use super::random::{between, draw};
use super::run::{MINUTE, Outcome, run_with};
use crate::api_variants::reports::Reports;
use crate::random::seeds::{chosen_seeds, on_all_cores, try_seeds};
use crate::support::sample::sample;

const WARN_SHARE: f64 = 0.05;
const SURELY_HIGH: f64 = WARN_SHARE * 1.5;
const MAYBE_HIGH: f64 = WARN_SHARE * 0.7;

/// The errors from which waves start an alarm.
const WAVE_ERRORS: f64 = 60.0;
const SURELY_MANY: f64 = WAVE_ERRORS * 1.5;
const MAYBE_MANY: f64 = WAVE_ERRORS * 0.7;

const SAMPLE_MINUTES: u32 = 2;
const WAVE_MINUTES: u32 = 30;
const CHECKS_PER_MINUTE: u32 = 3;
const MAX_MESSAGES_PER_HOUR: usize = 8;

const ERRORS: &str = "server_errors";

/// These have an alert for each droplet, so one alarm can have several ends.
const EVENTS_OF_DROPLETS: [&str; 2] = ["droplet_failing", "disk_full"];

#[derive(Debug, Clone)]
struct Message {
    minute: u32,
    /// The event that has begun or ended.
    event: String,
    is_alarm: bool,
    text: String,
}

/// The share of the requests that fail at a moment at which the simulator takes a sample. It can be far from
/// the mean of those minutes, because visitors who give up and return make a collapse come in waves.
#[derive(Debug, Clone, Copy)]
struct Sample {
    minute: u32,
    share: f64,
    errors: f64,
}

impl Sample {
    fn take(world: &World, minute: u32) -> Self {
        let traffic = world.balancers().last().unwrap().traffic;
        let share = 1.0 - traffic.responses_per_second / traffic.requests_per_second;
        let errors = share * traffic.requests_per_second * f64::from(SAMPLE_MINUTES * 60);
        Self { minute, share, errors }
    }
}

/// Returns hours of blips, jobs, outages, crash loops, waves and low errors, with any pause between them.
fn draw_errors(seed: u64, minutes: u32) -> Day {
    let rng = &mut Rng::with_seed(seed);
    let max = rng.choice([3, 8]).unwrap();
    let reports = Reports::of_seed(seed);
    let mut day = Day { seed, min: 3, max, reports, ..Day::new(3, 40.0, minutes + 100) };
    if rng.bool() {
        day = day.with_ramp(rng.u32(10..minutes), 30, 120.0);
    }

    let mut from = 6;
    while from < minutes {
        let (length, share, repetitions, rest) = match rng.u8(0..10) {
            0 | 1 => (rng.u32(1..=2), 0.5, 1, 0),
            2 => (5, 0.4, 1, 0),
            3 | 4 => (rng.u32(8..20), between(rng, 0.2..0.95), 1, 0),
            5 => (4, 0.6, 5, 2),
            6 => (rng.u32(35..60), between(rng, 0.08..0.12), 1, 0),
            7 => (rng.u32(20..50), between(rng, 0.02..0.03), 1, 0),
            _ => (rng.u32(2..=4), between(rng, 0.6..1.0), 4, rng.u32(4..14)),
        };
        for repetition in 1..=repetitions {
            let until = (from + length).min(minutes + 1);
            if from < until {
                day = day.with(Trouble::between(Kind::UsualErrors(share), from, until));
            }
            from += length + if repetition < repetitions { rest } else { 0 };
        }
        let pause = rng.choice([0..1, 2..6, 6..14, 14..34]).unwrap();
        from += rng.u32(pause);
    }
    day
}

/// Even seeds are courses of errors, and odd ones are the random days of the other tests.
fn draw_day(seed: u64) -> Day {
    if seed.is_multiple_of(2) {
        return draw_errors(seed, 200);
    }
    Day { driver: Driver::Service, ..draw(seed) }
}

/// What the visitors saw on a day, and what the service sent.
struct Record {
    day: Day,
    outcome: Outcome,
    samples: Vec<Sample>,
    /// Whether requests failed at the start. The service then knows bad samples from before the day.
    has_bad_start: bool,
    messages: Vec<Message>,
}

impl Record {
    fn of(day: Day) -> Self {
        let mut messages = Vec::new();
        let mut checks = Vec::new();
        let outcome = run_with(&day, async |stage| {
            checks.push(stage.cloud.world().with(|world| Sample::take(world, 0)));
            let handle = stage.start_service();
            let mut feed = NotificationFeed::default();
            for check in 1..u32::MAX {
                sleep(MINUTE / CHECKS_PER_MINUTE).await;
                let minute = check / CHECKS_PER_MINUTE;
                checks.push(stage.cloud.world().with(|world| Sample::take(world, minute)));
                let now = stage.cloud.world().clock().now();
                for body in feed.update(&handle.state.borrow().clusters[0], now) {
                    let resolved = body["resolved"].as_str();
                    messages.push(Message {
                        minute,
                        event: resolved.or(body["event"].as_str()).unwrap().to_owned(),
                        is_alarm: resolved.is_none(),
                        text: body["message"].as_str().unwrap().to_owned(),
                    });
                }
            }
        });

        // Samples are taken at the odd minutes of the day.
        let mut samples = Vec::new();
        for minute in (1..day.minutes - 1).step_by(SAMPLE_MINUTES as usize) {
            samples.push(checks[(minute * CHECKS_PER_MINUTE) as usize]);
        }
        Self { day, outcome, samples, has_bad_start: checks[0].share > MAYBE_HIGH, messages }
    }

    /// Returns the most minutes that can pass between a sample and its message.
    fn delay(&self) -> u32 {
        4 + self.day.reports.longest_extra_lag_s().div_ceil(60)
    }

    fn messages_about<'a>(&'a self, event: &'a str) -> impl Iterator<Item = &'a Message> {
        self.messages.iter().filter(move |message| message.event == event)
    }

    fn last_word(&self, minute: u32) -> Option<&Message> {
        self.messages_about(ERRORS).filter(|message| message.minute <= minute).last()
    }

    fn is_alarm_open(&self, minute: u32) -> bool {
        self.last_word(minute).is_some_and(|message| message.is_alarm)
    }

    fn has_alarm(&self, minutes: RangeInclusive<u32>) -> bool {
        self.messages_about(ERRORS).any(|it| it.is_alarm && minutes.contains(&it.minute))
    }

    /// Returns the shares of the last samples up to a minute, the newest first.
    fn last_shares(&self, minute: u32, count: usize) -> Vec<f64> {
        let known = self.samples.iter().rev().filter(|sample| sample.minute <= minute);
        known.take(count).map(|sample| sample.share).collect()
    }

    fn count_above(&self, limit: f64, minute: u32, count: usize) -> usize {
        self.last_shares(minute, count).into_iter().filter(|share| *share > limit).count()
    }

    fn do_errors_go_on(&self, limit: f64, minute: u32) -> bool {
        self.count_above(limit, minute, 1) == 1 && self.count_above(limit, minute, 6) >= 3
    }

    /// Returns the errors in the high samples, if they come in waves. Only those after `since` count.
    fn errors_in_waves(&self, limit: f64, minute: u32, since: u32) -> Option<f64> {
        let count = (minute.saturating_sub(since).min(WAVE_MINUTES)).div_ceil(SAMPLE_MINUTES);
        let count = count as usize;
        // The minutes before the day were calm.
        let mean = self.last_shares(minute, count).iter().sum::<f64>() / count as f64;
        let are_waves = self.count_above(limit, minute, 1) == 1
            && self.count_above(limit, minute, count) >= 4
            && mean > limit;

        let known = self.samples.iter().rev().filter(|sample| sample.minute <= minute);
        let high = known.take(count).filter(|sample| sample.share > limit);
        are_waves.then(|| high.map(|sample| sample.errors).sum())
    }

    fn last_end(&self, minute: u32) -> u32 {
        let ends = self.messages_about(ERRORS).filter(|it| !it.is_alarm && it.minute <= minute);
        ends.last().map_or(0, |end| end.minute)
    }

    /// Returns the minutes after which samples may count for waves: the last one of the outage that
    /// has ended, or else that of the `recovered`. Noise decides whether a faint outage was one.
    fn starts_of_waves(&self, minute: u32) -> [u32; 2] {
        let end = self.last_end(minute);
        [MAYBE_HIGH, SURELY_HIGH].map(|limit| {
            let is_outage = |at: &u32| self.count_above(limit, *at, 3) == 3;
            self.sampled_before(end, 40).filter(is_outage).last().unwrap_or(end)
        })
    }

    fn may_errors_go_on(&self, minute: u32, least_in_waves: f64) -> bool {
        let are_waves =
            |since| self.errors_in_waves(MAYBE_HIGH, minute, since) >= Some(least_in_waves);
        self.do_errors_go_on(MAYBE_HIGH, minute)
            || self.starts_of_waves(minute).into_iter().any(are_waves)
    }

    /// Returns the minutes of the samples in this many minutes before one.
    fn sampled_before(&self, minute: u32, length: u32) -> impl Iterator<Item = u32> {
        let minutes = self.samples.iter().map(|sample| sample.minute);
        minutes.filter(move |at| (minute.saturating_sub(length)..=minute).contains(at))
    }

    /// Bots have errors that no visitor sees, and can outnumber the visitors.
    fn has_bots(&self) -> bool {
        self.day.has(|kind| matches!(kind, Kind::Bots(_)), 0, u32::MAX)
    }

    fn broken_laws(&self) -> Vec<String> {
        let mut faults = Vec::new();
        let mut report = |law: &str, minute: Option<u32>| {
            faults.extend(minute.map(|minute| format!("{law} at {minute}m")));
        };

        if !self.has_bots() {
            let minutes = || self.sampled_before(self.day.minutes - self.delay() - 1, u32::MAX);
            report("silent outage", minutes().find(|at| self.is_outage_silent(*at)));
            report("endless alarm", minutes().find(|at| self.is_end_overdue(*at)));
            report("worse, but no news", minutes().find(|at| self.is_rise_silent(*at)));

            let ends = self.messages_about(ERRORS).filter(|it| !it.is_alarm);
            report("false all-clear", ends.map(|it| it.minute).find(|at| self.is_end_false(*at)));
            let alarms = self.messages_about(ERRORS).filter(|it| it.is_alarm);
            report("alarm for a blip", alarms.map(|it| it.minute).find(|at| self.is_blip(*at)));
        }

        for (index, message) in self.messages.iter().enumerate() {
            let earlier: Vec<&Message> =
                self.messages[..index].iter().filter(|it| it.event == message.event).collect();
            if !message.is_alarm && !has_alarm_to_end(&earlier) {
                report("end without an alarm", Some(message.minute));
            }
            let in_last_hour = earlier.iter().filter(|it| it.minute + 60 > message.minute).count();
            if in_last_hour >= MAX_MESSAGES_PER_HOUR {
                report("too many messages", Some(message.minute));
            }
            let is_last = self.messages[index + 1..].iter().all(|it| it.event != message.event);
            if message.is_alarm && is_last && self.is_well_at_end() {
                report("alarm without an end", Some(message.minute));
            }
        }
        faults
    }

    fn is_outage_silent(&self, minute: u32) -> bool {
        let is_relapse = self.last_word(minute).is_some_and(|last| last.minute + 50 >= minute);
        let are_waves =
            |since| self.errors_in_waves(SURELY_HIGH, minute, since) >= Some(SURELY_MANY);
        let must_be_known = self.count_above(SURELY_HIGH, minute, 3) == 3
            || self.starts_of_waves(minute + self.delay()).into_iter().all(are_waves)
            || (is_relapse && self.do_errors_go_on(SURELY_HIGH, minute));
        must_be_known && !(minute..=minute + self.delay()).any(|at| self.is_alarm_open(at))
    }

    fn is_end_false(&self, minute: u32) -> bool {
        // Any of these samples can be the newest one that the service has.
        let mut candidates = self.sampled_before(minute, self.delay());
        candidates.all(|at| self.count_above(SURELY_HIGH, at, 1) == 1)
    }

    fn is_blip(&self, minute: u32) -> bool {
        if self.has_bad_start && minute <= self.delay() + SAMPLE_MINUTES {
            return false;
        }
        let mut candidates = self.sampled_before(minute, self.delay() + SAMPLE_MINUTES);
        !candidates.any(|at| self.may_errors_go_on(at, MAYBE_MANY))
    }

    fn is_end_overdue(&self, minute: u32) -> bool {
        let may_be_diluted = |at: u32| {
            let has_grown = self.outcome.minutes[at as usize].droplets > self.day.min;
            has_grown && (0.005..SURELY_HIGH).contains(&self.last_shares(at, 1)[0])
        };
        let longest_wait = 36 + self.delay();
        if self.has_bad_start && minute <= longest_wait {
            return false;
        }
        let mut recent = self.sampled_before(minute, longest_wait);
        self.is_alarm_open(minute)
            && !recent.any(|at| self.may_errors_go_on(at, 0.0) || may_be_diluted(at))
    }

    fn is_rise_silent(&self, minute: u32) -> bool {
        let shares = self.last_shares(minute, 3 + 16);
        let Some((newest, before)) = shares.split_at_checked(3) else { return false };
        let level = newest.iter().copied().fold(1.0, f64::min);
        let known = before.iter().copied().fold(0.0, f64::max);

        let is_worse = level > SURELY_HIGH && level > (known * 4.0).min(known + 0.4);
        is_worse && !self.has_alarm(minute.saturating_sub(10)..=minute + self.delay())
    }

    /// Returns true if no event can have gone on in the last hour of the day.
    fn is_well_at_end(&self) -> bool {
        let end = self.day.minutes;
        let last_hour = &self.outcome.minutes[end as usize - 60..];
        let were_visitors_served = last_hour.iter().all(|it| {
            it.failed_share < 0.001 && it.serving == it.droplets && it.droplets < self.day.max
        });
        // Traffic that has fallen for good is a documented expiry.
        let has_traffic_stayed = self.day.steps.iter().all(|step| step.add >= 0.0);
        were_visitors_served && has_traffic_stayed
    }

    fn describe(&self, faults: &[String]) -> String {
        let mut lines = vec![format!("seed {}: {}", self.day.seed, faults.join("; "))];
        lines.push(format!("{:?}\n{}", self.day, self.outcome));
        for Message { minute, event, is_alarm, text } in &self.messages {
            let kind = if *is_alarm { "alarm" } else { "end" };
            lines.push(format!("{minute:4}m {kind} of {event}: {text}"));
        }
        lines.join("\n")
    }
}

/// Takes the earlier messages about one event.
fn has_alarm_to_end(earlier: &[&Message]) -> bool {
    let Some(last) = earlier.last() else { return false };
    last.is_alarm || EVENTS_OF_DROPLETS.contains(&last.event.as_str())
}

fn try_seed(seed: u64) -> Option<String> {
    let record = Record::of(draw_day(seed));
    let faults = record.broken_laws();
    (!faults.is_empty()).then(|| record.describe(&faults))
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_alerts_keep_their_laws_on_random_days() {
    let with_two_samples_at_once = [34_276, 64_232];
    try_seeds((0..24).chain(with_two_samples_at_once).collect(), try_seed, "many_seeds_of_alerts");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn each_law_of_the_alerts_can_be_broken() {
    let errors = |share, from, until| Trouble::between(Kind::UsualErrors(share), from, until);
    let day = Day { min: 3, ..Day::new(3, 30.0, 150) };
    let mut record = Record::of(day.with(errors(0.1, 5, 55)).with(errors(0.9, 55, 75)));
    assert_eq!(record.broken_laws(), [""; 0], "{}", record.describe(&[]));

    let flood: Vec<(u32, bool)> = (12..22).map(|minute| (minute, true)).collect();
    for (law, messages) in [
        ("silent outage", &[][..]),
        ("false all-clear", &[(12, true), (40, false)]),
        ("alarm for a blip", &[(120, true)]),
        ("endless alarm", &[(12, true), (140, false)]),
        ("worse, but no news", &[(12, true), (82, false)]),
        ("end without an alarm", &[(100, false)]),
        ("alarm without an end", &[(12, true)]),
        ("too many messages", &flood),
    ] {
        let message = |&(minute, is_alarm): &(u32, bool)| Message {
            minute,
            event: ERRORS.to_owned(),
            is_alarm,
            text: String::new(),
        };
        record.messages = messages.iter().map(message).collect();
        let faults = record.broken_laws();
        assert!(faults.iter().any(|fault| fault.starts_with(law)), "{law}: {faults:?}");
    }
}

/// Returns a day on which a share of the requests fails for `length` of every `period` minutes.
fn with_waves(mut day: Day, share: f64, from: u32, length: u32, period: usize) -> Day {
    for start in (from..day.minutes).step_by(period) {
        day = day.with(Trouble::between(Kind::UsualErrors(share), start, start + length));
    }
    day
}

fn three_droplets(minutes: u32) -> Day {
    Day { min: 3, max: 3, past_hours: 1, ..Day::new(3, 30.0, minutes) }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn errors_that_come_in_waves_send_an_alarm() {
    for (length, period) in sample(4, [(4, 10), (4, 6), (4, 20), (2, 8)]) {
        let mut record = Record::of(with_waves(three_droplets(40), 0.8, 4, length, period));
        let first = record.messages_about(ERRORS).next();
        assert!(first.is_some_and(|it| it.text.contains("in waves")), "{}", record.describe(&[]));

        record.messages.clear();
        assert!(record.sampled_before(40, 40).any(|at| record.is_outage_silent(at)));
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn waves_that_start_before_the_end_of_an_outage_is_reported_send_an_alarm() {
    let day = three_droplets(52).with(Trouble::between(Kind::UsualErrors(0.8), 4, 14));
    let record = Record::of(with_waves(day, 0.8, 18, 2, 8));
    let sent: Vec<bool> = record.messages_about(ERRORS).map(|it| it.is_alarm).collect();
    assert_eq!(sent, [true, false, true], "{}", record.describe(&[]));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn jobs_usual_errors_and_a_blip_after_an_outage_are_no_waves() {
    let errors = |share, from, until| Trouble::between(Kind::UsualErrors(share), from, until);
    let day = || three_droplets(70);
    for (day, alarms) in [
        // A job has too few samples, and the usual errors are too low as a whole.
        (with_waves(day(), 0.8, 4, 2, 10), 0),
        (with_waves(day(), 0.09, 4, 2, 6), 0),
        (day().with(errors(0.8, 4, 14)).with(errors(0.8, 26, 28)), 1),
    ] {
        let record = Record::of(day);
        let sent = record.messages_about(ERRORS).filter(|it| it.is_alarm).count();
        assert_eq!(sent, alarms, "{}", record.describe(&[]));
    }
}

mod nightly {
    use super::*;

    /// Also prints how many messages the days have sent.
    #[test]
    #[ignore = "takes many minutes"]
    fn many_seeds_of_alerts() {
        let [about_errors, all, failures] = [(); 3].map(|()| AtomicUsize::new(0));
        on_all_cores(chosen_seeds(), |seed| {
            let record = Record::of(draw_day(seed));
            about_errors.fetch_add(record.messages_about(ERRORS).count(), Ordering::Relaxed);
            all.fetch_add(record.messages.len(), Ordering::Relaxed);

            let faults = record.broken_laws();
            if !faults.is_empty() {
                println!("{}", record.describe(&faults));
                failures.fetch_add(1, Ordering::Relaxed);
            }
        });

        println!("{all:?} messages, {about_errors:?} of them about server errors");
        assert_eq!(failures.into_inner(), 0, "so many days break a law");
    }
}
