//! Which droplets are listed, and in which order.

use std::cmp::Ordering;
use std::net::IpAddr;

use super::{busiest_program, version};
use crate::config::column::Column;
use crate::model::cluster::{Member, Outliers};
use crate::model::findings::Level;
use crate::tui::status::Status;
use crate::tui::status::figures::Figures;
use crate::tui::view::Context;
use crate::tui::widgets::Value;
use crate::tui::widgets::live::level;
use crate::util::text::{contains_ignoring_case, name_sort_key};

/// Returns the droplets that match the filter. In the past, these are the droplets of that moment.
pub(super) fn listed<'a>(context: &'a Context<'a>) -> Vec<&'a Member> {
    let mut members = Figures::at(context, context.moment()).members();
    let wanted = context.filter.trim().to_lowercase();
    members.retain(|member| matches(member, context, &wanted));
    members
}

pub(super) fn sort<'a>(
    members: Vec<&'a Member>,
    column: Column,
    context: &Context,
    outliers: &Outliers,
) -> Vec<&'a Member> {
    let key = |member| SortKey::new(member, column, context, outliers);
    let mut keyed: Vec<(SortKey, &Member)> =
        members.into_iter().map(|member| (key(member), member)).collect();
    keyed.sort_by(|(left, _), (right, _)| left.compare(right, context.settings.is_reversed));
    keyed.into_iter().map(|(_, member)| member).collect()
}

/// Names the order that droplets have until the user sorts them.
pub(super) fn describe_default(
    members: &[&Member],
    context: &Context,
    outliers: &Outliers,
) -> &'static str {
    let starts_with_problem =
        members.first().is_some_and(|first| importance(first, context, outliers) > 0);
    if starts_with_problem { "problems first, then oldest" } else { "oldest first" }
}

/// Returns true if a droplet's name, status, role, address or tags contain the filter text.
fn matches(member: &Member, context: &Context, wanted: &str) -> bool {
    let contains = |text: &str| contains_ignoring_case(text, wanted);
    wanted.is_empty()
        || contains(&member.droplet.name)
        || contains(&Status::of_droplet(member, context.cluster).text)
        || (member.stage().is_detached() && contains(member.stage_word()))
        || contains(member.role.word())
        || member.droplet.addresses.iter().any(|address| contains(&address.ip))
        || member.droplet.tags.iter().any(|tag| contains(tag))
}

/// Ranks errors above warnings, and those above a droplet that only differs from the others.
fn importance(member: &Member, context: &Context, outliers: &Outliers) -> u8 {
    // This skips the status of serving droplets, because there may be thousands.
    let mut worst = if member.serves() {
        Level::Info
    } else {
        Status::of_droplet(member, context.cluster).level
    };
    if let Some(live) = context.live {
        for anomaly in live.anomalies_of(member.droplet.id) {
            worst = worst.max(level(anomaly));
        }
    }

    match worst {
        Level::Error => 3,
        Level::Warning => 2,
        // The first row starts out selected, so `d` would propose a clone just for being busy.
        _ if context.mark_of(member.droplet.id).is_some() => 2,
        _ if outliers.is_extreme(member.droplet.id) => 1,
        _ => 0,
    }
}

/// What a droplet is sorted by. It is calculated once per droplet, because there may be thousands.
enum SortKey {
    Number(Option<f64>),
    Text(String),
    Address(Option<IpAddr>),
}

impl SortKey {
    fn new(member: &Member, column: Column, context: &Context, outliers: &Outliers) -> Self {
        match column {
            Column::Name => Self::Text(name_sort_key(&member.droplet.name.to_lowercase())),
            Column::Version => Self::Text(version(member, context).unwrap_or_default()),
            Column::Program => Self::Text(
                busiest_program(member, context).map_or_default(|program| program.name.to_string()),
            ),
            Column::Role => Self::Text(member.role.word().to_owned()),
            Column::Address => {
                Self::Address(member.droplet.public_ip().and_then(|address| address.parse().ok()))
            }
            Column::Status => {
                Self::worst_first(Status::of_droplet(member, context.cluster).level as u8)
            }
            Column::Note => Self::worst_first(importance(member, context, outliers)),
            Column::Metric(metric) => {
                Self::Number(Value::of_droplet(context, metric, member).get())
            }
            Column::Age => Self::Number(Some(-(member.droplet.created_at.as_millisecond() as f64))),
            Column::Price => Self::Number(member.droplet.size.price.map(|price| price.monthly)),
        }
    }

    fn worst_first(importance: u8) -> Self {
        Self::Number(Some(-f64::from(importance)))
    }

    fn is_unknown(&self) -> bool {
        matches!(self, Self::Number(None) | Self::Address(None))
    }

    /// Compares two sort keys. Unknown values come last in both directions.
    fn compare(&self, other: &Self, is_reversed: bool) -> Ordering {
        let ordering = match (self, other) {
            (Self::Number(Some(left)), Self::Number(Some(right))) => left.total_cmp(right),
            (Self::Address(Some(left)), Self::Address(Some(right))) => left.cmp(right),
            (Self::Text(left), Self::Text(right)) => left.cmp(right),
            _ => return self.is_unknown().cmp(&other.is_unknown()),
        };
        if is_reversed { ordering.reverse() } else { ordering }
    }
}
