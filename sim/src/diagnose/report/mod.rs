//! Human-readable reports of failed runs.

mod failure;
mod plan;
mod promise;
#[cfg(test)]
mod tests;

pub(crate) use failure::story_lines_max;
pub use failure::{FailureReport, LINE_CHARS_MAX, LINES_MAX};
pub use plan::{describe_episode, describe_plan};
