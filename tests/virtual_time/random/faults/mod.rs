//! Faults that last: a monitoring outage, a locked droplet, a token without a scope. While one
//! lasts, the traffic falls and rises. The cluster must grow if it can, and the fault must be reported.
//!
//! `fault` and `plan` say what happens, `run` lives through it, `guard` watches each request,
//! `outcome` keeps the simulator's truth, and `checker` judges that.

mod alerts;
mod cases;
mod checker;
mod fault;
mod guard;
mod outcome;
mod plan;
mod random;
mod run;
