//! The interface: `screen` without a terminal, and `terminal` in a real one.

pub mod screen;
pub mod terminal;
