//! With any mixture of problems, the first row starts with how the visitors are, an error stays behind
//! that word, and a warning takes the second row or is counted.

use std::time::Duration;

use dropscale::cluster::{DropletStatus, Health, Responses};
use fastrand::Rng;

use super::headline::with_targets;
use super::resize::{let_wait, removal_of};
use super::*;
use crate::support::sample::small_or_full;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Visitors {
    Failing,
    Overloaded,
    Slow,
    Unknown,
    Healthy,
}

impl Visitors {
    /// Reads the start of a first row. Returns `None` if that says nothing about the visitors.
    pub fn read(row: &str) -> Option<Self> {
        let title = row.trim_start().split("  ").next()?;
        let (symbol, words) = title.split_once(' ')?;
        let is_share =
            words.contains('%') && (words.contains(" fail") || words.contains(" unanswered"));
        Some(match (symbol, words.split(", ").next()?) {
            ("●", "Healthy") => Self::Healthy,
            ("○" | "!" | "✗", "Unknown") => Self::Unknown,
            ("!", "Overloaded") => Self::Overloaded,
            ("!", "Slow") => Self::Slow,
            ("!", start) if start.starts_with("Was slow") => Self::Slow,
            ("✗", "Down" | "Failing" | "Requests fail") => Self::Failing,
            ("!" | "✗", _) if is_share => Self::Failing,
            _ => return None,
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fact {
    NoConnection,
    LateRefresh,
    Errors,
    FullCpus,
    SlowResponses,
    NoRecentResponses,
    /// The load balancer cannot count responses.
    Tcp,
    AllUnhealthy,
    DropletOff,
    SilentAgent,
    FailedOperation,
    RunningOperation,
    WaitingChange,
    AutoscalingOff,
    AtMaximum,
}

/// Each fact, and the odds against it.
const FACTS: [(Fact, u8); 15] = [
    (Fact::NoConnection, 10),
    (Fact::LateRefresh, 8),
    (Fact::Errors, 7),
    (Fact::FullCpus, 7),
    (Fact::SlowResponses, 7),
    (Fact::NoRecentResponses, 5),
    (Fact::Tcp, 5),
    (Fact::AllUnhealthy, 12),
    (Fact::DropletOff, 2),
    (Fact::SilentAgent, 2),
    (Fact::FailedOperation, 4),
    (Fact::RunningOperation, 3),
    (Fact::WaitingChange, 4),
    (Fact::AutoscalingOff, 2),
    (Fact::AtMaximum, 2),
];

#[derive(Debug)]
struct Mixture(Vec<Fact>);

impl Mixture {
    fn draw(random: &mut Rng) -> Self {
        let drawn = FACTS.into_iter().filter(|(_, odds)| random.u8(..odds) == 0);
        let mut mixture = Self(drawn.map(|(fact, _)| fact).collect());
        if mixture.has(Fact::Tcp) || mixture.has(Fact::NoRecentResponses) {
            mixture.0.retain(|fact| !matches!(fact, Fact::Errors | Fact::SlowResponses));
        }
        if mixture.has(Fact::FailedOperation) {
            mixture.0.retain(|fact| *fact != Fact::RunningOperation);
        }
        mixture
    }

    fn has(&self, fact: Fact) -> bool {
        self.0.contains(&fact)
    }

    fn truth(&self) -> Visitors {
        let lacks_responses = self.has(Fact::NoRecentResponses) && !self.has(Fact::Tcp);
        if self.has(Fact::NoConnection) {
            Visitors::Unknown
        } else if self.has(Fact::AllUnhealthy) || self.has(Fact::Errors) {
            Visitors::Failing
        } else if self.has(Fact::FullCpus) {
            Visitors::Overloaded
        } else if self.has(Fact::SlowResponses) {
            Visitors::Slow
        } else if self.has(Fact::LateRefresh) || lacks_responses {
            Visitors::Unknown
        } else {
            Visitors::Healthy
        }
    }

    fn state(&self) -> AppState {
        let mut fixture = Fixture::new(5);
        for fact in &self.0 {
            fixture = match fact {
                Fact::NoConnection => fixture.api_down(),
                Fact::FailedOperation => fixture.failed(),
                Fact::RunningOperation => fixture.scaling_up(),
                Fact::AutoscalingOff => fixture.manual(),
                Fact::AtMaximum => fixture.max(5),
                _ => fixture,
            };
        }

        let cpu_percent = if self.has(Fact::FullCpus) { 100.0 } else { 55.0 };
        let response_ms = if self.has(Fact::SlowResponses) { 900.0 } else { 150.0 };
        let mut state = with_targets(fixture, &[(cpu_percent, response_ms); 8]);
        let cluster = &mut state.clusters[0];
        if self.has(Fact::LateRefresh) {
            cluster.next_refresh = Some(fixtures::now() - Duration::from_secs(6));
        }
        self.change_droplets(observation_mut(cluster));
        decide_again(cluster);
        find_again(cluster);
        state
    }

    fn change_droplets(&self, seen: &mut Observation) {
        let server_errors = if self.has(Fact::Errors) { 300.0 } else { 0.0 };
        let sample = Responses { at: seen.at, all: 1000.0, server_errors, ..Responses::default() };
        seen.responses = Some(vec![sample]);

        for fact in &self.0 {
            match fact {
                Fact::NoRecentResponses => seen.responses = Some(Vec::new()),
                Fact::Tcp => {
                    seen.load_balancer.as_mut().unwrap().forwards_http = false;
                    seen.responses = None;
                }
                Fact::AllUnhealthy => {
                    for member in &mut seen.members {
                        member.health = Health::Unhealthy;
                    }
                }
                Fact::DropletOff => seen.members[2].droplet.status = DropletStatus::Off,
                Fact::SilentAgent => {
                    seen.members[1].last_sample = Some(seen.at - Duration::from_mins(13));
                }
                _ => {}
            }
        }
    }

    fn find_flaw(&self, first: &str, second: &str) -> Option<&'static str> {
        if Visitors::read(first) != Some(self.truth()) {
            return Some("the first row does not start with how the visitors are");
        }
        if self.truth() != Visitors::Healthy {
            return None;
        }

        if self.has(Fact::FailedOperation) != first.contains("failed") {
            return Some("the error is not in the first row");
        }
        if first.contains("web001 has sent no") || first.contains("web002 is off") {
            return Some("a warning is in the first row");
        }
        let is_lost = |fact, name| self.has(fact) && !second.contains(name);
        let has_lost = is_lost(Fact::DropletOff, "web002") || is_lost(Fact::SilentAgent, "web001");
        let is_count = |row: &str| row.contains(" more in Why") || row.contains(" warning");
        if has_lost && !is_count(first) && !is_count(second) {
            return Some("a warning is neither told nor counted");
        }
        None
    }
}

#[test]
fn with_any_mixture_of_problems_the_first_row_starts_with_how_the_visitors_are() {
    for seed in 0..small_or_full(60, 3000) {
        let mut random = Rng::with_seed(seed);
        let mixture = Mixture::draw(&mut random);
        let size = (random.u16(80..160), 14);
        let mut screen = Screen::with(mixture.state(), fixtures::options(), size);
        if mixture.has(Fact::WaitingChange) {
            let_wait(&mut screen, removal_of(3));
        }
        screen.keys(random.choice(["", "e", "R", "f"]).unwrap());

        let text = screen.text();
        let rows: Vec<&str> = text.lines().collect();
        assert_eq!(mixture.find_flaw(rows[1], rows[2]), None, "{seed} {mixture:?}\n{text}");
    }
}

#[test]
fn housekeeping_says_nothing_about_the_visitors() {
    for row in ["! web001 runs another version", "! Slow droplet  web1", "✗ No connection", ""] {
        assert_eq!(Visitors::read(row), None, "{row}");
    }
}

#[test]
fn without_responses_the_health_checks_decide() {
    use Health::{Healthy, Unhealthy, Unknown};
    for (checks, start) in [
        ([Healthy, Healthy, Unhealthy], "● Healthy"),
        ([Healthy, Unhealthy, Unhealthy], "✗ Failing"),
        ([Unknown; 3], "○ Unknown  3 droplets at 43% CPU, without results of a health check"),
    ] {
        let mut screen = Screen::new(Fixture::new(3));
        screen.update_observation(|seen| {
            seen.load_balancer.as_mut().unwrap().forwards_http = false;
            for (member, health) in seen.members.iter_mut().zip(checks) {
                member.health = health;
            }
        });
        screen.expect(&format!("\n {start}"));
    }
}
