//! An etcd transport with one planted bug.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use steadfast::runtime::{Identity as _, timeout};
use steadfast::store::etcd::{Call, Wire, WireError, WireWatch};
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
    /// Reads locally from the member on its own node, which may be partitioned.
    ReadsNearby,
    /// Starts every watch at the current revision, including one that resumes on another
    /// member.
    ForgetsRevision,
}

/// A wrapper that adds one bug to the correct transport.
struct BrokenWire {
    runtime: SimRuntime,
    wire: MemberWire<SimRuntime>,
    bug: WireBug,
}

impl WireWrapper for WireBug {
    fn wrap(&self, runtime: SimRuntime, wire: MemberWire<SimRuntime>) -> Arc<dyn Wire> {
        let bug = *self;
        Arc::new(BrokenWire { runtime, wire, bug })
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
            WireBug::ReadsNearby => {
                let near = self.runtime.node().0.saturating_sub(1) as usize;
                self.wire.range(near, read.consistency(Consistency::Local))
            }
        }
    }

    fn txn(&self, endpoint: usize, transaction: Transaction) -> Call<'_, Transacted> {
        let pending = self.wire.txn(endpoint, transaction);
        if self.bug != WireBug::RepeatsWrites {
            return pending;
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
            return self.wire.watch(endpoint, range, from);
        }
        Box::pin(async move {
            let present = self.wire.range(endpoint, Read::new(range.clone())).await?;
            let from = present.revision.next();
            self.wire.watch(endpoint, range, from).await
        })
    }
}

impl fmt::Debug for BrokenWire {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CarelessWire")
            .field("wire", &self.wire)
            .field("slip", &self.bug)
            .finish_non_exhaustive()
    }
}
