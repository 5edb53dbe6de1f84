//! Operations on the simulated cloud in virtual time: without errors, with an error or a kill at
//! each request, and with several controllers.

mod aside;
pub mod bench;
mod called_off;
mod controllers;
mod creation;
mod deleted;
mod fault_deletes;
mod fault_locking;
pub mod faults;
mod firewalls;
mod first_day;
mod first_minute;
mod forget;
mod found;
pub mod late;
mod lease;
mod like_the_base;
mod limits;
mod new_clone;
mod one_droplet;
mod operations;
mod ownership;
mod prepare;
mod presence;
mod put_back;
pub mod reboot;
mod recheck;
mod records;
mod reload;
mod replacement;
mod responses;
mod seed;
mod set_aside;
mod several;
mod spanning_sample;
mod unchecked;
