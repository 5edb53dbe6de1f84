//! Which version the clones run, and what is recorded about a release. The steps of a release are
//! in `model::release`.

mod built_elsewhere;
pub(super) mod caveats;
pub(super) mod proof;
pub(super) mod record;
mod rejection;
pub(super) mod release;
pub(super) mod verdict;
pub(super) mod versions;
