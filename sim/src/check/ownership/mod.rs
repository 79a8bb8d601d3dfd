//! The pure rules for leaks.

pub(crate) mod growth;
pub(crate) mod site;
