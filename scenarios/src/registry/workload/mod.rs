//! Code that the registry scenarios share.
//!
//! - `scenario` builds a scenario, `process_tree` starts its processes, and `convergence` is
//!   its settle phase. `fixture` is their shared state.
//! - `setup`, `replicated`, `backend_switch` and `unhealthy_backend` open the registries.
//! - `operation` decodes the plan. A `client` executes each resulting `command`, with `actions`
//!   and `edge_cases`.
//! - `reader` and `watcher` record the results of each `query` for the checkers.
//! - `exerciser` makes random calls on any registry, including that of a whole system.

mod actions;
mod backend_switch;
mod client;
mod command;
mod convergence;
mod edge_cases;
pub(crate) mod exerciser;
mod fixture;
mod operation;
mod process_tree;
mod query;
mod reader;
mod replicated;
mod scenario;
mod setup;
mod unhealthy_backend;
mod watcher;

pub(crate) use backend_switch::{monitored, switching_to_consistent, switching_to_replicated};
pub(crate) use operation::{Action, VALUES};
pub(crate) use process_tree::ProcessTree;
pub(crate) use replicated::{replicated, replicated_with, replicated_wrapped};
pub(crate) use scenario::RegistryScenario;
pub(crate) use setup::{BrokenRegistry, Constructor, GROUPS, NAMES, OpenedRegistry, Setup, local};

#[cfg(test)]
use crate::manual::{Names, claims};

#[cfg(test)]
pub(crate) const INVARIANT_NAMES: &[Names] = &[claims(&[
    actions::INVARIANTS,
    client::INVARIANTS,
    convergence::INVARIANTS,
    edge_cases::INVARIANTS,
    exerciser::INVARIANTS,
    process_tree::INVARIANTS,
    reader::INVARIANTS,
    watcher::INVARIANTS,
])];
