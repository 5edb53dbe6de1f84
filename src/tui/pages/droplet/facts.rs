//! The text of a droplet's page. Each value is either in a chart or here.

use ratatui::style::Stylize;
use ratatui::text::{Line, Span};

use crate::control::worker::{DropletDetail, Quantity};
use crate::io::cloud::ActionStatus;
use crate::io::live::{Gauge, LiveSample, format_bytes};
use crate::model::cluster::{
    LabelledSeries, Member, Metric, Role, Size, Unit, elapsed, format_duration, is_reserved_tag,
};
use crate::model::findings::Level;
use crate::tui::format::{UNKNOWN, age, date, monthly_price};
use crate::tui::view::Context;
use crate::tui::widgets::{fact, value};

const MAX_DISKS: usize = 3;
const BAR_WIDTH: u8 = 8;

/// Returns all lines, the most useful first.
pub fn lines(
    context: &Context,
    member: &Member,
    sample: Option<&LiveSample>,
) -> Vec<Line<'static>> {
    let id = member.droplet.id;
    // The recording has neither the size nor the addresses of a removed droplet.
    let exists = context.current_droplet(id).is_some();
    let is_replay = context.is_replay();
    let detail =
        context.cluster.detail.as_deref().filter(|detail| detail.droplet == id && !is_replay);

    let mut lines = vec![version(context, member)];
    if exists {
        lines.extend(machine(context, member));
    }
    if let Some(sample) = sample {
        lines.extend(live_values(context, sample));
    } else if let Some(detail) = detail {
        lines.extend(quantities(context, detail));
    }

    lines.push(fact(context.theme(), "ID", id.to_string()));
    if exists {
        lines.extend(labels(context, member));
    }
    if let Some(detail) = detail {
        lines.extend(actions(context, detail));
    }
    lines
}

fn version(context: &Context, Member { droplet, .. }: &Member) -> Line<'static> {
    let recorded = || context.recorded?.replay.lane(droplet.id)?.droplet.version.as_deref();
    let name =
        droplet.image.as_ref().map(|image| &*image.name).or_else(recorded).unwrap_or(UNKNOWN);
    fact(
        context.theme(),
        "Version",
        format!("{name}, created {} ago", age(elapsed(droplet.created_at, context.now))),
    )
}

fn join(parts: &[&str]) -> String {
    if parts.is_empty() { UNKNOWN.to_owned() } else { parts.join(", ") }
}

fn machine(context: &Context, member: &Member) -> [Line<'static>; 3] {
    let theme = context.theme();
    let droplet = &member.droplet;
    let size = &member.droplet.size;
    let role = if context.cluster.group.is_some() {
        "only watched"
    } else {
        match member.role {
            Role::Base => "base droplet, never removed",
            Role::Clone if droplet.is_protected(&context.cluster.spec) => {
                "protected clone, never removed"
            }
            Role::Clone => "clone",
            Role::Guest => "unmanaged, never changed by dropscale",
        }
    };

    let mut addresses: Vec<_> = droplet.addresses.iter().collect();
    addresses.sort_by_key(|address| !address.public);
    let public_first: Vec<&str> = addresses.iter().map(|address| &*address.ip).collect();

    [
        fact(theme, "Role", role),
        fact(theme, "Size", format!("{}, {}", describe_size(size), monthly_price(size))),
        fact(theme, "Addresses", join(&public_first)),
    ]
}

/// Returns the name of a size. The processors and the memory are added unless it has them.
fn describe_size(size: &Size) -> String {
    if size.slug.contains("vcpu") {
        return size.slug.clone();
    }
    let memory = match size.memory_mib {
        mib if mib % 1024 == 0 => format!("{} GB", mib / 1024),
        mib => format!("{mib} MB"),
    };
    format!("{} ({} vCPU, {memory})", size.slug, size.vcpus)
}

fn labels(context: &Context, member: &Member) -> [Line<'static>; 3] {
    let theme = context.theme();
    let droplet = &member.droplet;
    let observed_at =
        context.cluster.observation().map_or(context.now, |observation| observation.at);
    let last_sample = member
        .last_sample
        .map_or_else(|| "none".to_owned(), |at| format!("{} old", age(elapsed(at, observed_at))));
    let tags: Vec<&str> =
        droplet.tags.iter().map(String::as_str).filter(|tag| !is_reserved_tag(tag)).collect();
    [
        fact(theme, "Region", droplet.region.clone()),
        fact(theme, "Tags", join(&tags)),
        fact(theme, "Metrics", last_sample),
    ]
}

fn list(sample: &LiveSample, parts: &[(Gauge, &str)]) -> String {
    let value =
        |gauge: Gauge| sample.get(gauge).map_or(UNKNOWN.to_owned(), |value| gauge.format(value));
    parts
        .iter()
        .map(|(gauge, label)| format!("{} {label}", value(*gauge)))
        .collect::<Vec<_>>()
        .join(", ")
}

/// Returns what belongs beside the value of a live chart.
pub fn note(gauge: Gauge, sample: &LiveSample) -> String {
    match gauge {
        Gauge::Cpu => list(sample, &[(Gauge::Steal, "steal"), (Gauge::IoWait, "iowait")]),
        Gauge::Memory => list(sample, &[(Gauge::FreeMemory, "left")]),
        _ => list(sample, &[(Gauge::Inbound, "in")]),
    }
}

fn live_values(context: &Context, sample: &LiveSample) -> Vec<Line<'static>> {
    let pressure = [
        (Gauge::CpuPressure, "CPU"),
        (Gauge::MemoryPressure, "memory"),
        (Gauge::IoPressure, "I/O"),
    ];
    let mut lines = vec![
        fact(
            context.theme(),
            "Load",
            list(sample, &[(Gauge::Load, "per vCPU"), (Gauge::Connections, "connections")]),
        ),
        fact(context.theme(), "Waiting for", list(sample, &pressure)),
    ];

    lines.extend(live_disks(context, sample));
    lines
}

fn live_disks(context: &Context, sample: &LiveSample) -> Vec<Line<'static>> {
    let mut disks: Vec<_> = sample.disks.iter().collect();
    disks.sort_by(|left, right| {
        let read_only_first = right.is_read_only.cmp(&left.is_read_only);
        let fullest_first = right.percent().total_cmp(&left.percent());
        read_only_first.then(fullest_first)
    });

    let mut lines = Vec::new();
    for usage in disks.iter().take(MAX_DISKS) {
        let remark = if usage.is_read_only {
            "read-only".to_owned()
        } else {
            format!("{} left", format_bytes(usage.available_bytes))
        };
        lines.push(disk(context, &usage.path, usage.percent(), &remark));
    }
    lines
}

fn disk(context: &Context, path: &str, percent: f64, left: &str) -> Line<'static> {
    let theme = context.theme();
    let is_live = false;
    // A part of the bar is filled if the value is beyond its middle.
    let filled = (0..BAR_WIDTH)
        .filter(|part| (f64::from(*part) + 0.5) * 100.0 / f64::from(BAR_WIDTH) < percent)
        .count();
    Line::from(vec![
        Span::styled(format!("{:<11} ", format!("Disk {path}")), theme.label),
        Span::styled("━".repeat(filled), value::style(context, Metric::Disk, percent, is_live)),
        Span::styled("─".repeat(usize::from(BAR_WIDTH) - filled), theme.border),
        format!(" {percent:.0}%").into(),
        Span::styled(format!("  {left}"), theme.label),
    ])
}

/// Returns what is only fetched for this page, and has no chart.
fn quantities(context: &Context, detail: &DropletDetail) -> Vec<Line<'static>> {
    let mut lines = Vec::new();
    for system in detail.file_systems().into_iter().filter(|system| system.size > 0.0) {
        let left = format!("{} left", Unit::Gigabytes.format(system.size - system.used));
        lines.push(disk(context, &system.path, system.used / system.size * 100.0, &left));
    }

    for group in &detail.series {
        let title = match group.quantity {
            Quantity::FreeDisk | Quantity::DiskSize => continue,
            Quantity::Memory => "Memory",
            Quantity::Inbound => "Inbound",
        };
        let parts: Vec<String> =
            group.all.iter().filter_map(|series| newest_value(series, group.unit)).collect();
        lines.push(fact(context.theme(), title, parts.join(", ")));
    }
    lines
}

fn newest_value(series: &LabelledSeries, unit: Unit) -> Option<String> {
    let label = series.labels.values().cloned().collect::<Vec<_>>().join(" ");
    Some(format!("{} {label}", unit.format(series.samples.last()?.value)))
}

fn actions(context: &Context, detail: &DropletDetail) -> Vec<Line<'static>> {
    let theme = context.theme();
    let mut lines = vec![Line::default(), "Actions".bold().into()];
    for action in &detail.actions {
        let (level, result) = match action.status {
            ActionStatus::InProgress => (Level::Info, "running".to_owned()),
            ActionStatus::Errored => (Level::Error, "failed".to_owned()),
            ActionStatus::Completed => {
                let time = action.completed_at.map(|end| elapsed(action.started_at, end));
                (Level::Done, time.map_or_else(String::new, format_duration))
            }
        };
        lines.push(Line::from(vec![
            theme.mark(level),
            format!("{} ", action.kind).into(),
            Span::styled(
                format!("{result}  {}", date(action.started_at, &context.options.zone)),
                theme.label,
            ),
        ]));
    }

    if detail.actions.is_empty() {
        let text = if detail.actions_at.is_some() { "None recently" } else { UNKNOWN };
        lines.push(Line::styled(text, theme.label));
    }
    let problem =
        |text: &String| Line::from(vec![Span::styled("! ", theme.warning), text.clone().into()]);
    lines.extend(detail.problems.iter().map(problem));
    lines
}
