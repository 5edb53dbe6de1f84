//! The tags that dropscale writes. They say which droplets are ours, and record unfinished work
//! before it starts, so that any machine can finish it after a crash. Tags may contain letters,
//! digits, `_`, `-` and `:`, at most 255 characters. A clone prefix may contain `-` but no `:`, and
//! only digits follow the last `-` of a cooldown tag. So a tag can never be mistaken for that of a
//! cluster with another prefix.
//!
//! `table` lists them all, and `tag` parses them.
//!
//! Versions can manage a cluster together as long as they understand each other's tags. A version
//! changes nothing while it sees a `dropscale:` tag that it cannot read. So a later version that
//! locks or operates differently must use new forms of tags, and must still respect the existing
//! ones. [`legacy`] has the tags that only version `2f7c62e` wrote.

pub(super) mod backoff;
pub(super) mod cooldown;
pub(super) mod detach_record;
pub(super) mod failure;
pub(super) mod fields;
pub(super) mod heartbeat;
pub(super) mod kind;
pub(super) mod learned;
pub mod legacy;
pub(super) mod limits;
pub(super) mod lock;
pub(super) mod lost;
pub(super) mod milestone;
pub(super) mod operation;
pub(super) mod preparation;
pub(super) mod rehearsal;
pub(super) mod reservation;
pub(super) mod scaling_reason;
pub(super) mod scalings;
pub(super) mod single_run;
pub(super) mod table;
pub(super) mod tag;
#[cfg(test)]
mod tests;
pub(super) mod waiting;
pub(super) mod work;
