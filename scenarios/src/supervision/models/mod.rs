//! Model-based supervision scenarios, one per module.

pub(crate) mod boot;
pub(crate) mod failures;
pub(crate) mod mailboxes;
pub(crate) mod supervisor_calls;
pub(crate) mod supervisors;
pub(crate) mod task_streams;
