//! The `mark` file: a second record of how far the log has been written.
//!
//! A log that has lost its end looks like one that never had it. The mark shows the
//! difference. It also holds copies of the vote and the affiliation.
//!
//! Votes, membership changes and snapshots are always marked before they are acknowledged. So
//! are entries, unless the second fsync would limit the throughput while all voters are
//! responding. The mark then lags by up to half an election timeout, and records that it does.
//!
//! The file is a sequence of [`Mark`]s, framed like log records. The last valid one counts.
//!
//! A node that finds a torn end after a lagging mark is *suspect*, and an election with its vote
//! needs a spare one (`replication/ballot.rs`). If it abstained instead, a power failure would stop
//! the cluster.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::files::{Condition, Files};
use super::record;
use crate::runtime::{AnyRuntime, Clock, FileName, Storage, StorageError, Timestamp};
use crate::store::raft::adapter::Vote;
use crate::store::raft::identity::{Affiliation, Identity};
use crate::store::raft::semaphore::Semaphore;
use crate::sync::Mutex;

/// The size at which the file is rewritten, in bytes.
const FILE_LEN_MAX: usize = 1 << 14;

/// An upper bound on the length of one encoded mark, in bytes.
const MARK_LEN_MAX: usize = 80;

/// The number of writes by which the log can precede an exact mark, or the first one. Each crash
/// between a write and its mark adds one, as does an explicit bootstrap.
const UNMARKED_MAX: u64 = 3;

/// The period over which the load of the log is measured.
const WINDOW: Duration = Duration::from_millis(500);

/// The log is busy from this many writes in a window, or this much time spent on at least a
/// few of them.
const BUSY_WRITES: u32 = 200;
const BUSY_TIME: Duration = Duration::from_millis(75);
const FEW_WRITES: u32 = 4;

/// Lower bounds on the contents of the other files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Mark {
    /// The number of a durable write of the log.
    pub(crate) writes: u64,
    /// Whether no later write of entries has been acknowledged.
    pub(crate) is_exact: bool,
    pub(crate) vote: Option<Vote>,
    /// The last index of a durable snapshot.
    pub(crate) snapshot: Option<u64>,
    pub(crate) affiliation: Affiliation,
}

/// Returns the last valid mark of a file, and whether the file ends with it.
pub(crate) fn last_mark(bytes: &[u8]) -> Option<(Mark, bool)> {
    // The search starts at the end, so damage to an earlier mark does not hide a later one.
    (0..bytes.len()).rev().find_map(|at| {
        let (mark, len) = record::decode(&bytes[at..])?;
        Some((mark, at + len == bytes.len()))
    })
}

/// Returns `true` if neither a crash nor an earlier release explains the contents of the file.
/// `writes` is the number of the last write of the log.
pub(crate) fn is_damaged(file: Option<&[u8]>, writes: u64) -> bool {
    let Some(bytes) = file else {
        return writes > UNMARKED_MAX;
    };
    let (valid, rest) = bytes.split_at(record::valid_len(bytes));
    let Some((mark, _)) = last_mark(valid) else {
        return true;
    };
    // A torn append is one record that is cut short, or of which the first or last page is zeroed.
    let is_cut = record::declared_len(rest).is_none_or(|len| len > rest.len());
    let is_zeroed = rest.first() == Some(&0) || rest.last() == Some(&0);
    let is_torn = rest.len() <= MARK_LEN_MAX && (is_cut || is_zeroed);
    !is_torn || (mark.is_exact && writes.saturating_sub(mark.writes) > UNMARKED_MAX)
}

/// The recent load of the log.
#[derive(Debug, Default)]
struct Load {
    since: Timestamp,
    writes: u32,
    time: Duration,
    was_busy: bool,
}

impl Load {
    /// Returns `true` if the load, multiplied by `factor`, makes the log busy.
    fn reaches(&self, factor: u32) -> bool {
        self.writes * factor >= BUSY_WRITES
            || (self.writes >= FEW_WRITES && self.time * factor >= BUSY_TIME)
    }

    /// Starts a new window if the current one has ended. A busy log stays busy until its load has
    /// halved.
    fn advance(&mut self, now: Timestamp) {
        let age = now.since(self.since);
        if age >= WINDOW {
            let factor = if self.was_busy { 2 } else { 1 };
            // After twice the period, a whole window has passed without a write.
            let was_busy = age < WINDOW * 2 && self.reaches(factor);
            *self = Self {
                since: now,
                was_busy,
                ..Self::default()
            };
        }
    }

    fn is_busy(&self) -> bool {
        self.was_busy || self.reaches(1)
    }
}

#[derive(Default)]
struct State {
    /// The next mark. `None` until the log is known to match it.
    wanted: Option<Mark>,
    saved: Option<Mark>,
    /// `None` if the file must be rewritten.
    file_len: Option<usize>,
    load: Load,
    /// Whether a voter is not responding, so that an entry may have no copy to spare.
    is_degraded: bool,
    /// The durations of the last two writes of the file.
    write_times: [Duration; 2],
    /// The duration of an fsync when the latest vote was marked.
    fsync_time_at_vote: Duration,
}

/// The number of the log's last durable write, once a run of the store has opened the log.
///
/// It is an exact mark that outlives the runs, but not a crash. After a failed write, it shows that
/// the torn end was not acknowledged, which the file cannot record while the disk is full or
/// failing.
#[derive(Clone, Default)]
pub(crate) struct DurableWrites(Arc<Mutex<Option<u64>>>);

impl DurableWrites {
    pub(crate) fn get(&self) -> Option<u64> {
        *self.0.lock()
    }

    fn set(&self, writes: u64) {
        *self.0.lock() = Some(writes);
    }
}

/// The writer of the mark file. Shared by the processes of one run.
#[derive(Clone)]
pub(crate) struct MarkWriter {
    runtime: AnyRuntime,
    file: FileName,
    identity: Identity,
    durable: DurableWrites,
    state: Arc<Mutex<State>>,
    writer: Semaphore,
}

impl MarkWriter {
    /// Creates a writer that leaves the file untouched until [`begin`](Self::begin).
    pub(crate) fn new(
        runtime: AnyRuntime,
        file: FileName,
        identity: Identity,
        durable: DurableWrites,
    ) -> Self {
        Self {
            runtime,
            file,
            identity,
            durable,
            state: Arc::default(),
            writer: Semaphore::default(),
        }
    }

    fn edit(&self, edit: impl FnOnce(&mut Mark)) {
        if let Some(wanted) = &mut self.state.lock().wanted {
            edit(wanted);
        }
    }

    /// Writes the first mark of this run.
    pub(crate) async fn begin(
        &self,
        writes: u64,
        vote: Option<Vote>,
        snapshot: Option<u64>,
    ) -> Result<(), StorageError> {
        self.durable.set(writes);
        self.state.lock().wanted = Some(Mark {
            writes,
            is_exact: true,
            vote,
            snapshot,
            affiliation: self.identity.get(),
        });
        self.flush().await
    }

    pub(crate) fn set_degraded(&self, is_degraded: bool) {
        self.state.lock().is_degraded = is_degraded;
    }

    pub(crate) fn is_degraded(&self) -> bool {
        self.state.lock().is_degraded
    }

    /// Returns the duration of an fsync on this node. A mark is small, so the bandwidth of the disk
    /// does not matter. A single stall does not count.
    pub(crate) fn fsync_time(&self) -> Duration {
        let [earlier, last] = self.state.lock().write_times;
        earlier.min(last)
    }

    /// Returns [`fsync_time`](Self::fsync_time) as of the latest vote of this run.
    pub(crate) fn fsync_time_at_vote(&self) -> Duration {
        self.state.lock().fsync_time_at_vote
    }

    /// Marks a vote. It is durable when this returns.
    pub(crate) async fn voted(&self, vote: Vote) -> Result<(), StorageError> {
        self.edit(|mark| mark.vote = Some(vote));
        self.flush().await?;
        let time = self.fsync_time();
        self.state.lock().fsync_time_at_vote = time;
        Ok(())
    }

    /// Marks a durable snapshot. The mark is durable when this returns.
    pub(crate) async fn snapshot_saved(&self, index: u64) -> Result<(), StorageError> {
        self.edit(|mark| mark.snapshot = mark.snapshot.max(Some(index)));
        self.flush().await
    }

    /// Records a durable write of the log for the next mark.
    pub(crate) fn advance(&self, writes: u64) {
        self.durable.set(writes);
        self.edit(|mark| mark.writes = writes);
    }

    /// Records a durable write of the log that took `time`. It may be acknowledged when this
    /// returns.
    pub(crate) async fn written(&self, writes: u64, time: Duration) -> Result<(), StorageError> {
        self.advance(writes);
        let must_flush = self.choose_mode();
        let weight = self.runtime.tuned("store.mark.busy", 1, BUSY_WRITES / 10);
        {
            let load = &mut self.state.lock().load;
            load.writes += weight;
            load.time += time;
        }
        if must_flush {
            self.flush().await?;
        }
        Ok(())
    }

    /// Decides whether the next mark is exact. Returns `true` if it or the previous one is.
    fn choose_mode(&self) -> bool {
        let now = self.runtime.now();
        let mut state = self.state.lock();
        state.load.advance(now);
        let is_exact = !state.load.is_busy() || state.is_degraded;
        let Some(mark) = &mut state.wanted else {
            return false;
        };
        let was_exact = mark.is_exact;
        mark.is_exact = is_exact;
        // An exact mark on disk claims that no later write was acknowledged, so the first lagging
        // mark must replace it before this write is.
        is_exact || was_exact
    }

    /// Brings a lagging mark up to date. Called periodically.
    pub(crate) async fn catch_up(&self) -> Result<(), StorageError> {
        let now = self.runtime.now();
        {
            // Only the log's writer leaves exact mode, because it must wait for that mark.
            let mut state = self.state.lock();
            state.load.advance(now);
            let is_exact = !state.load.is_busy() || state.is_degraded;
            if let Some(mark) = &mut state.wanted {
                mark.is_exact |= is_exact;
            }
        }
        self.flush().await
    }

    /// Checks that the file holds the marks that were written to it.
    pub(crate) async fn verify(&self, files: &Files) -> Result<Condition, StorageError> {
        let _writer = self.writer.acquire().await;
        let Some(len) = self.state.lock().file_len else {
            return Ok(Condition::Unused);
        };
        let is_intact = |bytes: &[u8]| bytes.len() == len && record::valid_len(bytes) == len;
        files.verify(&self.file, is_intact).await
    }

    /// Replaces the file with the current mark.
    pub(crate) async fn rewrite(&self) -> Result<(), StorageError> {
        {
            let _writer = self.writer.acquire().await;
            let mut state = self.state.lock();
            state.saved = None;
            state.file_len = None;
        }
        self.flush().await
    }

    /// Makes the current mark durable.
    pub(crate) async fn flush(&self) -> Result<(), StorageError> {
        // The mark is read under this lock, so an older one is never written after a newer one.
        let _writer = self.writer.acquire().await;
        let affiliation = self.identity.get();
        let (mark, file_len) = {
            let mut state = self.state.lock();
            let wanted = state.wanted.map(|mark| Mark {
                affiliation,
                ..mark
            });
            let Some(mark) = wanted.filter(|mark| Some(*mark) != state.saved) else {
                return Ok(());
            };
            // After a failed or cancelled write, the contents of the file are unknown.
            state.saved = None;
            (mark, state.file_len.take())
        };
        let mut bytes = Vec::new();
        record::encode(&mark, &mut bytes);
        let len_max = self.runtime.tuned("store.mark.file", FILE_LEN_MAX, 1 << 11);
        let file_len = file_len.filter(|len| *len < len_max);
        let began = self.runtime.now();
        if file_len.is_some() {
            self.runtime.append_synced(&self.file, &bytes).await?;
        } else {
            self.runtime.replace(&self.file, &bytes).await?;
            self.runtime.sync(&self.file).await?;
        }
        let time = self.runtime.now().since(began);
        let mut state = self.state.lock();
        state.write_times = [state.write_times[1], time];
        state.saved = Some(mark);
        state.file_len = Some(file_len.unwrap_or(0) + bytes.len());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::raft::identity::ClusterId;
    use crate::testing::run;

    #[test]
    fn damage_is_distinguished_from_a_torn_append_and_from_an_earlier_release() {
        let mark = |writes| Mark {
            writes,
            is_exact: true,
            vote: Some(Vote::new(u64::MAX, u32::MAX)),
            snapshot: Some(u64::MAX),
            affiliation: Affiliation::Member(ClusterId(u128::MAX)),
        };
        let mut largest = Vec::new();
        record::encode(&mark(u64::MAX), &mut largest);
        assert!(largest.len() <= MARK_LEN_MAX);
        assert!(!is_damaged(Some(&largest), u64::MAX));
        let mut whole = Vec::new();
        for writes in 1..=9 {
            record::encode(&mark(writes), &mut whole);
        }
        let last = whole.len() / 9 * 8;
        for at in 0..whole.len() {
            let mut flipped = whole.clone();
            flipped[at] ^= 2;
            // A longer last record is indistinguishable from one that was cut short.
            let is_length = (last + 4..last + 8).contains(&at);
            assert!(is_length || is_damaged(Some(&flipped), 9), "{at}");
        }
        for at in last..whole.len() {
            assert!(!is_damaged(Some(&whole[..at]), 9), "{at}");
            for page in [last..at, at..whole.len()] {
                let mut zeroed = whole.clone();
                zeroed[page].fill(0);
                assert!(!is_damaged(Some(&zeroed), 9), "{at}");
            }
        }
        assert!(is_damaged(Some(&whole[..last / 2]), 9));
        assert!(is_damaged(None, 9));
        assert!(!is_damaged(None, 0));
    }

    #[test]
    fn mark_lags_only_while_the_log_is_busy_and_all_voters_respond() {
        run(0, async |node| {
            let runtime = node.runtime().clone();
            let file = FileName::new("mark").unwrap();
            let identity = Identity::new(runtime.clone(), file.clone(), 0);
            let durable = DurableWrites::default();
            let marks = MarkWriter::new(runtime.clone(), file.clone(), identity, durable);
            let stored = async || {
                let (mark, _) = last_mark(&runtime.read(&file).await.unwrap()).unwrap();
                (mark.writes, mark.is_exact)
            };
            marks.begin(0, None, None).await.unwrap();
            for writes in 1..=1_000 {
                marks.written(writes, Duration::ZERO).await.unwrap();
                let expected = (writes.min(201), writes <= 200);
                assert_eq!(stored().await, expected);
            }
            marks.catch_up().await.unwrap();
            assert_eq!(stored().await, (1_000, false));
            marks.set_degraded(true);
            marks.written(1_001, Duration::ZERO).await.unwrap();
            assert_eq!(stored().await, (1_001, true));
            marks.set_degraded(false);
            marks.written(1_002, Duration::ZERO).await.unwrap();
            runtime.sleep(WINDOW * 2).await;
            marks.catch_up().await.unwrap();
            assert_eq!(stored().await, (1_002, true));
        });
    }
}
