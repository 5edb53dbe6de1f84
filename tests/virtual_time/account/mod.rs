//! The page and the groups of an account without a configuration.

mod page;
