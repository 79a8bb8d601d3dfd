//! Programs as users wrote them against released commits.
//!
//! Each module is one program, named after the commit it was written against. They
//! compile and pass with every later release. A program is never edited: if one breaks,
//! the change that broke it is wrong.

#![allow(
    warnings,
    clippy::disallowed_macros,
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "users have lints of their own, and use names that are deprecated since"
)]

mod v01a31de_core;
mod v01a31de_simulation;
mod v1af4882_system;
mod v23b4237_adapter;
mod v23b4237_boot;
mod v23b4237_checker_types;
mod v23b4237_cluster;
mod v23b4237_coordination;
mod v23b4237_errors;
mod v23b4237_events;
mod v23b4237_generic;
mod v23b4237_processes;
mod v23b4237_readme;
mod v23b4237_registry;
mod v23b4237_simulation;
mod v23b4237_simulation_types;
mod v23b4237_store;
mod v23b4237_store_types;
mod v23b4237_supervision;
mod v23b4237_tasks;
mod v23b4237_values;
mod v23b4237_variants;
mod v6771922a_cluster;
mod vaa53557_simulation;
mod vb29f9f03_upgrade;
mod vb4793d89_actors;
mod vdc5614f_operating;
