//! An etcd transport with one planted bug.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use steadfast::runtime::{Identity as _, timeout};
use steadfast::store::etcd::{Call, Wire, WireError, WireEvent, WireWatch};
use steadfast::store::{
    Consistency, Granted, KeyRange, LeaseId, LeaseInfo, Read, Reading, Revision, Transacted,
    Transaction,
};
use steadfast_sim::SimRuntime;
use steadfast_sim::etcd::MemberWire;

use crate::common::forward;
use crate::store::scenarios::registers::WireWrapper;

/// Timeout of a write under the `RepeatsWrites` bug.
const WRITE_TIMEOUT: Duration = Duration::from_millis(60);

/// A bug planted in the transport.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WireBug {
    /// Reports a slow or lost write as not accepted, so that the engine retries it on the
    /// next member.
    RepeatsWrites,
    /// Reads locally from the member on its own node, which may be partitioned. It reports
    /// the highest revision seen, because the engine would treat a lower one as a restore.
    ReadsNearby,
    /// Starts every watch at the current revision, including one that resumes on another
    /// member.
    ForgetsRevision,
}

/// A wrapper that adds one bug to the correct transport.
#[derive(Debug)]
struct BrokenWire {
    runtime: SimRuntime,
    wire: MemberWire<SimRuntime>,
    bug: WireBug,
    highest: Highest,
}

/// The highest revision in any response.
#[derive(Debug, Clone, Default)]
struct Highest(Arc<AtomicU64>);

impl Highest {
    /// Records a revision and returns the highest one.
    fn raise(&self, revision: Revision) -> Revision {
        revision.max(Revision(self.0.fetch_max(revision.0, Ordering::Relaxed)))
    }
}

/// A watch that records the revisions of its changes.
struct RecordingWatch(Box<dyn WireWatch>, Highest);

impl WireWatch for RecordingWatch {
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Result<WireEvent, WireError>> {
        let event = self.0.poll_next(context);
        if let Poll::Ready(Ok(WireEvent::Changes(changes))) = &event
            && let Some(last) = changes.last()
        {
            self.1.raise(last.revision);
        }
        event
    }
}

impl WireWrapper for WireBug {
    fn wrap(&self, runtime: SimRuntime, wire: MemberWire<SimRuntime>) -> Arc<dyn Wire> {
        Arc::new(BrokenWire {
            runtime,
            wire,
            bug: *self,
            highest: Highest::default(),
        })
    }
}

impl Wire for BrokenWire {
    forward! {
        wire;
        fn endpoints(&self) -> usize;
        fn lease_grant(&self, endpoint: usize, lease: Option<LeaseId>, ttl: Duration)
            -> Call<'_, Granted>;
        fn lease_keep_alive(&self, endpoint: usize, lease: LeaseId) -> Call<'_, Duration>;
        fn lease_revoke(&self, endpoint: usize, lease: LeaseId) -> Call<'_, Revision>;
        fn lease_time_to_live(&self, endpoint: usize, lease: LeaseId) -> Call<'_, LeaseInfo>;
        fn lease_leases(&self, endpoint: usize) -> Call<'_, Vec<LeaseId>>;
        fn compact(&self, endpoint: usize, revision: Revision) -> Call<'_, ()>;
    }

    fn range(&self, endpoint: usize, read: Read) -> Call<'_, Reading> {
        match self.bug {
            WireBug::RepeatsWrites | WireBug::ForgetsRevision => self.wire.range(endpoint, read),
            WireBug::ReadsNearby => Box::pin(async move {
                let near = self.runtime.node().0.saturating_sub(1) as usize;
                let local = read.consistency(Consistency::Local);
                let mut reading = self.wire.range(near, local).await?;
                reading.revision = self.highest.raise(reading.revision);
                Ok(reading)
            }),
        }
    }

    fn txn(&self, endpoint: usize, transaction: Transaction) -> Call<'_, Transacted> {
        let pending = self.wire.txn(endpoint, transaction);
        if self.bug != WireBug::RepeatsWrites {
            return Box::pin(async move {
                let done = pending.await?;
                self.highest.raise(done.revision);
                Ok(done)
            });
        }
        Box::pin(async move {
            match timeout(&self.runtime, WRITE_TIMEOUT, pending).await {
                Ok(Err(WireError::Lost { reason })) => Err(WireError::NotTaken { reason }),
                Ok(result) => result,
                Err(elapsed) => Err(WireError::NotTaken {
                    reason: elapsed.to_string(),
                }),
            }
        })
    }

    fn watch(
        &self,
        endpoint: usize,
        range: KeyRange,
        from: Revision,
    ) -> Call<'_, Box<dyn WireWatch>> {
        if self.bug != WireBug::ForgetsRevision {
            return Box::pin(async move {
                let watch = self.wire.watch(endpoint, range, from).await?;
                Ok(Box::new(RecordingWatch(watch, self.highest.clone())) as Box<dyn WireWatch>)
            });
        }
        Box::pin(async move {
            let present = self.wire.range(endpoint, Read::new(range.clone())).await?;
            let from = present.revision.next();
            self.wire.watch(endpoint, range, from).await
        })
    }
}
