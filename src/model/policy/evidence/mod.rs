//! What the samples show about a cluster.
//!
//! The `diagnosis` comes before a decision and can correct it. The `assessment` follows from the
//! diagnosis, and is what every output shows. The other files answer one question each: how busy a
//! processor is (`levels`), which droplets are busier than the rest (`uneven`), whether some can
//! leave (`spare`), what another droplet count would mean (`estimate`), since when an addition is
//! `due`, and when a `quiet` cluster will shrink.

pub(super) mod assessment;
pub(crate) mod diagnosis;
mod due;
pub(super) mod estimate;
pub(crate) mod levels;
pub(super) mod quiet;
pub(super) mod spare;
mod uneven;
