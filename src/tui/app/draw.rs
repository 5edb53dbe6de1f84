//! Draws a frame: header, page, overlay and footer.

use std::cell::RefCell;

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::text::Line;

use super::{App, Page};
use crate::config::keymap::{KeyAction, KeyContext};
use crate::tui::frame;
use crate::tui::frame::header::draw_header;
use crate::tui::headline::{self, Viewpoint};
use crate::tui::tab::Tab;
use crate::tui::view::{Context, Hint, Target, View};
use ratatui::widgets::Clear;

/// The keys that every page has.
struct GeneralHints {
    back: Option<Hint>,
    has_tabs: bool,
}

impl GeneralHints {
    fn around(self, mut hints: Vec<Hint>) -> Vec<Hint> {
        let has_own_way_back = hints.iter().any(|(action, _)| *action == KeyAction::Back);
        if !has_own_way_back && let Some(back) = self.back {
            hints.insert(0, back);
        }
        if self.has_tabs {
            hints.extend([KeyAction::PreviousTab.hint(), KeyAction::NextTab.hint()]);
        }
        hints.push(KeyAction::Palette.hint());
        hints
    }
}

impl App {
    pub fn draw(&mut self, frame: &mut Frame) {
        self.update_time();
        self.show_newest_past();
        let now = self.instant();
        self.toasts.retain(|toast| toast.until > now);
        self.shared.targets.borrow_mut().clear();

        let area = frame.area();
        self.width = area.width;
        let (min_width, min_height) = frame::MIN_SIZE;
        self.is_too_small = area.width < min_width || area.height < min_height;
        if self.is_too_small {
            frame::draw_too_small(frame, &self.page_context());
        } else {
            self.draw_views(frame, area);
        }

        frame::style_text(frame.buffer_mut(), self.shared.options.theme.text);
        frame::sanitize(frame.buffer_mut(), self.shared.options.ascii);
    }

    /// Returns the keys of the page between those that every page has.
    pub(super) fn page_hints(&self) -> Vec<Hint> {
        let own = self.page().map(|page| page.view.hints(&self.page_context()));
        self.general_hints().around(own.unwrap_or_default())
    }

    fn general_hints(&self) -> GeneralHints {
        let back = self.way_back().map(|back| (KeyAction::Back, back.label));
        GeneralHints { back, has_tabs: self.location().tabs.len() > 1 }
    }

    fn draw_views(&mut self, frame: &mut Frame, area: Rect) {
        let has_long_toast =
            self.toasts.last().is_some_and(|it| frame::needs_own_row(it, area.width));
        let rows = [Constraint::Length(1), Constraint::Fill(1), Constraint::Length(1)];
        let [header, mut body, footer] = Layout::vertical(rows).areas(area);
        // The last row of a log or a dialog matters most. Other pages should not move instead.
        if has_long_toast && (self.overlay.is_some() || self.tab() == Tab::Logs) {
            body.height = body.height.saturating_sub(1);
        }
        let last = self.pages.len() - 1;
        let mut location = self.location();
        let general_hints = self.general_hints();
        let now = self.server_time();
        let Page { tab, view, filter } = &mut self.pages[last];
        let context = self.shared.context(filter);

        // Behind an overlay, the header cannot be clicked.
        let hidden_targets = RefCell::default();
        let latest = Context {
            now,
            state: &self.latest,
            cluster: self.latest.cluster(context.settings.cluster),
            targets: if self.overlay.is_some() { &hidden_targets } else { context.targets },
            ..context
        };
        draw_page(frame, body, *tab, view.as_mut(), &context, &latest);
        // Drawing the page may have selected a droplet, whose keys belong in the footer.
        let mut hints = general_hints.around(view.hints(&context));
        let mut keys = KeyContext::Page;
        if let Some(overlay) = &mut self.overlay {
            // Only what is in front can be clicked. A click beside a list closes it.
            context.targets.borrow_mut().clear();
            if !matches!(overlay.key_context(), KeyContext::Dialog | KeyContext::Number) {
                context.target(area, Target::Press(KeyAction::Back));
            }
            if !overlay.is_part_of_page() {
                // The headline stays bright, because it can change the answer to a dialog.
                let [_, below_headline] = headline::split(body);
                let page = if view.shows_operation(&context) { body } else { below_headline };
                frame::dim(frame.buffer_mut(), page, context.theme());
            }
            overlay.draw(frame, body, &context);
            keys = overlay.key_context();
            hints = overlay.hints(&context);
            location.has_current_headline &= !headline::is_covered(body, &context);
        }

        let overflow = draw_header(frame, header, &latest, &location);
        if !overflow.has_tab_keys && self.overlay.is_none() {
            // The footer has to show these keys instead.
            move_navigation_to_front(&mut hints);
        }

        let listed = context.targets.borrow().events.clone();
        self.toasts.retain(|toast| toast.event.is_none_or(|id| !listed.contains(&id)));
        let hint_area = match self.toasts.last() {
            Some(toast) if frame::needs_own_row(toast, area.width) => {
                let row_above = Rect { y: footer.y.saturating_sub(1), ..footer };
                frame.render_widget(Clear, row_above);
                frame::draw_toast(frame, row_above, &context, toast);
                footer
            }
            Some(toast) => frame::draw_toast(frame, footer, &context, toast),
            None => footer,
        };
        let mut hint_area = draw_overflow(frame, hint_area, overflow.warnings);
        let mut invited = None;
        let viewpoint = Viewpoint::of_page(view.as_ref(), *tab, &context);
        if let Some(invitation) = self.demo.invitation(viewpoint, self.overlay.is_some()) {
            invited = invitation.action;
            hints.retain(|(action, _)| Some(*action) != invited);
            hint_area = frame::draw_invitation(frame, hint_area, &context, &invitation);
        }
        frame::draw_footer(frame, hint_area, &context, keys, &hints, invited);
    }
}

fn draw_page(
    frame: &mut Frame,
    area: Rect,
    tab: Tab,
    view: &mut dyn View,
    context: &Context,
    latest: &Context,
) {
    if view.shows_operation(context) {
        return view.draw(frame, area, context);
    }

    // Draw the page first, because the headline reports what the Logs tab finds while drawing.
    let [top, page] = headline::split(area);
    view.draw(frame, page, context);
    let viewpoint = Viewpoint { width: top.width, ..Viewpoint::of_page(view, tab, context) };
    let present = Viewpoint { context: latest, ..viewpoint };
    match view.shown_moment(context) {
        Some(at) => headline::draw_past(frame, top, at, context, present),
        None if context.is_paused => headline::draw_frozen(frame, top, viewpoint),
        None => headline::draw(frame, top, viewpoint),
    }
}

/// Draws what had no room in the header at the end of the footer. Returns the room that is left.
fn draw_overflow(frame: &mut Frame, footer: Rect, warnings: Line) -> Rect {
    let width = Constraint::Length(u16::try_from(warnings.width()).unwrap_or(u16::MAX));
    let [hints, end] = Layout::horizontal([Constraint::Fill(1), width]).areas(footer);
    frame.render_widget(warnings, end);
    hints
}

fn move_navigation_to_front(hints: &mut [(KeyAction, &str)]) {
    hints.sort_by_key(|(action, _)| match action {
        KeyAction::Back | KeyAction::PreviousTab | KeyAction::NextTab => 0,
        _ => 1,
    });
}
