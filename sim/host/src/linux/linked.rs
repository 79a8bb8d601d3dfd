//! Runs a `main` that is linked into the test, in a new execution of the test's executable.

#![expect(unsafe_code, reason = "replaces the entry point of the process")]

use std::backtrace::Backtrace;
use std::ffi::{c_char, c_int, c_void};
use std::mem::transmute;
use std::panic::{PanicHookInfo, catch_unwind, set_hook};
use std::process::{self, ExitCode, Termination};
use std::sync::OnceLock;

use nix::libc;

/// The value of `AT_FLAGS` that makes the test's executable run a host's program.
pub(super) const MARKER: u64 = 0x5354_4541_4446_4153;

/// The environment variable with the names of the variables that only the loader and the
/// constructors of libraries may see, separated by spaces.
pub(super) const HIDDEN_VARIABLES: &str = "STEADFAST_HIDDEN";

/// The numbers of the requests that are not system calls. Linux does not use them. The next one is
/// `TASK_REPORT`, which any program with `steadfast-tokio` can make.
pub(super) mod request {
    /// The constructors are about to run. Argument: the function that sends a backtrace.
    pub(in crate::platform) const LOADED: i64 = 10_000;
    /// The executable's `main` is about to run. Argument: the function to call in place of the
    /// next `poll`, with the [`Entry`](super::Entry).
    pub(in crate::platform) const DIVERT: i64 = 10_001;
    /// Arguments: the address and length of a backtrace.
    pub(in crate::platform) const BACKTRACE: i64 = 10_002;
    /// A thread has panicked. Arguments: the address and length of the message and of the
    /// location, and whether the panic has ended `main`.
    pub(in crate::platform) const PANIC: i64 = 10_003;
}

type Main = extern "C" fn(c_int, *mut *mut c_char, *mut *mut c_char) -> c_int;
type Opaque = *mut c_void;
type StartMain = unsafe extern "C" fn(Main, c_int, Opaque, Opaque, Opaque, Opaque, Opaque) -> c_int;

/// The `main` of the test harness.
static HARNESS: OnceLock<Main> = OnceLock::new();

/// The `main` function of a program, in a form that is valid in every execution of this
/// executable: the offsets of [`run_main`] and of its argument from [`anchor`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry(pub(super) [usize; 2]);

impl Entry {
    pub(crate) fn new<T: Termination>(main: fn() -> T) -> Self {
        let functions = [run_main::<T> as *const (), main as *const ()];
        Self(functions.map(|function| (function as usize).wrapping_sub(anchor())))
    }
}

/// Returns an address that moves with the executable. Unlike a function, a static has only one.
fn anchor() -> usize {
    (&raw const HARNESS).addr()
}

/// # Safety
///
/// `main` must be the address of a `fn() -> T`.
unsafe fn run_main<T: Termination>(main: usize) -> ExitCode {
    // SAFETY: see above.
    unsafe { transmute::<usize, fn() -> T>(main)().report() }
}

fn send(number: i64, [a, b, c, d, e]: [usize; 5]) {
    // SAFETY: the simulator only reads the memory that a request refers to.
    unsafe { libc::syscall(number, a, b, c, d, e) };
}

/// The function through which `_start` runs the constructors and `main`.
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
    // SAFETY: the function has no preconditions.
    if unsafe { libc::getauxval(libc::AT_FLAGS) } == MARKER {
        HARNESS.get_or_init(|| main);
        main = enter_runtime;
        send(
            request::LOADED,
            [send_backtrace as *const () as usize, 0, 0, 0, 0],
        );
    }
    // SAFETY: the arguments are those of `_start`, and `enter_runtime` is a valid `main`.
    unsafe { original(main, count, arguments, init, fini, loader_fini, stack_end) }
}

/// Starts the standard library's runtime, which names the main thread and cannot be called
/// directly. The simulator diverts the thread at the runtime's first `poll`, before the harness.
extern "C" fn enter_runtime(
    count: c_int,
    arguments: *mut *mut c_char,
    environment: *mut *mut c_char,
) -> c_int {
    send(
        request::DIVERT,
        [host_main as *const () as usize, 0, 0, 0, 0],
    );
    HARNESS.wait()(count, arguments, environment)
}

/// Runs the program in place of the test harness.
extern "C" fn host_main(run: usize, main: usize) -> ! {
    let hidden = std::env::var_os(HIDDEN_VARIABLES).unwrap_or_default();
    let hidden = hidden.to_string_lossy();
    for name in hidden.split_whitespace().chain([HIDDEN_VARIABLES]) {
        // SAFETY: the program has not started any thread.
        unsafe { std::env::remove_var(name) };
    }
    // SAFETY: ignoring a signal installs no handler. The runtime does the same.
    unsafe { libc::signal(libc::SIGPIPE, libc::SIG_IGN) };
    set_hook(Box::new(on_panic));
    let [run, main] = [run, main].map(|offset| offset.wrapping_add(anchor()));
    // SAFETY: the simulator is an execution of the same executable, and has passed an `Entry`.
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
    let arguments = [
        text.as_ptr() as usize,
        text.len(),
        location.as_ptr() as usize,
        location.len(),
        ends_main.into(),
    ];
    send(request::PANIC, arguments);
}

/// Sends the calling thread's backtrace. The simulator runs it as a signal handler, and then
/// kills the process.
extern "C" fn send_backtrace() {
    let text = Backtrace::force_capture().to_string();
    send(
        request::BACKTRACE,
        [text.as_ptr() as usize, text.len(), 0, 0, 0],
    );
}
