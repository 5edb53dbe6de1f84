//! The chart of requests, with a stepped line for the capacity of the serving droplets.

use ratatui::Frame;
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};

use super::{Charts, MAX_LIMIT_FACTOR};
use crate::model::cluster::{Busy, Metric};
use crate::model::policy::{CapacityEstimate, format_estimate, format_rate};
use crate::tui::format::UNKNOWN;
use crate::tui::widgets::chart::round_up;
use crate::tui::widgets::graph::highest;
use crate::tui::widgets::{Chart, Curve, Heading, end_with, value};

impl Charts<'_> {
    pub(super) fn requests(&self, frame: &mut Frame, chart: &Chart, capacity: &CapacityEstimate) {
        let theme = self.context.theme();
        let series = value::total(self.context.cluster, Metric::Requests);
        let rates = self.period.values(&series, chart.capacity(), Busy::High);
        let limits = self.limits(chart, capacity, highest(&rates) * MAX_LIMIT_FACTOR);
        let top = round_up(highest(&rates).max(highest(&limits)).max(1.0) * 1.05);

        let rate =
            self.figures.total(Metric::Requests).get().map_or(UNKNOWN.to_owned(), format_rate);
        let value = self.at_cursor(Span::styled(rate, theme.calm).bold());
        let mut heading =
            Heading { name: "Requests", value, note: Line::styled(self.note, theme.label) };
        if let Some(shown) = self.figures.capacity() {
            self.add_total(&mut heading, chart, shown.total());
        }

        let style = &|index: usize, height| {
            let is_beyond = limits[index].is_some_and(|limit| height > limit);
            if is_beyond { theme.warning } else { theme.calm }
        };
        self.finish(frame, chart, heading, &Curve { values: &rates, top, style }, &[]);
        chart.graph.draw_steps(frame.buffer_mut(), &limits, top, theme.capacity);
        let name = Span::styled("capacity", theme.capacity);
        chart.graph.label_steps(frame.buffer_mut(), &limits, top, &name);
    }

    /// Returns the capacity along the chart, where it is at most `most`.
    fn limits(&self, chart: &Chart, capacity: &CapacityEstimate, most: f64) -> Vec<Option<f64>> {
        let mut counts =
            self.period.counts(&self.context.cluster.history.serving, chart.capacity());
        if self.ends_now {
            counts = end_with(counts, Some(capacity.serving as f64));
        }

        let totals = counts.into_iter().map(|count| Some(capacity.total_of(count?)));
        let mut limits: Vec<Option<f64>> =
            totals.map(|total| total.filter(|total| *total <= most)).collect();

        // Trouble below the estimate disproves it, so the line ends where the trouble started.
        if !capacity.is_worth_showing() {
            let since = capacity.troubled_since.unwrap_or(self.period.end);
            let column = self.period.column_of(since, limits.len()).unwrap_or(0);
            limits[column..].fill(None);
        }
        limits
    }

    /// Adds ", capacity about 630/s", or as much of that as fits beside the note.
    fn add_total(&self, heading: &mut Heading, chart: &Chart, total: f64) {
        const NOTE_PADDING: usize = 3;
        const FORMS: [&str; 3] = [", capacity about ", ", capacity ", " of "];

        let theme = self.context.theme();
        let total = Span::styled(format_estimate(total), theme.capacity).bold();
        let room =
            chart.room_beside_value(heading).saturating_sub(heading.name.len() + total.width());
        let note_width = heading.note.width();
        let beside_note =
            if note_width == 0 { room } else { room.saturating_sub(note_width + NOTE_PADDING) };

        let [long, short, _] = FORMS;
        let with_note = [long, short].into_iter().find(|words| words.len() <= beside_note);
        let without_note = FORMS.into_iter().find(|words| words.len() <= room);
        if let Some(words) = with_note.or(without_note) {
            heading.value.extend([Span::styled(words, theme.label), total]);
        }
    }
}
