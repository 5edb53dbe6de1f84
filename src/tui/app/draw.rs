//! Draws a frame: header, page, overlay and footer.

use std::time::Instant;

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};

use super::{App, Page};
use crate::config::keymap::{KeyAction, KeyContext};
use crate::tui::frame;
use crate::tui::header::draw_header;
use crate::tui::view::{Context, Hint, Target};
use crate::util::sort::Sort;

impl App {
    pub fn draw(&mut self, frame: &mut Frame) {
        self.update_time();
        let now = Instant::now();
        self.toasts.retain(|toast| toast.until > now);
        self.shared.targets.borrow_mut().clear();
        let area = frame.area();
        self.is_too_small = area.width < frame::MIN_SIZE.0 || area.height < frame::MIN_SIZE.1;
        if self.is_too_small {
            frame::draw_too_small(frame, &self.context());
        } else {
            self.draw_views(frame, area);
        }
        frame::style_text(frame.buffer_mut(), self.shared.options.theme.text);
        frame::sanitize(frame.buffer_mut(), self.shared.options.ascii);
    }

    /// Returns the keys of the page between those that every page has.
    pub(super) fn page_hints(&self) -> Vec<Hint> {
        const TABS: [Hint; 2] = [(KeyAction::PreviousTab, ""), (KeyAction::NextTab, "tabs")];
        let has_tabs = self.location().tabs.len() > 1;
        let last = TABS.into_iter().filter(|_| has_tabs).chain([(KeyAction::Palette, "command")]);
        let back = self.way_back().map(|(label, _)| (KeyAction::Back, label));
        back.into_iter()
            .chain(self.page().into_iter().flat_map(|page| page.view.hints(&self.context())))
            .chain(last)
            .collect()
    }

    fn draw_views(&mut self, frame: &mut Frame, area: Rect) {
        let rows = [Constraint::Length(1), Constraint::Fill(1), Constraint::Length(1)];
        let [header, body, footer] = Layout::vertical(rows).areas(area);
        let (last, location, mut hints) =
            (self.pages.len() - 1, self.location(), self.page_hints());
        let Page { view, filter, .. } = &mut self.pages[last];
        let context = self.shared.context(filter);
        let latest = Context {
            state: &self.latest,
            cluster: self.latest.cluster(context.settings.cluster),
            ..context
        };
        if !draw_header(frame, header, &latest, &location) {
            hints.stable_sort_by_key(|(action, _)| {
                !matches!(action, KeyAction::Back | KeyAction::PreviousTab | KeyAction::NextTab)
            });
        }
        view.draw(frame, body, &context);
        let (keys, hints): (KeyContext, Vec<Hint>) = match &mut self.overlay {
            Some(overlay) => {
                // Only what is in front can be clicked. A click beside a list closes it.
                context.targets.borrow_mut().clear();
                if overlay.key_context() != KeyContext::Dialog {
                    context.target(area, Target::Key(KeyAction::Back));
                }
                overlay.draw(frame, body, &context);
                (overlay.key_context(), overlay.hints(&context))
            }
            None => (KeyContext::Page, hints),
        };
        let room = self
            .toasts
            .last()
            .map_or(footer, |toast| frame::draw_toast(frame, footer, &context, toast));
        frame::draw_footer(frame, room, &context, keys, &hints);
    }
}
