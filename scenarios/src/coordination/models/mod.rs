//! Model-based coordination scenarios, one per module.

pub(crate) mod barriers;
pub(crate) mod crdts;
pub(crate) mod locks;
pub(crate) mod sessions;
pub(crate) mod status;
