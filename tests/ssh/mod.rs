//! `ssh`, `run` and `logs` against real `sshd` processes on this machine.

pub mod fleet;
mod logs;
mod run;
