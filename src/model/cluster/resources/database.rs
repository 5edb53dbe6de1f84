//! Managed databases, and the sources that may connect to them.

use super::access::TrustedSource;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Database {
    pub id: String,
    pub name: String,
    /// The sources that may connect. If the list is empty, everyone may.
    pub sources: Vec<TrustedSource>,
}

impl Database {
    pub fn trusts_tag(&self, tag: &str) -> bool {
        self.sources.iter().any(|source| source.is_tag(tag))
    }
}
