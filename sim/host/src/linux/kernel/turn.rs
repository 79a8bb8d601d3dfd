//! The task of a thread, which alternates between the thread's code and its system calls.

use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::task::Poll;
use std::time::Duration;

use nix::libc;
use steadfast_base::runtime::Clock as _;
use steadfast_sim::__private::host::{
    TASK_REPORT, during_turn, is_fault_due, mark_as_thread, reach_moment,
};

use super::calibration::{Calibration, Verdict};
use super::call::{Call, Failure, Outcome};
use super::descriptor::{Description, Object};
use super::dispatch::dispatch;
use super::plain::is_within;
use super::program::Program;
use super::report::Spin;
use super::signal::{self, Completion, Info};
use super::thread::Thread;
use super::time::{self, Clock};
use super::{Kernel, census, frame, hints, moment, report};
use crate::platform::linked::request;
use crate::platform::tracer::{Cycle, READINGS_MAX, Stop, SystemCall, is_stub, trap_own_cpuid};
use crate::process::Source;

/// The number of calls after which a thread sleeps. Timers fire and packets arrive only while
/// every task waits, so a busy thread would otherwise stop the world.
const BURST: u32 = 64;

/// The shortest sleep after a burst and after `sched_yield`. It doubles until the thread blocks.
const BURST_PAUSE: Duration = Duration::from_micros(50);
const YIELD_PAUSE: Duration = Duration::from_micros(1);
const PAUSE_MAX: Duration = Duration::from_millis(1);

/// The CPU time that a turn counts as, in nanoseconds.
const TURN_TIME: u64 = 1_000;

/// The most by which the time stamp counter advances between two readings in a turn. Generators
/// of jitter entropy refuse a counter that does not vary.
const JITTER_MAX: u64 = 256;

/// The number of a program's turns after which its threads are [parked](park_threads).
const PARKING_INTERVAL: u64 = 4_096;

/// The number of reports of tasks that end a turn. A loop of them would otherwise never be preempted.
const REPORTS_MAX: u32 = 10_000;

/// The calls that no other thread can observe.
const PRIVATE_CALLS: [i64; 4] = [
    libc::SYS_rt_sigreturn,
    libc::SYS_set_robust_list,
    libc::SYS_sigaltstack,
    request::DIVERT,
];

/// The calls with which libraries read a file that they have opened.
const READING_CALLS: [i64; 6] = [
    libc::SYS_close,
    libc::SYS_fstat,
    libc::SYS_lseek,
    libc::SYS_newfstatat,
    libc::SYS_read,
    libc::SYS_statx,
];

/// The reason why a thread's turn has ended.
enum Turn {
    Call(SystemCall),
    /// It has read the time stamp counter many times, or has entered the handler of a fault.
    Yield,
    /// It measures its own speed, and its reading of a clock takes this time.
    Measurement(Duration),
    Cycle(Cycle),
}

/// The way in which a call affects its thread's turn.
#[derive(Clone, Copy)]
enum Cost {
    /// It uses an open file of `/proc`, and neither ends the turn nor counts as CPU time. A seed's
    /// schedule is thus the same whether or not a file that a runtime probes is simulated.
    Free,
    /// No other thread can observe it, so it need not end the turn.
    Private,
    /// Other tasks may run after it.
    Ordinary,
}

/// Whether a call had to wait for its result.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Immediate,
    Blocked,
}

/// A guard that counts a task of a process.
struct Task(Rc<Kernel>);

impl Drop for Task {
    fn drop(&mut self) {
        self.0.tasks.update(|count| count - 1);
        self.0.announce_if_released();
    }
}

/// Runs a thread until it or its process ends.
pub(super) fn run(kernel: Rc<Kernel>, thread: Rc<Thread>) -> impl Future<Output = ()> {
    // The task counts before its first poll, and until it is dropped even if it is never polled.
    kernel.tasks.update(|count| count + 1);
    let task = Task(kernel);
    async move {
        let task = task;
        mark_as_thread(&task.0.runtime);
        run_until_end(&task.0, &thread).await;
    }
}

async fn run_until_end(kernel: &Rc<Kernel>, thread: &Thread) {
    let mut serving = pin!(serve(Call {
        kernel,
        thread,
        memory: thread.tracee.memory(),
    }));
    poll_fn(|context| {
        if kernel.has_ended() {
            return Poll::Ready(());
        }
        thread.waker.borrow_mut().clone_from(context.waker());
        // The main thread's task also drives the timer of `alarm` and `setitimer`.
        while thread.id == kernel.id && kernel.alarm.read(kernel, context).is_ready() {
            signal::send(kernel, Info::from_kernel(libc::SIGALRM));
        }
        serving.as_mut().poll(context).map(drop)
    })
    .await;
}

async fn serve(call: Call<'_>) -> Outcome<()> {
    let mut pace = Pace::default();
    let mut calibration = Calibration::default();
    loop {
        // A fault that is aimed at a call takes effect before any thread makes another.
        while is_fault_due(&call.kernel.runtime) {
            yield_now().await;
        }
        let turn = resume(call, &mut calibration)?;
        if !matches!(turn, Turn::Measurement(_)) {
            let is_at_reading = matches!(turn, Turn::Yield) || is_reading_clock(call.thread);
            calibration.end_turn(is_at_reading);
        }
        let completion = match turn {
            Turn::Measurement(pause) => {
                call.kernel.runtime.sleep(pause).await;
                Completion::Preempted
            }
            Turn::Call(request) => {
                let is_diverted = divert(call, request)?;
                if is_diverted {
                    continue;
                }
                perform(call, request, &mut pace).await?
            }
            Turn::Yield => {
                pace.wait(call, libc::SYS_sched_yield, Progress::Immediate)
                    .await;
                Completion::Preempted
            }
            Turn::Cycle(cycle) => {
                wait_in_cycle(call, &cycle).await?;
                Completion::Preempted
            }
        };
        signal::finish(call, completion)?;
    }
}

/// Sends a linked program to its `main` instead of the test harness. That happens at the runtime's
/// first `poll`, which is then not performed. Returns whether this call is that one.
fn divert(call: Call<'_>, request: SystemCall) -> Outcome<bool> {
    if request.number != libc::SYS_poll {
        return Ok(false);
    }
    let diversion = call.kernel.executable.borrow_mut().diversion.take();
    let (Some(function), Source::Linked(entry)) = (diversion, &call.kernel.program.process.source)
    else {
        return Ok(false);
    };
    frame::call_function(call, function, entry.0.map(|offset| offset as u64))?;
    Ok(true)
}

/// Serves a call, and then lets other tasks run if its [`Cost`] requires that.
async fn perform(call: Call<'_>, request: SystemCall, pace: &mut Pace) -> Outcome<Completion> {
    // Earlier, the C library's many uses of `cpuid` would each stop the thread.
    let has_called = std::mem::replace(&mut call.kernel.executable.borrow_mut().has_called, true);
    if !has_called {
        call.thread.tracee.hide_hardware_randomness();
        if call.kernel.program.process.is_from_test_file {
            trap_own_cpuid();
        }
    }
    // Both depend on state that the call may change, such as the descriptor that it closes.
    let cost = pace.charge(call, request);
    let moment = moment::of(call, request);
    census::on_call(call, request);
    let mut progress = Progress::Immediate;
    let mut serving = pin!(dispatch(call, request));
    let outcome = poll_fn(|context| {
        let polled = serving.as_mut().poll(context);
        if polled.is_pending() {
            progress = Progress::Blocked;
        }
        polled
    });
    let completion = match outcome.await {
        Ok(result) => {
            if let Some(moment) = moment {
                reach_moment(&call.kernel.runtime, &moment);
            }
            Completion::Returned(result)
        }
        Err(Failure::Errno(error)) => {
            hints::observe(call, request, error);
            census::on_error(call.kernel, error);
            Completion::Returned(-(error as i64))
        }
        Err(Failure::Restartable) => Completion::Interrupted(request.number),
        Err(Failure::Unsupported(feature)) => return report::unsupported(call, request, &feature),
        Err(Failure::Ended) => return Err(Failure::Ended),
    };
    if call.kernel.has_ended() {
        return Err(Failure::Ended);
    }
    match cost {
        Cost::Free => {
            // This undoes the charge in `resume`.
            call.thread.cpu_time.update(|time| time - TURN_TIME);
            call.kernel.cpu_time.update(|time| time - TURN_TIME);
        }
        Cost::Private => {}
        Cost::Ordinary => pace.wait(call, request.number, progress).await,
    }
    Ok(completion)
}

/// Lets time pass until another thread ends the thread's loop, or a signal arrives.
async fn wait_in_cycle(call: Call<'_>, cycle: &Cycle) -> Outcome<()> {
    let limit = call.kernel.program.process.spin_limit;
    let mut pause = BURST_PAUSE;
    let mut waited = Duration::ZERO;
    while cycle.persists(call.memory) && !call.thread.signals.is_interrupted() {
        if waited >= limit {
            return report::spinning(call, Spin::Plain);
        }
        call.kernel.runtime.sleep(pause).await;
        waited += pause;
        // The pauses grow with the wait, which bounds their number.
        pause = pause.max(waited / 8);
    }
    if waited.is_zero() {
        call.kernel.runtime.sleep(pause).await;
    }
    Ok(())
}

/// Moves the threads of a program into ptrace stops. The real kernel scans all pending notifications
/// at every call, so idle threads would slow down the others.
fn park_threads(program: &Rc<Program>) {
    for process in program.processes() {
        for thread in process.threads.borrow().values() {
            // A thread that has been killed fails at its next turn.
            let _ = thread.tracee.registers();
        }
    }
}

/// Lets the thread run until its turn ends.
fn resume(call: Call<'_>, calibration: &mut Calibration) -> Outcome<Turn> {
    let Call { kernel, thread, .. } = call;
    kernel.program.turns.update(|turns| turns + 1);
    if thread.tracee.has_listener() && kernel.program.turns.get().is_multiple_of(PARKING_INTERVAL) {
        park_threads(&kernel.program);
    }
    thread.usage.touch(&kernel.runtime);
    kernel.record.usage.touch(&kernel.runtime);
    let clocks = kernel.program.pages.clocks();
    let now = time::now(kernel);
    clocks.times[Clock::Monotonic as usize].store(now.monotonic, Relaxed);
    clocks.times[Clock::Wall as usize].store(now.wall, Relaxed);
    let readings = Readings::set(&clocks.readings, 0, Some(calibration.first_reading()));
    if kernel.shares_memory.get() {
        kernel.runtime.files().expect_mapped_writes();
    }
    thread.cpu_time.update(|time| time + TURN_TIME);
    kernel.cpu_time.update(|time| time + TURN_TIME);
    let turn = run_turn(call, calibration, readings)?;
    // Reading a clock makes its faults effective.
    if clocks.was_read[Clock::Monotonic as usize].swap(false, Relaxed) {
        kernel.runtime.now();
    }
    if clocks.was_read[Clock::Wall as usize].swap(false, Relaxed) {
        kernel.runtime.unix_time();
    }
    Ok(turn)
}

/// Runs the thread through the stops that do not end its turn: readings of the time stamp counter,
/// reports of tasks, and readings that `calibration` observes without a pause.
fn run_turn(
    call: Call<'_>,
    calibration: &mut Calibration,
    mut readings: Readings<'_>,
) -> Outcome<Turn> {
    let Call { kernel, thread, .. } = call;
    let mut reports = 0;
    loop {
        let Ok(stop) = run_until_stop(call, kernel.program.process.spin_limit) else {
            return report::killed(call);
        };
        let observed = match stop {
            Stop::Call if thread.tracee.system_call().number == TASK_REPORT => {
                census::receive_report(call);
                reports += 1;
                if reports < REPORTS_MAX {
                    continue;
                }
                return Ok(Turn::Yield);
            }
            Stop::Call => match readings.observed {
                Some(observed) if is_reading_clock(thread) => observed,
                Some(_) | None => return Ok(Turn::Call(thread.tracee.system_call())),
            },
            Stop::TimeStamp => {
                read_time_stamp(call).or_else(|_| report::killed(call))?;
                let stops = readings.count_time_stamp();
                match readings.observed {
                    _ if !stops => continue,
                    Some(observed) => observed,
                    None => return Ok(Turn::Yield),
                }
            }
            Stop::Cycle(cycle) => return Ok(Turn::Cycle(cycle)),
            Stop::Fault(signal, information) => {
                let is_handled = signal::handle_fault(call, signal, &information);
                return if is_handled {
                    Ok(Turn::Yield)
                } else {
                    report::fault(call, signal)
                };
            }
            Stop::Timeout if readings.taken() > 1 => return report::spinning(call, Spin::OnClock),
            Stop::Timeout => return report::spinning(call, Spin::Plain),
        };
        let next = match calibration.observe(call) {
            Verdict::ObserveAfter(later) => Some(observed + later),
            Verdict::StopObserving => None,
            Verdict::Pause(pause) => return Ok(Turn::Measurement(pause)),
        };
        readings = Readings::set(readings.counter, observed, next);
    }
}

/// The count of a thread's clock readings in one turn.
///
/// The stub stops the thread when the shared counter exceeds [`READINGS_MAX`]. To stop it at an
/// earlier reading, the counter runs ahead of the true count.
struct Readings<'a> {
    counter: &'a AtomicU32,
    /// The number of the reading at which the thread stops to be observed. Without one, it stops
    /// only to yield.
    observed: Option<u32>,
}

impl<'a> Readings<'a> {
    /// Sets the counter of a thread that has `taken` readings, so that it stops at `observed`.
    fn set(counter: &'a AtomicU32, taken: u32, observed: Option<u32>) -> Self {
        // The turn ends before any later reading.
        let observed = observed.filter(|observed| *observed <= READINGS_MAX);
        let readings = Self { counter, observed };
        counter.store(taken + readings.lead(), Relaxed);
        readings
    }

    /// Returns the amount by which the counter is ahead.
    fn lead(&self) -> u32 {
        self.observed
            .map_or(0, |observed| READINGS_MAX + 1 - observed)
    }

    fn taken(&self) -> u32 {
        self.counter.load(Relaxed).wrapping_sub(self.lead())
    }

    /// Counts an `rdtsc`, which bypasses the stub. Returns whether the stub would stop the thread.
    fn count_time_stamp(&self) -> bool {
        self.counter.fetch_add(1, Relaxed) >= READINGS_MAX
    }
}

/// Returns whether a thread has stopped in the stub because of its number of readings.
pub(super) const fn is_reading_clock(thread: &Thread) -> bool {
    let call = thread.tracee.system_call();
    call.number == libc::SYS_sched_yield && is_stub(call.address)
}

pub(super) fn run_until_stop(call: Call<'_>, limit: Duration) -> nix::Result<Stop> {
    during_turn(|| call.thread.tracee.resume(limit))
}

/// Completes `rdtsc`. The counter follows the monotonic clock at 1 GHz.
fn read_time_stamp(call: Call<'_>) -> nix::Result<()> {
    let program = &call.kernel.program;
    let jitter = 1 + program.noise.borrow_mut().next_u64() % JITTER_MAX;
    let stamp = program.time_stamp.get().max(call.kernel.runtime.now().0) + jitter;
    program.time_stamp.set(stamp);
    let mut registers = call.thread.tracee.registers()?;
    registers.rax = stamp & u64::from(u32::MAX);
    registers.rdx = stamp >> 32;
    call.thread.tracee.set_registers(registers);
    Ok(())
}

/// Decides when a thread that does not block must let simulated time pass.
#[derive(Default)]
struct Pace {
    calls: u32,
    /// The number of pauses since the thread last blocked.
    pauses: u32,
    /// The number of consecutive [free](Cost::Free) calls.
    free_calls: u32,
}

impl Pace {
    /// Returns the cost of a call. At most [`BURST`] consecutive calls are free, so that a thread
    /// which polls such a file lets time pass.
    fn charge(&mut self, call: Call<'_>, request: SystemCall) -> Cost {
        let is_in_proc = |description: Rc<Description>| {
            let Object::Installed(file) = &description.object else {
                return false;
            };
            is_within(&file.path, "/proc")
        };
        let is_free = READING_CALLS.contains(&request.number)
            && self.free_calls < BURST
            && call
                .description(request.arguments[0] as i32)
                .is_ok_and(is_in_proc);
        if is_free {
            self.free_calls += 1;
            return Cost::Free;
        }
        self.free_calls = 0;
        if call.kernel.executable.borrow().is_loading() || PRIVATE_CALLS.contains(&request.number) {
            Cost::Private
        } else {
            Cost::Ordinary
        }
    }

    /// Lets other tasks run after a call.
    async fn wait(&mut self, call: Call<'_>, number: i64, progress: Progress) {
        match (self.next_pause(number, progress), progress) {
            (Some(pause), _) => call.kernel.runtime.sleep(pause).await,
            // They have run during the call.
            (None, Progress::Blocked) => {}
            (None, Progress::Immediate) => yield_now().await,
        }
    }

    /// Counts a call, and returns the sleep that is due after it.
    fn next_pause(&mut self, number: i64, progress: Progress) -> Option<Duration> {
        // Blocked calls count too: two threads may wake each other without any time passing.
        self.calls = (self.calls + 1) % BURST;
        if progress == Progress::Blocked {
            self.pauses = 0;
        }
        let shortest = match (number, self.calls) {
            (_, 0) => BURST_PAUSE,
            (libc::SYS_sched_yield, _) => YIELD_PAUSE,
            _ => return None,
        };
        let pause = shortest * (1 << self.pauses);
        // Ten doublings take even the shortest pause to the maximum.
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
