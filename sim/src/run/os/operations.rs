//! Collects the numbers of a workload's operations from the processes of many runs.

use std::cell::Cell;
use std::fmt;
use std::fs::File;
use std::io::Write as _;
use std::ops::AddAssign;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use steadfast::collections::SortedMap;

use super::shared_file::shared_file;
use crate::sync::Mutex;

/// The file of the current log, which forked processes inherit. Each entry is a seed with its counts.
static LOG: Mutex<Option<Arc<File>>> = Mutex::new(None);

thread_local! {
    /// The counts of the run on this thread.
    static COUNTS: Cell<Option<OperationCounts>> = const { Cell::new(None) };
}

/// The numbers of operations, by their completion.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OperationCounts {
    /// Those that took effect.
    pub ok: u64,
    /// Those that had no effect.
    pub fail: u64,
    /// Those with an unknown outcome.
    pub info: u64,
}

impl AddAssign for OperationCounts {
    fn add_assign(&mut self, other: Self) {
        self.ok += other.ok;
        self.fail += other.fail;
        self.info += other.info;
    }
}

impl fmt::Display for OperationCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ok, {} fail, {} info", self.ok, self.fail, self.info)
    }
}

/// Sets the counts of the current run so far.
pub fn set_operation_counts(counts: OperationCounts) {
    COUNTS.set(Some(counts));
}

/// Adds the counts of the run that has ended on this thread to the current log, if there is one.
pub(crate) fn publish_operation_counts(seed: u64) {
    if let Some(counts) = COUNTS.take()
        && let Some(mut file) = LOG.lock().as_deref()
        && let Ok(entry) = postcard::to_stdvec(&(seed, counts))
    {
        // A failed write affects only the summary.
        drop(file.write_all(&entry));
    }
}

/// The counts of the runs that this process and its workers have executed since
/// [`collect`](Self::collect). A released `RunReport` has no room for them.
#[derive(Debug)]
pub struct OperationLog {
    file: Option<Arc<File>>,
    read: u64,
    by_seed: SortedMap<u64, OperationCounts>,
}

impl OperationLog {
    /// Starts a log, and ends any earlier one. Call it before the sweep starts.
    #[must_use]
    pub fn collect() -> Self {
        let file = shared_file().map(Arc::new);
        LOG.lock().clone_from(&file);
        Self {
            file,
            read: 0,
            by_seed: SortedMap::new(),
        }
    }

    /// Removes the counts of a run that has ended, unless it printed no event or was killed.
    pub fn take(&mut self, seed: u64) -> Option<OperationCounts> {
        let file = self.file.as_deref()?;
        let mut bytes = vec![0; (file.metadata().ok()?.len() - self.read) as usize];
        file.read_exact_at(&mut bytes, self.read).ok()?;
        let mut rest = &bytes[..];
        while let Ok(((seed, counts), after)) = postcard::take_from_bytes(rest) {
            // A failed run is repeated, with the same counts.
            self.by_seed.insert(seed, counts);
            rest = after;
        }
        self.read += (bytes.len() - rest.len()) as u64;
        self.by_seed.remove(&seed)
    }
}
