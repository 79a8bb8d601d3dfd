//! A journal writer that acknowledges entries only after fsync, under disk faults.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use steadfast::failure::{Failure, Severity};
use steadfast::process::{Context, Node};
use steadfast::runtime::{Clock as _, FileName, NodeId, Storage as _, StorageError};
use steadfast::supervision::{Backoff, ChildSpec};
use steadfast_sim::{Plan, Scenario, Simulated as _, TestError, World};

use crate::common::tree::{one_for_one, start_top};
use crate::common::{Mutex, Rng, failure_note, fault_profiles, invariants, panics};

invariants! {
    DURABLE = "acknowledged entries stay": "acknowledged entries are durable";
}

/// Size of an entry: its sequence number, stored twice to detect torn writes.
const ENTRY_LEN: usize = 16;

/// The point at which the writer acknowledges an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Acknowledge {
    /// After fsync.
    AfterSync,
    /// Before fsync, so a crash can lose an acknowledged entry.
    BeforeSync,
}

/// The last entry acknowledged on each node, and any data loss detected after a restart.
#[derive(Default)]
struct Ledger {
    acknowledged: Mutex<BTreeMap<NodeId, u64>>,
    missing: Mutex<Option<String>>,
}

impl Ledger {
    fn acknowledge(&self, node: NodeId, entry: u64) {
        self.acknowledged.lock().insert(node, entry);
    }

    fn acknowledged(&self, node: NodeId) -> u64 {
        self.acknowledged.lock().get(&node).copied().unwrap_or(0)
    }

    /// Compares the last entry recovered from disk with the last acknowledged entry.
    fn compare(&self, node: NodeId, found: u64) {
        let acknowledged = self.acknowledged(node);
        if found < acknowledged {
            *self.missing.lock() = Some(format!(
                "{node} acknowledged entry {acknowledged}, but its disk ends at {found}"
            ));
        }
    }

    /// Fails the run if an acknowledged entry was lost.
    fn report_loss(&self, world: &World) {
        let mut missing = self.missing.lock();
        if let Some(missing) = missing.take() {
            world.note(failure_note(DURABLE, missing));
        }
    }
}

fn encode(entry: u64) -> [u8; ENTRY_LEN] {
    let mut bytes = [0; ENTRY_LEN];
    bytes[..8].copy_from_slice(&entry.to_le_bytes());
    bytes[8..].copy_from_slice(&entry.to_le_bytes());
    bytes
}

/// Returns the number of the last intact, consecutive entry and the length of the valid
/// prefix.
fn recover(content: &[u8]) -> (u64, usize) {
    let mut last = 0;
    let mut len = 0;
    for bytes in content.as_chunks::<ENTRY_LEN>().0 {
        if bytes[..] != encode(last + 1) {
            break;
        }
        last += 1;
        len += ENTRY_LEN;
    }
    (last, len)
}

async fn write(context: Context, acknowledge: Acknowledge) -> Result<(), Failure<StorageError>> {
    let disk = context.simulator();
    let node = context.id().node;
    let ledger = disk.shared_state::<Ledger>();
    let file = context.track_failure(FileName::new("journal/entries"))?;
    let content = match disk.read(&file).await {
        Err(StorageError::NotFound { .. }) => Vec::new(),
        read => context.track_failure(read)?,
    };
    let (mut last, len) = recover(&content);
    ledger.compare(node, last);
    // Rewrite the file at every start: a torn tail must be removed before appending, and
    // after a failed fsync readable data is not necessarily durable.
    context.track_failure(disk.replace(&file, &content[..len]).await)?;
    context.track_failure(disk.sync(&file).await)?;
    loop {
        disk.sleep(Duration::from_millis(25)).await;
        context.track_failure(disk.append(&file, &encode(last + 1)).await)?;
        last += 1;
        if acknowledge == Acknowledge::BeforeSync {
            ledger.acknowledge(node, last);
        }
        if last.is_multiple_of(3) {
            match context.track_failure(disk.sync(&file).await) {
                Ok(()) => ledger.acknowledge(node, last),
                Err(failure) => {
                    // The state of unsynced data is unknown, so restart and recover from
                    // disk.
                    failure.report(Severity::Warning);
                    return Ok(());
                }
            }
        }
    }
}

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    build(
        "journal",
        "a writer acknowledges after fsync; crashes and disk faults lose no acknowledged entry",
        Acknowledge::AfterSync,
    )
}

/// Builds the scenario or one of its specimens.
pub(crate) fn build(
    name: &'static str,
    description: &'static str,
    acknowledge: Acknowledge,
) -> Arc<dyn Scenario> {
    panics::builder(name, description)
        .plan(plan)
        .boot(move |node, _plan| boot(node, acknowledge))
        .drive(drive)
        .settle(settle)
        .build()
}

fn plan(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "journal");
    plan.topology.nodes = rng.between(1, 2) as u32;
    plan.episodes = fault_profiles::disks(plan);
}

async fn boot(node: Node, acknowledge: Acknowledge) -> Result<(), TestError> {
    let writer =
        ChildSpec::worker("writer", move |context| write(context, acknowledge)).backoff(Backoff {
            base: Duration::from_millis(10),
            factor: 2.0,
            cap: Duration::from_millis(200),
            jitter: 0.5,
            reset_after: Duration::from_secs(1),
        });
    let top = one_for_one(1_000).child(writer);
    start_top(&node, top).await
}

async fn drive(world: World) -> Result<(), TestError> {
    let ledger = world.shared_state::<Ledger>();
    while world.time() < world.plan().limits.safety {
        world.sleep(Duration::from_millis(50)).await;
        ledger.report_loss(&world);
    }
    Ok(())
}

async fn settle(world: World) -> Result<(), TestError> {
    let ledger = world.shared_state::<Ledger>();
    for node in world.core() {
        let enough = ledger.acknowledged(node) + 6;
        while ledger.acknowledged(node) < enough {
            ledger.report_loss(&world);
            world.sleep(Duration::from_millis(50)).await;
        }
    }
    ledger.report_loss(&world);
    Ok(())
}
