//! A protocol packet: a header and piggybacked member updates.

use bytes::{Buf, BufMut};
use foca::{Codec, Header, Member, Message};

use super::codec::{CodecError, FixedCodec, HEADER_LEN_MAX, KIND_AT, MEMBER_LEN, is_gossip};
use super::identity::Identity;

/// A decoded packet. Incoming packets are decoded first, so that the protocol receives only
/// well-formed and admitted data. Also used to build packets that the protocol does not
/// generate itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Packet {
    pub(crate) header: Header<Identity>,
    pub(crate) members: Vec<Member<Identity>>,
}

/// The priority of a packet under the rate limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Priority {
    /// Gossip and announcements, which are repeated anyway.
    Low,
    /// Probes and acknowledgements, whose loss causes false suspicions.
    High,
}

impl Packet {
    /// The smallest usable packet size, in bytes: the longest header and a few members.
    pub(crate) const LEN_MIN: usize = HEADER_LEN_MAX + 2 + 8 * MEMBER_LEN;

    pub(crate) const fn new(from: Identity, to: Identity, message: Message<Identity>) -> Self {
        Self {
            header: Header {
                src: from,
                // The receiver ignores a lower number than the one it knows.
                src_incarnation: 0,
                dst: to,
                message,
            },
            members: Vec::new(),
        }
    }

    pub(crate) fn with(mut self, member: Member<Identity>) -> Self {
        self.members.push(member);
        self
    }

    /// Decodes a complete packet.
    ///
    /// # Errors
    ///
    /// Returns [`CodecError`] if the bytes are not a valid packet.
    pub(crate) fn decode(mut bytes: &[u8]) -> Result<Self, CodecError> {
        let mut codec = FixedCodec;
        let header = codec.decode_header(&mut bytes)?;
        let mut members = Vec::new();
        if carries_members(&header.message) {
            let count = usize::from(bytes.try_get_u16()?);
            if bytes.remaining() != count * MEMBER_LEN {
                return Err(CodecError::Truncated);
            }
            for _ in 0..count {
                members.push(codec.decode_member(&mut bytes)?);
            }
        }
        match bytes.first() {
            None => Ok(Self { header, members }),
            Some(byte) => Err(CodecError::InvalidByte {
                byte: *byte,
                what: "end of a packet",
            }),
        }
    }

    /// Encodes the packet.
    ///
    /// # Errors
    ///
    /// Returns [`CodecError::Full`] if the encoding would exceed `len_max` bytes.
    pub(crate) fn encode(&self, len_max: usize) -> Result<Vec<u8>, CodecError> {
        let mut codec = FixedCodec;
        let mut buf = Vec::with_capacity(len_max).limit(len_max);
        codec.encode_header(&self.header, &mut buf)?;
        if carries_members(&self.header.message) {
            if buf.remaining_mut() < 2 {
                return Err(CodecError::Full);
            }
            // A longer list cannot fit in a packet.
            buf.put_u16(u16::try_from(self.members.len()).unwrap_or(u16::MAX));
            for member in &self.members {
                codec.encode_member(member, &mut buf)?;
            }
        }
        Ok(buf.into_inner())
    }

    /// Returns the priority of an encoded packet.
    pub(crate) fn priority(packet: &[u8]) -> Priority {
        match packet.get(KIND_AT) {
            Some(kind) if is_gossip(*kind) => Priority::Low,
            _ => Priority::High,
        }
    }
}

const fn carries_members(message: &Message<Identity>) -> bool {
    match message {
        Message::Ping(_)
        | Message::Ack(_)
        | Message::PingReq { .. }
        | Message::IndirectPing { .. }
        | Message::IndirectAck { .. }
        | Message::ForwardedAck { .. }
        | Message::Feed
        | Message::Gossip => true,
        Message::Announce | Message::TurnUndead | Message::Broadcast => false,
    }
}

#[cfg(test)]
mod tests {
    use foca::State;
    use proptest::prelude::*;

    use super::*;
    use crate::runtime::{Incarnation, NodeId};

    const LEN_MAX: usize = 1_400;

    fn identities() -> impl Strategy<Value = Identity> {
        (any::<u32>(), any::<u32>(), any::<u32>(), any::<bool>()).prop_map(
            |(node, incarnation, generation, departing)| Identity {
                node: NodeId(node),
                incarnation: Incarnation(incarnation),
                generation,
                departing,
            },
        )
    }

    fn messages() -> impl Strategy<Value = Message<Identity>> {
        (0_u8..11, any::<u8>(), identities()).prop_map(|(kind, probe_number, subject)| match kind {
            0 => Message::Ping(probe_number),
            1 => Message::Ack(probe_number),
            2 => Message::PingReq {
                target: subject,
                probe_number,
            },
            3 => Message::IndirectPing {
                origin: subject,
                probe_number,
            },
            4 => Message::IndirectAck {
                target: subject,
                probe_number,
            },
            5 => Message::ForwardedAck {
                origin: subject,
                probe_number,
            },
            6 => Message::Announce,
            7 => Message::Feed,
            8 => Message::Gossip,
            9 => Message::Broadcast,
            _ => Message::TurnUndead,
        })
    }

    fn members() -> impl Strategy<Value = Member<Identity>> {
        (identities(), any::<u16>(), 0_u8..3).prop_map(|(id, refutations, state)| {
            let states = [State::Alive, State::Suspect, State::Down];
            Member::new(id, refutations, states[usize::from(state)])
        })
    }

    fn packets() -> impl Strategy<Value = Packet> {
        let parts = (identities(), identities(), messages());
        (parts, any::<u16>(), prop::collection::vec(members(), 0..80)).prop_map(
            |((from, to, message), refutations, members)| {
                let carries = carries_members(&message);
                let mut packet = Packet::new(from, to, message);
                packet.header.src_incarnation = refutations;
                packet.members = if carries { members } else { Vec::new() };
                packet
            },
        )
    }

    proptest! {
        #[test]
        fn packet_round_trips(packet in packets()) {
            let bytes = packet.encode(LEN_MAX).unwrap();
            prop_assert!(bytes.len() <= LEN_MAX);
            prop_assert_eq!(Packet::decode(&bytes), Ok(packet));
        }

        #[test]
        fn truncated_or_extended_packet_is_rejected(packet in packets(), cut: prop::sample::Index) {
            let bytes = packet.encode(LEN_MAX).unwrap();
            let cut = cut.index(bytes.len());
            prop_assert!(Packet::decode(&bytes[..cut]).is_err());
            let longer = [&bytes[..], &[0]].concat();
            prop_assert!(Packet::decode(&longer).is_err());
        }

        #[test]
        fn decoding_garbage_does_not_panic(garbage: Vec<u8>) {
            if let Ok(packet) = Packet::decode(&garbage) {
                prop_assert_eq!(packet.encode(garbage.len().max(LEN_MAX)).unwrap(), garbage);
            }
        }
    }

    #[test]
    fn oversized_packet_is_not_encoded() {
        let identity = Identity::new(NodeId(1), Incarnation(1), 0);
        let encode = |members| {
            let empty = Packet::new(identity, identity, Message::Gossip);
            let packet = (0..members).fold(empty, |packet, _| packet.with(Member::alive(identity)));
            packet.encode(Packet::LEN_MIN)
        };
        assert!(encode(8).is_ok());
        assert_eq!(encode(10), Err(CodecError::Full));
    }
}
