//! The wrappers through which a tokio task and its handle report to the simulator.

use std::any::{Any, type_name};
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, Location, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};
use std::thread;
use std::time::Duration;

use pin_project_lite::pin_project;
use steadfast_base::__private::audit::{error_in, message_in};
use steadfast_base::__private::panic_text;
use steadfast_base::label::Label;

use super::process::{announce_thread, send_event, send_spawn};
use super::wait::{TIMER_MAX, poll_and_inspect};
use super::{new_task, on_spawn, on_task};
use crate::check::ownership::{EndpointId, LogLine, Site, TaskEvent, Timers};
use crate::run::call_site::{library_path, site_place};
use crate::run::runtime::annotate::{annotate, annotate_as, enter_subscriber};
use crate::run::runtime::task::{WakerId, io_waits, is_preempted};
use crate::run::runtime::{NodeInstance, SimRuntime, State};
use crate::trace::annotation::{ProgramEvent, TaskChange};

const NO_TASK: u64 = u64::MAX;

thread_local! {
    /// The number of the task that the thread polls, or [`NO_TASK`]. The simulator reads it from the
    /// memory of a process, so it cannot be an `Option`, whose layout is unspecified.
    pub(super) static CURRENT: Cell<u64> = const { Cell::new(NO_TASK) };

    /// The connection that the current task used last.
    static LAST_USED: Cell<Option<EndpointId>> = const { Cell::new(None) };

    /// The timers of the current poll.
    static TIMERS: Cell<Timers> = const { Cell::new(Timers { has_elapsed: false, is_pending: false }) };
}

/// Notes that a timer of the running code has elapsed.
#[inline]
pub fn on_timer() {
    TIMERS.set(Timers {
        has_elapsed: true,
        ..TIMERS.get()
    });
}

/// Notes that the running code of a process waits for a timer. Only a tracked task reads the clock.
pub fn on_pending_timer(remaining: impl FnOnce() -> Duration) {
    let mut timers = TIMERS.get();
    timers.is_pending |= current_task().is_some() && remaining() < Duration::from_nanos(TIMER_MAX);
    TIMERS.set(timers);
}

/// Notes that the running code has logged a warning or an error.
pub(crate) fn on_warning(runtime: &SimRuntime, text: &str) {
    // A checker runs under the lock, within the poll of a task. Its warnings are not that task's.
    let is_from_checker = runtime.0.shared.try_lock().is_none();
    if let Some(number) = current_task()
        && !is_from_checker
    {
        send(
            Some(&runtime.0),
            number,
            TaskEvent::Logged(LogLine::warning(text)),
        );
    }
}

/// Returns the number of the tracked task that is being polled.
#[inline]
pub(crate) fn current_task() -> Option<u64> {
    Some(CURRENT.get()).filter(|task| *task != NO_TASK)
}

/// Returns `true` if the current task's last use of a connection was also of `end`. That is the usual
/// case, and then needs no lookup of the task.
#[inline]
pub(crate) fn is_repeated_use(end: EndpointId) -> bool {
    current_task().is_some() && LAST_USED.replace(Some(end)) == Some(end)
}

/// A guard that restores the current task, also after a panic.
struct Entered<'a> {
    outer: u64,
    outer_last_used: Option<EndpointId>,
    last_used: &'a mut Option<EndpointId>,
}

impl Drop for Entered<'_> {
    fn drop(&mut self) {
        CURRENT.set(self.outer);
        *self.last_used = LAST_USED.replace(self.outer_last_used);
    }
}

/// Calls `update` with the world's state and the time, unless the incarnation is dead.
pub(super) fn with_state<T>(
    instance: &NodeInstance,
    update: impl FnOnce(&mut State, u64) -> T,
) -> Option<T> {
    if !instance.is_alive() {
        return None;
    }
    let now = instance.shared.now();
    // No task or destructor of the program runs under the lock, so this thread does not hold it. The
    // watchdog's thread can, briefly, and the event must not be lost then.
    Some(update(&mut instance.shared.lock(), now))
}

/// Reports an event of a task on a node, or else of one in this process.
fn send(instance: Option<&NodeInstance>, number: u64, event: TaskEvent) {
    let Some(instance) = instance else {
        return send_event(number, event);
    };
    with_state(instance, |state, now| on_task(state, now, number, event));
}

thread_local! {
    /// Whether the run on this thread is that of a `#[tokio::test]` whose verdict is fixed.
    static HAS_TEST_ENDED: Cell<bool> = const { Cell::new(false) };
}

/// Records the end of the body of a `#[tokio::test]`, after which tokio would poll no task. The tasks
/// keep running only if one has panicked, to show whether its owner reads that panic.
pub(crate) fn end_test(runtime: &SimRuntime) {
    with_state(&runtime.0, |state, _| {
        let ownership = &mut state.journal.ownership;
        ownership.close();
        HAS_TEST_ENDED.set(!ownership.has_open_panics());
    });
}

/// A function that finds an error within an `Ok` output.
type InnerError = fn(&dyn Any) -> Option<String>;

/// The registration of a running task. Dropping it reports the task's end.
struct Running {
    /// `None` in the process of a process host.
    instance: Option<Arc<NodeInstance>>,
    number: u64,
    reports_polls: bool,
    polled_at: Option<u64>,
    last_used: Option<EndpointId>,
    end: TaskChange,
    inner_error: InnerError,
    /// The name of the type of the program's future or closure.
    code: &'static str,
    /// Whether a library has spawned the task, so that its callers are recorded.
    has_callers: bool,
    /// Whether its future has begun to drop at a time when the thread was not unwinding.
    is_dropping: bool,
}

impl Running {
    fn new(instance: Option<Arc<NodeInstance>>, number: u64, reports_polls: bool) -> Self {
        Self {
            instance,
            number,
            reports_polls,
            polled_at: None,
            last_used: None,
            end: TaskChange::Dropped,
            inner_error: |_| None,
            code: "",
            has_callers: false,
            is_dropping: false,
        }
    }

    fn on_node(runtime: &SimRuntime, site: Option<Site>, name: Option<Label>) -> Option<Self> {
        let instance = &runtime.0;
        with_state(instance, |state, now| {
            let mut spawn = new_task(state, instance.node, site);
            if let Some(name) = name {
                spawn.source.name = name.clone();
                spawn.program = Some(name);
                if spawn.source.node.is_none() {
                    annotate_as(state, now, spawn.source.clone(), ProgramEvent::Started);
                }
            }
            let number = on_spawn(state, now, spawn);
            let is_census = state.journal.ownership.census_run.is_some();
            Self::new(Some(instance.clone()), number, is_census)
        })
    }

    /// Registers a task that the caller spawns. `code` is the name of its type.
    #[track_caller]
    fn spawned(runtime: Option<&SimRuntime>, code: &str) -> Option<Self> {
        let location = Location::caller();
        let is_in_library = library_path(location.file()).is_some();
        let at = if is_in_library {
            Site::in_library
        } else {
            Site::at
        };
        let site = |place| at(place, function_name(code).into());
        let Some(runtime) = runtime else {
            let (number, reports_polls) = send_spawn(|| site(site_place(location).into()))?;
            return Some(Self::new(None, number, reports_polls));
        };
        let place = runtime.0.shared.lock().locations.label(location);
        let mut running = Self::on_node(runtime, Some(site(place)), None)?;
        if is_in_library {
            running.has_callers = true;
            (runtime.0.shared.callers).capture(running.number, current_task());
        }
        Some(running)
    }

    /// Returns the message of the error in `output`, or else `fallback` with the way to get it.
    fn describe(&self, output: &dyn Any, fallback: &str) -> String {
        let Some(instance) = &self.instance else {
            return message_in(output).unwrap_or_else(|| {
                format!(
                    "{fallback}; a process shows the message of a `Box<dyn Error + Send + Sync>`"
                )
            });
        };
        let message = described_by_test(instance, output).or_else(|| message_in(output));
        let policy = instance.shared.policy.as_ref();
        match message {
            Some(message) => message,
            None if policy.is_some_and(|policy| policy.is_of_existing_test()) => {
                fallback.to_owned()
            }
            None => format!("{fallback}, whose message needs `.describe_errors::<T, E>()`"),
        }
    }

    /// Returns the message of an error inside the `Ok` or `Some` of `output`.
    fn nested_error(&self, output: &dyn Any) -> Option<String> {
        (self.inner_error)(output).or_else(|| described_by_test(self.instance.as_deref()?, output))
    }

    /// Returns `false` if the test allows the latest panic.
    fn counts_latest_panic(&self) -> bool {
        let counts =
            |node| with_state(node, |state, _| state.panics.tolerates_latest()) == Some(false);
        self.instance.as_deref().is_none_or(counts)
    }

    /// Like [`poll`](Self::poll), and records a panic as the task's error.
    fn poll_catching(&mut self, waker: &Waker, poll: &mut dyn FnMut(&Waker)) {
        if let Err(payload) = catch_unwind(AssertUnwindSafe(|| self.poll(waker, poll))) {
            if self.counts_latest_panic() {
                self.end = TaskChange::Panicked(panic_text(&*payload));
            }
            resume_unwind(payload);
        }
    }

    /// Shows in a report that other tasks may run before this one continues.
    fn annotate_preemption(&self) {
        if let Some(instance) = &self.instance {
            with_state(instance, |state, now| {
                if state.annotator.is_some()
                    && !state.journal.is_closed()
                    && let Some(task) = state.journal.ownership.tasks.get(Some(self.number))
                {
                    let event = ProgramEvent::Task(TaskChange::Preempted);
                    annotate_as(state, now, task.source.clone(), event);
                }
            });
        }
    }

    /// Polls the task through `poll`. It is not generic, because every spawned future has its own type.
    fn poll(&mut self, waker: &Waker, poll: &mut dyn FnMut(&Waker)) {
        let number = self.number;
        let _entered = Entered {
            outer: CURRENT.replace(number),
            outer_last_used: LAST_USED.replace(self.last_used),
            last_used: &mut self.last_used,
        };
        if self.instance.is_none() {
            announce_thread();
        }
        let _subscriber = enter_subscriber();
        if let Some(NodeInstance { shared, .. }) = self.instance.as_deref() {
            let now = shared.now();
            let polled_at = self.polled_at.replace(now);
            if polled_at.is_none() {
                let replaced = (shared.inspections.wakers.lock()).insert(number, waker.clone());
                drop(replaced);
            }
            if shared.inspections.take_due(number) {
                let wait = poll_and_inspect(shared, waker, polled_at.unwrap_or(now), poll);
                return shared.lock().journal.ownership.tasks.set_wait(number, wait);
            }
        }
        if HAS_TEST_ENDED.get() {
            return;
        }
        TIMERS.take();
        poll(waker);
        if self.reports_polls {
            send(
                self.instance.as_deref(),
                number,
                TaskEvent::Polled(TIMERS.get()),
            );
        }
    }
}

fn described_by_test(instance: &NodeInstance, output: &dyn Any) -> Option<String> {
    let describers = &instance.shared.policy.as_ref()?.describers;
    describers.iter().find_map(|describe| describe(output))
}

impl Drop for Running {
    fn drop(&mut self) {
        if self.is_dropping && thread::panicking() && self.counts_latest_panic() {
            self.end = TaskChange::Panicked("a destructor has panicked after its abort".to_owned());
        }
        let instance = self.instance.as_deref();
        // The waker must be dropped outside the lock.
        let wakers = instance.map(|instance| &instance.shared.inspections.wakers);
        drop(wakers.map(|wakers| wakers.lock().remove(&self.number)));
        if let Some(instance) = instance
            && self.has_callers
            && matches!(self.end, TaskChange::Returned | TaskChange::Dropped)
            && instance.is_alive()
        {
            instance.shared.callers.forget(self.number);
        }
        if matches!(self.end, TaskChange::Failed(_)) {
            send(instance, self.number, TaskEvent::Failing(self.code.into()));
        }
        send(instance, self.number, TaskEvent::Ended(self.end.clone()));
    }
}

pin_project! {
    /// The future of a task whose owner and result the simulator follows.
    pub struct Tracked<F> {
        #[pin]
        future: F,
        // It is dropped after the future, and so can notice a panic of that destructor.
        running: Option<Running>,
    }

    impl<F> PinnedDrop for Tracked<F> {
        fn drop(this: Pin<&mut Self>) {
            if let Some(running) = this.project().running {
                running.is_dropping = !thread::panicking();
            }
        }
    }
}

impl<F: Future<Output: 'static>> Future for Tracked<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let mut this = self.project();
        let Some(running) = this.running else {
            return this.future.poll(context);
        };
        // A `LocalSet` continues with its other tasks after one has crashed the host.
        let instance = running.instance.as_deref();
        if instance.is_some_and(NodeInstance::has_crashed_itself) {
            return Poll::Pending;
        }
        let mut polled = Poll::Pending;
        running.poll_catching(context.waker(), &mut |waker| {
            polled = this.future.as_mut().poll(&mut Context::from_waker(waker));
        });
        if let Poll::Ready(output) = &polled {
            let error = error_in(output).map(|text| running.describe(output, &text));
            let error = error.or_else(|| running.nested_error(output));
            running.end = error.map_or(TaskChange::Returned, TaskChange::Failed);
            *this.running = None;
        } else if is_preempted() {
            running.annotate_preemption();
        }
        polled
    }
}

/// The part of a join handle that reports its use.
#[derive(Debug, Default)]
pub struct TaskOwner {
    instance: AssertUnwindSafe<Option<Weak<NodeInstance>>>,
    /// `None` if the task is not tracked.
    number: Option<u64>,
    was_awaited: bool,
}

impl TaskOwner {
    /// Records that the task is about to be spawned in a `JoinSet`.
    pub fn collected(&self) {
        self.send(TaskEvent::Collected);
    }

    /// Records that the task has entered the `JoinSet` that contains the task of `member`.
    pub fn collected_with(&self, member: &Self) {
        if let Some(member) = member.number {
            self.send(TaskEvent::CollectedWith(member));
        }
    }

    /// Records that the running code is about to poll the handle, within the macro at `line`.
    pub fn polled(&mut self, line: Option<u32>) {
        self.was_awaited = true;
        let waiter = current_task();
        self.send(TaskEvent::Awaited { waiter, line });
    }

    /// Records that the program has aborted the task through its handle.
    pub fn aborted(&self) {
        self.send(TaskEvent::Aborted);
    }

    /// Records that a join has received the task's result, and keeps it for now.
    pub fn held(&self) {
        self.send(TaskEvent::Held);
    }

    /// Records that the program waits for the next result of the task's `JoinSet`.
    pub fn set_awaited(&self) {
        self.send(TaskEvent::SetAwaited);
    }

    /// Records that the program has checked, without waiting, whether the task has finished.
    pub fn checked(&self) {
        self.send(TaskEvent::Checked);
    }

    /// Records that the program has received the task's result.
    pub fn joined(&self) {
        self.send(TaskEvent::Joined);
    }

    fn send(&self, event: TaskEvent) {
        let Some(number) = self.number else { return };
        match self.instance.as_ref().map(Weak::upgrade) {
            None => send(None, number, event),
            Some(Some(instance)) => send(Some(&instance), number, event),
            Some(None) => {}
        }
    }
}

impl Drop for TaskOwner {
    fn drop(&mut self) {
        self.send(if self.was_awaited {
            TaskEvent::Abandoned
        } else {
            TaskEvent::Detached
        });
    }
}

/// Records that a `try_join!` of the running task returns an error, within the macro at `line`.
pub fn join_failed(line: u32) {
    if let Some(number) = current_task() {
        let runtime = SimRuntime::current();
        let instance = runtime.as_ref().map(|runtime| &*runtime.0);
        send(instance, number, TaskEvent::JoinFailed { line });
    }
}

/// Prepares a future that the caller spawns on `runtime`, or else on tokio. `Code` is the type of the
/// program's future or closure. Outside a node and a process host, the results have no effect.
#[track_caller]
pub fn track<Code, F>(
    runtime: Option<&SimRuntime>,
    future: F,
    inner_error: InnerError,
) -> (Tracked<F>, TaskOwner) {
    let mut running = Running::spawned(runtime, type_name::<Code>());
    if let Some(running) = &mut running {
        running.inner_error = inner_error;
        running.code = type_name::<Code>();
    }
    let owner = TaskOwner {
        instance: AssertUnwindSafe(runtime.map(|runtime| Arc::downgrade(&runtime.0))),
        number: running.as_ref().map(|task| task.number),
        was_awaited: false,
    };
    (Tracked { future, running }, owner)
}

/// Prepares the main future of the program `name`, or a thread of the calling program.
pub(crate) fn track_program<F>(runtime: &SimRuntime, name: Option<Label>, future: F) -> Tracked<F> {
    let running = Running::on_node(runtime, None, name);
    Tracked { future, running }
}

/// The source location of a timeout, and the simulated time at which it was created.
#[derive(Debug, Clone, Copy)]
pub struct TimeoutStart {
    location: &'static Location<'static>,
    since: u64,
}

impl TimeoutStart {
    /// Returns the start of a timeout that the caller creates.
    #[track_caller]
    #[must_use]
    pub fn here() -> Self {
        let now = SimRuntime::current().map_or(0, |runtime| runtime.0.shared.now());
        Self {
            location: Location::caller(),
            since: now,
        }
    }
}

/// Records that a timeout has elapsed while it waited for a future of the type `future`.
pub fn timed_out(start: TimeoutStart, future: &str, waker: &Waker) {
    let TimeoutStart { location, since } = start;
    let Some(runtime) = SimRuntime::current() else {
        return;
    };
    with_state(&runtime.0, |state, now| {
        if let Some(number) = current_task() {
            on_task(state, now, number, TaskEvent::TimedOut { since });
        }
        if state.annotator.is_none() {
            return;
        }
        let mut wait = io_waits(state, WakerId::new(waker)).join(" or ");
        if wait.is_empty() {
            let name = function_name(future);
            wait = if name.ends_with("::JoinHandle") {
                "a task".to_owned()
            } else {
                format!("`{name}`")
            };
        }
        let site = state.locations.label(location);
        annotate(state, now, runtime.0.node, || ProgramEvent::TimedOut {
            site,
            wait,
        });
    });
}

/// Returns the function in the type name of a future, within wrappers such as `Instrumented`. For
/// any other type, returns its path.
fn function_name(name: &str) -> &str {
    let Some((before, _)) = name.split_once("::{{closure}}") else {
        return name.split('<').next().unwrap_or(name);
    };
    // Going backwards, skip the function's generic arguments, and stop at the start of its path.
    let mut depth = 0_usize;
    let mut end = before.len();
    for (position, character) in before.char_indices().rev() {
        match character {
            '>' if !before[..position].ends_with('-') => depth += 1,
            '<' | ' ' | '(' if depth == 0 => return &before[position + 1..end],
            '<' => {
                depth -= 1;
                if depth == 0 && before[..end].ends_with('>') {
                    end = position;
                }
            }
            _ => {}
        }
    }
    &before[..end]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn function_is_found_within_wrappers_and_generics() {
        let cases = [
            ("shop::serve::{{closure}}::{{closure}}", "shop::serve"),
            (
                "tracing::Instrumented<shop::serve<a::B<u8>>::{{closure}}>",
                "shop::serve",
            ),
            (
                "shop::Pool<u8>::refill::{{closure}}",
                "shop::Pool<u8>::refill",
            ),
            ("hyper::Connection<a::B>", "hyper::Connection"),
        ];
        for (name, function) in cases {
            assert_eq!(function_name(name), function);
        }
    }
}
