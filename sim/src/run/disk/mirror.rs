//! The copy of a simulated file in real memory, which operating-system processes map.

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use super::file_content::PAGE;

/// The number of bytes that are compared at a time.
const CHUNK: usize = 256 * PAGE;

const IN_MEMORY: &str = "the machine has memory for a copy of each mapped file";

/// A file in real memory. It follows the changes to a simulated file, and processes can change
/// it through their mappings at any time.
#[derive(Debug)]
pub(super) struct Mirror(pub(super) Arc<File>);

impl Mirror {
    pub(super) fn write(&self, at: usize, data: &[u8]) {
        self.0.write_all_at(data, at as u64).expect(IN_MEMORY);
    }

    pub(super) fn resize(&self, len: usize) {
        self.0.set_len(len as u64).expect(IN_MEMORY);
    }

    /// Returns the offsets and the data of the pages around `range` that differ from `known`.
    pub(super) fn changes(&self, known: &[u8], range: Range<usize>) -> Vec<(usize, Vec<u8>)> {
        let start = range.start / PAGE * PAGE;
        let end = range.end.min(known.len()).next_multiple_of(PAGE);
        let known = known.get(start..end.min(known.len())).unwrap_or_default();
        let mut changes = Vec::new();
        for (at, old) in (start..).step_by(CHUNK).zip(known.chunks(CHUNK)) {
            let mut new = vec![0; old.len()];
            self.0.read_exact_at(&mut new, at as u64).expect(IN_MEMORY);
            let pages = old.chunks(PAGE).zip(new.chunks(PAGE));
            for (at, (old, new)) in (at..).step_by(PAGE).zip(pages) {
                if old != new {
                    changes.push((at, new.to_vec()));
                }
            }
        }
        changes
    }
}
