//! The replication messages and their wire format.
//!
//! | bytes | meaning |
//! |---|---|
//! | 1 | version of this layout and of what is inside |
//! | 8 | registry: xxh3-64 of its name |
//! | 4 | checksum: the low half of xxh3-64 of the packet, with the registry as seed |
//! | … | the packet, in postcard's format |
//!
//! Numbers are big-endian. The version comes first, so that a future layout can be
//! distinguished from garbage.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::meta::Written;
use super::row::{Origin, Record, Step};
use crate::label::Label;
use crate::membership::Member;

const VERSION: u8 = 1;

/// Length of the header before the packet, in bytes.
const ENVELOPE_LEN: usize = 13;

/// Upper bound on a packet's size without its steps, records or fields, in bytes.
pub(super) const PACKET_LEN: usize = ENVELOPE_LEN + 96;

/// One message.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Packet {
    /// The sender.
    pub(super) from: Origin,
    /// The logical clock of the sender.
    pub(super) clock: u64,
    pub(super) body: Body,
}

/// The sequence number up to which a node has applied an origin's steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Head {
    pub(super) origin: Origin,
    pub(super) sequence: u64,
}

/// The payload of a message.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Body {
    /// A hash of the sender's state. A receiver with a different hash responds with a
    /// digest.
    Summary { hash: u64 },
    /// The sender's heads. If `answer` is set, the receiver responds with its own digest.
    Digest {
        heads: Vec<Head>,
        meta: u64,
        answer: bool,
    },
    /// Requests the changes of `of` after the given life and step, or its full state.
    Pull {
        of: Member,
        from: Option<(u64, u64)>,
    },
    /// Requests parts of a snapshot.
    PullParts {
        origin: Origin,
        sequence: u64,
        parts: Vec<u32>,
    },
    /// The steps of an origin that follow step `after`.
    Delta {
        origin: Origin,
        after: u64,
        steps: Vec<Step>,
    },
    /// One part of an origin's snapshot at step `sequence`.
    Part {
        origin: Origin,
        sequence: u64,
        part: u32,
        parts: u32,
        records: Vec<Record>,
    },
    /// Registry-wide values.
    Meta { fields: Vec<(Label, Written)> },
    /// The sender has terminated permanently and has no registrations.
    Ended,
}

/// The reason a message cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Refusal {
    /// The message is corrupt or belongs to another protocol.
    Garbage,
    /// The message has another protocol version.
    OtherVersion(u8),
    /// The message belongs to another registry.
    OtherRegistry,
}

/// The hash that identifies a packet's registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Seal(u64);

impl Seal {
    pub(super) fn of(registry: &str) -> Self {
        Self(xxh3_64(registry.as_bytes()))
    }

    /// Encodes a packet.
    pub(super) fn encode(self, packet: &Packet) -> Vec<u8> {
        let mut message = Vec::with_capacity(ENVELOPE_LEN);
        message.push(VERSION);
        message.extend(self.0.to_be_bytes());
        message.extend([0; 4]);
        let mut message =
            postcard::to_extend(packet, message).expect("encoding to memory cannot fail");
        let checksum = self.checksum(&message[ENVELOPE_LEN..]);
        message[ENVELOPE_LEN - 4..ENVELOPE_LEN].copy_from_slice(&checksum.to_be_bytes());
        message
    }

    /// Decodes a packet.
    ///
    /// # Errors
    ///
    /// Returns [`Refusal`] if the message is corrupt, or has another version or registry.
    pub(super) fn decode(self, message: &[u8]) -> Result<Packet, Refusal> {
        let (header, packet) = message
            .split_first_chunk::<ENVELOPE_LEN>()
            .ok_or(Refusal::Garbage)?;
        let [version, r0, r1, r2, r3, r4, r5, r6, r7, checksum @ ..] = *header;
        if version != VERSION {
            return Err(Refusal::OtherVersion(version));
        }
        let registry = Self(u64::from_be_bytes([r0, r1, r2, r3, r4, r5, r6, r7]));
        // Verify the checksum first, so that a corrupt hash is not reported as another
        // registry.
        if registry.checksum(packet) != u32::from_be_bytes(checksum) {
            return Err(Refusal::Garbage);
        }
        if registry != self {
            return Err(Refusal::OtherRegistry);
        }
        postcard::from_bytes(packet).map_err(|_| Refusal::Garbage)
    }

    #[expect(
        clippy::cast_possible_truncation,
        reason = "the checksum is the low half of the hash"
    )]
    fn checksum(self, packet: &[u8]) -> u32 {
        xxh3_64_with_seed(packet, self.0) as u32
    }
}

/// Returns the encoded length of a value, in bytes.
pub(super) fn len(value: &impl Serialize) -> usize {
    postcard::serialize_with_flavor(value, postcard::ser_flavors::Size::default())
        .expect("computing the size cannot fail")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::registry::data::Cause;
    use crate::runtime::{Incarnation, NodeId};

    fn packet(body: Body) -> Packet {
        let (node, incarnation) = (NodeId(1), Incarnation(2));
        let life = u64::MAX;
        Packet {
            from: Origin {
                node,
                incarnation,
                life,
            },
            clock: u64::MAX,
            body,
        }
    }

    fn delta() -> Packet {
        let cause = Cause::Exited;
        let steps = vec![Step::Removed { row: 1, cause }];
        let origin = packet(Body::Ended).from;
        packet(Body::Delta {
            origin,
            after: 7,
            steps,
        })
    }

    #[test]
    fn what_is_encoded_decodes_to_itself() {
        let seal = Seal::of("names");
        let decoded = seal.decode(&seal.encode(&delta())).expect("it is ours");
        assert_eq!(format!("{decoded:?}"), format!("{:?}", delta()));
    }

    #[test]
    fn nothing_but_steps_and_records_needs_much_room() {
        let longest = packet(Body::Part {
            origin: delta().from,
            sequence: u64::MAX,
            part: u32::MAX,
            parts: u32::MAX,
            records: Vec::new(),
        });
        assert!(Seal::of("names").encode(&longest).len() <= PACKET_LEN);
    }

    #[test]
    fn each_refusal_says_why() {
        let (ours, theirs) = (Seal::of("ours"), Seal::of("theirs"));
        let mut message = theirs.encode(&delta());
        assert_eq!(ours.decode(&message).err(), Some(Refusal::OtherRegistry));
        message[ENVELOPE_LEN] ^= 1;
        assert_eq!(ours.decode(&message).err(), Some(Refusal::Garbage));
        message[0] = 9;
        assert_eq!(ours.decode(&message).err(), Some(Refusal::OtherVersion(9)));
    }

    proptest! {
        #[test]
        fn one_changed_bit_is_noticed(bit: prop::sample::Index) {
            let seal = Seal::of("names");
            let mut message = seal.encode(&delta());
            let bit = bit.index(message.len() * 8);
            message[bit / 8] ^= 1 << (bit % 8);
            prop_assert!(seal.decode(&message).is_err());
        }

        #[test]
        fn garbage_is_refused_even_with_a_good_checksum(garbage: Vec<u8>) {
            let seal = Seal::of("names");
            prop_assert!(seal.decode(&garbage).is_err());
            let mut message = vec![VERSION];
            message.extend(seal.0.to_be_bytes());
            message.extend(seal.checksum(&garbage).to_be_bytes());
            message.extend(&garbage);
            // The bytes may happen to be a valid packet, but decoding must not panic.
            if let Ok(packet) = seal.decode(&message) {
                prop_assert!(seal.decode(&seal.encode(&packet)).is_ok());
            }
        }
    }
}
