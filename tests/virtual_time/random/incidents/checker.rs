//! Holds the title, the cause and each remark of an incident against the truth. A sentence that it
//! does not know is a fault.
//!
//! Traffic has to match sample by sample. The times of droplets get the margins of their
//! measurement.

use std::cell::RefCell;
use std::collections::BTreeMap;

use dropscale::control::recording::Incident;
use jiff::Timestamp;
use regex::Regex;

use super::Morning;
use super::truth::{Fact, Period, STEP_S, TICK_S, TrafficSample, Truth};
use crate::support::sample::pairs;

/// How late a change of health is seen: the next sample, its delay, and the next fetch.
const LATE_S: i64 = STEP_S + 60 + STEP_S;
/// How much of a gap a recording can miss: a quiet cluster is noted after two minutes and two
/// polls.
const BLIND_S: i64 = 240;
/// How long before an incident a rise in traffic can have started, and how long after it a rollback
/// can last.
const RISE_S: i64 = 3600;
const AFTERMATH_S: i64 = 1800;

const ERROR_PERCENT: f64 = 5.005;
const SLOW_MS: f64 = 499.0;

const WHO: &str = "((?:all )?[0-9]+ droplets|web[-a-z0-9]+(?:(?:, | and )web[-a-z0-9]+)*)";
const TIME: &str = "([0-9]+ (?:second|minute)s?|2h(?: [0-9]+m)?)";
const FAILED: &str = "(failed its health check|failed their health checks|went off)";

const CAUSES: &str = "all causes";
const WRONG_CAUSES: &str = "wrong causes";

/// How often each form of a claim was checked.
pub type Tally = BTreeMap<&'static str, usize>;

thread_local! {
    static PATTERNS: RefCell<BTreeMap<&'static str, Regex>> = RefCell::default();
}

/// Returns what is wrong with the headlines of a night.
pub fn check(truth: &Truth, morning: &mut Morning, tally: &mut Tally) -> Vec<String> {
    let mut faults = missed_outages(truth, &morning.incidents);
    if morning.incidents.is_empty() {
        let calm = morning.headlines();
        let (title, remarks) = calm.split_once("  ").unwrap_or((&calm, ""));
        let mut checker = Checker { truth, tally, period: truth.night };
        faults.extend(checker.find_faults(title, None, remarks));
    }
    for incident in morning.incidents.iter() {
        let mut checker = Checker { truth, tally, period: period(incident) };
        faults.extend(checker.find_faults(&incident.title, incident.cause(), &incident.remarks));
    }
    faults
}

/// Returns true if at most one cause in twenty was wrong, which is also the limit for the headline.
pub fn are_wrong_causes_rare(tally: &Tally) -> bool {
    let [all, wrong] = [CAUSES, WRONG_CAUSES].map(|key| tally.get(key).copied().unwrap_or(0));
    wrong <= all.div_ceil(20)
}

pub fn is_true_cause(truth: &Truth, incident: &Incident, cause: &str) -> bool {
    Checker { truth, tally: &mut Tally::new(), period: period(incident) }.cause(cause)
}

fn period(incident: &Incident) -> Period {
    incident.examined.map(Timestamp::as_second)
}

/// Returns the clear outages that the service could see, and that no incident tells.
pub fn missed_outages(truth: &Truth, incidents: &[Incident]) -> Vec<String> {
    let is_visible = |[from, to]: Period| {
        to + LATE_S < truth.night[1]
            && truth.seconds(Fact::Unmeasured, [from - LATE_S, to + LATE_S]) == 0
    };
    let tells_errors =
        |at| incidents.iter().any(|it| it.title.starts_with("Errors") && is_within(at, period(it)));
    let tells_slowness = |at| {
        let mut slow = incidents.iter().filter(|it| it.headline().contains("Slow responses"));
        slow.any(|it| is_within(at, with_slow_samples(truth, period(it))))
    };

    let mut missed = Vec::new();
    for run in truth.traffic.windows(3).filter(|run| is_visible([run[0].at, run[2].at])) {
        let at = run[0].at;
        let has_errors =
            run[0].error_percent > 25.0 || run.iter().all(|it| it.error_percent > ERROR_PERCENT);
        if has_errors && !tells_errors(at) {
            missed.push(format!("no incident for the errors at {}", at - truth.night[0]));
        }
        if run.iter().all(|it| it.response_ms > 5000.0) && !tells_slowness(at) {
            missed.push(format!("no incident for the slow responses at {}", at - truth.night[0]));
        }
    }
    for id in truth.ids() {
        for &[start, end] in truth.periods(Fact::Broken(id)) {
            let mut near = incidents
                .iter()
                .filter(|it| period(it)[0] <= end + LATE_S && period(it)[1] >= start - LATE_S);
            if end - start > LATE_S
                && is_visible([start, end])
                && !near.any(|it| it.droplets.iter().any(|it| it.0 == id))
            {
                missed.push(format!(
                    "no incident for the failure of {id} at {}",
                    start - truth.night[0]
                ));
            }
        }
    }
    missed.truncate(3);
    missed
}

/// Extends a period for as long as responses stay slow, or fail.
fn with_slow_samples(truth: &Truth, [from, to]: Period) -> Period {
    let is_fast = |it: &&TrafficSample| it.response_ms > 0.0 && it.response_ms <= SLOW_MS;
    let mut fast = truth.traffic.iter().filter(is_fast).map(|it| it.at);
    [from, fast.find(|at| *at >= to).unwrap_or(truth.night[1] + STEP_S)]
}

fn is_within(at: i64, [from, to]: Period) -> bool {
    (from..=to).contains(&at)
}

fn number(text: &str) -> f64 {
    text.parse().unwrap()
}

fn seconds(text: &str) -> i64 {
    text.parse::<jiff::SignedDuration>().unwrap().as_secs()
}

fn is_rounded(text: &str, value: f64) -> bool {
    (number(text) - value).abs() <= 0.51
}

fn failure(verb: &str) -> fn(u64) -> Fact {
    if verb == "went off" { Fact::Off } else { Fact::Unhealthy }
}

struct Checker<'a> {
    truth: &'a Truth,
    tally: &'a mut Tally,
    /// The time that the headline is about. The title's durations have to fit into it.
    period: Period,
}

impl Checker<'_> {
    fn find_faults(&mut self, title: &str, cause: Option<&str>, remarks: &str) -> Vec<String> {
        let mut untrue = Vec::new();
        if !self.title(title) {
            untrue.push(title);
        }
        if let Some(cause) = cause
            && !self.is_acceptable_cause(cause)
        {
            untrue.push(cause);
        }
        let sentences = remarks.trim_end_matches('.').split_terminator(". ");
        untrue.extend(sentences.filter(|sentence| !self.remark(sentence)));

        let period = self.period.map(|at| at - self.truth.night[0]);
        untrue.iter().map(|text| format!("false or unknown in {period:?}: {text}")).collect()
    }

    /// Returns the groups of a pattern, if it matches the whole text.
    fn read<const N: usize>(&mut self, text: &str, pattern: &'static str) -> Option<[String; N]> {
        let compile = || {
            let full = pattern.replace("WHO", WHO).replace("TIME", TIME).replace("FAILED", FAILED);
            Regex::new(&format!("^(?:{})$", full.replace("NUMBER", "([0-9.]+)"))).unwrap()
        };
        let found = PATTERNS
            .with_borrow_mut(|all| all.entry(pattern).or_insert_with(compile).captures(text))?;
        *self.tally.entry(pattern).or_default() += 1;
        Some(std::array::from_fn(|index| {
            found.get(index + 1).map_or("", |it| it.as_str()).to_owned()
        }))
    }

    fn says(&mut self, text: &str, pattern: &'static str) -> bool {
        self.read::<0>(text, pattern).is_some()
    }

    fn widened(&self, before_s: i64, after_s: i64) -> Period {
        [self.period[0] - before_s, self.period[1] + after_s]
    }

    /// Returns the samples of the period that had arrived by the morning.
    fn samples(&self, before_s: i64) -> Vec<TrafficSample> {
        self.truth.samples([self.period[0] - before_s, self.period[1].min(self.truth.night[1] - 1)])
    }

    fn has_gap(&self) -> bool {
        self.truth.seconds(Fact::Unmeasured, self.widened(LATE_S, LATE_S)) > 0
    }

    /// Returns true if it holds for each droplet that is named, or for as many as are counted.
    fn holds_for(&self, who: &str, holds: impl Fn(u64) -> bool) -> bool {
        let truth = self.truth;
        let Some(count) = who.strip_suffix(" droplets") else {
            return who
                .replace(" and ", ", ")
                .split(", ")
                .all(|name| truth.ids().any(|id| truth.names[&id] == name && holds(id)));
        };
        let stayed = |id: &u64| truth.created_at(*id).is_none() && truth.deleted_at(*id).is_none();
        if count.starts_with("all ") && !truth.ids().filter(stayed).all(&holds) {
            return false;
        }
        truth.ids().filter(|id| holds(*id)).count()
            >= count.trim_start_matches("all ").parse().unwrap()
    }

    fn title(&mut self, text: &str) -> bool {
        if let Some(claim) = self.read(
            text,
            "Errors for (at least )?TIME( so far)?(?: in NUMBER bursts)?, up to NUMBER%",
        ) {
            return self.harm(&claim, |it| it.error_percent, [ERROR_PERCENT; 2]);
        }
        if let Some(claim) = self.read(
            text,
            "Slow responses for (at least )?TIME( so far)?(?: in NUMBER bursts)?, up to NUMBER ms",
        ) {
            return self.harm(&claim, |it| it.response_ms, [SLOW_MS, 5000.0]);
        }
        if let Some([who, verb, rest]) =
            self.read(&text.replace("All ", "all "), "WHO FAILED,? (.+)")
        {
            return self.failed_droplets(&who, failure(&verb), &rest);
        }
        if self.says(text, "No incidents since [0-9:]+") {
            let is_watched = self
                .truth
                .periods(Fact::Unmeasured)
                .iter()
                .all(|[start, end]| end - start <= BLIND_S + STEP_S);
            return is_watched
                && self.no_droplet_failed()
                && self.samples(0).iter().all(|it| it.error_percent < 25.0);
        }
        if self.says(text, "No incident was seen since [0-9:]+") {
            // `missed_outages` checks what should have been seen.
            return true;
        }

        if let Some([max, time]) = self.read(
            text,
            "Autoscaling hit the maximum of NUMBER droplets for (?:at least )?TIME(?: so far)?",
        ) {
            let at_max_s = self.truth.seconds(Fact::AtMaximum, self.period);
            return max == self.truth.max.to_string() && seconds(&time) <= at_max_s + BLIND_S;
        }
        if let Some([version]) = self.read(text, "The release of ([a-z]+) failed") {
            return self.was_rejected(&version);
        }
        if let Some([kind, count]) =
            self.read(text, "(?:An? )?([A-Z]?[-a-z ]+) failed(?: NUMBER times in TIME)?")
        {
            return self.failed_operations(&kind.to_lowercase()).len()
                >= count.parse().unwrap_or(1);
        }
        false
    }

    /// A sample may count as bad above the first limit, and has to above the second.
    fn harm(
        &mut self,
        claim: &[String; 5],
        value: fn(&TrafficSample) -> f64,
        [may, must]: [f64; 2],
    ) -> bool {
        let [at_least, time, so_far, bursts, peak] = claim;
        let all = self.truth.samples(self.period);
        let samples = self.samples(0);
        let samples = &samples[..samples.partition_point(|it| it.at < self.period[1])];
        let bad_s = |samples: &[TrafficSample], limit| {
            samples.iter().filter(|it| value(it) > limit).map(|_| STEP_S).sum::<i64>()
        };

        let runs = all.chunk_by(|a, b| {
            (value(a) > may) == (value(b) > may) && (value(a) > must) == (value(b) > must)
        });
        let most_bursts: usize = runs
            .filter(|run| value(&run[0]) > may)
            .map(|run| if value(&run[0]) > must { 1 } else { run.len() })
            .sum();
        let last = self.truth.samples([self.truth.night[1] - LATE_S, i64::MAX]);

        seconds(time) <= bad_s(&all, may)
            && (!at_least.is_empty() || seconds(time) >= bad_s(samples, must))
            && (so_far.is_empty() || last.iter().any(|it| value(it) > may))
            && bursts.parse().unwrap_or(1) <= most_bursts
            && all.iter().any(|it| is_rounded(peak, value(it)))
            && samples.iter().all(|it| value(it) <= number(peak) + 0.51)
    }

    fn failed_droplets(&mut self, who: &str, fact: fn(u64) -> Fact, rest: &str) -> bool {
        let truth = self.truth;
        let near = self.widened(LATE_S, 0);

        let each =
            rest.strip_prefix("among them ").map_or_else(|| format!("{who} {rest}"), str::to_owned);
        let mut rest = each;
        while let Some([name, extent, others]) = self.read(&rest, "WHO ([^,]+), (?:and )?(web.+)") {
            if !self.extent(&name, fact, &extent) {
                return false;
            }
            rest = others;
        }
        let Some([name, extent]) = self.read(&rest, "WHO ([^,]+)") else { return false };
        self.extent(&name, fact, &extent)
            && self.holds_for(who, |id| !truth.unplanned(fact, id, near).is_empty())
    }

    fn extent(&mut self, who: &str, fact: fn(u64) -> Fact, text: &str) -> bool {
        let truth = self.truth;
        let near = self.widened(LATE_S, TICK_S);
        let length_s = self.period[1] - self.period[0] + 30;
        if self.says(text, "for an unknown time") {
            return self.holds_for(who, |id| !truth.touching(fact(id), near).is_empty());
        }
        if let Some([count, time]) = self.read(text, "NUMBER times in TIME") {
            return seconds(&time) <= length_s
                && self.holds_for(who, |id| {
                    truth.touching(fact(id), near).len() >= count.parse().unwrap()
                });
        }
        let Some([at_least, time, so_far]) = self.read(text, "for (at least )?TIME( so far)?")
        else {
            return false;
        };
        let claimed_s = seconds(&time);
        let margin_s = if self.has_gap() { LATE_S } else { 2 * STEP_S };
        claimed_s <= length_s
            && self.holds_for(who, |id| {
                // A recovery between two samples cannot be seen.
                let periods = truth.touching(fact(id), near);
                let runs = periods
                    .chunk_by(|a, b| b[0] - a[1] < 2 * STEP_S)
                    .map(|run| [run[0][0], run[run.len() - 1][1]]);
                let runs: Vec<Period> = runs.collect();
                if !so_far.is_empty()
                    && runs.last().is_none_or(|[_, end]| *end < truth.night[1] - LATE_S - BLIND_S)
                {
                    return false;
                }
                if !at_least.is_empty() {
                    return claimed_s
                        <= runs.iter().map(|[start, end]| end - start + margin_s).sum();
                }
                // A failure that ends with the night or with the droplet is only late at its start.
                runs.iter()
                    .chain(&periods)
                    .any(|[start, end]| is_within(claimed_s - (end - start), [-LATE_S, margin_s]))
            })
    }

    /// The metrics cannot always tell an overload from a slow database. A guess that says so may be
    /// wrong, but only rarely.
    fn is_acceptable_cause(&mut self, text: &str) -> bool {
        *self.tally.entry(CAUSES).or_default() += 1;
        if self.cause(text) {
            return true;
        }
        println!("Wrong: {text}");
        *self.tally.entry(WRONG_CAUSES).or_default() += 1;
        text.starts_with("the cluster was probably ") || text.ends_with(", maybe for a database")
    }

    /// Returns true if the cause was there during the incident.
    fn cause(&mut self, text: &str) -> bool {
        let truth = self.truth;
        let near = self.widened(LATE_S, STEP_S);
        let was = |fact| !truth.touching(fact, near).is_empty();

        if let Some([version]) = self.read(text, "([a-z]+) was rejected") {
            return self.was_rejected(&version) && self.was_released_before(&version);
        }
        if let Some([version]) = self.read(text, "the release of ([a-z]+) may have been the cause")
        {
            return self.was_released_before(&version);
        }
        if let Some([who]) = self.read(text, "WHO may have been failing") {
            return self
                .holds_for(&who, |id| was(Fact::AnswersErrors(id)) || was(Fact::Unhealthy(id)));
        }
        if let Some([who]) = self.read(text, "errors (?:began|rose) when WHO joined") {
            let is_new = |at| is_within(at, self.widened(10 * STEP_S + LATE_S, 0));
            return self.holds_for(&who, |id| truth.created_at(id).is_some_and(is_new));
        }
        if let Some([from, to]) =
            self.read(text, "traffic rose from NUMBER to NUMBER requests a second")
        {
            let samples = truth.samples(self.widened(RISE_S, STEP_S));
            let rates = || samples.iter().map(|it| it.requests_per_s);
            return rates().any(|rate| rate <= number(&from) * 1.1)
                && rates().any(|rate| rate >= number(&to) * 0.9);
        }
        if let Some([max]) =
            self.read(text, "the cluster was (?:probably )?full at the maximum of NUMBER")
        {
            return max == truth.max.to_string() && was(Fact::AtMaximum) && was(Fact::Overloaded);
        }
        if self.says(
            text,
            "the cluster (?:was overloaded|was probably overloaded|had too few droplets)",
        ) {
            return was(Fact::Overloaded);
        }
        if self.says(
            text,
            "all droplets seemed to wait, maybe for a database|more droplets did not help",
        ) {
            return was(Fact::DatabaseTrouble);
        }
        if self.says(text, "the application or its database may have stopped") {
            let mut served =
                truth.ids().filter(|id| was(Fact::Serves(*id)) && was(Fact::Unhealthy(*id)));
            return served.next().is_some();
        }
        false
    }

    /// Returns true if a person had asked for the release before the visitors started to suffer.
    fn was_released_before(&self, version: &str) -> bool {
        let mut samples = self.truth.samples(self.period).into_iter();
        let first_errors = samples.find(|it| it.error_percent > ERROR_PERCENT);
        let latest = first_errors.map_or(self.period[1], |it| it.at);
        self.truth.release.is_some_and(|(at, name)| name == version && at <= latest)
    }

    fn remark(&mut self, text: &str) -> bool {
        if text.starts_with("Slow responses") {
            return self.slowness_beside_errors(text);
        }
        if let Some([denials]) = self.read(text, "The recording starts then, and shows (.+)") {
            return denials.split(" and ").all(|denial| self.denial(denial));
        }
        self.measurement(text).unwrap_or(false)
    }

    /// The sentence has the form of a title, and has to be true for a period that overlaps the
    /// errors.
    fn slowness_beside_errors(&mut self, text: &str) -> bool {
        let truth = self.truth;
        let [from, to] = self.period;
        let earlier = truth
            .traffic
            .iter()
            .rev()
            .filter(|it| it.at < from)
            .take_while(|it| it.response_ms > SLOW_MS);
        // A slowdown that began in an earlier incident is told there.
        let first_pause = truth.traffic.iter().find(|it| it.at >= from && it.response_ms <= 5000.0);
        let starts: Vec<i64> = earlier.chain(first_pause).map(|it| it.at).chain([from]).collect();
        let later = truth.samples(with_slow_samples(truth, [to - STEP_S, to]));
        let ends: Vec<i64> = later.iter().map(|it| it.at).chain([to]).collect();

        *self.tally.entry("Slow responses, beside errors").or_default() += 1;
        pairs(starts, ends).any(|(start, end)| {
            Checker { truth, tally: &mut Tally::new(), period: [start, end] }.title(text)
        })
    }

    /// Checks a sentence about the metrics, or about their absence.
    fn measurement(&mut self, text: &str) -> Option<bool> {
        if let Some([peak]) = self.read(text, "Errors reached NUMBER%") {
            return Some(self.is_peak(&peak, |it| it.error_percent));
        }
        if let Some([peak]) = self.read(text, "Response times reached NUMBER ms") {
            return Some(self.is_peak(&peak, |it| it.response_ms));
        }
        if self.says(text, "dropscale was not recording at that time") {
            return Some(self.is_gap(self.period[1] - self.period[0]));
        }
        if let Some([time]) = self.read(text, "Nothing was recorded for TIME of it") {
            return Some(self.is_gap(seconds(&time)));
        }
        if let Some([time]) =
            self.read(text, "(?:Errors|Response times) were not measured for TIME of it")
        {
            return Some(
                self.has_gap()
                    && seconds(&time) <= self.truth.seconds(Fact::Unmeasured, self.period) + LATE_S,
            );
        }
        if self.says(text, "Whether users got errors is not known") {
            return Some(self.has_gap());
        }
        let [time] = self.read(text, "Health checks were missing for TIME of it")?;
        // A droplet that joins the load balancer has no result at first.
        let joins = self.truth.ids().flat_map(|id| self.truth.periods(Fact::Unhealthy(id)));
        let blind = self.truth.periods(Fact::Unmeasured).iter().chain(joins);
        Some(seconds(&time) <= blind.map(|[start, end]| end - start + LATE_S).sum())
    }

    fn is_peak(&self, peak: &str, value: fn(&TrafficSample) -> f64) -> bool {
        self.truth.samples(self.widened(LATE_S, 0)).iter().any(|it| is_rounded(peak, value(it)))
            && self.samples(0).iter().all(|it| value(it) <= number(peak) + 0.51)
    }

    /// A gap is noticed late, and the service waits before it tries a failing API again.
    fn is_gap(&self, claimed_s: i64) -> bool {
        let gaps = self.truth.touching(Fact::Unrecorded, self.widened(LATE_S, 0));
        let margin_s: i64 = gaps.iter().map(|_| LATE_S).sum();
        (claimed_s - self.truth.seconds(Fact::Unrecorded, self.period)).abs() <= margin_s
    }

    fn denial(&mut self, text: &str) -> bool {
        if self.says(text, "no failed droplet") {
            return self.no_droplet_failed();
        }
        self.says(text, "no lasting errors")
            && self.samples(0).iter().all(|it| it.error_percent <= ERROR_PERCENT)
    }

    /// A shorter failure can lie between the two samples that the service reads.
    fn no_droplet_failed(&self) -> bool {
        let mut failures =
            self.truth.ids().flat_map(|id| self.truth.touching(Fact::Broken(id), self.period));
        failures
            .all(|[start, end]| end - start <= 2 * STEP_S || start + LATE_S > self.truth.night[1])
    }

    /// Returns true if the release was asked for, and its version got no droplet afterwards.
    fn was_rejected(&self, version: &str) -> bool {
        let truth = self.truth;
        let droplets = truth.versions.iter().filter(|(_, name)| *name == version);
        let mut creations = droplets.filter_map(|(id, _)| truth.created_at(*id));
        truth.release.is_some_and(|(at, name)| name == version && at <= self.period[1])
            && creations.all(|at| at <= self.period[1] + AFTERMATH_S)
    }

    fn failed_operations(&self, kind: &str) -> Vec<i64> {
        let all = self.truth.failed_operations.iter();
        all.filter(|(at, name)| name == kind && is_within(*at, self.period))
            .map(|(at, _)| *at)
            .collect()
    }
}
