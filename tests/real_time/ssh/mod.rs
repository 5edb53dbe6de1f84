//! `ssh`, `run`, `logs` and `top` against real `sshd` processes on this machine.

mod drain;
mod fast_path;
mod first_minute;
pub mod fleet;
mod local_hooks;
mod log_summary;
mod logs;
mod prepare;
mod probe;
mod route;
mod run;
mod survey;
mod top;
mod web_servers;
