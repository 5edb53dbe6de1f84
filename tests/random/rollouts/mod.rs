//! Our own work, as visitors notice it. While the traffic changes, a person releases versions, rolls
//! them back, and reboots or replaces droplets beside the service, all at DigitalOcean's pace.
//!
//! `shift` says what happens, `run` records the simulator's truth, and `checker` judges that.

mod checker;
mod random;
mod releases;
mod run;
mod series;
mod shift;
mod updates;
mod verdicts;
