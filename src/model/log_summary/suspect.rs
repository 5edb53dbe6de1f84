//! Finds what stands out. Small sites always have a droplet or a path with more errors than the
//! others, so each rule needs much more than a difference.

use jiff::Timestamp;

use super::fold::{BROWSERS, NO_AGENT, STATIC_FILES};
use super::tally::{DropletLog, Field, Tally};
use super::{Counts, Outcome, Period, Place, RowKey, Summary};
use crate::model::cluster::DropletId;
use crate::util::sort::Sort;

const MIN_FAILURES: usize = 10;
const MIN_FAILING_SHARE: f64 = 0.05;
/// How many times as often as the others a suspect fails.
const MIN_RATIO: f64 = 5.0;
const MIN_PATH_SHARE_OF_FAILURES: f64 = 0.8;
const MIN_CLIENT_SHARE: f64 = 0.5;
const MIN_CLIENT_PER_SECOND: f64 = 1.0;
/// Failures count as past after this many of their usual intervals, of a second or more.
const QUIET_INTERVALS: i64 = 8;

/// What stands out in the logs.
#[derive(Debug, Clone, PartialEq)]
pub enum Suspect {
    /// These droplets fail on paths that work on the others.
    Droplets {
        ids: Vec<DropletId>,
        names: Vec<String>,
        own: Counts,
        others: Counts,
    },
    Path {
        name: String,
        own: Counts,
        place: Place,
    },
    /// Requests fail, and no droplet or path explains that.
    Widespread {
        place: Place,
    },
    /// A client sends this share of the requests that are not for static files.
    Client {
        key: RowKey,
        name: String,
        share: f64,
        has_static_files: bool,
    },
}

impl Suspect {
    pub fn has_row(&self, row: &RowKey) -> bool {
        match (self, row) {
            (Self::Droplets { ids, .. }, RowKey::Droplet(id)) => ids.contains(id),
            (Self::Path { name, .. }, RowKey::Path(path)) => name == path,
            (Self::Client { key, .. }, _) => key == row,
            _ => false,
        }
    }
}

impl Counts {
    /// Returns true if this many failures among the requests are worth a look.
    pub fn is_notable(self, failures: usize) -> bool {
        failures >= MIN_FAILURES && self.share(failures) >= Some(MIN_FAILING_SHARE)
    }
}

struct DropletPaths<'a> {
    log: &'a DropletLog<'a>,
    total: Counts,
    /// By the index of the path.
    paths: Vec<Counts>,
}

/// Sets the total, and the suspect of the first rule that applies.
pub(super) fn assess(summary: &mut Summary, logs: &[DropletLog], tally: &Tally) {
    let mut droplets = Vec::new();
    for log in logs {
        let mut paths = vec![Counts::default(); tally.names(Field::Path).count()];
        for (record, request) in log.requests() {
            paths[record.index(Field::Path)].count(request.outcome);
        }
        droplets.push(DropletPaths { log, total: Counts::sum(paths.iter().copied()), paths });
    }

    summary.total = Counts::sum(droplets.iter().map(|droplet| droplet.total));
    summary.suspect = find_failures(&droplets, summary.total, tally);
    match &summary.suspect {
        Some(suspect) => summary.failed_until = find_end(suspect, logs, tally, summary.period),
        None => summary.suspect = find_client(logs, tally, summary),
    }
}

fn find_failures(droplets: &[DropletPaths], total: Counts, tally: &Tally) -> Option<Suspect> {
    // Long polls and crawlers leave requests unanswered on all droplets alike. So those requests
    // only count against a droplet, and must not hide one that answers with errors.
    if let Some(suspect) = find_droplets(droplets, |counts| counts.failed + counts.unanswered) {
        return Some(suspect);
    }
    if let Some(suspect) = find_droplets(droplets, |counts| counts.failed) {
        return Some(suspect);
    }
    if let Some(suspect) = find_path(droplets, total, tally) {
        return Some(suspect);
    }
    if total.is_notable(total.failed) {
        return Some(Suspect::Widespread { place: place(droplets, |droplet| droplet.total) });
    }
    None
}

/// Starts with all droplets as suspects, and clears the best one until the rest stand out.
fn find_droplets(droplets: &[DropletPaths], failures: fn(Counts) -> usize) -> Option<Suspect> {
    let share = |it: &DropletPaths| {
        let count = failures(it.total);
        if it.total.is_notable(count) { it.total.share(count).unwrap_or(0.0) } else { 0.0 }
    };
    let mut suspects: Vec<&DropletPaths> = droplets.iter().collect();
    suspects.stable_sort_by(|a, b| share(b).total_cmp(&share(a)));

    let mut others = vec![Counts::default(); droplets.first()?.paths.len()];
    while let Some(cleared) = suspects.pop()
        && !suspects.is_empty()
    {
        add_paths(&mut others, cleared);
        if suspects.iter().rev().all(|suspect| stands_out(suspect, &others, failures)) {
            return Some(Suspect::Droplets {
                ids: suspects.iter().map(|it| it.log.id).collect(),
                names: suspects.iter().map(|it| it.log.name.to_owned()).collect(),
                own: Counts::sum(suspects.iter().map(|it| it.total)),
                others: Counts::sum(others),
            });
        }
    }
    None
}

/// Compares path by path, because a droplet that alone gets a broken path is not at fault.
fn stands_out(droplet: &DropletPaths, others: &[Counts], failures: fn(Counts) -> usize) -> bool {
    if !droplet.total.is_notable(failures(droplet.total)) {
        return false;
    }

    let mut observed = 0;
    let mut expected_here = 0.0;
    let mut expected_on_others = 0.0;
    for (&own, &other) in droplet.paths.iter().zip(others) {
        if let Some(own_share) = own.share(failures(own))
            && let Some(other_share) = other.share(failures(other))
        {
            observed += failures(own);
            expected_here += other_share * own.with_status as f64;
            expected_on_others += own_share * other.with_status as f64;
        }
    }
    droplet.total.is_notable(observed)
        && observed as f64 >= MIN_RATIO * expected_here
        && expected_on_others >= MIN_FAILURES as f64
}

fn find_path(droplets: &[DropletPaths], total: Counts, tally: &Tally) -> Option<Suspect> {
    let names = tally.names(Field::Path);
    let mut paths = vec![Counts::default(); names.count()];
    for droplet in droplets {
        add_paths(&mut paths, droplet);
    }

    let worst = (1..paths.len()).max_by_key(|index| paths[*index].failed)?;
    let own = paths[worst];
    // Static files work while the application is down, so they prove nothing.
    let is_other_page = |index: &usize| *index != worst && names.name(*index) != STATIC_FILES;
    let others = Counts::sum((0..paths.len()).filter(is_other_page).map(|index| paths[index]));

    let stands_out = own.is_notable(own.failed)
        && own.failed as f64 >= MIN_PATH_SHARE_OF_FAILURES * total.failed as f64
        && own.share(own.failed)? >= MIN_RATIO * others.share(others.failed)?;
    if !stands_out {
        return None;
    }
    let place = place(droplets, |droplet| droplet.paths[worst]);
    Some(Suspect::Path { name: names.name(worst).to_owned(), own, place })
}

fn find_client(logs: &[DropletLog], tally: &Tally, summary: &Summary) -> Option<Suspect> {
    let static_files = tally.names(Field::Path).find(STATIC_FILES).map(usize::from);

    for field in [Field::Agent, Field::Address] {
        let names = tally.names(field);
        let mut pages = vec![0; names.count()];
        for (record, _) in logs.iter().flat_map(DropletLog::requests) {
            if Some(record.index(Field::Path)) != static_files {
                pages[record.index(field)] += 1;
            }
        }

        // Traefik logs no agent for anybody by default.
        let clients = (1..pages.len()).filter(|it| !matches!(names.name(*it), BROWSERS | NO_AGENT));
        let Some(busiest) = clients.max_by_key(|index| pages[*index]) else { continue };
        let all_pages: usize = pages.iter().sum();
        let share = pages[busiest] as f64 / all_pages.max(1) as f64;
        if share >= MIN_CLIENT_SHARE
            && summary.period.per_second(pages[busiest]) >= MIN_CLIENT_PER_SECOND
        {
            let name = names.name(busiest).to_owned();
            let has_static_files = all_pages < summary.total.requests;
            return Some(Suspect::Client { key: field.key(&name), name, share, has_static_files });
        }
    }
    None
}

/// Returns the time of the suspect's last failure, if the next one is long overdue.
fn find_end(
    suspect: &Suspect,
    logs: &[DropletLog],
    tally: &Tally,
    period: Period,
) -> Option<Timestamp> {
    let mut seconds = Vec::new();
    for log in logs {
        for (record, request) in log.requests() {
            let is_of_suspect = match (suspect, request.outcome) {
                (Suspect::Droplets { ids, .. }, Outcome::Failed | Outcome::Unanswered) => {
                    ids.contains(&log.id)
                }
                (Suspect::Path { name, .. }, Outcome::Failed) => {
                    tally.names(Field::Path).name(record.index(Field::Path)) == name
                }
                (_, outcome) => outcome == Outcome::Failed,
            };
            if is_of_suspect {
                seconds.push(record.second);
            }
        }
    }

    let first = *seconds.iter().min()?;
    let last = *seconds.iter().max()?;
    let interval_s = (last - first) / i64::try_from(seconds.len()).ok()? + 1;
    // A request that hangs is logged late, and Apache gives it the time of its start.
    let quiet_s = (QUIET_INTERVALS * interval_s).max(period.length().as_secs().cast_signed() / 4);
    if period.until.as_second() - last < quiet_s {
        return None;
    }
    Timestamp::from_second(last).ok()
}

fn add_paths(sums: &mut [Counts], droplet: &DropletPaths) {
    for (sum, counts) in sums.iter_mut().zip(&droplet.paths) {
        sum.include(*counts);
    }
}

/// Returns the droplets on which some of these requests fail.
fn place(droplets: &[DropletPaths], requests: impl Fn(&DropletPaths) -> Counts) -> Place {
    let failing = droplets.iter().filter(|droplet| requests(droplet).failed > 0);
    Place { names: failing.map(|it| it.log.name.to_owned()).collect(), out_of: droplets.len() }
}
