//! Everything about one droplet: its metrics, its properties, and what was done to it.

mod facts;

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::Line;
use serde_json::json;

use super::droplets::droplet_hints;
use super::logs::LogTail;
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation, PageName};
use crate::io::live::{Gauge, LiveSample};
use crate::io::logs::ParsedBatch;
use crate::model::cluster::{Advice, DropletId, Member, Metric};
use crate::model::findings::{Level, Notice};
use crate::tui::export::Records;
use crate::tui::overlays::confirm;
use crate::tui::status::Status;
use crate::tui::view::{Context, Effect, Hint, Settings, View};
use crate::tui::widgets::live::{draw_chart, move_in_time, notices, time_hints};
use crate::tui::widgets::{
    Charts, PAGE_ROWS, draw_notes_within, draw_programs, droplet_metrics, panel, scrolled,
    scrolled_text, value,
};
use crate::util::text::clean;

/// From this width on, the charts are beside the properties.
const WIDE: u16 = 76;

/// The minimum width of a chart, in columns.
const MIN_CHART_WIDTH: u16 = 34;
const MIN_CHART_HEIGHT: u16 = 6;

const MAX_NOTICES: usize = 2;

/// The live values with a chart.
const GAUGES: [Gauge; 3] = [Gauge::Cpu, Gauge::Memory, Gauge::Outbound];

/// From this height on, the page follows the logs while it shows live values.
const MIN_HEIGHT_WITH_LOGS: u16 = 28;

const MAX_NOTE_ROWS: u16 = 3;

pub struct DropletPage {
    id: DropletId,
    scroll: u16,
    /// Whether the charts have the API's samples although there are live ones.
    shows_history: bool,
    /// The logs, once the page has had room for them.
    logs: Option<LogTail>,
}

/// Returns what can be copied of a droplet, the most useful text first.
fn copyable_texts(member: &Member) -> Vec<(&'static str, String)> {
    let droplet = &member.droplet;
    let mut texts = Vec::new();
    let mut add = |label, text: &str| texts.push((label, clean(text).into_owned()));

    if let Some(address) = member.droplet.public_ip() {
        add("public address", address);
    }
    if let Some(address) = droplet.addresses.iter().find(|address| !address.public) {
        add("private address", &address.ip);
    }
    add("name", &droplet.name);
    add("id", &droplet.id.to_string());
    let tags = droplet.tags.join(",");
    if !tags.is_empty() {
        add("tags", &tags);
    }
    texts
}

/// Returns the address of a droplet, or its name as long as it has no address.
pub(super) fn best_copyable_text(
    id: Option<DropletId>,
    context: &Context,
) -> Option<(&'static str, String)> {
    copyable_texts(context.member(id?)?).into_iter().next()
}

impl DropletPage {
    pub fn new(id: DropletId) -> Self {
        Self { id, scroll: 0, shows_history: false, logs: None }
    }

    fn member<'a>(&self, context: &'a Context) -> Option<&'a Member> {
        context.member(self.id)
    }

    /// Returns what is wrong with the droplet, for the top of the page.
    fn notes(&self, context: &Context) -> Vec<Line<'static>> {
        let mut lines = notices(context, Some(self.id), MAX_NOTICES);
        // Findings only describe the present.
        if context.past().is_none() {
            let findings = context.cluster.findings().iter();
            let mut problems: Vec<(Level, Advice)> = Vec::new();
            for finding in findings.filter(|finding| finding.droplet == Some(self.id)) {
                let is_worked_on = context.is_worked_on(self.id);
                let text = if is_worked_on { finding.what() } else { finding.message() };
                problems.push((finding.level(), text));
            }
            if let Some(observation) = context.cluster.observation()
                && let Some(notice) = Notice::waiting_base(observation)
                && notice.droplet == Some(self.id)
            {
                problems.push((notice.level, notice.message()));
            }

            for (level, text) in problems {
                let symbol = context.theme().mark(level);
                lines.push(context.highlight(vec![symbol, context.advise(&text).into()]));
            }
        }
        lines
    }

    /// Returns true if a key switches between the API's samples and the live ones, which count as
    /// the shortest period.
    fn switches_source(&self, action: KeyAction, context: &Context) -> bool {
        let [(_, shortest), ..] = Settings::RANGES;
        let is_at_boundary = match action {
            KeyAction::LongerRange => !self.shows_history,
            KeyAction::ShorterRange => !self.shows_history || context.settings.range <= shortest,
            _ => false,
        };
        is_at_boundary
            && self.member(context).and_then(|member| live_sample(context, member)).is_some()
    }

    fn draw_facts(
        &mut self,
        frame: &mut Frame,
        area: Rect,
        context: &Context,
        member: &Member,
        lines: &[Line],
    ) {
        let theme = context.theme();
        let mut title = vec![member.droplet.name.clone().bold()];
        if !context.is_replay() {
            title.extend([" ".into(), Status::of_shown_droplet(member, context).span(theme)]);
        }

        let mut block = panel(theme, title);
        if context.live.is_none() {
            let hint = format!(
                " {}: programs and logs, over SSH ",
                context.first_key(KeyContext::Page, KeyAction::Page(PageName::Live))
            );
            block = block.title_bottom(Line::styled(hint, theme.label).right_aligned());
        }

        let inner = block.inner(area);
        frame.render_widget(block, area);
        scrolled_text(frame, inner, context, lines, &mut self.scroll);
    }

    /// Draws the logs at the bottom, if they are shown. Returns the area above them.
    fn draw_logs(
        &mut self,
        frame: &mut Frame,
        area: Rect,
        context: &Context,
        has_logs: bool,
    ) -> Rect {
        let logs_height = if has_logs { area.height * 3 / 10 } else { 0 };
        let [above, logs_area] =
            Layout::vertical([Constraint::Fill(1), Constraint::Length(logs_height)]).areas(area);

        if has_logs {
            let logs = self.logs.take().unwrap_or_default();
            logs.draw(frame, logs_area, context);
            self.logs = Some(logs);
        } else if context.live.is_none() {
            // Hidden logs are only kept while there is live data.
            self.logs = None;
        }
        above
    }
}

fn live_sample<'a>(context: &Context<'a>, member: &Member) -> Option<&'a LiveSample> {
    context.live?.timeline.sample(&member.droplet).ok()
}

impl View for DropletPage {
    fn title(&self, context: &Context) -> Option<String> {
        Some(self.member(context)?.droplet.name.clone())
    }

    fn hints(&self, context: &Context) -> Vec<Hint> {
        let mut hints = vec![KeyAction::Ssh.hint(), KeyAction::Logs.hint()];
        hints.extend(time_hints(context));
        let changes = droplet_hints(Some(self.id), context);
        let is_clone = changes.iter().any(|(action, _)| *action == KeyAction::Replace);
        hints.extend(changes);
        if is_clone {
            hints.push(KeyAction::Operate(KeyOperation::Down).hint());
        }
        hints.extend([
            KeyAction::Copy.hint(),
            KeyAction::ShorterRange.hint(),
            KeyAction::LongerRange.hint(),
        ]);
        hints
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        if let Some(effects) = move_in_time(action, context) {
            return Some(effects);
        }
        if self.switches_source(action, context) {
            self.shows_history = action == KeyAction::LongerRange;
            return Some(Vec::new());
        }

        if let KeyAction::Operate(operation) = action {
            return Some(confirm(operation, Some(self.id)));
        }
        self.scroll = scrolled(self.scroll, action, PAGE_ROWS)?;
        Some(Vec::new())
    }

    fn update(&mut self, context: &Context) -> Vec<Effect> {
        if context.cluster.observation().is_none() || self.member(context).is_some() {
            return Vec::new();
        }
        vec![Effect::Close, Effect::info("The droplet no longer exists")]
    }

    fn droplet(&self) -> Option<DropletId> {
        Some(self.id)
    }

    fn inspected_droplet(&self) -> Option<DropletId> {
        Some(self.id)
    }

    fn followed_logs(&self, context: &Context) -> Option<DropletId> {
        // The logs need a login, as the live values do.
        let is_logged_in = context.live.is_some_and(|live| !live.is_recorded());
        if is_logged_in && self.logs.is_some() { Some(self.id) } else { None }
    }

    fn add_logs(&mut self, batch: ParsedBatch) {
        if let Some(logs) = &mut self.logs {
            logs.add(batch);
        }
    }

    fn copy(&self, context: &Context) -> Vec<(&'static str, String)> {
        self.member(context).map_or_default(copyable_texts)
    }

    fn export(&self, context: &Context) -> Option<(String, Records)> {
        let member = self.member(context)?;
        let series: Vec<_> = Metric::ALL
            .into_iter()
            .filter_map(|metric| {
                Some((metric, value::series(context.cluster, metric, Some(member))?))
            })
            .collect();

        let mut times: Vec<_> = series
            .iter()
            .flat_map(|(_, series)| series.samples())
            .map(|sample| sample.at)
            .collect();
        times.sort_unstable();
        times.dedup();

        let rows = times.into_iter().map(|at| {
            let mut row = vec![json!(at)];
            row.extend(series.iter().map(|(_, series)| json!(series.at(at))));
            row
        });
        let names = ["at"].into_iter().chain(series.iter().map(|(metric, _)| metric.key()));
        Some((member.droplet.name.clone(), Records::new(names, rows)))
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let Some(member) = self.member(context) else { return };
        let sample = if self.shows_history { None } else { live_sample(context, member) };

        let below_notes =
            draw_notes_within(frame, area, context, MAX_NOTE_ROWS, &self.notes(context));

        let has_logs =
            sample.is_some() && !context.is_replay() && area.height >= MIN_HEIGHT_WITH_LOGS;
        let body = self.draw_logs(frame, below_notes, context, has_logs);

        let facts_area = match sample {
            Some(sample) => draw_live(frame, body, context, member, sample),
            None => draw_history(frame, body, context, member),
        };
        self.draw_facts(frame, facts_area, context, member, &facts::lines(context, member, sample));
    }
}

/// Returns the places of as many charts as fit. The first one is the largest.
fn place_charts(area: Rect, count: usize) -> Vec<Rect> {
    // The first chart has a row to itself.
    let columns = usize::from(area.width / MIN_CHART_WIDTH).clamp(1, 2);
    let mut remaining = count - 1;
    let max_lower_rows = usize::from(area.height / MIN_CHART_HEIGHT).saturating_sub(1);
    let lower_rows = remaining.div_ceil(columns).min(max_lower_rows);

    let mut heights = vec![Constraint::Fill(5)];
    heights.extend(vec![Constraint::Fill(4); lower_rows]);
    let rows = Layout::vertical(heights).split(area);

    let mut places = vec![rows[0]];
    for row in &rows[1..] {
        let in_row = columns.min(remaining);
        remaining -= in_row;
        places.extend(Layout::horizontal(vec![Constraint::Fill(1); in_row]).split(*row).iter());
    }
    places
}

/// Returns the area of the charts, and that of the text beside or below them.
fn split_body(area: Rect) -> [Rect; 2] {
    if area.width >= WIDE {
        let text_width = (area.width * 2 / 5).clamp(42, 66);
        Layout::horizontal([Constraint::Fill(1), Constraint::Length(text_width)]).areas(area)
    } else {
        Layout::vertical([Constraint::Length(area.height * 2 / 5), Constraint::Fill(1)]).areas(area)
    }
}

/// Draws the live charts and the programs. Returns the area that is left.
fn draw_live(
    frame: &mut Frame,
    area: Rect,
    context: &Context,
    member: &Member,
    sample: &LiveSample,
) -> Rect {
    let [charts, side] = split_body(area);
    let places = place_charts(charts, GAUGES.len());
    for (gauge, place) in GAUGES.into_iter().zip(&places) {
        draw_chart(frame, *place, context, gauge, Some(member), facts::note(gauge, sample));
    }

    // Beside the charts, the programs line up with the first chart.
    let lines_up = area.width >= WIDE && places.len() > 1;
    let height = if lines_up { places[0].height } else { side.height * 2 / 5 };
    let [programs, rest] =
        Layout::vertical([Constraint::Length(height), Constraint::Fill(1)]).areas(side);
    draw_programs(frame, programs, context, (member.droplet.id, sample));
    rest
}

/// Draws the charts of the API's samples, CPU first. Returns the area that is left.
fn draw_history(frame: &mut Frame, area: Rect, context: &Context, member: &Member) -> Rect {
    let [charts, rest] = split_body(area);
    let mut metrics: Vec<Metric> = droplet_metrics().collect();
    metrics.sort_by_key(|metric| *metric != Metric::Cpu);
    for (metric, place) in metrics.iter().zip(place_charts(charts, metrics.len())) {
        Charts::new(context).metric(frame, place, *metric, Some(member));
    }
    rest
}
