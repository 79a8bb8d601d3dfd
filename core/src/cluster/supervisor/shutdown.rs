//! The driver of the rounds in `closing.rs`, while the node's other processes still run.

use super::closing::{Casts, Closing};
use super::directory::Directory;
use super::record;
use crate::cluster::messaging::Hub;
use crate::failure::Severity;
use crate::runtime::{Clock as _, Identity as _};
use crate::store::{Compare, Operation, Reserve, Revision, Transaction};

impl Directory {
    /// Runs the first round, or waits for the current one.
    pub(in crate::cluster) async fn close(&self) {
        if self.view.lock().closing.began_at().is_none() {
            let now = self.runtime().now();
            self.change(|view| view.closing.begin(now));
        }
        self.until(|view| view.closing.due_round().is_none()).await;
    }

    /// Runs the further rounds.
    pub(in crate::cluster) async fn close_again(&self, hub: &Hub) {
        let runtime = self.runtime();
        for pauses in 0..u32::MAX {
            self.close().await;
            let now = runtime.now();
            let backlog = hub.outbox.backlog(None);
            let casts = if !backlog.has_casts {
                Casts::None
            } else if backlog.awaits_handover {
                Casts::AwaitHandover
            } else {
                Casts::Queued
            };
            let pause = self
                .view
                .lock()
                .closing
                .pause(now, casts, self.limits, pauses);
            let Some(pause) = pause else { return };
            runtime.sleep(pause).await;
            self.change(|view| view.closing.next_round());
        }
    }

    /// Waits for a suspension, and runs its rounds, unless the stop of this node does.
    pub(super) async fn close_when_suspended(&self, hub: &Hub) {
        self.until(|view| view.is_suspended).await;
        let runtime = self.runtime();
        runtime.attest_mode(format_args!("the host finds the cluster suspended"));
        if !self.is_stopping() {
            self.close_again(hub).await;
        }
    }

    /// Forgets the rounds of a suspension.
    pub(super) fn reopen(&self) {
        let mut view = self.view.lock();
        if !self.is_stopping() {
            view.closing = Closing::default();
        }
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.node().stopping().limit().is_some()
    }

    /// Returns `true` if the outbox has dropped a message since the first round began, or may yet.
    pub(super) fn loses_casts(&self, hub: &Hub) -> bool {
        let began_at = self.view.lock().closing.began_at();
        let backlog = hub.outbox.backlog(None);
        backlog.has_casts || began_at.is_some() && backlog.lost_at >= began_at
    }

    /// Marks the loss of queued messages, for the voter that waits for this suspended host.
    pub(super) async fn mark_queued_casts(&self) {
        let key = record::lost_key(self.runtime().node());
        let mut earlier = (Revision::NONE, "".into());
        // An earlier mark may name a child whose loss a drain must still return. If the second
        // attempt fails too, another mark was written during the suspension.
        for _ in 0..2 {
            let mark = Transaction::when([Compare::mod_revision(&key, earlier.0)])
                .then([Operation::put(&key, earlier.1)])
                .otherwise([Operation::read(&key)]);
            let marking = self.store().transact_with_reserve(Reserve::Records, mark);
            let done = match marking.await {
                Ok(done) if done.succeeded => return,
                Ok(done) => done,
                Err(error) => return self.node().failure(error).report(Severity::Warning),
            };
            earlier = match done.readings().find_map(|reading| reading.entries.first()) {
                Some(mark) => (mark.mod_revision, mark.value.clone()),
                None => (Revision::NONE, "".into()),
            };
        }
    }
}
