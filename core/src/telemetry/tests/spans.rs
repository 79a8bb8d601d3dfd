//! Tests of the spans that subscribers receive.

use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata, Subscriber};

use crate::coordination::{self, Coordinator, CoordinatorOptions, SessionOptions};
use crate::process::ProcessSpec;
use crate::store::{LocalOptions, LocalStore};
use crate::testing::run;

const LIMIT: Duration = Duration::from_secs(5);

/// The human-readable name of a span.
#[derive(Default)]
struct Name(String);

impl Visit for Name {
    fn record_debug(&mut self, _: &Field, _: &dyn fmt::Debug) {}

    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "otel.name" {
            value.clone_into(&mut self.0);
        }
    }
}

/// Records when spans open and close.
#[derive(Clone, Default)]
struct Spans(Arc<Mutex<(Vec<String>, Vec<String>)>>);

impl Subscriber for Spans {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target() == "steadfast::span"
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        let mut name = Name::default();
        span.record(&mut name);
        let mut seen = self.0.lock().unwrap();
        seen.0
            .push(format!("{}: {}", span.metadata().name(), name.0));
        Id::from_u64(seen.0.len() as u64)
    }

    fn try_close(&self, span: Id) -> bool {
        let mut seen = self.0.lock().unwrap();
        let index = usize::try_from(span.into_u64()).unwrap() - 1;
        let name = seen.0[index].clone();
        seen.1.push(name);
        true
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn event(&self, _: &Event<'_>) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

#[test]
fn processes_requests_and_locks_have_spans_for_their_lifetime() {
    let spans = Spans::default();
    let seen = spans.clone();
    let has = |ended: bool, name: &str| {
        let seen = seen.0.lock().unwrap();
        let spans = if ended { &seen.1 } else { &seen.0 };
        spans.iter().any(|span| span == name)
    };
    tracing::subscriber::with_default(spans, || {
        run(0, async |node| {
            let worker = node.start(ProcessSpec::new("worker"), |_context| async {});
            node.exited(worker.unwrap()).await;
            assert!(has(true, "process: worker"));

            let store = LocalStore::start(&node, "store", LocalOptions::default()).unwrap();
            let options = CoordinatorOptions::default();
            let coordinator = Coordinator::start(&node, "coordination", store, options);
            let coordinator = coordinator.await.unwrap();
            let session = coordinator.session(SessionOptions::default());
            let session = session.await.unwrap();
            let mutex = coordination::Mutex::new(&session, "archive");
            let held = mutex.lock(LIMIT).await.unwrap();
            assert!(has(true, "store: transact") && has(true, "acquire: acquire archive"));
            assert!(has(false, "hold: hold archive") && !has(true, "hold: hold archive"));
            held.release().await.unwrap();
            assert!(has(true, "hold: hold archive"));
            assert!(node.stop(LIMIT).await);
        });
    });
}
