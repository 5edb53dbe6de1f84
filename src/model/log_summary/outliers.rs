//! Finds the droplets on which requests go wrong that go well on the others. Droplets can get
//! different requests, so it only compares those that are alike.

use super::counted::{Counted, DropletLog};
use super::fold::{BROWSERS, NO_AGENT};
use super::tally::Field;
use super::{MIN_FAILURES, MIN_RATIO, RequestFacts, is_notable};

/// Says whether a request went wrong, or `None` if that is unknown.
pub(super) type Judge<'a> = &'a dyn Fn(RequestFacts) -> Option<bool>;

#[derive(Clone, Copy, Default)]
struct Verdicts {
    wrong: usize,
    all: usize,
}

impl Verdicts {
    fn include(&mut self, other: Self) {
        self.wrong += other.wrong;
        self.all += other.all;
    }

    fn share(self) -> f64 {
        self.wrong as f64 / self.all as f64
    }
}

/// The requests of one or more droplets, by the indices of their names.
struct Breakdown {
    total: Verdicts,
    /// The counts by path. A droplet is not at fault if it alone gets requests for a broken path.
    paths: Vec<Verdicts>,
    /// The counts by agent. A droplet is not at fault if a scanner has chosen it.
    agents: Vec<Verdicts>,
    /// The counts by log. A droplet is not at fault if it serves an extra site that fails.
    logs: Vec<Verdicts>,
}

impl Breakdown {
    fn empty(counted: &Counted) -> Self {
        let by = |field| vec![Verdicts::default(); counted.names(field).count()];
        Self {
            total: Verdicts::default(),
            paths: by(Field::Path),
            agents: by(Field::Agent),
            logs: by(Field::Log),
        }
    }

    fn add(&mut self, droplet: &DropletLog, counted: &Counted, judge: Judge) {
        let agents = counted.names(Field::Agent);
        // One droplet's log may have agents, and another's none.
        let unspecific = [BROWSERS, NO_AGENT].map(|name| agents.find(name).map(usize::from));

        for (record, request) in droplet.requests() {
            let Some(is_wrong) = judge(request) else { continue };
            let verdict = Verdicts { wrong: is_wrong.into(), all: 1 };
            let agent = counted.index(record, Field::Agent);
            self.total.include(verdict);
            self.paths[counted.index(record, Field::Path)].include(verdict);
            self.agents[if unspecific.contains(&Some(agent)) { 0 } else { agent }].include(verdict);
            self.logs[counted.index(record, Field::Log)].include(verdict);
        }
    }

    fn stands_out(&self, others: &Self) -> bool {
        let is_worse = |own, others| is_worse(own, others, self.total);
        is_worse(&self.paths, &others.paths)
            && is_worse(&self.agents, &others.agents)
            && (!self.shares_logs_with(others) || is_worse(&self.logs, &others.logs))
    }

    /// Returns false if the droplets name their logs differently, or have kept different copies of one.
    fn shares_logs_with(&self, others: &Self) -> bool {
        let shared = self.logs.iter().zip(&others.logs).filter(|(own, _)| own.all > 0);
        shared.map(|(_, other)| other.all).sum::<usize>() * 10 > others.total.all * 9
    }
}

/// Starts with all droplets as suspects, and clears the best one until the rest stand out. Returns
/// none if that never happens.
pub(super) fn find_outliers<'a>(counted: &'a Counted, judge: Judge) -> Vec<&'a DropletLog<'a>> {
    let mut suspects: Vec<_> =
        counted.droplets.iter().map(|it| (it, notable_share(it, judge))).collect();
    if suspects.iter().all(|(_, share)| share.is_none()) {
        return Vec::new();
    }
    suspects.sort_by(|(_, a), (_, b)| b.unwrap_or(0.0).total_cmp(&a.unwrap_or(0.0)));

    let mut others = Breakdown::empty(counted);
    let mut cleared = Vec::new();
    while let Some((best, _)) = suspects.pop() {
        others.add(best, counted, judge);
        cleared.push(best);

        let stands_out = |(droplet, share): &(&DropletLog, Option<f64>)| {
            if share.is_none() {
                return false;
            }
            let mut own = Breakdown::empty(counted);
            own.add(droplet, counted, judge);
            own.stands_out(&others) && fails_while_others_log(droplet, &cleared, judge)
        };
        if suspects.iter().rev().all(stands_out) {
            break;
        }
    }
    suspects.into_iter().map(|(droplet, _)| droplet).collect()
}

fn notable_share(droplet: &DropletLog, judge: Judge) -> Option<f64> {
    let mut total = Verdicts::default();
    for is_wrong in droplet.requests().filter_map(|(_, request)| judge(request)) {
        total.include(Verdicts { wrong: is_wrong.into(), all: 1 });
    }
    is_notable(total.wrong, total.all).then(|| total.share())
}

/// Returns true if far more goes wrong in `own`, in the groups of requests that both sides have.
fn is_worse(own: &[Verdicts], others: &[Verdicts], total: Verdicts) -> bool {
    let mut observed = 0;
    let mut expected_here = 0.0;
    let mut expected_on_others = 0.0;
    for (own, other) in own.iter().zip(others).filter(|(own, other)| own.all > 0 && other.all > 0) {
        observed += own.wrong;
        expected_here += other.share() * own.all as f64;
        expected_on_others += own.share() * other.all as f64;
    }
    is_notable(observed, total.all)
        && observed as f64 >= MIN_RATIO * expected_here
        && expected_on_others >= MIN_FAILURES as f64
}

/// Returns false if the requests failed while the other droplets logged nothing. Those may have
/// failed as well before a rotation, or not have existed yet.
fn fails_while_others_log(droplet: &DropletLog, others: &[&DropletLog], judge: Judge) -> bool {
    let mut comparable = Verdicts::default();
    for (record, request) in droplet.requests() {
        let Some(is_wrong) = judge(request) else { continue };
        if others.iter().any(|other| other.has_requests() && !other.is_silent_at(record.second)) {
            comparable.include(Verdicts { wrong: is_wrong.into(), all: 1 });
        }
    }
    is_notable(comparable.wrong, comparable.all)
}
