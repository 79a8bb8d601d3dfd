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
pub(super) type Listener = LocalKey<RefCell<Option<Dispatch>>>;

/// Calls `act`, which polls the engine, with the engine's logging suppressed. Every call
/// must pass the same `listener`.
pub(crate) fn without_engine_log<T>(listener: &'static Listener, act: impl FnOnce() -> T) -> T {
    let is_wanted = || tracing::event_enabled!(target: "openraft", Level::DEBUG);
    if !super::is_heard() || listener.with_borrow(Option::is_some) || is_wanted() {
        return act();
    }
    static FILTER: OnceLock<Dispatch> = OnceLock::new();
    let filter = FILTER.get_or_init(|| Dispatch::new(Filter(listener)));
    listener.set(Some(get_default(Dispatch::clone)));
    let _restore = Restore(listener);
    with_default(filter, act)
}

/// Clears the saved subscriber, even if the poll panics.
struct Restore(&'static Listener);

impl Drop for Restore {
    fn drop(&mut self) {
        self.0.set(None);
    }
}

/// A subscriber that forwards everything except the engine's events and spans.
struct Filter(&'static Listener);

impl Filter {
    /// Calls the saved subscriber. Returns `None` if the engine is not being polled.
    fn ask<T>(&self, ask: impl FnOnce(&Dispatch) -> T) -> Option<T> {
        self.0.with_borrow(|listener| listener.as_ref().map(ask))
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
        !is_engine && self.ask(|listener| listener.enabled(metadata)) == Some(true)
    }

    fn event(&self, event: &Event<'_>) {
        self.ask(|listener| listener.event(event));
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        let id = self.ask(|listener| listener.new_span(span));
        id.unwrap_or_else(|| Id::from_u64(1))
    }

    fn record(&self, span: &Id, values: &Record<'_>) {
        self.ask(|listener| listener.record(span, values));
    }

    fn record_follows_from(&self, span: &Id, follows: &Id) {
        self.ask(|listener| listener.record_follows_from(span, follows));
    }

    fn enter(&self, span: &Id) {
        self.ask(|listener| listener.enter(span));
    }

    fn exit(&self, span: &Id) {
        self.ask(|listener| listener.exit(span));
    }

    fn clone_span(&self, span: &Id) -> Id {
        let id = self.ask(|listener| listener.clone_span(span));
        id.unwrap_or_else(|| span.clone())
    }

    fn try_close(&self, span: Id) -> bool {
        self.ask(|listener| listener.try_close(span)) == Some(true)
    }
}
