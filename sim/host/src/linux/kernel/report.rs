//! Fails the run because of a thread, with its call site and a core file.

use std::path::PathBuf;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use nix::libc;
use nix::sys::signal::Signal;
use steadfast_sim::__private::host::{
    call_site, fail_with_panic, record_external_kill, remark_once, seed, tolerates_panic,
    unmonitored,
};

use super::call::{Call, Failure, Outcome};
use super::dispatch::dispatch;
use super::{Exit, frame, turn};
use crate::invariants;
use crate::platform::linked::request;
use crate::platform::tracer::{STACK_LIMIT, Stop, SystemCall, mappings, write_core_file};

/// The environment variable that names a directory for core files.
const CORE_VARIABLE: &str = "STEADFAST_CORE_DIR";

/// The CPU time between two calls, and the number of calls, for resolving a backtrace.
const BACKTRACE_TIME_MAX: Duration = Duration::from_secs(20);
const BACKTRACE_CALLS_MAX: u32 = 10_000;

pub(super) fn unsupported<T>(call: Call<'_>, request: SystemCall, feature: &str) -> Outcome<T> {
    let name = request.name();
    let site = locate(call);
    let detail = format!(
        "called `{name}`, and process hosts do not simulate {feature}\n{site}\n\
         if the program can do without the call, make it fail with `fail_call`"
    );
    call.kernel.fail(invariants::SUPPORTED_CALLS, &detail);
    Err(Failure::Ended)
}

/// The behaviour of a thread that does not end its turn.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Spin {
    Plain,
    /// It has read a clock repeatedly.
    OnClock,
}

/// Reports a thread that does not end its turn.
pub(super) fn spinning<T>(call: Call<'_>, spin: Spin) -> Outcome<T> {
    let limit = call.kernel.program.process.spin_limit;
    let site = locate(call);
    let advice = if spin == Spin::OnClock {
        "it has read the clock repeatedly, and computation takes no simulated time: if it measures \
         its own speed, configure a fixed amount of work; otherwise raise `spin_limit`"
    } else {
        "a loop is preempted only if it counts nothing: block or yield in a loop that waits, or \
         raise `spin_limit`"
    };
    let detail = format!("ran for {limit:?} without a system call\n{site}\n{advice}");
    call.kernel.fail(invariants::NO_SPINNING, &detail);
    Err(Failure::Ended)
}

pub(super) fn fault<T>(call: Call<'_>, signal: Signal) -> Outcome<T> {
    let site = locate(call);
    let cause = "the usual causes are a stack overflow and an invalid memory access";
    let detail = format!("was killed by {signal}: {cause}\n{site}");
    call.kernel.fail(invariants::NO_PROCESS_DIES, &detail);
    Err(Failure::Ended)
}

/// Handles a panic of a linked program. It fails the run unless the test tolerates it.
pub(super) fn panicked(call: Call<'_>, arguments: [u64; 6]) -> Outcome {
    let Call { kernel, memory, .. } = call;
    let [text, text_len, location, location_len, ends_main, _] = arguments;
    let text = memory.text(text, text_len)?;
    if location_len > 0 {
        let location = memory.text(location, location_len)?;
        kernel.panic_place.replace(Some(location));
    }
    let place = kernel.panic_place.take();
    if ends_main == 0 && tolerates_panic(&kernel.runtime, place.as_deref()) {
        // The same panic may later end `main`.
        kernel.panic_place.replace(place);
        kernel.note(&format!("panicked: {text}"));
        return Ok(0);
    }
    leave_core_file(call);
    kernel.program.console.flush(kernel);
    let text = format!("{text}\nin {}", kernel.program.name);
    fail_with_panic(&kernel.runtime, text, place.as_deref());
    kernel.end(Exit::KILLED);
    Err(Failure::Ended)
}

/// Ends the run without a result, because a real signal has killed the thread.
pub(super) fn killed<T>(call: Call<'_>) -> Outcome<T> {
    record_external_kill(call.kernel.program.name);
    let detail = "was killed from outside the simulation";
    call.kernel.fail(invariants::NO_PROCESS_DIES, detail);
    Err(Failure::Ended)
}

/// Writes a core file of the calling process if the environment asks for one.
pub(super) fn leave_core_file(call: Call<'_>) {
    let Call { kernel, thread, .. } = call;
    let Some(directory) = std::env::var_os(CORE_VARIABLE) else {
        return;
    };
    let name = format!("core.{}.{}", kernel.program.name, seed(&kernel.runtime));
    let path = PathBuf::from(directory).join(name.replace('/', "_"));
    let threads = kernel.threads.borrow();
    let mut threads: Vec<_> = threads
        .values()
        .filter_map(|other| Some((other.id, other.tracee.registers().ok()?)))
        .collect();
    threads.sort_by_key(|(id, _)| *id != thread.id);
    let written = unmonitored(|| write_core_file(&path, thread.tracee.process(), &threads));
    let executable = std::fs::read_link(format!("/proc/{}/exe", thread.tracee.process()));
    let executable = executable.unwrap_or_default();
    // The trace must not depend on the environment, so this is a remark.
    remark_once(&name, || match written {
        Ok(()) => format!(
            "wrote a core file: gdb {} {}",
            executable.display(),
            path.display()
        ),
        Err(error) => format!("cannot write the core file {}: {error}", path.display()),
    });
}

/// Describes where the thread is. It cannot continue afterwards.
fn locate(call: Call<'_>) -> String {
    leave_core_file(call);
    let address = call.thread.tracee.system_call().address;
    let mappings = mappings(call.thread.tracee.process()).unwrap_or_default();
    let function = call.kernel.executable.borrow().backtrace;
    if let Some(text) = function.and_then(|function| backtrace(call, function)) {
        return call_site(&text);
    }
    let mapping = mappings
        .iter()
        .find(|mapping| mapping.range.contains(&address));
    let place = mapping.and_then(|mapping| {
        let file = mapping.path.file_name()?.display();
        Some(format!("{file}+{:#x}", mapping.offset_of(address)))
    });
    let place = place.unwrap_or_else(|| format!("{address:#x}"));
    let name = call.thread.name.get();
    let thread = match &*super::census::unpadded(&name) {
        "" => String::new(),
        name => format!(" in the thread {name:?}"),
    };
    format!("  at {place}{thread}; for a core file, set {CORE_VARIABLE} to a directory")
}

/// Runs the function that sends a backtrace as a signal handler, on a stack of its own. No
/// other thread runs, so a call that would block returns at once.
fn backtrace(call: Call<'_>, function: u64) -> Option<String> {
    let access = libc::PROT_READ | libc::PROT_WRITE;
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
    let arguments = [0, STACK_LIMIT, access as u64, flags as u64, 0, 0];
    let stack = call.thread.tracee.call(libc::SYS_mmap, arguments).ok()?;
    frame::interrupt(call, function, stack + STACK_LIMIT).ok()?;
    for _ in 0..BACKTRACE_CALLS_MAX {
        let Ok(Stop::Call) = turn::run_until_stop(call, BACKTRACE_TIME_MAX) else {
            return None;
        };
        let request = call.thread.tracee.system_call();
        if request.number == request::BACKTRACE {
            return call
                .memory
                .text(request.arguments[0], request.arguments[1])
                .ok();
        }
        let context = &mut Context::from_waker(Waker::noop());
        let result = match pin!(dispatch(call, request)).poll(context) {
            Poll::Ready(Ok(result)) => result,
            Poll::Ready(Err(Failure::Errno(error))) => -(error as i64),
            Poll::Ready(Err(Failure::Ended)) => return None,
            Poll::Ready(Err(Failure::Restartable | Failure::Unsupported(_))) | Poll::Pending => {
                -i64::from(libc::ENOSYS)
            }
        };
        call.thread.tracee.set_result(result);
    }
    None
}
