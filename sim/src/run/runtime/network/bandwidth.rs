//! Limited bandwidth: the queues in front of slow links and uplinks.

use std::collections::BTreeMap;

use steadfast_base::runtime::NodeId;

use crate::fault::Fault;
use crate::run::injector::LinkFault;
use crate::run::runtime::{QueuedEvent, State};
use crate::trace::MessageId;

/// Identifies the queue in front of a slow link or uplink.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct QueueId {
    episode: u32,
    sender: NodeId,
    /// `None` for an uplink, which all receivers share.
    receiver: Option<NodeId>,
}

/// The state of all bandwidth limits. Times are in nanoseconds.
#[derive(Debug, Default)]
pub(crate) struct Bandwidth {
    /// The time at which each queue will have transmitted its last byte.
    busy_until: BTreeMap<QueueId, u64>,
    /// The latest arrival time on each limited link.
    last_arrival: BTreeMap<(NodeId, NodeId), u64>,
}

/// Returns the time that `len` bytes take at a nonzero rate, in nanoseconds.
pub(crate) fn transfer_time(len: u64, bytes_per_second: u64) -> u64 {
    let time = (u128::from(len) * 1_000_000_000).div_ceil(u128::from(bytes_per_second));
    u64::try_from(time).unwrap_or(u64::MAX)
}

/// Queues a message that would otherwise arrive at `due`. Returns its new arrival time,
/// or `None` if its link has no limit.
pub(super) fn throttle(
    state: &mut State,
    now: u64,
    due: u64,
    id: MessageId,
    len: u64,
) -> Option<u64> {
    let mut departure = None;
    for (queue, rate) in limits(state, id) {
        let busy_until = state.links.bandwidth.busy_until.entry(queue).or_default();
        *busy_until = now
            .max(*busy_until)
            .saturating_add(transfer_time(len, rate));
        departure = departure.max(Some(*busy_until));
        if *busy_until > now {
            state.mark_effective(now, queue.episode);
        }
    }
    let arrival = departure?.saturating_add(due.saturating_sub(now));
    // The latency varies, but a small message must not overtake the one ahead of it.
    let last_arrival = &mut state.links.bandwidth.last_arrival;
    let last = last_arrival.entry((id.from, id.to)).or_insert(arrival);
    *last = arrival.max(*last);
    Some(*last)
}

/// Delivers the queued messages of links that no longer have a limit, in send order.
pub(crate) fn release_throttled(state: &mut State, now: u64) {
    for (id, slot) in state.links.select(|message| message.is_throttled) {
        if limits(state, id).is_empty() {
            state.links.bandwidth.last_arrival.remove(&(id.from, id.to));
            let sequence = state.event_queue.push(now, now, QueuedEvent::Message(slot));
            state.links.set_arrival(slot, sequence, false);
        }
    }
}

/// Returns the queues that a message passes through, with their rates.
fn limits(state: &mut State, id: MessageId) -> Vec<(QueueId, u64)> {
    let limit = |active: &LinkFault| {
        let fault = active.fault;
        let receiver = matches!(fault, Fault::LinkBandwidth { .. }).then_some(id.to);
        let queue = QueueId {
            episode: active.episode,
            sender: id.from,
            receiver,
        };
        Some((queue, fault.rate()?))
    };
    if id.from == id.to {
        return Vec::new();
    }
    let faults = state.links.faults(id, &state.injector);
    faults.iter().filter_map(limit).collect()
}
