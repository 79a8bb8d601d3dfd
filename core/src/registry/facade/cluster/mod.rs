//! The backend of a cluster, and the switch of all its nodes.
//!
//! The system's store has the cluster's choice, and a leased record of each running node. A switch
//! is a two-phase commit without a coordinator. Each node runs the new backend beside the old one,
//! and publishes each [`Stage`](records::Stage) once all nodes have reached the previous one. Any
//! node then records the outcome with one compare-and-set, so the switch does not depend on its
//! caller. Both backends hold all names until every node has switched.
//!
//! | file | contents |
//! |---|---|
//! | `records.rs` | the records in the store, and the decisions that follow from them (no I/O) |
//! | `peers.rs` | access to the records; starting a node; requesting a switch |
//! | `agent.rs` | the process that publishes this node's record and follows the cluster |
//! | `participant.rs` | this node's steps in a switch |

mod agent;
mod participant;
mod peers;
mod records;

pub(super) use agent::child_spec;
pub(crate) use peers::Peers;
pub use records::ClusterBackend;
