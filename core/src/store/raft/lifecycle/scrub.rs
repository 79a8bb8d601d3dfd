//! Verifying the files in the background, and repairing them from memory.
//!
//! A running node reads nothing from its files, so damage to them has not affected its vote, log
//! or state. Writing those again needs no other node, and the node continues to vote.
//!
//! Reads pass through the page cache. It hides damage to the medium until the pages are evicted.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::failure::Severity;
use crate::process::ExitReason;
use crate::runtime::{Clock, FileName, NodeId, StorageError};
use crate::store::raft::identity;
use crate::store::raft::options::RaftOptions;
use crate::store::raft::replica::{Problem, Replica};
use crate::store::raft::storage::{Condition, SharedLog};
use crate::supervision::Backoff;

/// The pause for each byte that was read, for a rate of just under 1 MiB per second.
const TIME_PER_BYTE: Duration = Duration::from_micros(1);

/// The number of consecutive passes with a read error after which a file counts as damaged.
const UNREADABLE_PASSES: u32 = 3;

/// The number of attempts to repair a file in one pass. The pause after an attempt starts at one
/// election timeout, and doubles.
const ATTEMPTS_MAX: u32 = 10;

/// The role of a file, which determines how it is verified and repaired.
enum Kind {
    Segment,
    Snapshot,
    Mark,
    Cluster,
    /// A file that always has these contents.
    Constant(Vec<u8>),
}

struct Scrubber {
    replica: Arc<Replica>,
    options: RaftOptions,
    log: SharedLog,
    /// The files that the previous pass could not read, with the number of such passes in a row.
    unreadable: BTreeMap<FileName, u32>,
}

/// Verifies the files periodically.
pub(crate) async fn run(replica: Arc<Replica>, options: RaftOptions, log: SharedLog) -> ExitReason {
    let mut scrubber = Scrubber {
        replica: replica.clone(),
        options,
        log,
        unreadable: BTreeMap::new(),
    };
    loop {
        let interval = scrubber.options.scrub_interval;
        replica.runtime().sleep(interval).await;
        replica.ok_or_report(scrubber.pass().await);
    }
}

impl Scrubber {
    /// Verifies each file once, and repairs the damaged ones.
    async fn pass(&mut self) -> Result<(), StorageError> {
        let replica = &self.replica;
        let earlier = std::mem::take(&mut self.unreadable);
        let mut unrepaired = None;
        for (file, kind) in self.files().await? {
            match self.verify(&file, &kind).await {
                Ok(Condition::Intact(len)) => {
                    let len = u32::try_from(len).unwrap_or(u32::MAX);
                    replica.runtime().sleep(TIME_PER_BYTE * len).await;
                    continue;
                }
                Ok(Condition::Unused) => continue,
                Ok(Condition::Damaged) => {}
                Err(error) => {
                    let passes = earlier.get(&file).map_or(1, |passes| passes + 1);
                    if passes < UNREADABLE_PASSES {
                        self.unreadable.insert(file, passes);
                        continue;
                    }
                    replica.node.failure(error).report(Severity::Warning);
                }
            }
            if !self.repair(&file, &kind).await {
                unrepaired = Some(file);
            }
            replica.health.rewriting.lock().clone_from(&unrepaired);
        }
        *replica.health.rewriting.lock() = unrepaired;
        Ok(())
    }

    /// Returns the files that a restart would need.
    async fn files(&self) -> Result<Vec<(FileName, Kind)>, StorageError> {
        let replica = &self.replica;
        let mut files = vec![
            (replica.files.name("mark")?, Kind::Mark),
            (replica.files.name("cluster")?, Kind::Cluster),
        ];
        if let Some(halt) = *replica.health.saved_halt.lock() {
            files.push((replica.files.name("halted")?, Kind::Constant(halt.encode())));
        }
        if let Some((file, contents)) = self.options.scrubbed_file.clone() {
            files.push((file, Kind::Constant(contents)));
        }
        let segments = self.log.files().await?.into_iter();
        files.extend(segments.map(|file| (file, Kind::Segment)));
        let snapshot = replica.snapshots.files().into_iter();
        files.extend(snapshot.map(|file| (file, Kind::Snapshot)));
        Ok(files)
    }

    async fn verify(&self, file: &FileName, kind: &Kind) -> Result<Condition, StorageError> {
        let replica = &self.replica;
        // The files of a node that waits for a snapshot stay untouched.
        if !replica.has_data() {
            return Ok(Condition::Unused);
        }
        let files = &replica.files;
        match kind {
            Kind::Segment => self.log.verify(files, file).await,
            Kind::Snapshot => replica.snapshots.verify(file).await,
            Kind::Mark => replica.peers.marks.verify(files).await,
            Kind::Cluster => files.verify(file, identity::is_valid).await,
            Kind::Constant(contents) => files.verify(file, |bytes| bytes == contents).await,
        }
    }

    /// Reports a damaged file and repairs it. Returns `false` if it is still damaged.
    async fn repair(&self, file: &FileName, kind: &Kind) -> bool {
        let replica = &self.replica;
        *replica.health.rewriting.lock() = Some(file.clone());
        let severity = match kind {
            Kind::Segment | Kind::Snapshot => Severity::Error,
            Kind::Mark | Kind::Cluster | Kind::Constant(_) => Severity::Warning,
        };
        let problem = Problem::Rewriting {
            node: NodeId(replica.id()),
            file: file.clone(),
        };
        replica.report_own(problem, severity);
        let backoff = Backoff::doubling(replica.timeouts.election, Duration::MAX);
        for attempt in 1..=ATTEMPTS_MAX {
            replica.ok_or_report(self.rewrite(file, kind).await);
            replica.runtime().sleep(backoff.ceiling(attempt)).await;
            if let Ok(Condition::Intact(_) | Condition::Unused) = self.verify(file, kind).await {
                // An idle store would keep the replaced files until its next write.
                replica.ok_or_report(self.log.obsolete.remove(&replica.files).await);
                replica.ok_or_report(replica.snapshots.remove_garbage().await);
                return true;
            }
        }
        false
    }

    /// Writes the data of a file again. A snapshot is only started.
    async fn rewrite(&self, file: &FileName, kind: &Kind) -> Result<(), StorageError> {
        let replica = &self.replica;
        match kind {
            Kind::Segment => self.log.rewrite().await,
            Kind::Snapshot => {
                // This fails only if openraft has stopped, which the store process reports.
                drop(replica.raft.trigger().snapshot().await);
                Ok(())
            }
            Kind::Mark => replica.peers.marks.rewrite().await,
            Kind::Cluster => replica.identity.persist().await,
            Kind::Constant(contents) => replica.files.write(file, contents).await,
        }
    }
}
