//! The human-readable output of commands.

mod decision;

use std::fmt::Write;
use std::time::Duration;

use jiff::Timestamp;
use unicode_width::UnicodeWidthStr;

use crate::app::program::console::{Ink, Style, safe};
use crate::app::program::json::StatusValues;
use crate::config::{Config, Origin, Setting};
use crate::control::next::outlook;
use crate::control::scaling::Plan;
use crate::control::worker::Evaluation;
use crate::io::cloud::ApiRequest;
use crate::model::cluster::{
    Cost, Health, Member, Metric, Observation, Price, Scope, elapsed, format_duration, plural,
};
use crate::model::findings::{Level, SetupMistake, group_findings};
use crate::model::policy::{Policy, Rule};
use crate::model::release::{NextStep, ReleaseProgress};
use crate::util::text::{fit, fit_name, wrap_words};

/// A cell of a table, with its colour.
pub type Cell = (String, Option<Ink>);

/// The narrowest column after it was shortened.
const MIN_WIDTH: usize = 8;

/// Optional columns stay as long as they leave this much room for a text that is wrapped.
const MIN_WRAPPED_WIDTH: usize = 40;

/// The space after a column.
const SPACING: usize = 2;

/// A table whose columns are as wide as their widest cell. In a narrow terminal, columns are left
/// out or shortened.
pub struct TextTable {
    rows: Vec<Vec<Cell>>,
    /// The title of the column that is shortened. Times and numbers never are.
    flexible: &'static str,
    /// The titles of the columns that are left out before that.
    optional: &'static [&'static str],
    /// Whether the text of the flexible column continues in the next line instead.
    wraps: bool,
    /// How many rows [`Self::render_new`] has returned.
    rendered: usize,
}

impl TextTable {
    pub fn new(titles: &[&str]) -> Self {
        Self {
            rows: vec![
                titles.iter().map(|title| ((*title).to_owned(), Some(Ink::Faint))).collect(),
            ],
            rendered: 0,
            flexible: "",
            optional: &[],
            wraps: false,
        }
    }

    /// In a narrow terminal, leaves out the optional columns, the first one first, and then
    /// shortens another one.
    #[must_use]
    pub fn fitted(self, flexible: &'static str, optional: &'static [&'static str]) -> Self {
        Self { flexible, optional, ..self }
    }

    /// Like [`Self::fitted`], but no text of the flexible column is lost.
    #[must_use]
    pub fn wrapped(self, flexible: &'static str, optional: &'static [&'static str]) -> Self {
        Self { wraps: true, ..self.fitted(flexible, optional) }
    }

    /// Leaves out a column.
    #[must_use]
    pub fn without(mut self, title: &str) -> Self {
        if let Some(column) = self.rows[0].iter().position(|(name, _)| name == title) {
            for row in &mut self.rows {
                row.remove(column);
            }
        }
        self
    }

    pub fn row(&mut self, cells: Vec<Cell>) {
        self.rows.push(cells);
    }

    pub fn render(&self, style: Style) -> String {
        self.render_from(0, style)
    }

    /// Returns the rows that were added since the last call.
    pub fn render_new(&mut self, style: Style) -> String {
        let rendered = std::mem::replace(&mut self.rendered, self.rows.len());
        self.render_from(rendered, style)
    }

    fn render_from(&self, first: usize, style: Style) -> String {
        let width = |column: usize| {
            self.rows.iter().filter_map(|row| Some(row.get(column)?.0.width())).max()
        };
        let mut widths: Vec<usize> = (0..).map_while(width).collect();
        if let Some(limit) = style.width {
            self.fit(&mut widths, limit);
        }
        let mut text = String::new();
        for row in self.rows[first..].iter().flat_map(|row| self.lines_of(row, &widths)) {
            let mut line = String::new();
            for ((cell, ink), width) in row.iter().zip(&widths).filter(|(_, width)| **width > 0) {
                let cell =
                    if cell.width() > *width { shorten(cell, *width, style) } else { cell.clone() };
                let padding = " ".repeat(width.saturating_sub(cell.width()) + SPACING);
                let cell = ink.map_or_else(|| cell.clone(), |ink| style.paint(ink, &cell));
                line = line + &cell + &padding;
            }
            let _ = writeln!(text, "{}", line.trim_end());
        }
        text
    }
}

impl TextTable {
    fn lines_of(&self, row: &[Cell], widths: &[usize]) -> Vec<Vec<Cell>> {
        let column =
            self.rows[0].iter().position(|(name, _)| name == self.flexible).filter(|_| self.wraps);
        let Some((column, (text, ink))) =
            column.and_then(|column| Some((column, row.get(column)?)))
        else {
            return vec![row.to_vec()];
        };
        let line = |(index, part)| {
            let mut cells = if index == 0 { row.to_vec() } else { vec![plain(""); column + 1] };
            cells[column] = (part, *ink);
            cells
        };
        wrap_words(text, widths[column]).into_iter().enumerate().map(line).collect()
    }

    /// Makes the columns fit. The width of those that are left out becomes 0.
    fn fit(&self, widths: &mut [usize], limit: usize) {
        let excess = |widths: &[usize]| {
            let used: usize =
                widths.iter().filter(|width| **width > 0).map(|width| width + SPACING).sum();
            used.saturating_sub(limit + SPACING)
        };
        let column = |title: &str| self.rows[0].iter().position(|(name, _)| name == title);
        let flexible = column(self.flexible).filter(|_| self.wraps);
        let spare = flexible.map_or(0, |column| widths[column].saturating_sub(MIN_WRAPPED_WIDTH));
        for title in self.optional {
            if excess(widths) > spare
                && let Some(column) = column(title)
            {
                widths[column] = 0;
            }
        }
        let excess = excess(widths);
        if let Some(column) = column(self.flexible) {
            widths[column] =
                widths[column].saturating_sub(excess).max(MIN_WIDTH.min(widths[column]));
        }
    }
}

fn shorten(cell: &str, width: usize, style: Style) -> String {
    // Names differ at their end.
    let short = if cell.contains(' ') { fit(cell, width) } else { fit_name(cell, width) };
    if style.ascii { short.replace('…', "~") } else { short }
}

/// The age of data, in seconds or more.
fn age(since: Timestamp, now: Timestamp) -> String {
    format_duration(Duration::from_secs(elapsed(since, now).as_secs()))
}

/// A cell without colour.
pub fn plain(text: impl Into<String>) -> Cell {
    (text.into(), None)
}

pub fn colored(text: impl Into<String>, ink: Ink) -> Cell {
    (text.into(), Some(ink))
}

/// A cell for a value that may be missing.
pub fn or_unknown(text: Option<String>) -> Cell {
    plain(text.unwrap_or_else(|| "unknown".to_owned()))
}

/// Returns a line that starts with the word for its level, such as "warning".
pub fn finding_line(importance: Level, text: &str, style: Style) -> String {
    let (word, ink) = level(importance);
    format!("{}: {}\n", style.paint(ink, word), safe(text, style))
}

/// Formats the price of a droplet.
pub fn price(price: Option<Price>) -> String {
    price.map_or_else(|| "unknown".to_owned(), |price| format!("${:.2}/mo", price.monthly))
}

pub fn cost(cost: Cost) -> String {
    let at_least = if cost.unknown > 0 { "at least " } else { "" };
    format!("{at_least}${:.2}/mo", cost.monthly)
}

pub fn status(
    StatusValues { evaluation, spec, policy, usage, command_flags, certificates }: StatusValues<'_>,
    style: Style,
) -> String {
    let Evaluation { observation, decision, findings, policy: in_force } = evaluation;
    let dot = if style.ascii { "-" } else { "·" };
    let balancer = observation
        .load_balancer
        .as_ref()
        .map_or("no load balancer", |balancer| balancer.name.as_str());
    let region =
        observation.base_member().map_or("no base droplet", |base| base.droplet.region.as_str());
    let mut text = format!(
        "{}  {region} {dot} {}, {} serving (min {}, max {}) {dot} {} {dot} {}\n",
        style.paint(Ink::Strong, &safe(&spec.name, style)),
        plural(observation.count(), "droplet"),
        observation.serving().count(),
        in_force.min,
        in_force.max,
        safe(balancer, style),
        cost(observation.cost()),
    );
    if let Some(next) = next_limits(policy, observation) {
        let _ = writeln!(text, "Next limits: {next}");
    }
    text.push('\n');
    text += &decision::rules(decision, style);
    text.push('\n');
    text += &members(observation, &decision.rules, style).render(style);
    text += &decision::note_on_values(decision, spec.timing.metrics_window, style);
    text.push('\n');
    text += &decision::sentence(decision, observation, style);
    let situation = evaluation.situation(spec);
    if let Some(remark) = outlook(decision, situation).remark(situation) {
        let _ = writeln!(text, "{}", safe(&command_flags.complete(&remark), style));
    }
    if let Some(forecast) = decision.forecast {
        let _ = writeln!(text, "Forecast: {forecast}");
    }
    if let Some((errors, _)) = observation.cluster_reading(Metric::Errors) {
        let _ = writeln!(
            text,
            "{}: {} of all responses",
            Metric::Errors.title(),
            Metric::Errors.format(errors.value)
        );
    }
    if observation.release.is_some() {
        let release = ReleaseProgress::new(observation, spec, in_force);
        // A finding says why it is blocked.
        let step = (!matches!(release.step, NextStep::Blocked(_)))
            .then(|| format!("Release: {}", release.text));
        for line in step.into_iter().chain([release.serving()]) {
            let _ = writeln!(text, "{}", safe(&command_flags.complete(&line), style));
        }
    }
    let groups =
        group_findings(findings.iter()).into_iter().map(|group| (group.level(), group.text()));
    let mistake = evaluation.mistake().map(|mistake| (SetupMistake::LEVEL, mistake.text()));
    for (importance, found) in
        certificates.iter().map(|it| (it.level, it.text())).chain(groups).chain(mistake)
    {
        let ((word, ink), found) = (level(importance), command_flags.complete(&found));
        let _ = writeln!(text, "{}: {}", style.paint(ink, word), safe(&found, style));
    }
    let requests =
        format!("{} of {} API requests left this hour", usage.hour_left, usage.hour_limit);
    let _ = writeln!(text, "{}", style.paint(Ink::Faint, &requests));
    text
}

pub fn next_limits(policy: &Policy, observation: &Observation) -> Option<String> {
    let (at, limits) = policy.next_limits(observation)?;
    let is_soon = elapsed(observation.at, at.timestamp()) < Duration::from_secs(6 * 86_400);
    Some(format!(
        "{limits} from {}",
        at.strftime(if is_soon { "%a %H:%M %Z" } else { "%a %Y-%m-%d %H:%M %Z" })
    ))
}

/// The word and the colour for a level.
pub fn level(level: Level) -> (&'static str, Ink) {
    match level {
        Level::Done => ("ok", Ink::Good),
        Level::Info => ("note", Ink::Faint),
        Level::Warning => ("warning", Ink::Warning),
        Level::Error => ("error", Ink::Bad),
    }
}

/// Returns the table of droplets, with the metrics that are known or have a rule.
pub fn members(observation: &Observation, rules: &[Rule], style: Style) -> TextTable {
    let is_shown = |metric: &Metric| {
        let has_data =
            observation.members.iter().any(|member| member.readings.contains_key(metric));
        metric.scope() == Scope::Droplet
            && (has_data || rules.iter().any(|rule| rule.metric == *metric))
    };
    let metrics: Vec<Metric> = Metric::ALL.into_iter().filter(is_shown).collect();
    let mut titles = vec!["DROPLET", "ID", "ROLE", "STATUS", "HEALTH"];
    titles.extend(metrics.iter().map(|metric| metric.short_title()));
    titles.extend(["DATA AGE", "PRICE"]);
    titles.extend(if style.wide { &["SIZE", "CREATED", "ADDRESSES"][..] } else { &[] });
    let optional = &["DATA AGE", "ROLE", "ID", "DISK", "FREE", "LOAD"];
    let mut table = TextTable::new(&titles).fitted("DROPLET", optional);
    for member in &observation.members {
        let droplet = &member.droplet;
        let (missing, no_data) = if member.is_sampled { ("?", "no data") } else { ("-", "-") };
        let age =
            member.last_sample.map_or_else(|| no_data.to_owned(), |at| age(at, observation.at));
        let reading = |metric: &Metric| {
            member.readings.get(metric).map(|reading| metric.format(reading.value))
        };
        let mut cells = vec![
            plain(safe(&droplet.name, style)),
            plain(droplet.id.to_string()),
            plain(member.role.word()),
            plain(member.stage_word()),
            health(member),
        ];
        cells.extend(
            metrics
                .iter()
                .map(|metric| plain(reading(metric).unwrap_or_else(|| missing.to_owned()))),
        );
        cells.extend([plain(age), plain(price(droplet.size.price))]);
        if style.wide {
            let addresses: Vec<&str> =
                droplet.addresses.iter().map(|address| address.ip.as_str()).collect();
            let created_at = droplet.created_at.strftime("%Y-%m-%d %H:%MZ").to_string();
            cells.extend(
                [&droplet.size.slug, &created_at, &addresses.join(", ")]
                    .map(|text| plain(safe(text, style))),
            );
        }
        table.row(cells);
    }
    table
}

fn health(member: &Member) -> Cell {
    match (member.attached, member.health_now()) {
        (false, _) => ("detached".to_owned(), Some(Ink::Warning)),
        (true, Health::Healthy) => ("healthy".to_owned(), Some(Ink::Good)),
        (true, Health::Unhealthy) => ("unhealthy".to_owned(), Some(Ink::Bad)),
        (true, Health::Unknown) => plain("unknown"),
    }
}

pub fn info(
    config: &Config,
    token_origin: &str,
    observation: &Observation,
    style: Style,
) -> String {
    let missing = || "not found".to_owned();
    let base = observation.base_member().map(|member| &member.droplet);
    let balancer = observation.load_balancer.as_ref();
    let no_balancer =
        || if config.cluster().spec.has_load_balancer() { missing() } else { "none".to_owned() };
    let mut text =
        format!("{}\n", style.paint(Ink::Strong, &safe(&config.cluster().spec.name, style)));
    let lines = [
        (
            "droplets",
            format!("{} ({} serving)", observation.count(), observation.serving().count()),
        ),
        ("base droplet", base.map_or_else(missing, |base| format!("{} ({})", base.name, base.id))),
        ("region", base.map_or_else(missing, |base| base.region.clone())),
        (
            "size",
            base.map_or_else(missing, |base| {
                format!("{}, {}", base.size.slug, price(base.size.price))
            }),
        ),
        (
            "snapshot",
            observation
                .snapshot
                .as_ref()
                .map_or_else(missing, |image| format!("{} ({})", image.name, image.id)),
        ),
        (
            "load balancer",
            balancer.map_or_else(no_balancer, |balancer| {
                format!("{} ({})", balancer.name, balancer.id)
            }),
        ),
        ("cost", cost(observation.cost())),
    ];
    let next = next_limits(&config.cluster().policy, observation).map(|next| ("next limits", next));
    for (title, value) in lines.into_iter().chain(next) {
        let _ = writeln!(text, "  {title:<14} {}", safe(&value, style));
    }
    for problem in &observation.problems {
        let _ = writeln!(
            text,
            "{}: {}",
            style.paint(Ink::Warning, "warning"),
            safe(&problem.to_string(), style)
        );
    }
    format!("{text}\n{}", configuration(config, token_origin, style))
}

/// Returns the configuration with the origin of each value.
pub fn configuration(config: &Config, token_origin: &str, style: Style) -> String {
    let file =
        config.file.as_ref().map_or_else(|| "none".to_owned(), |file| file.display().to_string());
    let mut text = String::new();
    for (title, value) in [("configuration", file.as_str()), ("token", token_origin)] {
        let _ = writeln!(text, "  {title:<14} {}", safe(value, style));
    }
    let mut table = TextTable::new(&["KEY", "VALUE", "FROM"]).fitted("VALUE", &[]);
    let row = |setting: &Setting| {
        let ink = (setting.origin == Origin::Default).then_some(Ink::Faint);
        let (value, origin) =
            (safe(&setting.value, style), safe(&setting.origin.to_string(), style));
        vec![plain(setting.key.clone()), plain(value), (origin, ink)]
    };
    config
        .settings
        .iter()
        .chain(&config.cluster().settings)
        .for_each(|setting| table.row(row(setting)));
    format!("{text}\n{}", table.render(style))
}

/// Describes the effect of an operation.
pub fn plan(plan: &Plan, style: Style) -> String {
    let mut text: String = plan.text.lines().map(|line| safe(line, style) + "\n").collect();
    for warning in &plan.warnings {
        let _ =
            writeln!(text, "{}: {}", style.paint(Ink::Warning, "warning"), safe(warning, style));
    }
    text
}

/// Returns the requests of a dry run, one per line.
pub fn requests(requests: &[ApiRequest], style: Style) -> String {
    let mut text = "Dry run. These API requests would change something:\n".to_owned();
    for request in requests {
        let body = request.body.as_ref().map_or_else(String::new, |body| format!(" {body}"));
        let _ = writeln!(text, "  {request}{}", safe(&body, style));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_fits_a_narrow_terminal() {
        let mut table = TextTable::new(&["DROPLET", "ID", "REASON"]).fitted("REASON", &["ID"]);
        table.row(["web-001", "123456789", "CPU 81%, target 60%"].map(plain).to_vec());
        let render = |width| table.render(Style { width, ..Style::default() });
        assert_eq!(
            render(None),
            "DROPLET  ID         REASON\nweb-001  123456789  CPU 81%, target 60%\n"
        );
        assert_eq!(render(Some(39)), render(None), "everything fits");
        assert_eq!(render(Some(37)), "DROPLET  REASON\nweb-001  CPU 81%, target 60%\n");
        assert_eq!(render(Some(20)), "DROPLET  REASON\nweb-001  CPU 81%, t…\n");
        let ascii = table.render(Style { width: Some(20), ascii: true, ..Style::default() });
        assert_eq!(ascii, "DROPLET  REASON\nweb-001  CPU 81%, t~\n");
    }
}
