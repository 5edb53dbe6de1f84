//! Whole days on a simulated cluster, with DigitalOcean's pace and the product's own control loop.
//!
//! `day` describes one and `run` lives through it. `bad` has known bad days, and `random` draws them
//! from a seed for `checker`, which knows the simulator's truth. `rivals` compares other rules.

mod bad;
mod checker;
mod day;
mod random;
mod rivals;
mod run;
