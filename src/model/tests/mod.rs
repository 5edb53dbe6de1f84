//! A test for each rule of `docs/autoscaling-rules.md`, and for a similar harmless case in which
//! the rule must not apply. `story` builds the samples that the API would return.

mod droplets;
mod idle;
mod retired_base;
mod story;
mod unchecked;
mod visitors;
