//! A thin line for each droplet's life, in the colour of its version. Without a recording, only the
//! existing droplets are known.

use jiff::Timestamp;
use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};
use ratatui::widgets::Paragraph;
use unicode_width::UnicodeWidthStr;

use super::Comparison;
use crate::control::recording::{Lane, LaneState};
use crate::model::cluster::{DropletId, Health, Member, Stage, elapsed};
use crate::tui::format::{UNKNOWN, fit_name};
use crate::tui::widgets::{Period, note, panel};

const MAX_NAME: usize = 16;

pub struct VersionLane<'a> {
    name: &'a str,
    version: String,
    is_new: bool,
    created_at: Timestamp,
    /// `None` if it is deleted.
    member: Option<&'a Member>,
    recorded: Option<&'a Lane>,
}

impl VersionLane<'_> {
    fn deleted_by(&self) -> Option<Timestamp> {
        if self.member.is_some() { None } else { self.recorded?.gone_by }
    }

    fn state_in(&self, period: Period, column: usize, columns: usize) -> Option<LaneState> {
        let next_start = period.start_of(column + 1, columns);
        let is_last_column = next_start.is_none();
        let end = next_start.unwrap_or(Timestamp::MAX);
        let recorded = match (self.recorded, period.start_of(column, columns)) {
            (Some(lane), Some(start)) => lane.condition(start, end),
            _ => None,
        };

        match self.member {
            Some(member) if is_last_column => Some(current_state(member)),
            // A droplet that is still starting has been so all along. For the others, the current
            // state says nothing about the past.
            Some(member) if recorded.is_none() && member.is_pending() => {
                Some(current_state(member))
            }
            _ => recorded,
        }
    }
}

fn current_state(member: &Member) -> LaneState {
    match member.stage() {
        Stage::InService if member.health == Health::Unhealthy => LaneState::Failing,
        Stage::InService => LaneState::Serving,
        _ => LaneState::Outside,
    }
}

/// Returns at most `count` lanes in their order. The new version matters most, and deleted droplets
/// of the old one least.
fn most_important<'a>(lanes: &'a [VersionLane<'a>], count: usize) -> Vec<&'a VersionLane<'a>> {
    let mut indices: Vec<usize> = (0..lanes.len()).collect();
    indices.sort_by_key(|index| (!lanes[*index].is_new, lanes[*index].member.is_none()));
    indices.truncate(count);
    indices.sort_unstable();
    indices.into_iter().map(|index| &lanes[index]).collect()
}

fn column_width<'a>(texts: impl Iterator<Item = &'a str>) -> usize {
    texts.map(UnicodeWidthStr::width).max().unwrap_or(0).min(MAX_NAME)
}

fn label(text: &str, width: usize, style: Style) -> Span<'static> {
    Span::styled(format!("{:<width$}  ", fit_name(text, width)), style)
}

impl<'a> Comparison<'a> {
    /// Returns the existing droplets, and those that were deleted since the release has started.
    pub fn lanes(&self) -> Vec<VersionLane<'a>> {
        let members = self.observation.members.iter();
        let mut lanes: Vec<VersionLane> =
            members.map(|member| self.existing_lane(member)).collect();
        if let Some(past) = self.context.recorded {
            let period = self.charts().period();
            let deleted = past.replay.lanes.iter().filter(|lane| self.was_deleted_in(period, lane));
            lanes.extend(deleted.map(|lane| self.deleted_lane(lane)));
        }

        // The base droplet comes first, then the oldest.
        lanes.sort_by_key(|lane| {
            let is_base = lane.member.map(|member| member.droplet.id) == self.observation.base;
            (!is_base, lane.created_at.as_second(), lane.name)
        });
        lanes
    }

    fn existing_lane(&self, member: &'a Member) -> VersionLane<'a> {
        let version = self.observation.image_of(member).map(|id| self.observation.image_name(id));
        let is_base = self.observation.base == Some(member.droplet.id);
        VersionLane {
            name: &member.droplet.name,
            version: version.unwrap_or_else(|| UNKNOWN.to_owned()),
            is_new: self.new.clones.contains(&member) || (self.new.has_base && is_base),
            created_at: member.droplet.created_at,
            member: Some(member),
            recorded: self.context.recorded.and_then(|past| past.replay.lane(member.droplet.id)),
        }
    }

    fn deleted_lane(&self, lane: &'a Lane) -> VersionLane<'a> {
        VersionLane {
            name: &lane.droplet.name,
            version: lane.droplet.version.clone().unwrap_or_else(|| UNKNOWN.to_owned()),
            is_new: self.is_of_new_version(lane),
            created_at: Timestamp::from_second(lane.droplet.created_at).unwrap_or_default(),
            member: None,
            recorded: Some(lane),
        }
    }

    fn was_deleted_in(&self, period: Period, lane: &Lane) -> bool {
        let Some(gone_by) = lane.gone_by else { return false };
        let is_recent = gone_by > self.record.at && elapsed(gone_by, period.end) < period.range;
        is_recent && self.observation.member(DropletId(lane.droplet.id)).is_none()
    }

    pub fn draw_lanes(&self, frame: &mut Frame, area: Rect, lanes: &[VersionLane]) {
        let theme = self.context.theme();
        let block = panel(self.context.theme(), "Droplets".bold());
        let inner = block.inner(area);
        let period = self.charts().period();
        let name_width = column_width(lanes.iter().map(|lane| lane.name));
        let version_width = column_width(lanes.iter().map(|lane| lane.version.as_str()));
        let columns = usize::from(inner.width).saturating_sub(name_width + version_width + 4);

        let mut rows = Vec::new();
        for lane in most_important(lanes, inner.height.into()) {
            let name_style = if lane.member.is_some() { Style::new().bold() } else { theme.label };
            let version_style = if lane.is_new { theme.capacity } else { theme.label };
            let mut spans = vec![
                label(lane.name, name_width, name_style),
                label(&lane.version, version_width, version_style),
            ];
            spans.extend(self.cells(lane, period, columns));
            rows.push(Line::from(spans));
        }

        let count = if rows.len() < lanes.len() {
            format!("{} of {}", rows.len(), lanes.len())
        } else {
            String::new()
        };
        let block = block.title(note(Span::styled(count, theme.label)));
        frame.render_widget(Paragraph::new(rows).block(block), area);
    }

    fn cells(&self, lane: &VersionLane, period: Period, columns: usize) -> Vec<Span<'static>> {
        let theme = self.context.theme();
        let color = if lane.is_new { theme.capacity } else { theme.calm };
        let created = period.column_of(lane.created_at, columns).unwrap_or(0);
        let deleted = lane.deleted_by().and_then(|at| period.column_of(at, columns));

        let mut cells = vec![Span::raw(" "); columns];
        let lifetime = created..deleted.unwrap_or(columns);
        for column in lifetime {
            cells[column] = match lane.state_in(period, column, columns) {
                Some(LaneState::Outside) => Span::styled("╌", color),
                Some(LaneState::Failing) => Span::styled("━", theme.error),
                Some(LaneState::Serving) | None => {
                    Span::styled(if lane.is_new { "━" } else { "─" }, color)
                }
            };
        }

        if let Some(column) = deleted {
            let was_rejected = lane.is_new && self.failure().is_some();
            cells[column] = if was_rejected {
                Span::styled("✗", theme.error)
            } else {
                Span::styled("▼", theme.label)
            };
        }
        cells
    }
}
