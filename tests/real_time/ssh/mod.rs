//! `ssh`, `run`, `logs` and `top` against real `sshd` processes on this machine.

mod drain;
mod fast_path;
pub mod fleet;
mod logs;
mod prepare;
mod probe;
mod run;
mod top;
