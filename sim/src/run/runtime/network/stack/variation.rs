//! The behavior in which TCP connections differ on Linux, chosen by the seed.

use super::connection::Connection;
use crate::plan::Key;

const SECOND: u64 = 1_000_000_000;

/// The properties of one endpoint that depend on its network path and kernel settings.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TcpVariation {
    /// The maximum size of a segment on its first transmission, in bytes. A retransmission
    /// may be larger, which stands in for the fast recovery of selective acknowledgements.
    pub(crate) segment_max: usize,
    /// The limit of the retransmission backoff, in nanoseconds.
    pub(crate) retransmit_max: u64,
    /// The key for short reads, or `None` if a read returns all available data.
    short_reads: Option<Key>,
}

impl TcpVariation {
    /// The behavior of connections within a host.
    pub(crate) const NONE: Self = Self {
        segment_max: Connection::SEGMENT_MAX,
        retransmit_max: SECOND,
        short_reads: None,
    };

    /// Chooses the behavior of a connection between two hosts.
    pub(crate) fn choose(key: Key) -> Self {
        // Ethernet frames, jumbo frames, and segments merged by receive offload.
        let sizes = [1_448, 8_948, Connection::SEGMENT_MAX];
        // The least and the default value of Linux's `tcp_rto_max_ms`.
        let limits = [SECOND, 120 * SECOND];
        Self {
            segment_max: sizes[key.with(1).below(3) as usize],
            retransmit_max: limits[key.with(2).below(2) as usize],
            short_reads: key.with(3).chance(0.5).then(|| key.with(4)),
        }
    }

    /// Returns how many of the `available` bytes a read at stream offset `offset` returns.
    pub(crate) fn read_len(&self, offset: u64, available: usize) -> usize {
        match self.short_reads.map(|key| key.with(offset)) {
            Some(key) if key.chance(0.25) => 1 + key.with(1).below(available as u64) as usize,
            Some(_) | None => available,
        }
    }
}

impl Default for TcpVariation {
    fn default() -> Self {
        Self::NONE
    }
}
