//! The paused clock of a `#[tokio::test]`.
//!
//! A node's own clock advances a little with each poll, but such tests assert exact durations. As in
//! tokio, this one does not advance while tasks run, and jumps to the next timer when they all wait.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::task::{Poll, Waker};
use std::time::Duration;

use steadfast_base::runtime::Clock as _;
use steadfast_sim::__private::isolation::leave_simulation;
use steadfast_sim::SimRuntime;

use super::Instant;

/// The simulated time for which the next timer must stay the same before the clock jumps to it. Packets
/// between the test's sockets arrive within it.
const IDLE_TIME: Duration = Duration::from_millis(10);

/// The deadline of a timer, and a number that orders those with the same one.
type TimerKey = (Instant, u64);

struct Clock {
    /// The instant from which the deadlines are rounded to milliseconds.
    start: Instant,
    now: Instant,
    timers: BTreeMap<TimerKey, Waker>,
    created: u64,
}

/// The time of the run on this thread.
#[derive(Default)]
struct TestTime {
    /// `None` unless the test has paused it.
    clock: Option<Clock>,
    /// Whether a timer has been set on the node's own clock.
    has_other_timers: bool,
    driver: Option<Waker>,
    has_ended: bool,
}

thread_local! {
    static TIME: RefCell<TestTime> = RefCell::default();
}

/// Returns `None` unless the clock is paused. A timer may be dropped with its thread.
fn read<T>(query: impl FnOnce(&Clock) -> T) -> Option<T> {
    let result = TIME.try_with(|time| time.borrow().clock.as_ref().map(query));
    result.ok().flatten()
}

/// Like [`read`], and makes the driver look at the clock again.
fn change<T>(update: impl FnOnce(&mut Clock) -> T) -> Option<T> {
    let result = TIME.try_with(|time| {
        let mut time = time.borrow_mut();
        (time.clock.as_mut().map(update), time.driver.take())
    });
    let (output, driver) = result.ok()?;
    driver.into_iter().for_each(Waker::wake);
    output
}

pub(super) fn now() -> Option<Instant> {
    read(|clock| clock.now)
}

pub(super) fn note_other_timer() {
    TIME.with_borrow_mut(|time| time.has_other_timers = true);
}

pub(crate) fn pause() {
    if TIME.with_borrow(|time| time.has_other_timers || time.clock.is_some()) {
        leave_simulation(|| "it pauses a clock that is already in use".to_owned());
    }
    let start = Instant::now();
    let clock = Clock {
        start,
        now: start,
        timers: BTreeMap::new(),
        created: 0,
    };
    TIME.with_borrow_mut(|time| time.clock = Some(clock));
}

/// As in tokio, the timers fire only after the tasks that are ready have run.
#[cfg(feature = "test-util")]
pub(super) async fn advance(duration: Duration) {
    change(|clock| clock.now += duration);
    tokio::task::yield_now().await;
    fire_due_timers();
}

fn fire_due_timers() {
    let due = change(|clock| {
        let later = clock.timers.split_off(&(clock.now, u64::MAX));
        std::mem::replace(&mut clock.timers, later)
    });
    due.unwrap_or_default().into_values().for_each(Waker::wake);
}

/// Ends [`drive`].
pub(crate) fn end() {
    TIME.with_borrow_mut(|time| time.has_ended = true);
    change(|_| ());
}

/// Advances the clock whenever the test is idle, until it has ended.
pub(crate) async fn drive() {
    let node = SimRuntime::current().expect("the body of a test runs on a host");
    let next_deadline = || read(|clock| Some(clock.timers.first_key_value()?.0.0)).flatten();
    while !TIME.with_borrow(|time| time.has_ended) {
        let deadline = next_deadline();
        let mut idle = pin!(deadline.map(|_| node.sleep(IDLE_TIME)));
        let was_idle = poll_fn(|context| {
            if next_deadline() != deadline || TIME.with_borrow(|time| time.has_ended) {
                return Poll::Ready(false);
            }
            TIME.with_borrow_mut(|time| time.driver = Some(context.waker().clone()));
            let idle = idle.as_mut().as_pin_mut();
            idle.map_or(Poll::Pending, |idle| idle.poll(context).map(|()| true))
        });
        if was_idle.await
            && let Some(deadline) = deadline
        {
            change(|clock| clock.now = clock.now.max(deadline));
            fire_due_timers();
        }
    }
}

/// A timer on the paused clock.
pub(super) struct PausedTimer(TimerKey);

impl PausedTimer {
    /// Returns `None` if the deadline has passed.
    pub(super) fn new(deadline: Instant, waker: Waker) -> Option<Self> {
        let key = change(|clock| {
            let ticks = (deadline - clock.start).as_nanos().div_ceil(1_000_000);
            let offset = Duration::from_millis(ticks.try_into().unwrap_or(u64::MAX));
            let due = clock.start.checked_add(offset).unwrap_or(deadline);
            if due <= clock.now {
                return None;
            }
            clock.created += 1;
            clock.timers.insert((due, clock.created), waker);
            Some((due, clock.created))
        });
        key.flatten().map(Self)
    }

    /// Returns the waker of the waiting task, or `None` once the timer has fired.
    pub(super) fn waker(&self) -> Option<Waker> {
        read(|clock| clock.timers.get(&self.0).cloned()).flatten()
    }

    pub(super) fn poll(&self, waker: Waker) -> Poll<()> {
        let replaced =
            change(|clock| Some(std::mem::replace(clock.timers.get_mut(&self.0)?, waker)));
        replaced
            .flatten()
            .map_or(Poll::Ready(()), |_| Poll::Pending)
    }
}

impl Drop for PausedTimer {
    fn drop(&mut self) {
        drop(change(|clock| clock.timers.remove(&self.0)));
    }
}
