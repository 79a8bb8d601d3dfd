//! The envelope of every packet: version, cluster and checksum.
//!
//! | bytes | meaning |
//! |---|---|
//! | 1 | version of this layout and of what is inside |
//! | 8 | cluster: xxh3-64 of its name |
//! | 4 | checksum: the low half of xxh3-64 of the packet, with the cluster as seed |
//!
//! Numbers are big-endian. The version comes first, so that a future layout can be
//! distinguished from garbage.

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

const VERSION: u8 = 1;

/// Length of the envelope, in bytes.
pub(crate) const ENVELOPE_LEN: usize = 13;

/// The hash of a cluster's name, which identifies its packets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ClusterId(u64);

/// The reason an envelope is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The message is corrupt or belongs to another protocol.
    Garbage,
    /// The message has another protocol version.
    OtherVersion(u8),
    /// The message belongs to another cluster.
    ForeignCluster,
}

impl ClusterId {
    pub(crate) fn of(name: &str) -> Self {
        Self(xxh3_64(name.as_bytes()))
    }

    /// Wraps a packet in an envelope.
    pub(crate) fn seal(self, packet: &[u8]) -> Vec<u8> {
        let mut message = Vec::with_capacity(ENVELOPE_LEN + packet.len());
        message.push(VERSION);
        message.extend(self.0.to_be_bytes());
        message.extend(self.checksum(packet).to_be_bytes());
        message.extend(packet);
        message
    }

    /// Validates the envelope and returns the packet.
    ///
    /// # Errors
    ///
    /// Returns [`Refusal`] if the message is corrupt, or has another version or cluster.
    pub(crate) fn open(self, message: &[u8]) -> Result<&[u8], Refusal> {
        let (header, packet) = message
            .split_first_chunk::<ENVELOPE_LEN>()
            .ok_or(Refusal::Garbage)?;
        let [version, c0, c1, c2, c3, c4, c5, c6, c7, checksum @ ..] = *header;
        if version != VERSION {
            return Err(Refusal::OtherVersion(version));
        }
        let cluster = Self(u64::from_be_bytes([c0, c1, c2, c3, c4, c5, c6, c7]));
        // Verify the checksum first, so that a corrupt hash is not reported as another
        // cluster.
        if cluster.checksum(packet) != u32::from_be_bytes(checksum) {
            return Err(Refusal::Garbage);
        }
        if cluster == self {
            Ok(packet)
        } else {
            Err(Refusal::ForeignCluster)
        }
    }

    #[expect(
        clippy::cast_possible_truncation,
        reason = "the checksum is the low half of the hash"
    )]
    fn checksum(self, packet: &[u8]) -> u32 {
        xxh3_64_with_seed(packet, self.0) as u32
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn what_is_sealed_opens_to_itself(name: String, packet: Vec<u8>) {
            let cluster = ClusterId::of(&name);
            let message = cluster.seal(&packet);
            prop_assert_eq!(message.len(), ENVELOPE_LEN + packet.len());
            prop_assert_eq!(cluster.open(&message), Ok(&packet[..]));
        }

        #[test]
        fn one_changed_bit_is_noticed(packet: Vec<u8>, bit: prop::sample::Index) {
            let cluster = ClusterId::of("ours");
            let mut message = cluster.seal(&packet);
            let bit = bit.index(message.len() * 8);
            message[bit / 8] ^= 1 << (bit % 8);
            prop_assert!(cluster.open(&message).is_err());
        }

        #[test]
        fn garbage_never_opens(garbage: Vec<u8>) {
            prop_assert!(ClusterId::of("ours").open(&garbage).is_err());
        }
    }

    #[test]
    fn each_refusal_says_why() {
        let (ours, theirs) = (ClusterId::of("ours"), ClusterId::of("theirs"));
        let mut message = theirs.seal(b"packet");
        assert_eq!(ours.open(&message), Err(Refusal::ForeignCluster));
        message[ENVELOPE_LEN] ^= 1;
        assert_eq!(ours.open(&message), Err(Refusal::Garbage));
        assert_eq!(
            ours.open(&message[..ENVELOPE_LEN - 1]),
            Err(Refusal::Garbage)
        );
        message[0] = 9;
        assert_eq!(ours.open(&message), Err(Refusal::OtherVersion(9)));
    }
}
