//! The scenario `whole_system`: complete systems in which the seed selects everything.
//!
//! No part of it is written for a particular bug. Each operation is written so that it succeeds on
//! an undisturbed system, whatever else runs at the same time. Every error, loss and incident
//! therefore needs a cause of its own, and after the faults all operations run once more without one.
//!
//! | file | contents |
//! |---|---|
//! | `settings.rs`, `plan.rs` | the configuration and releases of the nodes; the calls and faults |
//! | `variations.rs` | the options that only some plans use |
//! | `roles.rs`, `placement.rs`, `give_up.rs`, `failover.rs` | the options for voters, children and the registry, with their checks |
//! | `node.rs`, `removal.rs`, `driver.rs` | the start and stop of a node; its removal; the phases of a run |
//! | `inspection.rs` | the last stop, and the restart that checks the states which it has stored |
//! | `caller.rs`, `cancellation.rs` | one call of an operation; its abandonment at an `await` |
//! | `operations/` | the operations, by component |
//! | `programs.rs` | workers, tasks and cluster children, both correct and misbehaving |
//! | `actors.rs`, `scripts.rs`, `database.rs` | an actor, its random programs, and a database for its states |
//! | `ledger.rs`, `history.rs` | what the nodes have been promised so far |
//! | `messages.rs` | the order and the at-most-once delivery of messages |
//! | `notes.rs` | what the workload passes to the checkers |
//! | `calm.rs`, `settle.rs` | the kinds of plan and their planned stops; the wait for a settled state |
//! | `oracle.rs` | the checker that matches errors with their causes |
//! | `losses.rs`, `stops.rs`, `drains.rs`, `incidents.rs` | its rules for accepted work, the results of stops and drains, and incidents |
//! | `hosts.rs`, `mailboxes.rs` | its rules for lost hosts, and for the messages that workers drop |
//! | `disturbances.rs`, `misbehaviour.rs` | those causes: faults and programs |
//! | `views.rs` | the checker of the nodes' views of the store |
//! | `model/` | the separate scenario `system_model` |
//! | `tuned/` | the separate scenarios `system_stops` and `system_waits` |
//!
//! `tests/suite/generated_operations.rs` requires a call of every public `async fn` here, or a
//! reason why there is none. It has no type information, so write `Type::method(value)`, not
//! `value.method()`.

mod actors;
mod caller;
#[expect(clippy::wildcard_enum_match_arm, reason = "it needs few kinds of note")]
mod calm;
mod cancellation;
mod database;
#[expect(clippy::wildcard_enum_match_arm, reason = "it needs few kinds of note")]
mod disturbances;
#[expect(clippy::wildcard_enum_match_arm, reason = "it needs few kinds of note")]
mod drains;
mod driver;
mod failover;
mod give_up;
mod history;
mod hosts;
mod incidents;
mod inspection;
mod ledger;
#[expect(clippy::wildcard_enum_match_arm, reason = "it needs few kinds of note")]
mod losses;
mod mailboxes;
mod messages;
mod misbehaviour;
pub(crate) mod model;
mod node;
mod notes;
pub(crate) mod operations;
#[expect(clippy::wildcard_enum_match_arm, reason = "it needs few kinds of note")]
mod oracle;
mod placement;
mod plan;
mod programs;
mod removal;
mod roles;
mod scripts;
mod settings;
mod settle;
#[expect(clippy::wildcard_enum_match_arm, reason = "it needs few kinds of note")]
mod stops;
#[cfg(test)]
mod tests;
pub(crate) mod tuned;
mod variations;
mod views;

use std::sync::Arc;

use steadfast_sim::Scenario;

use self::oracle::{Oracle, Shares};
use self::views::Views;
use crate::common::{Accepts as _, Mutex, cues, panics};
use crate::store::workload::Recoverable;
use crate::supervision::workload::programs::outcomes::Outcomes;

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
        drains::INVARIANTS,
        driver::INVARIANTS,
        failover::INVARIANTS,
        give_up::INVARIANTS,
        incidents::INVARIANTS,
        history::INVARIANTS,
        losses::INVARIANTS,
        node::INVARIANTS,
        placement::INVARIANTS,
        programs::INVARIANTS,
        roles::INVARIANTS,
        stops::INVARIANTS,
        views::INVARIANTS,
    ],
)];

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    counting(Arc::default())
}

/// Builds the scenario, whose runs add their cases to `shares`.
pub(crate) fn counting(shares: Arc<Mutex<Shares>>) -> Arc<dyn Scenario> {
    panics::builder(
        "whole_system",
        "complete systems run random operations and misbehaving programs; faults must explain errors",
    )
    .plan(plan::generate)
    .boot(node::boot)
    .checker(Recoverable::default)
    .accepts(cues::or(plan::is_known))
    .drive(driver::drive)
    .ends_with_drive(true)
    .drive_must_end(true)
    .checker(move || Oracle::new(shares.clone()))
    .checker(Outcomes::default)
    .checker(Views::default)
    .build()
}
