//! Cluster identity, persisted in a file and sent with every message.
//!
//! The first leader chooses the cluster ID. Every follower persists the ID before
//! acknowledging an entry from that leader, so once an entry is committed, a majority and
//! every later leader know it. From then on the ID is final, and the node exchanges no data
//! with other clusters.
//!
//! The file is named `cluster` and is stored next to the log. It holds an [`Affiliation`]
//! in the format of `runtime/file_format.rs`.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::{Deserialize, Serialize};

use super::semaphore::Semaphore;
use crate::runtime::file_format::{self, FormatError};
use crate::runtime::{AnyRuntime, EntropyStream, FileName, Storage, StorageError};
use crate::sync::Mutex;

const VERSION: u32 = 1;

/// The ID of a cluster, chosen at bootstrap and shared by all members. Displayed as 32
/// hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClusterId(pub u128);

impl ClusterId {
    pub(crate) fn random(entropy: &mut EntropyStream) -> Self {
        Self((u128::from(entropy.next_u64()) << 64) | u128::from(entropy.next_u64()))
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// The cluster that a node belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Affiliation {
    /// No cluster: the disk is new or its data was lost. The node neither votes nor
    /// acknowledges entries, because it may have lost earlier votes.
    New {
        /// Identifies this start of the node.
        run: u64,
        /// Whether the node knows that a cluster exists, and therefore must not bootstrap
        /// one.
        must_join: bool,
    },
    /// A cluster that is being bootstrapped. Until an entry is committed, the node adopts
    /// the leader's ID.
    Bootstrapping(ClusterId),
    /// A cluster whose data was written by a release without cluster IDs. The ID that the
    /// leader proposes becomes final once all members have it.
    Upgrading(ClusterId),
    /// A cluster whose ID is final.
    Member(ClusterId),
}

/// The relation between the clusters of two nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Relation {
    /// Members of one cluster.
    Same,
    /// Members of one cluster whose ID is not final. A follower adopts this one from its
    /// leader.
    Unsettled(Affiliation),
    /// The other node knows the final ID of their cluster.
    Settled(Affiliation),
    /// One of them does not belong to a cluster yet.
    Unready,
    /// Members of different clusters.
    Foreign,
}

impl Affiliation {
    pub(crate) const fn cluster(self) -> Option<ClusterId> {
        match self {
            Self::New { .. } => None,
            Self::Bootstrapping(id) | Self::Upgrading(id) | Self::Member(id) => Some(id),
        }
    }

    /// Returns `true` if the node has data that another cluster must not replace.
    pub(crate) const fn is_established(self) -> bool {
        matches!(self, Self::Member(_) | Self::Upgrading(_))
    }

    /// Returns the relation of this affiliation to `theirs`.
    pub(crate) fn relation(self, theirs: Self) -> Relation {
        match (self, theirs) {
            (Self::New { .. }, _) | (_, Self::New { .. }) => Relation::Unready,
            (Self::Bootstrapping(_), Self::Bootstrapping(_))
            | (Self::Upgrading(_), Self::Upgrading(_)) => Relation::Unsettled(theirs),
            (Self::Bootstrapping(_), Self::Member(_)) => Relation::Settled(theirs),
            (Self::Upgrading(ours), Self::Member(id)) if ours == id => Relation::Settled(theirs),
            (Self::Member(_), _) if self.cluster() == theirs.cluster() => Relation::Same,
            // The other node will receive the final ID from the leader.
            (Self::Member(_), Self::Bootstrapping(_)) => Relation::Unready,
            (Self::Bootstrapping(_) | Self::Upgrading(_) | Self::Member(_), _) => Relation::Foreign,
        }
    }
}

/// The cluster identity file cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum IdentityError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("{} is damaged", .file.on_disk())]
    Damaged { file: FileName },
    #[error(
        "{} has format {found}, but this release reads {VERSION}: use the release that wrote it",
        .file.on_disk()
    )]
    Version { file: FileName, found: u32 },
}

/// Returns `true` if `bytes` are valid contents of the file.
pub(crate) fn is_valid(bytes: &[u8]) -> bool {
    file_format::decode::<Affiliation>(VERSION, bytes).is_ok()
}

/// This node's affiliation, on disk and in memory. Shared by the processes of one run.
#[derive(Clone)]
pub(crate) struct Identity {
    storage: AnyRuntime,
    file: FileName,
    inner: Arc<Inner>,
}

struct Inner {
    current: Mutex<Affiliation>,
    /// The affiliation that this run has last made durable.
    durable: Mutex<Option<Affiliation>>,
    is_changing: AtomicBool,
    /// Held during a write, so that rewriting the file cannot undo a change.
    writer: Semaphore,
}

/// A guard that grants exclusive permission to change the affiliation.
pub(crate) struct ChangeGuard(Arc<Inner>);

impl Drop for ChangeGuard {
    fn drop(&mut self) {
        self.0.is_changing.store(false, Ordering::Release);
    }
}

impl Identity {
    /// Creates an identity without reading the file.
    pub(crate) fn new(storage: AnyRuntime, file: FileName, run: u64) -> Self {
        let current = Mutex::new(Affiliation::New {
            run,
            must_join: false,
        });
        let is_changing = AtomicBool::new(false);
        Self {
            storage,
            file,
            inner: Arc::new(Inner {
                current,
                durable: Mutex::default(),
                is_changing,
                writer: Semaphore::default(),
            }),
        }
    }

    pub(crate) fn get(&self) -> Affiliation {
        *self.inner.current.lock()
    }

    /// Adopts the affiliation that was found on disk. Data without one, recognized by
    /// `has_vote`, was written by a release without cluster IDs.
    pub(crate) async fn open(
        &self,
        found: Option<Affiliation>,
        has_vote: bool,
        entropy: &mut EntropyStream,
    ) -> Result<(), StorageError> {
        match found {
            Some(found) => *self.inner.current.lock() = found,
            None if has_vote => {
                let id = ClusterId::random(entropy);
                self.set(Affiliation::Upgrading(id)).await?;
            }
            None => {}
        }
        Ok(())
    }

    /// Stops this node from voting until it has received a snapshot. The file is unchanged.
    pub(crate) fn abandon(&self, run: u64) {
        let must_join = true;
        *self.inner.current.lock() = Affiliation::New { run, must_join };
    }

    /// Writes the affiliation to the file. It is durable when this returns.
    pub(crate) async fn persist(&self) -> Result<(), StorageError> {
        let _writer = self.inner.writer.acquire().await;
        self.write(self.get()).await
    }

    /// Like [`persist`](Self::persist), unless this run has already written the affiliation.
    pub(crate) async fn persist_once(&self) -> Result<(), StorageError> {
        let _writer = self.inner.writer.acquire().await;
        let current = self.get();
        if *self.inner.durable.lock() == Some(current) {
            self.storage.reached("steadfast.store.repair_skips_a_sync");
            return Ok(());
        }
        self.write(current).await
    }

    /// Makes the file durable. The previous run may have ended between a write and its sync.
    pub(crate) async fn sync(&self) -> Result<(), StorageError> {
        self.storage.sync(&self.file).await
    }

    async fn write(&self, affiliation: Affiliation) -> Result<(), StorageError> {
        let bytes = file_format::encode(VERSION, &affiliation);
        // After a failed or cancelled write, the contents of the file are unknown.
        *self.inner.durable.lock() = None;
        self.storage.replace(&self.file, &bytes).await?;
        self.sync().await?;
        *self.inner.durable.lock() = Some(affiliation);
        Ok(())
    }

    /// Reads the file. Returns `None` if it does not exist.
    pub(crate) async fn read(&self) -> Result<Option<Affiliation>, IdentityError> {
        let bytes = match self.storage.read(&self.file).await {
            Ok(bytes) => bytes,
            Err(StorageError::NotFound { .. }) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let file = self.file.clone();
        match file_format::decode(VERSION, &bytes) {
            Ok(stored) => Ok(Some(stored)),
            Err(FormatError::Damaged) => Err(IdentityError::Damaged { file }),
            Err(FormatError::Version(found)) => Err(IdentityError::Version { file, found }),
        }
    }

    /// Changes the affiliation. It is durable when this returns.
    pub(crate) async fn set(&self, to: Affiliation) -> Result<(), StorageError> {
        if self.get() == to {
            return Ok(());
        }
        let _writer = self.inner.writer.acquire().await;
        self.write(to).await?;
        // Messages carry the affiliation in memory, so it changes only once a crash cannot undo it.
        *self.inner.current.lock() = to;
        Ok(())
    }

    /// Records on a node without data that a cluster exists, so that it will not bootstrap
    /// one.
    pub(crate) async fn join(&self) -> Result<(), StorageError> {
        if let Affiliation::New { run, .. } = self.get() {
            self.set(Affiliation::New {
                run,
                must_join: true,
            })
            .await?;
        }
        Ok(())
    }

    /// Finalizes the ID of a new cluster. Called when an entry is committed.
    pub(crate) async fn committed(&self) -> Result<(), StorageError> {
        if let Affiliation::Bootstrapping(id) = self.get() {
            self.set(Affiliation::Member(id)).await?;
        }
        Ok(())
    }

    /// Acquires permission to change the affiliation, or returns `None` if another task
    /// holds it.
    pub(crate) fn begin_change(&self) -> Option<ChangeGuard> {
        let taken = self.inner.is_changing.swap(true, Ordering::AcqRel);
        (!taken).then(|| ChangeGuard(self.inner.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::Entropy as _;
    use crate::testing::run;

    const A: ClusterId = ClusterId(1);
    const B: ClusterId = ClusterId(2);
    const NEW: Affiliation = Affiliation::New {
        run: 7,
        must_join: false,
    };

    #[test]
    fn other_clusters_are_foreign_and_empty_nodes_are_unready() {
        use Affiliation::{Bootstrapping, Member, Upgrading};
        assert_eq!(Member(A).relation(Member(A)), Relation::Same);
        assert_eq!(Member(A).relation(Member(B)), Relation::Foreign);
        assert_eq!(Member(A).relation(Upgrading(A)), Relation::Same);
        assert_eq!(Member(A).relation(Upgrading(B)), Relation::Foreign);
        assert_eq!(Upgrading(A).relation(Member(B)), Relation::Foreign);
        assert_eq!(Upgrading(A).relation(Bootstrapping(B)), Relation::Foreign);
        assert_eq!(Bootstrapping(A).relation(Upgrading(B)), Relation::Foreign);
        for other in [Bootstrapping(A), Upgrading(A), Member(A), NEW] {
            assert_eq!(NEW.relation(other), Relation::Unready);
            assert_eq!(other.relation(NEW), Relation::Unready);
        }
    }

    #[test]
    fn provisional_id_yields_to_the_final_one() {
        use Affiliation::{Bootstrapping, Member, Upgrading};
        for [ours, theirs] in [[A, B].map(Bootstrapping), [A, B].map(Upgrading)] {
            assert_eq!(ours.relation(theirs), Relation::Unsettled(theirs));
        }
        for (ours, theirs) in [(Bootstrapping(A), Member(B)), (Upgrading(A), Member(A))] {
            assert_eq!(ours.relation(theirs), Relation::Settled(theirs));
        }
        assert_eq!(Member(A).relation(Bootstrapping(B)), Relation::Unready);
    }

    fn identity(runtime: &AnyRuntime, run: u64) -> Identity {
        let file = FileName::new("store/cluster").unwrap();
        Identity::new(runtime.clone(), file, run)
    }

    #[test]
    fn data_without_an_id_gets_a_durable_one() {
        run(0, async |node| {
            let first = identity(node.runtime(), 8);
            let mut entropy = node.runtime().stream("id");
            first.open(None, true, &mut entropy).await.unwrap();
            assert!(matches!(first.get(), Affiliation::Upgrading(_)));
            assert_eq!(first.read().await, Ok(Some(first.get())));
        });
    }

    #[test]
    fn damaged_or_newer_file_is_rejected_with_its_name() {
        run(0, async |node| {
            let runtime = node.runtime();
            let stored = identity(node.runtime(), 7);
            stored.set(Affiliation::Member(A)).await.unwrap();
            let whole = runtime.read(&stored.file).await.unwrap();
            let file = stored.file.clone();
            for offset in 0..whole.len() {
                let mut damaged = whole.clone();
                damaged[offset] ^= 1;
                runtime.replace(&file, &damaged).await.unwrap();
                let damaged = IdentityError::Damaged { file: file.clone() };
                assert_eq!(stored.read().await, Err(damaged), "{offset}");
            }
            let later = file_format::encode(9, &"anything");
            runtime.replace(&file, &later).await.unwrap();
            let version = IdentityError::Version { file, found: 9 };
            assert_eq!(stored.read().await, Err(version));
        });
    }
}
