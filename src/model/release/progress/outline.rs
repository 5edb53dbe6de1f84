//! The steps of a release as people see them, in `deploy` and in the interface. They follow from
//! the cluster, so it does not matter which machine or which version of dropscale makes them.

use crate::model::cluster::{
    ClusterSpec, Member, Observation, ReleaseKind, Role, Verdict, short_list,
};
use crate::model::policy::Policy;
use crate::model::release::{BaseProblem, Deployment, ReleaseStart, Rollout, remark_on_times};
use crate::util::amount::plural;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StepKind {
    Snapshot,
    Canary,
    /// The base droplet returns to the load balancer.
    Attach,
    Replace,
    RollBack,
}

impl StepKind {
    pub const fn label(self) -> &'static str {
        match self {
            Self::Snapshot => "Snapshot",
            Self::Canary => "Canary",
            Self::Attach => "Attach",
            Self::Replace => "Replace",
            Self::RollBack => "Roll back",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StepStatus {
    Pending,
    Running,
    Done,
    /// The step has finished, but has achieved less than it should.
    Incomplete,
    Failed,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OutlineStep {
    pub kind: StepKind,
    pub status: StepStatus,
    /// What the step works on, and later what it has achieved or why it has failed.
    pub text: String,
    pub count: Option<ReplacedCount>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReplacedCount {
    pub done: usize,
    pub total: usize,
}

impl OutlineStep {
    fn new(kind: StepKind, status: StepStatus, text: String) -> Self {
        Self { kind, status, text, count: None }
    }
}

/// Returns the steps of the running release, or else of the last one.
pub(crate) fn outline(
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
) -> Vec<OutlineStep> {
    match Rollout::running(observation, spec, policy) {
        Some(rollout) => Outliner { rollout, is_running: true }.steps(),
        None => final_outline(observation, spec, policy),
    }
}

/// Like [`outline`], for a release that has ended, even if the observation still shows its tags.
pub(crate) fn final_outline(
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
) -> Vec<OutlineStep> {
    let (Some(release), Some(record)) = (&observation.release, observation.release_record()) else {
        return Vec::new();
    };
    let rollout = Rollout { observation, spec, policy, release, record };
    Outliner { rollout, is_running: false }.steps()
}

/// Returns the steps of a release whose snapshot is being taken.
pub(crate) fn outline_during_snapshot(
    deployment: &Deployment,
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
) -> Vec<OutlineStep> {
    let mut steps = vec![OutlineStep::new(StepKind::Snapshot, StepStatus::Running, String::new())];
    if let Ok(ReleaseStart::Write(after)) = deployment.check(observation, spec, policy) {
        for step in outline(&after, spec, policy) {
            if step.kind != StepKind::Snapshot {
                steps.push(OutlineStep { status: StepStatus::Pending, ..step });
            }
        }
    }
    steps
}

struct Outliner<'a> {
    rollout: Rollout<'a>,
    is_running: bool,
}

impl Outliner<'_> {
    fn steps(&self) -> Vec<OutlineStep> {
        let mut steps = Vec::from_iter(self.snapshot());
        if let Some(why) = self.rollout.observation.failure_reason(&self.rollout.record) {
            steps.extend(self.steps_up_to_rejection(&why));
        }
        if self.rollout.is_rolling_back() {
            steps.push(self.roll_back());
            return steps;
        }

        if self.rollout.is_judged() {
            steps.push(self.canary());
        }
        let attach = self.attach();
        let is_attaching = attach.as_ref().is_some_and(|step| step.status == StepStatus::Running);
        steps.extend(attach);
        steps.extend(self.replace(is_attaching));
        steps
    }

    /// Returns the first step, if the version is a new snapshot of the base droplet.
    fn snapshot(&self) -> Option<OutlineStep> {
        let Rollout { observation, record, .. } = &self.rollout;
        let image = observation.image(record.version.image)?;
        let mut earlier = observation.release_records.iter().filter(|other| other.id < record.id);
        let is_new = record.kind == ReleaseKind::Release
            && self.rollout.release.in_use.image != self.rollout.release.other.image
            && earlier.all(|other| other.version.image != image.id);
        if !is_new || !observation.is_of_base(image) {
            return None;
        }
        Some(OutlineStep::new(StepKind::Snapshot, StepStatus::Done, image.name.clone()))
    }

    fn canary(&self) -> OutlineStep {
        let Rollout { observation, record, .. } = &self.rollout;
        let (status, text) = match &record.verdict {
            Some(works @ Verdict::Works { .. }) => {
                let reason = works.reason_with(observation.caveats(record));
                (StepStatus::Done, reason + &remark_on_times(observation))
            }
            Some(Verdict::NotChecked(_)) => {
                (StepStatus::Incomplete, "healthy, but not checked further".to_owned())
            }
            _ if self.rollout.is_at_canary() => (StepStatus::Running, self.version()),
            _ => (StepStatus::Done, self.version()),
        };
        OutlineStep::new(StepKind::Canary, status, text)
    }

    /// Returns the steps up to the failed one. The record's number shows if the canary had passed.
    fn steps_up_to_rejection(&self, why: &str) -> Vec<OutlineStep> {
        let Rollout { observation, record, .. } = &self.rollout;
        let reason = format!("{why}{}", remark_on_times(observation));

        let is_first_verdict = record.number <= record.id + 1;
        if is_first_verdict {
            return vec![OutlineStep::new(StepKind::Canary, StepStatus::Failed, reason)];
        }
        vec![
            OutlineStep::new(StepKind::Canary, StepStatus::Done, "accepted".to_owned()),
            OutlineStep::new(StepKind::Replace, StepStatus::Failed, reason),
        ]
    }

    fn attach(&self) -> Option<OutlineStep> {
        let observation = self.rollout.observation;
        let base = observation.base_member()?;
        if !self.rollout.returns_base() {
            return None;
        }
        let name = &base.droplet.name;
        let step = |status, text| Some(OutlineStep::new(StepKind::Attach, status, text));

        if self.rollout.is_at_canary() {
            return step(StepStatus::Pending, name.clone());
        }
        let Some(problem) = BaseProblem::of(base) else {
            return step(StepStatus::Done, name.clone());
        };

        let is_its_turn = self.is_running && !self.is_amid_replacement();
        // The operation that attaches it also waits for its health check.
        let is_awaited = is_its_turn && observation.lock().is_some();
        match problem {
            BaseProblem::Outside if is_its_turn => step(StepStatus::Running, name.clone()),
            // The base droplet returns last after a failed attempt, and with earlier versions.
            BaseProblem::Outside if self.is_running => step(StepStatus::Pending, name.clone()),
            BaseProblem::Unhealthy | BaseProblem::HealthUnknown if is_awaited => {
                step(StepStatus::Running, name.clone())
            }
            BaseProblem::HealthUnknown => step(StepStatus::Incomplete, problem.describe(name)),
            BaseProblem::Off | BaseProblem::Outside | BaseProblem::Unhealthy => {
                step(StepStatus::Failed, problem.describe(name))
            }
        }
    }

    /// Returns true if the release has turned to the old clones, and is not done with them.
    fn is_amid_replacement(&self) -> bool {
        let observation = self.rollout.observation;
        let ReplacedCount { done, total } = self.count();
        let is_moving =
            observation.unfinished().any(|member| observation.is_moved_by_release(member));
        let has_begun = done > 0 || !observation.release_backoffs.is_empty();
        is_moving || (has_begun && done < total)
    }

    fn replace(&self, is_attaching: bool) -> Option<OutlineStep> {
        let count = self.count();
        if count.total == 0 {
            return None;
        }
        let text = format!("{} with {}", plural(count.total, "droplet"), self.version());

        let is_complete = count.done == count.total;
        let status = if self.rollout.is_at_canary() || (is_attaching && !is_complete) {
            StepStatus::Pending
        } else if self.is_running && !is_attaching {
            StepStatus::Running
        } else {
            return Some(self.ended_replacement(StepKind::Replace, text));
        };
        Some(OutlineStep { kind: StepKind::Replace, status, text, count: Some(count) })
    }

    fn roll_back(&self) -> OutlineStep {
        let kind = StepKind::RollBack;
        let text = format!("to {}", self.version());
        if !self.is_running {
            return self.ended_replacement(kind, text);
        }
        OutlineStep { kind, status: StepStatus::Running, text, count: Some(self.count()) }
    }

    /// Returns the finished step. It is incomplete if old clones remain, such as protected ones.
    fn ended_replacement(&self, kind: StepKind, text: String) -> OutlineStep {
        let stays = |clone: &&Member| self.rollout.is_outdated(clone) && !clone.is_draining();
        let left: Vec<&Member> = self.clones().filter(stays).collect();
        if left.is_empty() {
            return OutlineStep::new(kind, StepStatus::Done, text);
        }
        let names = short_list(&left, |clone| clone.droplet.name.clone());
        OutlineStep::new(kind, StepStatus::Incomplete, format!("{names} could not be replaced"))
    }

    fn count(&self) -> ReplacedCount {
        let Rollout { observation, record, .. } = &self.rollout;
        let has_taken_over = |clone: &&Member| {
            clone.droplet.created_at >= record.at
                && self.rollout.has_target(clone)
                && !observation.is_extra(clone)
        };
        let done = self.clones().filter(has_taken_over).count();
        ReplacedCount { done, total: done + self.rollout.successors_needed() }
    }

    fn clones(&self) -> impl Iterator<Item = &Member> {
        self.rollout.observation.members.iter().filter(|member| member.role == Role::Clone)
    }

    fn version(&self) -> String {
        self.rollout.observation.version_name(self.rollout.target())
    }
}
