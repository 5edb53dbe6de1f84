//! What [`App::context`] has always returned, with the released states.

use std::cell::{OnceCell, RefCell};

use jiff::Timestamp;
use ratatui::layout::Rect;

use super::worker::{AppState, ClusterState};
use crate::config::keymap::KeyContext;
use crate::config::keymap::released::KeyAction;
use crate::control::scaling::Change;
use crate::model::cluster::{Advice, DropletId, Member, Remedy};
use crate::tui::Request;
use crate::tui::{self, App, Live, Options, RecordedPast, Settings, Target, Targets, Theme};

/// The state on the screen in its released form, once [`App::context`] has needed it.
#[derive(Default)]
pub(crate) struct ReleasedState(OnceCell<AppState>);

/// Everything that a page sees.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    pub state: &'a AppState,
    pub cluster: &'a ClusterState,
    pub settings: &'a Settings,
    pub filter: &'a str,
    pub options: &'a Options,
    pub now: Timestamp,
    pub is_paused: bool,
    pub live: Option<&'a Live>,
    pub recorded: Option<&'a RecordedPast>,
    pub targets: &'a RefCell<Targets>,
    original: tui::Context<'a>,
}

impl App {
    /// Returns what the current page sees.
    pub fn context(&self) -> Context<'_> {
        let original = self.page_context();
        let tui::Context {
            settings, filter, options, now, is_paused, live, recorded, targets, ..
        } = original;

        let state = self.released.0.get_or_init(|| AppState::describing(original.state.clone()));
        let cluster = match (&state.account, settings.cluster.checked_sub(state.clusters.len())) {
            (Some(account), Some(place)) => &account.watched[place],
            _ => &state.clusters[settings.cluster],
        };
        Context {
            state,
            cluster,
            settings,
            filter,
            options,
            now,
            is_paused,
            live,
            recorded,
            targets,
            original,
        }
    }
}

impl<'a> Context<'a> {
    pub fn theme(&self) -> &'a Theme {
        &self.options.theme
    }

    pub fn past(&self) -> Option<&'a Live> {
        self.original.past()
    }

    pub fn member(&self, id: DropletId) -> Option<&'a Member> {
        self.original.member(id)
    }

    pub fn target(&self, area: Rect, target: Target) {
        self.original.target(area, target);
    }

    /// Replaces the commands in a message, which stand in backticks, by what works here.
    pub fn complete(&self, message: &str) -> String {
        let mut advice = Advice::default();
        let mut rest = message;
        while let Some((before, after)) = rest.split_once('`')
            && let Some((command, following)) = after.split_once('`')
        {
            advice = match before.strip_suffix("run ") {
                Some(words) => advice.then(words).run(self.remedy_of(command)),
                None => advice.then(before).name(self.remedy_of(command)),
            };
            rest = following;
        }
        self.original.advise(&advice.then(rest))
    }

    /// Finds the remedy for a command in a message, since users of the library give advice as text.
    fn remedy_of(&self, command: &str) -> Remedy {
        use crate::config::keymap::{KeyAction, KeyOperation};

        let line = command.to_owned();
        let Some(arguments) = command.strip_prefix("dropscale ") else {
            return Remedy::Command(line);
        };
        match (self.original.parse_command)(arguments, &self.original) {
            Ok(Request::Press(KeyAction::RollBack)) => Remedy::RollBack { line },
            Ok(Request::Press(KeyAction::NewRelease)) => Remedy::Release,
            Ok(Request::Press(KeyAction::Limits)) => Remedy::ChangeLimits,
            Ok(Request::Press(KeyAction::Ssh)) => Remedy::LogInAnywhere,
            Ok(Request::Press(KeyAction::Operate(KeyOperation::Up))) => Remedy::AddDroplet,
            Ok(Request::Operate(Change::PowerOn(droplet))) => Remedy::PowerOn { droplet, line },
            Ok(Request::Operate(Change::Attach(droplet))) => Remedy::Attach { droplet, line },
            Ok(Request::Operate(Change::Detach(droplet))) => Remedy::Detach(droplet),
            Ok(Request::Replace(droplet)) => Remedy::Replace(droplet),
            Ok(Request::Ssh(droplet)) => Remedy::LogIn { droplet, line },
            _ => Remedy::Command(line),
        }
    }

    pub fn sentence(&self, text: &str) -> String {
        self.original.sentence(text)
    }

    pub fn command_flags(&self) -> String {
        self.original.command_flags()
    }

    /// Returns the first key of an action, or an empty text if it has none.
    pub fn key(&self, context: KeyContext, action: KeyAction) -> String {
        self.options.keymap.key(context, action).unwrap_or_default()
    }
}
