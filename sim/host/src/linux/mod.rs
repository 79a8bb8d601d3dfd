//! Process hosts on x86-64 Linux.
//!
//! [`guest`] runs in the host's process and forwards its system calls through the [`mailbox`].
//! [`child`] starts that process and gives its threads their turns. [`kernel`] implements the
//! calls on the simulator's sockets, files and clocks. At any time, either the simulator or one
//! thread of one process is running.

mod child;
mod guest;
mod kernel;
mod mailbox;
mod memory;
mod sys;

pub(crate) use guest::Entry;
pub(crate) use kernel::run;

/// Panics if the platform has no process hosts.
pub(crate) const fn check() {}
