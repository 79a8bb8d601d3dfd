//! Checkers. Each one verifies one guarantee, using only the trace.
//!
//! To check a guarantee of your own, implement [`Checker`] or build a [`NoteChecker`]. The
//! checkers of the library's guarantees are in [`builtin`], and [`standard()`] returns those that
//! every run uses.
//!
//! # Choosing a check
//!
//! Prefer the first of these that can express the condition:
//!
//! | To check | Use |
//! |---|---|
//! | A condition that the test body can see | An assertion, or an error returned from the body |
//! | A condition that one node can see | The note `failed: INVARIANT: DETAIL`, which fails a run |
//! | The results of client operations | [`Clients`](crate::Clients) |
//! | A condition on the text of notes | [`NoteChecker`], which is built from two closures |
//! | A condition across nodes, restarts or the library's events | [`Checker`] |
//!
//! # Writing a checker
//!
//! A checker receives each record in order, with its index, simulated time, node and event.
//! `TraceEvent::Core` holds the library's events. The checker runs outside the nodes, so its state
//! survives their crashes. Add it with [`Test::checker`](crate::Test::checker).
//!
//! - Confirm that a new checker can fail, for example by removing a sync from the tested code.
//! - Keep the name of an invariant constant, and put the values in the detail. Failures are
//!   grouped and shrunk by checker and invariant.
//! - Prefer [`Findings::violated_by`], which names the subjects whose events the report shows.
//!   After [`Findings::violated`], the report selects events by the IDs and words in the detail.
//! - In [`Checker::finish`], report anything that should have happened and did not.
//! - Share no logic with the code under test, or one bug can affect both.
//!
//! # Facts
//!
//! Code under test passes typed values to checkers as *facts*, with
//! [`SimRuntime::fact`](crate::SimRuntime::fact) on a node and [`World::fact`](crate::World::fact)
//! in a test body. For example, a node calls `runtime.fact(Epoch(7))` at each start. The checker
//! receives that value from [`Findings::fact`], and reports a violation if the node has used the
//! epoch before.
//!
//! The trace has a fact's `Display` text as a *note*, which can trigger faults. For text alone,
//! use `note`. A stored trace has only this text, which `Record::note` returns. The built-in
//! checkers also parse the text, so they can check a stored trace.
//!
//! A checker that wraps another must pass on its own [`Findings`], or [attach](Findings::attach)
//! the fact again.
//!
//! # Lost errors
//!
//! This section and the next two have the corner cases of the three rules in `docs/orphans.md`.
//!
//! An error is lost if its handle or `JoinSet` is dropped or never joined, or if `main` joins the
//! task only after the final signal, and then fails. Errors of common types are also found inside
//! an `Option`, or the result of `timeout`, of a task or of an I/O call. These errors are not lost:
//!
//! - **Logged.** The text of its root cause is in one of the task's last 16 `tracing` events at
//!   `WARN` or `ERROR`. In such an event just before the return, any part of the chain of causes
//!   suffices, and no text is needed if the simulator cannot read the error's message.
//! - **Secondary.** The owner has read another error of the same join, and has not resumed that
//!   join. A join consists of the handles in one `JoinSet`, in one `select!`, `join!` or `try_join!`
//!   with the macros inside it, or in the other combinators of one task. The earlier tasks whose
//!   handles are dropped in the poll that reads an error are secondary too.
//! - **Cancelled.** The owner aborts the task as soon as another one in the same `select!` has ended.
//! - **Not yet due.** It is among the last results of a `JoinSet` that the program empties
//!   periodically, or it occurs during the final shutdown.
//! - **Not wanted.** It is an actor's reply to a call that has timed out.
//!
//! `join!` and `try_join!` hold a result if the output of a branch contains it unchanged. A branch
//! that unwraps the result has read it.
//!
//! A future belongs to a dependency if the nearest `Cargo.lock` lists the crate of its type with a
//! source. The wrappers of the standard library, tokio, `futures` and `tracing` are ignored, and a
//! wrapper around the program's own `async` block belongs to the program. A trait object belongs
//! to the crate that spawns it.
//!
//! On a node, `eprintln!` does not count as logging. In a process, printed lines take the place of
//! events, except those marked `INFO`, `DEBUG` or `TRACE`. Lines in a file must be marked `WARN` or
//! `ERROR`. Each line of a separate logging thread can match one error within a second of it.
//!
//! A child process may die of `SIGHUP`, `SIGINT`, `SIGQUIT`, `SIGTERM`, `SIGPIPE` from a pipe, or an
//! abort after a disk error. An uncaught exception on the main thread, after a disk error, or in a
//! program with the simulated tokio counts only if the process keeps running.
//!
//! # Orphans
//!
//! A task has 150 simulated seconds after the faults and the clients to end, and longer if it may
//! be a long job. Listeners are never orphans.
//!
//! - A task whose handle was awaited and then dropped is an orphan, unless it is the only task of
//!   its site, and still sends data or waits for the termination signal.
//! - A task whose connection has ended, whose spawner has failed, or that is detached and waits for
//!   a reply is an orphan, unless it is within a timeout or is an idle worker. This needs its
//!   connections, which are known only on simulated nodes.
//!
//! # Census runs
//!
//! The first census run of a test has no faults. Further runs repeat the faults together with the
//! clients, for the seeds whose faults raised a count the most: up to 8, or 3 with process hosts,
//! which add a seed with disk errors. They omit the faults that would restart the examined host,
//! because a restart resets its counts. Each run proceeds as follows:
//!
//! 1. It repeats the clients and the test's body up to 4 times, and waits for up to 48 simulated
//!    hours, in case the tasks end by a timeout. In a busy program, the wait ends earlier.
//! 2. If some remain, it repeats them while the count grows, up to 256 times in all, and waits again.
//!    The number of those that remain must have grown at least two thirds as much in the second half
//!    as in the first. A count that slows down more is taken to be approaching a bound.
//! 3. If it has found no leak and has no faults, it alternates the clients with pauses, because a
//!    pool may leak when it evicts idle members.
//!
//! A server may ignore repeated requests. On a simulated node, the check therefore also considers
//! the original work. Tasks whose handles were dropped leak if they have accumulated over three
//! rounds of work, serve no connection or peer of their own, and are never used again.
//!
//! Finished tasks that remain in a `JoinSet` are counted. Tasks that wait for a vanished peer are not,
//! if their connection was accepted or will time out. Storage engines keep their files open, so the
//! only descriptor of an existing file is not counted if the program maps it or reads it at an offset.
//!
//! A client's tasks and connections end with each repetition, and of the faults from calls, only those
//! of the clients and the body are repeated. A leak that reaches a limit of the program, such as that
//! of a database's connections, cannot be determined. With process hosts, leaks within the clients are
//! not found.

// Each domain has a directory with its checkers and their tests. All of them build on
// `framework`, and `standard` lists the checkers that every scenario uses.
pub mod builtin;
pub(crate) mod catalogue;
#[cfg(feature = "library")]
mod cluster;
pub mod consistency;
#[cfg(feature = "library")]
pub(crate) mod coordination;
#[cfg(feature = "__fixture")]
#[expect(
    missing_docs,
    clippy::missing_panics_doc,
    clippy::new_without_default,
    reason = "only tests use these items"
)]
pub(crate) mod fixture;
pub(crate) mod framework;
mod generated_names;
pub mod linearizability;
pub(crate) mod ownership;
pub(crate) mod process;
#[cfg(feature = "library")]
mod raft;
#[cfg(feature = "library")]
pub(crate) mod registry;
mod run;
mod standard;
#[cfg(feature = "library")]
pub(crate) mod supervision;

pub use crate::record::Subject;
#[cfg(feature = "library")]
pub use coordination::Use;
pub(crate) use framework::{ANY_CHECKER, invariants};
pub use framework::{Checker, Findings};
pub(crate) use run::{CONVERGENCE_CHECK, Debtor, Ledger, LedgerEntry, ObligationCounts};
pub use run::{NoteChecker, Obligation};
pub use standard::standard;
