//! The cache of visited configurations.

/// The size of a chunk, in words.
const CHUNK_WORDS: usize = 1 << 16;

/// Size of the first chunk, kept small so that short histories use little memory.
const FIRST_WORDS: usize = 1 << 10;

/// Number of configuration comparisons that count as one search step.
const COMPARISONS_PER_STEP: u64 = 4;

/// The end of a chain.
const NONE: u32 = u32::MAX;

/// The memory limit does not allow another configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Full;

/// A hash table of configurations. Each has a key, compared exactly, and its spent optional
/// operations, given as a count and a set. A configuration is not inserted if one with the
/// same key has spent a subset of its operations.
///
/// All data is stored in chunks of words, so the memory use is known exactly. No result
/// depends on the table's order.
pub(crate) struct Memo {
    /// Key addresses by hash; `NONE` marks an empty slot. The length is a power of two.
    table: Vec<u32>,
    keys: usize,
    /// A key is stored as `[first configuration, length, words …]`, and a configuration as
    /// `[next configuration, length, count, operations …]`.
    chunks: Vec<Vec<u32>>,
    bytes: usize,
    bytes_max: usize,
    /// Number of configuration comparisons not yet counted as steps.
    compared: u64,
}

impl Memo {
    pub(crate) fn new(bytes_max: usize) -> Self {
        let table = vec![NONE; 64];
        Self {
            bytes: size_of_val(table.as_slice()),
            table,
            keys: 0,
            chunks: Vec::new(),
            bytes_max,
            compared: 0,
        }
    }

    /// Returns the memory use in bytes.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the cost in search steps of the comparisons since the last call. They
    /// dominate the run time when many configurations share a key.
    pub(crate) const fn take_steps(&mut self) -> u64 {
        let steps = self.compared / COMPARISONS_PER_STEP;
        self.compared %= COMPARISONS_PER_STEP;
        steps
    }

    /// Inserts a configuration and returns whether it is new. `external_bytes` is memory used
    /// elsewhere that counts towards the limit. `spent` is a count followed by an ascending
    /// list of operations; operations below the count are spent even if not listed.
    pub(crate) fn insert(
        &mut self,
        key: &[u32],
        spent: &[u32],
        external_bytes: usize,
    ) -> Result<bool, Full> {
        let slot = self.slot(key);
        if self.table[slot] == NONE {
            let entry = self.allocate(&[NONE, spent.len() as u32], spent, external_bytes)?;
            let address = self.allocate(&[entry, key.len() as u32], key, external_bytes)?;
            self.table[slot] = address;
            self.keys += 1;
            self.grow(external_bytes)?;
            return Ok(true);
        }
        let key_address = self.table[slot];
        let first = self.word(key_address, 0);
        let mut entry = first;
        while entry != NONE {
            self.compared += 1;
            if is_subset(self.words(entry), spent) {
                return Ok(false);
            }
            entry = self.word(entry, 0);
        }
        let entry = self.allocate(&[first, spent.len() as u32], spent, external_bytes)?;
        let (chunk, offset) = split_address(key_address);
        self.chunks[chunk][offset] = entry;
        Ok(true)
    }

    /// Returns the slot that holds the key, or the free slot for it.
    fn slot(&self, key: &[u32]) -> usize {
        let mask = self.table.len() - 1;
        let mut slot = hash(key) as usize & mask;
        while self.table[slot] != NONE && self.words(self.table[slot]) != key {
            slot = (slot + 1) & mask;
        }
        slot
    }

    fn word(&self, address: u32, index: usize) -> u32 {
        let (chunk, offset) = split_address(address);
        self.chunks[chunk][offset + index]
    }

    fn words(&self, address: u32) -> &[u32] {
        let (chunk, offset) = split_address(address);
        let length = self.chunks[chunk][offset + 1] as usize;
        &self.chunks[chunk][offset + 2..offset + 2 + length]
    }

    fn allocate(
        &mut self,
        head: &[u32; 2],
        words: &[u32],
        external_bytes: usize,
    ) -> Result<u32, Full> {
        let length = head.len() + words.len();
        let fits = |chunk: &Vec<u32>| {
            chunk.len() < CHUNK_WORDS && chunk.capacity() - chunk.len() >= length
        };
        if !self.chunks.last().is_some_and(fits) {
            let default_size = if self.chunks.is_empty() {
                FIRST_WORDS
            } else {
                CHUNK_WORDS
            };
            let size = default_size.max(length);
            self.reserve(size * size_of::<u32>(), external_bytes)?;
            if self.chunks.len() >= CHUNK_WORDS - 1 {
                return Err(Full);
            }
            self.chunks.push(Vec::with_capacity(size));
        }
        let index = self.chunks.len() - 1;
        let chunk = &mut self.chunks[index];
        let address = (index * CHUNK_WORDS + chunk.len()) as u32;
        chunk.extend_from_slice(head);
        chunk.extend_from_slice(words);
        Ok(address)
    }

    fn reserve(&mut self, bytes: usize, external_bytes: usize) -> Result<(), Full> {
        let all = self.bytes.saturating_add(bytes);
        if all.saturating_add(external_bytes) > self.bytes_max {
            return Err(Full);
        }
        self.bytes = all;
        Ok(())
    }

    /// Doubles the table once it is half full.
    fn grow(&mut self, external_bytes: usize) -> Result<(), Full> {
        if self.keys * 2 <= self.table.len() {
            return Ok(());
        }
        let old = size_of_val(self.table.as_slice());
        // Both tables exist during the rehash.
        self.reserve(2 * old, external_bytes)?;
        let doubled = vec![NONE; self.table.len() * 2];
        let keys = std::mem::replace(&mut self.table, doubled);
        for address in keys.into_iter().filter(|address| *address != NONE) {
            let slot = self.slot(self.words(address));
            self.table[slot] = address;
        }
        self.bytes -= old;
        Ok(())
    }
}

/// Splits an address into a chunk index and an offset.
const fn split_address(address: u32) -> (usize, usize) {
    let address = address as usize;
    (address / CHUNK_WORDS, address % CHUNK_WORDS)
}

/// A hash that is the same on every machine. Keys are compared in full, so a collision only
/// costs time.
fn hash(words: &[u32]) -> u64 {
    let mut hash = 0x9e37_79b9_7f4a_7c15_u64;
    for word in words {
        hash = (hash ^ u64::from(*word)).wrapping_mul(0xff51_afd7_ed55_8ccd);
        hash ^= hash >> 32;
    }
    hash
}

/// Returns whether the operations spent by `less` are a subset of those spent by `more`.
fn is_subset(less: &[u32], more: &[u32]) -> bool {
    let ([less_count, less @ ..], [more_count, more @ ..]) = (less, more) else {
        return false;
    };
    if less_count > more_count {
        return false;
    }
    let mut more = more.iter();
    less.iter()
        .filter(|operation| *operation >= more_count)
        .all(|operation| more.by_ref().any(|other| other == operation))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configuration_that_spent_a_superset_is_not_new() {
        let mut memo = Memo::new(1 << 20);
        let mut insert = |key: &[u32], spent: &[u32]| memo.insert(key, spent, 0).unwrap();
        assert!(insert(&[1, 2], &[0, 5, 9]));
        assert!(!insert(&[1, 2], &[0, 5, 9]));
        assert!(!insert(&[1, 2], &[0, 5, 7, 9]));
        assert!(!insert(&[1, 2], &[6, 9]), "5 is spent by the count");
        assert!(insert(&[1, 2], &[0, 5]), "9 is not spent");
        assert!(insert(&[1, 3], &[0, 5]), "another key");
        assert!(insert(&[1], &[0, 5]), "another key");
        assert!(!insert(&[1, 2], &[0, 5, 9, 11]));
    }

    #[test]
    fn subset_test_includes_the_expired_count() {
        assert!(is_subset(&[1, 4], &[2, 4]));
        assert!(!is_subset(&[2, 4], &[1, 4]));
        assert!(is_subset(&[1], &[1, 4]));
        assert!(!is_subset(&[0, 3, 4], &[0, 4]));
    }

    #[test]
    fn inserted_keys_are_found_and_memory_limit_holds() {
        let mut memo = Memo::new(4 << 20);
        let mut inserted = 0_u32;
        let full = loop {
            match memo.insert(&[inserted, inserted / 3], &[0], 1_000) {
                Ok(new) => assert!(new),
                Err(full) => break full,
            }
            inserted += 1;
        };
        assert_eq!(full, Full);
        assert!(memo.bytes() + 1_000 <= 4 << 20);
        assert!(inserted > 50_000, "{inserted}");
        for key in 0..inserted {
            assert_eq!(memo.insert(&[key, key / 3], &[0], 0), Ok(false), "{key}");
        }
    }

    #[test]
    fn key_longer_than_a_chunk_is_stored() {
        let mut memo = Memo::new(4 << 20);
        let long = vec![7; CHUNK_WORDS + 5];
        assert_eq!(memo.insert(&long, &[0], 0), Ok(true));
        assert_eq!(memo.insert(&[7], &[0], 0), Ok(true));
        assert_eq!(memo.insert(&long, &[0], 0), Ok(false));
        assert_eq!(memo.insert(&[7], &[0], 0), Ok(false));
    }
}
