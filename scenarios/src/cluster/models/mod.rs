//! Model-based scenarios of actors and cluster children.

pub(crate) mod actors;
pub(crate) mod children;
mod puppet;
