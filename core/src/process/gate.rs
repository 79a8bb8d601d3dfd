//! The output gate of a cluster actor: the writes of its state, and the outputs that wait for them.
//! Performs no I/O. `actor/instance/output.rs` runs the writes and the deliveries.
//!
//! A handler borrows the state, so its own changes cannot be encoded until it returns or makes a
//! checkpoint. An operation without a result is therefore [held](Gate::hold_send) until then. One
//! with a result can only wait for the earlier handlers, in [`stored`] or [`before_call`].

use std::collections::{BTreeSet, VecDeque};
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use super::current::GateGuard;
pub(crate) use super::current::gate as current;
use super::lanes::Lanes;
pub(crate) use super::lanes::Receiver;
use super::node::Node;
use super::reply::{ReplyReceiver, reply};
use crate::label::Label;
use crate::runtime::BoxFuture;
use crate::sync::Mutex;

/// The number of sends that one handler may hold, and the bound of [`Gate::widen`].
const SENDS_MAX: usize = 65_536;
/// The number of waiting outputs, or of unstored changes, at which the actor takes no further input.
const BACKLOG_MAX: usize = 1_024;

/// A write or a delivery, which begins when it is first polled.
pub(crate) type Job = BoxFuture<'static, Result<(), Label>>;
/// Sends replies, or fails their calls with the reason why the state is not stored.
pub(crate) type Respond = Box<dyn FnOnce(Result<(), &Label>) + Send>;

/// Returns `true` once a lock or leadership is lost.
type IsLost = Arc<dyn Fn() -> bool + Send + Sync>;

pub(crate) struct HeldSend {
    pub(crate) to: Receiver,
    /// The timeout of `delivery`.
    pub(crate) limit: Duration,
    pub(crate) delivery: Job,
}

impl HeldSend {
    /// Makes the delivery fail at its beginning if one of the locks has been lost by then.
    fn under(self, locks: Vec<IsLost>) -> Self {
        if locks.is_empty() {
            return self;
        }
        let delivery = Box::pin(async move {
            if locks.iter().any(|is_lost| is_lost()) {
                return Err("they were sent under a lock or leadership that was then lost".into());
            }
            self.delivery.await
        });
        Self { delivery, ..self }
    }
}

pub(crate) enum Output {
    Send(HeldSend),
    Reply(Respond),
    /// Drops the guard of a lock, which must outlast the sends that were made under it.
    Unlock(Respond),
}

#[derive(Debug, thiserror::Error)]
#[error(
    "a handler has {SENDS_MAX} sends that wait for its state to be stored: call `checkpoint_now` \
     between them"
)]
pub(crate) struct TooManySends;

/// A position among the operations of the handlers.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position(u64);

/// The number of a change. The write of one change also stores all earlier ones.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Change(u64);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Progress {
    unstored: u64,
    queued: usize,
    leaving: usize,
}

#[derive(Default)]
struct State {
    /// Whether a handler or hook has begun, whose changes are not yet staged.
    is_handling: bool,
    /// The outputs of that handler.
    held: Vec<(Position, Output)>,
    /// The locks under which the code that is being polled runs.
    locks: Vec<IsLost>,
    /// The outputs of earlier handlers, each with the change that must be stored first.
    queue: VecDeque<(Change, Output)>,
    /// The write of `staged`, until it begins.
    write: Option<Job>,
    staged: Change,
    stored: Change,
    /// The unstored changes of messages that have no caller to get an error, in ascending order.
    changes_of_sends: VecDeque<Change>,
    /// The sends that have left the queue, and have no outcome yet.
    delivering: BTreeSet<Position>,
    /// The number of sends that have had an outcome.
    delivered: u64,
    /// The number of outputs that may wait beyond [`BACKLOG_MAX`], until no send waits.
    allowance: usize,
    /// The sends in `delivering` that have not begun.
    lanes: Lanes<(Position, HeldSend)>,
    /// Has a further owner for each [`Output::Unlock`] that has not run.
    unlocks: Arc<()>,
    /// The replies and unlocks that have left the queue. Each waits until the earlier sends are
    /// accepted or reported as lost.
    trailing: VecDeque<(Position, Respond)>,
    /// The error of a write, after which no handler runs.
    failure: Option<Label>,
    position: Position,
    /// The calls that wait in [`before_call`].
    calls: BTreeSet<Position>,
    waiters: Vec<Waker>,
}

impl State {
    fn is_stored(&self) -> bool {
        self.stored == self.staged
    }

    /// Returns `true` if a message that leaves now overtakes neither a change nor a released send.
    fn is_clear(&self) -> bool {
        self.is_stored() && self.queue.is_empty()
    }

    fn is_empty(&self) -> bool {
        self.is_clear() && self.delivering.is_empty() && self.trailing.is_empty()
    }

    fn outputs(&self) -> usize {
        self.queue.len() + self.delivering.len() + self.trailing.len()
    }

    fn is_backlogged(&self) -> bool {
        self.outputs() >= BACKLOG_MAX + self.allowance
    }

    const fn advance(&mut self) -> Position {
        self.position.0 += 1;
        self.position
    }

    fn hold(&mut self, output: Output) {
        let position = self.advance();
        self.held.push((position, output));
    }

    /// Moves held outputs to the queue, behind the last staged change, unless a write has failed.
    fn release(&mut self, select: impl Fn(Position, &Output) -> bool) {
        if self.failure.is_some() {
            return;
        }
        let staged = self.staged;
        let released = (self.held).extract_if(.., |(position, output)| select(*position, output));
        self.queue
            .extend(released.map(|(_, output)| (staged, output)));
    }

    /// Returns `true` if a send is held, or has no outcome yet.
    fn has_send(&self) -> bool {
        let held = self.held.iter().map(|(_, output)| output);
        let mut outputs = held.chain(self.queue.iter().map(|(_, output)| output));
        !self.delivering.is_empty() || outputs.any(|output| matches!(output, Output::Send(_)))
    }

    /// Moves the held sends and unlocks that precede `end` to the queue.
    fn release_sends(&mut self, end: Position) {
        self.release(|position, output| position < end && !matches!(output, Output::Reply(_)));
    }

    /// Releases the held unlocks, and the sends that precede them.
    fn release_unlocks(&mut self) {
        let mut held = self.held.iter();
        if let Some((last, _)) = held.rfind(|(_, output)| matches!(output, Output::Unlock(_))) {
            self.release_sends(Position(last.0 + 1));
        }
    }

    fn wait<T>(&mut self, task: &Context<'_>) -> Poll<T> {
        let waker = task.waker();
        if !(self.waiters.last()).is_some_and(|last| last.will_wake(waker)) {
            self.waiters.push(waker.clone());
        }
        Poll::Pending
    }
}

pub(crate) struct Gate {
    node: Node,
    state: Mutex<State>,
}

/// The operations of handlers.
impl Gate {
    /// Holds a send until the changes of the current handler are stored.
    pub(crate) fn hold_send(&self, send: HeldSend) -> Result<(), TooManySends> {
        let mut state = self.state.lock();
        if state.held.len() >= SENDS_MAX {
            drop(state);
            return Err(self.node.refuse("held sends", TooManySends));
        }
        let send = send.under(state.locks.clone());
        state.hold(Output::Send(send));
        Ok(())
    }

    /// Returns a channel that receives a value once the changes of the current handler are stored.
    pub(super) fn hold_reply(&self) -> ReplyReceiver<()> {
        let (sender, release) = reply();
        let respond: Respond = Box::new(|stored| {
            if stored.is_ok() {
                // The caller may have stopped waiting.
                sender.send(()).unwrap_or(());
            }
        });
        self.state.lock().hold(Output::Reply(respond));
        release
    }

    /// Returns a position after all operations so far.
    pub(crate) fn position(&self) -> Position {
        self.state.lock().advance()
    }

    /// Releases the outputs that preceded a checkpoint in the middle of a handler.
    pub(crate) fn release_before(&self, checkpoint: Position) {
        let mut state = self.state.lock();
        state.release(|position, _| position < checkpoint);
    }

    /// Waits until all staged changes are stored, or returns the error of their write.
    pub(crate) async fn flush(&self) -> Result<(), Label> {
        poll_fn(|task| {
            let mut state = self.state.lock();
            match state.failure.clone() {
                Some(problem) => Poll::Ready(Err(problem)),
                None if state.is_stored() => Poll::Ready(Ok(())),
                None => state.wait(task),
            }
        })
        .await
    }

    async fn admit_call(&self, to: Receiver) {
        let call = WaitingCall::new(self);
        let mut seen_first = None;
        // The receiver may need a lock that this handler has dropped.
        self.state.lock().release_unlocks();
        poll_fn(|task| {
            let mut state = self.state.lock();
            if state.is_clear() {
                // Concurrent calls leave in order. An earlier one that is no longer polled delays
                // this one by only one turn.
                let first = state.calls.first().copied();
                if first != Some(call.position) && seen_first != first {
                    seen_first = first;
                    drop(state);
                    task.waker().wake_by_ref();
                    return Poll::Pending;
                }
                state.release(|position, output| {
                    position < call.position
                        && matches!(output, Output::Send(send) if send.to == to)
                });
                if state.is_clear() && !state.lanes.is_blocked(&to) {
                    return Poll::Ready(());
                }
            }
            seen_first = None;
            state.wait(task)
        })
        .await;
    }
}

/// The operations of the instance.
impl Gate {
    pub(crate) fn new(node: Node) -> Arc<Self> {
        let state = Mutex::default();
        Arc::new(Self { node, state })
    }

    /// Makes this the [`current`] gate for one poll of a handler or hook. Fails if a write has failed.
    pub(crate) fn enter(self: &Arc<Self>) -> Result<GateGuard, Label> {
        let mut state = self.state.lock();
        state.is_handling = true;
        let failure = state.failure.clone();
        failure.map_or_else(|| Ok(GateGuard::begin(self.clone())), Err)
    }

    /// Adds a change. Its write replaces one that has not begun.
    pub(crate) fn stage(&self, write: Job) {
        let mut state = self.state.lock();
        // The state includes the change that has failed, whose sends are already discarded.
        if state.failure.is_none() {
            state.staged.0 += 1;
            state.write = Some(write);
        }
    }

    /// Records that a message without a caller has made the last staged change.
    pub(crate) fn attribute_to_send(&self) {
        let mut state = self.state.lock();
        let staged = state.staged;
        state.changes_of_sends.push_back(staged);
    }

    /// Ends a handler whose changes are staged or stored, and queues its outputs. Returns `true` if
    /// nothing is pending, so that its replies can leave at once.
    ///
    /// Fails if a write has failed, because the handler may have seen that change. Its outputs then
    /// stay [held](Self::take_held).
    pub(crate) fn end_handler(&self) -> Result<bool, Label> {
        let mut state = self.state.lock();
        if let Some(problem) = &state.failure {
            return Err(problem.clone());
        }
        state.is_handling = false;
        state.release(|_, _| true);
        Ok(state.is_empty())
    }

    /// Queues the replies of the handler that has just ended.
    pub(crate) fn queue_replies(&self, respond: Respond) {
        let mut state = self.state.lock();
        let staged = state.staged;
        state.queue.push_back((staged, Output::Reply(respond)));
    }

    pub(crate) fn has_held_output(&self) -> bool {
        !self.state.lock().held.is_empty()
    }

    pub(crate) fn is_stored(&self) -> bool {
        let state = self.state.lock();
        state.is_stored() && state.failure.is_none()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.state.lock().is_empty()
    }

    /// Waits until the actor may take an input, and returns whether the gate is empty.
    pub(crate) fn poll_room(&self, task: &Context<'_>) -> Poll<Result<bool, Label>> {
        let mut state = self.state.lock();
        if let Some(problem) = &state.failure {
            return Poll::Ready(Err(problem.clone()));
        }
        let unstored = state.staged.0 - state.stored.0;
        if state.is_backlogged() || unstored >= BACKLOG_MAX as u64 {
            return state.wait(task);
        }
        Poll::Ready(Ok(state.is_empty()))
    }

    /// If the actor takes no input while sends wait for their receivers, and [`widen`](Self::widen)
    /// would change that, returns a number that changes with each outcome of a send.
    pub(crate) fn delivery_progress(&self) -> Option<u64> {
        let state = self.state.lock();
        let can_widen = state.allowance < state.outputs().min(SENDS_MAX);
        let is_blocked = state.is_backlogged() && !state.delivering.is_empty();
        (is_blocked && can_widen).then_some(state.delivered)
    }

    /// Admits further input although the sends make no progress. Their receiver, which may be the actor
    /// itself, can be waiting for room in the actor's mailbox.
    pub(crate) fn widen(&self) {
        let mut state = self.state.lock();
        state.allowance = state.outputs().min(SENDS_MAX);
    }
}

/// The operations of the driver.
impl Gate {
    /// Returns a value that changes whenever a waiter may be able to continue, unless the gate is empty.
    pub(crate) fn progress(&self) -> Option<Progress> {
        let state = self.state.lock();
        (!state.is_empty()).then(|| Progress {
            unstored: state.staged.0 - state.stored.0,
            queued: state.queue.len(),
            leaving: state.delivering.len() + state.trailing.len(),
        })
    }

    pub(crate) fn take_write(&self) -> Option<(Change, Job)> {
        let mut state = self.state.lock();
        Some((state.staged, state.write.take()?))
    }

    /// Records a successful write. Returns `true` if the store now has the actor's current state.
    pub(crate) fn confirm(&self, change: Change) -> bool {
        let mut state = self.state.lock();
        assert!(state.stored < change, "writes end in their order");
        state.stored = change;
        let stored = (state.changes_of_sends).partition_point(|of_send| *of_send <= change);
        state.changes_of_sends.drain(..stored);
        state.is_stored() && !state.is_handling
    }

    /// Records a failed write, and returns the outputs that must never leave.
    pub(crate) fn fail(&self, problem: Label) -> Vec<Output> {
        let mut state = self.state.lock();
        let stored = state.stored;
        state.failure = Some(problem);
        state.staged = stored;
        state.write = None;
        let kept = state.queue.partition_point(|(change, _)| *change <= stored);
        Vec::from_iter(state.queue.drain(kept..).map(|(_, output)| output))
    }

    /// Returns the number of messages without a caller whose changes a failure has left unstored.
    pub(crate) fn take_unstored_sends(&self) -> usize {
        std::mem::take(&mut self.state.lock().changes_of_sends).len()
    }

    pub(crate) fn failure(&self) -> Option<Label> {
        self.state.lock().failure.clone()
    }

    /// Removes the outputs of a handler that has not succeeded.
    pub(crate) fn take_held(&self) -> Vec<Output> {
        let held = std::mem::take(&mut self.state.lock().held);
        Vec::from_iter(held.into_iter().map(|(_, output)| output))
    }

    /// Removes the remaining outputs, and forgets the deliveries, of an instance that is killed.
    pub(crate) fn abandon(&self) -> Vec<Output> {
        let mut state = self.state.lock();
        state.delivering.clear();
        let trailing = std::mem::take(&mut state.trailing).into_iter();
        let replies = trailing.map(|(_, respond)| Output::Reply(respond));
        let unsent = std::mem::take(&mut state.lanes).into_unsent();
        let unsent = unsent.map(|(_, send)| Output::Send(send));
        let queued = state.queue.drain(..).map(|(_, output)| output);
        Vec::from_iter(replies.chain(unsent).chain(queued))
    }

    /// Returns the next send that may begin. It must be polled before the handler continues.
    pub(crate) fn next_send(&self) -> Option<(Position, HeldSend)> {
        let state = &mut *self.state.lock();
        let stored = state.stored;
        while let Some((_, output)) = state.queue.pop_front_if(|(change, _)| *change <= stored) {
            let position = state.advance();
            match output {
                Output::Reply(respond) | Output::Unlock(respond) => {
                    state.trailing.push_back((position, respond));
                }
                Output::Send(send) => {
                    state.delivering.insert(position);
                    state.lanes.push(send.to.clone(), (position, send));
                }
            }
        }
        state.lanes.pop()
    }

    pub(crate) fn end_delivery(&self, send: Position, to: &Receiver, has_timed_out: bool) {
        let mut state = self.state.lock();
        state.delivering.remove(&send);
        state.delivered += 1;
        if state.delivering.is_empty() {
            state.allowance = 0;
        }
        state.lanes.end(to, has_timed_out);
    }

    /// Returns the next reply that may leave.
    pub(crate) fn next_reply(&self) -> Option<Respond> {
        let state = &mut *self.state.lock();
        let first_send = state.delivering.first();
        let is_next = |(reply, _): &mut (Position, _)| first_send.is_none_or(|send| *reply < *send);
        let (_, respond) = state.trailing.pop_front_if(is_next)?;
        Some(respond)
    }

    pub(crate) fn wake_waiters(&self) {
        let waiters = std::mem::take(&mut self.state.lock().waiters);
        waiters.into_iter().for_each(Waker::wake);
    }
}

/// A guard that keeps the place of a call among the concurrent ones.
struct WaitingCall<'a> {
    gate: &'a Gate,
    position: Position,
}

impl<'a> WaitingCall<'a> {
    fn new(gate: &'a Gate) -> Self {
        let mut state = gate.state.lock();
        let position = state.advance();
        state.calls.insert(position);
        Self { gate, position }
    }
}

impl Drop for WaitingCall<'_> {
    fn drop(&mut self) {
        self.gate.state.lock().calls.remove(&self.position);
    }
}

/// In a handler of a cluster actor, waits until the changes of the earlier handlers are stored.
pub(crate) fn stored() -> impl Future<Output = ()> {
    // After a failed write, the handler is dropped without another poll.
    poll_fn(|task| {
        let Some(gate) = current() else {
            return Poll::Ready(());
        };
        let mut state = gate.state.lock();
        if state.is_stored() {
            return Poll::Ready(());
        }
        state.wait(task)
    })
}

/// Like [`stored`], but also waits until the sends of those handlers have begun, and then the current
/// handler's sends to the same receiver, which the call must not overtake.
pub(crate) async fn before_call(to: impl FnOnce() -> Receiver) {
    if let Some(gate) = current() {
        Box::pin(gate.admit_call(to())).await;
    }
}

/// In a handler, releases the sends so far, and waits until each has an outcome. The next holder of a
/// lock could otherwise overtake a send that was made under it.
pub(crate) async fn before_unlock() {
    let Some(gate) = current() else { return };
    {
        let mut state = gate.state.lock();
        let end = state.advance();
        state.release_sends(end);
    }
    poll_fn(|task| {
        let mut state = gate.state.lock();
        if state.is_clear() && state.delivering.is_empty() {
            return Poll::Ready(());
        }
        state.wait(task)
    })
    .await;
}

/// Work that needs a lock. In a handler, its sends leave only if that is not lost, because they could
/// otherwise follow those of the next holder.
#[derive(Default)]
pub(crate) struct CriticalSection {
    /// Created by the first poll in a handler.
    is_lost: Option<IsLost>,
}

impl CriticalSection {
    /// Runs one poll of the work.
    pub(crate) fn poll<T, L>(&mut self, is_lost: impl FnOnce() -> L, poll: impl FnOnce() -> T) -> T
    where
        L: Fn() -> bool + Send + Sync + 'static,
    {
        /// Removes the lock again, also if the work panics.
        struct Entered(Arc<Gate>);

        impl Drop for Entered {
            fn drop(&mut self) {
                let lock = self.0.state.lock().locks.pop();
                drop(lock);
            }
        }

        let _entered = current().map(|gate| {
            let lock = self.is_lost.get_or_insert_with(|| Arc::new(is_lost()));
            gate.state.lock().locks.push(lock.clone());
            Entered(gate)
        });
        poll()
    }
}

/// In a handler with pending sends, keeps the result of `guard` until each of them has an outcome.
/// That is `None` if the lock is no longer held.
pub(crate) fn unlock_after_sends<T: Send + 'static>(guard: impl FnOnce() -> Option<T>) {
    let Some(gate) = current().filter(|gate| gate.state.lock().has_send()) else {
        return;
    };
    let Some(guard) = guard() else { return };
    let mut state = gate.state.lock();
    let kept = (guard, state.unlocks.clone());
    state.hold(Output::Unlock(Box::new(move |_| drop(kept))));
}

/// In a handler, waits for the guards that [`unlock_after_sends`] keeps, which may be of the same lock.
pub(crate) async fn before_lock() {
    let Some(gate) = current() else { return };
    poll_fn(|task| {
        let mut state = gate.state.lock();
        state.release_unlocks();
        if Arc::strong_count(&state.unlocks) == 1 {
            return Poll::Ready(());
        }
        state.wait(task)
    })
    .await;
}
