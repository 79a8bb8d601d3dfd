//! The fixed-width encoding of protocol values.
//!
//! | value | bytes |
//! |---|---|
//! | identity | 4 node, 4 incarnation, 4 generation, 1 departing flag |
//! | header | sender, 2 refutation count, receiver, 1 kind; then 1 probe number and an identity, if the kind has them |
//! | member | identity, 2 refutation count, 1 state |
//!
//! Numbers are big-endian. Fixed widths make a packet's size computable from its contents.

use bytes::{Buf, BufMut, TryGetError};
use foca::{Header, Member, Message, State};

use super::identity::Identity;
use crate::runtime::{Incarnation, NodeId};

/// The length of an identity, in bytes.
const IDENTITY_LEN: usize = 13;
/// The offset of the message kind in a packet, in bytes.
pub(crate) const KIND_AT: usize = 2 * IDENTITY_LEN + 2;
/// The length of one member, in bytes.
pub(crate) const MEMBER_LEN: usize = IDENTITY_LEN + 3;
/// The length of the longest header, in bytes.
pub(crate) const HEADER_LEN_MAX: usize = 3 * IDENTITY_LEN + 4;

/// An error from encoding or decoding a protocol value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CodecError {
    /// The input ends in the middle of a value.
    #[error("the packet is truncated")]
    Truncated,
    /// A byte has an invalid value.
    #[error("byte {byte} is not a valid {what}")]
    InvalidByte {
        /// The byte.
        byte: u8,
        /// The field that was expected.
        what: &'static str,
    },
    /// The packet has no room for the value.
    #[error("the packet is full")]
    Full,
}

impl From<TryGetError> for CodecError {
    fn from(_: TryGetError) -> Self {
        Self::Truncated
    }
}

/// The codec for the layout in the module documentation.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FixedCodec;

impl foca::Codec<Identity> for FixedCodec {
    type Error = CodecError;

    fn encode_header(
        &mut self,
        header: &Header<Identity>,
        mut buf: impl BufMut,
    ) -> Result<(), CodecError> {
        if buf.remaining_mut() < HEADER_LEN_MAX {
            return Err(CodecError::Full);
        }
        put_identity(&mut buf, header.src);
        buf.put_u16(header.src_incarnation);
        put_identity(&mut buf, header.dst);
        let (kind, probe, subject) = parts(&header.message);
        buf.put_u8(kind);
        if let Some(probe) = probe {
            buf.put_u8(probe);
        }
        if let Some(subject) = subject {
            put_identity(&mut buf, subject);
        }
        Ok(())
    }

    fn decode_header(&mut self, mut buf: impl Buf) -> Result<Header<Identity>, CodecError> {
        Ok(Header {
            src: identity(&mut buf)?,
            src_incarnation: buf.try_get_u16()?,
            dst: identity(&mut buf)?,
            message: message(&mut buf)?,
        })
    }

    fn encode_member(
        &mut self,
        member: &Member<Identity>,
        mut buf: impl BufMut,
    ) -> Result<(), CodecError> {
        if buf.remaining_mut() < MEMBER_LEN {
            return Err(CodecError::Full);
        }
        put_identity(&mut buf, *member.id());
        buf.put_u16(member.incarnation());
        buf.put_u8(match member.state() {
            State::Alive => 0,
            State::Suspect => 1,
            State::Down => 2,
        });
        Ok(())
    }

    fn decode_member(&mut self, mut buf: impl Buf) -> Result<Member<Identity>, CodecError> {
        let identity = identity(&mut buf)?;
        let refutations = buf.try_get_u16()?;
        let state = match buf.try_get_u8()? {
            0 => State::Alive,
            1 => State::Suspect,
            2 => State::Down,
            byte => {
                let what = "member state";
                return Err(CodecError::InvalidByte { byte, what });
            }
        };
        Ok(Member::new(identity, refutations, state))
    }
}

fn put_identity(buf: &mut impl BufMut, identity: Identity) {
    buf.put_u32(identity.node.0);
    buf.put_u32(identity.incarnation.0);
    buf.put_u32(identity.generation);
    buf.put_u8(u8::from(identity.departing));
}

fn identity(buf: &mut impl Buf) -> Result<Identity, CodecError> {
    Ok(Identity {
        node: NodeId(buf.try_get_u32()?),
        incarnation: Incarnation(buf.try_get_u32()?),
        generation: buf.try_get_u32()?,
        departing: match buf.try_get_u8()? {
            0 => false,
            1 => true,
            byte => {
                let what = "departing flag";
                return Err(CodecError::InvalidByte { byte, what });
            }
        },
    })
}

/// Returns a message's kind byte, probe number and identity.
const fn parts(message: &Message<Identity>) -> (u8, Option<u8>, Option<Identity>) {
    match message {
        Message::Ping(probe) => (0, Some(*probe), None),
        Message::Ack(probe) => (1, Some(*probe), None),
        Message::PingReq {
            target,
            probe_number,
        } => (2, Some(*probe_number), Some(*target)),
        Message::IndirectPing {
            origin,
            probe_number,
        } => (3, Some(*probe_number), Some(*origin)),
        Message::IndirectAck {
            target,
            probe_number,
        } => (4, Some(*probe_number), Some(*target)),
        Message::ForwardedAck {
            origin,
            probe_number,
        } => (5, Some(*probe_number), Some(*origin)),
        Message::Announce => (6, None, None),
        Message::Feed => (7, None, None),
        Message::Gossip => (8, None, None),
        Message::Broadcast => (9, None, None),
        Message::TurnUndead => (10, None, None),
    }
}

/// Returns `true` for message kinds that are not part of failure detection.
pub(crate) const fn is_gossip(kind: u8) -> bool {
    // Announce, feed, gossip and broadcast.
    matches!(kind, 6..=9)
}

fn message(buf: &mut impl Buf) -> Result<Message<Identity>, CodecError> {
    Ok(match buf.try_get_u8()? {
        0 => Message::Ping(buf.try_get_u8()?),
        1 => Message::Ack(buf.try_get_u8()?),
        2 => Message::PingReq {
            probe_number: buf.try_get_u8()?,
            target: identity(buf)?,
        },
        3 => Message::IndirectPing {
            probe_number: buf.try_get_u8()?,
            origin: identity(buf)?,
        },
        4 => Message::IndirectAck {
            probe_number: buf.try_get_u8()?,
            target: identity(buf)?,
        },
        5 => Message::ForwardedAck {
            probe_number: buf.try_get_u8()?,
            origin: identity(buf)?,
        },
        6 => Message::Announce,
        7 => Message::Feed,
        8 => Message::Gossip,
        9 => Message::Broadcast,
        10 => Message::TurnUndead,
        byte => {
            let what = "message kind";
            return Err(CodecError::InvalidByte { byte, what });
        }
    })
}
