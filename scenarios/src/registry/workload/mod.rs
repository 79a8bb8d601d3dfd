//! Code that the registry scenarios share.
//!
//! - `scenario` builds a scenario, `process_tree` starts its processes, and `convergence` is
//!   its settle phase. `fixture` is their shared state.
//! - `setup`, `replicated`, `backend_switch` and `unhealthy_backend` open the registries.
//! - `operation` decodes the plan, and a `client` executes each resulting command.
//! - `exerciser` makes and checks the calls, here as in the models and in a whole system.

mod backend_switch;
mod client;
mod convergence;
pub(crate) mod exerciser;
mod fixture;
mod operation;
mod process_tree;
mod replicated;
mod scenario;
mod setup;
mod unhealthy_backend;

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
    client::INVARIANTS,
    convergence::INVARIANTS,
    exerciser::INVARIANTS,
    process_tree::INVARIANTS,
])];
