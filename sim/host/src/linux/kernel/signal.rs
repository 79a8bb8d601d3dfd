//! Signals. They exist only in the simulator: a thread runs a handler when a call returns.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::Signal;

use super::Kernel;
use super::call::{Call, Failure, Outcome, fail, unsupported};
use super::thread::Thread;
use crate::platform::mailbox::Reply;

const DEFAULT: u64 = libc::SIG_DFL as u64;
const IGNORE: u64 = libc::SIG_IGN as u64;

/// The signals whose default action does not end the process.
const HARMLESS: [i32; 4] = [libc::SIGCHLD, libc::SIGCONT, libc::SIGURG, libc::SIGWINCH];

/// The signal actions of a process, in the kernel's layout: handler, flags, restorer and mask.
#[derive(Default)]
pub(super) struct Actions(RefCell<BTreeMap<i32, [u64; 4]>>);

impl Actions {
    fn of(&self, signal: i32) -> [u64; 4] {
        self.0.borrow().get(&signal).copied().unwrap_or_default()
    }

    /// Returns the signal with which the program can be asked to exit, if it handles one.
    pub(super) fn termination_signal(&self) -> Option<i32> {
        let signals = [libc::SIGTERM, libc::SIGINT];
        signals
            .into_iter()
            .find(|signal| self.of(*signal)[0] > IGNORE)
    }

    fn ignores(&self, signal: i32) -> bool {
        let handler = self.of(signal)[0];
        handler == IGNORE || handler == DEFAULT && HARMLESS.contains(&signal)
    }
}

/// The blocked and the pending signals of a thread, as bit sets.
#[derive(Default)]
pub(super) struct ThreadSignals {
    blocked: Cell<u64>,
    pending: Cell<u64>,
}

impl ThreadSignals {
    pub(super) fn inherited(&self) -> Self {
        Self {
            blocked: self.blocked.clone(),
            pending: Cell::new(0),
        }
    }

    pub(super) fn is_interrupted(&self) -> bool {
        self.deliverable() != 0
    }

    fn deliverable(&self) -> u64 {
        self.pending.get() & !self.blocked.get()
    }
}

const fn bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

/// Sends a signal to the first thread of the process that does not block it.
pub(super) fn send(kernel: &Kernel, signal: i32) {
    let threads = kernel.threads.borrow();
    let accepts = |thread: &&std::rc::Rc<Thread>| thread.signals.blocked.get() & bit(signal) == 0;
    if let Some(thread) = threads.values().find(accepts).or(threads.get(&0)) {
        send_to(kernel, thread, signal);
    }
}

fn send_to(kernel: &Kernel, thread: &Thread, signal: i32) {
    if !kernel.actions.ignores(signal) {
        thread
            .signals
            .pending
            .update(|pending| pending | bit(signal));
        thread.wake();
    }
}

/// Returns the reply to a call, which includes a pending signal. `result` is `None` if a signal
/// has interrupted the call.
pub(super) fn reply(call: Call<'_>, result: Option<i64>) -> Outcome<Reply> {
    let (signals, actions) = (&call.thread.signals, &call.kernel.actions);
    let interrupted = -i64::from(libc::EINTR);
    while signals.is_interrupted() {
        let signal = signals.deliverable().trailing_zeros() as i32 + 1;
        signals.pending.update(|pending| pending & !bit(signal));
        let [handler, flags, ..] = actions.of(signal);
        if actions.ignores(signal) {
            continue;
        }
        if handler == DEFAULT {
            let name = Signal::try_from(signal).map_or("a signal", Signal::as_str);
            call.kernel.end(Err(format!("killed by {name}")));
            return Err(Failure::Ended);
        }
        if flags as i32 & libc::SA_RESETHAND != 0 {
            actions.0.borrow_mut().remove(&signal);
        }
        let restarts = flags as i32 & libc::SA_RESTART != 0;
        return Ok(Reply::Signal {
            signal,
            handler,
            result: result.or((!restarts).then_some(interrupted)),
        });
    }
    Ok(Reply::Return(result.unwrap_or(interrupted)))
}

pub(super) fn sigaction(call: Call<'_>, signal: i32, new: u64, old: u64) -> Outcome {
    let is_fixed = new != 0 && matches!(signal, libc::SIGKILL | libc::SIGSTOP);
    if !(1..=64).contains(&signal) || is_fixed {
        return fail(Errno::EINVAL);
    }
    let before = call.kernel.actions.of(signal);
    if new != 0 {
        let action = call.memory.words(new)?;
        call.kernel.actions.0.borrow_mut().insert(signal, action);
        // The main thread's task listens for the request to terminate.
        call.kernel.threads.borrow()[&0].wake();
    }
    call.memory.write_optional(old, &before)?;
    Ok(0)
}

pub(super) fn sigprocmask(call: Call<'_>, how: i32, new: u64, old: u64) -> Outcome {
    let blocked = &call.thread.signals.blocked;
    let before = blocked.get();
    if new != 0 {
        let [set] = call.memory.words(new)?;
        let set = set & !bit(libc::SIGKILL) & !bit(libc::SIGSTOP);
        blocked.set(match how {
            libc::SIG_BLOCK => before | set,
            libc::SIG_UNBLOCK => before & !set,
            libc::SIG_SETMASK => set,
            _ => return fail(Errno::EINVAL),
        });
    }
    call.memory.write_optional(old, &[before])?;
    Ok(0)
}

/// Implements `kill` and, with a `thread`, `tgkill`.
pub(super) fn kill(call: Call<'_>, process: i32, thread: Option<i32>, signal: i32) -> Outcome {
    let kernel = call.kernel;
    let threads = kernel.threads.borrow();
    let target = thread.map(|id| {
        threads
            .values()
            .find(|it| it.has_id(id))
            .ok_or(Errno::ESRCH)
    });
    match (signal, target.transpose()?) {
        _ if process != kernel.id && process != 0 => return fail(Errno::ESRCH),
        (..0 | 65.., _) => return fail(Errno::EINVAL),
        (libc::SIGSTOP, _) => return unsupported("job control"),
        (0, _) => {}
        (_, Some(thread)) => send_to(kernel, thread, signal),
        (_, None) => send(kernel, signal),
    }
    Ok(0)
}
