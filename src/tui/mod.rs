//! The terminal interface. It draws the control loop's state and turns keys into commands.
//!
//! `app` holds the open `tab` and the overlay in front of it. Each page in `pages` and each overlay
//! in `overlays` is a `view::View` with its own state, keys and drawing. `widgets` has what they
//! share, `theme` the colours, and `header` and `frame` the rows around a page. `event_loop`
//! connects the app to the terminal, the control loop, `log_feed`, `live_feed` and `replay_feed`,
//! `keyboard` keeps text from changing anything, and `terminal` writes each frame at once and
//! always restores the terminal.
//!
//! The terminal is only asked for its background, and no frame waits for the answer. Copied text
//! leaves with the next frame as an escape sequence, and a separate thread saves files so that a
//! slow disk blocks nothing. A click refers to the last frame, and counts only if it is released on
//! the same item. The last step of each frame removes control characters, and in ASCII mode
//! everything that is not ASCII.

mod app;
mod appearance;
mod assessed;
mod autoscaling;
mod command;
mod connecting;
mod demo;
mod event_loop;
mod export;
#[doc(hidden)]
pub mod fixtures;
mod format;
mod frame;
mod header;
mod health;
#[doc(hidden)]
pub mod keyboard;
mod live;
mod live_feed;
mod log_feed;
mod mouse;
mod options;
mod overlays;
mod pages;
mod palette;
mod removal;
mod replay_feed;
mod report;
mod status;
mod style;
mod tab;
#[doc(hidden)]
pub mod task;
mod terminal;
mod theme;
mod view;
mod widgets;

pub use app::App;
pub(crate) use appearance::{Appearance, ThemeChoice};
pub(crate) use command::{CommandError, Request, limits_until};
pub use demo::DemoVersions;
pub use event_loop::TuiExit;
pub(crate) use event_loop::{TerminalSettings, show};
pub use live_feed::LiveRequest;
pub use log_feed::LogRequest;
pub use options::Options;
#[doc(hidden)]
pub use replay_feed::RecordedPast;
pub(crate) use tab::Tab;
pub use terminal::TuiError;
pub(crate) use terminal::has_shell;
pub use theme::{Colors, Theme, ThemeError};
pub(crate) use view::Context;

pub use crate::compat::tui::{Task, run};
pub use crate::config::keymap::Keymap;
#[doc(hidden)]
pub use crate::control::worker::cluster_flag;
#[doc(hidden)]
pub use crate::io::multiplexer::OuterTerminal;
#[doc(hidden)]
pub use crate::util::text::is_utf8;
