//! Deterministic simulation testing for distributed systems.
//!
//! The simulator runs a whole cluster in one process, on simulated time, and injects
//! crashes, pauses, partitions, message loss, clock drift and disk faults. Checkers verify
//! each run, and failing runs are shrunk and can be replayed exactly.
//!
//! # Start here
//!
//! Build with `--cfg madsim`, as `docs/installing.md` describes. Most tests need only these items:
//!
//! | item | purpose |
//! |---|---|
//! | [`this_test`] | Creates a [`Test`] for `cargo test` or `cargo nextest` |
//! | [`Test::system`] | Runs a Steadfast service on every node |
//! | [`Test::host`], [`Test::client`] | Run a plain tokio program, through `steadfast-tokio` |
//! | [`Swarm`](fault::Swarm), [`FaultKind`](fault::FaultKind) | Generate each seed's faults |
//! | [`Test::run`], [`World`] | Run a test's body, with access to the nodes and the clock |
//! | [`Clients`] | Generates a workload, and checks its history for linearizability |
//! | [`Test::no_faults`], [`Test::allow_site`] | Turn off the default faults, and accept an intended finding |
//! | [`Test::replay`] | Keeps a failure as a regression test |
//! | [`assert_behavior!`] | Compares the behavior of a service with a snapshot |
//!
//! # Finding orphans and swallowed errors
//!
//! This program, whose `tokio` dependency is renamed to `steadfast-tokio`, has one bug of each
//! kind. Both appear only when the follower crashes.
//!
//! ```no_run
//! use std::{io, time::Duration};
//! use tokio::net::UdpSocket;
//! use tokio::time::{sleep, timeout};
//!
//! const SECOND: Duration = Duration::from_secs(1);
//!
//! async fn ping() -> io::Result<usize> {
//!     let socket = UdpSocket::bind("0.0.0.0:0").await?;
//!     socket.send_to(&[1], "follower:7000").await?;
//!     socket.recv(&mut [0]).await
//! }
//!
//! async fn leader() {
//!     for _ in 0..8 {
//!         sleep(SECOND).await;
//!         // A swallowed error: no code reads this task's result.
//!         tokio::spawn(async { timeout(SECOND, ping()).await? });
//!         // An orphan: the timeout drops the handle, which does not stop the task.
//!         if timeout(SECOND, tokio::spawn(ping())).await.is_err() {
//!             eprintln!("no response");
//!         }
//!     }
//!     std::future::pending().await
//! }
//!
//! async fn follower() -> io::Result<()> {
//!     let socket = UdpSocket::bind("0.0.0.0:7000").await?;
//!     loop {
//!         let (_, sender) = socket.recv_from(&mut [0]).await?;
//!         socket.send_to(&[1], sender).await?;
//!     }
//! }
//!
//! // In a `#[test]` function:
//! steadfast_sim::this_test()
//!     .host("leader", leader)
//!     .host("follower", follower)
//!     .run_programs();
//! ```
//!
//! The test fails until both are fixed. Each report names the line of the `spawn`, and ends with
//! the command that replays the seed:
//!
//! ```text
//! swallowed error: … returned an error that was never read
//! orphan: … never finished
//! ```
//!
//! # Preferred ways
//!
//! - **Start the tested code** with [`Test::system`] if it uses Steadfast, and otherwise with
//!   [`Test::host`]. If it needs threads, `std::fs` or C libraries, use `process_host` from
//!   `steadfast-host`, on x86-64 Linux. The other ways are advanced: [`Test::system_per_node`]
//!   gives nodes different roles, and [`Test::boot`] starts a bare node.
//! - **Drive it** with [`Test::run`]. A test without a body ends with [`Test::run_programs`] or
//!   [`Test::run_clients`], and [`Test::run_actor`] is a ready-made test of a cluster actor.
//! - **Inject faults** with [`Test::swarm`]. For one fault at a known time, use a method such as
//!   [`Test::crash`], and at a step of the test, a call such as [`fault::partition`].
//!   [`Test::faults`] and [`Test::plan`] are advanced.
//! - **Add a checker** with [`Test::checker`]. [`Test::checkers`] replaces the standard ones.
//! - **Take a snapshot** with [`assert_behavior!`]. [`assert_trace_snapshot!`] also shows the
//!   library's internals.
//!
//! # Advanced API
//!
//! The remaining items are for custom checkers, scenarios and tools. [`ScenarioBuilder`] builds a
//! reusable [`Scenario`], [`run_plan`] runs it once, and [`replay()`] repeats a stored failure.
//!
//! ## Concepts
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
//! ## Modules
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
//! | | [`coverage`] | the protocol phases and events that runs have reached |
//! | | `strategy` | proptest strategies for plans (feature `proptest`) |
//! | debug | [`shrink`] | minimization of failing plans |
//! | | [`mod@explain`] | extraction of the events that led to a failure |
//! | | [`report`] | failure reports as text |
//! | | [`view`] | HTML pages, diagrams and Perfetto files |
//!
//! # Feature flags
//!
//! | feature | enables |
//! |---|---|
//! | `library` (default) | Tests of code that uses `steadfast`: `Test::system`, the process trees of nodes, the checkers of the library's components, and the simulated etcd. Without it, `steadfast` is not compiled. |
//! | `proptest` | The module `strategy` |

#![cfg_attr(not(test), warn(clippy::unused_result_ok))]
#![cfg_attr(docsrs, feature(doc_cfg))]
#![cfg_attr(
    not(feature = "library"),
    allow(unused, reason = "the modules for the library use these items")
)]

// The source is layered in the order in which a run uses it: `plan` is its input and `record`
// its output; `check` and `diagnose` read that output; `run` executes one plan; `search`
// and `testing` execute many. Each uses only the layers before it.
#[doc(hidden)]
#[path = "private.rs"]
pub mod __private;
pub mod check;
mod diagnose;
mod plan;
mod record;
mod run;
mod search;
mod testing;

pub use diagnose::explain::{Explanation, explain};
pub use diagnose::{report, view};
pub use plan::{Key, Limits, Operation, Order, Plan, PlanError, Preemption, Topology};
pub use record::{Build, EpisodeReport, Outcome, Run, RunReport, StallBound, Violation, trace};
#[cfg(feature = "library")]
pub use run::etcd;
pub use run::runtime::network::sockets;
pub use run::runtime::{Census, SimRuntime, Simulated};
pub use run::{BoxFuture, Incident, Scenario, ScenarioBuilder, TestError, World, run_plan};
pub use search::capsule::{Capsule, CapsuleError, CapsuleFolder, CapsuleOrigin, CapsuleWriteError};
#[cfg(any(test, feature = "proptest"))]
pub use search::strategy;
pub use search::{coverage, shrink, sweep};
/// Re-exported for tests that do not otherwise depend on `steadfast`.
pub use steadfast_base::runtime::NodeId;
pub use testing::{
    Client, ClientCall, Clients, NotDone, ProgramEnd, SEED_VARIABLE, Snapshot, Test, assert_passes,
    replay, test, this_test,
};

// The items of the following modules come from more than one layer, or from a private module.

pub mod explain {
    //! Finds the events in a trace that led to a failure.
    //!
    //! Only a few of a trace's thousands of records explain a failure: those about the same
    //! lock, name, process or key, and the crashes, faults and data loss that precede them.
    //! [`explain()`] selects these in linear time.

    pub use crate::diagnose::explain::{Explanation, explain};
    pub use crate::search::{Nearest, nearest_passing};
}

pub mod fault {
    //! Fault injection: faults, their targets and triggers, and random fault generation.
    //!
    //! Prefer [`Test::swarm`](crate::Test::swarm) for random faults, and methods such as
    //! [`Test::crash`](crate::Test::crash) for a fault at a fixed time. Build an [`Episode`] only for
    //! another target, or to start a fault at an event.
    //!
    //! A [`Fault`] has its parameters, for one episode. A [`FaultKind`] has none, for a [`Swarm`].
    //!
    //! A *partition* is [`Fault::Cut`], and a graceful *restart* is [`Fault::Stop`]. Episodes
    //! with the same start begin in the order of the plan.
    //!
    //! # Faults as calls
    //!
    //! A test's body, a client or a host can call [`partition`], [`hold`], [`crash`] or [`pause`]. The
    //! fault is in effect when the call returns. It is an episode in the trace, or one per direction
    //! of a link, but not in the plan, so shrinking keeps it.
    //!
    //! - An argument is the name of a host or client, a node such as `"n1"` or `NodeId(1)`, or an IP
    //!   address. The body and all clients share the machine `"workload"`, so a partition of one
    //!   client applies to all of them.
    //! - [`repair`], [`release`], [`restart`] and [`resume`] end only the faults of calls. A fault
    //!   that no call ends is [permanent](Episode::duration).
    //! - Calls do not nest. One that changes nothing, such as a second `partition`, leaves a note in
    //!   the trace.
    //! - After [`settle`](crate::Test::settle), calls start faults only while hosts recover, for at
    //!   most 10 s. A host can still crash itself later, and the run then stops waiting for it.
    //! - `settle` must end the faults that start during it, and wait for the nodes to converge.
    //! - A call in a destructor takes effect, even if its host has crashed.
    //!
    //! A call panics if a name is unknown, if both ends of a link are on one machine, or if it would
    //! crash or pause a client. It also panics outside a simulation.

    pub(crate) use crate::plan::fault::{
        Aim, Choice, Placeholders, describe_node, names, split_event, swarm,
    };
    pub use crate::plan::fault::{
        Corruption, Delay, Episode, Fault, FaultKind, Start, Swarm, Target, Trigger,
    };
    pub use crate::run::runtime::calls::{
        crash, hold, partition, partition_oneway, pause, release, repair, repair_oneway, restart,
        resume,
    };
}

/// Path-based access to the files of a simulated node, for programs that do not use
/// [`Storage`](steadfast_base::runtime::Storage).
pub mod files {
    pub use crate::run::runtime::{FileStatus, FileSystem, OpenFlags, SimFile, SimFiles};
}

pub mod history {
    //! Histories: the operations that clients invoked on a system, and their results.
    //!
    //! A history is a list of events in real-time order: an *invocation* when a client sends a
    //! request, and a *completion* when it receives the response. An operation has one of three
    //! outcomes:
    //!
    //! - **ok**: it took effect once, at some instant between the two events;
    //! - **failed**: it definitely never took effect;
    //! - **unknown** (Jepsen's `info`, and every operation still pending at the end of the
    //!   history): it may take effect at any instant after its invocation, even long after the
    //!   client timed out, or never.
    //!
    //! Histories are read from files in one of three [formats](Format), or from the notes that
    //! a [`HistoryRecorder`] writes during a run.
    //!
    //! # JSON Lines format
    //!
    //! One object per line, in real-time order:
    //!
    //! ```text
    //! {"history_version":1}
    //! {"process":"a","type":"invoke","op":"write","key":"x","value":3,"time":1200}
    //! {"process":"a","type":"ok","time":5300}
    //! {"process":"b","type":"invoke","op":"cas","key":"x","value":[3,4]}
    //! {"process":"b","type":"info","error":"timed out"}
    //! ```
    //!
    //! `steadfast check --help` specifies the fields, and Jepsen's conventions.

    pub use crate::record::history::{
        Completion, EventError, Format, History, HistoryError, HistoryFile, HistoryLimits,
        HistoryOf, Invocation, Moment, Operation, Outcome, Value, Vocabulary, read,
    };
    pub(crate) use crate::record::history::{Entry, Kind, add_event, event_of_note, history_of};
    pub use crate::run::{HistoryRecorder, RecordedCall};
}
