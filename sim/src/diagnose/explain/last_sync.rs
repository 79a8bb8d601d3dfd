//! Finds the last sync before a crash that lost data in many files.
//!
//! A database loses many files in every crash, and recovers them from its log. A lost write is
//! explained by when that log was last synced, which the list of losses does not show.

use std::collections::BTreeMap;
use std::time::Duration;

use steadfast_base::runtime::{NodeId, StorageOperation};

use crate::trace::{DiskEvent, NodeEvent, Record, TraceEvent};

/// The number of files that a crash must affect. Fewer losses explain themselves.
const FILES_MIN: usize = 3;

/// The number of crashes that get remarks, counted from the last one.
const CRASHES_MAX: usize = 2;

/// The disk events of a node's current incarnation.
#[derive(Default)]
struct Disk<'a> {
    last_sync: Option<FileEvent<'a>>,
    losses: Vec<FileEvent<'a>>,
}

#[derive(Clone, Copy)]
struct FileEvent<'a> {
    position: usize,
    file: &'a str,
}

impl Disk<'_> {
    /// Returns the remarks for a crash at `time`, unless it needs none.
    fn remarks(&self, records: &[Record], time: u64) -> Option<Vec<(usize, String)>> {
        let sync = self.last_sync?;
        if self.losses.len() < FILES_MIN {
            return None;
        }
        let before = Duration::from_nanos(time.saturating_sub(records[sync.position].time));
        let remark = format!("the last sync, {before:.0?} before the crash");
        let mut remarks = vec![(sync.position, remark)];
        // Losses name a file without its leading slash.
        let file = sync.file.trim_start_matches('/');
        if let Some(loss) = self.losses.iter().find(|loss| loss.file == file) {
            remarks.push((loss.position, "the file that was synced last".to_owned()));
        }
        Some(remarks)
    }
}

/// Returns remarks, by position, on the last sync before a crash and on the loss in that file.
pub(super) fn remarks(records: &[Record]) -> Vec<(usize, String)> {
    let mut disks: BTreeMap<Option<NodeId>, Disk<'_>> = BTreeMap::new();
    let mut crashes = Vec::new();
    for (position, record) in records.iter().enumerate() {
        if let TraceEvent::Disk(DiskEvent::Done {
            operation: StorageOperation::Sync,
            file,
            len: 1..,
        }) = &record.event
        {
            disks.entry(record.node).or_default().last_sync = Some(FileEvent {
                position,
                file: file.as_str(),
            });
        } else if let TraceEvent::Disk(DiskEvent::Lost { file, .. }) = &record.event {
            let disk = disks.entry(record.node).or_default();
            disk.losses.push(FileEvent {
                position,
                file: file.as_str(),
            });
        } else if let TraceEvent::Node(NodeEvent::Crashed { .. }) = record.event {
            let disk = disks.remove(&record.node).unwrap_or_default();
            crashes.extend(disk.remarks(records, record.time));
        }
    }
    let last = crashes.into_iter().rev().take(CRASHES_MAX);
    last.flatten().collect()
}
