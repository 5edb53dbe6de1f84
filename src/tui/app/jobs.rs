//! Opens the pane for a job or a series, and reports their ends.

use std::sync::Arc;

use super::{App, Page};
use crate::config::keymap::{KeyAction, KeyContext};
use crate::control::worker::{AppState, SeriesState};
use crate::model::findings::Level;
use crate::tui::job::{Job, JobEnd, JobOutput, JobScope, JobSubject, ShownJob};
use crate::tui::pages::{OutputPage, OutputSource};
use crate::tui::status::autoscaling::other_scaler;

impl App {
    /// Shows the pane of a job that starts now, in place of the last job.
    pub fn open_job(&mut self, job: &Job) -> JobScope {
        self.shared.job = Some(ShownJob {
            number: self.shared.job.as_ref().map_or(1, |last| last.number + 1),
            job: job.clone(),
            started_at: self.instant(),
            output: JobOutput::default(),
        });
        self.shared.last_output = Some(OutputSource::Job);
        self.open_output(OutputSource::Job);

        let cluster = self.page_context().cluster;
        let subject = match &cluster.group {
            Some(group) => JobSubject::Group(group.id.clone()),
            None => JobSubject::Cluster(cluster.spec.name.clone()),
        };
        let width = OutputPage::text_width(self.width);
        let other_scaler = other_scaler(cluster).map(|heartbeat| heartbeat.host.clone());
        let palette_key = self.page_context().palette_key();
        JobScope { subject, config: self.shared.config.clone(), other_scaler, palette_key, width }
    }

    /// Shows what the running job has printed so far.
    pub fn show_job(&mut self, output: JobOutput) {
        let is_in_sight = self.shows_output(OutputSource::Job);
        let Some(shown) = self.shared.job.as_mut().filter(|shown| shown.is_running()) else {
            return;
        };
        shown.output = output;

        let (level, ending) = match shown.output.end {
            Some(JobEnd::Done) if !is_in_sight => (Level::Done, "has ended"),
            Some(JobEnd::Failed) if !is_in_sight => (Level::Warning, "has found a problem"),
            _ => return,
        };
        let text = format!("{} {ending}", shown.job.title);
        self.shared.last_output = Some(OutputSource::Job);
        self.toast(level, format!("{text}. {}", self.way_to_output()));
    }

    pub(super) fn open_output(&mut self, source: OutputSource) {
        self.pages.pop_if(|page| page.view.output().is_some());
        self.pages.push(Page::new(self.tab(), Box::new(OutputPage::new(source))));
    }

    fn shows_output(&self, source: OutputSource) -> bool {
        self.page().is_some_and(|page| page.view.output() == Some(source))
    }

    fn way_to_output(&self) -> String {
        let key = self.page_context().first_key(KeyContext::Page, KeyAction::Palette);
        format!("{key}output shows more")
    }

    /// Reacts to each series that has started or ended since this state.
    pub(super) fn follow_series(&mut self, before: &AppState) {
        let latest = Arc::clone(&self.latest);
        for (index, (cluster, before)) in latest.clusters.iter().zip(&before.clusters).enumerate() {
            let Some(state) = cluster.series.as_deref() else { continue };
            let known = before.series.as_deref().filter(|known| known.number == state.number);
            if known.is_none() && index == self.shared.settings.cluster {
                self.shared.last_output = Some(OutputSource::Series);
                // The rows show all there is to see of a reboot.
                if state.series.work.command().is_some() {
                    self.open_output(OutputSource::Series);
                }
            }
            if state.end.is_some() && known.is_none_or(|known| known.end.is_none()) {
                if !state.is_halting || state.series.waiting.is_empty() {
                    self.series_ends.insert(index, self.instant());
                }
                self.mark_rest(index, state);
                self.report_end(index, state);
            }
        }
    }

    /// Marks the droplets that are left. After a complete command, the marks are those from before its
    /// first step, since a reboot often follows.
    fn mark_rest(&mut self, cluster: usize, state: &SeriesState) {
        let series = &state.series;
        let settings = &mut self.shared.settings;
        let marks = settings.marks.entry(cluster).or_default();
        let earlier = settings.earlier_marks.remove(&cluster);
        let is_command = series.work.command().is_some();

        if !series.waiting.is_empty() || !series.doubtful.is_empty() {
            let rest = series.waiting.iter().map(|left| (left.id, left.name.clone())).collect();
            let before = std::mem::replace(marks, rest);
            if is_command {
                settings.earlier_marks.insert(cluster, earlier.unwrap_or(before));
            }
        } else if !is_command {
            for droplet in series.done.iter().chain(series.skipped.iter().map(|it| &it.droplet)) {
                marks.remove(&droplet.id);
            }
        } else if let Some(earlier) = earlier {
            // Another command may have run on other droplets, and the rest is then still to be done.
            let is_done = |id| series.done.iter().any(|droplet| droplet.id == id);
            if marks.keys().copied().all(is_done) {
                *marks = earlier;
            } else {
                settings.earlier_marks.insert(cluster, earlier);
            }
        }
    }

    fn report_end(&mut self, cluster: usize, state: &SeriesState) {
        let (Some(end), Some(sentence)) = (&state.end, state.describe_end()) else { return };
        let level = if end.problem.is_some() { Level::Warning } else { Level::Done };
        let mut text = self.page_context().advise(&sentence);
        if cluster != self.shared.settings.cluster {
            text = format!("{}: {text}", self.latest.clusters[cluster].spec.name);
        } else if self.shows_output(OutputSource::Series) {
            return;
        } else {
            self.shared.last_output = Some(OutputSource::Series);
            // The cause of a failure can be longer than the row.
            if end.problem.is_some() {
                text = format!("The series has ended early. {}", self.way_to_output());
            }
        }
        self.toast(level, text);
    }
}
