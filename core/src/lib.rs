//! Supervised actors, a process registry, and distributed locks and leader election for async
//! Rust.
//!
//! The crate has two guarantees, which the `steadfast-sim` crate checks by running the same code
//! under simulated crashes, partitions, clock drift and disk faults:
//!
//! 1. **No orphaned tasks.** Every task has a parent, and none outlives its parent.
//! 2. **No swallowed errors.** Every failure received from the runtime is returned to the
//!    caller, escalated as an exit reason, or reported as an incident.
//!
//! # Start here
//!
//! Most programs need only these items, which the [`prelude`] exports:
//!
//! | item | purpose |
//! |---|---|
//! | [`System`] | A running node, with access to its actors, registry and store |
//! | [`SystemBuilder`] | Declares the workers, actors and services of a node |
//! | [`SystemConfig`] | The settings of a node, such as its peers and data directory |
//! | [`Context`] | The argument of a *process*, which is a supervised async task |
//! | [`Actor`](actor::Actor) | A struct that handles one message at a time |
//! | [`ClusterActor`](actor::ClusterActor) | An actor that moves between nodes with its state |
//! | [`ActorRef`](actor::ActorRef) | The typed address of an actor |
//! | [`ChildSpec`](supervision::ChildSpec) | The start, restart and shutdown rules of a process |
//! | [`Registry`](registry::Registry) | Maps names and groups to live processes |
//! | [`LockGuard`](coordination::LockGuard) | A held cluster-wide lock, with its fencing token |
//! | [`Election`](coordination::Election) | Elects one leader in a cluster |
//! | [`Store`](store::Store) | A key-value store: in memory, on embedded Raft, or on etcd |
//!
//! # Example
//!
//! An actor is a struct that handles one message at a time. This program starts a [`System`],
//! which runs a whole node, spawns an actor under its supervision, and calls it:
//!
//! ```
//! use steadfast::System;
//! use steadfast::actor::{Actor, ActorContext, ActorResult};
//!
//! struct Counter(u64);
//!
//! impl Actor for Counter {
//!     type Message = u64;
//!     type Reply = u64;
//!
//!     async fn handle(&mut self, amount: u64, _: &mut ActorContext<Self>) -> ActorResult<u64> {
//!         self.0 += amount;
//!         Ok(self.0)
//!     }
//! }
//!
//! #[tokio::main]
//! async fn main() -> ActorResult {
//!     let system = System::builder().start().await?;
//!
//!     let counter = system.spawn(|| Counter(0)).await?;
//!     assert_eq!(counter.call(2).await?, 2);
//!     assert_eq!(counter.call(3).await?, 5);
//!
//!     system.stop().await?;
//!     Ok(())
//! }
//! ```
//!
//! # Preferred ways
//!
//! - **Start a node** with [`System::builder`] or [`System::from_config`]. A bare [`Node`] is for
//!   programs that assemble the services themselves.
//! - **Write a process** as an [`actor`] if it handles messages, and otherwise as a
//!   [worker](SystemBuilder::worker). For short-lived work, use [`supervision::tasks`] instead of
//!   `tokio::spawn`.
//! - **Address an actor** through the `ActorRef` from [`System::spawn`] or [`System::actor`].
//!   `Address`, `Registry::via` and `Cluster::address` are for processes that read a mailbox
//!   themselves.
//! - **Create a registry** with [`SystemBuilder::names`]. The constructors of `Registry` are for
//!   custom backends, and for nodes without a `System`.
//! - **Take a lock** with [`System::lock`]. If you lock frequently, reuse a
//!   [`Session`](coordination::Session).
//!
//! # Advanced modules
//!
//! | module | use it for |
//! |---|---|
//! | [`process`] | Links, monitors, exit signals and bounded, typed mailboxes |
//! | [`supervision`] | Your own static and dynamic supervisors, with the semantics of Erlang/OTP |
//! | [`boot`] | Services that start in dependency order and have health checks |
//! | [`failure`] | Errors that must be returned, escalated or reported |
//! | [`registry`] | Queries, and local, eventually consistent or strongly consistent backends |
//! | [`cluster`] | Remote messages, monitors and tasks, and children that move between nodes |
//! | [`membership`] | The set of live nodes, from the SWIM protocol |
//! | [`coordination`] | Read-write locks, semaphores, barriers and counters |
//! | [`store`] | Revisions, leases, transactions, watches and custom engines |
//! | [`event`], [`telemetry`] | Structured events, and their stable names in `tracing` |
//! | [`status`] | The state of a node as data, health probes and Prometheus metrics |
//! | [`runtime`] | The traits for tasks, time, randomness, the network and storage |
//!
//! Code that uses only these modules, like `Counter` above, runs unchanged on tokio and in the
//! simulator.
//!
//! # Feature flags
//!
//! | feature | enables |
//! |---|---|
//! | `tokio` (default) | The production runtime, [`runtime::tokio`](runtime). |
//! | `control` (default) | The socket for `steadfastctl`; see [`SystemBuilder::control`]. Implies `tokio`. |
//! | `raft` | `store::RaftStore`, a store replicated across several nodes. |
//! | `tls` (default) | TLS for connections between nodes. Implies `tokio`. |
//! | `http` | A status page, probes and Prometheus metrics; see [`SystemBuilder::http`]. Implies `tokio`. |
//! | `etcd` | The client that connects [`store::etcd`] to a real cluster. Building it requires `protoc`. |

#![forbid(unsafe_code)]
#![cfg_attr(not(test), warn(clippy::unused_result_ok))]
#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(fuzzing)]
pub mod __fuzz;
#[doc(hidden)]
#[path = "private.rs"]
pub mod __private;
pub mod actor;
pub mod boot;
pub mod cluster;
#[cfg(all(unix, feature = "control"))]
#[doc(hidden)]
pub mod control;
pub mod coordination;
pub mod failure;
pub mod membership;
mod milliseconds;
pub mod prelude;
pub mod process;
pub mod registry;
pub mod runtime;
pub mod status;
pub mod store;
pub mod supervision;
mod sync;
mod system;
pub mod telemetry;
#[cfg(test)]
mod testing;

pub use process::{Context, Node};
pub use runtime::TlsFiles;
pub use steadfast_base::event;
pub use steadfast_base::label::Label;
use steadfast_base::{label, types};
pub use system::{
    EtcdTlsFiles, SecretSource, StartMode, StoreSettings, System, SystemBuilder, SystemConfig,
    SystemError, TlsSettings,
};
