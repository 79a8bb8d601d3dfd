//! Finds the dropped reads that may have corrupted a stream.

use std::collections::BTreeSet;

use super::Entry;
use crate::trace::annotation::ProgramEvent;

/// Returns the positions of the dropped reads whose stream the program has read again. If it has closed
/// the stream instead, as is usual after a timeout, the missing bytes do no harm.
pub(super) fn resumed_streams(entries: &[Entry<'_>]) -> BTreeSet<usize> {
    let mut read_later = BTreeSet::new();
    let mut positions = BTreeSet::new();
    for (position, entry) in entries.iter().enumerate().rev() {
        let Entry::Annotation(annotation) = entry else {
            continue;
        };
        if let ProgramEvent::Read { endpoint, .. } = annotation.event {
            read_later.insert(endpoint);
        } else if let ProgramEvent::DroppedRead { read, .. } = &annotation.event
            && read_later.contains(&read.endpoint)
        {
            positions.insert(position);
        }
    }
    positions
}
