//! Finds orphaned tasks and swallowed errors in code that no supervisor owns.
//!
//! | module | contents |
//! |---|---|
//! | `tracked` | the wrappers around a tokio task and its handle |
//! | `tasks`, `actors` | the owner, connection and result of each task; the user's actors |
//! | `wait` | the operations that a task is waiting for |
//! | `verdict` | the pure rules that distinguish an orphan from a background task |
//! | `orphans` | the application of those rules to a run |
//! | `finding` | the results, and a test's policy for them |

mod actors;
mod finding;
mod orphans;
mod tasks;
mod tracked;
mod verdict;
mod wait;

pub(crate) use actors::check_encodings;
pub(super) use actors::{Actors, on_evidence, on_exit, on_spawn};
pub(super) use finding::Findings;
pub(crate) use finding::{Finding, Observation, Policy, Problem, Site, conclude_findings, report};
pub(crate) use orphans::{LINGER, Suspects, describe_waits, inspect_all};
pub(crate) use tasks::source;
pub(super) use tasks::{Link, Tasks};
pub(crate) use tracked::track_program;
pub use tracked::{TaskOwner, TimeoutStart, Tracked, timed_out, track};
pub(super) use tracked::{current_task, is_repeated_use};
pub use wait::own_waker;
