//! Everything about one droplet: its metrics, its properties, and what was done to it.

mod live;

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::Paragraph;
use serde_json::json;

use crate::config::keymap::KeyAction;
use crate::control::scaling::{Change, OperationKind};
use crate::control::worker::{DropletDetail, FileSystem, Quantity};
use crate::io::cloud::ActionStatus;
use crate::io::live::LiveSample;
use crate::model::cluster::{
    DropletId, LabelledSeries, Member, Metric, Role, Unit, dollars, elapsed, format_duration, is_reserved_tag,
};
use crate::model::findings::Level;
use crate::tui::export::Records;
use crate::tui::format::{UNKNOWN, age, date};
use crate::tui::overlays::confirm;
use crate::tui::status::Status;
use crate::tui::view::{Context, Effect, Hint, Settings, View};
use crate::tui::widgets::live::{draw_chart, move_in_time, notices, time_hints};
use crate::tui::widgets::{
    Charts, draw_programs, droplet_metrics, fact, indented, panel, public_address, rows_of, scrollbar, scrolled_text,
    value,
};
use crate::util::sort::Sort;

/// From this width on, the charts are beside the properties.
const WIDE: u16 = 76;

/// The columns and rows of a chart at least.
const MIN_CHART: (u16, u16) = (34, 6);

const MAX_NOTICES: usize = 2;

pub struct DropletPage {
    id: DropletId,
    scroll: u16,
    /// Whether the charts have the API's samples although there are live ones.
    shows_history: bool,
}

/// Returns what can be copied of a droplet, the most useful text first.
pub fn copyable_texts(member: &Member) -> Vec<(&'static str, String)> {
    let droplet = &member.droplet;
    let private = droplet.addresses.iter().find(|address| !address.public).map(|address| address.ip.clone());
    let texts = [
        ("public address", public_address(member).map(str::to_owned)),
        ("private address", private),
        ("name", Some(droplet.name.clone())),
        ("id", Some(droplet.id.to_string())),
        ("tags", Some(droplet.tags.join(",")).filter(|tags| !tags.is_empty())),
    ];
    texts.into_iter().filter_map(|(label, text)| Some((label, crate::util::text::clean(&text?).into_owned()))).collect()
}

impl DropletPage {
    pub fn new(id: DropletId) -> Self {
        Self { id, scroll: 0, shows_history: false }
    }

    fn member<'a>(&self, context: &'a Context) -> Option<&'a Member> {
        context.member(self.id)
    }

    fn lines(&self, context: &Context, member: &Member, sample: Option<&LiveSample>) -> Vec<Line<'static>> {
        let theme = context.theme();
        let findings = context.cluster.findings.iter().filter(|finding| finding.droplet == Some(self.id));
        let mut lines: Vec<Line> = findings
            .map(|finding| {
                let (symbol, style) = theme.level(finding.level());
                Line::from(vec![Span::styled(format!("{symbol} "), style), context.complete(&finding.text()).into()])
            })
            .collect();
        if !lines.is_empty() {
            lines.push(Line::default());
        }
        let detail = context.cluster.detail.as_deref().filter(|detail| detail.droplet == self.id);
        lines.extend(match sample {
            Some(sample) => live::facts(theme, sample),
            None => detail.map(|detail| quantities(context, detail)).unwrap_or_default(),
        });
        lines.extend(properties(context, member));
        lines.extend(detail.into_iter().flat_map(|detail| actions(context, detail)));
        lines
    }
}

fn properties(context: &Context, member: &Member) -> Vec<Line<'static>> {
    let theme = context.theme();
    let droplet = &member.droplet;
    let size = &droplet.size;
    let role = match member.role {
        _ if context.cluster.group.is_some() => "only watched",
        Role::Base => "base droplet, never removed",
        Role::Clone if droplet.is_protected(&context.cluster.spec) => "protected clone, never removed",
        Role::Clone => "clone",
        Role::Guest => "guest, never changed by dropscale",
    };
    let price = size.price.map_or(UNKNOWN.to_owned(), |price| format!("{}/mo", dollars(price.monthly)));
    let memory = match size.memory_mib {
        mib if mib % 1024 == 0 => format!("{} GB", mib / 1024),
        mib => format!("{mib} MB"),
    };
    let join = |parts: Vec<String>| if parts.is_empty() { UNKNOWN.to_owned() } else { parts.join(", ") };
    let addresses = |is_public| {
        let matching = droplet.addresses.iter().filter(move |address| address.public == is_public);
        join(matching.map(|address| address.ip.clone()).collect())
    };
    let created = format!("{} ago", age(elapsed(droplet.created_at, context.now)));
    let observed_at = context.cluster.observation.as_ref().map_or(context.now, |observation| observation.at);
    let last_sample =
        member.last_sample.map_or_else(|| "none".to_owned(), |at| format!("{} old", age(elapsed(at, observed_at))));
    vec![
        fact(theme, "Role", role),
        fact(theme, "Size", format!("{}, {price}", size.slug)),
        fact(theme, "", format!("{} vCPU, {memory}, {} GB disk", size.vcpus, size.disk_gib)),
        fact(theme, "Public IP", addresses(true)),
        fact(theme, "Private IP", addresses(false)),
        fact(theme, "Region", droplet.region.clone()),
        fact(theme, "Image", droplet.image.as_ref().map_or(UNKNOWN.to_owned(), |image| image.name.clone())),
        fact(theme, "Created", created),
        fact(theme, "Metrics", last_sample),
        fact(theme, "ID", droplet.id.to_string()),
        fact(theme, "Tags", join(droplet.tags.iter().filter(|tag| !is_reserved_tag(tag)).cloned().collect())),
    ]
}

/// Returns what is only fetched for this page, and has no chart.
fn quantities(context: &Context, detail: &DropletDetail) -> Vec<Line<'static>> {
    let theme = context.theme();
    let disk = |disk: FileSystem| {
        let (used, size) = (Unit::Gigabytes.format_number(disk.used), Unit::Gigabytes.format(disk.size));
        format!("{used} of {size} used on {}", disk.path)
    };
    let mut lines: Vec<Line> = detail.file_systems().into_iter().map(|it| fact(theme, "Disk", disk(it))).collect();
    for group in &detail.series {
        let title = match group.quantity {
            Quantity::FreeDisk | Quantity::DiskSize => continue,
            Quantity::Memory => "Memory",
            Quantity::Inbound => "Inbound",
        };
        let part = |series: &LabelledSeries| {
            let label = series.labels.values().cloned().collect::<Vec<_>>().join(" ");
            Some(format!("{} {label}", group.unit.format(series.samples.last()?.value)))
        };
        lines.push(fact(theme, title, group.all.iter().filter_map(part).collect::<Vec<_>>().join(", ")));
    }
    lines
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
        let (symbol, style) = theme.level(level);
        lines.push(Line::from(vec![
            Span::styled(format!("{symbol} "), style),
            format!("{} ", action.kind).into(),
            Span::styled(format!("{result}  {}", date(action.started_at, &context.options.zone)), theme.label),
        ]));
    }
    if detail.actions.is_empty() {
        let text = if detail.actions_at.is_some() { "None recently" } else { UNKNOWN };
        lines.push(Line::styled(text, theme.label));
    }
    let problem = |text: &String| Line::from(vec![Span::styled("! ", theme.warning), text.clone().into()]);
    lines.extend(detail.problems.iter().map(problem));
    lines
}

impl View for DropletPage {
    fn title(&self, context: &Context) -> Option<String> {
        Some(self.member(context)?.droplet.name.clone())
    }

    fn hints(&self, context: &Context) -> Vec<Hint> {
        let is_possible = |kind: &&OperationKind| {
            let change = Change::of_key(kind.key, Some(self.id)).filter(|change| change.droplet() == Some(self.id));
            change.and_then(|change| context.cluster.plan_change(&change)).is_some_and(|plan| plan.is_ok())
        };
        let changes = OperationKind::ALL.into_iter().chain([OperationKind::REBOOT]).filter(is_possible);
        let changes = changes.map(|kind| (KeyAction::Operate(kind.key), kind.button));
        let others = [(KeyAction::Copy, "copy"), (KeyAction::ShorterRange, ""), (KeyAction::LongerRange, "time range")];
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
        if is_switch && self.member(context).and_then(|member| live::sample(context, member)).is_some() {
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

    fn copy(&self, context: &Context) -> Vec<(&'static str, String)> {
        self.member(context).map(copyable_texts).unwrap_or_default()
    }

    fn export(&self, context: &Context) -> Option<(String, Records)> {
        let member = self.member(context)?;
        let series: Vec<_> = Metric::ALL
            .into_iter()
            .filter_map(|metric| Some((metric, value::series(context.cluster, metric, Some(member))?)))
            .collect();
        let mut times: Vec<_> =
            series.iter().flat_map(|(_, series)| series.samples()).map(|sample| sample.at).collect();
        times.sort_unstable();
        times.dedup();
        let row = |at| [json!(at)].into_iter().chain(series.iter().map(|(_, series)| json!(series.at(at)))).collect();
        let names = ["at"].into_iter().chain(series.iter().map(|(metric, _)| metric.key()));
        Some((member.droplet.name.clone(), Records::new(names, times.into_iter().map(row))))
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let Some(member) = self.member(context) else { return };
        let sample = live::sample(context, member).filter(|_| !self.shows_history);
        let notices = notices(context, Some(self.id), MAX_NOTICES);
        let [top, area] = Layout::vertical([Constraint::Length(rows_of(&notices)), Constraint::Fill(1)]).areas(area);
        frame.render_widget(Paragraph::new(notices), indented(top));
        let [charts, side] = if area.width >= WIDE {
            Layout::horizontal([Constraint::Fill(1), Constraint::Length((area.width * 2 / 5).clamp(42, 66))])
                .areas(area)
        } else {
            Layout::vertical([Constraint::Length(area.height * 2 / 5), Constraint::Fill(1)]).areas(area)
        };
        let lines = self.lines(context, member, sample);
        let programs = sample.map_or(0, |_| side.height.saturating_sub(rows_of(&lines) + 2).max(side.height * 2 / 5));
        let [programs, facts] = Layout::vertical([Constraint::Length(programs), Constraint::Fill(1)]).areas(side);
        if let Some(sample) = sample {
            for (gauge, place) in live::GAUGES.into_iter().zip(place_charts(charts, live::GAUGES.len())) {
                draw_chart(frame, place, context, gauge, Some(member), live::note(gauge, sample));
            }
            draw_programs(frame, programs, context, sample);
        } else {
            let mut metrics: Vec<Metric> = droplet_metrics().collect();
            metrics.stable_sort_by_key(|metric| *metric != Metric::Cpu);
            for (metric, place) in metrics.iter().zip(place_charts(charts, metrics.len())) {
                Charts::new(context).metric(frame, place, *metric, Some(member));
            }
        }
        let status = Status::of_droplet(member, context.cluster).span(context.theme());
        let block = panel(context.theme(), vec![member.droplet.name.clone().bold(), " ".into(), status]);
        let inner = block.inner(facts);
        frame.render_widget(block, facts);
        let total = scrolled_text(frame, inner, &lines, &mut self.scroll);
        scrollbar(frame, context.theme(), inner, self.scroll.into(), inner.height.into(), total);
    }
}

/// Returns the places of as many charts as fit. The first one is the largest.
fn place_charts(area: Rect, count: usize) -> Vec<Rect> {
    let columns = usize::from(area.width / MIN_CHART.0).clamp(1, 2);
    let rows = (count - 1).div_ceil(columns).min(usize::from(area.height / MIN_CHART.1).saturating_sub(1));
    let heights = [Constraint::Fill(3)].into_iter().chain(vec![Constraint::Fill(2); rows]);
    let mut left = count;
    let split = |(index, row): (usize, &Rect)| {
        let here = if index == 0 { 1 } else { columns.min(left) };
        left -= here;
        Layout::horizontal(vec![Constraint::Fill(1); here]).split(*row).to_vec()
    };
    Layout::vertical(heights).split(area).iter().enumerate().flat_map(split).collect()
}
