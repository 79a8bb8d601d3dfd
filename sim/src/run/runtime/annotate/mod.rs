//! Collects [annotations](crate::trace::annotation) during the replay of a run.

mod subscriber;

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use steadfast::runtime::NodeId;
use tracing::Dispatch;
use tracing::dispatcher::{DefaultGuard, set_default};
use tracing::subscriber::NoSubscriber;

use self::subscriber::LogSubscriber;
use super::ownership::census_run::CensusRun;
use super::{SimRuntime, State};
use crate::run::os::SharedList;
use crate::trace::annotation::{Annotation, Level, ProgramEvent, Source};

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
}

/// The destination of a run's annotations.
pub(crate) struct Annotator {
    list: Arc<SharedList<Annotation>>,
    bytes: usize,
}

impl Annotator {
    /// Returns the annotator of the run that starts on this thread, if it has one.
    pub(super) fn take() -> Option<Self> {
        NEXT.take()
    }

    fn push(&mut self, mut annotation: Annotation) {
        let is_detail = if let ProgramEvent::Log(log) = &annotation.event {
            log.level < Level::Info
        } else {
            matches!(
                annotation.event,
                ProgramEvent::Wrote { .. } | ProgramEvent::Read { .. }
            )
        };
        let before = self.bytes;
        if before >= BYTES_MAX || is_detail && before >= DETAILS_BYTES_MAX {
            return;
        }
        // A failed write may have left part of an entry, which no other can follow.
        self.bytes += self.list.push(&annotation).unwrap_or(BYTES_MAX);
        let limits = [
            (BYTES_MAX, "events"),
            (DETAILS_BYTES_MAX, "traffic and debug events"),
        ];
        let reached = limits
            .iter()
            .find(|(limit, _)| before < *limit && *limit <= self.bytes);
        if let Some((limit, what)) = reached {
            let text = format!(
                "the logs have reached {} MiB, so later {what} are omitted",
                limit >> 20
            );
            annotation.event = ProgramEvent::Truncated(text);
            drop(self.list.push(&annotation));
        }
    }
}

/// Calls `run`, which executes one plan on this thread, and appends its annotations to `list`.
pub(crate) fn collect_annotations<T>(
    list: Arc<SharedList<Annotation>>,
    verbosity: Verbosity,
    run: impl FnOnce() -> T,
) -> T {
    NEXT.set(Some(Annotator { list, bytes: 0 }));
    // With only one subscriber, `tracing` would cache the interest of any default that the program sets.
    let _second = Dispatch::new(NoSubscriber::new());
    if verbosity != Verbosity::Off {
        SUBSCRIBER.set(Some(Dispatch::new(LogSubscriber::new(verbosity))));
    }
    let _subscriber = enter_subscriber();
    run()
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
    if state.census_run.as_ref().is_some_and(CensusRun::has_begun)
        && !matches!(event, ProgramEvent::Task(_) | ProgramEvent::Count { .. })
    {
        return;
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
    if instance.is_alive()
        && let Some(mut state) = instance.shared.try_lock()
    {
        annotate(&mut state, now, instance.node, event);
    }
}
