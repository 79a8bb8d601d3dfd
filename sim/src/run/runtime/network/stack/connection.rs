//! One endpoint of a TCP connection, as a pure state machine.
//!
//! Its inputs are the program's calls, incoming segments and the current time; its output
//! is the segments to send. It has no access to links, tasks or clocks.

use std::collections::{BTreeMap, VecDeque};

use nix::errno::Errno;

use super::readiness::Readiness;
use super::variation::TcpVariation;

/// A TCP segment. Offsets count the bytes of a stream from 0, and the end of the stream
/// counts as one extra byte.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Segment {
    pub(crate) kind: SegmentKind,
    /// The stream offset of `bytes`.
    pub(crate) offset: u64,
    pub(crate) bytes: Vec<u8>,
    /// Whether the stream ends after `bytes` (FIN).
    pub(crate) ends: bool,
    /// Whether the sender cannot continue without the acknowledgement, because it has filled a small
    /// buffer or is resending a large one. Linux would not delay it, because it counts frames.
    pub(crate) is_awaited: bool,
    /// The cumulative acknowledgement: the peer's stream has been received up to this
    /// offset.
    pub(crate) acknowledged: u64,
    /// The end offset of the sender's receive window.
    pub(crate) window_end: u64,
    /// The send timestamp.
    pub(crate) time: u64,
    /// The timestamp of the last segment received from the peer.
    pub(crate) echo: u64,
}

impl Segment {
    /// Creates a reset segment.
    pub(crate) const fn reset(now: u64) -> Self {
        Self {
            kind: SegmentKind::Reset,
            offset: 0,
            bytes: Vec::new(),
            ends: false,
            is_awaited: false,
            acknowledged: 0,
            window_end: 0,
            time: now,
            echo: 0,
        }
    }

    /// Removes the bytes from index `at` on, and returns them as the following segment.
    pub(crate) fn split_off(&mut self, at: usize) -> Self {
        Self {
            offset: self.offset + at as u64,
            bytes: self.bytes.split_off(at),
            ends: std::mem::take(&mut self.ends),
            ..*self
        }
    }
}

/// The type of a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SegmentKind {
    /// Requests a connection.
    Syn,
    /// Accepts a connection.
    SynAck,
    /// Carries any combination of data, end of stream and acknowledgement.
    Data,
    /// Requests an acknowledgement while the window is closed.
    Probe,
    /// Signals that the connection does not exist or was aborted.
    Reset,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Status {
    /// Has sent a SYN.
    #[default]
    Connecting,
    /// Has received a SYN and is waiting for the first acknowledgement.
    Accepting,
    Open,
    /// Aborted by either endpoint or by a timeout.
    Broken,
}

/// Timeouts and buffer sizes. Times are in nanoseconds.
impl Connection {
    /// The maximum segment size, in bytes.
    pub(crate) const SEGMENT_MAX: usize = 16 << 10;
    /// The default size of the send buffer, including unacknowledged bytes.
    pub(crate) const UNSENT_MAX: usize = 64 << 10;
    /// The default size of the receive buffer.
    pub(crate) const UNREAD_MAX: usize = 64 << 10;

    const ACKNOWLEDGE_AFTER: u64 = 40 * MILLISECOND;
    const RETRANSMIT_FIRST: u64 = 1_000 * MILLISECOND;
    const RETRANSMIT_MIN: u64 = 200 * MILLISECOND;
    /// The connect timeout, as on Linux.
    const CONNECT_MAX: u64 = 127_000 * MILLISECOND;
    /// The time after which retransmission gives up, as on Linux.
    const SILENCE_MAX: u64 = 924_600 * MILLISECOND;
    /// The time for which a closed endpoint is kept to respond to late segments.
    const CLOSED_MAX: u64 = 60_000 * MILLISECOND;
    /// The number of duplicate acknowledgements that trigger a fast retransmit (RFC 5681).
    const DUPLICATES_MIN: u32 = 3;
}

const MILLISECOND: u64 = 1_000_000;

/// The options with which an endpoint detects a dead peer. Times are in nanoseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerTimeouts {
    /// `TCP_KEEPIDLE`: the idle time before the first keepalive probe.
    pub idle: u64,
    /// `TCP_KEEPINTVL`: the interval between probes.
    pub interval: u64,
    /// `TCP_KEEPCNT`: their number.
    pub probes: u32,
    /// `TCP_USER_TIMEOUT`, which replaces that number and the limit of retransmissions.
    pub silence: Option<u64>,
}

/// The defaults of Linux.
impl Default for PeerTimeouts {
    fn default() -> Self {
        Self {
            idle: 7_200_000 * MILLISECOND,
            interval: 75_000 * MILLISECOND,
            probes: 9,
            silence: None,
        }
    }
}

impl PeerTimeouts {
    /// Returns whether a connection ends after this many unanswered probes.
    fn are_exhausted(self, probes: u32) -> bool {
        let elapsed = self.idle + self.interval * u64::from(probes);
        (self.silence).map_or(probes >= self.probes, |max| probes > 0 && elapsed >= max)
    }
}

/// The sizes of an endpoint's buffers, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Buffers {
    pub(crate) send: usize,
    pub(crate) receive: usize,
}

impl Default for Buffers {
    fn default() -> Self {
        Self {
            send: Connection::UNSENT_MAX,
            receive: Connection::UNREAD_MAX,
        }
    }
}

/// The way in which a socket is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Close {
    /// Buffered data is still sent, and then the stream ends.
    Graceful,
    /// The connection is reset, as with an `SO_LINGER` of zero.
    Reset,
}

/// The effect of a read on the bytes that it returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadMode {
    Consume,
    Peek,
}

/// The program's hold on an endpoint.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Hold {
    #[default]
    Held,
    /// The program has closed the socket.
    Released,
    /// The peer has also acknowledged the end of the stream. The endpoint responds to late segments
    /// until this time.
    Lingering { until: u64 },
}

/// The progress of keepalive probing.
#[derive(Debug, Clone, Copy)]
struct Keepalive {
    next_probe_at: u64,
    unanswered: u32,
}

/// An estimate of the round-trip time, in nanoseconds.
#[derive(Debug, Clone, Copy)]
struct RoundTrip {
    mean: u64,
    deviation: u64,
}

/// One endpoint of a connection.
#[derive(Debug, Default)]
pub(crate) struct Connection {
    status: Status,
    variation: TcpVariation,
    /// Set if keepalive is on.
    keepalive: Option<Keepalive>,
    pub(crate) timeouts: PeerTimeouts,
    pub(super) buffers: Buffers,
    /// The time since which data has waited for the peer to open its window.
    blocked_since: Option<u64>,
    /// The error that aborted the connection, until it is reported to the program.
    error: Option<Errno>,
    /// Whether a reset must be sent to the peer.
    owes_reset: bool,
    hold: Hold,

    /// Bytes written by the program and not yet acknowledged.
    unacknowledged: VecDeque<u8>,
    acknowledged: u64,
    sent: u64,
    written: u64,
    write_ended: bool,
    /// Whether the peer closed its stream first.
    ended_second: bool,
    /// The end offset of the peer's receive window.
    window_end: u64,

    /// Whether the first unacknowledged segment, or the handshake segment, must be sent.
    resend: bool,
    /// Whether a window probe must be sent.
    probe: bool,
    /// Data sent before this offset may have been lost.
    recover: u64,
    /// The number of duplicate acknowledgements in a row.
    duplicates: u32,
    retransmit_at: Option<u64>,
    /// The number of timeouts since the last progress, each of which doubles the next.
    attempts: u32,
    /// The time of the last acknowledgement, or when the wait for one began.
    progress_at: u64,
    round_trip: Option<RoundTrip>,

    /// Bytes received in order and not yet read.
    unread: VecDeque<u8>,
    /// Whether the program has shut down the read side, after which no read blocks.
    pub(crate) read_ended: bool,
    received: u64,
    /// The offset up to which a peek has returned data. Reads do not stop short of it.
    peeked: u64,
    /// Segments received out of order.
    out_of_order: BTreeMap<u64, Vec<u8>>,
    /// The end offset of the peer's stream, once known.
    end: Option<u64>,
    /// The most recently advertised end of the receive window.
    advertised: u64,
    acknowledge_at: Option<u64>,
    /// The number of bytes received since the last acknowledgement.
    arrived: usize,
    echo: u64,
}

impl Connection {
    fn new(now: u64, status: Status, variation: TcpVariation) -> Self {
        Self {
            status,
            variation,
            resend: true,
            progress_at: now,
            ..Self::default()
        }
    }

    /// Creates the endpoint that initiates a connection.
    pub(crate) fn connecting(now: u64, variation: TcpVariation) -> Self {
        Self::new(now, Status::Connecting, variation)
    }

    /// Creates the endpoint that responds to `syn`.
    pub(crate) fn accepting(now: u64, syn: &Segment, variation: TcpVariation) -> Self {
        let mut connection = Self::new(now, Status::Accepting, variation);
        connection.window_end = syn.window_end;
        connection.echo = syn.time;
        connection
    }

    pub(crate) fn is_open(&self) -> bool {
        self.status == Status::Open
    }

    pub(crate) fn is_broken(&self) -> bool {
        self.status == Status::Broken
    }

    /// Returns whether the connection was aborted, or has ended in both directions.
    pub(crate) fn is_closed(&self) -> bool {
        self.is_broken() || self.is_acknowledged_to_the_end() && self.has_ended()
    }

    /// Returns whether the segment would complete the handshake of a listener's endpoint.
    pub(super) fn is_accepted_by(&self, segment: &Segment) -> bool {
        self.status == Status::Accepting
            && matches!(segment.kind, SegmentKind::Data | SegmentKind::Probe)
    }

    /// Returns whether the program has closed the socket.
    pub(crate) const fn is_released(&self) -> bool {
        !matches!(self.hold, Hold::Held)
    }

    pub(super) const fn has_keepalive(&self) -> bool {
        self.keepalive.is_some()
    }

    /// Turns keepalive probes on or off.
    pub(crate) fn set_keepalive(&mut self, now: u64, is_on: bool) {
        self.keepalive = (is_on && !self.is_broken()).then_some(Keepalive {
            next_probe_at: now + self.timeouts.idle,
            unanswered: 0,
        });
    }

    /// Returns the number of bytes that the program has written.
    pub(crate) const fn written(&self) -> u64 {
        self.written
    }

    /// Returns the number of bytes received in order.
    pub(crate) const fn received(&self) -> u64 {
        self.received
    }

    /// Returns the number of unread bytes.
    #[cfg(test)]
    pub(crate) fn unread_len(&self) -> usize {
        self.unread.len()
    }

    /// Returns whether a read would complete immediately.
    pub(crate) fn is_readable(&self) -> bool {
        !self.unread.is_empty() || self.has_ended() || self.read_ended || self.is_broken()
    }

    /// Returns whether a writer should be woken: a write would fail, or a third of the
    /// buffer is free.
    pub(crate) fn is_writable(&self) -> bool {
        let room = self.buffers.send.saturating_sub(self.unacknowledged.len());
        match self.status {
            Status::Connecting | Status::Accepting => false,
            Status::Open => self.write_ended || room >= (self.buffers.send / 3).max(1),
            Status::Broken => true,
        }
    }

    pub(crate) fn readiness(&self) -> Readiness {
        let read_closed = self.has_ended() || self.read_ended || self.is_broken();
        Readiness {
            readable: self.is_readable(),
            writable: self.is_writable(),
            read_closed,
            closed: self.is_broken() || read_closed && self.write_ended,
            has_error: self.error.is_some(),
            available: self.unread.len(),
            arrivals: self.received + u64::from(self.has_ended()) + u64::from(self.is_broken()),
        }
    }

    /// Returns whether an acknowledgement is due.
    pub(crate) fn must_acknowledge(&self, now: u64) -> bool {
        self.acknowledge_at.is_some_and(|at| at <= now)
    }

    /// Returns the pending error, unless the program has closed the socket.
    pub(crate) fn error(&self) -> Option<Errno> {
        if self.is_released() { None } else { self.error }
    }

    /// Takes the pending [`error`](Self::error).
    pub(crate) fn take_error(&mut self) -> Option<Errno> {
        self.error.take()
    }

    /// Passes up to `max` bytes to `take`, in one or two slices. Returns 0 at the end of the
    /// stream, or `None` if the read would block.
    pub(crate) fn read(
        &mut self,
        now: u64,
        max: usize,
        mode: ReadMode,
        mut take: impl FnMut(&[u8]),
    ) -> Option<Result<usize, Errno>> {
        if max == 0 {
            return Some(Ok(0));
        }
        if self.unread.is_empty() {
            return match self.error {
                _ if self.has_ended() => Some(Ok(0)),
                Some(error) => {
                    self.error = None;
                    Some(Err(error))
                }
                None => (self.is_broken() || self.read_ended).then_some(Ok(0)),
            };
        }
        let offset = self.received - self.unread.len() as u64;
        let mut max = max.min(self.unread.len());
        if mode == ReadMode::Peek {
            self.peeked = self.peeked.max(offset + max as u64);
        } else if offset >= self.peeked {
            // A read is not cut short at bytes that a peek has already returned.
            max = self.variation.read_len(offset, max);
        }
        let (first, second) = self.unread.as_slices();
        let first = &first[..first.len().min(max)];
        let second = &second[..second.len().min(max - first.len())];
        take(first);
        if !second.is_empty() {
            take(second);
        }
        let len = first.len() + second.len();
        if mode == ReadMode::Consume {
            self.unread.drain(..len);
            // Update a nearly closed window only once it has opened widely, to avoid tiny segments.
            let is_blocked = self.advertised < self.received + Self::SEGMENT_MAX as u64;
            let opened = self.own_window_end().saturating_sub(self.advertised);
            if is_blocked && opened >= self.buffers.receive as u64 / 2 && self.is_open() {
                self.acknowledge_at = Some(now);
            }
        }
        Some(Ok(len))
    }

    /// Buffers as many bytes as fit and returns their number, or `None` if the write would
    /// block.
    pub(crate) fn write(&mut self, parts: &[&[u8]]) -> Option<Result<usize, Errno>> {
        if let Some(error) = self.error.take() {
            return Some(Err(error));
        }
        if self.is_broken() || self.write_ended {
            return Some(Err(Errno::EPIPE));
        }
        if parts.iter().all(|part| part.is_empty()) {
            return Some(Ok(0));
        }
        let before = self.unacknowledged.len();
        for part in parts {
            let room = self.buffers.send.saturating_sub(self.unacknowledged.len());
            self.unacknowledged.extend(&part[..part.len().min(room)]);
        }
        let len = self.unacknowledged.len() - before;
        self.written += len as u64;
        (len > 0).then_some(Ok(len))
    }

    /// Shuts down the write side.
    pub(crate) fn end_writing(&mut self) -> Result<(), Errno> {
        match self.status {
            Status::Open => {
                self.write_ended = true;
                Ok(())
            }
            Status::Connecting | Status::Accepting | Status::Broken => Err(Errno::ENOTCONN),
        }
    }

    /// Closes the socket. Unread data resets the connection even if the close is graceful.
    pub(crate) fn release(&mut self, now: u64, close: Close) {
        if self.hold == Hold::Held {
            self.hold = Hold::Released;
        }
        self.start_close_timer(now);
        match self.status {
            Status::Open if close == Close::Reset || !self.unread.is_empty() => self.reset(),
            Status::Open => self.write_ended = true,
            Status::Accepting => self.reset(),
            Status::Connecting | Status::Broken => self.status = Status::Broken,
        }
    }

    /// Aborts the connection and sends a reset to the peer.
    pub(crate) fn reset(&mut self) {
        self.abort(Errno::ECONNRESET);
        self.owes_reset = true;
    }

    /// Returns whether the endpoint can be discarded.
    pub(crate) fn is_finished(&self, now: u64) -> bool {
        // Only the endpoint that has closed first must wait for late segments, as in `TIME_WAIT`.
        self.is_released()
            && match self.status {
                Status::Broken => !self.owes_reset,
                Status::Connecting | Status::Accepting => false,
                Status::Open => {
                    self.is_closed() && self.ended_second
                        || self.forget_at().is_some_and(|at| at <= now)
                }
            }
    }

    /// Processes a segment from the peer, and may take its bytes.
    pub(crate) fn receive(&mut self, now: u64, segment: &mut Segment) {
        let is_first = match (self.status, segment.kind) {
            (Status::Broken, _) | (Status::Connecting, SegmentKind::Data | SegmentKind::Probe) => {
                return;
            }
            (status, SegmentKind::Reset) => {
                self.abort(match status {
                    Status::Connecting => Errno::ECONNREFUSED,
                    _ if self.has_ended() => Errno::EPIPE,
                    Status::Accepting | Status::Open | Status::Broken => Errno::ECONNRESET,
                });
                return;
            }
            (_, SegmentKind::Syn) => return,
            (Status::Connecting, SegmentKind::SynAck) => {
                self.acknowledge_at = Some(now);
                true
            }
            (Status::Accepting, SegmentKind::Data | SegmentKind::Probe) => true,
            // The acknowledgement of the previous SYN-ACK was lost.
            (Status::Accepting | Status::Open, SegmentKind::SynAck) => {
                self.acknowledge_at = Some(now);
                false
            }
            (Status::Open, SegmentKind::Data | SegmentKind::Probe) => false,
        };
        if is_first {
            self.status = Status::Open;
            self.resend = false;
            self.attempts = 0;
            self.retransmit_at = None;
            self.progress_at = now;
            self.update_round_trip(now, segment.echo);
        }
        self.echo = segment.time;
        // Any segment restarts the idle time.
        self.set_keepalive(now, self.keepalive.is_some());
        self.receive_ack(now, segment);
        if !segment.bytes.is_empty() || segment.ends || segment.kind == SegmentKind::Probe {
            self.receive_data(now, segment);
        }
        self.start_close_timer(now);
    }

    /// Starts the expiry timer once the connection is closed.
    fn start_close_timer(&mut self, now: u64) {
        if self.hold == Hold::Released && self.is_acknowledged_to_the_end() {
            self.hold = Hold::Lingering {
                until: now + Self::CLOSED_MAX,
            };
        }
    }

    /// Returns the time at which a closed endpoint is discarded.
    const fn forget_at(&self) -> Option<u64> {
        match self.hold {
            Hold::Held | Hold::Released => None,
            Hold::Lingering { until } => Some(until),
        }
    }

    /// Returns the time at which `TCP_USER_TIMEOUT` ends a wait for the peer.
    fn give_up_at(&self) -> Option<u64> {
        let silence = self.timeouts.silence?;
        let applies = self.retransmit_at.is_some();
        applies.then(|| self.blocked_since.unwrap_or(self.progress_at) + silence)
    }

    /// Handles the expiry of [`deadline`](Self::deadline).
    pub(crate) fn tick(&mut self, now: u64) {
        if self.give_up_at().is_some_and(|at| at <= now) {
            return self.abort(Errno::ETIMEDOUT);
        }
        if let Some(Keepalive {
            next_probe_at,
            unanswered,
        }) = self.keepalive
            && next_probe_at <= now
        {
            if self.status != Status::Open || self.acknowledged < self.written {
                // As on Linux, only the retransmissions watch a connection that is not idle.
                self.set_keepalive(now, true);
            } else if self.timeouts.are_exhausted(unanswered) {
                self.abort(Errno::ETIMEDOUT);
                return;
            } else {
                self.keepalive = Some(Keepalive {
                    next_probe_at: now + self.timeouts.interval,
                    unanswered: unanswered + 1,
                });
                self.probe = true;
            }
        }
        if self.retransmit_at.is_none_or(|at| at > now) {
            return;
        }
        self.retransmit_at = None;
        let silence = now.saturating_sub(self.progress_at);
        let silence_max = match self.status {
            Status::Broken => return,
            Status::Connecting | Status::Accepting => Self::CONNECT_MAX,
            Status::Open => self.timeouts.silence.unwrap_or(Self::SILENCE_MAX),
        };
        if silence >= silence_max {
            self.abort(Errno::ETIMEDOUT);
            return;
        }
        self.attempts += 1;
        if self.status != Status::Open || self.acknowledged < self.sent {
            self.resend = true;
            self.recover = self.sent;
        } else {
            self.probe = true;
        }
    }

    /// Returns the time at which [`tick`](Self::tick) must next be called.
    pub(crate) fn deadline(&self) -> Option<u64> {
        let probe_at = self.keepalive.map(|keepalive| keepalive.next_probe_at);
        let times = [
            self.retransmit_at,
            self.acknowledge_at,
            self.forget_at(),
            self.give_up_at(),
            probe_at,
        ];
        // This runs after every segment, and is much faster than the minimum of the present times.
        let earliest = times.into_iter().map(|time| time.unwrap_or(u64::MAX)).min();
        earliest.filter(|time| *time != u64::MAX)
    }

    /// Returns the next segment to send. Call repeatedly until it returns `None`.
    #[inline]
    pub(crate) fn next_segment(&mut self, now: u64) -> Option<Segment> {
        let first = match self.status {
            Status::Connecting => SegmentKind::Syn,
            Status::Accepting => SegmentKind::SynAck,
            Status::Open => return self.next_data(now),
            Status::Broken => {
                let owes_reset = std::mem::take(&mut self.owes_reset);
                return owes_reset.then(|| self.segment(now, SegmentKind::Reset));
            }
        };
        if !self.resend {
            return None;
        }
        self.resend = false;
        self.retransmit_at = Some(now + self.timeout());
        Some(self.segment(now, first))
    }

    #[inline]
    fn next_data(&mut self, now: u64) -> Option<Segment> {
        let must_resend = std::mem::take(&mut self.resend);
        if must_resend && self.acknowledged < self.sent {
            return Some(self.data(now, self.acknowledged, self.sent.min(self.written)));
        }
        let until = self.written.min(self.window_end);
        let must_send_fin = self.write_ended && self.sent == self.written;
        if self.sent < until || must_send_fin {
            let until = until.clamp(self.sent, self.sent + self.variation.segment_max as u64);
            return Some(self.data(now, self.sent, until));
        }
        if self.sent < self.written && self.retransmit_at.is_none() {
            // The window is closed, and the update that reopens it may be lost.
            self.blocked_since.get_or_insert(now);
            self.retransmit_at = Some(now + self.timeout());
        }
        if self.probe {
            self.probe = false;
            return Some(self.segment(now, SegmentKind::Probe));
        }
        let must_acknowledge = self.must_acknowledge(now);
        must_acknowledge.then(|| self.segment(now, SegmentKind::Data))
    }

    /// Builds a data segment that starts at `offset`.
    #[inline]
    fn data(&mut self, now: u64, offset: u64, until: u64) -> Segment {
        if self.retransmit_at.is_none() {
            if self.acknowledged == self.sent {
                self.progress_at = now;
            }
            self.retransmit_at = Some(now + self.timeout());
        }
        let mut segment = self.segment(now, SegmentKind::Data);
        let start = (offset - self.acknowledged) as usize;
        let len = (until.saturating_sub(offset) as usize).min(Self::SEGMENT_MAX);
        let (first, second) = self.unacknowledged.as_slices();
        segment.bytes = Vec::with_capacity(len);
        if start < first.len() {
            let end = first.len().min(start + len);
            segment.bytes.extend_from_slice(&first[start..end]);
        }
        let start = (start + segment.bytes.len()).saturating_sub(first.len());
        let rest = len - segment.bytes.len();
        segment
            .bytes
            .extend_from_slice(&second[start..start + rest]);
        segment.offset = offset;
        segment.is_awaited = self.buffers.send < Self::UNSENT_MAX && !self.is_writable()
            || self.buffers.send > Self::UNSENT_MAX && offset < self.recover;
        let end = offset + len as u64;
        segment.ends = self.write_ended && end == self.written;
        if segment.ends && self.sent <= self.written {
            self.ended_second = self.has_ended();
        }
        self.sent = self.sent.max(end + u64::from(segment.ends));
        segment
    }

    /// Builds an empty segment that acknowledges the data received.
    #[inline]
    fn segment(&mut self, now: u64, kind: SegmentKind) -> Segment {
        self.acknowledge_at = None;
        self.arrived = 0;
        self.advertised = self.own_window_end();
        Segment {
            kind,
            offset: self.sent,
            bytes: Vec::new(),
            ends: false,
            is_awaited: false,
            acknowledged: self.received + u64::from(self.has_ended()),
            window_end: self.advertised,
            time: now,
            echo: self.echo,
        }
    }

    /// Processes the acknowledgement and window of a segment.
    fn receive_ack(&mut self, now: u64, segment: &Segment) {
        let opens = segment.window_end > self.window_end;
        if opens {
            self.window_end = segment.window_end;
            self.blocked_since = None;
        }
        if segment.acknowledged > self.acknowledged && segment.acknowledged <= self.sent {
            let bytes = segment.acknowledged.min(self.written) - self.acknowledged;
            self.unacknowledged.drain(..bytes as usize);
            self.acknowledged = segment.acknowledged;
            self.attempts = 0;
            self.duplicates = 0;
            self.progress_at = now;
            self.update_round_trip(now, segment.echo);
            // A partial acknowledgement means that the next segment was lost too.
            self.resend = self.acknowledged < self.recover;
            let waits = self.acknowledged < self.sent;
            self.retransmit_at = waits.then(|| now + self.timeout());
        } else if self.acknowledged == self.sent {
            // A response to a probe.
            self.attempts = 0;
            self.progress_at = now;
            if opens {
                self.retransmit_at = None;
            }
        } else if segment.acknowledged == self.acknowledged
            && segment.bytes.is_empty()
            && !segment.ends
            && !opens
        {
            self.duplicates += 1;
            if self.duplicates == Self::DUPLICATES_MIN && self.acknowledged >= self.recover {
                self.resend = true;
                self.recover = self.sent;
            }
        }
    }

    /// Processes the data of a segment.
    fn receive_data(&mut self, now: u64, segment: &mut Segment) {
        let end = segment.offset + segment.bytes.len() as u64;
        let is_new = end > self.received;
        if is_new && self.is_released() && !segment.bytes.is_empty() {
            // The socket is closed, so the data can never be read.
            self.reset();
            return;
        }
        if end > self.own_window_end() {
            return;
        }
        if segment.ends {
            self.end = Some(end);
        }
        self.arrived += segment.bytes.len();
        let is_next = segment.offset <= self.received;
        if is_new && is_next {
            self.append(segment.offset, std::mem::take(&mut segment.bytes));
            while let Some(out_of_order) = self.out_of_order.first_entry()
                && *out_of_order.key() <= self.received
            {
                let (offset, bytes) = out_of_order.remove_entry();
                self.append(offset, bytes);
            }
        } else if is_new {
            let known = self.out_of_order.entry(segment.offset).or_default();
            if known.len() < segment.bytes.len() {
                known.clone_from(&segment.bytes);
            }
        }
        let is_urgent = !is_new
            || !is_next
            || segment.ends
            || segment.is_awaited
            || !self.out_of_order.is_empty()
            || self.arrived >= 2 * Self::SEGMENT_MAX;
        let by = now
            + if is_urgent {
                0
            } else {
                Self::ACKNOWLEDGE_AFTER
            };
        self.acknowledge_at = Some(self.acknowledge_at.map_or(by, |at| at.min(by)));
    }

    fn append(&mut self, offset: u64, bytes: Vec<u8>) {
        let known = (self.received - offset) as usize;
        if known == 0 && self.unread.is_empty() {
            // The usual case needs no copy.
            self.received += bytes.len() as u64;
            self.unread = bytes.into();
        } else if let Some(new) = bytes.get(known..) {
            self.unread.extend(new);
            self.received += new.len() as u64;
        }
    }

    /// Updates the round-trip time estimate as specified in RFC 6298.
    fn update_round_trip(&mut self, now: u64, echo: u64) {
        let trip = now.saturating_sub(echo);
        self.round_trip = Some(match self.round_trip {
            None => RoundTrip {
                mean: trip,
                deviation: trip / 2,
            },
            Some(RoundTrip { mean, deviation }) => RoundTrip {
                mean: (7 * mean + trip) / 8,
                deviation: (3 * deviation + mean.abs_diff(trip)) / 4,
            },
        });
    }

    fn timeout(&self) -> u64 {
        let healthy = self
            .round_trip
            .map_or(Self::RETRANSMIT_FIRST, |RoundTrip { mean, deviation }| {
                (mean + 4 * deviation).max(Self::RETRANSMIT_MIN)
            });
        let backed_off = healthy << self.attempts.min(10);
        backed_off.min(healthy.max(self.variation.retransmit_max))
    }

    fn own_window_end(&self) -> u64 {
        let room = self.buffers.receive.saturating_sub(self.unread.len());
        // A smaller buffer does not take back a window that the peer already has.
        (self.received + room as u64).max(self.advertised)
    }

    /// Returns whether the peer's whole stream has been received.
    fn has_ended(&self) -> bool {
        self.end == Some(self.received)
    }

    fn is_acknowledged_to_the_end(&self) -> bool {
        self.acknowledged > self.written
    }

    fn abort(&mut self, error: Errno) {
        self.status = Status::Broken;
        self.error = Some(error);
        self.unacknowledged = VecDeque::new();
        self.out_of_order.clear();
        self.keepalive = None;
        self.retransmit_at = None;
        self.acknowledge_at = None;
    }
}
