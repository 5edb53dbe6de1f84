//! Three questions for the capacity: a droplet fails, the cluster is at its maximum, and the highest
//! known peak returns.

use ratatui::text::{Line, Span};

use super::Panel;
use crate::model::policy::{CapacityEstimate, Fit, format_estimate, format_rate};
use crate::tui::format::age;
use crate::tui::theme::Theme;
use crate::tui::view::Context;
use crate::tui::widgets::fit_span;

/// Below this width, the questions are short.
const WIDE: u16 = 46;

pub fn panel(context: &Context, width: u16) -> Panel {
    let Some(capacity) = context.capacity().filter(|it| !it.is_outdated()) else {
        return Panel::default();
    };
    let theme = context.theme();
    // Unmanaged droplets can take a cluster beyond its maximum.
    let max = context.cluster.policy.max.max(capacity.serving);
    let period = age(capacity.traffic.period);

    let questions = if width >= WIDE {
        [
            "One droplet fails".to_owned(),
            format!("At the maximum of {max}"),
            format!("{period} peak, {max} droplets"),
        ]
    } else {
        ["One fails".to_owned(), format!("At max {max}"), format!("{period} peak")]
    };
    let answers = [
        compare(&capacity, capacity.traffic.rate, capacity.serving - 1),
        at_maximum(&capacity, max),
        compare(&capacity, capacity.traffic.peak_rate, max),
    ];
    if answers.iter().all(|answer| answer.fit == Fit::Doubtful) {
        return Panel::default();
    }
    let has_estimates = answers.iter().any(|answer| answer.fit == Fit::Untested);

    let column = questions.iter().map(String::len).max().unwrap_or(0);
    let mut lines = Vec::new();
    for (question, answer) in questions.into_iter().zip(answers) {
        lines.push(Line::from(vec![
            Span::styled(format!("{question:<column$}  "), theme.label),
            answer.span(theme),
        ]));
    }
    let note = if has_estimates { "estimated" } else { "" };
    Panel { note: note.to_owned(), ..Panel::new("What if", lines) }
}

struct Answer {
    text: String,
    fit: Fit,
    /// Whether no droplet would be left.
    is_down: bool,
}

impl Answer {
    fn span(self, theme: &Theme) -> Span<'static> {
        if self.is_down {
            return Span::styled("the site is down", theme.error);
        }
        // The border of the panel says once that its figures are estimated.
        if self.fit == Fit::Untested {
            return Span::styled(self.text, theme.text);
        }
        fit_span(&self.text, self.fit, theme)
    }
}

fn compare(capacity: &CapacityEstimate, rate: f64, droplets: usize) -> Answer {
    if droplets == 0 {
        return Answer { text: String::new(), fit: Fit::Overloaded, is_down: true };
    }
    let total = format_estimate(capacity.total_of(droplets as f64));
    let text = format!("{} of {total}", format_rate(rate));
    Answer { text, fit: capacity.fit(rate, droplets), is_down: false }
}

fn at_maximum(capacity: &CapacityEstimate, max: usize) -> Answer {
    let total = capacity.total_of(max as f64);
    let fit = match capacity.fit(capacity.traffic.rate, max) {
        Fit::Proven if !capacity.is_tested(total, max) => Fit::Untested,
        fit => fit,
    };
    Answer { text: format!("about {}", format_estimate(total)), fit, is_down: false }
}
