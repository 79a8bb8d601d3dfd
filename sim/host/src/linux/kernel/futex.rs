//! Futexes, on which mutexes, condition variables, channels and `join` are built.

use std::cell::RefCell;
use std::task::{Context, Waker};

use nix::errno::Errno;
use nix::libc;

use super::Kernel;
use super::call::{Call, Outcome, fail, unsupported};
use super::thread::Thread;
use super::time::{self, Clock};
use crate::platform::tracer::mappings;

const ALL_BITS: u32 = u32::MAX;

/// The maximum number of robust mutexes that a thread holds, as on Linux.
const ROBUST_MAX: usize = 2_048;

/// The waiting threads of a machine, oldest first.
#[derive(Default)]
pub(super) struct Futexes(RefCell<Vec<Waiter>>);

#[derive(Clone, Copy, PartialEq, Eq)]
struct ThreadId {
    process: i32,
    thread: i32,
}

struct Waiter {
    thread: ThreadId,
    word: Word,
    bits: u32,
    waker: Waker,
}

/// Whether an operation has `FUTEX_PRIVATE_FLAG`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    Private,
    Shared,
}

/// The identity of a futex.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Word {
    /// As on Linux, an operation with `FUTEX_PRIVATE_FLAG` does not match one without it.
    InProcess {
        process: i32,
        address: u64,
        scope: Scope,
    },
    Shared {
        inode: u64,
        offset: u64,
    },
}

impl Word {
    fn at(kernel: &Kernel, thread: &Thread, address: u64, scope: Scope) -> Self {
        if scope == Scope::Shared && kernel.shares_memory.get() {
            let mappings = mappings(thread.tracee.process()).unwrap_or_default();
            let mut shared = mappings.iter().filter(|mapping| mapping.is_shared());
            if let Some(mapping) = shared.find(|mapping| mapping.range.contains(&address)) {
                return Self::Shared {
                    inode: mapping.inode,
                    offset: mapping.offset_of(address),
                };
            }
        }
        Self::InProcess {
            process: kernel.id,
            address,
            scope,
        }
    }
}

impl Futexes {
    /// Removes the waiters of a process that has ended.
    pub(super) fn forget(&self, process: i32) {
        self.0
            .borrow_mut()
            .retain(|waiter| waiter.thread.process != process);
    }

    /// Wakes one waiter, as the exit of a thread does.
    pub(super) fn wake_one(&self, call: Call<'_>, address: u64) {
        self.wake(
            Word::at(call.kernel, call.thread, address, Scope::Shared),
            1,
            ALL_BITS,
        );
    }

    /// Marks the robust mutexes that a thread holds as it ends, and wakes a waiter of each.
    pub(super) fn abandon_mutexes(&self, kernel: &Kernel, thread: &Thread) {
        let memory = thread.tracee.memory();
        let head = thread.robust_list.get();
        // The fields of `robust_list_head`. The list is circular.
        let Ok([first, offset, pending]) = memory.words(head) else {
            return;
        };
        let next = |entry: &u64| memory.words(*entry).ok().map(|[next]| next);
        let held = std::iter::successors(Some(first), next).take_while(|entry| *entry != head);
        for entry in held.take(ROBUST_MAX).chain([pending]) {
            let address = entry.wrapping_add(offset);
            if let Ok(value) = memory.int(address).map(i32::cast_unsigned)
                && value & libc::FUTEX_TID_MASK == thread.id as u32
            {
                let marked = value & libc::FUTEX_WAITERS | libc::FUTEX_OWNER_DIED;
                // A mutex that cannot be written stays unmarked.
                let _ = memory.write(address, &marked.to_ne_bytes());
                self.wake(
                    Word::at(kernel, thread, address, Scope::Shared),
                    1,
                    ALL_BITS,
                );
            }
        }
    }

    /// Wakes up to `max` waiters whose bit set intersects `bits`, and returns their number.
    fn wake(&self, word: Word, max: usize, bits: u32) -> i64 {
        let mut waiters = self.0.borrow_mut();
        let matching =
            waiters.extract_if(.., |waiter| waiter.word == word && waiter.bits & bits != 0);
        let mut woken = 0;
        for waiter in matching.take(max) {
            waiter.waker.wake();
            woken += 1;
        }
        woken
    }

    /// Moves up to `max` waiters to another futex, and returns their number.
    fn requeue(&self, from: Word, to: Word, max: usize) -> i64 {
        let mut waiters = self.0.borrow_mut();
        let matching = waiters.iter_mut().filter(|waiter| waiter.word == from);
        let mut moved = 0;
        for waiter in matching.take(max) {
            waiter.word = to;
            moved += 1;
        }
        moved
    }

    /// Waits until the thread is woken, or until a clock shows a time.
    async fn wait(
        &self,
        call: Call<'_>,
        word: Word,
        bits: u32,
        until: Option<(Clock, u64)>,
    ) -> Outcome {
        let thread = ThreadId {
            process: call.kernel.id,
            thread: call.thread.id,
        };
        let waker = call.thread.waker.borrow().clone();
        self.0.borrow_mut().push(Waiter {
            thread,
            word,
            bits,
            waker,
        });
        // A wake removes the waiter from the queue.
        let poll = |_: &mut Context<'_>| {
            let is_woken = self.0.borrow().iter().all(|waiter| waiter.thread != thread);
            is_woken.then_some(0)
        };
        let woken = match until {
            Some((clock, time)) => time::wait_until(call, clock, time, poll).await,
            None => call.wait(None, poll).await,
        };
        self.0.borrow_mut().retain(|waiter| waiter.thread != thread);
        Ok(woken?.ok_or(Errno::ETIMEDOUT)?)
    }
}

pub(super) async fn futex(call: Call<'_>, arguments: [u64; 6]) -> Outcome {
    // As in futex(2). The requeue operations pass a count in `timeout`.
    let [address, flags, value, timeout, address2, value3] = arguments;
    let futexes = &call.kernel.machine.futexes;
    let has = |flag: i32| flags as i32 & flag != 0;
    let scope = if has(libc::FUTEX_PRIVATE_FLAG) {
        Scope::Private
    } else {
        Scope::Shared
    };
    let word = |address| Word::at(call.kernel, call.thread, address, scope);
    let count = |value: u64| (value as i32).max(0) as usize;
    // No other thread runs between this check and the rest of the operation.
    let expect = |value: u64| {
        if call.memory.int(address)? != value as i32 {
            return Err(Errno::EAGAIN);
        }
        Ok(())
    };
    match flags as i32 & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAIT => {
            let deadline = time::after_timespec(call, timeout)?;
            expect(value)?;
            let until = deadline.map(|deadline| (Clock::Monotonic, deadline));
            futexes.wait(call, word(address), ALL_BITS, until).await
        }
        libc::FUTEX_WAIT_BITSET => {
            let clock = if has(libc::FUTEX_CLOCK_REALTIME) {
                Clock::Wall
            } else {
                Clock::Monotonic
            };
            let until = time::read_optional(call, timeout)?.map(|time| (clock, time));
            expect(value)?;
            futexes
                .wait(call, word(address), value3 as u32, until)
                .await
        }
        libc::FUTEX_WAKE => Ok(futexes.wake(word(address), count(value).max(1), ALL_BITS)),
        libc::FUTEX_WAKE_BITSET => {
            Ok(futexes.wake(word(address), count(value).max(1), value3 as u32))
        }
        operation @ (libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE) => {
            if operation == libc::FUTEX_CMP_REQUEUE {
                expect(value3)?;
            }
            let woken = futexes.wake(word(address), count(value), ALL_BITS);
            Ok(woken + futexes.requeue(word(address), word(address2), count(timeout)))
        }
        // The C library probes for priority inheritance with this operation.
        libc::FUTEX_UNLOCK_PI => fail(Errno::ENOSYS),
        operation => unsupported(format!("operation {operation}")),
    }
}
