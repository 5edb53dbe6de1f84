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
    let Some(capacity) = context.capacity() else { return Panel::default() };
    let theme = context.theme();
    // Unmanaged droplets can take a cluster beyond its maximum.
    let max = context.cluster.policy.max.max(capacity.serving);
    let period = age(capacity.traffic.period);

    let questions = if width >= WIDE {
        [
            "One droplet fails".to_owned(),
            format!("At the maximum, {max}"),
            format!("Busiest in {period}, on {max}"),
        ]
    } else {
        ["One fails".to_owned(), format!("At max {max}"), format!("{period} peak")]
    };
    let answers = [
        compare(&capacity, capacity.traffic.rate, capacity.serving - 1, theme),
        at_maximum(&capacity, max, theme),
        compare(&capacity, capacity.traffic.peak_rate, max, theme),
    ];

    let column = questions.iter().map(String::len).max().unwrap_or(0);
    let mut lines = Vec::new();
    for (question, answer) in questions.into_iter().zip(answers) {
        lines.push(Line::from(vec![
            Span::styled(format!("{question:<column$}  "), theme.label),
            answer,
        ]));
    }
    Panel::new("What if", lines)
}

fn compare(
    capacity: &CapacityEstimate,
    rate: f64,
    droplets: usize,
    theme: &Theme,
) -> Span<'static> {
    if droplets == 0 {
        return Span::styled("the site is down", theme.error);
    }
    let total = format_estimate(capacity.total_of(droplets as f64));
    fit_span(&format!("{} of {total}", format_rate(rate)), capacity.fit(rate, droplets), theme)
}

fn at_maximum(capacity: &CapacityEstimate, max: usize, theme: &Theme) -> Span<'static> {
    let total = capacity.total_of(max as f64);
    let fit = match capacity.fit(capacity.traffic.rate, max) {
        Fit::Proven if !capacity.is_tested(total, max) => Fit::Untested,
        fit => fit,
    };
    fit_span(&format!("about {}", format_estimate(total)), fit, theme)
}
