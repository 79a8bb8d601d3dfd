//! Suppresses the consensus engine's log output unless it is explicitly enabled.
//!
//! The engine is an external crate that logs to the thread's default subscriber. While it
//! is polled, a filtering subscriber is installed that forwards everything except the
//! engine's own output.

use std::cell::RefCell;
use std::sync::OnceLock;
use std::thread::LocalKey;

use tracing::dispatcher::{get_default, with_default};
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::Interest;
use tracing::{Dispatch, Event, Level, Metadata, Subscriber};

/// The thread's original subscriber, saved while the engine is polled.
pub(super) type SavedSubscriber = LocalKey<RefCell<Option<Dispatch>>>;

/// Calls `poll`, which polls the engine, with the engine's logging suppressed. Every call
/// must pass the same `saved`.
pub(crate) fn without_engine_log<T>(
    saved: &'static SavedSubscriber,
    poll: impl FnOnce() -> T,
) -> T {
    let is_wanted = || tracing::event_enabled!(target: "openraft", Level::DEBUG);
    if !super::is_enabled() || saved.with_borrow(Option::is_some) || is_wanted() {
        return poll();
    }
    static FILTER: OnceLock<Dispatch> = OnceLock::new();
    let filter = FILTER.get_or_init(|| Dispatch::new(Filter(saved)));
    saved.set(Some(get_default(Dispatch::clone)));
    let _restore = Restore(saved);
    with_default(filter, poll)
}

/// Clears the saved subscriber, even if the poll panics.
struct Restore(&'static SavedSubscriber);

impl Drop for Restore {
    fn drop(&mut self) {
        self.0.set(None);
    }
}

/// A subscriber that forwards everything except the engine's events and spans.
struct Filter(&'static SavedSubscriber);

impl Filter {
    /// Calls the saved subscriber. Returns `None` if the engine is not being polled.
    fn forward<T>(&self, forward: impl FnOnce(&Dispatch) -> T) -> Option<T> {
        self.0.with_borrow(|saved| saved.as_ref().map(forward))
    }
}

impl Subscriber for Filter {
    /// Registers no interest, so that the filter adds no cost to callsites that other
    /// subscribers disable.
    fn register_callsite(&self, _: &'static Metadata<'static>) -> Interest {
        Interest::never()
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::OFF)
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let is_engine = metadata.target().starts_with("openraft");
        !is_engine && self.forward(|saved| saved.enabled(metadata)) == Some(true)
    }

    fn event(&self, event: &Event<'_>) {
        self.forward(|saved| saved.event(event));
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        let id = self.forward(|saved| saved.new_span(span));
        id.unwrap_or_else(|| Id::from_u64(1))
    }

    fn record(&self, span: &Id, values: &Record<'_>) {
        self.forward(|saved| saved.record(span, values));
    }

    fn record_follows_from(&self, span: &Id, follows: &Id) {
        self.forward(|saved| saved.record_follows_from(span, follows));
    }

    fn enter(&self, span: &Id) {
        self.forward(|saved| saved.enter(span));
    }

    fn exit(&self, span: &Id) {
        self.forward(|saved| saved.exit(span));
    }

    fn clone_span(&self, span: &Id) -> Id {
        let id = self.forward(|saved| saved.clone_span(span));
        id.unwrap_or_else(|| span.clone())
    }

    fn try_close(&self, span: Id) -> bool {
        self.forward(|saved| saved.try_close(span)) == Some(true)
    }
}
