//! Small helpers that know nothing about clusters: texts, files as people save them, and time
//! zones.

pub mod advice;
pub(crate) mod amount;
pub(crate) mod hang;
pub(crate) mod ink;
pub(crate) mod input;
pub(crate) mod month;
pub(crate) mod sandbox;
pub(crate) mod suggest;
pub mod text;
pub(crate) mod token;
pub(crate) mod writer;
pub(crate) mod zone;
