//! `ssh`, `run` and `logs` against real `sshd` processes on this machine.

mod fleet;
mod logs;
mod run;
