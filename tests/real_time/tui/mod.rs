//! The interface in a real terminal.

pub mod terminal;
