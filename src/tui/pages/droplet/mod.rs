//! Everything about one droplet: its metrics, its properties, and what was done to it.

mod facts;

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::Paragraph;
use serde_json::json;

use super::logs::LogTail;
use crate::config::keymap::{KeyAction, KeyContext};
use crate::control::scaling::{Change, OperationKind};
use crate::io::live::{Gauge, LiveSample};
use crate::io::logs::LogBatch;
use crate::model::cluster::{DropletId, Member, Metric};
use crate::model::findings::Level;
use crate::tui::export::Records;
use crate::tui::live::Live;
use crate::tui::overlays::confirm;
use crate::tui::status::Status;
use crate::tui::view::{Context, Effect, Hint, Settings, View};
use crate::tui::widgets::live::{draw_chart, move_in_time, notices, time_hints};
use crate::tui::widgets::{
    Charts, draw_programs, droplet_metrics, indented, panel, public_address, rows_of, scrollbar,
    scrolled_text, value, wrap,
};
use crate::util::sort::Sort;

/// From this width on, the charts are beside the properties.
const WIDE: u16 = 76;

/// The columns and rows of a chart at least.
const MIN_CHART: (u16, u16) = (34, 6);

const MAX_NOTICES: usize = 2;

/// The live values with a chart.
const GAUGES: [Gauge; 3] = [Gauge::Cpu, Gauge::Memory, Gauge::Outbound];

/// From this height on, the page follows the logs while it shows live values.
const MIN_HEIGHT_WITH_LOGS: u16 = 30;

pub struct DropletPage {
    id: DropletId,
    scroll: u16,
    /// Whether the charts have the API's samples although there are live ones.
    shows_history: bool,
    /// The logs, once the page has had room for them.
    logs: Option<LogTail>,
}

/// Returns what can be copied of a droplet, the most useful text first.
pub fn copyable_texts(member: &Member) -> Vec<(&'static str, String)> {
    let droplet = &member.droplet;
    let private =
        droplet.addresses.iter().find(|address| !address.public).map(|address| address.ip.clone());
    let texts = [
        ("public address", public_address(member).map(str::to_owned)),
        ("private address", private),
        ("name", Some(droplet.name.clone())),
        ("id", Some(droplet.id.to_string())),
        ("tags", Some(droplet.tags.join(",")).filter(|tags| !tags.is_empty())),
    ];
    texts
        .into_iter()
        .filter_map(|(label, text)| Some((label, crate::util::text::clean(&text?).into_owned())))
        .collect()
}

impl DropletPage {
    pub fn new(id: DropletId) -> Self {
        Self { id, scroll: 0, shows_history: false, logs: None }
    }

    fn member<'a>(&self, context: &'a Context) -> Option<&'a Member> {
        context.member(self.id)
    }

    /// Returns what is wrong with the droplet, for the top of the page.
    fn headline(&self, context: &Context, width: u16) -> Vec<Line<'static>> {
        let is_present = context.past().is_none();
        let findings = context
            .cluster
            .findings
            .iter()
            .filter(|finding| is_present && finding.droplet == Some(self.id));
        let findings = findings.map(|finding| {
            let (symbol, style) = context.theme().level(finding.level());
            Line::from(vec![
                Span::styled(format!("{symbol} "), style),
                context.complete(&finding.text()).into(),
            ])
        });
        notices(context, Some(self.id), MAX_NOTICES)
            .into_iter()
            .chain(findings)
            .flat_map(|line| wrap(&line, width))
            .collect()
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
        let is_recorded = context.live.is_some_and(Live::is_recorded);
        let status = (!is_recorded)
            .then(|| [" ".into(), Status::of_droplet(member, context.cluster).span(theme)]);
        let mut block = panel(
            theme,
            [member.droplet.name.clone().bold()]
                .into_iter()
                .chain(status.into_iter().flatten())
                .collect::<Line>(),
        );
        if context.live.is_none() {
            let hint = format!(
                " {}: programs and logs, over SSH ",
                context.key(KeyContext::Page, KeyAction::Page("live"))
            );
            block = block.title_bottom(Line::styled(hint, theme.label).right_aligned());
        }
        let inner = block.inner(area);
        frame.render_widget(block, area);
        let total = scrolled_text(frame, inner, lines, &mut self.scroll);
        scrollbar(frame, theme, inner, self.scroll.into(), inner.height.into(), total);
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
        let is_possible = |kind: &&OperationKind| {
            let change = Change::of_key(kind.key, Some(self.id))
                .filter(|change| change.droplet() == Some(self.id));
            change
                .and_then(|change| context.cluster.plan_change(&change))
                .is_some_and(|plan| plan.is_ok())
        };
        let changes =
            OperationKind::ALL.into_iter().chain([OperationKind::REBOOT]).filter(is_possible);
        let changes = changes.map(|kind| (KeyAction::Operate(kind.key), kind.button));
        let others = [
            (KeyAction::Copy, "copy"),
            (KeyAction::ShorterRange, ""),
            (KeyAction::LongerRange, "time range"),
        ];
        [(KeyAction::Ssh, "ssh"), (KeyAction::Logs, "logs")]
            .into_iter()
            .chain(time_hints(context).iter().copied())
            .chain(changes)
            .chain(others)
            .collect()
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        if let Some(effects) = move_in_time(action, context) {
            return Some(effects);
        }
        // Live samples are the shortest period.
        let is_shortest = !self.shows_history || context.settings.range <= Settings::RANGES[0].1;
        let is_switch = (action == KeyAction::LongerRange && !self.shows_history)
            || (action == KeyAction::ShorterRange && is_shortest);
        if is_switch
            && self.member(context).and_then(|member| live_sample(context, member)).is_some()
        {
            self.shows_history = action == KeyAction::LongerRange;
            return Some(Vec::new());
        }
        self.scroll = match action {
            KeyAction::Operate(key) => return Some(confirm(key, Some(self.id))),
            KeyAction::Up => self.scroll.saturating_sub(1),
            KeyAction::Down => self.scroll.saturating_add(1),
            KeyAction::First => 0,
            KeyAction::Last => u16::MAX,
            _ => return None,
        };
        Some(Vec::new())
    }

    fn update(&mut self, context: &Context) -> Vec<Effect> {
        if context.cluster.observation.is_none() || self.member(context).is_some() {
            return Vec::new();
        }
        vec![Effect::Close, Effect::Toast(Level::Info, "The droplet no longer exists".to_owned())]
    }

    fn droplet(&self) -> Option<DropletId> {
        Some(self.id)
    }

    fn inspected_droplet(&self) -> Option<DropletId> {
        Some(self.id)
    }

    fn followed_logs(&self, context: &Context) -> Option<DropletId> {
        // The logs need a login, as the live values do.
        self.logs.as_ref().and(context.live).filter(|live| !live.is_recorded()).map(|_| self.id)
    }

    fn add_logs(&mut self, batch: LogBatch) {
        if let Some(logs) = &mut self.logs {
            logs.add(batch);
        }
    }

    fn copy(&self, context: &Context) -> Vec<(&'static str, String)> {
        self.member(context).map(copyable_texts).unwrap_or_default()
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
        let row = |at| {
            [json!(at)]
                .into_iter()
                .chain(series.iter().map(|(_, series)| json!(series.at(at))))
                .collect()
        };
        let names = ["at"].into_iter().chain(series.iter().map(|(metric, _)| metric.key()));
        Some((member.droplet.name.clone(), Records::new(names, times.into_iter().map(row))))
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let Some(member) = self.member(context) else { return };
        let sample = live_sample(context, member).filter(|_| !self.shows_history);
        let headline = self.headline(context, indented(area).width);
        let [top, area] = Layout::vertical([
            Constraint::Length(rows_of(&headline).min(area.height / 3)),
            Constraint::Fill(1),
        ])
        .areas(area);
        frame.render_widget(Paragraph::new(headline), indented(top));
        let has_logs = sample.is_some()
            && top.height + area.height >= MIN_HEIGHT_WITH_LOGS
            && !context.live.is_some_and(Live::is_recorded);
        let [area, logs] = Layout::vertical([
            Constraint::Fill(1),
            Constraint::Length(if has_logs { area.height * 3 / 10 } else { 0 }),
        ])
        .areas(area);
        if has_logs {
            self.logs.get_or_insert_default().draw(frame, logs, context);
        } else if context.live.is_none() {
            self.logs = None;
        }
        let [charts, side] = if area.width >= WIDE {
            Layout::horizontal([
                Constraint::Fill(1),
                Constraint::Length((area.width * 2 / 5).clamp(42, 66)),
            ])
            .areas(area)
        } else {
            Layout::vertical([Constraint::Length(area.height * 2 / 5), Constraint::Fill(1)])
                .areas(area)
        };
        let places = place_charts(charts, GAUGES.len());
        // Beside the charts, the borders line up with those of the first one.
        let programs = sample.map_or(0, |_| {
            if area.width >= WIDE && places.len() > 1 {
                places[0].height
            } else {
                side.height * 2 / 5
            }
        });
        let [programs, facts] =
            Layout::vertical([Constraint::Length(programs), Constraint::Fill(1)]).areas(side);
        if let Some(sample) = sample {
            for (gauge, place) in GAUGES.into_iter().zip(places) {
                draw_chart(frame, place, context, gauge, Some(member), facts::note(gauge, sample));
            }
            draw_programs(frame, programs, context, (self.id, sample));
        } else {
            let mut metrics: Vec<Metric> = droplet_metrics().collect();
            metrics.stable_sort_by_key(|metric| *metric != Metric::Cpu);
            for (metric, place) in metrics.iter().zip(place_charts(charts, metrics.len())) {
                Charts::new(context).metric(frame, place, *metric, Some(member));
            }
        }
        self.draw_facts(frame, facts, context, member, &facts::lines(context, member, sample));
    }
}

/// Returns the places of as many charts as fit. The first one is the largest.
fn place_charts(area: Rect, count: usize) -> Vec<Rect> {
    let columns = usize::from(area.width / MIN_CHART.0).clamp(1, 2);
    let rows =
        (count - 1).div_ceil(columns).min(usize::from(area.height / MIN_CHART.1).saturating_sub(1));
    let heights = [Constraint::Fill(5)].into_iter().chain(vec![Constraint::Fill(4); rows]);
    let mut left = count;
    let split = |(index, row): (usize, &Rect)| {
        let here = if index == 0 { 1 } else { columns.min(left) };
        left -= here;
        Layout::horizontal(vec![Constraint::Fill(1); here]).split(*row).to_vec()
    };
    Layout::vertical(heights).split(area).iter().enumerate().flat_map(split).collect()
}
