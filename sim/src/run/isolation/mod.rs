//! Isolation of each run in its own operating-system process.
//!
//! A process has state that a simulator cannot seed: process-wide counters in dependencies,
//! thread-local random generators and hash map keys. Each run therefore executes in a
//! forked child of a parent that has done nothing but fork, on a thread with fresh state.
//! The child spawns that thread or, in a sweep, inherits a copy of the one from which its
//! worker forks all children.
//!
//! A run thus starts from the same memory whether it is the first or the thousandth, alone
//! or in a batch. In addition, a hung run is killed at a timeout, a crash
//! affects only its own run, and leaked memory is reclaimed when the run ends.
//!
//! Two things can still differ between runs of one executable: the results of system calls
//! that bypass the interposed functions, such as a raw `getrandom`, and memory addresses.

pub(crate) mod allocator;
mod child;
pub(crate) mod descriptors;
pub(super) mod external_kill;
mod hints;
mod isolate;
mod libc_io;
pub(crate) mod libc_libraries;
mod libc_sockets;
mod libc_threads;
mod output;
mod real_io;
mod relay;
#[cfg(test)]
mod tests;
mod threads;

pub use child::ForkError;
pub(crate) use child::{Child, fork, on_lone_thread};
pub(crate) use external_kill::{is_external_signal, take_external_kill};
pub use isolate::{Ending, IsolationError, isolate, on_fresh_thread};
pub(crate) use isolate::{STACK_BYTES, isolate_with};
pub(crate) use real_io::{Monitor, depend_on, hint, unmonitored};
pub use real_io::{leave_simulation, remark_once};
pub use relay::{OTHER_ENVIRONMENT, RelayError, Separation, relay};
pub(crate) use relay::{
    PROPTEST, assume_one_case, case_generator, is_crowded_inner, is_echo, notify, print_note,
    relay_with_digest, test_name, with_environment,
};

pub use super::os::Stopwatch;

/// Returns the frames of a backtrace that locate a call, one per line.
#[must_use]
pub fn call_site(backtrace: &str) -> String {
    super::call_site::call_site(backtrace)
}
