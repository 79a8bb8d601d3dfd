//! Process hosts on x86-64 Linux.
//!
//! [`tracer`] starts operating-system processes and stops their threads at system calls.
//! [`kernel`] implements the calls on the simulator's sockets, files and clocks. At any time,
//! either the simulator or one thread of one process is running. [`linked`] is the only code that
//! runs inside a process, and only in one whose `main` is linked into the test.

mod kernel;
mod linked;
mod memory;
mod prepared;
mod tracer;

pub(crate) use kernel::run;
pub(crate) use linked::Entry;
pub(crate) use prepared::prepared_directory;
pub(crate) use tracer::randomization_warning;

/// Returns the reason why the platform has no process hosts, if it has none.
pub(crate) const fn check() -> Result<(), String> {
    Ok(())
}

/// Returns whether Linux has a system call of this name.
pub(crate) fn is_system_call(name: &str) -> bool {
    name.parse::<syscalls::Sysno>().is_ok()
}
