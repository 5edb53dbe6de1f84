//! Whole days on a simulated cluster, with DigitalOcean's pace and the product's own control loop.
//!
//! `day` describes one and `run` lives through it. `bad` has known bad days, `full` has applications
//! that are full before their processors are, and `false_alarms` has failures that more droplets do
//! not end. `random` draws days from a seed for `checker`, which knows the simulator's truth.
//! `shared` has bottlenecks that all droplets share. `rivals` has other rules, and `score` compares
//! them on the random days. `outputs` looks at a day as a person would: `consistency` compares the
//! outputs with each other, and `capacity` with the truth. `collapse` has outages that last, and
//! `quiet` has sites with so few requests that chance shapes their metrics. `incidents` reads what
//! each bad day tells a person, and `causes` scores that on random days. `alerts` checks the laws of
//! the notifications.
//!
//! Autoscaling has to keep its limits, and to end an overload within 25 minutes. Servers that
//! collapse under load can take longer. From seed 4000 on, the days also have late metrics.

mod alerts;
mod bad;
mod capacity;
mod causes;
mod checker;
mod collapse;
mod consistency;
pub mod day;
mod false_alarms;
mod full;
mod headline;
mod incidents;
mod outputs;
pub mod overload;
mod person;
mod quiet;
mod random;
mod rivals;
pub mod run;
mod score;
mod shared;
