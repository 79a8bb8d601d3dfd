//! Follows a future that `select!` or a timeout polls, and may stop polling before it completes.
//!
//! - If the construct owns the future, it drops it. The bytes that the future has read from a socket are
//!   then lost, unless it has stored them elsewhere.
//! - If the construct has borrowed the future, that keeps its [place](super::place) in a queue.
//!
//! This happens only in the replay of a failure.

use std::any::type_name;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, Location};
use std::task::{Context, Poll, Waker};

use super::current_task;
use super::place::Witness;
use super::tracked::with_state;
use super::wait::is_probe;
use crate::run::runtime::SimRuntime;
use crate::run::runtime::annotate::{Verbosity, annotate};
use crate::trace::annotation::{ProgramEvent, SocketRead};

/// The number of borrowed futures of one site that get a witness, each at the cost of a backtrace.
const WITNESSES_MAX: u32 = 10_000;

thread_local! {
    /// The verbosity of the replay on this thread, if it is one.
    static REPLAY: Cell<Option<Verbosity>> = const { Cell::new(None) };

    /// The data that the innermost branch has read in its current poll.
    static READ: Cell<Option<SocketRead>> = const { Cell::new(None) };

    static WITNESSES: RefCell<BTreeMap<&'static Location<'static>, u32>> =
        const { RefCell::new(BTreeMap::new()) };
}

/// Makes the branches on this thread follow their futures.
pub(crate) fn follow_branches(verbosity: Verbosity) {
    REPLAY.set(Some(verbosity).filter(|verbosity| *verbosity != Verbosity::Behavior));
}

/// Notes that the running code has consumed data of a socket.
pub(crate) fn on_read(read: SocketRead) {
    READ.set(merged(READ.take(), Some(read)));
}

/// Adds up two reads. Of several sockets, only the last is kept.
fn merged(earlier: Option<SocketRead>, later: Option<SocketRead>) -> Option<SocketRead> {
    let Some(mut later) = later else {
        return earlier;
    };
    let same = earlier.filter(|earlier| earlier.endpoint == later.endpoint);
    later.len += same.map_or(0, |earlier| earlier.len);
    Some(later)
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
    read: Option<SocketRead>,
    witness: Option<Witness>,
}

impl Branch {
    /// Creates the observer of a future of the type `F`. `construct` names the caller in reports.
    #[inline]
    #[must_use]
    pub fn new<F>(construct: &'static str, location: &'static Location<'static>) -> Self {
        let follow = |verbosity| Followed::new(construct, location, type_name::<F>(), verbosity);
        Self(REPLAY.get().map(follow).map(AssertUnwindSafe))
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
        let outer = READ.take();
        let polled = match followed.waker(context.waker()) {
            Some(waker) => poll(&mut Context::from_waker(waker)),
            None => poll(context),
        };
        let own = READ.take();
        followed.read = merged(followed.read.take(), own.clone());
        READ.set(merged(outer, own));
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
    ) -> Box<Self> {
        let pointer = future.strip_prefix("core::pin::Pin<").unwrap_or(future);
        let is_borrowed = pointer.starts_with("&mut ");
        let is_within_limit = || {
            WITNESSES.with_borrow_mut(|counts| {
                let count = counts.entry(location).or_default();
                *count = count.saturating_add(1);
                *count <= WITNESSES_MAX
            })
        };
        Box::new(Self {
            construct,
            location,
            is_borrowed,
            // A future may react to another waker. If that changes the run, the next replay has none.
            needs_witness: is_borrowed && verbosity == Verbosity::All && is_within_limit(),
            read: None,
            witness: None,
        })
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
        let read = self.read.filter(|_| !self.is_borrowed);
        let place = self.witness.and_then(Witness::leave);
        if read.is_none() && place.is_none() {
            return;
        }
        with_state(&runtime.0, |state, now| {
            let site = state.locations.label(self.location);
            let construct = format!("{} at {site}", self.construct);
            if let Some((task, place)) = current_task().zip(place) {
                (runtime.0.shared.inspections.places).add(task, construct, place);
            } else if let Some(read) = read {
                let event = ProgramEvent::DroppedRead { construct, read };
                annotate(state, now, runtime.0.node, || event);
            }
        });
    }
}
