//! Computes the causal past of a record.

use std::collections::{BTreeMap, BTreeSet};

use steadfast_base::runtime::NodeId;

use crate::trace::{MessageId, NetEvent, Record, TraceEvent};

/// Returns, for each node, the position of its last record that happens before the record
/// at `end`, through a message or a chain of messages. This takes one backward pass. The
/// [clocks](crate::trace::Clocks) give the same information for every record, but are
/// slower.
pub(super) fn causal_past(records: &[Record], end: usize) -> BTreeMap<NodeId, usize> {
    let mut last = BTreeMap::new();
    let Some(node) = records.get(end).and_then(|record| record.node) else {
        return last;
    };
    last.insert(node, end);
    // The messages that were delivered within the past, and whose sends have yet to be found.
    let mut arrived: BTreeSet<MessageId> = BTreeSet::new();
    for (position, record) in records[..=end].iter().enumerate().rev() {
        let (Some(node), TraceEvent::Net(event)) = (record.node, &record.event) else {
            continue;
        };
        match event {
            NetEvent::Delivered { message, .. } if last.contains_key(&node) => {
                arrived.insert(*message);
            }
            // The pass is backward, so the first such send of a node is its last one.
            NetEvent::Sent { message, .. } if arrived.contains(message) => {
                arrived.remove(message);
                last.entry(node).or_insert(position);
            }
            NetEvent::Sent { .. }
            | NetEvent::Delivered { .. }
            | NetEvent::Dropped { .. }
            | NetEvent::Refused { .. } => {}
        }
    }
    last
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::trace::Clocks;
    use crate::trace::fixture::{delivered, message, note, sent, trace};

    #[test]
    fn causal_past_follows_message_chains_only() {
        let events = [
            (1, note("x")),
            (1, sent(message(1, 2, 1))),
            (1, note("x")),
            (2, delivered(message(1, 2, 1), 0)),
            (2, sent(message(2, 3, 1))),
            (2, note("x")),
            (3, delivered(message(2, 3, 1), 0)),
            (4, sent(message(4, 3, 1))),
            (3, note("x")),
        ];
        let records = trace(0, events);
        let causal_past = causal_past(&records, 8);
        let positions = |node| causal_past.get(&NodeId(node)).copied();
        let expected = [Some(1), Some(4), Some(8), None];
        assert_eq!([1, 2, 3, 4].map(positions), expected);
        // The vector clocks agree.
        let mut clocks = Clocks::new();
        let all: Vec<_> = records.iter().map(|record| clocks.next(record)).collect();
        for (position, record) in records.iter().enumerate() {
            let node = record.node.unwrap();
            let known = causal_past.get(&node).is_some_and(|last| position <= *last);
            assert_eq!(known, all[8].includes(&all[position]), "{position}");
        }
    }
}
