//! The scenario `whole_system`: complete systems in which the seed selects everything.
//!
//! No part of it is written for a particular bug. Each operation is written so that it succeeds on
//! an undisturbed system, whatever else runs at the same time. Every error therefore needs an
//! excuse, and after the faults all operations run once more without one.
//!
//! | file | contents |
//! |---|---|
//! | `settings.rs`, `plan.rs` | the configuration and releases of the nodes; the calls and faults |
//! | `node.rs`, `driver.rs` | the start and stop of a node; the phases of a run |
//! | `caller.rs` | one call of an operation: its process, arguments and cancellation |
//! | `operations/` | the operations, by component |
//! | `programs.rs` | workers, tasks and cluster children, both correct and misbehaving |
//! | `actors.rs`, `scripts.rs`, `database.rs` | an actor, its random programs, and a database for its states |
//! | `ledger.rs`, `history.rs` | what the nodes have been promised so far |
//! | `notes.rs` | what the workload passes to the checkers |
//! | `calm.rs` | the plans without accidents, and their checker, which accepts no excuse |
//! | `losses.rs` | the checker that accounts for every accepted message and change |
//! | `excuses.rs` | the checker that matches errors with their causes |
//! | `disturbances.rs`, `misbehaviour.rs`, `suspects.rs` | those causes: faults, programs, and delayed starts |
//! | `sources.rs`, `stops.rs`, `views.rs` | the checkers of returned errors, of the results of stops, and of the nodes' views of the store |
//!
//! `tests/suite/generated_operations.rs` requires a call of every public `async fn` here, or a
//! reason why there is none. It has no type information, so write `Type::method(value)`, not
//! `value.method()`.

mod actors;
mod caller;
mod calm;
mod database;
mod disturbances;
mod driver;
mod excuses;
mod history;
mod ledger;
mod losses;
mod misbehaviour;
mod node;
mod notes;
pub(crate) mod operations;
mod plan;
mod programs;
mod scripts;
mod settings;
mod sources;
mod stops;
mod suspects;
mod views;

use std::sync::Arc;

use steadfast_sim::Scenario;

use self::calm::Calm;
use self::excuses::Excuses;
use self::losses::Losses;
use self::sources::Sources;
use self::stops::Stops;
use self::views::Views;
use crate::common::panics;

#[cfg(test)]
use crate::manual::Names;

#[cfg(test)]
pub(crate) const INVARIANT_NAMES: &[Names] = &[Names::new(
    "whole_system",
    "whole system",
    &[
        actors::INVARIANTS,
        caller::INVARIANTS,
        calm::INVARIANTS,
        driver::INVARIANTS,
        excuses::INVARIANTS,
        history::INVARIANTS,
        losses::INVARIANTS,
        node::INVARIANTS,
        programs::INVARIANTS,
        sources::INVARIANTS,
        stops::INVARIANTS,
        views::INVARIANTS,
    ],
)];

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    panics::builder(
        "whole_system",
        "complete systems run random operations and misbehaving programs; faults must explain errors",
    )
    .plan(plan::generate)
    .boot(node::boot)
    .drive(driver::drive)
    .ends_with_drive(true)
    .drive_must_end(true)
    .simulated_only("its nodes share one record of acknowledged operations")
    .checker(Calm::default)
    .checker(Excuses::default)
    .checker(Losses::default)
    .checker(Sources::default)
    .checker(Stops::default)
    .checker(Views::default)
    .build()
}
