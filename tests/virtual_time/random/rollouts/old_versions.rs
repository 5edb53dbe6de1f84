//! No advised command, apart from a rollback, brings back an older version. The law is checked for
//! the findings of `status` and `doctor`, the note after `run`, the plan of `detach`, and whatever the
//! person's commands have said. The simulator knows which version each command would bring.

use std::collections::BTreeMap;
use std::time::Duration;

use dropscale::cluster::{Advice, ToAdvice};
use dropscale::model::findings::group_findings;
use dropscale::scaling::{Change, PlanOptions};
use dropscale::simulator::World;
use dropscale::worker::{ClusterSetup, Evaluation};

use super::run::{Outcome, newest_release};

/// This is longer than any late read.
pub const INTERVAL: Duration = Duration::from_mins(4);

/// The advice at one moment, and the truth. A newer version has a higher ID.
#[derive(Debug, Clone, Default)]
pub struct Reading {
    second: u64,
    texts: Vec<String>,
    /// The ID of each snapshot, by its name.
    snapshots: BTreeMap<String, u64>,
    in_use: u64,
    of_base: u64,
    /// The name and the ID of the base droplet.
    base: [String; 2],
    is_releasing: bool,
}

impl Reading {
    pub fn new(second: u64, evaluation: &Evaluation, setup: &ClusterSetup, world: &World) -> Self {
        let base = world.droplets().find(|it| it.name == setup.spec.base_droplet).unwrap();
        let of_base = world.images().iter().filter(|image| image.droplet == base.id);
        let of_base = of_base.map(|image| image.id).max().unwrap();
        Self {
            second,
            texts: collect_advice(evaluation, setup),
            snapshots: world.images().iter().map(|image| (image.name.clone(), image.id)).collect(),
            in_use: newest_release(world).map_or(of_base, |release| release.in_use.image),
            of_base,
            base: [base.name.clone(), base.id.to_string()],
            is_releasing: base.tags.iter().any(|tag| tag.starts_with("dropscale:deploying:")),
        }
    }

    /// Returns the version that a command would give to visitors, unless it is a rollback or keeps the
    /// versions as they are.
    fn version_brought_by(&self, command: &str) -> Option<u64> {
        let words: Vec<&str> = command.strip_prefix("dropscale ")?.split(' ').collect();
        let argument = words.get(1).copied().filter(|word| !word.starts_with('-'));
        match (words[0], argument) {
            ("deploy", _) if words.contains(&"--undo") => None,
            ("deploy", Some(name)) => self.snapshots.get(name).copied().or(name.parse().ok()),
            ("deploy", None) if self.is_releasing || words.contains(&"--renew") => None,
            ("deploy", None) => Some(self.of_base),
            ("attach", Some(name)) if self.base.iter().any(|it| it == name) => Some(self.of_base),
            _ => None,
        }
    }
}

fn collect_advice(evaluation: &Evaluation, setup: &ClusterSetup) -> Vec<String> {
    let observation = &evaluation.observation;
    let mut advice = vec![observation.advise_on_changed_files(true)];
    for group in group_findings(evaluation.problems.findings()) {
        advice.extend([group.text(), group.consequence()]);
    }

    let detach = Change::Detach(observation.base.unwrap());
    match detach.plan(observation, &setup.spec, &setup.policy, PlanOptions::default()) {
        Ok(plan) => advice.push(plan.text.to_advice()),
        Err(refusal) => advice.push(refusal.to_advice()),
    }
    advice.iter().map(Advice::plain).collect()
}

/// Returns the first advice for a version that is older than the one in use at both ends of its interval.
pub fn check(outcome: &Outcome) -> Option<String> {
    for [before, now] in outcome.advice.array_windows() {
        let said = outcome.said.iter().filter(|(at, _)| (before.second..now.second).contains(at));
        let in_use = before.in_use.min(now.in_use);
        for text in said.map(|(_, text)| text).chain(&now.texts) {
            let commands = text.split('`').skip(1).step_by(2);
            let mut versions = commands.filter_map(|command| now.version_brought_by(command));
            if versions.any(|version| version < in_use) {
                let minute = now.second / 60;
                return Some(format!(
                    "by minute {minute}, advice brings back an old version: {text}"
                ));
            }
        }
    }
    None
}

#[test]
fn only_a_rollback_may_lead_to_an_older_version() {
    let is_allowed = |command: &str| {
        let reading = Reading {
            texts: vec![format!("To keep them, run `dropscale {command}`")],
            snapshots: [("v1".to_owned(), 1), ("v2".to_owned(), 2)].into(),
            in_use: 2,
            of_base: 1,
            base: ["web-base".to_owned(), "7".to_owned()],
            ..Reading::default()
        };
        check(&Outcome { advice: vec![reading; 2], ..Outcome::default() }).is_none()
    };
    for command in ["deploy", "deploy --retire-base", "deploy v1", "deploy 1", "attach 7"] {
        assert!(!is_allowed(command), "{command}");
    }
    for command in ["deploy v2", "deploy NAME", "deploy --renew", "rollback --from v2", "attach 8"]
    {
        assert!(is_allowed(command), "{command}");
    }
}
