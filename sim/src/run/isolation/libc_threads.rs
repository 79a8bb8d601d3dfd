//! Replacements for libc's thread functions, which refuse a thread in a simulation with an error.
//!
//! madsim fails `pthread_attr_init` instead, on which the standard library panics. The build
//! script's linker script points that symbol at the function here.

#![cfg(target_os = "linux")]
#![expect(unsafe_code, reason = "defines and calls functions of the C library")]

use std::backtrace::Backtrace;
use std::ffi::{c_int, c_void};
use std::mem::transmute;

use madsim::time::TimeHandle;
use nix::libc;

use super::real_io::{hint, limit_reached, unmonitored};
use crate::run::call_site::{program_caller, program_frames};
use crate::run::panic::{THREAD_ERROR, count_refused_thread};
use crate::run::runtime::{SimRuntime, in_libc};

type Pointer = *mut c_void;
type AttrInit = unsafe extern "C" fn(Pointer) -> c_int;
type Create = unsafe extern "C" fn(Pointer, Pointer, Pointer, Pointer) -> c_int;

const REFUSAL: &str = "spawning a thread failed, because the simulator does not support threads: use \
                       a task instead, or run the program on a process host (`steadfast-host`)";

/// The number of refusals whose callers a replay resolves.
const HINTS_MAX: u64 = 100;

/// mold discards functions that only a linker script refers to.
#[used]
static RETAINED: AttrInit = steadfast_pthread_attr_init;

/// # Safety
///
/// `attributes` must be valid for writes.
#[unsafe(no_mangle)]
unsafe extern "C" fn steadfast_pthread_attr_init(attributes: Pointer) -> c_int {
    // SAFETY: the C library's function has this signature and contract.
    unsafe { transmute::<Pointer, AttrInit>(in_libc(c"pthread_attr_init"))(attributes) }
}

/// # Safety
///
/// The arguments must be valid for the C library's function of this name.
#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_create(
    thread: Pointer,
    attributes: Pointer,
    start: Pointer,
    argument: Pointer,
) -> c_int {
    // Like madsim, permit C code to start a thread without attributes, as allocators do.
    if !attributes.is_null() && TimeHandle::try_current().is_some() {
        report_refusal();
        return THREAD_ERROR as c_int;
    }
    // SAFETY: the C library's function has this signature and contract.
    unsafe {
        let create = transmute::<Pointer, Create>(in_libc(c"pthread_create"));
        create(thread, attributes, start, argument)
    }
}

/// Does nothing in a simulation, where each turn of a spin would lose a time slice to another process.
#[unsafe(no_mangle)]
extern "C" fn sched_yield() -> c_int {
    if TimeHandle::try_current().is_none() {
        // SAFETY: the call has no arguments, and always succeeds.
        unsafe { libc::syscall(libc::SYS_sched_yield) };
    }
    0
}

fn report_refusal() {
    let backtrace = || Backtrace::force_capture().to_string();
    limit_reached("refused thread", || {
        format!("{REFUSAL}\n{}", program_frames(&backtrace()))
    });
    // That remark has only the test's first caller, and another one's error may have failed the run.
    let is_replay = SimRuntime::current().is_some_and(|runtime| runtime.0.shared.is_annotated);
    if count_refused_thread() <= HINTS_MAX && is_replay {
        let caller = unmonitored(|| program_caller(&backtrace()));
        hint("spawning a thread failed in {}", caller.as_slice());
    }
}
