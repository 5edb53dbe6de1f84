//! The commands that change the number of droplets, or the rules for it.

mod arrival;
pub(super) mod auto;
pub(super) mod backtest;
pub(super) mod limits;
pub(super) mod pause;
pub(super) mod scale;
