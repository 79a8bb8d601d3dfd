//! Congestion control for large messages.
//!
//! All messages to a node share one connection, so a heartbeat waits for every byte that was
//! sent before it. The window limits the unacknowledged bytes. It follows the round-trip time
//! rather than loss, which keeps the queue at the bottleneck short however deep its buffer is.

use std::time::Duration;

/// The slowest supported link, in bytes per second: 10 Mbit/s.
const SLOWEST_LINK: u128 = 1_250_000;

/// The bounds of a window, which depend on the timeouts.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Bounds {
    heartbeat: Duration,
    /// The most bytes in flight to all nodes together. The slowest link carries them in half an
    /// election timeout, so even a sudden slowdown causes no election.
    pub(crate) total: usize,
}

impl Bounds {
    pub(crate) fn new(heartbeat: Duration, election: Duration) -> Self {
        let total = election.as_millis() * SLOWEST_LINK / 2_000;
        let total = total.clamp(1 << 15, 1 << 21) as usize;
        Self { heartbeat, total }
    }

    /// Returns the size of the largest message that is sent without a window.
    pub(crate) const fn small(self) -> usize {
        self.total / 12
    }

    const fn min(self) -> usize {
        self.total / 16
    }
}

/// The window towards one node.
#[derive(Debug)]
pub(crate) struct Window {
    bounds: Bounds,
    size: usize,
    /// The shortest round trip seen, which approximates that of an idle link.
    fastest: Duration,
}

impl Window {
    pub(crate) const fn new(bounds: Bounds) -> Self {
        Self {
            bounds,
            size: bounds.min(),
            fastest: Duration::MAX,
        }
    }

    /// Returns the number of bytes that may be in flight.
    pub(crate) const fn size(&self) -> usize {
        self.size
    }

    pub(crate) fn chunk_len(&self) -> usize {
        (self.size / 3).max(self.bounds.min() / 2)
    }

    /// Records the acknowledgement of a chunk while `transfers` nodes have chunks in flight.
    pub(crate) fn acknowledged(&mut self, len: usize, round_trip: Duration, transfers: usize) {
        self.fastest = self.fastest.min(round_trip);
        let heartbeat = self.bounds.heartbeat;
        let target = (heartbeat / 2).max(self.fastest + heartbeat / 8);
        let size = if round_trip <= target {
            self.size + len / 2
        } else {
            self.size.saturating_sub(len)
        };
        let share = self.bounds.total / transfers.max(1);
        self.size = size.min(share).max(self.bounds.min());
    }

    /// Records that a chunk was not acknowledged.
    pub(crate) const fn timed_out(&mut self) {
        self.size = self.bounds.min();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEARTBEAT: Duration = Duration::from_millis(50);

    /// Returns the final window and the longest of the later round trips on a link with this
    /// many bytes per microsecond.
    fn converge(window: &mut Window, rate: f64) -> (usize, Duration) {
        let mut longest = Duration::ZERO;
        for step in 0..200 {
            let queue = Duration::from_secs_f64(window.size() as f64 / rate / 1e6);
            let round_trip = queue + Duration::from_millis(1);
            window.acknowledged(window.chunk_len(), round_trip, 1);
            if step >= 20 {
                longest = longest.max(round_trip);
            }
        }
        (window.size(), longest)
    }

    #[test]
    fn window_opens_on_a_fast_link_and_leaves_room_for_heartbeats_on_a_slow_one() {
        let bounds = Bounds::new(HEARTBEAT, HEARTBEAT * 4);
        let mut window = Window::new(bounds);
        assert_eq!(converge(&mut window, 1_000.0).0, bounds.total);
        let (_, round_trip) = converge(&mut window, 1.25);
        assert!(round_trip < HEARTBEAT * 3 / 4, "{round_trip:?}");
    }
}
