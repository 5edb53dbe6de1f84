//! An account without a configuration: the commands that look at it, and leaving.

mod access;
mod beside_clusters;
mod commands;
mod connections;
mod contents;
mod outages;
mod prices;
mod refusals;
mod undo;
mod unexamined;
