//! The real program against the simulated cloud over HTTP. It is killed at every single request,
//! every request that changes something gets a wrong answer, two of it work on one cluster, people
//! change droplets by hand, and a droplet is stuck.
//!
//! `setup` describes the commands and their clusters, `harness` runs the program, and `cases` runs
//! many cases in parallel. `always` checks the cluster at every request, `settled` in the end.

mod always;
mod answers;
mod cases;
mod harness;
mod kills;
mod people;
mod put_back;
mod settled;
mod setup;
mod stuck;
mod watchers;
