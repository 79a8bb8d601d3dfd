//! The wrappers through which a tokio task and its handle report to the simulator.

use std::any::{Any, type_name};
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, Location, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};

use pin_project_lite::pin_project;
use steadfast::__private::audit::{error_in, message_in};
use steadfast::Label;

use super::census::Activity;
use super::site::Site;
use super::tasks::{self, Handle};
use super::wait::poll_and_inspect;
use crate::run::panic::payload_text;
use crate::run::runtime::annotate::{annotate, enter_subscriber};
use crate::run::runtime::sockets::EndpointId;
use crate::run::runtime::task::{WakerId, io_waits};
use crate::run::runtime::{NodeInstance, SimRuntime, State};
use crate::trace::annotation::{ProgramEvent, TaskChange};

thread_local! {
    static CURRENT: Cell<Option<u64>> = const { Cell::new(None) };

    /// The connection that the current task used last.
    static LAST_USED: Cell<Option<EndpointId>> = const { Cell::new(None) };

    /// Whether a timer has elapsed in the current poll.
    static HAS_TIMER_ELAPSED: Cell<bool> = const { Cell::new(false) };
}

/// The time after a task's own timer, in nanoseconds, within which a wake-up may be the reply to
/// what it did then.
const REPLY_TIME: u64 = 200_000_000;

/// Notes that a timer of the running code has elapsed.
#[inline]
pub(crate) fn on_timer() {
    HAS_TIMER_ELAPSED.set(true);
}

/// Returns the number of the tracked task that is being polled.
#[inline]
pub(crate) fn current_task() -> Option<u64> {
    CURRENT.get()
}

/// Returns `true` if the current task's last use of a connection was also of `end`. That is the usual
/// case, and then needs no lookup of the task.
#[inline]
pub(crate) fn is_repeated_use(end: EndpointId) -> bool {
    current_task().is_some() && LAST_USED.replace(Some(end)) == Some(end)
}

/// A guard that restores the current task, also after a panic.
struct Entered<'a> {
    outer: Option<u64>,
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
fn with_state<T>(instance: &NodeInstance, update: impl FnOnce(&mut State, u64) -> T) -> Option<T> {
    if !instance.is_alive() {
        return None;
    }
    let now = instance.shared.now();
    // The simulator itself may drop a task or a handle while it holds the lock.
    let mut state = instance.shared.try_lock()?;
    Some(update(&mut state, now))
}

/// A function that finds an error within an `Ok` output.
type InnerError = fn(&dyn Any) -> Option<String>;

/// The registration of a running task. Dropping it reports the task's end.
struct Running {
    instance: Arc<NodeInstance>,
    number: u64,
    activity: Activity,
    polled_at: Option<u64>,
    /// In a census run, the time of its start or of its last timer.
    timer_at: Option<u64>,
    last_used: Option<EndpointId>,
    end: TaskChange,
    inner_error: InnerError,
}

impl Running {
    fn new(runtime: &SimRuntime, site: Option<Site>, name: Option<Label>) -> Option<Self> {
        let instance = runtime.0.clone();
        if !instance.shared.backend.is_simulated() {
            return None;
        }
        let ((number, activity), timer_at) = with_state(&instance, |state, now| {
            let task = tasks::spawned(state, now, instance.node, site, name);
            (task, state.census_run.is_some().then_some(now))
        })?;
        Some(Self {
            instance,
            number,
            activity,
            polled_at: None,
            timer_at,
            last_used: None,
            end: TaskChange::Dropped,
            inner_error: |_| None,
        })
    }

    /// Returns the message of the error in `output`, or else `fallback` with the way to get it.
    fn describe(&self, output: &dyn Any, fallback: &str) -> String {
        let policy = with_state(&self.instance, |state, _| state.findings.policy.clone()).flatten();
        let mut describers = policy.iter().flat_map(|policy| &policy.describers);
        let message = describers.find_map(|it| it(output));
        message.or_else(|| message_in(output)).unwrap_or_else(|| {
            format!("{fallback}, whose message needs `.describe_errors::<T, E>()`")
        })
    }

    /// Like [`poll`](Self::poll), and records a panic as the task's error.
    fn poll_catching(&mut self, waker: &Waker, poll: &mut dyn FnMut(&Waker)) {
        if let Err(payload) = catch_unwind(AssertUnwindSafe(|| self.poll(waker, poll))) {
            if with_state(&self.instance, |state, _| state.ignores_lost_panics) == Some(false) {
                self.end = TaskChange::Panicked(payload_text(&*payload));
            }
            resume_unwind(payload);
        }
    }

    /// Polls the task through `poll`. It is not generic, because every spawned future has its own type.
    fn poll(&mut self, waker: &Waker, poll: &mut dyn FnMut(&Waker)) {
        let _entered = Entered {
            outer: CURRENT.replace(Some(self.number)),
            outer_last_used: LAST_USED.replace(self.last_used),
            last_used: &mut self.last_used,
        };
        let _subscriber = enter_subscriber();
        let shared = &self.instance.shared;
        let now = shared.now();
        let polled_at = self.polled_at.replace(now);
        // The world needs the waker from the first poll. Later polls skip the lock if they can.
        let needs_lock = polled_at.is_none() || shared.inspects_tasks.load(Ordering::Relaxed);
        let is_inspected = if needs_lock {
            shared.lock().tracked.before_poll(self.number, waker)
        } else {
            false
        };
        if !is_inspected {
            self.activity.set(now);
            let Some(timer_at) = &mut self.timer_at else {
                return poll(waker);
            };
            // A census run distinguishes the work that reaches a task from its own periodic work.
            HAS_TIMER_ELAPSED.set(false);
            poll(waker);
            if HAS_TIMER_ELAPSED.get() {
                *timer_at = now;
            } else if now > *timer_at + REPLY_TIME
                && let Some(task) = shared.lock().tracked.all.get_mut(&self.number)
            {
                task.served_at = now;
            }
            return;
        }
        let wait = poll_and_inspect(shared, waker, now - polled_at.unwrap_or(now), poll);
        if let Some(task) = shared.lock().tracked.all.get_mut(&self.number) {
            task.wait = Some(Box::new(wait));
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        with_state(&self.instance, |state, now| {
            tasks::ended(state, now, self.number, &self.end);
        });
    }
}

pin_project! {
    /// The future of a task whose owner and result the simulator follows.
    pub struct Tracked<F> {
        #[pin]
        future: F,
        running: Option<Running>,
    }
}

impl<F: Future<Output: 'static>> Future for Tracked<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let mut this = self.project();
        let Some(running) = this.running else {
            return this.future.poll(context);
        };
        let mut polled = Poll::Pending;
        running.poll_catching(context.waker(), &mut |waker| {
            polled = this.future.as_mut().poll(&mut Context::from_waker(waker));
        });
        if let Poll::Ready(output) = &polled {
            let error = error_in(output).map(|text| running.describe(output, &text));
            let error = error.or_else(|| (running.inner_error)(output));
            running.end = error.map_or(TaskChange::Returned, TaskChange::Failed);
            *this.running = None;
        }
        polled
    }
}

/// The part of a join handle that reports its use. The default one belongs to no task.
#[derive(Debug, Default)]
pub struct TaskOwner {
    instance: AssertUnwindSafe<Weak<NodeInstance>>,
    number: u64,
    was_awaited: bool,
}

impl TaskOwner {
    /// Records that the handle was polled before the task had finished.
    pub const fn awaited(&mut self) {
        self.was_awaited = true;
    }

    /// Records that the program has checked, without waiting, whether the task has finished.
    pub fn checked(&self) {
        if let Some(instance) = self.instance.upgrade() {
            with_state(&instance, |state, _| state.tracked.checked(self.number));
        }
    }

    /// Records that the program has received the task's result.
    pub fn joined(&self) {
        self.set(Handle::Joined);
    }

    fn set(&self, handle: Handle) {
        if let Some(instance) = self.instance.upgrade() {
            with_state(&instance, |state, now| {
                tasks::set_handle(state, now, self.number, handle);
            });
        }
    }
}

impl Drop for TaskOwner {
    fn drop(&mut self) {
        self.set(if self.was_awaited {
            Handle::Abandoned
        } else {
            Handle::Detached
        });
    }
}

/// Prepares a future that the caller spawns on `runtime`. `Code` is the type of the program's future
/// or closure. Without a runtime, the results have no effect.
#[track_caller]
pub fn track<Code, F>(
    runtime: Option<&SimRuntime>,
    future: F,
    inner_error: InnerError,
) -> (Tracked<F>, TaskOwner) {
    let location = Location::caller();
    let running = runtime.and_then(|runtime| {
        let place = runtime.0.shared.lock().locations.label(location);
        let site = Site::at(place, function_name(type_name::<Code>()).into());
        let mut running = Running::new(runtime, Some(site), None)?;
        running.inner_error = inner_error;
        Some(running)
    });
    let owner = running.as_ref().map(|running| TaskOwner {
        instance: AssertUnwindSafe(Arc::downgrade(&running.instance)),
        number: running.number,
        was_awaited: false,
    });
    (Tracked { future, running }, owner.unwrap_or_default())
}

/// Prepares the main future of the program `name`, or a thread of the calling program. Neither can
/// be an orphan.
pub(crate) fn track_program<F>(runtime: &SimRuntime, name: Option<Label>, future: F) -> Tracked<F> {
    let running = Running::new(runtime, None, name);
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
        state.tracked.timed_out(since);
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
