//! Model-based scenarios for the building blocks of adapters, and for requests.

pub(crate) mod adapter;
pub(crate) mod requests;
