//! The upper half of a droplet's page while live samples are read: this second's values, and its programs.

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::text::Line;
use ratatui::widgets::Paragraph;

use crate::cluster::Member;
use crate::live::{Gauge, LiveSample};
use crate::ssh::check_running;
use crate::tui::Theme;
use crate::tui::format::UNKNOWN;
use crate::tui::view::Context;
use crate::tui::widgets::live::{draw_chart, notices};
use crate::tui::widgets::{draw_programs, fact};

const MIN_HEIGHT: u16 = 12;
const MAX_NOTICES: usize = 2;
const MAX_DISKS: usize = 3;

/// Draws the live values, and returns the rest of the area.
pub fn draw(frame: &mut Frame, area: Rect, context: &Context, member: &Member) -> Rect {
    let Some(live) = context.live.filter(|_| check_running(&member.droplet).is_ok()) else { return area };
    let lines = notices(context, Some(member.droplet.id), MAX_NOTICES);
    let height = |lines: &[Line]| Constraint::Length(u16::try_from(lines.len()).unwrap_or(0));
    let [top, rest] = Layout::vertical([Constraint::Length((area.height / 2).max(MIN_HEIGHT)), Constraint::Fill(1)])
        .spacing(1)
        .areas(area);
    let [text, top] = Layout::vertical([height(&lines), Constraint::Fill(1)]).areas(top);
    let has_notice = !lines.is_empty();
    frame.render_widget(Paragraph::new(lines), text);
    let [left, programs] = Layout::horizontal([Constraint::Fill(4), Constraint::Fill(3)]).spacing(2).areas(top);
    let sample = live.timeline.sample(&member.droplet);
    let lines = match &sample {
        Ok(sample) => facts(context.theme(), sample),
        Err(_) if has_notice => Vec::new(),
        Err(silence) => vec![fact(context.theme(), "Live", silence.to_string())],
    };
    let [chart, values] = Layout::vertical([Constraint::Fill(1), height(&lines)]).areas(left);
    draw_chart(frame, chart, context, Gauge::Cpu, Some(member));
    frame.render_widget(Paragraph::new(lines), values);
    if let Ok(sample) = sample {
        draw_programs(frame, programs, context, sample);
    }
    rest
}

fn facts(theme: &Theme, sample: &LiveSample) -> Vec<Line<'static>> {
    let value = |gauge: Gauge| sample.get(gauge).map_or(UNKNOWN.to_owned(), |value| gauge.format(value));
    let list = |parts: &[(Gauge, &str)]| {
        parts.iter().map(|(gauge, label)| format!("{} {label}", value(*gauge))).collect::<Vec<_>>().join(", ")
    };
    let mut lines = vec![
        fact(theme, "Load", list(&[(Gauge::Load, "per vCPU")])),
        fact(theme, "Waiting", list(&[(Gauge::Steal, "steal"), (Gauge::IoWait, "iowait")])),
        fact(
            theme,
            "Pressure",
            list(&[(Gauge::CpuPressure, "CPU"), (Gauge::MemoryPressure, "memory"), (Gauge::IoPressure, "I/O")]),
        ),
        fact(theme, "Memory", list(&[(Gauge::Memory, "used"), (Gauge::FreeMemory, "available")])),
        fact(theme, "Network", list(&[(Gauge::Inbound, "in"), (Gauge::Outbound, "out")])),
        fact(theme, "Connections", value(Gauge::Connections)),
    ];
    let mut disks: Vec<_> = sample.disks.iter().collect();
    disks.sort_by(|a, b| b.percent().total_cmp(&a.percent()));
    lines.extend(disks.iter().take(MAX_DISKS).map(|disk| fact(theme, "Disk", disk.summary())));
    lines
}
