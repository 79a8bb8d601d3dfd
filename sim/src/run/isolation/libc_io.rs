//! Wrappers for the C library's functions that open the real disk, and their shared parts.
//!
//! Each wrapper passes its call to [`permits`] and then to the C library. Unlike a seccomp
//! filter, wrappers are not inherited by the programs that a test starts, and do not see the
//! files that `malloc` opens under its lock.

#![cfg(all(target_os = "linux", target_env = "gnu"))]
#![expect(unsafe_code, reason = "defines and calls functions of the C library")]
#![expect(
    invalid_runtime_symbol_definitions,
    reason = "`open` names its variadic argument, as `define` explains"
)]

use std::ffi::{CStr, OsStr, c_char, c_int, c_uint, c_void};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicPtr, Ordering};

use nix::errno::Errno;
use nix::libc::{self, mode_t};

use super::real_io::{Access, permits};

/// A C string, or null.
pub(super) type Text = *const c_char;

/// Defines a function of the C library. Its body can call the original with the same arguments as
/// `$real()`, which returns `$failure` if there is none.
///
/// `open`, `fcntl` and `ioctl` are variadic. On the supported architectures, an integer argument
/// is passed in the same register either way.
macro_rules! define {
    ($name:ident($($argument:ident: $type:ty),* $(,)?) -> $result:ty, $failure:expr, |$real:ident| $body:expr) => {
        /// # Safety
        ///
        /// The arguments must be valid for the C library's function of this name.
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($argument: $type),*) -> $result {
            static NEXT: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
            type Next = unsafe extern "C" fn($($type),*) -> $result;
            // SAFETY: the caller passes valid arguments, which outlive the call. `next` has this
            // function's signature and contract.
            unsafe {
                let $real = || {
                    let next = next(&NEXT, concat!(stringify!($name), "\0"));
                    if next.is_null() {
                        Errno::ENOSYS.set();
                        return $failure;
                    }
                    std::mem::transmute::<*mut c_void, Next>(next)($($argument),*)
                };
                $body
            }
        }
    };
}

pub(super) use define;

/// Defines a function that fails with `$failure` if `$access` is not permitted.
macro_rules! wrap {
    ($name:ident $arguments:tt -> $result:ty, $failure:expr, $access:expr) => {
        define!($name $arguments -> $result, $failure, |real| {
            if is_denied(stringify!($name), $access) { $failure } else { real() }
        });
    };
}

#[cfg(steadfast)]
pub(super) use wrap;

/// Reports an access. If it must fail, sets `errno` and returns `true`.
pub(super) fn is_denied(function: &str, access: Option<Access<'_>>) -> bool {
    let is_denied = access.is_some_and(|access| !permits(function, access));
    if is_denied {
        Errno::EPERM.set();
    }
    is_denied
}

wrap!(
    open(path: Text, flags: c_int, mode: mode_t) -> c_int,
    -1,
    opened(path, flags)
);
wrap!(
    open64(path: Text, flags: c_int, mode: mode_t) -> c_int,
    -1,
    opened(path, flags)
);
wrap!(
    openat(at: c_int, path: Text, flags: c_int, mode: mode_t) -> c_int,
    -1,
    opened(path, flags)
);
wrap!(
    opendir(path: Text) -> *mut c_void,
    null_mut(),
    path_of(path).map(Access::Read)
);
define!(
    statx(at: c_int, path: Text, flags: c_int, mask: c_uint, status: *mut libc::statx) -> c_int,
    -1,
    |real| {
        #[cfg(steadfast)]
        if let Some(simulated) = super::libc_libraries::take_status() {
            status.write(simulated);
            return 0;
        }
        if is_denied("statx", path_of(path).map(Access::Read)) {
            -1
        } else {
            real()
        }
    }
);
wrap!(
    mkdir(path: Text, mode: mode_t) -> c_int,
    -1,
    path_of(path).map(Access::Write)
);
wrap!(
    rmdir(path: Text) -> c_int,
    -1,
    path_of(path).map(Access::Write)
);
wrap!(
    unlink(path: Text) -> c_int,
    -1,
    path_of(path).map(Access::Write)
);
wrap!(
    rename(from: Text, to: Text) -> c_int,
    -1,
    path_of(to).map(Access::Write)
);

/// Returns the C library's definition of a function, or null if it has none. `name` ends in
/// a null byte.
pub(super) fn next(cache: &AtomicPtr<c_void>, name: &str) -> *mut c_void {
    if cache.load(Ordering::Relaxed).is_null() {
        // SAFETY: `name` is a C string.
        let found = unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr().cast()) };
        cache.store(found, Ordering::Relaxed);
    }
    cache.load(Ordering::Relaxed)
}

/// Returns a path unless it is null or empty, which refers to an open file.
///
/// # Safety
///
/// `text` must be null or a C string that outlives `'a`.
pub(super) unsafe fn path_of<'a>(text: Text) -> Option<&'a Path> {
    // SAFETY: the pointer is not null, so it is a C string.
    let bytes = (!text.is_null()).then(|| unsafe { CStr::from_ptr(text) }.to_bytes())?;
    (!bytes.is_empty()).then(|| Path::new(OsStr::from_bytes(bytes)))
}

/// # Safety
///
/// See [`path_of`].
pub(super) unsafe fn opened<'a>(path: Text, flags: c_int) -> Option<Access<'a>> {
    // SAFETY: the caller's contract is the same.
    let path = unsafe { path_of(path) }?;
    Some(match flags & (libc::O_ACCMODE | libc::O_CREAT) {
        libc::O_RDONLY => Access::Read(path),
        _ => Access::Write(path),
    })
}
