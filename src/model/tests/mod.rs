//! A test for each rule of `docs/autoscaling-rules.md`, and for the harmless neighbour of each.
//! `story` writes down what the API would return.

mod droplets;
mod retired_base;
mod story;
mod visitors;
