//! The two rows below the header, on every tab. The first says how the visitors are, why, and which key
//! helps. The second says what dropscale does. Each fact stands once, and whatever else is wrong is a
//! count that leads to Why.
//!
//! `health` and `harm` write the first row, and `action` and `outlook` the second. `news` lists what
//! is wrong, `taken_out` recalls a clone that is still out, `keys` names the key for a remedy, and
//! `row` fits the parts into the width. Above a page that shows an earlier moment, `past` writes both.

mod action;
mod harm;
mod health;
mod keys;
mod log_finding;
mod news;
mod outlook;
mod past;
mod row;
mod series;
mod taken_out;

use jiff::Timestamp;
pub use keys::Named;
pub(crate) use log_finding::LogFinding;
pub use news::News;
pub use outlook::{describe_reason, describe_time};
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::text::Line;
use ratatui::widgets::Paragraph;

use self::action::Action;
use self::row::{Part, Priority, Row};
use super::tab::Tab;
use super::view::{Context, Target, View};
use super::widgets::indented;
use crate::config::keymap::KeyContext;
use crate::model::cluster::DropletId;

const ROWS: u16 = 2;

/// The second row starts below the first word of the first one.
const INDENT: &str = "  ";

/// Where the headline is shown.
#[derive(Clone, Copy)]
pub struct Viewpoint<'a> {
    pub context: &'a Context<'a>,
    /// The open tab. The headline leaves out what that tab already explains.
    pub tab: Tab,
    /// The droplet that the person has selected. A cursor that was never moved does not count.
    pub selected: Option<DropletId>,
    pub width: u16,
}

/// Returns the area of the headline, and the rest for the page.
pub fn split(area: Rect) -> [Rect; 2] {
    let [top, page] = Layout::vertical([Constraint::Length(ROWS), Constraint::Fill(1)]).areas(area);
    [indented(top), page]
}

/// Returns true if the overlay that has just been drawn reaches into the headline of this area.
pub fn is_covered(area: Rect, context: &Context) -> bool {
    let [top, _] = split(area);
    top.positions().any(|at| context.targets.borrow().at(at.x, at.y) == Some(Target::Nothing))
}

pub fn draw(frame: &mut Frame, area: Rect, viewpoint: Viewpoint<'_>) {
    frame.render_widget(Paragraph::new(Vec::from(rows(viewpoint))), area);
}

/// Draws the headline of a page that shows an earlier moment.
pub fn draw_past(
    frame: &mut Frame,
    area: Rect,
    at: Timestamp,
    context: &Context,
    present: Viewpoint<'_>,
) {
    frame.render_widget(Paragraph::new(Vec::from(past::rows(at, context, present))), area);
}

/// Draws the headline of a frozen display, which says its time.
pub fn draw_frozen(frame: &mut Frame, area: Rect, frozen: Viewpoint<'_>) {
    frame.render_widget(Paragraph::new(Vec::from(past::frozen_rows(frozen))), area);
}

/// Returns what the rows name. That does not depend on the width.
pub fn named(viewpoint: Viewpoint<'_>) -> Named {
    let lead = health::describe_trouble(viewpoint, &mut News::beside_harm(viewpoint));
    let second = Action::describe(viewpoint, lead.as_ref()).row.named();
    let first = lead.map_or_default(|lead| lead.row.named());
    Named { keys: [first.keys, second.keys].concat(), subject: first.subject.or(second.subject) }
}

pub fn rows(viewpoint: Viewpoint<'_>) -> [Line<'static>; 2] {
    let theme = viewpoint.context.theme();
    let width = usize::from(viewpoint.width);
    let mut news = News::beside_harm(viewpoint);

    let lead = health::describe_trouble(viewpoint, &mut news);
    let mut action = Action::describe(viewpoint, lead.as_ref());
    // A row has one subject, so beside work or a key, a past rejection is only counted.
    if lead.is_none()
        && action.is_idle()
        && let Some(index) = news.iter().position(News::is_past_rejection)
    {
        action =
            Action::calm(health::describe_news(&news.remove(index), viewpoint.of_second_row()));
    }
    let mut first = match lead {
        Some(lead) => lead.row,
        None => health::describe_calm(viewpoint, action.quotes_load || viewpoint.tab == Tab::Why),
    };

    let displaced_keys = first.take_unfitting_right(width);
    let mut first = first.fit(width);
    let mut second = action.row;
    if action.is_calm
        && let Some(rest) = first.split_off_overflow(viewpoint.width)
    {
        second = Row::new(Part::new(Priority::Always, rest));
    }

    // On a very narrow screen, the key that helps moves down.
    let has_displaced_key = !displaced_keys.is_empty();
    for key in displaced_keys {
        second.add_right(key);
    }

    let second_width = viewpoint.second_width();
    if !news.is_empty() && viewpoint.tab != Tab::Why {
        let count = Line::styled(format!("{} more in Why", news.len()), theme.warning);
        second.add_right(Part::new(Priority::Key, count));
    } else if action.has_reason && !has_displaced_key && !second.fits_whole(second_width) {
        second.add_right(viewpoint.way_to_why("says why", Priority::Low));
    }

    let mut second = second.fit(second_width).into_line(second_width, theme);
    second.spans.insert(0, INDENT.into());
    [first.into_line(width, theme), second]
}

impl<'a> Viewpoint<'a> {
    /// Returns the viewpoint of an open page, with room for every word.
    pub fn of_page(view: &dyn View, tab: Tab, context: &'a Context<'a>) -> Self {
        Self { context, tab, selected: view.shown_selection(), width: u16::MAX }
    }

    fn second_width(&self) -> usize {
        usize::from(self.width).saturating_sub(INDENT.len())
    }

    fn of_second_row(self) -> Self {
        Self { width: u16::try_from(self.second_width()).unwrap_or(self.width), ..self }
    }

    fn way_to_why(&self, effect: &str, priority: Priority) -> Part {
        self.way_to(Tab::Why, effect, priority)
    }

    fn way_to(&self, tab: Tab, effect: &str, priority: Priority) -> Part {
        let key = self.context.first_key(KeyContext::Page, tab.key_action());
        if key.is_empty() || self.tab == tab {
            return Part::none();
        }
        Part::new(priority, row::key_hint(&key, effect, self.context.theme()))
    }
}
