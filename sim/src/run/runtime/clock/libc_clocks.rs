//! Replacements for libc's clock functions, which `std::time` calls.
//!
//! madsim defines `clock_gettime` and `gettimeofday` with one time for all nodes, and a symbol
//! cannot be defined twice. The build script therefore links a linker script that points both
//! symbols at the functions here. Without it, these functions are never called.
//!
//! The script avoids both a fork of madsim and linker flags that every user would have to set.

#![cfg(target_os = "linux")]
#![expect(unsafe_code, reason = "defines and calls functions of the C library")]

use std::ffi::{CStr, c_int, c_void};
use std::sync::OnceLock;
use std::sync::atomic::Ordering;

use nix::libc::{self, clockid_t, timespec, timeval};

use super::std_clocks::{IS_LINKED, StdClock, read};

type ClockGettime = unsafe extern "C" fn(clockid_t, *mut timespec) -> c_int;
type Gettimeofday = unsafe extern "C" fn(*mut timeval, *mut c_void) -> c_int;

/// mold discards functions that only a linker script refers to.
#[used]
static RETAINED: (ClockGettime, Gettimeofday) = (steadfast_clock_gettime, steadfast_gettimeofday);

/// # Safety
///
/// `time` must be valid for writes.
#[unsafe(no_mangle)]
unsafe extern "C" fn steadfast_clock_gettime(id: clockid_t, time: *mut timespec) -> c_int {
    static LIBC: OnceLock<ClockGettime> = OnceLock::new();
    let clock = match id {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI => StdClock::Wall,
        _ => StdClock::Monotonic,
    };
    let Some(reading) = read(clock) else {
        let original = LIBC.get_or_init(|| {
            IS_LINKED.store(true, Ordering::Relaxed);
            // SAFETY: the type is the function's signature in POSIX.
            unsafe { std::mem::transmute::<*mut c_void, ClockGettime>(in_libc(c"clock_gettime")) }
        });
        // SAFETY: the caller's contract is the same.
        return unsafe { original(id, time) };
    };
    // SAFETY: the caller passes a valid pointer.
    unsafe {
        (*time).tv_sec = reading.as_secs() as _;
        (*time).tv_nsec = reading.subsec_nanos() as _;
    }
    0
}

/// # Safety
///
/// Each pointer must be null or valid for writes.
#[unsafe(no_mangle)]
unsafe extern "C" fn steadfast_gettimeofday(time: *mut timeval, zone: *mut c_void) -> c_int {
    static LIBC: OnceLock<Gettimeofday> = OnceLock::new();
    let Some(reading) = read(StdClock::Wall).filter(|_| !time.is_null()) else {
        let original = LIBC.get_or_init(|| {
            // SAFETY: the type is the function's signature in POSIX.
            unsafe { std::mem::transmute::<*mut c_void, Gettimeofday>(in_libc(c"gettimeofday")) }
        });
        // SAFETY: the caller's contract is the same.
        return unsafe { original(time, zone) };
    };
    // SAFETY: the pointer is not null, so it is valid.
    unsafe {
        (*time).tv_sec = reading.as_secs() as _;
        (*time).tv_usec = reading.subsec_micros() as _;
    }
    0
}

/// Returns the address of the C library's own definition of a function.
pub(crate) fn in_libc(name: &CStr) -> *mut c_void {
    // SAFETY: `name` is a C string.
    let address = unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr()) };
    assert!(!address.is_null(), "the C library does not define {name:?}");
    address
}
