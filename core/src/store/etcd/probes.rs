//! Probes of the members that serve watches.
//!
//! A watch is silent if nothing changes, but also if its member hangs or the cluster was
//! restored to an earlier revision. A linearizable read distinguishes these cases.

use std::sync::Arc;
use std::time::Duration;

use super::engine::first_of;
use super::revisions::Revisions;
use super::wire::Wire;
use crate::runtime::{BoxFuture, Clock, Timestamp, timeout};
use crate::store::clock::AnyClock;
use crate::store::{KeyRange, Read, Revision};
use crate::sync::{Mutex, Notify, either, first};

/// The time between two probes of a member, regardless of its number of watches.
const INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone, Default)]
struct Member {
    next_probe_at: Timestamp,
    timeouts: u64,
}

/// The probes of all members. They are sent by the watches that are waiting for changes.
pub(super) struct Probes {
    clock: AnyClock,
    wire: Arc<dyn Wire>,
    revisions: Arc<Revisions>,
    limit: Duration,
    members: Mutex<Vec<Member>>,
    timed_out: Notify,
}

impl Probes {
    pub(super) fn new(
        clock: AnyClock,
        wire: Arc<dyn Wire>,
        revisions: Arc<Revisions>,
        limit: Duration,
    ) -> Self {
        let members = vec![Member::default(); wire.endpoints().max(1)];
        Self {
            clock,
            wire,
            revisions,
            limit,
            members: Mutex::new(members),
            timed_out: Notify::default(),
        }
    }

    /// Completes when a watch of `range` must leave `endpoint`, because a probe timed out or
    /// a restore was detected.
    pub(super) fn until_unusable(
        self: &Arc<Self>,
        endpoint: usize,
        range: &KeyRange,
    ) -> BoxFuture<'static, ()> {
        let probes = self.clone();
        // No key is this old, so the response contains no value.
        let read = Read::new(first_of(range)).created_until(Revision::FIRST);
        Box::pin(async move {
            let timeouts = || probes.members.lock()[endpoint].timeouts;
            let before = timeouts();
            let has_alternative = probes.wire.endpoints() > 1;
            let hung = probes
                .timed_out
                .until(|| has_alternative && timeouts() != before);
            let hung = first(hung, probes.run(endpoint, read));
            either(probes.revisions.restored.wait(), hung).await;
        })
    }

    /// Sends each probe of a member that no other watch has sent.
    async fn run(&self, endpoint: usize, read: Read) {
        loop {
            if self.claim(endpoint) {
                let probe = self.revisions.range(&*self.wire, endpoint, read.clone());
                // Errors are ignored: a member that responds can also terminate its watches.
                if timeout(&self.clock, self.limit, probe).await.is_err() {
                    self.members.lock()[endpoint].timeouts += 1;
                    self.timed_out.notify_all();
                }
            }
            let next_probe_at = self.members.lock()[endpoint].next_probe_at;
            self.clock.sleep_until(next_probe_at).await;
        }
    }

    /// Returns `true` if a probe is due, which the caller must then send.
    fn claim(&self, endpoint: usize) -> bool {
        let now = self.clock.now();
        let member = &mut self.members.lock()[endpoint];
        let is_due = now >= member.next_probe_at;
        if is_due {
            member.next_probe_at = now + INTERVAL;
        }
        is_due
    }
}
