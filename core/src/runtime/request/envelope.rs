//! The wire format: a fixed header, then the payload.
//!
//! | bytes | meaning |
//! |---|---|
//! | 1 | version of this layout |
//! | 1 | kind |
//! | 2 | reply port |
//! | 4 | incarnation of the requesting node |
//! | 8 | number of the request within that incarnation and port |
//!
//! Integers are big-endian. A message that does not match this layout is rejected.

use crate::runtime::{Incarnation, Port};

const VERSION: u8 = 1;

/// The message type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A request.
    Request,
    /// A response with a payload.
    Response,
    /// A notice that the request was declined.
    Declined,
    /// A probe that lets the network detect a dead peer. It has no response.
    Probe,
}

impl Kind {
    const fn code(self) -> u8 {
        match self {
            Self::Request => 1,
            Self::Response => 2,
            Self::Declined => 3,
            Self::Probe => 4,
        }
    }

    const fn from_code(code: u8) -> Option<Self> {
        match code {
            1 => Some(Self::Request),
            2 => Some(Self::Response),
            3 => Some(Self::Declined),
            4 => Some(Self::Probe),
            _ => None,
        }
    }
}

/// The id of the request that a message belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Correlation {
    /// The reply port.
    pub(super) port: Port,
    pub(super) incarnation: Incarnation,
    pub(super) number: u64,
}

/// The length of the header, in bytes.
pub(super) const HEADER_LEN: usize = 16;

/// A message header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Header {
    pub(super) kind: Kind,
    pub(super) correlation: Correlation,
}

impl Header {
    /// Encodes the header followed by `payload`.
    pub(super) fn encode(self, payload: &[u8]) -> Vec<u8> {
        let mut message = Vec::with_capacity(HEADER_LEN + payload.len());
        message.push(VERSION);
        message.push(self.kind.code());
        message.extend(self.correlation.port.0.to_be_bytes());
        message.extend(self.correlation.incarnation.0.to_be_bytes());
        message.extend(self.correlation.number.to_be_bytes());
        message.extend(payload);
        message
    }

    /// Splits a message into header and payload. Returns `None` if it is malformed.
    pub(crate) fn decode(mut message: Vec<u8>) -> Option<(Self, Vec<u8>)> {
        let (header, _) = message.split_first_chunk::<HEADER_LEN>()?;
        let [VERSION, kind, p0, p1, i0, i1, i2, i3, number @ ..] = *header else {
            return None;
        };
        let header = Self {
            kind: Kind::from_code(kind)?,
            correlation: Correlation {
                port: Port(u16::from_be_bytes([p0, p1])),
                incarnation: Incarnation(u32::from_be_bytes([i0, i1, i2, i3])),
                number: u64::from_be_bytes(number),
            },
        };
        message.drain(..HEADER_LEN);
        Some((header, message))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn kinds() -> impl Strategy<Value = Kind> {
        use Kind::{Declined, Probe, Request, Response};
        prop_oneof![Just(Request), Just(Response), Just(Declined), Just(Probe)]
    }

    proptest! {
        #[test]
        fn header_round_trips(
            kind in kinds(),
            port: u16,
            incarnation: u32,
            number: u64,
            payload: Vec<u8>,
        ) {
            let correlation = Correlation {
                port: Port(port),
                incarnation: Incarnation(incarnation),
                number,
            };
            let header = Header { kind, correlation };
            let message = header.encode(&payload);
            prop_assert_eq!(message.len(), HEADER_LEN + payload.len());
            prop_assert_eq!(Header::decode(message), Some((header, payload)));
        }

        #[test]
        fn arbitrary_bytes_are_rejected_or_round_trip(
            start in prop::option::of(kinds()),
            garbage: Vec<u8>,
        ) {
            // Half of the cases start with a valid version and kind.
            let mut message: Vec<u8> = start.map_or(Vec::new(), |kind| vec![VERSION, kind.code()]);
            message.extend(garbage);
            if let Some((header, payload)) = Header::decode(message.clone()) {
                prop_assert_eq!(header.encode(&payload), message);
            }
        }
    }

    #[test]
    fn unknown_version_is_rejected() {
        let correlation = Correlation {
            port: Port(1),
            incarnation: Incarnation(1),
            number: 1,
        };
        let kind = Kind::Probe;
        let mut message = Header { kind, correlation }.encode(&[]);
        assert!(Header::decode(message.clone()).is_some());
        message[0] = VERSION + 1;
        assert_eq!(Header::decode(message), None);
    }
}
