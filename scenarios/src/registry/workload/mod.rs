//! Code that the registry scenarios share.
//!
//! - `scenario` builds a scenario, `process_tree` starts its processes, and `convergence` is
//!   its settle phase. `fixture` is their shared state.
//! - `backends` opens the registries with the settings in `setup`, or with an `unhealthy_backend`.
//! - `operation` decodes the plan, and a `client` executes each resulting command.
//! - `exerciser` makes and checks the calls, here as in the models and in a whole system.

mod backends;
mod client;
mod convergence;
pub(crate) mod exerciser;
mod fixture;
mod operation;
mod process_tree;
mod scenario;
mod setup;
mod unhealthy_backend;

pub(crate) use backends::{Backends, BrokenRegistry, Children, Mode};
pub(crate) use operation::{Action, VALUES};
pub(crate) use scenario::RegistryScenario;
pub(crate) use setup::{GROUPS, NAMES};

#[cfg(test)]
use crate::manual::{Names, claims};

#[cfg(test)]
pub(crate) const INVARIANT_NAMES: &[Names] = &[claims(&[
    client::INVARIANTS,
    convergence::INVARIANTS,
    exerciser::INVARIANTS,
    process_tree::INVARIANTS,
])];
