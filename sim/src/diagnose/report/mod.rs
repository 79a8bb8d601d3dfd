//! Human-readable reports of failed runs.

pub(crate) mod description;
mod difference;
mod failure;
mod generated_names;
mod plan;
#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use crate::released::report::*;
pub use failure::{FailureReport, LINE_CHARS_MAX, LINES_MAX};
pub(crate) use failure::{explanation_lines_max, headline, violation_text, with_own_failure};
pub(crate) use plan::describe_run;
pub use plan::{describe_episode, describe_plan};
