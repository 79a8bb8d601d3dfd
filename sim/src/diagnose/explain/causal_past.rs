//! Computes the causal past of a record.

use steadfast::__private::collections::{SortedMap, SortedSet};
use steadfast::runtime::NodeId;

use crate::trace::{MessageId, NetEvent, Record, TraceEvent};

/// Returns, for each node, the position of its last record that happens before the record
/// at `end`, through a message or a chain of messages. This takes one backward pass. The
/// [clocks](crate::trace::Clocks) give the same information for every record, but are
/// slower.
pub(super) fn causal_past(records: &[Record], end: usize) -> SortedMap<NodeId, usize> {
    let mut last = SortedMap::new();
    let Some(node) = records.get(end).and_then(|record| record.node) else {
        return last;
    };
    last.insert(node, end);
    // The messages that were delivered within the past, and whose sends have yet to be found.
    let mut arrived: SortedSet<MessageId> = SortedSet::new();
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
    use steadfast::runtime::Port;

    use super::*;
    use crate::trace::{Clocks, RunEvent};

    fn note(node: u32) -> (NodeId, TraceEvent) {
        (
            NodeId(node),
            TraceEvent::Run(RunEvent::Note { text: "x".into() }),
        )
    }

    fn message(from: u32, to: u32) -> MessageId {
        MessageId {
            from: NodeId(from),
            to: NodeId(to),
            ordinal: 1,
        }
    }

    fn sent(from: u32, to: u32) -> (NodeId, TraceEvent) {
        let event = NetEvent::Sent {
            message: message(from, to),
            port: Port(1),
            len: 0,
            hash: 0,
        };
        (NodeId(from), TraceEvent::Net(event))
    }

    fn delivered(from: u32, to: u32) -> (NodeId, TraceEvent) {
        let event = NetEvent::Delivered {
            message: message(from, to),
            copy: 0,
        };
        (NodeId(to), TraceEvent::Net(event))
    }

    fn trace(events: impl IntoIterator<Item = (NodeId, TraceEvent)>) -> Vec<Record> {
        (0..)
            .zip(events)
            .map(|(index, (node, event))| Record {
                index,
                time: 0,
                node: Some(node),
                event,
            })
            .collect()
    }

    #[test]
    fn causal_past_follows_message_chains_only() {
        let records = trace([
            note(1),
            sent(1, 2),
            note(1),
            delivered(1, 2),
            sent(2, 3),
            note(2),
            delivered(2, 3),
            sent(4, 3),
            note(3),
        ]);
        let causal_past = causal_past(&records, 8);
        let positions = |node| causal_past.get(&NodeId(node)).copied();
        assert_eq!(
            [1, 2, 3, 4].map(positions),
            [Some(1), Some(4), Some(8), None]
        );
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
