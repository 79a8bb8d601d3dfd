//! Clocks, sleeps and timer descriptors. Times are in nanoseconds, and deadlines are readings
//! of the node's monotonic clock.

use std::cell::{Cell, RefCell};
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};

use nix::errno::Errno;
use nix::libc;
use steadfast_base::runtime::{Clock as _, Timestamp};
use steadfast_sim::__private::host::{clocks, watch_wall_clock};

use self::Layout::{Timespec, Timeval};
use super::Kernel;
use super::call::{Call, NOW, Outcome, fail, unsupported};
use super::descriptor::{Events, Object};

pub(super) const SECOND: u64 = 1_000_000_000;

/// The length of a `timespec` and of a `timeval`.
const TIME_LEN: u64 = 16;

/// The bit of a negative clock ID that selects the CPU time of a thread instead of a process.
const CPUCLOCK_PERTHREAD_MASK: i32 = 4;

/// A clock of a node. The discriminant is its index in the shared pages.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Clock {
    #[default]
    Monotonic = 0,
    Wall = 1,
}

impl Clock {
    const fn from_id(id: libc::clockid_t) -> Self {
        match id {
            libc::CLOCK_REALTIME
            | libc::CLOCK_REALTIME_ALARM
            | libc::CLOCK_REALTIME_COARSE
            | libc::CLOCK_TAI => Self::Wall,
            _ => Self::Monotonic,
        }
    }
}

/// The C structure in which a call passes a time.
#[derive(Clone, Copy)]
pub(super) enum Layout {
    Timespec,
    Timeval,
}

impl Layout {
    /// Returns the unit of the fraction of a second, in nanoseconds.
    const fn unit(self) -> u64 {
        match self {
            Self::Timespec => 1,
            Self::Timeval => 1_000,
        }
    }

    pub(super) const fn words(self, time: u64) -> [u64; 2] {
        [time / SECOND, time % SECOND / self.unit()]
    }

    fn read(self, call: Call<'_>, address: u64) -> nix::Result<u64> {
        let [seconds, fraction] = call.memory.words(address)?;
        if (seconds as i64) < 0 || fraction >= SECOND / self.unit() {
            return Err(Errno::EINVAL);
        }
        Ok(seconds
            .saturating_mul(SECOND)
            .saturating_add(fraction * self.unit()))
    }
}

/// The readings of both clocks at one instant.
#[derive(Clone, Copy)]
pub(super) struct Now {
    pub(super) monotonic: u64,
    pub(super) wall: u64,
}

/// Reads both clocks, without making a clock fault effective.
pub(super) fn now(kernel: &Kernel) -> Now {
    let (monotonic, wall) = clocks(&kernel.runtime);
    let wall = u64::try_from(wall.as_nanos()).unwrap_or(u64::MAX);
    Now { monotonic, wall }
}

/// Returns the time that is left until a deadline.
fn until(kernel: &Kernel, deadline: u64) -> u64 {
    deadline.saturating_sub(now(kernel).monotonic)
}

pub(super) fn after(kernel: &Kernel, duration: u64) -> u64 {
    now(kernel).monotonic.saturating_add(duration)
}

/// Returns the deadline at which a clock will show `time`, unless it is set in the meantime.
fn at(kernel: &Kernel, clock: Clock, time: u64) -> u64 {
    let reading = match clock {
        Clock::Monotonic => now(kernel).monotonic,
        Clock::Wall => now(kernel).wall,
    };
    after(kernel, time.saturating_sub(reading))
}

/// Returns the wall clock's lead over the monotonic clock, which changes only when it is set.
fn wall_offset(kernel: &Kernel) -> u64 {
    let now = now(kernel);
    now.wall.wrapping_sub(now.monotonic)
}

/// Waits like [`Call::wait`] until a clock shows `time`, also if the clock is set meanwhile.
pub(super) async fn wait_until<T>(
    call: Call<'_>,
    clock: Clock,
    time: u64,
    mut poll: impl FnMut(&mut Context<'_>) -> Option<T>,
) -> Outcome<Option<T>> {
    let kernel = call.kernel;
    if clock == Clock::Monotonic {
        return call.wait(Some(time), poll).await;
    }
    loop {
        let offset = wall_offset(kernel);
        let poll_or_jump = |context: &mut Context<'_>| {
            watch_wall_clock(&kernel.runtime, context.waker());
            let value = poll(context);
            (value.is_some() || wall_offset(kernel) != offset).then_some(value)
        };
        match call
            .wait(Some(at(kernel, Clock::Wall, time)), poll_or_jump)
            .await?
        {
            // Reading the clock makes its fault effective.
            Some(None) => drop(kernel.runtime.unix_time()),
            result => return Ok(result.flatten()),
        }
    }
}

/// Returns the deadline for a timeout in a `timespec` that may be null.
pub(super) fn after_timespec(call: Call<'_>, address: u64) -> nix::Result<Option<u64>> {
    Ok(read_optional(call, address)?.map(|timeout| after(call.kernel, timeout)))
}

/// Runs a wait whose timeout is at `address`, which may be null, and stores the remaining time there.
pub(super) async fn count_down(
    call: Call<'_>,
    address: u64,
    layout: Layout,
    wait: impl AsyncFnOnce(Option<u64>) -> Outcome,
) -> Outcome {
    if address == 0 {
        return wait(None).await;
    }
    let deadline = after(call.kernel, layout.read(call, address)?);
    let result = wait(Some(deadline)).await;
    let remaining = layout.words(until(call.kernel, deadline));
    // The memory need not be writable.
    let _ = call.memory.write_optional(address, &remaining);
    result
}

/// Returns the deadline for a timeout in milliseconds, where a negative one means none.
pub(super) fn after_millis(kernel: &Kernel, millis: i32) -> Option<u64> {
    match u64::try_from(millis).ok()? {
        0 => Some(NOW),
        millis => Some(after(kernel, millis * 1_000_000)),
    }
}

/// Reads a `timespec` that may be null.
pub(super) fn read_optional(call: Call<'_>, address: u64) -> nix::Result<Option<u64>> {
    (address != 0)
        .then(|| Timespec.read(call, address))
        .transpose()
}

pub(super) fn clock_gettime(call: Call<'_>, clock: i32, address: u64) -> Outcome {
    let runtime = &call.kernel.runtime;
    // Negative IDs name CPU times.
    let reading = match clock {
        libc::CLOCK_THREAD_CPUTIME_ID => call.thread.cpu_time.get(),
        ..0 if clock & CPUCLOCK_PERTHREAD_MASK != 0 => call.thread.cpu_time.get(),
        ..0 | libc::CLOCK_PROCESS_CPUTIME_ID => call.kernel.cpu_time.get(),
        _ if clock > libc::CLOCK_TAI => return fail(Errno::EINVAL),
        _ if Clock::from_id(clock) == Clock::Wall => runtime.unix_time().as_nanos() as u64,
        _ => runtime.now().0,
    };
    call.memory
        .write_optional(address, &Timespec.words(reading))?;
    Ok(0)
}

pub(super) fn gettimeofday(call: Call<'_>, address: u64) -> Outcome {
    let time = call.kernel.runtime.unix_time();
    call.memory
        .write_optional(address, &[time.as_secs(), time.subsec_micros().into()])?;
    Ok(0)
}

/// Implements `time`.
pub(super) fn seconds(call: Call<'_>, address: u64) -> Outcome {
    let seconds = call.kernel.runtime.unix_time().as_secs();
    call.memory.write_optional(address, &[seconds])?;
    Ok(seconds as i64)
}

/// Implements `times`, whose unit is a hundredth of a second.
pub(super) fn times(call: Call<'_>, address: u64) -> Outcome {
    const TICK: u64 = SECOND / 100;
    call.memory
        .write_optional(address, &[call.kernel.cpu_time.get() / TICK, 0, 0, 0])?;
    Ok((call.kernel.runtime.now().0 / TICK) as i64)
}

pub(super) async fn sleep(call: Call<'_>, clock: i32, flags: i32, time: u64, left: u64) -> Outcome {
    let time = Timespec.read(call, time)?;
    if flags & libc::TIMER_ABSTIME != 0 {
        return wait_until(call, Clock::from_id(clock), time, |_| None::<()>)
            .await
            .map(|_| 0);
    }
    let deadline = after(call.kernel, time);
    let slept = call.wait(Some(deadline), |_| None::<()>).await;
    if slept.is_err() {
        let remaining = until(call.kernel, deadline);
        call.memory
            .write_optional(left, &Timespec.words(remaining))?;
    }
    slept.map(|_| 0)
}

type Sleep = Pin<Box<dyn Future<Output = ()>>>;

/// A `timerfd`, or the timer of `setitimer`.
#[derive(Default)]
pub(super) struct Timer {
    clock: Clock,
    /// The first expiry that has not been read.
    deadline: Cell<Option<u64>>,
    interval: Cell<u64>,
    /// For a deadline that is a time of the wall clock, the [`wall_offset`] that it assumes.
    offset: Cell<Option<u64>>,
    /// The number of times that the deadline has changed.
    changes: Cell<u64>,
    /// One sleep for each task that waits for the deadline.
    sleeps: RefCell<Vec<(Waker, Sleep)>>,
}

impl Timer {
    pub(super) fn watch(&self, kernel: &Kernel, context: &mut Context<'_>) -> Events {
        let has_expired = self.poll_expired(kernel, context).is_ready();
        Events::new(self.changes.get(), 0).with(libc::EPOLLIN, has_expired)
    }

    /// Returns the deadline once it has passed. A timer that is not set stays pending.
    fn poll_expired(&self, kernel: &Kernel, context: &mut Context<'_>) -> Poll<u64> {
        self.follow_wall_clock(kernel, context);
        let Some(deadline) = self.deadline.get() else {
            return Poll::Pending;
        };
        let mut sleeps = self.sleeps.borrow_mut();
        let waker = context.waker();
        let known = sleeps.iter().position(|(known, _)| known.will_wake(waker));
        let index = known.unwrap_or_else(|| {
            let sleep = kernel.runtime.sleep_until(Timestamp(deadline));
            sleeps.push((waker.clone(), Box::pin(sleep)));
            sleeps.len() - 1
        });
        let (_, sleep) = &mut sleeps[index];
        sleep.as_mut().poll(context).map(|()| deadline)
    }

    /// Takes the number of expirations.
    pub(super) fn read(&self, kernel: &Kernel, context: &mut Context<'_>) -> Poll<u64> {
        let deadline = ready!(self.poll_expired(kernel, context));
        let interval = self.interval.get();
        let late = now(kernel).monotonic - deadline;
        let count = 1 + late.checked_div(interval).unwrap_or(0);
        self.set(
            kernel,
            (interval > 0).then(|| deadline.saturating_add(count * interval)),
        );
        Poll::Ready(count)
    }

    /// Moves a deadline that is a time of the wall clock, if that clock has been set.
    fn follow_wall_clock(&self, kernel: &Kernel, context: &Context<'_>) {
        let (Some(assumed), Some(deadline)) = (self.offset.get(), self.deadline.get()) else {
            return;
        };
        watch_wall_clock(&kernel.runtime, context.waker());
        let offset = wall_offset(kernel);
        if offset != assumed {
            // Reading the clock makes its fault effective.
            kernel.runtime.unix_time();
            self.offset.set(Some(offset));
            let shift = assumed.wrapping_sub(offset) as i64;
            self.set(kernel, Some(deadline.saturating_add_signed(shift)));
        }
    }

    /// Returns the time until the next expiry, or 0 if there is none.
    fn remaining(&self, kernel: &Kernel) -> u64 {
        self.deadline
            .get()
            .map_or(0, |deadline| until(kernel, deadline))
    }

    /// Returns the `itimerspec` or the `itimerval`.
    fn setting(&self, kernel: &Kernel, layout: Layout) -> [[u64; 2]; 2] {
        [self.interval.get(), self.remaining(kernel)].map(|time| layout.words(time))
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
        clock: Clock::from_id(clock),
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
    let kernel = call.kernel;
    let description = call.description(descriptor)?;
    let Object::Timer(timer) = &description.object else {
        return fail(Errno::EINVAL);
    };
    let before = timer.setting(kernel, Timespec);
    if let Some((flags, address)) = new {
        let interval = Timespec.read(call, address)?;
        let value = Timespec.read(call, address + TIME_LEN)?;
        let deadline = (value > 0).then(|| match flags & libc::TFD_TIMER_ABSTIME {
            0 => after(kernel, value),
            _ => at(kernel, timer.clock, value),
        });
        let is_wall_time = timer.clock == Clock::Wall && flags & libc::TFD_TIMER_ABSTIME != 0;
        timer.offset.set(is_wall_time.then(|| wall_offset(kernel)));
        timer.interval.set(interval);
        timer.set(kernel, deadline);
    }
    call.memory.write_optional(old, before.as_flattened())?;
    Ok(0)
}

fn set_alarm(kernel: &Kernel, interval: u64, value: u64) {
    kernel.alarm.interval.set(interval);
    kernel
        .alarm
        .set(kernel, (value > 0).then(|| after(kernel, value)));
    // The main thread's task sends the signal.
    kernel.wake_main_thread();
}

/// Implements `getitimer` and, unless `new` is null, `setitimer`.
pub(super) fn interval_timer(call: Call<'_>, which: i32, new: u64, old: u64) -> Outcome {
    if which != libc::ITIMER_REAL {
        return unsupported("timers on CPU time");
    }
    let before = call.kernel.alarm.setting(call.kernel, Timeval);
    if new != 0 {
        set_alarm(
            call.kernel,
            Timeval.read(call, new)?,
            Timeval.read(call, new + TIME_LEN)?,
        );
    }
    call.memory.write_optional(old, before.as_flattened())?;
    Ok(0)
}

pub(super) fn alarm(kernel: &Kernel, seconds: u32) -> i64 {
    let left = kernel.alarm.remaining(kernel);
    set_alarm(kernel, 0, u64::from(seconds) * SECOND);
    left.div_ceil(SECOND) as i64
}
