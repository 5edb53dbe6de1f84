//! Whether autoscaling is worth it: the droplets of the known past, their cost, and that of always
//! having the most.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use ratatui::text::{Line, Span};

use super::Panel;
use crate::control::backtest::savings::mean_price;
use crate::model::cluster::{Sample, ScalingRecord, Series, elapsed};
use crate::model::policy::droplets_as_planned;
use crate::tui::format::{age, at_least};
use crate::tui::theme::MetricLimits;
use crate::tui::view::Context;
use crate::tui::widgets::{Period, fact, value};
use crate::util::amount::dollars;

/// A time during which the number of droplets did not change.
struct Stretch {
    droplets: f64,
    duration: Duration,
}

/// Returns each number of droplets with the time for which it lasted. Scaling records only fill in
/// the time before the charts, because they miss the droplets that a release adds for a while.
fn stretches(context: &Context, end: Timestamp) -> Vec<Stretch> {
    let charted = context.cluster.history.serving.samples();
    let charts_start = charted.first().map_or(end, |first| first.at);
    let mut counts = counts_from_records(&context.cluster.log);
    counts.retain(|count| count.at < charts_start);
    counts.extend(charted);

    let mut stretches = Vec::new();
    for (index, count) in counts.iter().enumerate() {
        let until = counts.get(index + 1).map_or(end, |next| next.at.min(end));
        let duration = elapsed(count.at, until);
        if !duration.is_zero() {
            stretches.push(Stretch { droplets: count.value, duration });
        }
    }
    stretches
}

/// Returns the count after each scaling. The present count says nothing about that, because a release
/// changes it without a scaling record.
fn counts_from_records(records: &[ScalingRecord]) -> Vec<Sample> {
    let mut counts = Vec::new();
    for (index, record) in records.iter().enumerate() {
        // If an addition has failed, the next scaling starts from fewer droplets.
        let count = records.get(index + 1).map_or(record.to, |next| next.from.min(record.to));
        counts.push(Sample { at: record.at, value: count as f64 });
    }
    counts
}

/// The shortest history from which monthly costs and savings are estimated.
const MIN_TIME_FOR_SAVINGS: Duration = Duration::from_mins(45);

/// Returns the range of droplet counts in this period, and the monthly cost at their average.
fn savings(context: &Context, stretches: &[Stretch], total: Duration) -> Vec<Line<'static>> {
    let theme = context.theme();
    let least = stretches.iter().map(|stretch| stretch.droplets).fold(f64::MAX, f64::min);
    let most = stretches.iter().map(|stretch| stretch.droplets).fold(0.0, f64::max);
    if most <= least {
        return vec![fact(theme, "Droplets", format!("always {most:.0}"))];
    }

    let mean = stretches
        .iter()
        .map(|stretch| stretch.droplets * stretch.duration.div_duration_f64(total))
        .sum::<f64>();
    let mut lines =
        vec![fact(theme, "Droplets", format!("{least:.0} to {most:.0}, {mean:.1} on average"))];

    if total >= MIN_TIME_FOR_SAVINGS
        && let Some(price) = context.cluster.observation().and_then(mean_price)
    {
        lines.extend(cost_lines(context, mean, most, price.monthly));
    }
    lines
}

/// Compares the cost of the mean number of droplets with that of always running the peak number.
fn cost_lines(
    context: &Context,
    mean_count: f64,
    peak_count: f64,
    monthly_price: f64,
) -> [Line<'static>; 3] {
    let theme = context.theme();
    let cost = (mean_count * monthly_price).round();
    let peak_cost = (peak_count * monthly_price).round();
    let saved_percent = (1.0 - mean_count / peak_count) * 100.0;

    let fixed = format!("{}/mo for {peak_count:.0} droplets", dollars(peak_cost));
    let saved = format!("{}/mo, or {saved_percent:.0}%", dollars(peak_cost - cost));
    [
        fact(theme, "Cost", format!("about {}/mo at this rate", dollars(cost))),
        fact(theme, "Fixed size", Span::styled(fixed, theme.label)),
        fact(theme, "Saved", Span::styled(saved, theme.ok)),
    ]
}

/// Returns how many droplets would have kept all metrics at their targets.
fn needed_droplets(context: &Context) -> Series {
    let policy = &context.cluster.policy;
    let mut needed = BTreeMap::new();
    for metric in policy.targets.keys() {
        let Some(means) = value::means(context, *metric) else { continue };
        for sample in means.samples() {
            if let Some(serving) = value::serving_at(context.cluster, sample.at)
                && let Some(count) = droplets_as_planned(policy, *metric, sample.value, serving)
            {
                let highest = needed.entry(sample.at).or_insert(count);
                *highest = count.max(*highest);
            }
        }
    }
    Series::new(needed.into_iter().map(|(at, value)| Sample { at, value }))
}

/// Says for how long the droplets were clearly too few, as far as the metrics go back.
fn shortage(context: &Context, total: Duration) -> Option<Line<'static>> {
    let needed = needed_droplets(context);
    let first = needed.samples().first()?;
    let last = needed.last()?;
    let covered = age(elapsed(first.at, last.at));

    let short = time_with_too_few(context, needed.samples(), total);

    let period =
        if covered == age(total) { String::new() } else { format!(" in the last {covered}") };
    let text = if short.is_zero() {
        format!("none{period}").into()
    } else {
        let text = format!("too few droplets for {}{period}", age(short));
        Span::styled(text, context.theme().warning)
    };
    Some(fact(context.theme(), "Shortage", text))
}

/// Returns for how long fewer droplets were serving than were needed.
fn time_with_too_few(context: &Context, needed: &[Sample], total: Duration) -> Duration {
    // A gap in the samples is not a shortage, so each sample counts for at most one step plus 2% of
    // the period.
    let max_interval = total / 50 + context.cluster.policy.metrics_step;
    let mut short = Duration::ZERO;
    for pair in needed.windows(2) {
        if let [previous, need] = pair
            && let Some(serving) = value::serving_at(context.cluster, need.at)
            && need.value > serving * MetricLimits::TOLERANCE
        {
            short += elapsed(previous.at, need.at).min(max_interval);
        }
    }
    short
}

pub fn panel(context: &Context) -> Panel {
    let cluster = context.cluster;
    let theme = context.theme();
    let stretches = stretches(context, Period::new(context).end);
    let total: Duration = stretches.iter().map(|stretch| stretch.duration).sum();
    let (title, mut lines) = match total {
        Duration::ZERO => ("Costs".to_owned(), Vec::new()),
        _ => (format!("Last {}", age(total)), savings(context, &stretches, total)),
    };
    lines.extend(shortage(context, total));

    if let Some(bill) = cluster.bill {
        let [so_far, forecast] = [bill.so_far, bill.forecast].map(|amount| at_least(&bill, amount));
        let label = Span::styled(
            format!("{:<12}", bill.month.strftime("%b bill").to_string()),
            theme.label,
        );
        let mut amounts = format!("{so_far} so far, {forecast} by its end");
        if bill.load_balancer.is_some() {
            amounts += ", with the load balancer";
        }
        lines.push(Line::from(vec![label, amounts.into()]));
    }
    if let Some(cost) = cluster.policy.max_monthly_cost {
        lines.push(fact(theme, "Spending", format!("at most ${cost}/mo")));
    }

    Panel::new(&title, lines)
}
