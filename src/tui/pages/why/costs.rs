//! Whether autoscaling is worth it: the droplets of the known past, their cost, and that of always
//! having the most.

use std::time::Duration;

use jiff::Timestamp;
use ratatui::text::{Line, Span};

use super::Panel;
use crate::control::backtest::savings::mean_price;
use crate::model::cluster::{Sample, dollars, elapsed};
use crate::tui::format::{age, at_least};
use crate::tui::theme::MetricLimits;
use crate::tui::view::Context;
use crate::tui::widgets::{Period, fact, needed_droplets, value};

/// Returns each number of droplets with the time for which it lasted. Scaling records go back
/// further than the charts usually do.
fn counts(context: &Context, end: Timestamp) -> Vec<(f64, Duration)> {
    let (log, serving) = (&context.cluster.log, context.cluster.history.serving.samples());
    let now = context.cluster.observation.as_ref().map_or(0, |seen| seen.count());
    // A scaling may fail, so the next record knows better what came of it.
    let after = log.iter().skip(1).map(|next| next.from).chain([now]);
    let recorded: Vec<Sample> = log
        .iter()
        .zip(after)
        .map(|(it, count)| Sample { at: it.at, value: count as f64 })
        .collect();
    let start = |counts: &[Sample]| counts.first().map_or(end, |first| first.at);
    let counts = if start(&recorded) < start(serving) { &recorded } else { serving };
    let ends = counts.iter().skip(1).map(|next| next.at.min(end)).chain([end]);
    let lasted =
        counts.iter().zip(ends).map(|(count, until)| (count.value, elapsed(count.at, until)));
    lasted.filter(|(_, time)| !time.is_zero()).collect()
}

/// Returns what the droplets cost at the rate of this time.
fn savings(context: &Context, counts: &[(f64, Duration)], total: Duration) -> Vec<Line<'static>> {
    let theme = context.theme();
    let (least, most) =
        counts.iter().fold((f64::MAX, 0.0), |(least, most), (it, _)| (it.min(least), it.max(most)));
    if most <= least {
        return vec![fact(theme, "Droplets", format!("always {most:.0}"))];
    }
    let mean = counts.iter().map(|(count, time)| count * time.div_duration_f64(total)).sum::<f64>();
    let mut lines =
        vec![fact(theme, "Droplets", format!("{least:.0} to {most:.0}, {mean:.1} on average"))];
    if let Some(price) = context.cluster.observation.as_deref().and_then(mean_price) {
        let [cost, fixed] = [mean, most].map(|count| (count * price.monthly).round());
        let saved = format!("{}/mo, or {:.0}%", dollars(fixed - cost), (1.0 - mean / most) * 100.0);
        let always = Span::styled(
            format!("{:<12}{}/mo", format!("Always {most:.0}"), dollars(fixed)),
            theme.label,
        );
        lines.push(fact(theme, "Cost", format!("about {}/mo at this rate", dollars(cost))));
        lines.extend([always.into(), fact(theme, "Saved", Span::styled(saved, theme.ok))]);
    }
    lines
}

/// Says for how long the droplets were clearly too few, as far as the metrics go back.
fn shortage(context: &Context, total: Duration) -> Option<Line<'static>> {
    let needed = needed_droplets(context);
    let known = age(elapsed(needed.samples().first()?.at, needed.last()?.at));
    let is_short = |sample: &Sample| {
        value::serving_at(context.cluster, sample.at)
            .is_some_and(|it| sample.value > it * MetricLimits::TOLERANCE)
    };
    // A gap in the samples is not a shortage.
    let length = |pair: &[Sample]| {
        elapsed(pair[0].at, pair[1].at).min(total / 50 + context.cluster.policy.metrics_step)
    };
    let short: Duration =
        needed.samples().windows(2).filter(|pair| is_short(&pair[1])).map(length).sum();
    let period = if known == age(total) { String::new() } else { format!(" in the last {known}") };
    let text = match short {
        Duration::ZERO => format!("never{period}").into(),
        _ => Span::styled(format!("for {}{period}", age(short)), context.theme().warning),
    };
    Some(fact(context.theme(), "Too few", text))
}

pub fn panel(context: &Context) -> Panel {
    let (cluster, theme) = (context.cluster, context.theme());
    let counts = counts(context, Period::new(context).end);
    let total: Duration = counts.iter().map(|(_, time)| *time).sum();
    let (title, mut lines) = match total {
        Duration::ZERO => ("Costs".to_owned(), Vec::new()),
        _ => (format!("Last {}", age(total)), savings(context, &counts, total)),
    };
    lines.extend(shortage(context, total));
    lines.extend(cluster.bill.map(|bill| {
        let [so_far, forecast] = [bill.so_far, bill.forecast].map(|amount| at_least(&bill, amount));
        let label = Span::styled(
            format!("{:<12}", bill.month.strftime("%b bill").to_string()),
            theme.label,
        );
        Line::from(vec![label, format!("{so_far} so far, {forecast} by its end").into()])
    }));
    lines.extend(
        cluster
            .policy
            .max_monthly_cost
            .map(|cost| fact(theme, "Spending", format!("at most ${cost}/mo"))),
    );
    let has_balancer = cluster.bill.is_some_and(|bill| bill.load_balancer.is_some());
    Panel {
        note: if has_balancer { "bill with load balancer" } else { "" }.to_owned(),
        ..Panel::new(&title, lines)
    }
}
