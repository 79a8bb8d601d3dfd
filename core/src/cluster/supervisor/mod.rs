//! The cluster supervisor, which runs each child on one node.
//!
//! There is no leader. The store holds one record per child, and one leased key per node
//! that runs children (a *host*). A record names its owner by lease, so all children of a
//! lost node become unowned when its one key expires. Every node follows these keys, and
//! each host changes the records that concern it with batched compare-and-set
//! transactions.
//!
//! | file | contents |
//! |---|---|
//! | `child.rs` | child types, and the handle that a child's body receives |
//! | `record.rs` | the stored format |
//! | `states.rs` | the encoding of a child's state, and the support for children that store their own |
//! | `view.rs`, `directory.rs` | a node's view of the store, and the process that updates it |
//! | `requests.rs` | starting, stopping and moving a child, and draining a node |
//! | `repair.rs` | the records of actors that an operator repairs or retires |
//! | `activation.rs` | the creation of children that a message starts |
//! | `handover.rs`, `closing.rs` | the timeline of one handover, and the handovers of a stopping node |
//! | `suspension.rs` | the handover of all children before the store loses its quorum |
//! | `plan.rs`, `placement.rs` | the pure decisions about one child, and about its node |
//! | `tenure.rs` | the process of a host, and its successive leases |
//! | `host.rs`, `instances.rs`, `moves.rs`, `writes.rs`, `unseen.rs` | a host under one lease |
//!
//! Every host computes the same placement from its view, so each rebalances or drains by handing
//! over its own children, at a bounded rate. Children are located through that view, not through
//! the replicated registry, which keeps a dead node's names for seconds and would terminate the
//! successor.

mod activation;
mod child;
mod closing;
mod directory;
mod handover;
mod host;
mod instances;
mod moves;
mod placement;
mod plan;
mod record;
#[cfg(all(unix, feature = "control"))]
mod repair;
mod requests;
mod states;
mod suspension;
mod tenure;
mod unseen;
mod view;
mod writes;

pub(crate) use child::{Activity, Body, Ending, Leftover, StartArgs};
pub use child::{Child, ChildType};
pub(crate) use directory::{Directory, run_directory};
pub(crate) use handover::STOP_GRACE;
#[cfg(all(unix, feature = "control"))]
pub(crate) use repair::{Hold, RetireError};
pub(super) use requests::{Requests, initial_state};
pub use states::StateReport;
#[cfg(test)]
pub(crate) use states::encode_loadable;
pub(crate) use states::{Deployment, Fence, STATE_LEN_MAX, Survey};
pub(crate) use suspension::Departure;
pub(super) use tenure::{HostSettings, run_host};
pub use view::{ChildLocation, ClusterChild};
pub(crate) use writes::batch_len_max;
