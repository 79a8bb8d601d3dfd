//! Clocks, sleeps and timer descriptors. Times are in nanoseconds, and deadlines are readings
//! of the node's monotonic clock.

use std::cell::{Cell, RefCell};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use nix::errno::Errno;
use nix::libc;
use steadfast::runtime::{Clock as _, Timestamp};
use steadfast_sim::__host::clocks;

use super::Kernel;
use super::call::{Call, NOW, Outcome, fail};
use super::descriptor::{Events, Object};
use crate::platform::mailbox::{MONOTONIC, WALL, clock_index};

const SECOND: u64 = 1_000_000_000;

/// Returns the readings of both clocks, without making a clock fault effective.
pub(super) fn readings(kernel: &Kernel) -> [u64; 2] {
    let (monotonic, wall) = clocks(&kernel.runtime);
    [
        monotonic,
        u64::try_from(wall.as_nanos()).unwrap_or(u64::MAX),
    ]
}

pub(super) fn after(kernel: &Kernel, duration: u64) -> u64 {
    readings(kernel)[MONOTONIC].saturating_add(duration)
}

/// Returns the deadline at which a clock will show `time`, unless it is set in the meantime.
pub(super) fn at(kernel: &Kernel, clock: usize, time: u64) -> u64 {
    after(kernel, time.saturating_sub(readings(kernel)[clock]))
}

/// Returns the deadline for a timeout in milliseconds, where a negative one means none.
pub(super) fn after_millis(kernel: &Kernel, millis: i32) -> Option<u64> {
    match u64::try_from(millis).ok()? {
        0 => Some(NOW),
        millis => Some(after(kernel, millis * 1_000_000)),
    }
}

/// Reads a `timespec`.
fn read(call: Call<'_>, address: u64) -> nix::Result<u64> {
    match call.memory.words(address)? {
        [seconds, nanoseconds @ ..SECOND] if seconds as i64 >= 0 => {
            Ok(seconds.saturating_mul(SECOND).saturating_add(nanoseconds))
        }
        _ => Err(Errno::EINVAL),
    }
}

/// Reads a `timespec` that may be null.
pub(super) fn read_optional(call: Call<'_>, address: u64) -> nix::Result<Option<u64>> {
    (address != 0).then(|| read(call, address)).transpose()
}

const fn timespec(time: u64) -> [u64; 2] {
    [time / SECOND, time % SECOND]
}

pub(super) fn clock_gettime(call: Call<'_>, clock: i32, address: u64) -> Outcome {
    let runtime = &call.kernel.runtime;
    let reading = match clock_index(clock) {
        WALL => runtime.unix_time().as_nanos() as u64,
        _ => runtime.now().0,
    };
    call.memory.write_optional(address, &timespec(reading))?;
    Ok(0)
}

pub(super) async fn sleep(call: Call<'_>, clock: i32, flags: i32, time: u64, left: u64) -> Outcome {
    let (kernel, time) = (call.kernel, read(call, time)?);
    let is_absolute = flags & libc::TIMER_ABSTIME != 0;
    let deadline = match is_absolute {
        true => at(kernel, clock_index(clock), time),
        false => after(kernel, time),
    };
    let slept = call.wait(Some(deadline), |_| None::<()>).await;
    if slept.is_err() && !is_absolute {
        let remaining = deadline.saturating_sub(after(kernel, 0));
        call.memory.write_optional(left, &timespec(remaining))?;
    }
    slept.map(|_| 0)
}

type Sleep = Pin<Box<dyn Future<Output = ()>>>;

/// A `timerfd`.
#[derive(Default)]
pub(super) struct Timer {
    clock: usize,
    /// The first expiry that has not been read.
    deadline: Cell<Option<u64>>,
    interval: Cell<u64>,
    /// The number of times that the deadline has changed.
    changes: Cell<u64>,
    /// One sleep for each task that waits for the deadline.
    sleeps: RefCell<Vec<(Waker, Sleep)>>,
}

impl Timer {
    pub(super) fn watch(&self, kernel: &Kernel, context: &mut Context<'_>) -> Events {
        let has_expired = self.deadline.get().is_some_and(|deadline| {
            let (mut sleeps, waker) = (self.sleeps.borrow_mut(), context.waker());
            let known = sleeps.iter().position(|(known, _)| known.will_wake(waker));
            let index = known.unwrap_or_else(|| {
                let sleep = kernel.runtime.sleep_until(Timestamp(deadline));
                sleeps.push((waker.clone(), Box::pin(sleep)));
                sleeps.len() - 1
            });
            sleeps[index].1.as_mut().poll(context).is_ready()
        });
        Events::new(self.changes.get(), 0).with(libc::EPOLLIN, has_expired)
    }

    /// Takes the number of expirations.
    pub(super) fn read(&self, kernel: &Kernel, context: &mut Context<'_>) -> Poll<u64> {
        let has_expired = self.watch(kernel, context).mask != 0;
        let Some(deadline) = self.deadline.get().filter(|_| has_expired) else {
            return Poll::Pending;
        };
        let (interval, late) = (self.interval.get(), after(kernel, 0) - deadline);
        let count = 1 + late.checked_div(interval).unwrap_or(0);
        self.set(
            kernel,
            (interval > 0).then(|| deadline.saturating_add(count * interval)),
        );
        Poll::Ready(count)
    }

    fn set(&self, kernel: &Kernel, deadline: Option<u64>) {
        self.deadline.set(deadline);
        self.changes.update(|changes| changes + 1);
        drop(self.sleeps.take());
        kernel.pollers.wake();
    }
}

pub(super) fn timerfd_create(call: Call<'_>, clock: i32, flags: i32) -> Outcome {
    let timer = Timer {
        clock: clock_index(clock),
        ..Timer::default()
    };
    call.open(Object::Timer(timer), flags | libc::O_RDWR)
}

/// Implements `timerfd_gettime` and, with `new` flags and values, `timerfd_settime`.
pub(super) fn timerfd(
    call: Call<'_>,
    descriptor: i32,
    new: Option<(i32, u64)>,
    old: u64,
) -> Outcome {
    let (kernel, description) = (call.kernel, call.description(descriptor)?);
    let Object::Timer(timer) = &description.object else {
        return fail(Errno::EINVAL);
    };
    let left = timer
        .deadline
        .get()
        .unwrap_or(0)
        .saturating_sub(after(kernel, 0));
    let before = [timespec(timer.interval.get()), timespec(left)];
    if let Some((flags, address)) = new {
        let (interval, value) = (read(call, address)?, read(call, address + 16)?);
        let deadline = (value > 0).then(|| match flags & libc::TFD_TIMER_ABSTIME {
            0 => after(kernel, value),
            _ => at(kernel, timer.clock, value),
        });
        timer.interval.set(interval);
        timer.set(kernel, deadline);
    }
    call.memory.write_optional(old, before.as_flattened())?;
    Ok(0)
}
