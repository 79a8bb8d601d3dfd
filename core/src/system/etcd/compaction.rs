//! The process that compacts etcd's history, which would otherwise fill its quota.
//!
//! Once per retention period, a node compacts up to the revision that it has read one period earlier.
//! It skips its turn if another client has compacted in the meantime, so all nodes together compact
//! about once per period. Rejected: taking turns through a key, which a full etcd could not write.

use std::time::Duration;

use crate::failure::Severity;
use crate::process::Context;
use crate::store::{CompactError, KeyRange, Read, ReadError, Revision, Store, Unavailable};
use crate::supervision::ChildSpec;
use crate::system::config::SystemConfig;

/// The number of periods without any compaction after which a refusal is reported. It leaves time for
/// etcd's own automatic compaction.
const REFUSALS_MAX: u32 = 3;

#[derive(Debug, thiserror::Error)]
#[error(
    "this node cannot compact etcd, and no other client has done so recently, so etcd will fill up \
     ({0}): start its members with `--auto-compaction-retention 5m`, or grant the user the role \
     `root`. If it has a longer retention, set `allow_uncompacted_etcd = true`"
)]
struct NotCompacted(Unavailable);

pub(super) fn compactor(config: &SystemConfig, store: &Store) -> Option<ChildSpec> {
    let (store, retention) = (store.clone(), config.etcd_retention);
    let body = move |context| compact_periodically(context, store.clone(), retention);
    (!config.allow_uncompacted_etcd).then(|| ChildSpec::worker("store-compaction", body))
}

async fn compact_periodically(context: Context, store: Store, retention: Duration) {
    // The target of the last turn in which the history was compacted, or else of the first turn.
    let mut previous = None;
    let mut refusals = 0;
    let mut is_reported = false;
    loop {
        let sampled = store.read(any_read()).await;
        context.sleep(retention).await;
        // The readiness probe reports an outage.
        let Ok(target) = sampled.map(|reading| reading.revision) else {
            continue;
        };
        match take_turn(&store, previous, target).await {
            Ok(()) | Err(CompactError::Compacted { .. } | CompactError::Future { .. }) => {
                previous = Some(target);
                refusals = 0;
            }
            Err(CompactError::Unavailable(cause @ Unavailable::Failed { .. })) => {
                let has_grown = target > *previous.get_or_insert(target);
                refusals = REFUSALS_MAX.min(refusals + u32::from(has_grown));
                if refusals == REFUSALS_MAX && !is_reported {
                    is_reported = true;
                    let failure = context.node().failure(NotCompacted(cause));
                    failure.report(Severity::Warning);
                }
            }
            // The next turn covers this period too.
            Err(_) => {}
        }
    }
}

/// Compacts the history before `target`, unless another client has compacted beyond `previous`.
async fn take_turn(
    store: &Store,
    previous: Option<Revision>,
    target: Revision,
) -> Result<(), CompactError> {
    if let Some(previous) = previous
        && let Err(ReadError::Compacted { .. }) = store.read(any_read().at(previous)).await
    {
        return Ok(());
    }
    store.compact(target).await
}

/// Returns a read that the user must already be permitted, because [`Store::probe`] makes it.
fn any_read() -> Read {
    Read::new(KeyRange::key("system"))
}
