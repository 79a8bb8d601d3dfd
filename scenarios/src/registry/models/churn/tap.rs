//! A way to run calls between two steps of a replica's incremental work, which takes no time.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use steadfast::registry::replicated::{ManualFeed, ManualReader, MemberFeed, MemberUpdate};
use steadfast::registry::{Query, Registry};

use crate::common::Mutex;
use crate::registry::workload::exerciser::SCOPES;

/// A membership feed that wakes its waiters whenever the driver polls it, as it does at each step.
#[derive(Clone, Default)]
pub(super) struct Tap {
    pub(super) feed: ManualFeed,
    waiters: Arc<Mutex<Vec<Waker>>>,
}

struct Reader(ManualReader, Tap);

impl MemberFeed for Reader {
    fn poll_next(&mut self, task: &mut Context<'_>) -> Poll<MemberUpdate> {
        self.1.waiters.lock().drain(..).for_each(Waker::wake);
        self.0.poll_next(task)
    }
}

impl Tap {
    pub(super) fn reader(&self) -> impl MemberFeed + use<> {
        Reader(self.feed.reader(), self.clone())
    }

    /// Waits until a snapshot is partly applied or, if `accepts_any`, until a name changes.
    pub(super) async fn activity(&self, registry: &Registry, accepts_any: bool) {
        let watch = registry.watch(SCOPES[0].0, Query::all());
        let mut watch = watch.ok().filter(|_| accepts_any);
        watch.iter_mut().for_each(|watch| drop(watch.try_next()));
        poll_fn(|task| {
            let visible = SCOPES
                .iter()
                .flat_map(|scope| registry.count(scope.0, &Query::all()));
            if visible.sum::<usize>() < registry.health().entries {
                return Poll::Ready(());
            }
            self.waiters.lock().push(task.waker().clone());
            watch.as_mut().map_or(Poll::Pending, |watch| {
                pin!(watch.next()).poll(task).map(drop)
            })
        })
        .await;
    }
}
