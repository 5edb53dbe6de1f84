//! The simulation in memory.

mod lag;
mod past;
mod seeds;
