//! Collects [annotations](crate::trace::annotation) during the replay of a run.

mod behavior;
pub(super) mod library;
mod subscriber;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use steadfast_base::runtime::NodeId;
use tracing::Dispatch;
use tracing::dispatcher::{DefaultGuard, set_default};
use tracing::subscriber::NoSubscriber;

use self::subscriber::LogSubscriber;
use super::ownership::{follow_branches, on_read};
use super::{SimRuntime, State};
use crate::run::os::SharedList;
use crate::trace::annotation::{Annotation, ProgramEvent, SocketRead, Source};

pub(super) use behavior::{annotate_caller, annotate_for_snapshot};

/// The size of a run's annotations, in bytes, from which details are omitted.
const DETAILS_BYTES_MAX: usize = 24 << 20;

/// The size from which all are omitted.
const BYTES_MAX: usize = 48 << 20;

thread_local! {
    /// The destination of the next run on this thread.
    static NEXT: Cell<Option<Annotator>> = const { Cell::new(None) };

    static SUBSCRIBER: RefCell<Option<Dispatch>> = const { RefCell::new(None) };
}

/// The part of the program's `tracing` calls that a replay evaluates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verbosity {
    All,
    /// Events from the level `INFO` on, without spans.
    Info,
    Off,
    /// Like `All`, with the annotations of a snapshot in place of those of a report.
    Behavior,
}

/// The annotations that are still collected. The scope of a run only narrows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scope {
    All,
    /// All but the [details](ProgramEvent::is_detail).
    WithoutDetails,
    /// Only those that a snapshot shows.
    Behavior,
    Nothing,
}

impl Scope {
    fn includes(self, event: &ProgramEvent) -> bool {
        match self {
            Self::All => true,
            Self::WithoutDetails => !event.is_detail(),
            Self::Behavior => matches!(event, ProgramEvent::Log(_) | ProgramEvent::Snapshot(_)),
            Self::Nothing => false,
        }
    }
}

/// The destination of a run's annotations. It is the only writer of its list.
pub(crate) struct Annotator {
    list: Arc<SharedList<Annotation>>,
    /// The size of the list's complete entries.
    bytes: usize,
    scope: Scope,
    /// The Rust types of the cluster actors that have an annotation with their `NAME`.
    actor_types: BTreeSet<&'static str>,
}

impl Annotator {
    const fn new(list: Arc<SharedList<Annotation>>) -> Self {
        Self {
            list,
            bytes: 0,
            scope: Scope::All,
            actor_types: BTreeSet::new(),
        }
    }

    /// Returns the annotator of the run that starts on this thread, if it has one.
    pub(super) fn take() -> Option<Self> {
        NEXT.take()
    }

    fn push(&mut self, annotation: Annotation) {
        if !self.scope.includes(&annotation.event) {
            return;
        }
        match self.list.push(&annotation) {
            Ok(len) => self.bytes += len,
            Err(error) => return self.on_write_error(annotation, &error),
        }
        let reached = |limit: usize, omitted: &str| {
            let limit = limit >> 20;
            format!("the logs have reached {limit} MiB, so later {omitted} are omitted")
        };
        if self.bytes >= BYTES_MAX {
            self.narrow(Scope::Nothing, annotation, reached(BYTES_MAX, "events"));
        } else if self.bytes >= DETAILS_BYTES_MAX && self.scope == Scope::All {
            let reason = reached(DETAILS_BYTES_MAX, "traffic and debug events");
            self.narrow(Scope::WithoutDetails, annotation, reason);
        }
    }

    /// Ends the collection, and records the cause if the list still has room for it.
    fn on_write_error(&mut self, failed: Annotation, error: &io::Error) {
        self.scope = Scope::Nothing;
        // The write may have left part of an entry, after which no other could be decoded.
        if self.list.truncate(self.bytes).is_ok() {
            let reason = format!(
                "cannot write the logs to the temporary directory, so later events are omitted: {error}"
            );
            self.narrow(Scope::Nothing, failed, reason);
        }
    }

    /// Narrows the scope, and records the reason at the position of `last`.
    fn narrow(&mut self, scope: Scope, last: Annotation, reason: String) {
        self.scope = scope;
        let event = ProgramEvent::Truncated(reason);
        match self.list.push(&Annotation { event, ..last }) {
            Ok(len) => self.bytes += len,
            Err(_) => self.scope = Scope::Nothing,
        }
    }
}

/// Calls `run`, which executes one plan on this thread, and appends its annotations to `list`.
/// The subscriber stays installed afterwards, so the thread must not be reused.
pub(crate) fn collect_annotations<T>(
    list: Arc<SharedList<Annotation>>,
    verbosity: Verbosity,
    run: impl FnOnce() -> T,
) -> T {
    let mut annotator = Annotator::new(list);
    if verbosity == Verbosity::Behavior {
        annotator.scope = Scope::Behavior;
    }
    NEXT.set(Some(annotator));
    follow_branches(verbosity);
    let _second = second_dispatcher();
    if verbosity != Verbosity::Off {
        SUBSCRIBER.set(Some(Dispatch::new(LogSubscriber::new(verbosity))));
    }
    let _subscriber = enter_subscriber();
    run()
}

/// Returns a dispatcher to hold during a run. With only one, `tracing` caches the interest of the
/// current default in a callsite, so a default that the program sets could disable it for ours.
fn second_dispatcher() -> Dispatch {
    Dispatch::new(NoSubscriber::new())
}

/// Makes the tasks on this thread report their warnings, until it ends. Returns a [`second_dispatcher`].
pub(crate) fn install_log_subscriber() -> Dispatch {
    let second = second_dispatcher();
    SUBSCRIBER.with_borrow_mut(|subscriber| {
        subscriber.get_or_insert_with(|| Dispatch::new(LogSubscriber::new(Verbosity::Info)));
    });
    second
}

/// In a replay, makes its subscriber the default again, which the program may have replaced.
pub(super) fn enter_subscriber() -> Option<DefaultGuard> {
    SUBSCRIBER.with_borrow(|subscriber| subscriber.as_ref().map(set_default))
}

/// Adds an annotation for the code that is running on `host`, if the run collects them.
#[inline]
pub(crate) fn annotate(
    state: &mut State,
    now: u64,
    host: NodeId,
    event: impl FnOnce() -> ProgramEvent,
) {
    if state.annotator.is_some() && !state.journal.is_closed() {
        let source = super::ownership::source(state, host, super::ownership::current_task());
        annotate_as(state, now, source, event());
    }
}

/// Adds an annotation, even after the end of the run.
pub(super) fn annotate_as(state: &mut State, time: u64, source: Source, event: ProgramEvent) {
    // The repetitions of a census run would bury the test's own run.
    if state.journal.ownership.is_repeating()
        && !matches!(event, ProgramEvent::Task(_) | ProgramEvent::Count { .. })
    {
        return;
    }
    if let ProgramEvent::Read {
        endpoint,
        ref peer,
        len,
        ..
    } = event
    {
        let peer = peer.clone();
        on_read(SocketRead {
            endpoint,
            peer,
            len,
        });
    }
    let index = state.journal.records();
    if let Some(annotator) = &mut state.annotator {
        annotator.push(Annotation {
            index,
            time,
            source,
            event,
        });
    }
}

/// Like [`annotate`], for code that does not hold the world's lock.
pub(crate) fn annotate_node(runtime: &SimRuntime, event: impl FnOnce() -> ProgramEvent) {
    let instance = &runtime.0;
    let now = instance.shared.now();
    // A destructor may log while the simulator holds the lock, so waiting for it could deadlock.
    if instance.is_alive()
        && let Some(mut state) = instance.shared.try_lock()
    {
        annotate(&mut state, now, instance.node, event);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn started() -> Annotation {
        Annotation {
            index: 0,
            time: 0,
            source: Source {
                node: None,
                name: "client".into(),
                task: None,
            },
            event: ProgramEvent::Started,
        }
    }

    #[test]
    fn failed_write_is_replaced_by_its_cause_and_ends_the_collection() {
        let list = Arc::new(SharedList::new().unwrap());
        let mut annotator = Annotator::new(list.clone());
        annotator.push(started());
        // These bytes stand for those that the failed write has left.
        list.push(&started()).unwrap();
        annotator.on_write_error(started(), &io::Error::other("no space"));
        annotator.push(started());
        let annotations = list.read().unwrap();
        assert_eq!(annotations.len(), 2);
        let reason = annotations[1].to_string();
        assert!(reason.ends_with("omitted: no space"), "{reason}");
    }
}
