//! The terminal interface in a real pseudo-terminal, which `pty` provides. `session` tests the
//! start, the end and the keys, `frames` what is written, and `mouse` the mouse, all with the fake
//! worker in `actor`. `background`, `demo`, `cloud` and `programs` run the real program.

mod actor;
mod background;
mod cloud;
mod demo;
mod frames;
mod mouse;
mod programs;
pub mod pty;
mod session;
