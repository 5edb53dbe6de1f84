//! The clock of this machine. dropscale follows the server's clock, but logs and schedules of other
//! programs do not.

use super::{Diagnosis, Facts, Topic};
use crate::io::cloud::WrongClock;
use crate::model::findings::Level;

pub fn check(facts: &Facts<'_>) -> Option<Diagnosis> {
    let clock = WrongClock::check(facts.program.clock_offset)?;
    Some(Diagnosis::new(
        Level::Warning,
        Topic::Clock,
        format!("the clock of this machine is {clock} DigitalOcean's"),
        "Logs have wrong times.",
        "Synchronize it: `sudo timedatectl set-ntp true`".to_owned(),
    ))
}
