//! Stands in for a tab that needs SSH, until the user allows that.

use ratatui::Frame;
use ratatui::layout::{Constraint, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::Paragraph;

use crate::config::keymap::{KeyAction, KeyContext};
use crate::io::ssh::check_running;
use crate::tui::format::date;
use crate::tui::tab::Tab;
use crate::tui::view::{Context, Effect, Hint, LogScope, Target, View};
use crate::tui::widgets::wrap;
use crate::util::amount::plural;

const TEXT_WIDTH: u16 = 64;

pub struct LoginPage {
    tab: Tab,
    /// What the previous tab has selected.
    scope: LogScope,
}

impl LoginPage {
    pub fn new(tab: Tab, scope: LogScope) -> Self {
        Self { tab, scope }
    }

    fn question(&self, context: &Context) -> String {
        if self.tab == Tab::Logs
            && let Some(id) = self.scope.droplet
        {
            return match context.member(id) {
                Some(member) => format!("Log in to {} over SSH?", member.droplet.name),
                None => "The selected droplet was removed, so its logs are gone.".to_owned(),
            };
        }

        let members = context.cluster.observation().into_iter().flat_map(|seen| &seen.members);
        let running = members.filter(|member| check_running(&member.droplet).is_ok()).count();
        format!("Log in to {} over SSH?", plural(running, "droplet"))
    }

    fn describe_tab(&self, context: &Context) -> String {
        if self.tab == Tab::Live {
            "This tab shows each droplet's CPU, memory, disks and programs, every second.".into()
        } else if let Some(at) = self.scope.moment {
            format!("This tab shows the logs up to {}.", date(at, &context.options.zone))
        } else {
            "This tab follows the logs.".into()
        }
    }
}

impl View for LoginPage {
    fn hints(&self, _context: &Context) -> Vec<Hint> {
        vec![(KeyAction::Open, "log in")]
    }

    fn handle_key(&mut self, action: KeyAction, _context: &Context) -> Option<Vec<Effect>> {
        (action == KeyAction::Open || action == self.tab.key_action())
            .then(|| vec![Effect::OpenTab(self.tab)])
    }

    fn log_scope(&self, _context: &Context) -> LogScope {
        self.scope
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let question = self.question(context);
        let shown = self.describe_tab(context);
        let key = context.first_key(KeyContext::Page, KeyAction::Open);
        let button = Span::styled(format!(" Log in ({key}) "), context.theme().selected);
        let lines =
            [question.bold().into(), Line::default(), shown.into(), Line::default(), button.into()];
        let lines: Vec<Line> =
            lines.iter().flat_map(|line| wrap(line, TEXT_WIDTH.min(area.width))).collect();

        let height = u16::try_from(lines.len()).unwrap_or(u16::MAX);
        let area = area.centered(Constraint::Length(TEXT_WIDTH), Constraint::Length(height));
        frame.render_widget(Paragraph::new(lines).centered(), area);
        context.target(area.rows().next_back().unwrap_or_default(), Target::Press(KeyAction::Open));
    }
}
