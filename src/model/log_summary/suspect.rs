//! Finds what explains the failures. Small sites always have a droplet or a path with more errors than
//! the others, so each rule needs much more than a difference.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::counted::{Counted, DropletLog};
use super::extent::{Dates, Extent, Requests, find_outage};
use super::outage::Outage;
use super::outliers::find_outliers;
use super::sites::find_other_failing_sites;
use super::tally::{Field, Record};
use super::traffic::{BusyClient, is_one_client};
use super::{Counts, MIN_FAILURES, MIN_RATIO, Outcome, Place, RequestFacts, RowKey, fold};
use crate::model::cluster::DropletId;

const MIN_PATH_SHARE_OF_FAILURES: f64 = 0.8;

/// The most logs that are searched for a failing droplet on their own.
const MAX_SINGLE_LOGS: usize = 3;

/// The most sites that get a note.
const MAX_OTHER_SITES: usize = 10;

/// The share of all requests that the failures in a single log must reach to be reported. A default
/// server can fail the few requests of scanners all day.
const MIN_SHARE_OF_ALL_LOGS: f64 = 0.01;

/// How long unanswered requests must last to be a hang. A departing visitor aborts some briefly.
const MIN_HANG_S: i64 = 10;

/// What stands out in the logs. Its counts only cover the time of the failures.
#[derive(Debug, Clone, PartialEq)]
pub enum Suspect {
    /// These droplets fail on paths that work on the others.
    Droplets {
        ids: Vec<DropletId>,
        names: Vec<String>,
        own: Counts,
        /// Like `own`, without the good requests since the last failure.
        until_last_failure: Counts,
        others: Counts,
        /// The log that the counts are from, if the logs of other sites would hide the failures.
        log: Option<String>,
    },
    Path {
        name: String,
        own: Counts,
        place: Place,
    },
    /// Requests have this outcome, and no droplet or path explains that.
    Widespread {
        outcome: Outcome,
        own: Counts,
        place: Place,
        log: Option<String>,
    },
    Client(BusyClient),
}

impl Suspect {
    pub fn has_row(&self, row: &RowKey) -> bool {
        match (self, row) {
            (Self::Droplets { ids, .. }, RowKey::Droplet(id)) => ids.contains(id),
            (Self::Path { name, .. }, RowKey::Path(path)) => name == path,
            (Self::Client(client), _) => client.key == *row,
            _ => false,
        }
    }

    /// Returns true if the suspect's requests are mostly left unanswered, rather than failed.
    pub fn is_hanging(&self) -> bool {
        match self {
            Self::Droplets { own, .. } => own.unanswered > own.failed,
            Self::Widespread { outcome, .. } => *outcome == Outcome::Unanswered,
            Self::Path { .. } | Self::Client(_) => false,
        }
    }
}

/// A suspect, and when it has failed.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Failures {
    pub suspect: Suspect,
    pub dates: Dates,
}

/// The failures of a site that is not the busiest.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct OtherSite {
    pub log: String,
    pub failures: Failures,
}

/// What explains the failures in all logs.
#[derive(Default)]
pub(super) struct Explanation {
    pub main: Option<Failures>,
    pub other_sites: Vec<OtherSite>,
}

/// Judges the busiest site, and then each other one that fails. Nothing is known about the `unread`
/// droplets.
pub(super) fn explain_failures(
    counted: &Counted,
    total: Counts,
    unread: &BTreeSet<DropletId>,
) -> Explanation {
    if total.failed + total.unanswered < MIN_FAILURES {
        return Explanation::default();
    }

    let other_logs = find_other_failing_sites(counted);
    let of_main = counted.of_logs(|log| !other_logs.contains(&log));
    let rules = Rules::new(&of_main, unread);
    let mut main = rules.find_suspect().or_else(|| rules.find_in_single_logs());
    if main.is_none() && !other_logs.is_empty() {
        // A droplet that fails where the others work is at fault, whichever site shows that.
        main = find_droplets(counted, None);
    }

    let mut other_sites = Vec::new();
    for id in other_logs.into_iter().take(MAX_OTHER_SITES) {
        let of_site = counted.of_logs(|log| log == id);
        let rules = Rules { is_other_site: true, ..Rules::new(&of_site, unread) };
        if rules.has_only_polls() && !rules.total.is_notable(rules.total.failed) {
            continue;
        }

        let log = counted.names(Field::Log).name(id.into());
        if main.is_none()
            && let Some(droplets) = find_droplets(&of_site, Some(log))
        {
            main = Some(droplets);
        } else if let Some(failures) = rules.find_suspect() {
            other_sites.push(OtherSite { log: log.to_owned(), failures });
        }
    }
    Explanation { main, other_sites }
}

fn find_droplets(counted: &Counted, log: Option<&str>) -> Option<Failures> {
    // Long polls and crawlers leave requests unanswered on all droplets alike. So those requests
    // only count against a droplet, and must not hide one that answers with errors.
    let rules: [fn(Outcome) -> bool; 2] = [Outcome::is_bad, |outcome| outcome == Outcome::Failed];
    for is_wrong in rules {
        let judge =
            |it: RequestFacts| (it.outcome != Outcome::Unknown).then(|| is_wrong(it.outcome));
        let suspects = find_outliers(counted, &judge);
        if suspects.is_empty() {
            continue;
        }

        let ids: Vec<DropletId> = suspects.iter().map(|droplet| droplet.id).collect();
        let requests = suspects.iter().flat_map(|droplet| droplet.requests()).collect();
        let Extent { dates, counts, until_last_failure, .. } =
            Extent::measure(requests, &is_wrong, counted.period);
        let suspect = Suspect::Droplets {
            names: suspects.iter().map(|droplet| droplet.name.to_owned()).collect(),
            own: counts,
            until_last_failure,
            others: count_others(counted, &ids, dates),
            log: log.map(str::to_owned),
            ids,
        };
        return Some(Failures { suspect, dates });
    }
    None
}

/// Counts the requests of the other droplets between the dates. On a quiet site they may have had
/// none then, and the whole period has to do.
fn count_others(counted: &Counted, suspects: &[DropletId], dates: Dates) -> Counts {
    let others = counted.droplets.iter().filter(|droplet| !suspects.contains(&droplet.id));
    let requests = || others.clone().flat_map(DropletLog::requests);
    let meanwhile = Counts::of(requests().filter(|(record, _)| dates.contain(record.second)));
    if meanwhile.with_status > 0 { meanwhile } else { Counts::of(requests()) }
}

#[derive(Clone, Copy)]
struct Rules<'a> {
    counted: &'a Counted<'a>,
    total: Counts,
    unread: &'a BTreeSet<DropletId>,
    /// The name of the log, if only one is counted.
    log: Option<&'a str>,
    /// Whether the site is not the busiest one, so that some droplets may not serve it at all.
    is_other_site: bool,
}

impl<'a> Rules<'a> {
    fn new(counted: &'a Counted<'a>, unread: &'a BTreeSet<DropletId>) -> Self {
        let total = Counts::of(counted.requests());
        Self { counted, total, unread, log: None, is_other_site: false }
    }

    /// Tries each rule in turn: droplets, a hang, a path, and then widespread failures.
    fn find_suspect(self) -> Option<Failures> {
        if let Some(failures) = find_droplets(self.counted, None) {
            return Some(failures);
        }
        if self.is_hanging() {
            return Some(self.widespread(Outcome::Unanswered));
        }
        if let Some(failures) = self.find_path() {
            return Some(failures);
        }

        // The most popular products have rows of their own, and still fail with all the others.
        let families = self.counted.with_families_of_paths();
        if let Some(failures) = (Rules { counted: &families, ..self }).find_path() {
            return Some(failures);
        }
        if self.total.is_notable(self.total.failed) {
            return Some(self.widespread(Outcome::Failed));
        }
        None
    }

    /// Returns true if most failures are unanswered requests for one path, such as long polls.
    fn has_only_polls(self) -> bool {
        let paths = self.counted.count_by(Field::Path, self.counted.requests());
        let unanswered_paths = paths.iter().filter(|path| path.unanswered > 0).count();
        self.total.unanswered > self.total.failed && unanswered_paths < 2
    }

    /// Searches each failing log alone, since a healthy log of static files can hide an outage.
    fn find_in_single_logs(self) -> Option<Failures> {
        let counts = self.counted.count_by(Field::Log, self.counted.requests());
        let mut logs: Vec<_> = (0..).zip(counts).filter(|(_, it)| it.requests > 0).collect();
        if logs.len() < 2 {
            return None;
        }

        logs.retain(|(_, counts)| counts.failed + counts.unanswered >= MIN_FAILURES);
        logs.sort_by_key(|(_, counts)| Reverse(counts.failed + counts.unanswered));
        logs.into_iter().take(MAX_SINGLE_LOGS).find_map(|(log, total)| {
            let counted = &self.counted.of_logs(|other| other == log);
            let log = Some(self.counted.names(Field::Log).name(log.into()));
            Rules { counted, total, log, ..self }.find_in_single_log(self.total)
        })
    }

    fn find_in_single_log(self, of_all_logs: Counts) -> Option<Failures> {
        let Counts { failed, unanswered, .. } = self.total;
        let is_substantial =
            |count| count as f64 >= MIN_SHARE_OF_ALL_LOGS * of_all_logs.requests as f64;

        if self.has_only_polls() {
            return None;
        }
        if let Some(failures) = find_droplets(self.counted, self.log) {
            return Some(failures);
        }
        if is_substantial(unanswered) && self.is_hanging() {
            return Some(self.widespread(Outcome::Unanswered));
        }
        let is_failing = is_substantial(failed) && self.total.is_notable(failed);
        is_failing.then(|| self.widespread(Outcome::Failed))
    }

    /// Returns true if most pages were left unanswered for a while, and not only those of one path or
    /// client, such as long polls or a crawler's.
    fn is_hanging(self) -> bool {
        if self.total.unanswered <= self.total.failed {
            return false;
        }
        let mut pages: Requests = self.counted.pages().collect();
        let all = Counts::of(pages.iter().copied());
        let Some(outage) = find_outage(&pages, &|outcome| outcome == Outcome::Unanswered) else {
            return false;
        };
        let is_mostly_unanswered = |counts: Counts| counts.unanswered * 2 >= counts.with_status;
        let has_lasted = outage.length_s() >= MIN_HANG_S || is_mostly_unanswered(all);

        pages.retain(|(record, _)| outage.seconds.contains(&record.second));
        let during = Counts::of(pages.iter().copied());
        all.is_notable(all.unanswered)
            && has_lasted
            && is_mostly_unanswered(during)
            && ![Field::Path, Field::Agent, Field::Address]
                .into_iter()
                .any(|field| self.one_explains(field, &pages))
    }

    /// Returns true if the requests are answered, apart from those with one name.
    fn one_explains(self, field: Field, pages: &Requests) -> bool {
        let names = self.counted.names(field);
        let mut counts = self.counted.count_by(field, pages.iter().copied());
        let single = (0..counts.len()).filter(|index| is_one_client(names.name(*index)));
        let Some(worst) = single.max_by_key(|index| counts[*index].unanswered) else {
            return false;
        };

        counts.remove(worst);
        let rest = Counts::sum(counts);
        rest.with_status >= MIN_FAILURES
            && rest.unanswered as f64 * MIN_RATIO < rest.with_status as f64
    }

    fn find_path(self) -> Option<Failures> {
        let names = self.counted.names(Field::Path);
        let paths = self.counted.count_by(Field::Path, self.counted.requests());
        let worst = (1..paths.len()).max_by_key(|index| paths[*index].failed)?;
        let own = paths[worst];
        // Static files work while the application is down, so they prove nothing.
        let is_other_page =
            |index: &usize| *index != worst && names.name(*index) != fold::STATIC_FILES;
        let others = Counts::sum((0..paths.len()).filter(is_other_page).map(|index| paths[index]));

        let stands_out = own.is_notable(own.failed)
            && own.failed as f64 >= MIN_PATH_SHARE_OF_FAILURES * self.total.failed as f64
            && own.share(own.failed)? >= MIN_RATIO * others.share(others.failed)?;
        if !stands_out {
            return None;
        }

        let is_of_path = |record: &Record| self.counted.index(record, Field::Path) == worst;
        let (place, Extent { counts, dates, .. }) = self.locate(&is_of_path, Outcome::Failed);
        let suspect = Suspect::Path { name: names.name(worst).to_owned(), own: counts, place };
        Some(Failures { suspect, dates })
    }

    fn widespread(self, outcome: Outcome) -> Failures {
        let (place, Extent { counts, dates, .. }) = self.locate(&|_| true, outcome);
        let log = self.log.map(str::to_owned);
        Failures { suspect: Suspect::Widespread { outcome, own: counts, place, log }, dates }
    }

    /// Returns the droplets on which the selected requests have `outcome`, and when they had it.
    fn locate(self, is_meant: &dyn Fn(&Record) -> bool, outcome: Outcome) -> (Place, Extent) {
        let requests: Requests = self.counted.requests().filter(|(it, _)| is_meant(it)).collect();
        let overall = Counts::of(requests.iter().copied());
        let extent = Extent::measure(requests, &|other| other == outcome, self.counted.period);

        let mut place = Place { out_of: self.counted.droplets.len(), ..Place::default() };
        for droplet in &self.counted.droplets {
            let own = Counts::of(droplet.requests().filter(|(record, _)| is_meant(record)));
            // A droplet with only stray errors is not named.
            let share = |counts: Counts| counts.share(counts.with(outcome)).unwrap_or(0.0);
            if own.with(outcome) > 0 && share(own) * MIN_RATIO >= share(overall) {
                place.names.push(droplet.name.to_owned());
            } else if !self.is_other_site && self.lacks_log(droplet, extent.outage.as_ref()) {
                place.without_logs += 1;
            }
        }
        (place, extent)
    }

    /// Returns true if nothing shows how a droplet has fared during an outage.
    fn lacks_log(self, droplet: &DropletLog, outage: Option<&Outage>) -> bool {
        let middle_s = outage.map(|outage| outage.seconds.start() + outage.length_s() / 2);
        !droplet.has_requests()
            || self.unread.contains(&droplet.id)
            || middle_s.is_some_and(|second| droplet.is_silent_at(second))
    }
}
