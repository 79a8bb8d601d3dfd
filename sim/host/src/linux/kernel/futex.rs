//! Futexes, on which mutexes, condition variables, channels and `join` are built.

use std::cell::RefCell;

use nix::errno::Errno;
use nix::libc;

use super::call::{Call, Outcome, fail, unsupported};
use super::time;
use crate::platform::mailbox::{MONOTONIC, WALL};

/// The waiting threads of a process, oldest first.
#[derive(Default)]
pub(super) struct Futexes(RefCell<Vec<Waiter>>);

struct Waiter {
    slot: usize,
    address: u64,
    expected: i32,
    bits: u32,
}

impl Futexes {
    /// Wakes the waiters whose word has changed.
    pub(super) fn wake_changed(&self, call: Call<'_>) {
        self.wake(call, usize::MAX, |it| {
            call.memory.int(it.address) != Ok(it.expected)
        });
    }

    fn wake(&self, call: Call<'_>, max: usize, is_meant: impl Fn(&Waiter) -> bool) -> i64 {
        let (mut waiters, threads) = (self.0.borrow_mut(), call.kernel.threads.borrow());
        let mut count = 0;
        for waiter in waiters.extract_if(.., |waiter| is_meant(waiter)).take(max) {
            threads[&waiter.slot].wake();
            count += 1;
        }
        count
    }

    async fn wait(&self, call: Call<'_>, waiter: Waiter, deadline: Option<u64>) -> Outcome {
        // No other thread runs between this check and the registration.
        if call.memory.int(waiter.address)? != waiter.expected {
            return fail(Errno::EAGAIN);
        }
        let slot = waiter.slot;
        self.0.borrow_mut().push(waiter);
        let is_woken = || self.0.borrow().iter().all(|waiter| waiter.slot != slot);
        let woken = call.wait(deadline, |_| is_woken().then_some(0)).await;
        self.0.borrow_mut().retain(|waiter| waiter.slot != slot);
        Ok(woken?.ok_or(Errno::ETIMEDOUT)?)
    }
}

pub(super) async fn futex(call: Call<'_>, arguments: [u64; 6]) -> Outcome {
    let [address, flags, value, timeout, _, bits] = arguments;
    let (futexes, operation) = (&call.kernel.futexes, flags as i32 & libc::FUTEX_CMD_MASK);
    let (has_bits, waits) = match operation {
        libc::FUTEX_WAIT => (false, true),
        libc::FUTEX_WAIT_BITSET => (true, true),
        libc::FUTEX_WAKE => (false, false),
        libc::FUTEX_WAKE_BITSET => (true, false),
        _ => return unsupported(format!("operation {operation}")),
    };
    let bits = if has_bits { bits as u32 } else { u32::MAX };
    if !waits {
        let is_meant = |waiter: &Waiter| waiter.address == address && waiter.bits & bits != 0;
        return Ok(futexes.wake(call, (value as i32).max(1) as usize, is_meant));
    }
    let clock = match flags as i32 & libc::FUTEX_CLOCK_REALTIME {
        0 => MONOTONIC,
        _ => WALL,
    };
    let deadline = time::read_optional(call, timeout)?.map(|time| match has_bits {
        true => time::at(call.kernel, clock, time),
        false => time::after(call.kernel, time),
    });
    let waiter = Waiter {
        slot: call.thread.slot,
        address,
        expected: value as i32,
        bits,
    };
    futexes.wait(call, waiter, deadline).await
}
