//! Registry scenarios under random faults, grouped by backend.

pub(crate) mod consistent;
pub(crate) mod local;
pub(crate) mod replicated;
pub(crate) mod systems;
