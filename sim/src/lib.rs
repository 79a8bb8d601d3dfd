//! Deterministic simulation testing for distributed systems.
//!
//! The simulator runs a whole cluster in one process, on simulated time, and injects
//! crashes, pauses, partitions, message loss, clock drift and disk faults. It runs code
//! that is written on the Steadfast runtime and, through `steadfast-tokio`, plain tokio
//! programs. Checkers verify each run, and failing runs are shrunk and can be replayed
//! exactly.
//!
//! # Getting started
//!
//! Build with `--cfg madsim`: set both `rustflags` and `rustdocflags` to `["--cfg", "madsim"]`
//! under `[build]` in `.cargo/config.toml`.
//!
//! - [`test()`] builds a simulated test for `cargo test` or `cargo nextest`.
//! - [`Clients`] generates a random workload and checks its history for linearizability.
//! - [`ScenarioBuilder`] builds a reusable [`Scenario`], and [`run_plan`] runs it once.
//! - [`replay()`] turns a stored failure into a regression test.
//! - [`StableTrace`](trace::StableTrace) and [`assert_trace_snapshot!`] snapshot a protocol.
//!
//! # Concepts
//!
//! - A **scenario** ([`Scenario`]) is a workload together with its faults and checkers. It
//!   generates one plan for each seed.
//! - A **plan** ([`Plan`]) is the complete input of a run, as data: scenario name, seed,
//!   scheduler seed, topology, operations, fault episodes and limits.
//! - An **episode** ([`Episode`](fault::Episode)) is a fault interval: one fault with its
//!   target, start and duration. It is *effective* if it changed something.
//! - A **run** ([`Run`]) is one execution of a plan. It records a *trace* of events and has
//!   one [`Outcome`]. The *digest* is a hash of the trace.
//! - A **capsule** ([`Capsule`]) is a replay file: the plan, the [`Build`] that ran it, and
//!   the expected outcome and digest.
//!
//! A run depends only on its plan and its build. The same plan produces the same trace
//! whether it runs alone, in a batch, with any number of jobs or in another process.
//!
//! # Modules
//!
//! | task | module | contents |
//! |---|---|---|
//! | simulate | [`fault`] | faults, their targets and triggers, and random fault generation |
//! | | [`sockets`] | TCP and UDP for simulated hosts |
//! | | [`files`] | the file system of a simulated node |
//! | | [`etcd`] | a simulated etcd cluster |
//! | check | [`trace`] | the event records of a run |
//! | | [`check`] | checkers that verify invariants over the trace |
//! | | [`history`] | client histories, the input of the linearizability checker |
//! | explore | [`sweep`] | parallel runs over many seeds |
//! | | [`coverage`] | the faults, events and features that runs have reached |
//! | | `strategy` | proptest strategies for plans (feature `proptest`) |
//! | debug | [`shrink`] | minimization of failing plans |
//! | | [`mod@explain`] | extraction of the events that led to a failure |
//! | | [`report`] | failure reports as text |
//! | | [`view`] | HTML pages, diagrams and Perfetto files |

mod build;
mod capsule;
pub mod check;
pub mod coverage;
pub mod etcd;
pub mod explain;
pub mod fault;
#[doc(hidden)]
pub mod guided;
pub mod history;
#[doc(hidden)]
pub mod isolation;
mod keyed;
mod outcome;
mod plan;
#[doc(hidden)]
pub mod real;
pub mod report;
mod run;
mod run_report;
mod runtime;
mod scenario;
pub mod shrink;
pub mod sockets;
#[cfg(any(test, feature = "proptest"))]
pub mod strategy;
pub mod sweep;
mod testing;
pub mod trace;
pub mod view;
mod world;

/// Path-based access to the files of a simulated node, for programs that do not use
/// [`Storage`](steadfast::runtime::Storage).
pub mod files {
    pub use crate::runtime::{FileStatus, OpenFlags, SimFile, SimFiles};
}

pub use build::Build;
pub use capsule::{Capsule, CapsuleError, CapsuleFolder, CapsuleOrigin, CapsuleWriteError};
pub use explain::{Explanation, explain};
/// Implementation detail of [`assert_trace_snapshot!`]; not public API.
#[doc(hidden)]
pub use insta as __insta;
pub use keyed::Key;
pub use outcome::{Outcome, Violation};
pub use plan::{Limits, Operation, Plan, PlanError, SimulationModel, Topology};
pub use run::run_plan;
pub use run_report::{EpisodeReport, Run, RunReport};
pub use runtime::SimRuntime;
/// Implementation detail of `steadfast-host`; not public API.
#[doc(hidden)]
pub use runtime::host_support as __host;
/// Implementation detail of `steadfast-tokio`; not public API.
#[doc(hidden)]
pub use runtime::tokio_support as __tokio;
pub use scenario::{BoxFuture, Scenario, ScenarioBuilder, TestError};
/// Re-exported for tests that do not otherwise depend on `steadfast`.
pub use steadfast::runtime::NodeId;
pub use testing::{
    CAPSULE_VARIABLE, Client, ClientCall, Clients, NotDone, ProgramEnd, SEED_VARIABLE, Test,
    assert_passes, replay, test,
};
pub use world::World;
