//! The two rows below the header, on every tab. The first row always starts with the state of the
//! site: failing, overloaded, slow, unknown or healthy. It then gives the reason, and the key that
//! helps. It also has the age of the data. The second row says what dropscale is doing, or else shows a warning. Each fact appears
//! once, and any further problems are shown as a count that points to the Why tab.
//!
//! `health` and `harm` write the first row, and `action` and `outlook` the second. `news` lists
//! what is wrong, `taken_out` reminds the user of a clone that is still detached, `keys` names the
//! key for a remedy, and `row` fits the parts into the width. If the page shows an earlier moment,
//! `past` writes both rows.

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

use self::action::{Action, Urgency};
use self::news::Subject;
use self::row::{Part, Priority, Row};
use super::tab::Tab;
use super::view::{Context, Target, View};
use super::widgets::{describe_data_age, indented};
use crate::config::keymap::KeyContext;
use crate::model::cluster::DropletId;
use crate::util::amount::plural;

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

/// Both rows, before they are fitted into the width.
struct Headline {
    first: Row,
    second: Action,
    /// Whether the first row tells of more than the load.
    has_trouble: bool,
    /// What neither row tells.
    untold: Vec<News>,
}

impl Headline {
    fn new(viewpoint: Viewpoint<'_>) -> Self {
        let mut untold = News::beside_harm(viewpoint);
        let lead = health::describe_trouble(viewpoint, &mut untold);
        let action = Action::describe(viewpoint, lead.as_ref());
        if let Some(lead) = lead {
            return Self { first: lead.row, second: action, has_trouble: true, untold };
        }

        let second = action.find_warning(viewpoint, &mut untold).unwrap_or(action);
        let mut first =
            health::describe_calm(viewpoint, second.quotes_load || viewpoint.tab == Tab::Why);
        if second.urgency == Urgency::Work {
            add_remedy(&mut first, &untold, viewpoint);
        }
        Self { first, second, has_trouble: false, untold }
    }

    /// Returns the part that counts what neither row tells.
    fn count_untold(&self, context: &Context) -> Part {
        let count = self.untold.len();
        let line = |words: String| Line::styled(words, context.theme().warning);
        let part = if self.has_trouble {
            Part::new(Priority::Key, line(format!("{count} more in Why")))
        } else {
            let warnings = plural(count, "warning");
            let long = line(format!("{warnings} in Why"));
            Part::new(Priority::Key, line(warnings)).or_longer(Priority::Low, long)
        };

        // The only droplet that is missing is named if there is room, because it explains the work.
        match &self.untold[..] {
            [only] if !self.has_trouble && only.subject == Subject::Outage => {
                part.or_longer(Priority::Low, only.line(&only.brief, context, |_| None))
            }
            _ => part,
        }
    }
}

/// Names the key for a droplet whose warning is only counted, because work has the second row. A
/// droplet that is off should not have to wait until its substitute serves.
fn add_remedy(row: &mut Row, untold: &[News], viewpoint: Viewpoint<'_>) {
    for warning in untold {
        if let Some(key) = viewpoint.key_of_advice(&warning.solution, row)
            && key.is_about_droplet()
        {
            row.add_right(key);
            row.droplets.clone_from(&warning.droplets);
            return;
        }
    }
}

/// Adds the age of the data to a row, or returns it if the row has no room.
fn add_age(row: &mut Row, viewpoint: Viewpoint<'_>) -> Option<Part> {
    let context = viewpoint.context;
    let age = Line::styled(describe_data_age(context)?, context.theme().label);
    row.try_add_before_right(Part::new(Priority::Age, age), viewpoint.width.into())
}

/// Returns what the rows name. That does not depend on the width.
pub fn named(viewpoint: Viewpoint<'_>) -> Named {
    let headline = Headline::new(viewpoint);
    let first = headline.first.named();
    let second = headline.second.row.named();
    Named { keys: [first.keys, second.keys].concat(), subject: first.subject.or(second.subject) }
}

pub fn rows(viewpoint: Viewpoint<'_>) -> [Line<'static>; 2] {
    let theme = viewpoint.context.theme();
    let width = usize::from(viewpoint.width);
    let headline = Headline::new(viewpoint);
    let count = headline.count_untold(viewpoint.context);
    let Headline { mut first, second: action, has_trouble, untold } = headline;
    let second_width = viewpoint.second_width();
    let mut second = action.row;
    let mut count = if untold.is_empty() || viewpoint.tab == Tab::Why { None } else { Some(count) };
    let has_count = count.is_some();

    // Beside the load, the first row has room for the key of a long warning, and for the count.
    if !has_trouble {
        if action.urgency == Urgency::Warning
            && let Some(key) = second.take_unfitting_last(second_width)
        {
            first.add_right(key);
        }
        if let Some(count) = count.take() {
            second.add_right(count);
            if let Some(count) = second.take_unfitting_last(second_width) {
                first.add_right(count);
            }
        }
    }

    let displaced_keys = if has_trouble { first.take_unfitting_right(width) } else { Vec::new() };
    let displaced_age = add_age(&mut first, viewpoint);
    let mut first = first.fit(width);
    if action.is_calm
        && has_trouble
        && let Some(rest) = first.split_off_overflow(viewpoint.width)
    {
        second = Row::new(Part::new(Priority::Always, rest));
    }

    // On a very narrow screen, the key that helps moves down.
    let has_displaced_key = !displaced_keys.is_empty();
    for key in displaced_keys {
        second.add_right(key);
    }

    if let Some(count) = count {
        second.add_right(count);
    }
    if action.has_reason && !has_count && !has_displaced_key && !second.fits_whole(second_width) {
        second.add_right(viewpoint.way_to_why("says why", Priority::Low));
    }

    if let Some(age) = displaced_age {
        second.try_add_before_right(age, second_width);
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
