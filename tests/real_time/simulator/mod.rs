//! The simulation over HTTP, and that it behaves the same in memory.

mod faults;
mod gate;
mod refusals;
mod resources;
mod same_world;
mod server;
