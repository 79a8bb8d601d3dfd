//! Further wrappers for the C library's functions, which libraries call and most programs do not.
//!
//! Only `cargo steadfast` compiles them. Elsewhere, seeding `getrandom` would change the runs of stored
//! capsules.

#![cfg(all(steadfast, target_os = "linux", target_env = "gnu"))]
#![expect(unsafe_code, reason = "defines and calls functions of the C library")]

use std::cell::Cell;
use std::ffi::{CStr, c_int, c_long, c_void};
use std::path::{Path, PathBuf};
use std::ptr::null_mut;
use std::sync::atomic::AtomicPtr;

use madsim::time::TimeHandle;
use nix::errno::Errno;
use nix::libc::{self, mode_t};

use super::libc_io::{Text, define, is_denied, next, opened, path_of, wrap};
use super::real_io::Access::{self, Network, Program, Read, Write};
use super::real_io::leave_simulation;
use crate::run::runtime::FileStatus;

type Pointer = *mut c_void;

/// The reason why a test cannot be simulated if it waits for a lock, a channel or the real time.
const BLOCKS: &str = "it blocks its thread";

thread_local! {
    /// The simulated file that the next call of `statx` describes.
    static DESCRIBED: Cell<Option<FileStatus>> = const { Cell::new(None) };
}

/// Returns the standard type for a simulated file, because libraries name it. Only `statx` can create one.
///
/// # Errors
///
/// Fails if the standard library has found that the machine lacks `statx`.
pub fn std_metadata(status: FileStatus) -> std::io::Result<std::fs::Metadata> {
    DESCRIBED.set(Some(status));
    let metadata = std::fs::metadata("/");
    match DESCRIBED.take() {
        None => metadata,
        Some(_) => Err(std::io::Error::other(
            "cannot describe a simulated file without `statx`",
        )),
    }
}

pub(super) fn take_status() -> Option<libc::statx> {
    let file = DESCRIBED.take()?;
    // SAFETY: the structure has only numbers.
    let mut status: libc::statx = unsafe { std::mem::zeroed() };
    let mode = if file.is_folder {
        libc::S_IFDIR | 0o755
    } else {
        libc::S_IFREG | 0o644
    };
    status.stx_mask = libc::STATX_BASIC_STATS;
    status.stx_mode = mode as u16;
    status.stx_nlink = 1;
    status.stx_size = file.len;
    Some(status)
}

// TLS libraries and `getrandom` 0.2 bypass the C library's `getrandom`, which madsim has seeded.
define!(
    syscall(
        number: c_long,
        first: usize,
        second: usize,
        third: usize,
        fourth: usize,
        fifth: usize,
        sixth: usize,
    ) -> c_long,
    -1,
    |real| {
        if number == libc::SYS_getrandom && TimeHandle::try_current().is_some() {
            return libc::getrandom(first as Pointer, second, 0) as c_long;
        }
        let operation = second as c_int & libc::FUTEX_CMD_MASK;
        let waits = operation == libc::FUTEX_WAIT || operation == libc::FUTEX_WAIT_BITSET;
        if number == libc::SYS_futex && waits {
            leave_simulation(|| BLOCKS.to_owned());
        }
        real()
    }
);

define!(
    nanosleep(duration: Pointer, left: Pointer) -> c_int,
    -1,
    |real| {
        leave_simulation(|| BLOCKS.to_owned());
        real()
    }
);
define!(
    clock_nanosleep(clock: c_int, flags: c_int, time: Pointer, left: Pointer) -> c_int,
    libc::ENOSYS,
    |real| {
        leave_simulation(|| BLOCKS.to_owned());
        real()
    }
);

// The C library opens these files through internal calls, which no wrapper sees.
wrap!(
    fopen(path: Text, mode: Text) -> Pointer,
    null_mut(),
    stream(path, mode)
);
wrap!(
    fopen64(path: Text, mode: Text) -> Pointer,
    null_mut(),
    stream(path, mode)
);
wrap!(
    getpwuid_r(id: u32, entry: Pointer, buffer: Pointer, len: usize, found: Pointer) -> c_int,
    libc::EPERM,
    users()
);
wrap!(
    getpwnam_r(name: Text, entry: Pointer, buffer: Pointer, len: usize, found: Pointer) -> c_int,
    libc::EPERM,
    users()
);

/// # Safety
///
/// Both arguments must be C strings that outlive `'a`.
unsafe fn stream<'a>(path: Text, mode: Text) -> Option<Access<'a>> {
    // SAFETY: the caller's contract is the same.
    let (path, mode) = unsafe { (path_of(path)?, CStr::from_ptr(mode).to_bytes()) };
    let is_read = mode.starts_with(b"r") && !mode.contains(&b'+');
    Some(if is_read { Read(path) } else { Write(path) })
}

fn users() -> Option<Access<'static>> {
    Some(Read(Path::new("/etc/passwd")))
}

wrap!(
    openat64(at: c_int, path: Text, flags: c_int, mode: mode_t) -> c_int,
    -1,
    opened(path, flags)
);
wrap!(
    access(path: Text, mode: c_int) -> c_int,
    -1,
    path_of(path).map(Read)
);
wrap!(
    readlink(path: Text, buffer: Pointer, len: usize) -> isize,
    -1,
    path_of(path).map(Read)
);
wrap!(
    statvfs(path: Text, status: Pointer) -> c_int,
    -1,
    path_of(path).map(Read)
);
wrap!(chdir(path: Text) -> c_int, -1, path_of(path).map(Read));
wrap!(
    chown(path: Text, user: u32, group: u32) -> c_int,
    -1,
    path_of(path).map(Write)
);
wrap!(mkstemp(path: Text) -> c_int, -1, path_of(path).map(Write));
wrap!(
    truncate(path: Text, len: i64) -> c_int,
    -1,
    path_of(path).map(Write)
);
wrap!(
    chmod(path: Text, mode: mode_t) -> c_int,
    -1,
    path_of(path).map(Write)
);
wrap!(
    symlink(from: Text, to: Text) -> c_int,
    -1,
    path_of(to).map(Write)
);
wrap!(
    linkat(at: c_int, from: Text, to_at: c_int, to: Text, flags: c_int) -> c_int,
    -1,
    path_of(to).map(Write)
);
wrap!(
    unlinkat(at: c_int, path: Text, flags: c_int) -> c_int,
    -1,
    path_of(path)
        .map(|path| path_at(at, path))
        .as_deref()
        .map(Write)
);

/// Resolves a path against an open directory. `remove_dir_all` passes only the names of the entries.
fn path_at(directory: c_int, path: &Path) -> PathBuf {
    // The working directory has no such link, and its paths stay relative.
    let link = Path::new("/proc/self/fd").join(directory.to_string());
    link.read_link().unwrap_or_default().join(path)
}

unsafe extern "C" {
    fn canonicalize_file_name(path: Text) -> Pointer;
}

define!(
    realpath(path: Text, buffer: Pointer) -> Pointer,
    null_mut(),
    |real| {
        if is_denied("realpath", path_of(path).map(Read)) {
            return null_mut();
        }
        // `dlsym` can return an old version of the function, which needs a buffer.
        if buffer.is_null() {
            canonicalize_file_name(path)
        } else {
            real()
        }
    }
);

wrap!(
    gethostbyname(name: Text) -> Pointer,
    null_mut(),
    path_of(name).and_then(Path::to_str).map(Network)
);
wrap!(
    getifaddrs(found: Pointer) -> c_int,
    -1,
    Some(Network("interfaces"))
);

wrap!(
    posix_spawnp(
        id: Pointer,
        path: Text,
        actions: Pointer,
        attributes: Pointer,
        arguments: Pointer,
        variables: Pointer,
    ) -> c_int,
    libc::EPERM,
    path_of(path).map(Program)
);
wrap!(
    system(command: Text) -> c_int,
    -1,
    path_of(command).map(Program)
);
// The standard library starts a program this way if the command has settings such as its own `PATH`.
wrap!(fork() -> libc::pid_t, -1, Some(Program(Path::new("/proc/self/exe"))));
