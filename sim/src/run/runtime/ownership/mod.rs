//! Finds leaks, orphaned tasks and swallowed errors in code that no supervisor owns.
//!
//! | module | contents |
//! |---|---|
//! | `tracked` | the wrappers around a tokio task and its handle |
//! | `tasks`, `actors` | the owner, connection and result of each task; the user's actors |
//! | `wait` | the operations that a task is waiting for |
//! | `verdict` | the pure rules that distinguish an orphan from a background task |
//! | `orphans` | the application of those rules to a run |
//! | `census` | the number of live tasks and actors of each site |
//! | `census_run` | the runs that repeat their workload to see which numbers grow |
//! | `growth` | the pure rules that distinguish a leak from a bounded number |
//! | `samples`, `leaks` | the input of those rules, and the report of their result |
//! | `site` | the code that a result is about |
//! | `finding` | the results, and a test's policy for them |

mod actors;
mod census;
pub(crate) mod census_run;
mod finding;
pub(crate) mod leaks;
mod orphans;
mod samples;
mod tasks;
mod tracked;
mod verdict;
mod wait;

use crate::check::ownership::{growth, site};

pub(crate) use actors::check_encodings;
pub(super) use actors::{Actors, on_evidence, on_exit, on_mode, on_register, on_spawn};
pub use census::Census;
pub(super) use census::{Counts, Group, clear_counts, recount};
pub(super) use finding::Findings;
pub(crate) use finding::{
    Finding, Observation, Policy, Problem, conclude_findings, is_orphan, report,
};
pub(crate) use orphans::{LINGER, Suspects, describe_waits, inspect_all};
pub(crate) use site::Site;
pub(crate) use tasks::source;
pub(super) use tasks::{Link, Tasks, report_exit_error, used};
pub(crate) use tracked::track_program;
pub use tracked::{TaskOwner, TimeoutStart, Tracked, timed_out, track};
pub(super) use tracked::{current_task, is_repeated_use, on_timer};
pub use wait::own_waker;
