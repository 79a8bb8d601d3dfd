//! The replication messages and their wire format: an [`Envelope`] for the registry,
//! followed by the packet in postcard's format.

use serde::{Deserialize, Serialize};

use super::meta::Written;
use super::row::{Origin, Record, Step};
use crate::label::Label;
use crate::membership::{ENVELOPE_LEN, Envelope, Member, OpenError};

const VERSION: u8 = 1;

/// Upper bound on a packet's size without its steps, records or fields, in bytes.
pub(super) const PACKET_LEN: usize = ENVELOPE_LEN + 96;

/// One message.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Packet {
    /// The sender.
    pub(super) from: Origin,
    /// The logical clock of the sender.
    pub(super) clock: u64,
    pub(super) body: Body,
}

/// The fields of a [`Body::Part`] that locate it in its snapshot.
#[derive(Debug, Clone, Copy)]
pub(super) struct PartPosition {
    pub(super) sequence: u64,
    pub(super) part: u32,
    pub(super) parts: u32,
}

/// The sequence number up to which a node has applied an origin's steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Head {
    pub(super) origin: Origin,
    pub(super) sequence: u64,
}

/// The payload of a message.
#[derive(Debug, Clone, Serialize, Deserialize, strum_macros::IntoStaticStr)]
pub(super) enum Body {
    /// A hash of the sender's state. A receiver with a different hash responds with a
    /// digest.
    Summary { hash: u64 },
    /// The sender's heads. If `respond` is set, the receiver responds with its own digest.
    Digest {
        heads: Vec<Head>,
        meta: u64,
        #[serde(rename = "answer")]
        respond: bool,
    },
    /// Requests the changes of `of` after the given life and step, or its full state.
    Pull {
        of: Member,
        /// The life and the last step that the sender has applied. `None` requests the full state.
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

/// Encodes and decodes the packets of one registry.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Codec(Envelope);

impl Codec {
    pub(crate) fn new(registry: &str) -> Self {
        Self(Envelope::new(VERSION, registry))
    }

    pub(super) fn encode(self, packet: &Packet) -> Vec<u8> {
        let message = postcard::serialize_with_flavor(packet, vec![0; ENVELOPE_LEN]);
        let mut message = message.expect("encoding to memory cannot fail");
        self.0.seal_in_place(&mut message);
        message
    }

    /// Decodes a packet. Fails if the message is corrupt, or has another version or
    /// registry.
    pub(crate) fn decode(self, message: &[u8]) -> Result<Packet, OpenError> {
        postcard::from_bytes(self.0.open(message)?).map_err(|_| OpenError::Garbage)
    }
}

/// Returns the encoded length of a value, in bytes.
pub(super) fn len(value: &impl Serialize) -> usize {
    postcard::serialized_size(value).expect("computing the size cannot fail")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::registry::data::Cause;

    fn packet(body: Body) -> Packet {
        Packet {
            from: Origin::from_parts(1, 2, u64::MAX),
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
    fn packet_round_trips() {
        let codec = Codec::new("names");
        let bytes = codec.encode(&delta());
        let decoded = codec.decode(&bytes).expect("the packet is valid");
        assert_eq!(format!("{decoded:?}"), format!("{:?}", delta()));
        let foreign = Codec::new("other").decode(&bytes);
        assert_eq!(foreign.err(), Some(OpenError::OtherGroup));
    }

    #[test]
    fn packet_overhead_is_within_its_bound() {
        let longest = packet(Body::Part {
            origin: delta().from,
            sequence: u64::MAX,
            part: u32::MAX,
            parts: u32::MAX,
            records: Vec::new(),
        });
        assert!(Codec::new("names").encode(&longest).len() <= PACKET_LEN);
    }

    proptest! {
        #[test]
        fn garbage_with_a_valid_checksum_does_not_panic(garbage: Vec<u8>) {
            let codec = Codec::new("names");
            prop_assert!(codec.decode(&garbage).is_err());
            let message = codec.0.seal(&garbage);
            // The bytes may happen to be a valid packet, but decoding must not panic.
            if let Ok(packet) = codec.decode(&message) {
                prop_assert!(codec.decode(&codec.encode(&packet)).is_ok());
            }
        }
    }
}
