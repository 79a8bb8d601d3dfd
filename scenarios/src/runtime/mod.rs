//! Tasks, clocks, messages, requests and files: the capabilities of a runtime.

pub(crate) mod models;
pub(crate) mod scenarios;
pub(crate) mod specimens;
