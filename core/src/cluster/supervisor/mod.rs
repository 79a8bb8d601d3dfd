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
//! | `directory.rs` | a node's view of the store, and the process that updates it |
//! | `requests.rs` | starting and stopping a child |
//! | `plan.rs` | the pure decision about one child, and placement |
//! | `host.rs`, `instances.rs`, `writes.rs` | the process that carries out those decisions |

mod child;
mod directory;
mod host;
mod instances;
mod plan;
mod record;
mod requests;
mod writes;

pub use child::{Child, ChildType};
pub use directory::{ChildLocation, ClusterChild};
pub(super) use directory::{Directory, run_directory};
pub(super) use host::{HostSettings, run_host};
pub(super) use requests::{start_child, stop_child};
