//! The distributed registry on simulated clusters, with real membership and optional
//! network faults. Two cases that need no faults run on tokio.

mod budgets;
mod cluster_switch;
mod conflicts;
mod consistent;
mod fixture;
mod lost_names;
mod members;
mod on_tokio;
mod remote_holders;
mod replication;
mod selection;
mod systems;
