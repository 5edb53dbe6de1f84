//! An account without a configuration: the commands that look at it, and leaving.

mod commands;
mod contents;
mod undo;
