//! The dialogs, lists and other overlays that are shown in front of a page, one module each.

mod auto;
mod choices;
mod confirm;
mod dialog;
mod editor;
mod event;
mod filter;
mod help;
mod hints;
mod init;
mod limits;
mod list;
mod log_line;
mod palette;
mod release;
mod resize;
mod setting;
mod snapshot_lookup;
mod suggestions;
mod text;

pub use auto::{auto_hint, toggle_auto};
pub use choices::{choose_columns, choose_copy, choose_export, choose_sorting, choose_text_export};
pub use confirm::{
    Confirm, Question, RunRequest, SeriesRequest, confirm, confirm_put_back, confirm_reboot,
    confirm_replacement,
};
pub use editor::edit_config;
pub use event::EventDetails;
pub use filter::{Filter, edit_request};
pub use help::Help;
pub use init::init_hint;
pub use limits::LimitsDialog;
pub use list::{List, ListEntry};
pub use log_line::show_log_line;
pub use palette::palette;
pub use release::{SnapshotList, describe_snapshots, roll_back};
pub use resize::ResizeDialog;
