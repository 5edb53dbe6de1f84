//! The interface without a terminal.

pub mod screen;
