//! Threads: their tasks, turns, creation and exit.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Poll, Waker};
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::unistd::Pid;
use steadfast::runtime::Clock as _;
use steadfast_sim::__host::{fail_with_panic, ignores_lost_panics, spawn_thread};
use syscalls::Sysno;

use super::call::{Call, Failure, Outcome, fail, unsupported};
use super::dispatch::dispatch;
use super::signal::{self, ThreadSignals};
use super::{Kernel, time};
use crate::platform::child::Loss;
use crate::platform::mailbox::{MONOTONIC, Reply, Request, THREADS_MAX, WALL};

/// The number of calls after which a thread sleeps. Timers fire and packets arrive only while
/// every task waits, so a busy thread would otherwise stop the world.
const BURST: u32 = 64;

/// The shortest sleep after a burst and after `sched_yield`. It doubles until the thread blocks.
const BURST_PAUSE: Duration = Duration::from_micros(50);
const YIELD_PAUSE: Duration = Duration::from_micros(1);
const PAUSE_MAX: Duration = Duration::from_millis(1);

/// A thread of a process.
pub(super) struct Thread {
    pub(super) slot: usize,
    /// The simulated thread ID.
    pub(super) id: i32,
    real_id: Pid,
    pub(super) name: Cell<[u8; 16]>,
    pub(super) signals: ThreadSignals,
    /// The waker of its task.
    waker: RefCell<Waker>,
}

impl Thread {
    fn add(kernel: &Kernel, slot: usize, real_id: Pid, signals: ThreadSignals) -> Rc<Self> {
        let ordinal = kernel.threads_started.get();
        kernel.threads_started.set(ordinal + 1);
        let thread = Rc::new(Self {
            slot,
            id: kernel.id + ordinal,
            real_id,
            name: Cell::default(),
            signals,
            waker: RefCell::new(Waker::noop().clone()),
        });
        kernel.threads.borrow_mut().insert(slot, thread.clone());
        thread
    }

    /// Makes the thread's task poll the call that it waits for.
    pub(super) fn wake(&self) {
        self.waker.borrow().wake_by_ref();
    }

    /// Returns whether the program can mean this thread by `id`. The C library keeps real IDs.
    pub(super) fn has_id(&self, id: i32) -> bool {
        id == self.id || id == self.real_id.as_raw()
    }
}

/// Runs the main thread. Returns when the process has ended.
pub(super) async fn run_main(kernel: &Rc<Kernel>) {
    let thread = Thread::add(kernel, 0, kernel.child.id(), ThreadSignals::default());
    run(kernel.clone(), thread).await;
}

/// Runs a thread until it or its process ends.
async fn run(kernel: Rc<Kernel>, thread: Rc<Thread>) {
    let mut serving = pin!(serve(Call {
        kernel: &kernel,
        thread: &thread,
        memory: kernel.child.memory(),
    }));
    poll_fn(|context| {
        if kernel.has_ended() {
            return Poll::Ready(());
        }
        thread.waker.borrow_mut().clone_from(context.waker());
        serving.as_mut().poll(context).map(drop)
    })
    .await;
}

/// Alternates between the thread's code and its system calls.
async fn serve(call: Call<'_>) -> Outcome<()> {
    let (mut reply, mut pace) = (Reply::Return(0), Pace::default());
    loop {
        let request = resume(call, reply)?;
        if request.number == libc::SYS_exit && call.thread.slot != 0 {
            exit(call);
            return Ok(());
        }
        let mut polls = 0;
        let mut serving = pin!(dispatch(call, request));
        let outcome = poll_fn(|context| {
            polls += 1;
            serving.as_mut().poll(context)
        });
        let result = match outcome.await {
            Ok(result) => Some(result),
            Err(Failure::Errno(error)) => Some(-(error as i64)),
            Err(Failure::Restartable) => None,
            Err(Failure::Unsupported(feature)) => return refuse(call, request, &feature),
            Err(Failure::Ended) => return Ok(()),
        };
        match pace.pause(request.number, polls > 1) {
            Some(pause) => call.kernel.runtime.sleep(pause).await,
            None if polls == 1 => yield_now().await,
            None => {}
        }
        reply = signal::reply(call, result)?;
    }
}

/// Lets the thread run until its next request.
fn resume(call: Call<'_>, reply: Reply) -> Outcome<Request> {
    let Call { kernel, thread, .. } = call;
    let mailbox = kernel.child.mailbox();
    for (clock, reading) in mailbox.clocks.iter().zip(time::readings(kernel)) {
        clock.store(reading, Relaxed);
    }
    let request = kernel.child.resume(thread.slot, reply);
    // Reading a clock makes its faults effective.
    if mailbox.was_read[MONOTONIC].swap(false, Relaxed) {
        kernel.runtime.now();
    }
    if mailbox.was_read[WALL].swap(false, Relaxed) {
        kernel.runtime.unix_time();
    }
    request.map_err(|loss| {
        match loss {
            Loss::Spinning(_) => {
                let site = kernel.child.interrupt(thread.real_id);
                let remedy = "threads take turns only at system calls: block or yield in a loop \
                              that waits, or raise `Process::spin_limit`";
                kernel.fail("no thread spins", &format!("{loss}\n{site}\n{remedy}"));
            }
            Loss::Exited(_) | Loss::Killed(_) => {
                let cause = "the usual causes are a stack overflow and an invalid memory access";
                kernel.fail("no process dies", &format!("{loss}: {cause}"));
            }
        }
        Failure::Ended
    })
}

/// Fails the run because of an unsupported call.
fn refuse(call: Call<'_>, request: Request, feature: &str) -> Outcome<()> {
    let known = usize::try_from(request.number).ok().and_then(Sysno::new);
    let name = known.map_or_else(|| request.number.to_string(), |it| it.name().to_owned());
    let site = call.kernel.child.call_site(call.thread.slot);
    let detail = format!("called `{name}`, and process hosts do not simulate {feature}\n{site}");
    call.kernel.fail("every system call is supported", &detail);
    Ok(())
}

/// Decides when a thread that does not block must let simulated time pass.
#[derive(Default)]
struct Pace {
    calls: u32,
    /// The number of pauses since the thread last blocked.
    pauses: u32,
}

impl Pace {
    fn pause(&mut self, number: i64, has_blocked: bool) -> Option<Duration> {
        // Blocked calls count too: two threads may wake each other without any time passing.
        self.calls = (self.calls + 1) % BURST;
        if has_blocked {
            self.pauses = 0;
        }
        let shortest = match (number, self.calls) {
            (_, 0) => BURST_PAUSE,
            (libc::SYS_sched_yield, _) => YIELD_PAUSE,
            _ => return None,
        };
        let pause = shortest * (1 << self.pauses);
        self.pauses = (self.pauses + 1).min(10);
        Some(pause.min(PAUSE_MAX))
    }
}

/// Lets the scheduler choose again among the runnable tasks.
async fn yield_now() {
    let mut has_yielded = false;
    poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

pub(super) fn clone(call: Call<'_>, flags: u64, stack: u64) -> Outcome {
    let kernel = call.kernel;
    if flags as i32 & libc::CLONE_THREAD == 0 || stack == 0 {
        return unsupported("child processes");
    }
    let free = (1..THREADS_MAX).find(|slot| !kernel.threads.borrow().contains_key(slot));
    let Some(slot) = free else {
        return unsupported(format!("more than {THREADS_MAX} threads"));
    };
    let real_id = resume(call, Reply::Spawn(slot))?.arguments[0] as i32;
    if real_id < 0 {
        let error = Errno::from_raw(-real_id);
        kernel.fail(
            "every thread can be started",
            &format!("cannot start a thread: {error}"),
        );
        return Err(Failure::Ended);
    }
    let thread = Thread::add(
        kernel,
        slot,
        Pid::from_raw(real_id),
        call.thread.signals.inherited(),
    );
    let id = thread.id;
    let name = format!("{} thread {}", kernel.name, id - kernel.id);
    spawn_thread(&kernel.runtime, name, run(kernel.clone(), thread));
    Ok(id.into())
}

fn exit(call: Call<'_>) {
    let Call { kernel, thread, .. } = call;
    kernel.child.end_thread(thread.slot, thread.real_id);
    kernel.threads.borrow_mut().remove(&thread.slot);
    // The real kernel has changed the word that `pthread_join` waits on.
    kernel.futexes.wake_changed(call);
}

pub(super) fn exit_process(call: Call<'_>, code: u64) -> Outcome {
    call.kernel.end(match code as u8 {
        0 => Ok(()),
        code => Err(format!("exit code {code}")),
    });
    Err(Failure::Ended)
}

/// Handles a panic. It fails the run unless the test tolerates it.
pub(super) fn panicked(call: Call<'_>, arguments: [u64; 6]) -> Outcome {
    let Call { kernel, memory, .. } = call;
    let [text, text_len, location, location_len, ends_main, _] = arguments;
    let text = memory.text(text, text_len)?;
    if location_len > 0 {
        kernel
            .panic_place
            .replace(Some(memory.text(location, location_len)?));
    }
    if ends_main == 0 && ignores_lost_panics(&kernel.runtime) {
        kernel.console.note(kernel, &format!("panicked: {text}"));
        return Ok(0);
    }
    kernel.console.flush(kernel);
    let (text, location) = (
        format!("{text}\nin {}", kernel.name),
        kernel.panic_place.take(),
    );
    fail_with_panic(&kernel.runtime, text, location.as_deref());
    kernel.end(Err("panicked".to_owned()));
    Err(Failure::Ended)
}

pub(super) fn prctl(call: Call<'_>, option: i32, address: u64) -> Outcome {
    match option {
        libc::PR_SET_NAME => {
            let (text, mut name) = (call.memory.string(address)?, [0; 16]);
            let len = text.len().min(15);
            name[..len].copy_from_slice(&text.as_encoded_bytes()[..len]);
            call.thread.name.set(name);
        }
        libc::PR_GET_NAME => call.memory.write(address, &call.thread.name.get())?,
        // As on a kernel without names for anonymous memory.
        libc::PR_SET_VMA => return fail(Errno::EINVAL),
        _ => return unsupported(format!("option {option}")),
    }
    Ok(0)
}
