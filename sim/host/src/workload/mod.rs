//! Tests in phases: the hosts start, a setup runs, clients run under faults, and a check follows.
//!
//! `builder` describes such a test, with `host` and `step`, and `phases` runs it, with `readiness`
//! for the hosts. During the faults, `rollout` starts late hosts and upgrades others, `selector`
//! chooses targets, and `interrupted` restarts clients. `output` reads what the programs print, with
//! `json`, and `assertion` and `history` interpret it. `availability` and `partial_outage` decide from
//! the `evidence` of each operation whether the system still serves, for which `repetition` runs the
//! clients again. `models` adds transactions, queues and the user's `checker`, which reads the history
//! as an `export`. `undecided` ends the runs that have no verdict, and `verdicts` describes those.
//! `census` repeats the clients to find leaks.

#![cfg_attr(
    not(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu")),
    allow(unused, reason = "no process prints anything on this platform")
)]

mod assertion;
mod availability;
mod builder;
mod census;
mod checker;
mod evidence;
mod export;
mod history;
mod host;
mod interrupted;
mod json;
mod models;
mod output;
mod partial_outage;
mod phases;
mod progress;
mod readiness;
mod repetition;
mod rollout;
mod selector;
mod step;
mod undecided;
pub(crate) mod verdicts;

pub use builder::{Workload, WorkloadError};
pub(crate) use checker::{admit_output, report_unrunnable};
pub use host::Host;
pub(crate) use json::Objects;
pub(crate) use output::{ASSERTIONS, JSON_LINE_MAX, Reader, Stream, parts};
pub(crate) use phases::report_abort;
pub(crate) use progress::{Contact, Contacts};
pub use step::Client;
