//! CPU time and memory of a process.

use std::time::Duration;
use std::{fs, io};

/// The unit of `/proc/PID/stat`.
const TICK: Duration = Duration::from_millis(10);

fn missing(what: &str) -> io::Error {
    io::Error::other(format!("/proc has no {what}"))
}

/// Returns the CPU time of all threads.
pub fn cpu_time(pid: u32) -> io::Result<Duration> {
    let line = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    // The name in brackets may contain spaces.
    let fields = line.rsplit_once(')').ok_or_else(|| missing("CPU time"))?.1;
    let mut ticks = fields.split_whitespace().skip(11).take(2).flat_map(str::parse::<u32>);
    match (ticks.next(), ticks.next()) {
        (Some(user), Some(system)) => Ok(TICK * (user + system)),
        _ => Err(missing("CPU time")),
    }
}

/// Returns the largest resident memory in bytes.
pub fn peak_memory(pid: u32) -> io::Result<f64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let kibibytes = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB")?.parse().ok());
    kibibytes.map(|kibibytes: f64| kibibytes * 1024.0).ok_or_else(|| missing("peak memory"))
}
