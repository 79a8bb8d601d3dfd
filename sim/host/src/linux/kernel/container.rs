//! The optional system calls that the default seccomp profiles of containers refuse.
//!
//! An error from any filter takes precedence over a stop, so in a container the simulator never sees
//! these calls. For equal runs it must not see them outside either, and its own filter refuses them.
//! Linux returns the error number of the filter that was installed last.

use nix::libc::{self, ENOSYS, EPERM};
use syscalls::Sysno;

use super::program::Program;
use crate::platform::tracer::Refusal;

/// The calls and their errors. They never reach [`dispatch`](super::dispatch).
const REFUSED: &[(i64, i32)] = &[
    (libc::SYS_bpf, ENOSYS),
    (libc::SYS_clone3, ENOSYS),
    (libc::SYS_fanotify_init, ENOSYS),
    (libc::SYS_fchmodat2, ENOSYS),
    (libc::SYS_futex_waitv, ENOSYS),
    (libc::SYS_get_mempolicy, ENOSYS),
    (libc::SYS_io_uring_setup, ENOSYS),
    (libc::SYS_keyctl, ENOSYS),
    (libc::SYS_mbind, ENOSYS),
    (libc::SYS_mseal, ENOSYS),
    (libc::SYS_name_to_handle_at, ENOSYS),
    (libc::SYS_perf_event_open, ENOSYS),
    (libc::SYS_pidfd_getfd, ENOSYS),
    (libc::SYS_process_madvise, ENOSYS),
    (libc::SYS_set_mempolicy, ENOSYS),
    (libc::SYS_userfaultfd, ENOSYS),
    (libc::SYS_chroot, EPERM),
    (libc::SYS_clock_settime, EPERM),
    (libc::SYS_mount, EPERM),
    (libc::SYS_sethostname, EPERM),
    (libc::SYS_setns, EPERM),
    (libc::SYS_settimeofday, EPERM),
    (libc::SYS_unshare, EPERM),
];

/// Returns the calls that fail in the filter of a program.
pub(super) fn refused_calls(program: &Program) -> Vec<Refusal> {
    let refusal = |&(number, error): &(i64, i32)| {
        let name = Sysno::from(number as i32).name();
        let error = *program.process.failing_calls.get(name).unwrap_or(&error);
        Refusal { number, error }
    };
    REFUSED.iter().map(refusal).collect()
}
