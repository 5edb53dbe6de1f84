//! An account without a configuration: its page, its groups, the commands that look at them, and leaving.

mod commands;
mod contents;
mod page;
mod undo;
