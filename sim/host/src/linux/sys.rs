//! System calls that reach the real kernel, even from a process whose other calls are trapped.

#![expect(unsafe_code, reason = "makes system calls and maps shared memory")]

use std::arch::global_asm;
use std::num::NonZeroUsize;
use std::ops::Deref;
use std::os::fd::AsFd;
use std::ptr::{NonNull, from_ref};
use std::sync::atomic::AtomicU32;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};
use nix::unistd::Pid;

use super::mailbox::Mailbox;

// The seccomp filter exempts this one `syscall` instruction, by the address that follows it.
// A new thread relies on the `ret`; see `guest::trap::spawn`.
global_asm!(
    ".globl steadfast_host_syscall",
    ".globl steadfast_host_exempt",
    "steadfast_host_syscall:",
    "mov rax, rdi",
    "mov rdi, [rsi]",
    "mov rdx, [rsi + 16]",
    "mov r10, [rsi + 24]",
    "mov r8, [rsi + 32]",
    "mov r9, [rsi + 40]",
    "mov rsi, [rsi + 8]",
    "syscall",
    "steadfast_host_exempt:",
    "ret",
);

unsafe extern "C" {
    /// Makes a system call, and returns its result or the negated error number.
    ///
    /// # Safety
    ///
    /// The arguments must be valid for the call.
    #[link_name = "steadfast_host_syscall"]
    pub(super) fn syscall(number: i64, arguments: &[u64; 6]) -> i64;

    fn steadfast_host_exempt();
}

/// Returns the instruction pointer that seccomp sees for [`syscall`].
pub(super) fn exempt_address() -> u64 {
    steadfast_host_exempt as *const () as u64
}

/// Blocks while `word` is `expected`, until it is woken or `timeout` of real time has passed.
pub(super) fn futex_wait(word: &AtomicU32, expected: u32, timeout: Option<Duration>) {
    let timeout = timeout.map(|it| [it.as_secs(), it.subsec_nanos().into()]);
    let timeout = timeout.as_ref().map_or(0, |it| from_ref(it) as u64);
    let (word, wait) = (word.as_ptr() as u64, libc::FUTEX_WAIT as u64);
    // SAFETY: the kernel only reads the word and the `timespec`, which outlive the call.
    unsafe {
        syscall(
            libc::SYS_futex,
            &[word, wait, expected.into(), timeout, 0, 0],
        )
    };
}

/// Wakes the thread that waits on `word`, in any process.
pub(super) fn futex_wake(word: &AtomicU32) {
    let (word, wake) = (word.as_ptr() as u64, libc::FUTEX_WAKE as u64);
    // SAFETY: the call accesses no memory.
    unsafe { syscall(libc::SYS_futex, &[word, wake, 1, 0, 0, 0]) };
}

/// Sends a signal, or none if it is 0, to a thread of a child. Returns whether the thread exists.
pub(super) fn signal_thread(process: Pid, thread: Pid, signal: i32) -> bool {
    let (process, thread) = (process.as_raw() as u64, thread.as_raw() as u64);
    // SAFETY: the call accesses no memory.
    unsafe { syscall(libc::SYS_tgkill, &[process, thread, signal as u64, 0, 0, 0]) == 0 }
}

/// Returns the calling thread's execution flags, and then sets them to `new`.
pub(super) fn personality(new: Option<i32>) -> nix::Result<i32> {
    // SAFETY: the call accesses no memory.
    Errno::result(unsafe { libc::personality(new.unwrap_or(-1) as u32 as u64) })
}

/// Returns the real CPU time of a process. The C library's function would read simulated time.
pub(super) fn cpu_time(process: Pid) -> Duration {
    // The encoding of `clock_getcpuclockid`.
    let clock = (!process.as_raw() << 3) | 2;
    let mut time = [0_u64; 2];
    let arguments = [clock as u64, time.as_mut_ptr() as u64, 0, 0, 0, 0];
    // SAFETY: the kernel writes one `timespec`, which has the layout of `time`.
    unsafe { syscall(libc::SYS_clock_gettime, &arguments) };
    Duration::new(time[0], time[1] as u32)
}

/// A [`Mailbox`] in shared memory.
pub(super) struct Mapping(NonNull<Mailbox>);

impl Mapping {
    const LEN: NonZeroUsize = NonZeroUsize::new(size_of::<Mailbox>()).expect("it has fields");

    /// Maps a file that has the size of a mailbox.
    pub(super) fn new(file: impl AsFd) -> nix::Result<Self> {
        let access = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
        // SAFETY: the kernel chooses the address, so no existing mapping is replaced.
        let start = unsafe { mmap(None, Self::LEN, access, MapFlags::MAP_SHARED, file, 0) }?;
        Ok(Self(start.cast()))
    }
}

impl Deref for Mapping {
    type Target = Mailbox;

    fn deref(&self) -> &Mailbox {
        // SAFETY: the mapping is page-aligned and lives as long as `self`. A mailbox consists
        // of atomics, for which zeros are valid and which another process may change.
        unsafe { self.0.as_ref() }
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        // SAFETY: no reference outlives `self`.
        unsafe { munmap(self.0.cast(), Self::LEN.get()) }.unwrap_or_default();
    }
}
