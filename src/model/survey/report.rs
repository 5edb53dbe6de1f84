//! The results of a survey, and the words for them.

use std::collections::BTreeMap;

use serde::Serialize;

use super::facts::{Facts, Section};
use crate::model::cluster::{Advice, advise};
use crate::util::advice::dropscale;

pub const REMEDIES_PAGE: &str = "docs/preparing.md";

const NEEDS_ROOT: &str = "only root sees all files, jobs and programs";

/// The topics of a survey, in the order in which they are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Topic {
    /// Everything that needs a login.
    Droplet,
    Data,
    Https,
    HealthCheck,
    Visitors,
    Starts,
    Network,
    RunsOnce,
    Snapshot,
    Firewalls,
    Databases,
    Connections,
    RateLimits,
}

impl Topic {
    pub fn label(self) -> &'static str {
        match self {
            Self::Droplet => "Droplet",
            Self::Data => "Data",
            Self::Https => "HTTPS",
            Self::HealthCheck => "Health check",
            Self::Visitors => "Visitors",
            Self::Starts => "Starts",
            Self::Network => "Network",
            Self::RunsOnce => "Runs once",
            Self::Snapshot => "Snapshot",
            Self::Firewalls => "Firewalls",
            Self::Databases => "Databases",
            Self::Connections => "Connections",
            Self::RateLimits => "Rate limits",
        }
    }

    /// Returns the part of the manual with the remedies.
    pub fn link(self) -> String {
        let heading = match self {
            Self::Droplet => "the-survey",
            Self::Data => "data",
            Self::Https => "https",
            Self::HealthCheck => "health-check",
            Self::Visitors => "visitors-addresses",
            Self::Starts => "starts",
            Self::Network => "network",
            Self::RunsOnce => "runs-once",
            Self::Snapshot => "take-a-new-snapshot",
            Self::Firewalls | Self::Databases => "firewalls-and-databases",
            Self::Connections => "database-connections",
            Self::RateLimits => "rate-limits",
        };
        format!("{REMEDIES_PAGE}#{heading}")
    }
}

/// A kind of finding.
pub(super) struct Risk {
    pub topic: Topic,
    pub consequence: &'static str,
    pub remedy: &'static str,
}

/// A consequence that cannot be repaired afterwards. Findings without one are only warnings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Danger {
    /// The base droplet has a database or uploads, so clones would lose what is written to them.
    LocalData,
    /// A database on a clone has been written to.
    WrittenDatabase,
    /// The load balancer lets the public reach a page that is meant for the private network.
    OpenPage,
}

/// Something that would probably go wrong with clones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    pub topic: Topic,
    pub evidence: String,
    pub consequence: String,
    pub remedy: Advice,
    #[serde(skip)]
    pub danger: Option<Danger>,
}

impl Finding {
    /// Returns the remedy with the place that explains it.
    pub fn linked_remedy(&self) -> Advice {
        advise!("{}. See {}", self.remedy, self.topic.link())
    }
}

/// Something that was not checked, or only in part.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Gap {
    pub topics: Vec<Topic>,
    pub reason: String,
    /// How to close the gap.
    pub remedy: Advice,
}

impl Gap {
    pub fn describe(&self, droplet: &str) -> String {
        if self.topics == [Topic::Droplet] {
            return format!("{droplet} was not checked from the inside: {}", self.reason);
        }
        let labels: Vec<&str> = self.topics.iter().map(|topic| topic.label()).collect();
        format!("not checked for {droplet} ({}): {}", labels.join(", "), self.reason)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SurveyReport {
    pub findings: Vec<Finding>,
    /// Findings that are worth knowing, but do not keep the droplet from being cloned.
    pub notes: Vec<Finding>,
    pub gaps: Vec<Gap>,
    /// What was seen in the topics that have neither a finding nor a gap.
    pub passed: BTreeMap<Topic, String>,
    /// The names of the site that the certificate lacks.
    pub uncovered_names: Vec<String>,
}

impl SurveyReport {
    pub(super) fn add(&mut self, risk: &Risk, evidence: String) {
        self.add_with_danger(risk, evidence, None);
    }

    pub(super) fn add_with_danger(
        &mut self,
        risk: &Risk,
        evidence: String,
        danger: Option<Danger>,
    ) {
        self.add_finding(Finding {
            topic: risk.topic,
            evidence,
            consequence: risk.consequence.to_owned(),
            remedy: risk.remedy.into(),
            danger,
        });
    }

    pub(super) fn add_finding(&mut self, finding: Finding) {
        if !self.findings.contains(&finding) {
            self.findings.push(finding);
        }
    }

    /// Records that a topic was not fully checked. Topics with the same reason share one gap.
    pub fn add_gap(&mut self, topic: Topic, reason: &str, remedy: impl Into<Advice>) {
        match self.gaps.iter_mut().find(|gap| gap.reason == reason) {
            Some(gap) if gap.topics.contains(&topic) => {}
            Some(gap) => gap.topics.push(topic),
            None => self.gaps.push(Gap {
                topics: vec![topic],
                reason: reason.to_owned(),
                remedy: remedy.into(),
            }),
        }
    }

    /// Adds the reason why the survey could not become root to the gap that this has caused.
    pub fn explain_missing_root(&mut self, cause: &str, remedy: &str) {
        if let Some(gap) = self.gaps.iter_mut().find(|gap| gap.reason == NEEDS_ROOT) {
            gap.reason = format!("{NEEDS_ROOT}, and {cause}");
            gap.remedy = remedy.into();
        }
    }

    /// Lets the caller add its flags to the commands in all remedies.
    pub fn complete_remedies(&mut self, complete: impl Fn(&Advice) -> Advice) {
        for finding in &mut self.findings {
            finding.remedy = complete(&finding.remedy);
        }
        for gap in &mut self.gaps {
            gap.remedy = complete(&gap.remedy);
        }
    }

    /// Ends a topic. It only passes if it was checked completely, and nothing was found.
    pub fn conclude(&mut self, topic: Topic, seen: &str) {
        let has_finding = self.findings.iter().any(|finding| finding.topic == topic);
        let has_gap = self.gaps.iter().any(|gap| gap.topics.contains(&topic));
        if !has_finding && !has_gap {
            self.passed.insert(topic, seen.to_owned());
        }
    }

    /// Records a gap unless the script ran as root and finished all these sections.
    pub(super) fn require(&mut self, topic: Topic, facts: &Facts, sections: &[Section]) {
        if !facts.is_root() {
            self.add_gap(topic, NEEDS_ROOT, "Pass --sudo, which lets the survey use `sudo -n`");
            return;
        }
        if let Some(section) = sections.iter().find(|section| !facts.finished.contains(section)) {
            self.add_unfinished(topic, *section);
        }
    }

    pub(super) fn add_unfinished(&mut self, topic: Topic, section: Section) {
        let (reason, remedy) = match section {
            Section::Listeners => {
                ("`ss` is missing or did not answer", "Install iproute2, and run this again")
            }
            Section::Requests => {
                ("`curl` is missing or did not finish", "Install curl, and run this again")
            }
            Section::Sites | Section::Bans => (
                "the configuration of the web server or of fail2ban could not be read",
                "Compare it with docs/preparing.md yourself",
            ),
            Section::Units => ("systemd did not answer", "Reboot the droplet to see what starts"),
            Section::Containers => {
                ("Docker did not answer", "Run this again when `docker ps` works")
            }
            Section::Files => (
                "not all files could be searched in time",
                "Look for data in the largest folders yourself",
            ),
            Section::Changes => {
                let remedy = advise!(
                    "If your application has changed since then, run {}",
                    dropscale("deploy")
                );
                return self.add_gap(
                    topic,
                    "not all files could be compared with the snapshot",
                    remedy,
                );
            }
            Section::Processes | Section::Network | Section::Jobs => {
                ("the survey did not finish", "Run this again when the droplet is less busy")
            }
        };
        self.add_gap(topic, reason, remedy);
    }
}
