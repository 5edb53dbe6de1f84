//! Draws the ruler: where a droplet leaves, where the load is, where a droplet is added, and where
//! the cluster is full.

use std::time::Duration;

use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};

use super::Panel;
use crate::model::cluster::{Advice, Busy, Metric, ToAdvice, advise, elapsed, format_duration};
use crate::model::policy::{
    CapacityEstimate, CapacitySource, Decision, Hold, HoldCause, HoldEnd, Refusal, Ruler, Side,
    format_estimate,
};
use crate::tui::format::clock;
use crate::tui::status::autoscaling::format_end;
use crate::tui::status::figures::Figures;
use crate::tui::view::Context;
use crate::util::amount::plural;

/// Without a capacity, the scale ends at this multiple of its highest value.
const OPEN_END: f64 = 1.3;

/// A hold that ends within this time has its end shown with seconds.
const SOON: Duration = Duration::from_secs(120);

const LABEL_GAP: usize = 2;

pub fn panel(context: &Context, decision: &Decision, width: u16) -> Panel {
    let Some(ruler) = context.cluster.ruler() else {
        return Panel::default();
    };
    let figures = Figures::now(context);
    let capacity = if ruler.metric.is_none() { figures.capacity() } else { None };

    let highest =
        [ruler.removal.mark, ruler.addition.mark].into_iter().flatten().fold(ruler.now, f64::max);
    let end = capacity.map_or(highest * OPEN_END, |capacity| capacity.total().max(highest));
    let scale = Scale { context, ruler, capacity, end, width: width.max(1).into() };

    let mut lines = vec![scale.upper_labels(), scale.track()];
    lines.extend(scale.lower_labels(decision));
    lines.extend(remarks(context, ruler));

    let note = match (ruler.metric, capacity) {
        (Some(metric), _) if metric.is_total() => format!("{}, for each droplet", metric.key()),
        (Some(metric), _) => metric.title().to_owned(),
        (None, Some(capacity)) => describe_source(&capacity),
        (None, None) => "requests".to_owned(),
    };
    let title = plural(figures.serving().unwrap_or(decision.serving), "droplet");
    Panel { note, ..Panel::new(&title, lines) }
}

fn describe_source(capacity: &CapacityEstimate) -> String {
    let serving = capacity.serving;
    let source = capacity.describe_source(serving);
    if capacity.source(serving) == CapacitySource::SharedBottleneck {
        return format!("about {} in total, {source}", format_estimate(capacity.total()));
    }
    format!("about {} each, {source}", format_estimate(capacity.total() / serving as f64))
}

struct Scale<'a> {
    context: &'a Context<'a>,
    ruler: &'a Ruler,
    capacity: Option<CapacityEstimate>,
    /// The value in the last column.
    end: f64,
    width: usize,
}

/// A text, and the column at which it should start.
struct Label {
    start: usize,
    line: Line<'static>,
}

impl Scale<'_> {
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "within the width")]
    fn column(&self, value: f64) -> usize {
        let last = self.width - 1;
        ((value / self.end * last as f64).round() as usize).min(last)
    }

    fn centered(&self, value: f64, line: Line<'static>) -> Label {
        Label { start: self.column(value).saturating_sub(line.width() / 2), line }
    }

    fn now_style(&self) -> Style {
        let theme = self.context.theme();
        let is_beyond = self.capacity.is_some_and(|capacity| self.ruler.now > capacity.total());
        if is_beyond || self.context.harm().is_some() { theme.warning } else { theme.calm }
    }

    fn upper_labels(&self) -> Line<'static> {
        let theme = self.context.theme();
        let now =
            Span::styled(format!("now {}", self.ruler.format(self.ruler.now)), self.now_style());
        let mut labels = vec![self.centered(self.ruler.now, now.bold().into())];

        if let Some(capacity) = self.capacity {
            let total = capacity.total();
            let full =
                Span::styled(format!("full at about {}", format_estimate(total)), theme.capacity);
            labels.insert(usize::from(total >= self.ruler.now), self.centered(total, full.into()));
        }
        self.place(labels)
    }

    fn track(&self) -> Line<'static> {
        let theme = self.context.theme();
        let now = self.column(self.ruler.now);
        let mut cells = vec![Span::styled("━", self.now_style()); now];
        cells.resize(self.width, Span::styled("─", theme.border));

        if let Some(capacity) = self.capacity {
            cells[self.column(capacity.total())] = Span::styled("┃", theme.capacity);
        }
        for mark in [self.ruler.removal.mark, self.ruler.addition.mark].into_iter().flatten() {
            cells[self.column(mark)] = "┬".into();
        }
        cells[now] = Span::styled("●", self.now_style()).bold();
        cells.into()
    }

    /// The arrows stand below their marks, and the words point away from each other.
    fn lower_labels(&self, decision: &Decision) -> Option<Line<'static>> {
        let theme = self.context.theme();
        let arrow = |text: String| Span::styled(text, theme.capacity).bold();
        let mut left =
            (&self.ruler.removal, arrow(format!("▼ {}", decision.current.saturating_sub(1))));
        let mut right = (&self.ruler.addition, arrow(format!("▲ {}", decision.current + 1)));
        if self.ruler.metric.map(Metric::busy) == Some(Busy::Low) {
            std::mem::swap(&mut left, &mut right);
        }

        let mut labels = Vec::new();
        if let (side @ &Side { mark: Some(mark), .. }, arrow) = left {
            let words = Span::styled(format!("below {} ", self.describe(mark, side)), theme.label);
            let start = self.column(mark).saturating_sub(words.width());
            labels.push(Label { start, line: vec![words, arrow].into() });
        }
        if let (side @ &Side { mark: Some(mark), .. }, arrow) = right {
            let words = Span::styled(format!(" above {}", self.describe(mark, side)), theme.label);
            labels.push(Label { start: self.column(mark), line: vec![arrow, words].into() });
        }
        if labels.is_empty() { None } else { Some(self.place(labels)) }
    }

    fn describe(&self, mark: f64, side: &Side) -> String {
        let value = self.ruler.format(mark);
        if side.patience.is_zero() {
            value
        } else {
            format!("{value} for {}", format_duration(side.patience))
        }
    }

    /// Writes labels into a row from left to right, and moves those that would overlap.
    fn place(&self, mut labels: Vec<Label>) -> Line<'static> {
        let mut end = self.width;
        for label in labels.iter_mut().rev() {
            label.start = label.start.min(end.saturating_sub(label.line.width()));
            end = label.start.saturating_sub(LABEL_GAP);
        }

        let mut row = Line::default();
        for Label { start, line } in labels {
            let least_gap = if row.spans.is_empty() { 0 } else { LABEL_GAP };
            row.push_span(" ".repeat(start.saturating_sub(row.width()).max(least_gap)));
            row.extend(line.spans);
        }
        row
    }
}

/// Returns what holds a change back, and what else it needs.
fn remarks(context: &Context, ruler: &Ruler) -> Vec<Line<'static>> {
    let theme = context.theme();
    let mut lines = Vec::new();
    for (arrow, side) in [("▼ ", &ruler.removal), ("▲ ", &ruler.addition)] {
        let mut parts = Vec::from_iter(side.hold.as_ref().map(|hold| describe_hold(hold, context)));
        parts.extend(describe_conditions(side).map(Advice::from));
        if !parts.is_empty() {
            let text = context.complete(Advice::join(parts, ", and "));
            lines.push(context.highlight(vec![Span::styled(arrow, theme.capacity), text.into()]));
        }
    }

    if let Some(observation) = context.cluster.observation()
        && let Some((at, limits)) = context.cluster.policy.next_limits(observation)
    {
        let text = format!("{limits} from {}", at.strftime("%a %H:%M %Z"));
        lines.push(vec![Span::styled("· ", theme.label), text.into()].into());
    }
    lines
}

fn describe_hold(Hold { cause: why, end }: &Hold, context: &Context) -> Advice {
    match *end {
        HoldEnd::At(at) if elapsed(context.now, at) < SOON => {
            advise!("{} until {}", why, clock(at, &context.options.zone))
        }
        HoldEnd::At(at) => advise!("{} until {}", why, format_end(at, context)),
        HoldEnd::Latest(at) => advise!("{}, until {} at the latest", why, format_end(at, context)),
        HoldEnd::Open if matches!(why, HoldCause::Refused(Refusal::AtMaximum { .. })) => {
            advise!("{}{}", why, describe_idle_droplets(context))
        }
        HoldEnd::Open => why.to_advice(),
    }
}

/// The title only counts the droplets that serve, whereas the maximum counts all.
fn describe_idle_droplets(context: &Context) -> String {
    let Some(observation) = context.cluster.observation() else { return String::new() };
    match observation.count().saturating_sub(observation.serving().count()) {
        0 => String::new(),
        idle => format!(", counting {idle} not serving"),
    }
}

fn describe_conditions(side: &Side) -> Option<String> {
    let mut texts = Vec::new();
    for condition in &side.conditions {
        let metric = condition.metric;
        let direction = if metric.busy() == Busy::High { "below" } else { "above" };
        texts.push(format!("{} {direction} {}", metric.title(), metric.format(condition.limit)));
    }
    if texts.is_empty() { None } else { Some(format!("only with {}", texts.join(" and "))) }
}
