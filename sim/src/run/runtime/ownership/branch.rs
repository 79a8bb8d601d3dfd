//! Follows a future that `select!` or a timeout polls, and may stop polling before it completes.
//!
//! - If the construct owns the future, it drops it. The bytes that the future has read from a socket are
//!   then lost, unless it has stored them elsewhere. So are the [messages](super::inbox) of a channel.
//! - If the construct has borrowed the future, that keeps its [place](super::place) in a queue. Its
//!   later drop is invisible, except that the next read of its socket may then have another size.
//!
//! This happens only in the replay of a failure.

use std::any::type_name;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, Location};
use std::task::{Context, Poll, Waker};

use steadfast_base::runtime::NodeId;

use super::current_task;
use super::inbox::Received;
use super::place::Witness;
use super::tracked::with_state;
use super::wait::is_probe;
use crate::run::runtime::annotate::{Verbosity, annotate};
use crate::run::runtime::{SimRuntime, State};
use crate::trace::annotation::{ProgramEvent, SocketRead};

/// The number of borrowed futures of one site that get a witness, each at the cost of a backtrace.
const WITNESSES_MAX: u32 = 10_000;

thread_local! {
    /// The verbosity of the replay on this thread, if it is one.
    static REPLAY: Cell<Option<Verbosity>> = const { Cell::new(None) };

    /// The input that the innermost branch has consumed in its current poll.
    static CONSUMED: RefCell<Consumed> = const { RefCell::new(Consumed::NONE) };

    /// The pending read of each TCP endpoint, by the endpoint's number.
    static PENDING: RefCell<BTreeMap<u64, PendingRead>> = const { RefCell::new(BTreeMap::new()) };

    static WITNESSES: RefCell<BTreeMap<&'static Location<'static>, u32>> =
        const { RefCell::new(BTreeMap::new()) };
}

/// The input that a future has consumed. Of several sockets or channels, only the last is kept.
#[derive(Debug, Clone)]
struct Consumed {
    read: Option<SocketRead>,
    received: Option<Received>,
}

impl Consumed {
    const NONE: Self = Self {
        read: None,
        received: None,
    };

    fn add_read(&mut self, mut read: SocketRead) {
        let earlier = (self.read.take()).filter(|earlier| earlier.endpoint == read.endpoint);
        read.len += earlier.map_or(0, |earlier| earlier.len);
        self.read = Some(read);
    }

    fn add_received(&mut self, mut received: Received) {
        let earlier = (self.received).filter(|earlier| earlier.channel == received.channel);
        received.count += earlier.map_or(0, |earlier| earlier.count);
        self.received = Some(received);
    }

    fn add(&mut self, later: Self) {
        if let Some(read) = later.read {
            self.add_read(read);
        }
        if let Some(received) = later.received {
            self.add_received(received);
        }
    }
}

/// A read of a socket that has found no data.
struct PendingRead {
    /// The size of its buffer.
    max: usize,
    /// The event for its future's drop, if that has consumed data and its branch has ended.
    on_drop: Option<ProgramEvent>,
}

/// Makes the branches on this thread follow their futures.
pub(crate) fn follow_branches(verbosity: Verbosity) {
    REPLAY.set(Some(verbosity).filter(|verbosity| *verbosity != Verbosity::Behavior));
}

/// Returns `true` if the branches on this thread follow their futures.
pub(super) fn is_following() -> bool {
    REPLAY.get().is_some()
}

/// Notes that the running code has consumed data of a socket.
pub(crate) fn on_read(read: SocketRead) {
    CONSUMED.with_borrow_mut(|consumed| consumed.add_read(read));
}

/// Notes that the running code has taken messages from a channel.
pub(super) fn on_received(received: Received) {
    CONSUMED.with_borrow_mut(|consumed| consumed.add_received(received));
}

/// Notes an attempt to read at most `max` bytes from an endpoint. A future that is resumed repeats its
/// pending read, so another size shows that it was dropped.
pub(crate) fn on_read_attempt(
    state: &mut State,
    now: u64,
    host: NodeId,
    endpoint: u64,
    max: usize,
    is_pending: bool,
) {
    let mut earlier = PENDING.with_borrow_mut(|reads| reads.remove(&endpoint));
    let abandoned = earlier.take_if(|read| read.max != max);
    if let Some(event) = abandoned.and_then(|read| read.on_drop) {
        annotate(state, now, host, || event);
    }
    if is_pending {
        let read = earlier.unwrap_or(PendingRead { max, on_drop: None });
        PENDING.with_borrow_mut(|reads| reads.insert(endpoint, read));
    }
}

/// The observer of one future of a `select!` or a timeout.
#[derive(Debug)]
pub struct Branch(Option<AssertUnwindSafe<Box<Followed>>>);

#[derive(Debug)]
struct Followed {
    construct: &'static str,
    location: &'static Location<'static>,
    is_borrowed: bool,
    needs_witness: bool,
    consumed: Consumed,
    witness: Option<Witness>,
}

impl Branch {
    /// Creates the observer of a future of the type `F`. `construct` names the caller in reports.
    #[inline]
    #[must_use]
    pub fn new<F>(construct: &'static str, location: &'static Location<'static>) -> Self {
        let follow = |verbosity| Followed::new(construct, location, type_name::<F>(), verbosity);
        Self(REPLAY.get().map(follow).map(Box::new).map(AssertUnwindSafe))
    }

    /// Polls the future through `poll`.
    #[inline]
    pub fn poll<T>(
        &mut self,
        context: &mut Context<'_>,
        poll: impl FnOnce(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        let Some(followed) = &mut self.0 else {
            return poll(context);
        };
        let outer = CONSUMED.replace(Consumed::NONE);
        let polled = match followed.waker(context.waker()) {
            Some(waker) => poll(&mut Context::from_waker(waker)),
            None => poll(context),
        };
        followed.end_poll(outer);
        if polled.is_ready() {
            self.0 = None;
        }
        polled
    }

    /// Records that the construct has ended. This has no effect if the future has completed.
    #[inline]
    pub fn cancel(&mut self) {
        if let Some(AssertUnwindSafe(followed)) = self.0.take() {
            followed.cancel();
        }
    }
}

impl Followed {
    fn new(
        construct: &'static str,
        location: &'static Location<'static>,
        future: &str,
        verbosity: Verbosity,
    ) -> Self {
        let pointer = future.strip_prefix("core::pin::Pin<").unwrap_or(future);
        let is_borrowed = pointer.starts_with("&mut ");
        let is_within_limit = || {
            WITNESSES.with_borrow_mut(|counts| {
                let count = counts.entry(location).or_default();
                *count = count.saturating_add(1);
                *count <= WITNESSES_MAX
            })
        };
        Self {
            construct,
            location,
            is_borrowed,
            // A future may react to another waker. If that changes the run, the next replay has none.
            needs_witness: is_borrowed && verbosity == Verbosity::All && is_within_limit(),
            consumed: Consumed::NONE,
            witness: None,
        }
    }

    /// Adds what the future has consumed in a poll to its own total, and to that of the outer branch.
    fn end_poll(&mut self, outer: Consumed) {
        let consumed = CONSUMED.replace(outer);
        self.consumed.add(consumed.clone());
        CONSUMED.with_borrow_mut(|outer| outer.add(consumed));
    }

    /// Returns the waker to poll the future with, unless that is the one of the `task`.
    fn waker(&mut self, task: &Waker) -> Option<&Waker> {
        if !self.needs_witness || is_probe(task) {
            return None;
        }
        self.witness.take_if(|witness| !witness.wakes(task));
        Some(
            self.witness
                .get_or_insert_with(|| Witness::new(task))
                .waker(),
        )
    }

    fn cancel(self) {
        let Some(runtime) = SimRuntime::current() else {
            return;
        };
        let place = self.witness.and_then(Witness::leave);
        let Consumed { read, received } = self.consumed;
        let received = received.filter(|_| !self.is_borrowed);
        if read.is_none() && received.is_none() && place.is_none() {
            return;
        }
        with_state(&runtime.0, |state, now| {
            let site = state.locations.label(self.location);
            let construct = format!("{} at {site}", self.construct);
            if let Some((task, place)) = current_task().zip(place) {
                (runtime.0.shared.inspections.places).add(task, construct.clone(), place);
            }
            if let Some(received) = received {
                received.on_drop(construct.clone());
            }
            let Some(read) = read else { return };
            if !self.is_borrowed {
                let event = ProgramEvent::DroppedRead { construct, read };
                return annotate(state, now, runtime.0.node, || event);
            }
            PENDING.with_borrow_mut(|reads| {
                if let Some(pending) = reads.get_mut(&read.endpoint) {
                    let construct = format!("the code after {construct}");
                    pending.on_drop = Some(ProgramEvent::DroppedRead { construct, read });
                }
            });
        });
    }
}
