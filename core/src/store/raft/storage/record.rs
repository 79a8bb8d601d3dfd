//! The log file format: checksummed records, and their recovery after a crash.
//!
//! | bytes | meaning |
//! |---|---|
//! | 4 | marker |
//! | 4 | length of the payload |
//! | 8 | xxh3-64 of the payload |
//! | | the payload: one [`Record`] |
//!
//! Numbers are little-endian.
//!
//! The log consists of segment files. In format 2, each begins with [`Record::Begin`], and each
//! write ends with [`Record::Written`]. Format 1 is a single file without these records.

use std::collections::BTreeMap;
use std::ops::Range;

use openraft::EntryPayload;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::store::raft::adapter::{Entry, LogId, Vote};
use crate::store::raft::codec::encoded_len;

const MARKER: [u8; 4] = [0xa5, b'r', b'l', 0x5a];
const HEADER_LEN: usize = 16;

/// One change of the log.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Record {
    Vote(Vote),
    Entry(Entry),
    /// Entries from this index on were removed.
    Truncated(u64),
    /// Entries up to this one are in a snapshot.
    Purged(LogId),
    Committed(LogId),
    /// The start of a segment that replaces all earlier ones, or that continues the log after
    /// this write and this entry.
    Begin(Option<(u64, Option<LogId>)>),
    /// The end of the write with this number.
    Written(u64),
    /// Sets [`LogContent::suspect`].
    Suspect(Option<Vote>),
}

impl Record {
    /// Appends the encoded record to `bytes`.
    pub(crate) fn encode(&self, bytes: &mut Vec<u8>) {
        encode(self, bytes);
    }
}

/// The estimated memory of a proposal in addition to its encoded size, in bytes.
const PROPOSAL_OVERHEAD: u64 = 256;

/// An entry in memory.
#[derive(Debug)]
pub(crate) struct StoredEntry {
    pub(crate) entry: Entry,
    /// The encoded size, in bytes.
    pub(crate) len: usize,
    /// The total weight of the log before and after this entry was added. The weight of an
    /// entry is an estimate of its memory, in bytes.
    pub(crate) weight: Range<u64>,
}

/// The log state after replaying all records.
#[derive(Debug, Default)]
pub(crate) struct LogContent {
    pub(crate) vote: Option<Vote>,
    pub(crate) committed: Option<LogId>,
    pub(crate) purged: Option<LogId>,
    pub(crate) entries: BTreeMap<u64, StoredEntry>,
    /// The number of the last complete write; 0 in format 1.
    pub(crate) writes: u64,
    /// Set if the node may have lost entries that it acknowledged to leaders up to this one.
    pub(crate) suspect: Option<Vote>,
    /// The last entry in a segment that was removed or is damaged. Unless it is purged, the
    /// log is incomplete.
    pub(crate) missing: Option<u64>,
}

impl LogContent {
    pub(crate) fn apply(&mut self, record: Record) {
        match record {
            Record::Vote(vote) => self.vote = Some(vote),
            Record::Entry(entry) => self.push(entry),
            Record::Truncated(since) => {
                self.entries.split_off(&since);
            }
            Record::Purged(log_id) => drop(self.purge(log_id)),
            Record::Committed(log_id) => self.committed = Some(log_id),
            Record::Begin(None) => *self = Self::default(),
            Record::Begin(Some((writes, last))) => {
                // The previous segment is missing or incomplete, so the replayed records do not
                // lead up to this one. Recovery checks that a snapshot covers the gap.
                if writes != self.writes {
                    let missing = last.map(|last| last.index);
                    *self = Self::default();
                    self.missing = missing;
                }
            }
            Record::Written(number) => self.writes = number,
            Record::Suspect(suspect) => self.suspect = suspect,
        }
    }

    fn push(&mut self, entry: Entry) {
        let len = encoded_len(&entry);
        let proposals = match &entry.payload {
            EntryPayload::Normal(batch) => batch.0.len() as u64,
            EntryPayload::Blank | EntryPayload::Membership(_) => 1,
        };
        let before = self.entries.values().next_back();
        let before = before.map_or(0, |last| last.weight.end);
        let weight = before..before + len as u64 + proposals * PROPOSAL_OVERHEAD;
        let index = entry.log_id.index;
        self.entries
            .insert(index, StoredEntry { entry, len, weight });
    }

    /// Removes and returns the entries up to `log_id`.
    pub(crate) fn purge(&mut self, log_id: LogId) -> BTreeMap<u64, StoredEntry> {
        self.purged = self.purged.max(Some(log_id));
        let kept = self.entries.split_off(&log_id.index.saturating_add(1));
        std::mem::replace(&mut self.entries, kept)
    }

    /// Purges the log up to a snapshot if that includes all [`missing`](Self::missing) entries.
    pub(crate) fn purge_missing(&mut self, snapshot: LogId) {
        let purged = self.purged.map(|purged| purged.index);
        if purged < self.missing && self.missing <= Some(snapshot.index) {
            self.purge(snapshot);
        }
    }

    pub(crate) fn last(&self) -> Option<LogId> {
        let last = self.entries.values().next_back();
        last.map(|stored| stored.entry.log_id).or(self.purged)
    }

    /// Returns the weight of the entries from `index` on.
    pub(crate) fn weight_since(&self, index: u64) -> u64 {
        let first = self.entries.range(index..).next();
        let ends = first.zip(self.entries.values().next_back());
        ends.map_or(0, |((_, first), last)| {
            last.weight.end.saturating_sub(first.weight.start)
        })
    }

    /// Encodes the start of a segment as the next write.
    pub(crate) fn begin_segment(&mut self, kind: SegmentKind) -> Vec<u8> {
        let mut bytes = Vec::new();
        let records = [
            Some(Record::Begin(
                (kind == SegmentKind::Continuation).then(|| (self.writes, self.last())),
            )),
            self.purged.map(Record::Purged),
            self.vote.map(Record::Vote),
            self.committed.map(Record::Committed),
            self.suspect.map(|vote| Record::Suspect(Some(vote))),
        ];
        for record in records.into_iter().flatten() {
            record.encode(&mut bytes);
        }
        if kind == SegmentKind::Complete {
            for stored in self.entries.values() {
                Record::Entry(stored.entry.clone()).encode(&mut bytes);
            }
        }
        self.end_write(&mut bytes);
        bytes
    }

    /// Appends the record that ends the next write.
    pub(crate) fn end_write(&mut self, bytes: &mut Vec<u8>) {
        self.writes += 1;
        Record::Written(self.writes).encode(bytes);
    }

    /// Replays the records of a segment, up to the first invalid one.
    pub(crate) fn replay(&mut self, bytes: &[u8]) -> Replayed {
        let mut len = 0;
        let mut is_whole = true;
        while let Some((record, record_len)) = decode::<Record>(&bytes[len..]) {
            let ends_write = matches!(record, Record::Written(_));
            self.apply(record);
            // Format 1 has no `Written` records, so each complete record counts as a whole write.
            is_whole = ends_write || self.writes == 0;
            len += record_len;
        }
        let mut later = len + 1..bytes.len();
        let tail = if later.any(|at| decode::<Record>(&bytes[at..]).is_some()) {
            Tail::Interrupted
        } else if len < bytes.len() || !is_whole {
            Tail::Torn
        } else {
            Tail::Intact
        };
        Replayed { len, tail }
    }
}

/// The relation of a new segment to the earlier ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SegmentKind {
    /// It includes all entries, and replaces them.
    Complete,
    /// It follows them.
    Continuation,
}

/// The result of replaying a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Replayed {
    /// The length of the valid records, in bytes.
    pub(crate) len: usize,
    pub(crate) tail: Tail,
}

/// The bytes after the last complete write of a file. A crash and damage can both leave
/// either kind of invalid bytes; see `recovery.rs`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tail {
    Intact,
    /// An incomplete write.
    Torn,
    /// Invalid bytes that are followed by valid records.
    Interrupted,
}

/// Appends a value with its header to `bytes`.
pub(crate) fn encode(value: &impl Serialize, bytes: &mut Vec<u8>) {
    let header = bytes.len();
    bytes.resize(header + HEADER_LEN, 0);
    postcard::serialize_with_flavor(value, &mut *bytes).expect("encoding a record cannot fail");
    let (before, payload) = bytes.split_at_mut(header + HEADER_LEN);
    let header = &mut before[header..];
    header[..4].copy_from_slice(&MARKER);
    header[4..8].copy_from_slice(&(payload.len() as u32).to_le_bytes());
    header[8..].copy_from_slice(&xxh3_64(payload).to_le_bytes());
}

/// Returns the length of the record at the start of `bytes`, according to its header.
pub(crate) fn declared_len(bytes: &[u8]) -> Option<usize> {
    let [_, _, _, _, l0, l1, l2, l3, ..] = *bytes.first_chunk::<HEADER_LEN>()?;
    HEADER_LEN.checked_add(u32::from_le_bytes([l0, l1, l2, l3]) as usize)
}

/// Returns the payload of the record at the start of `bytes`, if its checksum is valid.
fn payload(bytes: &[u8]) -> Option<&[u8]> {
    let (header, payload) = bytes.get(..declared_len(bytes)?)?.split_at(HEADER_LEN);
    let is_valid = header[..4] == MARKER && header[8..] == xxh3_64(payload).to_le_bytes();
    is_valid.then_some(payload)
}

/// Returns the length of the valid records at the start of `bytes`.
pub(crate) fn valid_len(bytes: &[u8]) -> usize {
    let mut len = 0;
    while let Some(payload) = payload(&bytes[len..]) {
        len += HEADER_LEN + payload.len();
    }
    len
}

/// Decodes the value at the start of `bytes`. Returns it with its length.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<(T, usize)> {
    let payload = payload(bytes)?;
    let record = postcard::from_bytes(payload).ok()?;
    Some((record, HEADER_LEN + payload.len()))
}

#[cfg(test)]
mod tests {
    use openraft::CommittedLeaderId;

    use super::*;
    use crate::testing::read_damaged;

    fn log_id(index: u64) -> LogId {
        LogId::new(CommittedLeaderId::new(1, 1), index)
    }

    fn entry(index: u64) -> Record {
        Record::Entry(Entry {
            log_id: log_id(index),
            payload: EntryPayload::Blank,
        })
    }

    fn file(records: &[Record]) -> Vec<u8> {
        let mut bytes = Vec::new();
        records.iter().for_each(|record| record.encode(&mut bytes));
        bytes
    }

    fn replay(bytes: &[u8]) -> (LogContent, Replayed) {
        let mut content = LogContent::default();
        let replayed = content.replay(bytes);
        (content, replayed)
    }

    fn indexes(content: &LogContent) -> Vec<u64> {
        content.entries.keys().copied().collect()
    }

    #[test]
    fn records_are_replayed_in_order() {
        let bytes = file(&[
            Record::Vote(Vote::new(3, 2)),
            entry(1),
            entry(2),
            entry(3),
            Record::Truncated(3),
            Record::Purged(log_id(1)),
            Record::Committed(log_id(2)),
        ]);
        let (mut content, replayed) = replay(&bytes);
        assert_eq!((replayed.len, replayed.tail), (bytes.len(), Tail::Intact));
        assert_eq!(indexes(&content), [2]);
        assert_eq!(content.vote, Some(Vote::new(3, 2)));
        assert_eq!(content.purged, Some(log_id(1)));
        assert_eq!(content.committed, Some(log_id(2)));
        let complete = |content: &mut LogContent| content.begin_segment(SegmentKind::Complete);
        let (mut again, _) = replay(&complete(&mut content));
        assert_eq!(complete(&mut again), complete(&mut content));
        assert_eq!(
            again.begin_segment(SegmentKind::Complete),
            content.begin_segment(SegmentKind::Complete)
        );
    }

    #[test]
    fn torn_end_is_dropped_at_any_offset() {
        let whole = file(&[entry(1), entry(2)]);
        let bytes = file(&[entry(1), entry(2), entry(3)]);
        for len in whole.len()..bytes.len() {
            // Some disks leave garbage in place of a torn write.
            let mut garbage = bytes[..len].to_vec();
            garbage.resize(bytes.len() + 40, 0x5a);
            for torn in [&bytes[..len], &garbage] {
                let (content, replayed) = replay(torn);
                assert_eq!(indexes(&content), [1, 2], "{len}");
                assert_eq!(replayed.len, whole.len(), "{len}");
            }
        }
    }

    #[test]
    fn damaged_file_causes_no_panic() {
        let records = [Record::Vote(Vote::new(3, 2)), entry(1), entry(2)];
        let more = [Record::Truncated(2), Record::Purged(log_id(1))];
        let valid = [file(&records), file(&more)];
        read_damaged(&valid, |bytes| drop(replay(bytes)));
        // Corrupt payloads with a valid checksum.
        let payloads = valid.map(|file| file[HEADER_LEN..].to_vec());
        read_damaged(&payloads, |payload| {
            let mut record = [MARKER, (payload.len() as u32).to_le_bytes()].concat();
            record.extend(xxh3_64(payload).to_le_bytes());
            record.extend(payload);
            drop(decode::<Record>(&record));
        });
    }

    #[test]
    fn damage_before_valid_records_is_not_a_torn_end() {
        let first = file(&[entry(1)]);
        let bytes = file(&[entry(1), entry(2), entry(3)]);
        let second = file(&[entry(1), entry(2)]).len();
        for offset in first.len()..second {
            let mut damaged = bytes.clone();
            damaged[offset] ^= 1;
            let expected = Replayed {
                len: first.len(),
                tail: Tail::Interrupted,
            };
            assert_eq!(replay(&damaged).1, expected, "{offset}");
        }
    }

    #[test]
    fn write_that_is_cut_between_its_records_is_torn() {
        let bytes = file(&[entry(1), Record::Written(1), entry(2)]);
        assert_eq!(replay(&bytes).1.tail, Tail::Torn);
    }

    #[test]
    fn segment_without_its_predecessor_reports_the_missing_entries() {
        let first = file(&[entry(1), entry(2), Record::Written(1)]);
        let mut second = replay(&first).0.begin_segment(SegmentKind::Continuation);
        second.extend(file(&[entry(3), Record::Written(3)]));
        let (mut whole, _) = replay(&first);
        whole.replay(&second);
        assert_eq!((indexes(&whole), whole.missing), (vec![1, 2, 3], None));
        let (alone, _) = replay(&second);
        assert_eq!((indexes(&alone), alone.missing), (vec![3], Some(2)));
    }
}
