//! A `tracing` subscriber that captures events.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::sync::{Arc, MutexGuard};

use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

use crate::sync::Mutex;

/// One captured event. Displayed as its target, followed by `name=value` for each field.
#[derive(Debug)]
pub(crate) struct LogLine {
    pub(crate) level: Level,
    pub(crate) target: &'static str,
    pub(crate) fields: BTreeMap<&'static str, String>,
    text: String,
}

impl Visit for LogLine {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        write!(self.text, " {}={value:?}", field.name()).unwrap();
        self.fields.insert(field.name(), format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.record_debug(field, &value);
        self.fields.insert(field.name(), value.to_owned());
    }
}

impl fmt::Display for LogLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.target, self.text)
    }
}

/// The events captured so far.
#[derive(Clone)]
pub(crate) struct Log {
    level: Level,
    target: &'static str,
    lines: Arc<Mutex<Vec<LogLine>>>,
}

impl Log {
    /// Runs `body`, capturing this thread's events at `level` or above whose target starts
    /// with `target`. Returns the lines that `body` leaves in the log.
    pub(crate) fn capture(
        level: Level,
        target: &'static str,
        body: impl FnOnce(&Self),
    ) -> Vec<LogLine> {
        let log = Self {
            level,
            target,
            lines: Arc::default(),
        };
        tracing::subscriber::with_default(log.clone(), || body(&log));
        std::mem::take(&mut *log.lines())
    }

    pub(crate) fn lines(&self) -> MutexGuard<'_, Vec<LogLine>> {
        self.lines.lock()
    }
}

impl Subscriber for Log {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let is_selected = metadata.target().starts_with(self.target);
        is_selected && metadata.is_event() && *metadata.level() <= self.level
    }

    fn event(&self, event: &Event<'_>) {
        let mut line = LogLine {
            level: *event.metadata().level(),
            target: event.metadata().target(),
            fields: BTreeMap::new(),
            text: String::new(),
        };
        event.record(&mut line);
        self.lines().push(line);
    }

    fn new_span(&self, _span: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _span: &Id, _values: &Record<'_>) {}
    fn record_follows_from(&self, _span: &Id, _follows: &Id) {}
    fn enter(&self, _span: &Id) {}
    fn exit(&self, _span: &Id) {}
}
