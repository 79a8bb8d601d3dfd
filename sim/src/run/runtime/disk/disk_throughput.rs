//! Limited disk throughput.

use std::time::Duration;

use crate::run::runtime::NodeInstance;
use crate::run::runtime::network::transfer_time;

/// The number of turns per second that concurrent operations take on a disk. A small
/// operation waits for one turn of each other operation, not for all of its data.
const TURNS_PER_SECOND: u64 = 250;

/// Reserves the disk's next turn for up to `len` bytes. Returns their number and the
/// time until the turn ends, or `None` if there is nothing to wait for.
pub(super) fn take_turn(instance: &NodeInstance, len: u64) -> Option<(u64, Duration)> {
    if len == 0 || !instance.is_alive() {
        return None;
    }
    let now = instance.shared.now();
    let mut state = instance.shared.lock();
    let node = state.node_mut(instance.node);
    let limit = node.condition.disk_throughput?;
    let len = len.min(limit.bytes_per_second.div_ceil(TURNS_PER_SECOND));
    let end = now.max(node.disk.busy_until) + transfer_time(len, limit.bytes_per_second);
    node.disk.busy_until = end;
    state.mark_effective(now, limit.episode);
    Some((len, Duration::from_nanos(end - now)))
}
