//! Tests of the connection state machine over a wire that drops, duplicates, delays and
//! reorders segments.

use nix::errno::Errno;
use proptest::prelude::*;

use super::connection::{Close, Connection, ReadMode, Segment, SegmentKind};
use super::variation::TcpVariation;
use crate::plan::Key;

const MILLISECOND: u64 = 1_000_000;
const SECOND: u64 = 1_000 * MILLISECOND;

/// Maps the next segment to the delivery delay of each of its copies.
type Impairment<'a> = Box<dyn FnMut(u64, &Segment) -> Vec<u64> + 'a>;

/// Two ends and the wire between them.
struct Wire<'a> {
    now: u64,
    ends: [Option<Connection>; 2],
    in_flight: Vec<InFlight>,
    sent: u64,
    impair: Impairment<'a>,
    /// The behavior of the accepting end.
    variation: TcpVariation,
}

/// A segment on the wire.
struct InFlight {
    due: u64,
    /// The position of the segment in send order.
    sequence: u64,
    /// The index of the receiving end.
    to: usize,
    segment: Segment,
}

impl<'a> Wire<'a> {
    fn new(impair: impl FnMut(u64, &Segment) -> Vec<u64> + 'a) -> Self {
        let connecting = Connection::connecting(SECOND, TcpVariation::NONE);
        let mut wire = Self {
            now: SECOND,
            ends: [Some(connecting), None],
            in_flight: Vec::new(),
            sent: 0,
            impair: Box::new(impair),
            variation: TcpVariation::NONE,
        };
        wire.flush();
        wire
    }

    /// Two ends that are connected over a wire that takes a millisecond.
    fn healthy() -> Self {
        let mut wire = Self::new(|_, _| vec![MILLISECOND]);
        wire.run_for(10 * MILLISECOND);
        assert!(wire.end(0).is_open() && wire.end(1).is_open());
        wire
    }

    fn end(&mut self, side: usize) -> &mut Connection {
        self.ends[side].as_mut().unwrap()
    }

    fn flush(&mut self) {
        for side in 0..2 {
            while let Some(end) = &mut self.ends[side]
                && let Some(segment) = end.next_segment(self.now)
            {
                self.sent += 1;
                for delay in (self.impair)(self.sent, &segment) {
                    self.in_flight.push(InFlight {
                        due: self.now + delay,
                        sequence: self.sent,
                        to: 1 - side,
                        segment: segment.clone(),
                    });
                }
            }
        }
    }

    /// Processes the next event if it is due before `until`.
    fn step(&mut self, until: u64) -> bool {
        let arrival = self.in_flight.iter().map(|packet| packet.due).min();
        let ends = self.ends.iter().flatten();
        let deadline = ends.filter_map(Connection::deadline).min();
        let next = arrival.into_iter().chain(deadline).min();
        let Some(next) = next.filter(|next| *next <= until) else {
            self.now = until;
            return false;
        };
        self.now = self.now.max(next);
        self.in_flight
            .sort_by_key(|packet| (packet.due, packet.sequence));
        if arrival == Some(next) {
            let packet = self.in_flight.remove(0);
            let (side, segment) = (packet.to, packet.segment);
            if self.ends[side].is_none() && segment.kind == SegmentKind::Syn {
                self.ends[side] = Some(Connection::accepting(self.now, &segment, self.variation));
            } else {
                let now = self.now;
                self.end(side).receive(now, &mut segment.clone());
            }
        }
        let now = self.now;
        for end in self.ends.iter_mut().flatten() {
            end.tick(now);
        }
        self.flush();
        true
    }

    fn run_for(&mut self, duration: u64) {
        let until = self.now + duration;
        while self.step(until) {}
    }

    /// Reads all available bytes; returns `None` at the end of the stream.
    fn read(&mut self, side: usize) -> Option<Result<Vec<u8>, Errno>> {
        let now = self.now;
        let mut bytes = Vec::new();
        let end = self.end(side);
        let read = end.read(now, usize::MAX, ReadMode::Consume, |part| {
            bytes.extend(part);
        });
        self.flush();
        match read {
            Some(Ok(0)) => None,
            Some(Ok(_)) | None => Some(Ok(bytes)),
            Some(Err(error)) => Some(Err(error)),
        }
    }

    /// Closes one end gracefully, and lets the peer receive that.
    fn close(&mut self, side: usize) {
        let now = self.now;
        self.end(side).release(now, Close::Graceful);
        self.flush();
        self.run_for(10 * MILLISECOND);
    }

    fn write(&mut self, side: usize, bytes: &[u8]) -> usize {
        let written = self.end(side).write(&[bytes]);
        self.flush();
        written.map_or(0, Result::unwrap)
    }
}

#[test]
fn request_and_response_take_two_segments() {
    let mut wire = Wire::healthy();
    let before = wire.sent;
    for _ in 0..10 {
        wire.write(0, b"request");
        wire.run_for(2 * MILLISECOND);
        assert_eq!(wire.read(1), Some(Ok(b"request".to_vec())));
        wire.write(1, b"response");
        wire.run_for(2 * MILLISECOND);
        assert_eq!(wire.read(0), Some(Ok(b"response".to_vec())));
    }
    assert_eq!(wire.sent - before, 20);
    // Only the last response needs a separate acknowledgement.
    wire.run_for(SECOND);
    assert_eq!(wire.sent - before, 21);
}

#[test]
fn shutdown_ends_only_one_direction() {
    let mut wire = Wire::healthy();
    wire.write(0, b"all");
    wire.end(0).end_writing().unwrap();
    wire.flush();
    assert_eq!(wire.end(0).write(&[b"more"]), Some(Err(Errno::EPIPE)));
    wire.run_for(10 * MILLISECOND);
    assert_eq!(wire.read(1), Some(Ok(b"all".to_vec())));
    assert_eq!(wire.read(1), None);
    wire.write(1, b"late");
    wire.run_for(10 * MILLISECOND);
    assert_eq!(wire.read(0), Some(Ok(b"late".to_vec())));
    wire.close(1);
    assert_eq!(wire.read(0), None);
    let now = wire.now;
    wire.end(0).release(now, Close::Graceful);
    assert!(wire.end(1).is_finished(now));
    assert!(
        !wire.end(0).is_finished(now),
        "it may have to acknowledge a retransmission"
    );
    assert!(wire.end(0).is_finished(now + 60 * SECOND));
}

#[test]
fn full_buffers_block_the_writer_until_the_peer_reads() {
    let mut wire = Wire::healthy();
    let mut written = 0;
    for _ in 0..100 {
        written += wire.write(0, &[7; 10_000]);
        wire.run_for(50 * MILLISECOND);
    }
    assert_eq!(written, Connection::UNSENT_MAX + Connection::UNREAD_MAX);
    assert!(!wire.end(0).is_writable());
    // However long it takes, the connection does not break.
    wire.run_for(3_000 * SECOND);
    let mut read = 0;
    while let Some(Ok(bytes)) = wire.read(1)
        && !bytes.is_empty()
    {
        read += bytes.len();
        wire.run_for(10 * MILLISECOND);
    }
    assert_eq!(read, written);
    assert!(wire.end(0).is_writable());
}

#[test]
fn stream_resumes_after_a_short_outage_and_times_out_after_a_long_one() {
    for (length, breaks) in [(700 * SECOND, false), (1_000 * SECOND, true)] {
        let cut = SECOND + 20 * MILLISECOND;
        let healed = cut + length;
        let mut wire = Wire::healthy();
        wire.impair = Box::new(move |_, segment| {
            let is_cut = (cut..healed).contains(&segment.time);
            if is_cut { vec![] } else { vec![MILLISECOND] }
        });
        wire.run_for(cut - wire.now);
        wire.write(0, b"late");
        let until = healed + 1_100 * MILLISECOND;
        wire.run_for(until - wire.now);
        if breaks {
            assert_eq!(wire.read(0), Some(Err(Errno::ETIMEDOUT)));
        } else {
            assert_eq!(wire.read(1), Some(Ok(b"late".to_vec())));
        }
    }
}

#[test]
fn unread_data_on_a_closed_socket_resets_the_connection() {
    let mut wire = Wire::healthy();
    wire.write(0, b"never read");
    wire.run_for(10 * MILLISECOND);
    wire.close(1);
    assert_eq!(wire.read(0), Some(Err(Errno::ECONNRESET)));
    assert_eq!(wire.read(0), None);
    assert_eq!(wire.end(0).write(&[b"x"]), Some(Err(Errno::EPIPE)));

    let mut wire = Wire::healthy();
    wire.close(1);
    assert_eq!(wire.read(0), None);
    wire.write(0, b"after close");
    wire.run_for(10 * MILLISECOND);
    assert_eq!(wire.end(0).write(&[b"x"]), Some(Err(Errno::EPIPE)));
}

#[test]
fn connect_to_a_silent_peer_times_out() {
    let mut wire = Wire::new(|_, _| vec![]);
    wire.run_for(126 * SECOND);
    assert!(!wire.end(0).is_broken());
    wire.run_for(2 * SECOND);
    assert_eq!(wire.end(0).take_error(), Some(Errno::ETIMEDOUT));
}

#[test]
fn keepalive_times_out_only_if_the_peer_is_silent() {
    let mut wire = Wire::healthy();
    let now = wire.now;
    wire.end(0).set_keepalive(now, true);
    wire.run_for(14_401 * SECOND);
    wire.impair = Box::new(|_, _| vec![]);
    wire.run_for(7_870 * SECOND);
    assert!(wire.end(0).is_open());
    wire.run_for(10 * SECOND);
    assert_eq!(wire.end(0).take_error(), Some(Errno::ETIMEDOUT));
}

#[test]
fn options_decide_when_a_silent_peer_is_given_up() {
    for (silence, has_data, seconds) in [
        (None, false, 2 + 3 * 4),
        (Some(5), false, 2 + 3),
        (None, true, 924),
        (Some(30), true, 30),
    ] {
        let mut wire = Wire::healthy();
        wire.run_for(SECOND);
        wire.impair = Box::new(|_, _| vec![]);
        let now = wire.now;
        wire.end(0).timeouts = crate::__private::PeerTimeouts {
            idle: 2 * SECOND,
            interval: 3 * SECOND,
            probes: 4,
            silence: silence.map(|seconds| seconds * SECOND),
        };
        wire.end(0).set_keepalive(now, true);
        if has_data {
            wire.write(0, b"request");
        }
        wire.run_for((seconds - 1) * SECOND);
        assert!(wire.end(0).is_open(), "{seconds}");
        // Retransmissions back off, and the default limit is checked only at the next one.
        let is_exact = silence.is_some() || !has_data;
        wire.run_for(if is_exact { 2 } else { seconds } * SECOND);
        assert_eq!(wire.end(0).take_error(), Some(Errno::ETIMEDOUT));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]
    #[test]
    fn bytes_arrive_in_order_despite_loss_duplication_and_delay(
        seed: u64,
        loss in 0.0..0.3_f64,
        copies in 0.0..0.3_f64,
        delay in 1..300_u64,
        lengths in [0..80_000_usize, 0..80_000_usize],
        chunk in 500..50_000_usize,
    ) {
        let mut wire = Wire::new(move |ordinal, _| {
            let key = Key::new(seed, "wire").with(ordinal);
            let delay_of = |key: Key| MILLISECOND / 10 + key.below(delay * MILLISECOND);
            if key.with(1).chance(loss) {
                return vec![];
            }
            let mut delays = vec![delay_of(key.with(2))];
            if key.with(3).chance(copies) {
                delays.push(delay_of(key.with(4)));
            }
            delays
        });
        wire.variation = TcpVariation::choose(Key::new(seed, "variation"));
        let streams = [0, 1].map(|side| -> Vec<u8> {
            let key = Key::new(seed, "bytes").with(side);
            (0..lengths[side as usize]).map(|at| key.with(at as u64).bits() as u8).collect()
        });
        let mut written = [0; 2];
        let mut read = [Vec::new(), Vec::new()];
        let mut ended = [false; 2];
        let until = 9_000 * SECOND;
        while wire.now < until && !(ended[0] && ended[1]) {
            for side in 0..2 {
                if !wire.ends[side].as_ref().is_some_and(Connection::is_open) {
                    continue;
                }
                let rest = &streams[side][written[side]..];
                if rest.is_empty() {
                    wire.end(side).end_writing().unwrap();
                    wire.flush();
                } else {
                    written[side] += wire.write(side, &rest[..rest.len().min(chunk)]);
                }
                while wire.end(side).is_readable() && !ended[side] {
                    match wire.read(side) {
                        Some(bytes) => read[side].extend(bytes.unwrap()),
                        None => ended[side] = true,
                    }
                }
                prop_assert!(wire.end(side).unread_len() <= Connection::UNREAD_MAX);
            }
            wire.step(until);
        }
        prop_assert_eq!(ended, [true; 2]);
        prop_assert!(read[0] == streams[1] && read[1] == streams[0]);
    }
}
