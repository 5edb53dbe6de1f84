//! The steps of a command, of which one runs at a time.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::control::scaling::DropletStep;
use crate::model::release::TimeLeft;

#[derive(Debug)]
pub struct Board {
    /// The current time, which the screen sets before each change and each frame.
    pub(super) now: Instant,
    /// The steps that have started, in order.
    pub(super) steps: Vec<BoardStep>,
    /// The labels of the steps that have not started yet.
    pub(super) upcoming: Vec<&'static str>,
    /// The step that waits for the running one.
    pub(super) deferred: Option<BoardStep>,
    pub gauges: Vec<Gauge>,
    /// How long all steps still take, and when that was estimated.
    time_left: Option<(TimeLeft, Instant)>,
}

#[derive(Debug)]
pub struct BoardStep {
    pub label: &'static str,
    /// What the step works on, and later what it has achieved.
    pub text: String,
    /// What the step does or waits for right now.
    pub status: Option<String>,
    /// How many droplets are done, and how many there are.
    pub count: Option<(usize, usize)>,
    /// The names of the droplets that the step has worked on.
    pub droplets: BTreeSet<String>,
    pub rows: Vec<Row>,
    pub expected: Option<Duration>,
    pub(super) started_at: Instant,
    pub(super) end: Option<(StepEnd, Instant)>,
}

/// How a step has ended, from the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum StepEnd {
    Done,
    /// It was stopped, or has achieved less than it should.
    Incomplete,
    Failed,
}

/// The progress of one droplet within a step.
#[derive(Debug, Clone, PartialEq)]
pub struct Row {
    pub name: String,
    pub steps: Vec<DropletStep>,
}

/// The recent values of a metric.
#[derive(Debug, Clone, PartialEq)]
pub struct Gauge {
    pub label: &'static str,
    pub values: Vec<f64>,
    /// The value that fills a bar.
    pub top: f64,
    pub latest: String,
}

impl Board {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            now,
            steps: Vec::new(),
            upcoming: Vec::new(),
            deferred: None,
            gauges: Vec::new(),
            time_left: None,
        }
    }

    pub fn announce(&mut self, labels: Vec<&'static str>) {
        self.upcoming = labels;
    }

    /// Starts a step, and ends the previous one as done.
    pub fn begin(&mut self, label: &'static str, text: String, expected: Option<Duration>) {
        self.end_step(StepEnd::Done);
        if let Some(position) = self.upcoming.iter().position(|upcoming| *upcoming == label) {
            self.upcoming.drain(..=position);
        }
        self.steps.push(BoardStep::new(label, text, expected, self.now));
    }

    /// Starts a step early. The steps that were announced before it stay pending.
    pub fn begin_out_of_order(&mut self, label: &'static str, text: String) {
        self.upcoming.retain(|upcoming| *upcoming != label);
        self.begin(label, text, None);
    }

    /// Moves the running step back to the end of the pending ones.
    pub fn postpone_step(&mut self) {
        if let Some(step) = self.steps.pop_if(|step| step.end.is_none()) {
            self.upcoming.push(step.label);
        }
    }

    /// Changes the result of a step that has ended.
    pub fn revise_step(&mut self, label: &str, new_end: StepEnd, text: String) {
        if let Some(step) = self.steps.iter_mut().rfind(|step| step.label == label)
            && let Some((end, _)) = &mut step.end
        {
            *end = new_end;
            step.text = text;
        }
    }

    pub(crate) fn set_time_left(&mut self, time_left: Option<TimeLeft>) {
        self.time_left = time_left.map(|time_left| (time_left, self.now));
    }

    /// Returns `about 6m left`, if that is known.
    pub(super) fn describe_time_left(&self) -> Option<String> {
        let (time_left, estimated_at) = self.time_left?;
        time_left.describe(self.now - estimated_at)
    }

    /// Starts a step that has to come before the running one, which waits for [`Self::resume`].
    pub fn interpose(&mut self, label: &'static str, text: String) {
        if self.running().is_some() {
            self.deferred = self.steps.pop();
        }
        self.steps.push(BoardStep::new(label, text, None, self.now));
    }

    /// Continues the step that has waited, if there is one.
    pub fn resume(&mut self) {
        if let Some(step) = self.deferred.take() {
            self.end_step(StepEnd::Incomplete);
            self.steps.push(step);
        }
    }

    /// Marks a step as failed whose result has only shown after its end.
    pub fn fail_step(&mut self, label: &str) {
        for step in &mut self.steps {
            if step.label == label
                && let Some((end, _)) = &mut step.end
            {
                *end = StepEnd::Failed;
            }
        }
    }

    /// Removes the running step, because it has never started.
    pub fn withdraw_step(&mut self) {
        if self.running().is_some() {
            self.steps.pop();
        }
    }

    pub fn running(&mut self) -> Option<&mut BoardStep> {
        self.steps.last_mut().filter(|step| step.end.is_none())
    }

    pub fn is_running(&self, label: &str) -> bool {
        self.steps.last().is_some_and(|step| step.end.is_none() && step.label == label)
    }

    pub fn is_announced(&self, label: &str) -> bool {
        self.upcoming.contains(&label)
    }

    pub fn has_failed(&self, label: &str) -> bool {
        let has_failed = |step: &BoardStep| matches!(step.end, Some((StepEnd::Failed, _)));
        self.steps.iter().any(|step| step.label == label && has_failed(step))
    }

    /// Returns the end, the label and the text of each step that has ended.
    #[cfg(test)]
    pub fn summary(&self) -> Vec<String> {
        let describe =
            |step: &BoardStep| Some(format!("{:?} {} {}", step.end?.0, step.label, step.text));
        self.steps.iter().filter_map(describe).collect()
    }

    pub fn has_begun(&self, label: &str) -> bool {
        self.steps.iter().any(|step| step.label == label)
    }

    pub fn set_status(&mut self, text: &str) {
        if let Some(step) = self.running() {
            step.status = Some(text.to_owned());
        }
    }

    pub fn end_step(&mut self, end: StepEnd) {
        let now = self.now;
        if let Some(step) = self.running() {
            step.end = Some((end, now));
        }
    }

    /// Ends the running step, and says what has become of it.
    pub fn conclude_step(&mut self, end: StepEnd, text: String) {
        if let Some(step) = self.running() {
            step.text = text;
        }
        self.end_step(end);
    }
}

impl BoardStep {
    fn new(label: &'static str, text: String, expected: Option<Duration>, now: Instant) -> Self {
        Self {
            label,
            text,
            status: None,
            count: None,
            droplets: BTreeSet::new(),
            rows: Vec::new(),
            expected,
            started_at: now,
            end: None,
        }
    }

    pub(super) fn duration(&self, now: Instant) -> Duration {
        self.end.map_or(now, |(_, ended_at)| ended_at) - self.started_at
    }
}
