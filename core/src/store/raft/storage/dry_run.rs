//! Recovery without starting a store, with which the simulator checks copies of a disk.

use openraft::EntryPayload;

use super::files::Files;
use super::record::{self, Record};
use super::recovery::{self, Recovered};
use super::snapshot_file::SnapshotFiles;
use crate::event::LogPosition;
use crate::label::Label;
use crate::runtime::{AnyRuntime, FileName, NodeId};
use crate::store::raft::identity::Identity;
use crate::store::raft::log_events::position;

/// The data with which a store would start.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Recovery {
    /// The term and the candidate of the latest vote.
    pub vote: Option<(u64, NodeId)>,
    /// The last entry that the snapshot includes.
    pub snapshot: Option<LogPosition>,
    /// The entries of the log, in order.
    pub entries: Vec<LogPosition>,
}

impl Recovery {
    /// Appends the valid records at the start of `bytes` to `stripped`, without their proposals, and
    /// returns their original length. Returns 0 unless `file` is a log segment of `store`.
    ///
    /// [`recover`] has the same result with the stripped records. It would spend most of its time on
    /// decoding the proposals, which are decoded here instead, once for any number of recoveries.
    pub fn strip_proposals(
        store: &str,
        file: &FileName,
        bytes: &[u8],
        stripped: &mut Vec<u8>,
    ) -> usize {
        if !file.as_str().starts_with(&format!("{store}/log")) {
            return 0;
        }
        let mut len = 0;
        while let Some((record, record_len)) = record::decode(&bytes[len..]) {
            if let Record::Entry(mut entry) = record
                && matches!(entry.payload, EntryPayload::Normal(_))
            {
                entry.payload = EntryPayload::Blank;
                Record::Entry(entry).encode(stripped);
            } else {
                stripped.extend_from_slice(&bytes[len..len + record_len]);
            }
            len += record_len;
        }
        len
    }
}

/// Loads the files of `store` as after a power failure. Uses `storage` only to list and read them.
/// Returns `None` if the node would wait for a snapshot.
///
/// # Errors
///
/// Fails if the files are unreadable, or show that synced data was lost.
pub async fn recover(
    storage: AnyRuntime,
    store: Label,
) -> Result<Option<Recovery>, Box<dyn std::error::Error>> {
    let files = Files::new(storage.clone(), store);
    let identity = Identity::new(storage, files.name("cluster")?, 0);
    let snapshots = SnapshotFiles::new(files.clone(), usize::MAX);
    let data = match recovery::load(&files, &identity, &snapshots, None).await? {
        Recovered::Data(data) => data,
        Recovered::Waiting(_) => return Ok(None),
        Recovered::Lost { loss, .. } => return Err(loss.into()),
    };
    let log = data.log.content;
    let leader = log.vote.map(|vote| vote.leader_id);
    let snapshot = data.snapshot.and_then(|loaded| loaded.meta.last_log_id);
    let entries = log.entries.values().map(|stored| stored.entry.log_id);
    Ok(Some(Recovery {
        vote: leader.map(|leader| (leader.term, NodeId(leader.node_id))),
        snapshot: snapshot.map(position),
        entries: entries.map(position).collect(),
    }))
}

#[cfg(test)]
mod tests {
    use openraft::CommittedLeaderId;

    use super::*;
    use crate::store::raft::adapter::{Batch, Entry, LogId};
    use crate::store::raft::storage::record::LogContent;

    #[test]
    fn stripped_log_replays_like_the_original_after_any_cut_or_damage() {
        let mut log = Vec::new();
        for index in 1..=3 {
            let log_id = LogId::new(CommittedLeaderId::new(1, 1), index);
            let payload = EntryPayload::Normal(Batch::from(Vec::new()));
            Record::Entry(Entry { log_id, payload }).encode(&mut log);
            Record::Written(index).encode(&mut log);
        }
        let strip = |file: &str, bytes: &[u8]| {
            let (file, mut stripped) = (FileName::new(file).unwrap(), Vec::new());
            let len = Recovery::strip_proposals("store", &file, bytes, &mut stripped);
            stripped.extend_from_slice(&bytes[len..]);
            stripped
        };
        let replay = |bytes: &[u8]| {
            let mut content = LogContent::default();
            let tail = content.replay(bytes).tail;
            (tail, content.writes, content.last(), content.entries.len())
        };
        assert!(strip("store/log", &log).len() < log.len());
        assert_eq!(strip("store/mark", &log), log);
        for at in 0..log.len() {
            let mut damaged = log.clone();
            damaged[at] ^= 1;
            for bytes in [&log[..at], &damaged[..]] {
                assert_eq!(replay(&strip("store/log", bytes)), replay(bytes), "{at}");
            }
        }
    }
}
