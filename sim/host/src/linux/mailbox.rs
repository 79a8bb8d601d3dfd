//! The memory that the simulator shares with a process, and the messages that pass through it.
//!
//! Only the side that has the turn touches the messages, so one mailbox serves all threads.

use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU32, AtomicU64, AtomicUsize};
use std::time::Duration;

use nix::libc;

use super::sys::{futex_wait, futex_wake};

/// The maximum number of threads of a process.
pub(super) const THREADS_MAX: usize = 1_000;

/// The environment variable that makes the test's executable start as a host.
pub(super) const MARKER: &str = "STEADFAST_PROCESS_HOST";

/// The numbers of the requests that are not system calls.
pub(super) mod request {
    /// The process is ready to start its program. Argument: the address of a byte on which
    /// the simulator tests its access to the process's memory.
    pub(in crate::platform) const READY: i64 = -1;
    /// The response to `Reply::Spawn`. Argument: the result of `clone`.
    pub(in crate::platform) const SPAWNED: i64 = -2;
    /// The response to `Reply::Backtrace`. Arguments: the text's address and length.
    pub(in crate::platform) const BACKTRACE: i64 = -3;
    /// A thread has panicked. Arguments: the address and length of the message and of the
    /// location, and whether the panic has ended `main`.
    pub(in crate::platform) const PANIC: i64 = -4;
    /// Resolves a host name. Arguments: the name, and a buffer for the address as text.
    pub(in crate::platform) const RESOLVE: i64 = -5;
}

/// A system call, or one of the [other requests](request).
#[derive(Debug, Clone, Copy)]
pub(super) struct Request {
    pub(super) number: i64,
    pub(super) arguments: [u64; 6],
}

/// The instruction with which a thread resumes.
#[derive(Debug, Clone, Copy)]
pub(super) enum Reply {
    /// Returns from the call.
    Return(i64),
    /// Runs a signal handler, and then returns from the call or, without a result, repeats it.
    Signal {
        signal: i32,
        handler: u64,
        result: Option<i64>,
    },
    /// Performs the `clone`. The new thread waits for its turn in this slot.
    Spawn(usize),
    /// Performs the `exit` of the thread.
    Exit,
    /// Sends a backtrace.
    Backtrace,
}

/// The shared memory. It starts as zeros.
#[repr(C)]
pub(super) struct Mailbox {
    /// The process ID of the simulator.
    pub(super) parent: AtomicI32,
    /// The program's [`Entry`](super::Entry).
    pub(super) entry: [AtomicUsize; 2],
    /// The readings of the monotonic clock and the wall clock, in nanoseconds.
    pub(super) clocks: [AtomicU64; 2],
    /// Whether the thread has read each clock during its turn.
    pub(super) was_read: [AtomicBool; 2],
    message: [AtomicU64; 7],
    /// The slot of the thread that has, or last had, the turn.
    running: AtomicUsize,
    simulator_turn: AtomicU32,
    thread_turns: [AtomicU32; THREADS_MAX],
}

/// The index of the monotonic clock in [`Mailbox::clocks`].
pub(super) const MONOTONIC: usize = 0;

/// The index of the wall clock in [`Mailbox::clocks`].
pub(super) const WALL: usize = 1;

/// Returns the index of the clock with a POSIX ID. CPU-time clocks count as monotonic.
pub(super) const fn clock_index(id: libc::clockid_t) -> usize {
    match id {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI => WALL,
        _ => MONOTONIC,
    }
}

impl Mailbox {
    /// Gives the turn to a thread. Called by the simulator.
    pub(super) fn reply(&self, slot: usize, reply: Reply) {
        self.store(match reply {
            Reply::Return(result) => [0, result as u64, 0, 0],
            Reply::Signal {
                signal,
                handler,
                result,
            } => {
                let tag = if result.is_some() { 1 } else { 2 };
                [tag, result.unwrap_or(0) as u64, signal as u64, handler]
            }
            Reply::Spawn(slot) => [3, slot as u64, 0, 0],
            Reply::Exit => [4, 0, 0, 0],
            Reply::Backtrace => [5, 0, 0, 0],
        });
        self.running.store(slot, Relaxed);
        give(&self.thread_turns[slot]);
    }

    /// Waits up to `timeout` of real time for the next request. Called by the simulator.
    pub(super) fn request(&self, timeout: Duration) -> Option<Request> {
        take(&self.simulator_turn, Some(timeout)).then(|| {
            let [number, arguments @ ..] = self.load::<7>();
            let number = number as i64;
            Request { number, arguments }
        })
    }

    /// Sends a request and waits for the reply. Called by the thread that has the turn.
    pub(super) fn exchange(&self, number: i64, [a, b, c, d, e, f]: [u64; 6]) -> Reply {
        let slot = self.running.load(Relaxed);
        self.store([number as u64, a, b, c, d, e, f]);
        give(&self.simulator_turn);
        self.await_turn(slot)
    }

    /// Waits until the thread in `slot` has the turn. Called by that thread.
    pub(super) fn await_turn(&self, slot: usize) -> Reply {
        while !take(&self.thread_turns[slot], None) {}
        let [tag, value, signal, handler] = self.load();
        match tag {
            0 => Reply::Return(value as i64),
            1 | 2 => Reply::Signal {
                signal: signal as i32,
                handler,
                result: (tag == 1).then_some(value as i64),
            },
            3 => Reply::Spawn(value as usize),
            4 => Reply::Exit,
            _ => Reply::Backtrace,
        }
    }

    fn store<const N: usize>(&self, words: [u64; N]) {
        for (slot, word) in self.message.iter().zip(words) {
            slot.store(word, Relaxed);
        }
    }

    fn load<const N: usize>(&self) -> [u64; N] {
        std::array::from_fn(|index| self.message[index].load(Relaxed))
    }
}

fn give(turn: &AtomicU32) {
    turn.store(1, Release);
    futex_wake(turn);
}

/// Takes the turn if it has been given or is given before the wait ends.
fn take(turn: &AtomicU32, timeout: Option<Duration>) -> bool {
    if turn.load(Relaxed) == 0 {
        futex_wait(turn, 0, timeout);
    }
    turn.swap(0, Acquire) == 1
}
