//! Matches each sent message with its delivery or loss.

use std::collections::BTreeMap;

use crate::plan::Plan;
use crate::trace::{DropCause, MessageId, NetEvent, Record, TraceEvent};

/// The delivery status of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Delivery {
    Delivered,
    /// Delivered after more than the longest healthy delay.
    Late,
    /// Delivered as a duplicate.
    Duplicate,
    /// Dropped by the network or by the receiver.
    Dropped(DropCause),
    /// The send was rejected.
    Refused,
}

/// One message arrow. Duplicates have their own arrows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Message {
    pub(crate) id: MessageId,
    /// The position of the send record.
    pub(crate) sent: usize,
    /// The position of the delivery or drop record, which is on the sender if the message
    /// was lost in transit.
    pub(crate) ended: usize,
    pub(crate) delivery: Delivery,
}

/// Returns the messages whose send and end records are both in `records`, ordered by end
/// record. Messages that are still in flight have no arrow.
pub(super) fn collect(plan: &Plan, records: &[Record]) -> Vec<Message> {
    let healthy = u64::try_from(plan.topology.delay_max.as_nanos()).unwrap_or(u64::MAX);
    let mut sent: BTreeMap<MessageId, usize> = BTreeMap::new();
    let mut messages = Vec::new();
    for (position, record) in records.iter().enumerate() {
        let TraceEvent::Net(event) = &record.event else {
            continue;
        };
        let (id, delivery) = match *event {
            NetEvent::Sent { message, .. } => {
                sent.insert(message, position);
                continue;
            }
            NetEvent::Delivered { message, copy: 0 } => (message, Delivery::Delivered),
            NetEvent::Delivered { message, .. } => (message, Delivery::Duplicate),
            NetEvent::Dropped { message, cause } => (message, Delivery::Dropped(cause)),
            NetEvent::Refused { message } => (message, Delivery::Refused),
        };
        let Some(&sent) = sent.get(&id) else {
            continue;
        };
        let is_late = record.time - records[sent].time > healthy;
        let is_late = is_late && delivery == Delivery::Delivered;
        messages.push(Message {
            id,
            sent,
            ended: position,
            delivery: if is_late { Delivery::Late } else { delivery },
        });
    }
    messages
}
