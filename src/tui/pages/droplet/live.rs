//! What a droplet's page shows of a live sample. Each value is either in a chart or in the text.

use ratatui::text::Line;

use crate::io::live::{Gauge, LiveSample};
use crate::model::cluster::Member;
use crate::tui::Theme;
use crate::tui::format::UNKNOWN;
use crate::tui::view::Context;
use crate::tui::widgets::fact;
use crate::util::sort::Sort;

/// The values with a chart.
pub const GAUGES: [Gauge; 3] = [Gauge::Cpu, Gauge::Memory, Gauge::Outbound];

const MAX_DISKS: usize = 3;

pub fn sample<'a>(context: &Context<'a>, member: &Member) -> Option<&'a LiveSample> {
    context.live?.timeline.sample(&member.droplet).ok()
}

fn list(sample: &LiveSample, parts: &[(Gauge, &str)]) -> String {
    let value = |gauge: Gauge| sample.get(gauge).map_or(UNKNOWN.to_owned(), |value| gauge.format(value));
    parts.iter().map(|(gauge, label)| format!("{} {label}", value(*gauge))).collect::<Vec<_>>().join(", ")
}

/// Returns what belongs beside the value of a chart.
pub fn note(gauge: Gauge, sample: &LiveSample) -> String {
    match gauge {
        Gauge::Cpu => list(sample, &[(Gauge::Steal, "steal"), (Gauge::IoWait, "iowait")]),
        Gauge::Memory => list(sample, &[(Gauge::FreeMemory, "left")]),
        _ => String::new(),
    }
}

pub fn facts(theme: &Theme, sample: &LiveSample) -> Vec<Line<'static>> {
    let pressure = [(Gauge::CpuPressure, "CPU"), (Gauge::MemoryPressure, "memory"), (Gauge::IoPressure, "I/O")];
    let mut lines = vec![
        fact(theme, "Load", list(sample, &[(Gauge::Load, "per vCPU")])),
        fact(theme, "Pressure", list(sample, &pressure)),
        fact(theme, "Network", list(sample, &[(Gauge::Inbound, "in"), (Gauge::Connections, "connections")])),
    ];
    let mut disks: Vec<_> = sample.disks.iter().collect();
    disks.stable_sort_by(|a, b| b.is_read_only.cmp(&a.is_read_only).then(b.percent().total_cmp(&a.percent())));
    lines.extend(disks.iter().take(MAX_DISKS).map(|disk| fact(theme, "Disk", disk.summary())));
    lines
}
