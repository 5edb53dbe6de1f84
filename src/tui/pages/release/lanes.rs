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
use crate::util::sort::Sort;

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

impl<'a> Comparison<'a> {
    /// Returns the existing droplets, and those that were deleted since the release has started.
    pub fn lanes(&self) -> Vec<VersionLane<'a>> {
        let (seen, replay) = (self.observation, self.context.recorded.map(|past| &*past.replay));
        let existing = seen.members.iter().map(|member| VersionLane {
            name: &member.droplet.name,
            version: seen
                .image_of(member)
                .map_or_else(|| UNKNOWN.to_owned(), |image| seen.image_name(image)),
            is_new: self.new.clones.contains(&member)
                || (self.new.has_base && seen.base == Some(member.droplet.id)),
            created_at: member.droplet.created_at,
            member: Some(member),
            recorded: replay.and_then(|replay| replay.lane(member.droplet.id)),
        });
        let period = self.charts().period();
        let is_deleted = |lane: &&Lane| {
            let is_recent = lane
                .gone_by
                .is_some_and(|at| at > self.record.at && elapsed(at, period.end) < period.range);
            is_recent && seen.member(DropletId(lane.droplet.id)).is_none()
        };
        let deleted =
            replay.into_iter().flat_map(|replay| &replay.lanes).filter(is_deleted).map(|lane| {
                VersionLane {
                    name: &lane.droplet.name,
                    version: lane.droplet.version.clone().unwrap_or_else(|| UNKNOWN.to_owned()),
                    is_new: self.is_of_new_version(lane),
                    created_at: Timestamp::from_second(lane.droplet.created_at).unwrap_or_default(),
                    member: None,
                    recorded: Some(lane),
                }
            });
        let mut lanes: Vec<VersionLane> = existing.chain(deleted).collect();
        lanes.stable_sort_by_key(|lane| {
            (
                lane.member.map(|it| it.droplet.id) != seen.base,
                lane.created_at.as_second(),
                lane.name,
            )
        });
        lanes
    }

    pub fn draw_lanes(&self, frame: &mut Frame, area: Rect, lanes: &[VersionLane]) {
        let (theme, block) = (self.context.theme(), panel(self.context.theme(), "Droplets".bold()));
        let (inner, period) = (block.inner(area), self.charts().period());
        // If not all fit, the new version comes first, and deleted droplets of the old one last.
        let mut shown: Vec<(usize, &VersionLane)> = lanes.iter().enumerate().collect();
        shown.stable_sort_by_key(|(_, lane)| (!lane.is_new, lane.member.is_none()));
        shown.truncate(inner.height.into());
        shown.stable_sort_by_key(|(place, _)| *place);
        let widest = |width: fn(&VersionLane) -> usize| {
            lanes.iter().map(width).max().unwrap_or(0).min(MAX_NAME)
        };
        let (names, versions) =
            (widest(|lane| lane.name.width()), widest(|lane| lane.version.width()));
        let columns = usize::from(inner.width).saturating_sub(names + versions + 4);
        let line = |(_, lane): &(usize, &VersionLane)| {
            let name = if lane.member.is_some() { Style::new().bold() } else { theme.label };
            let version = if lane.is_new { theme.capacity } else { theme.label };
            let labels = [(lane.name, names, name), (&lane.version, versions, version)];
            let labels = labels.map(|(text, width, style)| {
                Span::styled(format!("{:<width$}  ", fit_name(text, width)), style)
            });
            labels.into_iter().chain(self.cells(lane, period, columns)).collect()
        };
        let count = if shown.len() < lanes.len() {
            format!("{} of {}", shown.len(), lanes.len())
        } else {
            String::new()
        };
        let block = block.title(note(Span::styled(count, theme.label)));
        frame.render_widget(
            Paragraph::new(shown.iter().map(line).collect::<Vec<Line>>()).block(block),
            area,
        );
    }

    fn cells(&self, lane: &VersionLane, period: Period, columns: usize) -> Vec<Span<'static>> {
        let theme = self.context.theme();
        let color = if lane.is_new { theme.capacity } else { theme.calm };
        let born = period.column_of(lane.created_at, columns).unwrap_or(0);
        let gone = lane
            .recorded
            .filter(|_| lane.member.is_none())
            .and_then(|it| period.column_of(it.gone_by?, columns));
        let now = lane.member.map(|member| match member.stage() {
            Stage::InService if member.health == Health::Unhealthy => LaneState::Failing,
            Stage::InService => LaneState::Serving,
            _ => LaneState::Outside,
        });
        let cell = |column: usize| {
            let [start, end] = [column, column + 1].map(|column| period.start_of(column, columns));
            let recorded =
                lane.recorded.and_then(|it| it.condition(start?, end.unwrap_or(Timestamp::MAX)));
            // Only the present of a droplet is known without a recording, so an earlier failure is
            // not drawn.
            let state = if end.is_none() {
                now.or(recorded)
            } else {
                recorded.or(now.filter(|_| lane.member.is_some_and(Member::is_pending)))
            };
            match state {
                _ if Some(column) == gone && lane.is_new && self.failure().is_some() => {
                    Span::styled("✗", theme.error)
                }
                _ if Some(column) == gone => Span::styled("▼", theme.label),
                _ if column < born || gone.is_some_and(|gone| column > gone) => " ".into(),
                Some(LaneState::Outside) => Span::styled("╌", color),
                Some(LaneState::Failing) => Span::styled("━", theme.error),
                Some(LaneState::Serving) | None => {
                    Span::styled(if lane.is_new { "━" } else { "─" }, color)
                }
            }
        };
        (0..columns).map(cell).collect()
    }
}
