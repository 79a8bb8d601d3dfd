//! Human-readable reports of failed runs.

mod description;
mod failure;
mod plan;
#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use description::describe_key;
pub(crate) use description::description;
pub(crate) use failure::explanation_lines_max;
pub use failure::{FailureReport, LINE_CHARS_MAX, LINES_MAX};
pub use plan::{describe_episode, describe_plan};
