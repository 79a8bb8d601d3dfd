//! The state of a thread, and the calls that concern only it.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::task::Waker;

use nix::errno::Errno;
use nix::libc;

use super::call::{Call, Failure, Outcome, fail, unsupported};
use super::census::{self, Usage};
use super::signal::ThreadSignals;
use super::{Exit, Kernel};
use crate::platform::tracer::Tracee;

/// The maximum number of threads of a process.
pub(super) const THREADS_MAX: usize = 1_000;

/// A thread of a process.
pub(super) struct Thread {
    /// The simulated thread ID.
    pub(super) id: i32,
    pub(super) tracee: Tracee,
    /// The address of the word that its exit clears, or 0.
    pub(super) exit_word: Cell<u64>,
    /// The address of the list of its robust mutexes, or 0.
    pub(super) robust_list: Cell<u64>,
    pub(super) name: Cell<[u8; 16]>,
    pub(super) signals: ThreadSignals,
    /// The simulated CPU time, in nanoseconds.
    pub(super) cpu_time: Cell<u64>,
    pub(super) usage: Usage,
    /// The waker of its task.
    pub(super) waker: RefCell<Waker>,
}

impl Thread {
    pub(super) fn add(kernel: &Kernel, tracee: Tracee, signals: ThreadSignals) -> Rc<Self> {
        let ordinal = kernel.threads_started.get();
        kernel.threads_started.set(ordinal + 1);
        let thread = Rc::new(Self {
            id: kernel.id + ordinal,
            tracee,
            exit_word: Cell::new(0),
            robust_list: Cell::new(0),
            name: Cell::default(),
            signals,
            cpu_time: Cell::new(0),
            usage: Usage::new(&kernel.runtime),
            waker: RefCell::new(Waker::noop().clone()),
        });
        kernel
            .threads
            .borrow_mut()
            .insert(thread.id, thread.clone());
        thread
    }

    /// Makes the thread's task poll the call that it waits for.
    pub(super) fn wake(&self) {
        self.waker.borrow().wake_by_ref();
    }
}

/// Ends the calling thread.
pub(super) fn exit(call: Call<'_>, code: u8) -> Outcome {
    let Call { kernel, thread, .. } = call;
    if kernel.threads.borrow().len() == 1 {
        kernel.end(Exit::Code(code));
        return Err(Failure::Ended);
    } else if thread.id == kernel.id {
        return unsupported("a main thread that exits before its process");
    }
    kernel.machine.futexes.abandon_mutexes(kernel, thread);
    // `pthread_join` waits for this word. No other thread runs before this one is gone.
    let word = thread.exit_word.get();
    if word != 0 && call.memory.write(word, &[0; 4]).is_ok() {
        kernel.machine.futexes.wake_one(call, word);
        census::on_thread_exit(call);
    }
    thread.tracee.exit();
    kernel.threads.borrow_mut().remove(&thread.id);
    Err(Failure::Ended)
}

pub(super) fn set_exit_word(call: Call<'_>, address: u64) -> i64 {
    call.thread.exit_word.set(address);
    call.thread.id.into()
}

pub(super) fn prctl(call: Call<'_>, option: i32, argument: u64) -> Outcome {
    match option {
        libc::PR_SET_NAME => {
            let text = call.memory.string(argument)?;
            let len = text.len().min(15);
            let mut name = [0; 16];
            name[..len].copy_from_slice(&text.as_encoded_bytes()[..len]);
            call.thread.name.set(name);
        }
        libc::PR_GET_NAME => call.memory.write(argument, &call.thread.name.get())?,
        libc::PR_SET_PDEATHSIG if argument <= 64 => {
            call.kernel.family.death_signal.set(argument as i32);
        }
        libc::PR_GET_DUMPABLE => return Ok(1),
        libc::PR_SET_DUMPABLE | libc::PR_SET_NO_NEW_PRIVS | libc::PR_SET_TIMERSLACK => {}
        // As on a kernel without the option.
        _ => return fail(Errno::EINVAL),
    }
    Ok(0)
}
