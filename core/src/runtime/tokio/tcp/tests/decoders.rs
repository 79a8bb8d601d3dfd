//! Decoders handle arbitrary input in bounded memory and without panicking.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::FutureExt as _;
use tokio::io::{AsyncRead, ReadBuf};

use super::*;
use crate::runtime::Incarnation;
use crate::runtime::tokio::tcp::address::Address;
use crate::runtime::tokio::tcp::control::{Control, Introduction, KnownAddress};
use crate::runtime::tokio::tcp::response::{self, Response, ResponseDecoder};
use crate::testing::read_damaged;

/// Runs a decoder that reads from memory, and so never waits.
fn poll_once<T>(work: impl Future<Output = T>) -> T {
    work.now_or_never().expect("reads from memory never wait")
}

/// Feeds corrupted inputs to a decoder, which must accept some but not all.
fn fuzz_decoder(valid: &[Vec<u8>], decode: impl Fn(&[u8]) -> bool) {
    let mut inputs = 0;
    let mut accepted = 0;
    read_damaged(valid, |input| {
        inputs += 1;
        accepted += u32::from(decode(input));
    });
    assert!(0 < accepted && accepted < inputs, "{accepted} of {inputs}");
}

fn controls() -> [Control; 2] {
    let address = Some("n2.example:7100".to_owned());
    let introduction = Introduction {
        to: ONE,
        incarnation: Incarnation(3),
        run: 1 << 60,
        cluster: Some("shop".to_owned()),
        silence_limit: 2_000,
        address: address.clone(),
    };
    let known = |node| KnownAddress {
        node: NodeId(node),
        incarnation: Incarnation(node),
        address: address.clone().unwrap(),
    };
    let known = (1..5).map(known).collect();
    [
        Control::Introduction(introduction),
        Control::Addresses(known),
    ]
}

#[test]
fn corrupted_hellos_do_not_panic() {
    let valid = [frame::hello(ONE)];
    fuzz_decoder(&valid, |mut input| {
        poll_once(frame::read_hello(&mut input)).is_ok()
    });
}

#[test]
fn corrupted_frames_are_decoded_in_bounded_memory() {
    let mut valid = vec![Vec::new(); 3];
    frame::write(&mut valid[0], PORT, b"a message");
    frame::write_heartbeat(&mut valid[1]);
    frame::write_control(&mut valid[2], &controls()[0]);
    let max = TokioRuntime::PAYLOAD_LEN_MAX;
    fuzz_decoder(&valid, |mut input| {
        let given = input.len();
        let Ok(Some((port, len))) = poll_once(frame::read_header(&mut input, max)) else {
            return false;
        };
        assert!(len <= max);
        let Ok(payload) = poll_once(frame::read_payload(&mut input, len)) else {
            return false;
        };
        assert!(payload.len() <= given && payload.capacity() <= (1 << 14) + 2 * given);
        frame::classify(port, &payload).is_ok()
    });
}

#[test]
fn control_messages_round_trip_and_tolerate_corruption() {
    for control in controls() {
        let valid = control.encode();
        assert_eq!(Control::decode(&valid), Ok(Some(control)));
        // Trailing data from a later release is ignored.
        let longer = [&valid[..], b"more"].concat();
        assert_eq!(Control::decode(&longer), Control::decode(&valid));
        fuzz_decoder(&[valid], |input| {
            matches!(Control::decode(input), Ok(Some(_)))
        });
    }
    assert_eq!(Control::decode(&[]), Ok(None));
    assert_eq!(Control::decode(b"\x63later"), Ok(None));
}

#[test]
fn corrupted_responses_yield_no_control_characters() {
    let valid = [vec![1, 2, 3, 1], response::rejection("another cluster")];
    fuzz_decoder(&valid, |input| {
        let mut responses = ResponseDecoder::default();
        let decoded = input.iter().filter_map(|byte| responses.take(*byte));
        let mut rejected = decoded.filter_map(|response| match response {
            Response::Rejected(text) => Some(text),
            Response::Alive | Response::Waiting | Response::Renew => None,
        });
        rejected.all(|text| !text.contains(char::is_control)) && !input.is_empty()
    });
}

#[test]
fn corrupted_addresses_do_not_panic() {
    let valid = ["n1.example:7100", "[::1]:7100", "10.0.0.1:7100"];
    fuzz_decoder(&valid.map(|address| address.as_bytes().to_vec()), |input| {
        Address::parse(&String::from_utf8_lossy(input)).is_ok()
    });
}

/// A reader that yields one byte at a time and records the buffer size.
struct Trickle {
    rest: usize,
    capacity: usize,
}

impl AsyncRead for Trickle {
    fn poll_read(
        mut self: Pin<&mut Self>,
        _context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.capacity = self.capacity.max(buffer.remaining());
        if self.rest > 0 {
            self.rest -= 1;
            buffer.put_slice(&[7]);
        }
        Poll::Ready(Ok(()))
    }
}

#[test]
fn payload_buffer_grows_only_as_data_arrives() {
    let mut stream = Trickle {
        rest: 20_000,
        capacity: 0,
    };
    let read = frame::read_payload(&mut stream, TokioRuntime::PAYLOAD_LEN_MAX);
    assert!(poll_once(read).is_err());
    assert!(stream.capacity <= 20_000, "{}", stream.capacity);
}
