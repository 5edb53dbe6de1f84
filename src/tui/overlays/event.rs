//! One event with its full text.

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::text::{Line, Span};

use crate::config::keymap::{KeyAction, KeyContext};
use crate::control::worker::Event;
use crate::model::cluster::DropletId;
use crate::tui::format::date;
use crate::tui::pages::DropletPage;
use crate::tui::view::{Context, Effect, Hint, View};
use crate::tui::widgets::{fact, text_overlay};

/// An event with its full text.
pub struct EventDetails {
    event: Event,
    scroll: u16,
}

impl EventDetails {
    pub fn new(event: Event) -> Self {
        Self { event, scroll: 0 }
    }

    /// Returns the droplet of the event, if it still exists.
    fn droplet(&self, context: &Context) -> Option<DropletId> {
        let id = self.event.kind.droplet()?;
        context.cluster.observation.as_ref()?.droplet(id).map(|droplet| droplet.id)
    }

    fn lines(&self, context: &Context) -> Vec<Line<'static>> {
        let theme = context.theme();
        let (symbol, style) = theme.level(self.event.level());
        let mut lines = vec![fact(theme, "Time", date(self.event.at, &context.options.zone))];
        if self.event.count > 1 {
            lines.push(fact(theme, "Repeated", format!("{} times, most recently at this time", self.event.count)));
        }
        let droplet = self.droplet(context).and_then(|id| context.cluster.observation.as_ref()?.droplet(id));
        lines.extend(droplet.map(|droplet| fact(theme, "Droplet", format!("{} ({})", droplet.name, droplet.id))));
        lines.push(Line::default());
        let text = context.complete(&self.event.text());
        lines.push(Line::from(vec![Span::styled(format!("{symbol} "), style), text.into()]));
        lines
    }
}

impl View for EventDetails {
    fn key_context(&self) -> KeyContext {
        KeyContext::List
    }

    fn hints(&self, context: &Context) -> Vec<Hint> {
        let open = self.droplet(context).map(|_| (KeyAction::Open, "show droplet"));
        open.into_iter().chain([(KeyAction::Back, "close")]).collect()
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        Some(match action {
            KeyAction::Open => {
                let page = self.droplet(context).map(|id| Effect::Open(Box::new(DropletPage::new(id))));
                std::iter::once(Effect::Close).chain(page).collect()
            }
            KeyAction::Up => {
                self.scroll = self.scroll.saturating_sub(1);
                Vec::new()
            }
            KeyAction::Down => {
                self.scroll += 1;
                Vec::new()
            }
            _ => return None,
        })
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        text_overlay(frame, area, context, "Event", &self.lines(context), &mut self.scroll);
    }
}
