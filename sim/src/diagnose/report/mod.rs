//! Human-readable reports of failed runs.
//!
//! A failing test prints its seed and the first line of its failure at once, and a progress line
//! about every 10 s while it shrinks. The report follows. The program's own output is that of the
//! seed's first run, up to 8 MiB.
//!
//! # Contents by kind of failure
//!
//! - For a linearizability violation, the report has the conflicting operations and their record
//!   numbers. For an incorrect read, it includes the operation that wrote the value.
//! - For an `assert_eq!` with long sides, it has their difference.
//! - For your own error or panic, the relevant events are the outcomes of your calls (grants,
//!   releases, registrations, exits and restarts), without the copies on other nodes.
//! - If a crash lost data in several files, the events include the last sync before it.
//! - For a stall, it lists the requests without a response, the last message that each
//!   unresponsive node received, and the socket, timer or disk that each client and host is
//!   waiting for. For a lock or an election, it names the holder.
//! - A task that blocks its thread is reported with its location, but only after the watchdog's
//!   timeout. That depends on the speed of the machine, so a replay may end in time. It then
//!   reports this, and the new result.
//! - For a `Workload`, it has the numbers of `ok`, `fail` and `info` in all runs so far, as does
//!   the summary after a pass.
//! - If a violation's message contains `since record N`, also in your own checker, the report
//!   lists the events from that record on.
//!
//! # The program's events
//!
//! These events appear under the names of the hosts and clients, without record numbers:
//!
//! - A `tracing` event with its fields and spans, or a line that a process host prints.
//! - The first 80 bytes of each TCP write. The full trace and the viewer have 1 KiB of text.
//! - A request that got no response and was written again on another connection, if the receiver
//!   has read both.
//! - A tokio timeout, and a tokio task that fails or that is still waiting at the failure.
//! - A cluster actor's starts, messages, saves and replies, and a failed request to any actor.
//! - In a test, each read and transaction of your code on the memory or Raft store, when it ends.
//! - The transactions of the library, and the store calls of a scenario, on an object that the
//!   failure names.
//! - A change in the mode of a node that runs cluster children, or a suspension.
//!
//! The report has room for only a few events, and selects these first:
//!
//! - Tasks that are blocked at the failure.
//! - Futures that were dropped after they had read from a stream that the program then read again.
//! - Effective faults near the failure, and the calls that a disk fault has failed.
//! - Repeated requests, and losses in files that the program then read.
//! - Warnings, including printed lines with a word such as `error` or `warning`.
//! - Changes of leader, including printed lines with a word such as `leader` or `primary`.
//! - If a host has exited and stayed down, the errors that it printed in its last second, starting
//!   with the earliest.
//!
//! The events nearest to a fault or to the failure follow.
//!
//! # Objects
//!
//! A failure's message can name actors, cluster children, locks, elections, barriers, counters,
//! registered names, groups, store keys and processes. Case and punctuation are ignored, and the
//! longest match wins. A number or a word such as `a` is a name only in quotes or after its type, as
//! in `wallet 7`.
//!
//! For these objects, the report prefers changes of the holder or host, the calls of a former holder,
//! failed calls, messages that were handled again after a failure, an actor's first reply with changes
//! that it has not saved afterwards, calls with a number from the message, and the faults that hit
//! their nodes. The calls and writes next to those follow. It adds
//! the events that mention the objects, and the locks and elections that were taken from a holder.
//! Calls on other objects get at most three lines. If the message names no object, the last actor and
//! the last key that were called take its place.
//!
//! # Collection of events
//!
//! The simulator collects the events in a replay of the failed run, so they change no digest, and
//! your own subscriber receives those of the run itself. This has some limits:
//!
//! - The replay evaluates the arguments of every `tracing` call. If that changes the failure, as a
//!   random request ID can, the report says so, and may omit spans and debug events.
//! - It misses the events of a future with `with_subscriber`, and those between a `set_default`
//!   and the next `await`.
//! - Debug events and traffic end at 24 MiB, and all others at 48 MiB, with a line that says so.
//!   The replay of a hang lasts at most 10 s.
//! - There is no replay under proptest. Of the commands, `replay` and an unfiltered
//!   `trace --format html` have one.

pub(crate) mod description;
mod difference;
mod failure;
mod plan;
#[cfg(test)]
mod tests;

pub use failure::FailureReport;
#[cfg(test)]
pub(crate) use failure::LINES_MAX;
pub(crate) use failure::{explanation_lines_max, headline, violation_text, with_own_failure};
pub(crate) use plan::describe_episode;
pub(crate) use plan::{count, describe_run};
