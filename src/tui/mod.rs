//! The terminal interface. It draws the control loop's state and turns keys into commands.
//!
//! `app` holds the open `tab` and the overlay in front of it. Each page in `pages` and each overlay
//! in `overlays` is a `view::View` with its own state, keys and drawing. `widgets` has what they
//! share, `status` the state of a cluster, `theme` the colours, and `frame` the rows around a page.
//! `event_loop` connects the app to the terminal, the control loop and the `feeds`. `keyboard`
//! keeps stray text from triggering changes, and `terminal` writes each frame at once and always
//! restores the terminal.
//!
//! The only query sent to the terminal is for its background colour, and no frame waits for the
//! answer. Copied text is sent with the next frame as an escape sequence, and a separate thread
//! saves files so that a slow disk blocks nothing. A click refers to the last frame, and counts
//! only if it is released on the same item. The last step of each frame removes control characters,
//! and in ASCII mode everything that is not ASCII.
//!
//! A figure that can appear twice on a screen comes from `status::figures`. At every terminal size
//! up to 300×100, nothing is drawn outside its area, and nothing is expressed by colour alone.

// Views get the time from their context. clippy.toml names the methods.
#![warn(clippy::disallowed_methods)]

mod app;
mod command;
mod demo;
#[expect(clippy::disallowed_methods, reason = "it waits for the real terminal")]
mod event_loop;
mod export;
mod feeds;
pub mod fixtures;
mod format;
mod frame;
mod headline;
pub mod job;
pub mod keyboard;
mod live;
mod marks;
mod options;
mod overlays;
mod pages;
mod remedy;
mod status;
mod stopwatch;
mod tab;
pub mod task;
#[expect(clippy::disallowed_methods, reason = "it waits for the real terminal")]
mod terminal;
mod theme;
mod view;
mod widgets;

pub use app::App;
pub(crate) use command::{CommandError, Request, limits_until};
pub(crate) use demo::DemoVersions;
pub(crate) use event_loop::TuiExit;
pub use event_loop::{TerminalSettings, show};
pub use feeds::live_feed::LiveRequest;
pub use feeds::log_feed::LogRequest;
pub use feeds::replay_feed::RecordedPast;
pub(crate) use marks::DropletChoice;
pub(crate) use options::find_editor;
pub use options::{NoEditor, Options};
pub(crate) use overlays::{RunRequest, SeriesRequest};
pub(crate) use tab::Tab;
pub(crate) use terminal::{TuiError, has_shell};
pub(crate) use theme::ThemeError;
pub(crate) use theme::appearance::{Appearance, ThemeChoice};
pub use theme::{Colors, Theme};
pub(crate) use view::Context;
