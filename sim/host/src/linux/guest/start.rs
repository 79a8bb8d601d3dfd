//! Turns an execution of the test's executable into a host.

#![expect(
    unsafe_code,
    reason = "replaces the entry point of the process and installs its filter"
)]

use std::ffi::{CStr, c_char, c_int, c_void};
use std::fs::File;
use std::io::{self, Write as _};
use std::mem::transmute;
use std::os::unix::fs::FileExt as _;
use std::panic::{PanicHookInfo, catch_unwind, set_hook};
use std::process::{self, ExitCode, Termination};
use std::sync::atomic::Ordering::Relaxed;

use nix::errno::Errno;
use nix::libc;
use nix::sys::prctl;
use nix::sys::resource::{Resource, setrlimit};
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};
use nix::unistd::getppid;

use super::filter;
use super::trap::{self, MAILBOX, call};
use crate::platform::mailbox::{MARKER, Mailbox, request};
use crate::platform::sys::{Mapping, exempt_address, syscall};

type Main = extern "C" fn(c_int, *mut *mut c_char, *mut *mut c_char) -> c_int;
type Opaque = *mut c_void;
type StartMain = unsafe extern "C" fn(Main, c_int, Opaque, Opaque, Opaque, Opaque, Opaque) -> c_int;

/// The `main` function of a program, in a form that is valid in every execution of this
/// executable: the offsets of [`run_main`] and of its argument from [`anchor`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry([usize; 2]);

impl Entry {
    pub(crate) fn new<T: Termination>(main: fn() -> T) -> Self {
        let functions = [run_main::<T> as *const (), main as *const ()];
        Self(functions.map(|function| (function as usize).wrapping_sub(anchor())))
    }

    pub(in crate::platform) fn store(self, mailbox: &Mailbox) {
        for (slot, offset) in mailbox.entry.iter().zip(self.0) {
            slot.store(offset, Relaxed);
        }
    }
}

/// Returns an address that moves with the executable. Unlike a function, a static has only one.
fn anchor() -> usize {
    (&raw const MAILBOX).addr()
}

/// # Safety
///
/// `main` must be the address of a `fn() -> T`.
unsafe fn run_main<T: Termination>(main: usize) -> ExitCode {
    // SAFETY: see above.
    unsafe { transmute::<usize, fn() -> T>(main)().report() }
}

/// The function through which `_start` runs the constructors and `main`. A constructor could
/// also divert the process, but the constructors after it would never run.
///
/// # Safety
///
/// Only `_start` may call it.
#[unsafe(no_mangle)]
unsafe extern "C" fn __libc_start_main(
    mut main: Main,
    count: c_int,
    arguments: Opaque,
    init: Opaque,
    fini: Opaque,
    loader_fini: Opaque,
    stack_end: Opaque,
) -> c_int {
    // SAFETY: the name is a C string, and the type is the function's signature in glibc.
    let original = unsafe {
        transmute::<Opaque, StartMain>(libc::dlsym(libc::RTLD_NEXT, c"__libc_start_main".as_ptr()))
    };
    if std::env::var_os(MARKER).is_some() {
        if let Err(error) = become_host() {
            // The simulator reads the reason from standard error.
            drop(writeln!(io::stderr(), "{error}"));
            process::exit(1);
        }
        main = host_main;
    }
    // SAFETY: the arguments are those of `_start`, and `host_main` is a valid `main`.
    unsafe { original(main, count, arguments, init, fini, loader_fini, stack_end) }
}

/// A step of the setup that the system refused.
#[derive(Debug, thiserror::Error)]
#[error("cannot {0}: {1}")]
struct SetupError(&'static str, io::Error);

fn step<T>(what: &'static str, result: Result<T, impl Into<io::Error>>) -> Result<T, SetupError> {
    result.map_err(|error| SetupError(what, error.into()))
}

/// Puts the process under the simulator's control, and returns when it has its first turn.
fn become_host() -> Result<(), SetupError> {
    let mapping = step("map the shared memory", Mapping::new(io::stdin()))?;
    let mailbox: &Mailbox = Box::leak(Box::new(mapping));
    MAILBOX.get_or_init(|| mailbox);

    let what = "tie the process to the simulator's";
    step(what, prctl::set_pdeathsig(Signal::SIGKILL))?;
    // The parent may have exited before the death signal was set.
    if getppid().as_raw() != mailbox.parent.load(Relaxed) {
        return step(what, Err(Errno::ESRCH));
    }
    step("disable core dumps", setrlimit(Resource::RLIMIT_CORE, 0, 0))?;
    for name in [MARKER, "GLIBC_TUNABLES", "LD_LIBRARY_PATH"] {
        // SAFETY: the process has one thread.
        unsafe { std::env::remove_var(name) };
    }
    step("redirect the vDSO through /proc/self/mem", redirect_vdso())?;
    steadfast_sim::__host::replace_getaddrinfo(trap::getaddrinfo);
    step("install a seccomp filter", install_filter())?;
    let mut probe = 0_u8;
    call(request::READY, [&raw mut probe as u64, 0, 0, 0, 0, 0]);
    Ok(())
}

/// Overwrites the functions of the vDSO, which make no system call, with jumps to the
/// simulated ones.
fn redirect_vdso() -> io::Result<()> {
    let flags = libc::RTLD_LAZY | libc::RTLD_NOLOAD;
    // SAFETY: the name is a C string, and nothing is loaded.
    let vdso = unsafe { libc::dlopen(c"linux-vdso.so.1".as_ptr(), flags) };
    if vdso.is_null() {
        // The C library then makes system calls instead.
        return Ok(());
    }
    let functions: [(&CStr, *const ()); 5] = [
        (c"__vdso_clock_gettime", trap::clock_gettime as _),
        (c"__vdso_gettimeofday", trap::gettimeofday as _),
        (c"__vdso_time", trap::time as _),
        (c"__vdso_getcpu", trap::getcpu as _),
        (c"__vdso_getrandom", trap::getrandom as _),
    ];
    let memory = File::options().write(true).open("/proc/self/mem")?;
    for (name, replacement) in functions {
        // SAFETY: the handle is valid, and the name is a C string.
        let original = unsafe { libc::dlsym(vdso, name.as_ptr()) };
        if !original.is_null() {
            // `mov rax, replacement; jmp rax`. Functions are aligned to 16 bytes, so it fits.
            let target = (replacement as u64).to_ne_bytes();
            let jump = [&[0x48, 0xb8], &target[..], &[0xff, 0xe0]].concat();
            memory.write_all_at(&jump, original as u64)?;
        }
    }
    Ok(())
}

fn install_filter() -> nix::Result<()> {
    // The program's signal handlers run inside this one, and make system calls themselves.
    let handler = SigHandler::SigAction(trap::on_sigsys);
    let action = SigAction::new(handler, SaFlags::SA_NODEFER, SigSet::empty());
    // SAFETY: the signal is synchronous, so the handler runs only where a system call could.
    unsafe { sigaction(Signal::SIGSYS, &action) }?;
    SigSet::empty().thread_set_mask()?;
    prctl::set_no_new_privs()?;
    let mut instructions = filter::program(exempt_address());
    let program = libc::sock_fprog {
        len: instructions.len() as u16,
        filter: instructions.as_mut_ptr(),
    };
    // Without the flag, kernels before 5.16 turn on costly speculation mitigations.
    let (mode, flags) = (
        libc::SECCOMP_SET_MODE_FILTER,
        libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW,
    );
    let arguments = [mode.into(), flags, &raw const program as u64, 0, 0, 0];
    // SAFETY: the kernel copies the program, which outlives the call.
    match unsafe { syscall(libc::SYS_seccomp, &arguments) } {
        0 => Ok(()),
        error => Err(Errno::from_raw(-error as i32)),
    }
}

/// Runs the program in place of the test harness.
extern "C" fn host_main(_: c_int, _: *mut *mut c_char, _: *mut *mut c_char) -> c_int {
    let offsets = trap::mailbox().entry.each_ref();
    let [run, main] = offsets.map(|offset| offset.load(Relaxed).wrapping_add(anchor()));
    set_hook(Box::new(on_panic));
    // SAFETY: the simulator is an execution of the same executable, and has stored an `Entry`.
    let ended =
        catch_unwind(|| unsafe { transmute::<usize, unsafe fn(usize) -> ExitCode>(run)(main) });
    let code = ended.unwrap_or_else(|payload| {
        let text = payload.downcast_ref::<String>().map(String::as_str);
        let text = text.or(payload.downcast_ref::<&str>().copied());
        report_panic(text, "", true);
        ExitCode::FAILURE
    });
    let number = (0..=u8::MAX).find(|number| ExitCode::from(*number) == code);
    // Unlike a return, this flushes Rust's standard output.
    process::exit(number.map_or(1, i32::from))
}

fn on_panic(panic: &PanicHookInfo<'_>) {
    let location = panic.location().map(ToString::to_string);
    report_panic(panic.payload_as_str(), &location.unwrap_or_default(), false);
}

fn report_panic(text: Option<&str>, location: &str, ends_main: bool) {
    let text = text.unwrap_or("a panic without text");
    let [(text, text_len), (location, location_len)] =
        [text, location].map(|it| (it.as_ptr() as u64, it.len() as u64));
    call(
        request::PANIC,
        [text, text_len, location, location_len, ends_main.into(), 0],
    );
}
