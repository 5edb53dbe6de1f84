//! The commands that inspect and repair droplets. `reboot` and `run --rolling` share `series`, and
//! wait for autoscaling through `busy`, as `replace` does.

mod busy;
pub(super) mod detach;
pub(super) mod logs;
pub(super) mod reboot;
pub(super) mod replace;
pub(super) mod run;
mod series;
pub(super) mod ssh;
pub(super) mod unlock;
