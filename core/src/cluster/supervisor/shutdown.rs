//! The handover of a stopping node's children, while its other processes still run.
//!
//! Children depend on workers, local actors and each other, and these depend on children, so no
//! fixed order suits all of them. A *round* hands over the instances that run at its beginning. If a
//! process of this node then sends to a child that no other node can run, the host starts it again,
//! until the next round.
//!
//! A suspended host takes the same rounds, but starts only the children that other children need.

use std::time::Duration;

use super::directory::Directory;
use super::record;
use super::view::{Closing, View};
use crate::cluster::messaging::Hub;
use crate::failure::Severity;
use crate::runtime::{Clock as _, Identity as _};
use crate::store::{Compare, Operation, Reserve, Revision, Transaction};

/// The number of consecutive rounds after which children that keep each other busy are left to the
/// exit of the host.
const ROUNDS_MAX: usize = 8;
/// The time within which waiting senders reach a child that has started.
const DELIVERY_TIME: Duration = Duration::from_millis(100);

impl Directory {
    /// Runs the first round, or waits for the current one.
    pub(in crate::cluster) async fn close(&self) {
        if self.view.lock().closing.round == 0 {
            self.begin_round();
        }
        self.end_of_round().await;
    }

    /// Runs rounds until no child is started again.
    pub(in crate::cluster) async fn close_again(&self, hub: &Hub) {
        for _ in 0..ROUNDS_MAX {
            let has_restarted = self.view.lock().closing.has_restarted;
            if !has_restarted && !hub.outbox.holds_casts() {
                return;
            }
            self.runtime().sleep(DELIVERY_TIME).await;
            self.begin_round();
            self.end_of_round().await;
        }
    }

    /// Waits for a suspension, and runs its rounds, unless the stop of this node does.
    pub(super) async fn close_when_suspended(&self, hub: &Hub) {
        self.until(|view| view.is_suspended).await;
        let runtime = self.runtime();
        runtime.attest_mode(format_args!("the host finds the cluster suspended"));
        if !self.is_stopping() {
            self.close().await;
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
        let began_at = self.view.lock().closing.began_at;
        hub.outbox.holds_casts() || began_at.is_some_and(|time| hub.outbox.has_lost_since(time))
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
            let done = match self
                .store()
                .transact_with_reserve(Reserve::Records, mark)
                .await
            {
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

    fn begin_round(&self) {
        let now = self.runtime().now();
        self.change(|view| {
            view.closing.began_at.get_or_insert(now);
            view.closing.round += 1;
            view.closing.has_restarted = false;
        });
    }

    /// Returns when the round is complete, or the host has given up its lease.
    async fn end_of_round(&self) {
        let is_over =
            |view: &View| view.changed.is_none() || view.closing.completed == view.closing.round;
        self.until(is_over).await;
    }
}
