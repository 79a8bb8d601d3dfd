//! The further runs that examine a test whose seeds have passed.

pub(crate) mod census;
pub(crate) mod findings;
