//! Messages, monitors, tasks and supervised children across nodes.

pub(crate) mod models;
pub(crate) mod scenarios;
pub(crate) mod specimens;
