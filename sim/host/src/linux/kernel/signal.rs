//! Signals. They exist only in the simulator: a thread enters a handler at the end of a turn.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::mem::offset_of;
use std::task::{Context, Poll};

use nix::errno::Errno;
use nix::libc::{self, signalfd_siginfo};
use nix::sys::signal::Signal;

use super::call::{Call, Failure, Outcome, fail, never_restarted, unsupported};
use super::descriptor::{Events, Object};
use super::family::INIT;
use super::frame::{self, AlternateStack, Handler, RED_ZONE};
use super::identity::USER;
use super::thread::Thread;
use super::{Exit, Kernel, census, report, time};
use crate::platform::memory::structure;
use crate::workload::Reader;

const DEFAULT: u64 = libc::SIG_DFL as u64;
const IGNORE: u64 = libc::SIG_IGN as u64;

/// The signals whose default action does not end the process.
const HARMLESS: [i32; 4] = [libc::SIGCHLD, libc::SIGCONT, libc::SIGURG, libc::SIGWINCH];

const UNBLOCKABLE: u64 = bit(libc::SIGKILL) | bit(libc::SIGSTOP);

/// The length of the `syscall` instruction.
const CALL_LEN: u64 = 2;

/// The highest signal number.
const SIGNAL_MAX: i32 = 64;

const fn bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

/// A signal and its origin.
#[derive(Debug, Clone, Copy)]
pub(super) struct Info {
    pub(super) signal: i32,
    pub(super) code: i32,
    /// The sender, or the child that has ended.
    pub(super) process: i32,
    /// The child's exit code or signal.
    pub(super) status: i32,
}

impl Info {
    /// Creates a signal that the kernel sends.
    pub(super) const fn from_kernel(signal: i32) -> Self {
        Self {
            signal,
            code: libc::SI_KERNEL,
            process: 0,
            status: 0,
        }
    }

    /// Returns the `siginfo_t`.
    pub(super) fn bytes(self) -> [u8; 128] {
        let error = 0;
        let padding = 0;
        let fields = [
            self.signal,
            error,
            self.code,
            padding,
            self.process,
            USER as i32,
            self.status,
        ];
        let mut bytes = fields.into_iter().flat_map(i32::to_ne_bytes);
        std::array::from_fn(|_| bytes.next().unwrap_or(0))
    }
}

/// The kernel's `struct sigaction`. The default value is the default action.
#[derive(Clone, Copy, Default)]
struct Action {
    /// The address of a function, [`DEFAULT`] or [`IGNORE`].
    handler: u64,
    flags: u64,
    /// The code that the handler returns to.
    restorer: u64,
    /// The signals that are blocked while the handler runs.
    mask: u64,
}

impl Action {
    const fn from_words([handler, flags, restorer, mask]: [u64; 4]) -> Self {
        Self {
            handler,
            flags,
            restorer,
            mask,
        }
    }

    const fn words(self) -> [u64; 4] {
        [self.handler, self.flags, self.restorer, self.mask]
    }

    const fn has(self, flag: i32) -> bool {
        self.flags as i32 & flag != 0
    }
}

/// The signals that wait for delivery. Each is pending at most once.
#[derive(Default)]
struct Pending(RefCell<BTreeMap<i32, Info>>);

impl Pending {
    fn add(&self, info: Info) {
        self.0.borrow_mut().entry(info.signal).or_insert(info);
    }

    fn mask(&self) -> u64 {
        self.0.borrow().keys().map(|signal| bit(*signal)).sum()
    }

    /// Takes the lowest signal in `mask`.
    fn take(&self, mask: u64) -> Option<Info> {
        let signal = (self.mask() & mask).trailing_zeros() as i32 + 1;
        self.0.borrow_mut().remove(&signal)
    }
}

/// The signal state that the threads of a process share.
#[derive(Default)]
pub(super) struct ProcessSignals {
    actions: RefCell<BTreeMap<i32, Action>>,
    /// The signals that every thread blocked when they were sent.
    pending: Pending,
    /// The signals that the process has ever waited for without a handler.
    awaited: Cell<u64>,
    /// The number of blocked signals that have arrived. Each is an edge of a `signalfd`.
    sent: Cell<u64>,
}

impl ProcessSignals {
    pub(super) fn inherited(&self) -> Self {
        Self {
            actions: self.actions.clone(),
            ..Self::default()
        }
    }

    /// Returns whether the children of the process leave no exit status.
    pub(super) fn discards_children(&self) -> bool {
        let action = self.action(libc::SIGCHLD);
        action.handler == IGNORE || action.has(libc::SA_NOCLDWAIT)
    }

    fn action(&self, signal: i32) -> Action {
        self.actions
            .borrow()
            .get(&signal)
            .copied()
            .unwrap_or_default()
    }

    fn handles(&self, signal: i32) -> bool {
        !matches!(self.action(signal).handler, DEFAULT | IGNORE)
    }

    fn ignores(&self, signal: i32) -> bool {
        let handler = self.action(signal).handler;
        handler == IGNORE || handler == DEFAULT && HARMLESS.contains(&signal)
    }
}

/// The signal state of a thread.
#[derive(Default)]
pub(super) struct ThreadSignals {
    blocked: Cell<u64>,
    pending: Pending,
    /// The mask to restore after a call that waits with another one.
    saved: Cell<Option<u64>>,
    stack: Cell<AlternateStack>,
    /// The signal of the CPU whose handler is running.
    fault: Cell<Option<Signal>>,
}

impl ThreadSignals {
    /// Returns the state of a new thread of the same process.
    pub(super) fn for_thread(&self) -> Self {
        Self {
            blocked: self.blocked.clone(),
            ..Self::default()
        }
    }

    /// Returns the state of the thread of a new process, which also inherits the alternate stack.
    pub(super) fn for_process(&self) -> Self {
        Self {
            stack: self.stack.clone(),
            ..self.for_thread()
        }
    }

    pub(super) fn is_interrupted(&self) -> bool {
        self.pending.mask() & !self.blocked.get() != 0
    }

    fn blocks(&self, signal: i32) -> bool {
        self.blocked.get() & bit(signal) != 0
    }
}

/// Returns the signal with which the program can be asked to exit, if it listens for one.
pub(super) fn termination_signal(kernel: &Kernel) -> Option<i32> {
    let signals = &kernel.signals;
    let listens =
        |signal: &i32| signals.handles(*signal) || signals.awaited.get() & bit(*signal) != 0;
    let mut candidates = [libc::SIGTERM, libc::SIGINT];
    if kernel.program.process.stops_on_interrupt {
        candidates.reverse();
    }
    candidates.into_iter().find(listens)
}

/// Sends a signal to the first thread of a process that does not block it.
pub(super) fn send(kernel: &Kernel, info: Info) {
    let threads = kernel.threads.borrow();
    let accepting = threads
        .values()
        .filter(|thread| !thread.signals.blocks(info.signal));
    // Linux may choose any of them. A thread in a crash handler expects its own signal.
    let thread = accepting
        .min_by_key(|thread| thread.signals.fault.get().is_none())
        .cloned();
    drop(threads);
    send_to(kernel, thread.as_deref(), info);
}

pub(super) fn send_to(kernel: &Kernel, thread: Option<&Thread>, info: Info) {
    match thread {
        _ if info.signal == libc::SIGKILL => {
            census::on_fatal_signal(kernel, info);
            return kernel.end(Exit::KILLED);
        }
        Some(thread) if !thread.signals.blocks(info.signal) => {
            if !kernel.signals.ignores(info.signal) {
                thread.signals.pending.add(info);
                thread.wake();
            }
            return;
        }
        Some(thread) => thread.signals.pending.add(info),
        None => kernel.signals.pending.add(info),
    }
    // A blocked signal stays pending even if it is ignored, because a thread may wait for it.
    kernel.signals.sent.update(|sent| sent + 1);
    kernel.pollers.wake();
}

/// Changes the thread's mask, and moves the process's signals that it now accepts to it.
fn set_mask(call: Call<'_>, mask: u64) {
    let signals = &call.thread.signals;
    signals.blocked.set(mask & !UNBLOCKABLE);
    while let Some(info) = call.kernel.signals.pending.take(!mask) {
        send_to(call.kernel, Some(call.thread), info);
    }
}

/// The way in which a thread's turn is completed.
#[derive(Debug, Clone, Copy)]
pub(super) enum Completion {
    /// Its call has this result.
    Returned(i64),
    /// A signal has interrupted the call with this number, which may be repeated.
    Interrupted(i64),
    /// It was not in a call.
    Preempted,
}

/// Sets the registers with which the thread resumes, in the handlers of its pending signals.
pub(super) fn finish(call: Call<'_>, completion: Completion) -> Outcome<()> {
    let process = &call.kernel.signals;
    let signals = &call.thread.signals;
    let next = || {
        let mut deliverable = std::iter::from_fn(|| signals.pending.take(!signals.blocked.get()));
        deliverable.find(|info| !process.ignores(info.signal))
    };
    let mut info = next();
    let restarts = |info: Info| process.action(info.signal).has(libc::SA_RESTART);
    let tracee = &call.thread.tracee;
    match completion {
        Completion::Returned(result) => tracee.set_result(result),
        // The thread executes the `syscall` instruction again, after any handler.
        Completion::Interrupted(number) if info.is_none_or(restarts) => {
            let mut registers = tracee.registers().or_else(|_| report::killed(call))?;
            registers.rax = number as u64;
            registers.rip -= CALL_LEN;
            tracee.set_registers(registers);
        }
        Completion::Interrupted(_) => tracee.set_result(-i64::from(libc::EINTR)),
        Completion::Preempted => {}
    }
    // Restoring the mask of a call such as `ppoll` can unblock further signals.
    loop {
        if let Some(info) = info {
            deliver(call, info)?;
        } else if let Some(saved) = signals.saved.take() {
            set_mask(call, saved);
        } else {
            return Ok(());
        }
        info = next();
    }
}

fn deliver(call: Call<'_>, info: Info) -> Outcome<()> {
    if !call.kernel.signals.handles(info.signal) {
        // A crash handler ends with `abort`, or raises the signal again.
        if let Some(fault) = call.thread.signals.fault.get()
            && info.process == call.kernel.id
        {
            return report::fault(call, fault);
        } else if info.signal == libc::SIGABRT {
            report::leave_core_file(call);
        }
        census::on_fatal_signal(call.kernel, info);
        call.kernel.end(exit_by(call.kernel, info.signal));
        return Err(Failure::Ended);
    }
    if enter_handler(call, info.signal, &info.bytes()).is_err() {
        return report::fault(call, Signal::SIGSEGV);
    }
    Ok(())
}

/// Returns the exit of a process that a signal has killed.
///
/// Any command of a pipeline can fail the check of a test file. A command has not failed if its reader,
/// such as `grep -q`, needs no more input. No option of the shell makes that distinction.
fn exit_by(kernel: &Kernel, signal: i32) -> Exit {
    let process = &kernel.program.process;
    let is_check =
        process.is_from_test_file && process.reader.as_ref().is_some_and(Reader::is_of_check);
    // The check's own process is in no pipeline, and has not completed the check.
    let may_be_in_pipeline = is_check && kernel.family.parent.get() != INIT;
    if may_be_in_pipeline && signal == libc::SIGPIPE && kernel.record.has_broken_pipe.get() {
        return Exit::Code(0);
    }
    Exit::Signal(signal)
}

/// Enters the handler of a signal that the CPU has raised. Returns `false` if that is impossible.
pub(super) fn handle_fault(call: Call<'_>, fault: Signal, information: &[u8; 128]) -> bool {
    let signal = fault as i32;
    call.thread.signals.fault.set(Some(fault));
    call.kernel.signals.handles(signal)
        && !call.thread.signals.blocks(signal)
        && enter_handler(call, signal, information).is_ok()
}

fn enter_handler(call: Call<'_>, signal: i32, information: &[u8; 128]) -> nix::Result<()> {
    let signals = &call.thread.signals;
    let action = call.kernel.signals.action(signal);
    let pointer = call.thread.tracee.registers()?.rsp;
    let stack = signals.stack.get();
    let top = if action.has(libc::SA_ONSTACK) && stack.is_enabled() && !stack.contains(pointer) {
        stack.start.wrapping_add(stack.len)
    } else {
        pointer.wrapping_sub(RED_ZONE)
    };
    let blocked = signals.blocked.get();
    let handler = Handler {
        function: action.handler,
        restorer: action.restorer,
        information,
        top,
        stack,
        mask: signals.saved.take().unwrap_or(blocked),
    };
    frame::enter(call, &handler)?;
    let own = if action.has(libc::SA_NODEFER) {
        0
    } else {
        bit(signal)
    };
    set_mask(call, blocked | action.mask | own);
    if action.has(libc::SA_RESETHAND) {
        call.kernel.signals.actions.borrow_mut().remove(&signal);
    }
    Ok(())
}

pub(super) fn sigreturn(call: Call<'_>) -> Outcome {
    call.thread.signals.fault.take();
    set_mask(call, frame::leave(call)?);
    Ok(call.thread.tracee.registers()?.rax as i64)
}

/// Resets the handlers and the alternate stack, as `execve` does.
pub(super) fn reset(call: Call<'_>) {
    let mut actions = call.kernel.signals.actions.borrow_mut();
    actions.retain(|_, action| action.handler == IGNORE);
    call.kernel.signals.awaited.take();
    call.thread.signals.stack.take();
}

pub(super) fn sigaction(call: Call<'_>, signal: i32, new: u64, old: u64) -> Outcome {
    let signals = &call.kernel.signals;
    if !(1..=SIGNAL_MAX).contains(&signal) || new != 0 && bit(signal) & UNBLOCKABLE != 0 {
        return fail(Errno::EINVAL);
    }
    let before = signals.action(signal);
    if new != 0 {
        signals
            .actions
            .borrow_mut()
            .insert(signal, Action::from_words(call.memory.words(new)?));
        if signals.ignores(signal) {
            // Ignoring a signal discards it wherever it is pending.
            while take_pending(call.kernel, bit(signal)).is_some() {}
        }
        // Its task checks whether the program listens for a request to terminate.
        call.kernel.wake_main_thread();
    }
    call.memory.write_optional(old, &before.words())?;
    Ok(0)
}

pub(super) fn sigprocmask(call: Call<'_>, how: i32, new: u64, old: u64) -> Outcome {
    let before = call.thread.signals.blocked.get();
    if new != 0 {
        let [set] = call.memory.words(new)?;
        let mask = match how {
            libc::SIG_BLOCK => before | set,
            libc::SIG_UNBLOCK => before & !set,
            libc::SIG_SETMASK => set,
            _ => return fail(Errno::EINVAL),
        };
        set_mask(call, mask);
    }
    call.memory.write_optional(old, &[before])?;
    Ok(0)
}

pub(super) fn sigpending(call: Call<'_>, address: u64) -> Outcome {
    let mask = call.thread.signals.pending.mask() | call.kernel.signals.pending.mask();
    call.memory.write_optional(address, &[mask])?;
    Ok(0)
}

pub(super) fn sigaltstack(call: Call<'_>, new: u64, old: u64) -> Outcome {
    let signals = &call.thread.signals;
    let before = signals
        .stack
        .get()
        .words(call.thread.tracee.registers()?.rsp);
    if new != 0 {
        let [start, flags, len] = call.memory.words(new)?;
        let is_disabled = flags as i32 & libc::SS_DISABLE != 0;
        signals.stack.set(if is_disabled {
            AlternateStack::default()
        } else {
            AlternateStack { start, len }
        });
    }
    call.memory.write_optional(old, &before)?;
    Ok(0)
}

/// Replaces the mask until the end of the call, as `ppoll` does, unless `address` is null.
pub(super) fn mask_during_call(call: Call<'_>, address: u64) -> Outcome<()> {
    if address != 0 {
        let [mask] = call.memory.words(address)?;
        let signals = &call.thread.signals;
        signals.saved.set(Some(signals.blocked.get()));
        set_mask(call, mask);
    }
    Ok(())
}

/// Implements `pause` and `sigsuspend`.
pub(super) async fn suspend(call: Call<'_>, mask: u64) -> Outcome {
    mask_during_call(call, mask)?;
    let waited = call.wait(None, |_| None::<()>).await;
    waited.map(|_| 0).map_err(never_restarted)
}

/// Reads the set of signals that the process is about to wait for.
fn awaited(call: Call<'_>, address: u64) -> nix::Result<u64> {
    let [mask] = call.memory.words(address)?;
    call.kernel.signals.awaited.update(|awaited| awaited | mask);
    call.kernel.wake_main_thread();
    Ok(mask)
}

pub(super) async fn sigtimedwait(call: Call<'_>, set: u64, address: u64, timeout: u64) -> Outcome {
    let mask = awaited(call, set)?;
    let deadline = time::after_timespec(call, timeout)?;
    let queues = [&call.thread.signals.pending, &call.kernel.signals.pending];
    let take = |_: &mut Context<'_>| queues.iter().find_map(|pending| pending.take(mask));
    let info = call.wait_for_files(deadline, take).await;
    let info = info.map_err(never_restarted)?.ok_or(Errno::EAGAIN)?;
    if address != 0 {
        call.memory.write(address, &info.bytes())?;
    }
    Ok(info.signal.into())
}

/// Takes a pending signal of the process or of any of its threads.
fn take_pending(kernel: &Kernel, mask: u64) -> Option<Info> {
    let threads = kernel.threads.borrow();
    let mut queues = threads
        .values()
        .map(|thread| &thread.signals.pending)
        .chain([&kernel.signals.pending]);
    queues.find_map(|pending| pending.take(mask))
}

/// A `signalfd` with its mask. It reads the signals of the process that uses it.
pub(super) struct SignalReader(Cell<u64>);

impl SignalReader {
    pub(super) fn events(&self, kernel: &Kernel) -> Events {
        let threads = kernel.threads.borrow();
        let masks = threads.values().map(|thread| thread.signals.pending.mask());
        let pending = masks.fold(kernel.signals.pending.mask(), |all, mask| all | mask);
        Events::new(kernel.signals.sent.get(), 0).with(libc::EPOLLIN, pending & self.0.get() != 0)
    }

    /// Takes one signal, as a `signalfd_siginfo`.
    pub(super) fn read(&self, kernel: &Kernel) -> Poll<Vec<u8>> {
        let Some(info) = take_pending(kernel, self.0.get()) else {
            return Poll::Pending;
        };
        Poll::Ready(structure::<signalfd_siginfo>(&[
            (
                offset_of!(signalfd_siginfo, ssi_signo),
                &info.signal.to_ne_bytes(),
            ),
            (
                offset_of!(signalfd_siginfo, ssi_code),
                &info.code.to_ne_bytes(),
            ),
            (
                offset_of!(signalfd_siginfo, ssi_pid),
                &info.process.to_ne_bytes(),
            ),
            (offset_of!(signalfd_siginfo, ssi_uid), &USER.to_ne_bytes()),
            (
                offset_of!(signalfd_siginfo, ssi_status),
                &info.status.to_ne_bytes(),
            ),
        ]))
    }
}

pub(super) fn signalfd(call: Call<'_>, descriptor: i32, set: u64, flags: i32) -> Outcome {
    let mask = awaited(call, set)?;
    if descriptor == -1 {
        let reader = SignalReader(Cell::new(mask));
        return call.open(Object::Signals(reader), flags | libc::O_RDWR);
    }
    let Object::Signals(reader) = &call.description(descriptor)?.object else {
        return fail(Errno::EINVAL);
    };
    reader.0.set(mask);
    call.kernel.pollers.wake();
    Ok(descriptor.into())
}

/// Implements `kill` and, with a `thread`, `tgkill`.
pub(super) fn kill(call: Call<'_>, target: i32, thread: Option<i32>, signal: i32) -> Outcome {
    if !(0..=SIGNAL_MAX).contains(&signal) {
        return fail(Errno::EINVAL);
    }
    let sender = call.kernel;
    let receivers = sender.machine.select(|other| match target {
        0 => other.family.group.get() == sender.family.group.get(),
        -1 => other.id != sender.id,
        ..-1 => -other.family.group.get() == target,
        1.. => other.id == target,
    });
    // With a handler, these are ordinary signals, which some programs use to wake their threads.
    let suspends = |receiver: &Kernel| {
        let signals = &receiver.signals;
        signal == libc::SIGSTOP || !signals.handles(signal) && !signals.ignores(signal)
    };
    if (libc::SIGSTOP..=libc::SIGTTOU).contains(&signal)
        && receivers.iter().any(|receiver| suspends(receiver))
    {
        return unsupported("job control");
    }
    let is_zombie = || {
        sender
            .machine
            .zombies
            .borrow()
            .iter()
            .any(|zombie| zombie.id == target)
    };
    if receivers.is_empty() && !is_zombie() {
        return fail(Errno::ESRCH);
    }
    let info = Info {
        code: if thread.is_some() {
            libc::SI_TKILL
        } else {
            libc::SI_USER
        },
        process: sender.id,
        ..Info::from_kernel(signal)
    };
    for receiver in &receivers {
        let find = |id| {
            receiver
                .threads
                .borrow()
                .get(&id)
                .cloned()
                .ok_or(Errno::ESRCH)
        };
        match thread.map(find).transpose()? {
            _ if signal == 0 => {}
            Some(thread) => send_to(receiver, Some(&thread), info),
            None => send(receiver, info),
        }
    }
    Ok(0)
}
