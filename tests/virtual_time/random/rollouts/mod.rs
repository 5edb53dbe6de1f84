//! Our own work, as visitors notice it. While the traffic changes, a person releases versions, rolls
//! them back, and reboots or replaces droplets beside the service, all at DigitalOcean's pace.
//!
//! `shift` says what happens, `run` records the simulator's truth, and `checker` judges that.
//! `failures` has the law about failing requests, and `old_versions` the one about advice.

mod breaks;
mod checker;
mod exceptions;
mod failures;
mod old_versions;
mod random;
mod releases;
mod run;
mod score;
mod series;
mod shift;
mod small_sites;
mod stops;
mod updates;
mod verdicts;
