//! Runs scenarios on operating-system processes.
//!
//! Each node of a plan is a separate process on the production runtime, with loopback TCP,
//! a real directory and the machine's clock. The *controller*, the process that calls
//! [`play()`], starts the nodes, injects the plan's faults, and merges the nodes'
//! events into one time-ordered trace. The scenario's checkers read that trace just as they
//! read a simulated one.
//!
//! | file | contents |
//! |---|---|
//! | `controller.rs`, `faults.rs` | the phases of a run; fault injection into processes, paths and disks |
//! | `length.rs` | plans with a longer duration or more nodes |
//! | `nodes.rs`, `process.rs` | the nodes of a run and their processes |
//! | `proxy.rs`, `path.rs` | the proxied paths between nodes and their faults |
//! | `packets.rs` | packet loss in a network namespace |
//! | `merge.rs` | the time-ordered merge of events from several processes |
//! | `figures.rs` | client operation counts and resource usage |
//! | `protocol.rs` | the messages between the controller and the nodes |
//! | `node.rs`, `world.rs` | a node process: its phases and its part of the world |
//!
//! The runtime capabilities of a node process are in `runtime/real_node`.

mod controller;
mod faults;
mod figures;
mod length;
mod merge;
mod node;
mod nodes;
mod packets;
mod path;
mod process;
mod protocol;
mod proxy;
mod world;

pub use controller::{Played, RealError, play};
pub use figures::{Figures, Operations, Resources};
pub use length::{Length, LengthError};
pub use node::run_node;
pub use packets::enter_network_namespace;

/// The maximum number of nodes. Each node is a process, and each pair of nodes needs a
/// path.
pub const NODES_MAX: u32 = 9;
