//! Finds what is wrong with a cluster, and what will go wrong when it scales. Each problem comes
//! with its consequence and with the command or click that solves it.
//!
//! `facts` reads what the checks need. The checks are pure functions, one file for each topic. Each
//! returns typed values, which turn into a [`Diagnosis`] in one place.

mod access;
mod account;
mod capacity;
mod certificates;
mod clock;
mod clone_check;
mod clones;
mod connections;
mod databases;
mod facts;
mod findings;
mod firewalls;
mod jobs;
mod key_need;
mod limits;
mod load_balancer;
mod login;
mod missing;
pub(crate) mod rehearse;
pub(crate) mod report;
mod sizes;
mod snapshot;
mod ssh_keys;
mod survey;
mod survey_login;
mod survey_script;
#[cfg(test)]
mod survey_tests;
mod targets;
mod token;
mod unchecked;
mod unneeded_snapshots;

use std::cmp::Reverse;

pub(crate) use access::{CloneIdentity, check_access};
pub(crate) use capacity::check_capacity;
pub(crate) use certificates::check_certificates;
pub(crate) use clone_check::try_clone_check;
pub(crate) use clones::clone_differences;
pub(crate) use connections::check_connections;
pub use facts::{Facts, Program};
pub use key_need::KeyNeed;
pub(crate) use load_balancer::{check_health_port, second_balancers};
pub(crate) use login::{LoginChecks, check_by_login};
use serde::Serialize;
pub(crate) use survey::{Balancer, Survey};
pub(crate) use survey_login::{SurveyLogin, UserSource};
pub(crate) use token::MissingScopes;
pub use token::SCOPES;
pub(crate) use unchecked::{AccountPart, Unchecked};
pub(crate) use unneeded_snapshots::check_unneeded_snapshots;

use crate::model::cluster::{Advice, Droplet, DropletId};
use crate::model::findings::{Level, ProblemList};

/// What a problem is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Topic {
    Configuration,
    Token,
    Clock,
    BaseDroplet,
    Droplet,
    Cluster,
    Snapshot,
    LoadBalancer,
    Limits,
    Targets,
}

/// A problem and its solution.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Diagnosis {
    /// How important the problem is.
    pub level: Level,
    pub(crate) about: Topic,
    pub problem: Advice,
    /// The consequence of the problem. Empty if `problem` already states it.
    pub(crate) consequence: Advice,
    /// What to do, with the command or the address.
    pub(crate) solution: Advice,
    /// The droplets that have the problem.
    pub droplets: Vec<DropletId>,
    /// The known monthly price of the affected droplets that are billed without getting traffic.
    pub monthly: Option<f64>,
    /// How many droplets are missing from `monthly` because their price is unknown.
    pub(crate) unpriced: usize,
    /// How `doctor --fix` repairs the problem, if it can.
    pub(crate) fix: Option<Fix>,
}

/// A repair by `doctor --fix`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Fix {
    DeleteTag,
    /// Finishes or undoes the operation.
    Recover,
}

impl Diagnosis {
    /// A valid setting that is probably a mistake. The warning says what to do.
    pub(crate) fn of_configuration(warning: &str) -> Self {
        Self::new(Level::Warning, Topic::Configuration, warning.to_owned(), "", String::new())
    }

    pub(crate) fn of_notification(receiver: &str, result: Result<(), String>) -> Self {
        let (level, problem, consequence, solution) = match result {
            Ok(()) => (
                Level::Info,
                format!("sent a test to {receiver}, as you"),
                "",
                "Check that it has arrived",
            ),
            Err(error) => (
                Level::Error,
                format!("cannot notify {receiver} ({error})"),
                "Problems go unnoticed.",
                "Correct it in `notify`",
            ),
        };
        Self::new(level, Topic::Configuration, problem, consequence, solution.to_owned())
    }

    /// A note about the base droplet. `problem` follows its name.
    fn of_base_droplet(base: &Droplet, problem: &str, consequence: &str, solution: &str) -> Self {
        Self::new(
            Level::Info,
            Topic::BaseDroplet,
            format!("{} {problem}", base.name),
            consequence,
            solution.to_owned(),
        )
    }

    fn new(
        level: Level,
        about: Topic,
        problem: impl Into<Advice>,
        consequence: &str,
        solution: impl Into<Advice>,
    ) -> Self {
        Self {
            level,
            about,
            problem: problem.into(),
            consequence: consequence.into(),
            solution: solution.into(),
            droplets: Vec::new(),
            monthly: None,
            unpriced: 0,
            fix: None,
        }
    }
}

/// Makes all checks. Returns the most important problems first, and nothing for a healthy cluster.
pub fn diagnose(facts: &Facts<'_>, key_need: &KeyNeed, problems: &ProblemList) -> Vec<Diagnosis> {
    let mut found = token::check(facts);
    found.extend(clock::check(facts));
    found.extend(findings::check(facts, problems));
    found.extend(snapshot::check(facts));
    found.extend(load_balancer::check(facts));
    found.extend(jobs::check(facts));
    found.extend(sizes::check(facts));
    found.extend(ssh_keys::check(facts, key_need));
    found.extend(clones::check(facts));
    found.extend(limits::check(facts));
    found.extend(targets::check(facts));
    found.sort_by_key(|diagnosis| Reverse(diagnosis.level));
    found
}
