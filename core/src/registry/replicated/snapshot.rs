//! Snapshot transfer: splitting into parts on the sender, and reassembly on the receiver.

use std::vec::IntoIter;

use super::row::{Origin, Record};
use crate::runtime::{NodeId, Timestamp};

/// Maximum number of parts in a snapshot.
const PARTS_MAX: u32 = 1 << 16;

/// A snapshot being reassembled from parts that may be reordered or duplicated. It is not
/// used until complete.
#[derive(Debug)]
pub(super) struct Reassembly {
    pub(super) sender: NodeId,
    pub(super) sequence: u64,
    parts: Vec<Option<Vec<Record>>>,
    missing: usize,
    /// Number of outstanding parts of the last request.
    awaited: usize,
    /// Number of retries since a part last arrived.
    retries: u32,
}

impl Reassembly {
    /// Maximum number of retries for missing parts before the whole snapshot is requested
    /// again.
    pub(super) const RETRIES_MAX: u32 = 3;

    /// Starts a reassembly with `awaited` parts in flight. Returns `None` if `parts` is
    /// zero or too large.
    pub(super) fn new(sender: NodeId, sequence: u64, parts: u32, awaited: usize) -> Option<Self> {
        let is_valid = (1..=PARTS_MAX).contains(&parts);
        is_valid.then(|| Self {
            sender,
            sequence,
            parts: vec![None; parts as usize],
            missing: parts as usize,
            awaited: awaited.min(parts as usize),
            retries: 0,
        })
    }

    /// Stores a part. Returns `true` if it was missing.
    pub(super) fn insert(&mut self, part: u32, records: Vec<Record>) -> bool {
        match self.parts.get_mut(part as usize) {
            Some(slot @ None) => {
                *slot = Some(records);
                self.missing -= 1;
                self.awaited = self.awaited.saturating_sub(1);
                self.retries = 0;
                true
            }
            Some(Some(_)) | None => false,
        }
    }

    pub(super) const fn is_complete(&self) -> bool {
        self.missing == 0
    }

    /// Returns `true` if all requested parts have arrived.
    pub(super) const fn has_all_requested(&self) -> bool {
        self.awaited == 0
    }

    /// Returns the first `most` missing parts and marks them as requested.
    pub(super) fn request_missing(&mut self, most: usize) -> Vec<u32> {
        let parts = (0..).zip(&self.parts);
        let missing = parts.filter_map(|(part, records)| records.is_none().then_some(part));
        let requested: Vec<_> = missing.take(most).collect();
        self.awaited = requested.len();
        requested
    }

    /// Counts a retry. Returns `false` if the retries are exhausted.
    pub(super) fn retry(&mut self, retries_max: u32) -> bool {
        self.retries += 1;
        self.retries <= retries_max
    }

    /// Returns all records in order. The snapshot should be complete.
    pub(super) fn records(self) -> impl Iterator<Item = Record> {
        self.parts.into_iter().flatten().flatten()
    }
}

/// A snapshot split into message-sized parts.
#[derive(Debug)]
pub(super) struct Snapshot {
    pub(super) origin: Origin,
    pub(super) sequence: u64,
    parts: Vec<Vec<Record>>,
    pub(super) created_at: Timestamp,
    used: Timestamp,
}

impl Snapshot {
    pub(super) fn part(&self, part: u32) -> Option<&[Record]> {
        self.parts.get(part as usize).map(Vec::as_slice)
    }

    /// Returns the number of parts, which is at least one.
    pub(super) fn parts(&self) -> u32 {
        u32::try_from(self.parts.len()).unwrap_or(u32::MAX)
    }
}

/// A snapshot that is being split into parts.
#[derive(Debug)]
pub(super) struct Splitter {
    pub(super) origin: Origin,
    pub(super) sequence: u64,
    pub(super) created_at: Timestamp,
    /// The nodes that requested it.
    pub(super) requesters: Vec<NodeId>,
    records: IntoIter<Record>,
    parts: Vec<Vec<Record>>,
    len_max: usize,
    /// Space remaining in the last part, in bytes.
    space_left: usize,
}

impl Splitter {
    /// Starts splitting records into parts of at most `len_max` bytes. An oversized record
    /// gets its own part.
    pub(super) fn new(
        origin: Origin,
        sequence: u64,
        records: Vec<Record>,
        len_max: usize,
        created_at: Timestamp,
    ) -> Self {
        Self {
            origin,
            sequence,
            created_at,
            requesters: Vec::new(),
            records: records.into_iter(),
            parts: vec![Vec::new()],
            len_max,
            space_left: len_max,
        }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.records.len() == 0
    }

    /// Processes up to `most` records, sized by `len`. Returns the number processed.
    pub(super) fn advance(&mut self, most: usize, len: impl Fn(&Record) -> usize) -> usize {
        let before = self.records.len();
        for record in self.records.by_ref().take(most) {
            let record = record.without_handle();
            let len = len(&record);
            if len > self.space_left && self.parts.last().is_some_and(|part| !part.is_empty()) {
                self.parts.push(Vec::new());
                self.space_left = self.len_max;
            }
            self.space_left = self.space_left.saturating_sub(len);
            if let Some(part) = self.parts.last_mut() {
                part.push(record);
            }
        }
        before - self.records.len()
    }
}

/// A small cache of the snapshots that peers are fetching.
#[derive(Debug, Default)]
pub(super) struct SnapshotCache(Vec<Snapshot>);

impl SnapshotCache {
    /// The cache capacity. The least recently used snapshot is evicted first.
    const CAPACITY: usize = 8;

    /// Returns the newest snapshot of an origin that satisfies `is_usable`.
    pub(super) fn newest(
        &mut self,
        origin: Origin,
        now: Timestamp,
        is_usable: impl Fn(&Snapshot) -> bool,
    ) -> Option<&Snapshot> {
        let usable = self.0.iter_mut();
        let usable = usable.filter(|snapshot| snapshot.origin == origin && is_usable(snapshot));
        let snapshot = usable.max_by_key(|snapshot| snapshot.sequence)?;
        snapshot.used = now;
        Some(snapshot)
    }

    /// Caches a completed snapshot.
    pub(super) fn insert(&mut self, splitter: Splitter) -> &Snapshot {
        if self.0.len() >= Self::CAPACITY {
            let oldest = (0..self.0.len()).min_by_key(|index| self.0[*index].used);
            self.0.remove(oldest.expect("the cache is full"));
        }
        self.0.push(Snapshot {
            origin: splitter.origin,
            sequence: splitter.sequence,
            parts: splitter.parts,
            created_at: splitter.created_at,
            used: splitter.created_at,
        });
        &self.0[self.0.len() - 1]
    }

    /// Evicts the snapshots last used before `limit`.
    pub(super) fn evict_before(&mut self, limit: Timestamp) {
        self.0.retain(|snapshot| snapshot.used >= limit);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::data::{Keys, Stamp};
    use crate::registry::replicated::row::ScopeClaim;

    fn record(name: &str) -> Record {
        let stamp = Stamp::default();
        let keys = Keys::Unique;
        Record::Scope {
            scope: name.into(),
            claim: ScopeClaim { keys, stamp },
        }
    }

    fn name(record: &Record) -> String {
        match record {
            Record::Scope { scope, .. } => scope.to_string(),
            Record::Row(row) => panic!("{row:?}"),
        }
    }

    const ORIGIN: Origin = Origin::from_parts(1, 1, 0);

    fn split_at_once(
        cache: &mut SnapshotCache,
        sequence: u64,
        records: Vec<Record>,
        len: impl Fn(&Record) -> usize,
        now: Timestamp,
    ) -> &Snapshot {
        let mut splitter = Splitter::new(ORIGIN, sequence, records, 6, now);
        while !splitter.is_complete() {
            assert_eq!(splitter.advance(1, &len), 1);
        }
        cache.insert(splitter)
    }

    fn split(cache: &mut SnapshotCache, sequence: u64, now: u64) -> Vec<Vec<String>> {
        let names = ["a", "bb", "ccccc", "dddddddd", "e"];
        let records = names.into_iter().map(record);
        let len = |record: &Record| name(record).len();
        let snapshot = split_at_once(cache, sequence, records.collect(), len, Timestamp(now));
        let parts = (0..snapshot.parts()).filter_map(|part| snapshot.part(part));
        parts.map(|part| part.iter().map(name).collect()).collect()
    }

    #[test]
    fn parts_are_filled_up_to_the_limit() {
        let parts = split(&mut SnapshotCache::default(), 1, 1);
        let expected = [vec!["a", "bb"], vec!["ccccc"], vec!["dddddddd"], vec!["e"]];
        assert_eq!(parts, expected);
    }

    #[test]
    fn empty_snapshot_has_one_empty_part() {
        let mut cache = SnapshotCache::default();
        let snapshot = split_at_once(&mut cache, 0, Vec::new(), |_| 1, Timestamp(0));
        assert_eq!(snapshot.parts(), 1);
        assert_eq!(snapshot.part(0).map(<[_]>::len), Some(0));
    }

    #[test]
    fn least_recently_used_snapshot_is_evicted() {
        let mut cache = SnapshotCache::default();
        for sequence in 0..SnapshotCache::CAPACITY as u64 {
            split(&mut cache, sequence, sequence);
        }
        let oldest = cache.newest(ORIGIN, Timestamp(100), |snapshot| snapshot.sequence == 0);
        assert!(oldest.is_some());
        split(&mut cache, 50, 101);
        let mut has = |requested| {
            let matches = |snapshot: &Snapshot| snapshot.sequence == requested;
            cache.newest(ORIGIN, Timestamp(102), matches).is_some()
        };
        assert_eq!([has(0), has(1), has(2), has(50)], [true, false, true, true]);
        cache.evict_before(Timestamp(103));
        assert!(cache.newest(ORIGIN, Timestamp(104), |_| true).is_none());
    }

    #[test]
    fn reordered_and_duplicate_parts_are_reassembled() {
        let mut reassembly = Reassembly::new(NodeId(1), 9, 3, 8).expect("three parts are valid");
        assert!(reassembly.insert(2, vec![record("c")]));
        assert!(!reassembly.insert(2, vec![record("x")]));
        assert!(!reassembly.insert(3, vec![record("x")]));
        assert!(!reassembly.is_complete());
        assert_eq!(reassembly.request_missing(8), [0, 1]);
        assert_eq!(reassembly.request_missing(1), [0]);
        assert!(reassembly.insert(0, vec![record("a")]));
        assert!(reassembly.insert(1, Vec::new()));
        assert!(reassembly.is_complete());
        let names: Vec<_> = reassembly.records().map(|record| name(&record)).collect();
        assert_eq!(names, ["a", "c"]);
    }

    #[test]
    fn invalid_part_count_is_rejected() {
        assert!(Reassembly::new(NodeId(1), 1, 0, 8).is_none());
        assert!(Reassembly::new(NodeId(1), 1, u32::MAX, 8).is_none());
    }
}
