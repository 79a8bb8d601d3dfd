//! The envelope of every packet: version, group and checksum. The group is the cluster for
//! membership packets, and the registry for replication packets.
//!
//! | bytes | meaning |
//! |---|---|
//! | 1 | version of this layout and of what is inside |
//! | 8 | group: xxh3-64 of its name |
//! | 4 | checksum: the low half of xxh3-64 of the packet, with the group as seed |
//!
//! Numbers are big-endian. The version comes first, so that a future layout can be
//! distinguished from garbage.

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// Length of the envelope, in bytes.
pub(crate) const ENVELOPE_LEN: usize = 13;

/// The envelope that one version of a protocol uses within one group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Envelope {
    version: u8,
    /// The hash of the group's name.
    group: u64,
}

/// The reason an envelope is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OpenError {
    /// The message is corrupt or belongs to another protocol.
    Garbage,
    /// The message has another protocol version.
    OtherVersion(u8),
    /// The message belongs to another group.
    OtherGroup,
}

impl Envelope {
    pub(crate) fn new(version: u8, group: &str) -> Self {
        let group = xxh3_64(group.as_bytes());
        Self { version, group }
    }

    /// Wraps a packet in an envelope.
    pub(crate) fn seal(self, packet: &[u8]) -> Vec<u8> {
        let mut message = [&[0; ENVELOPE_LEN], packet].concat();
        self.seal_in_place(&mut message);
        message
    }

    /// Writes the envelope into the [`ENVELOPE_LEN`] bytes that precede a packet.
    pub(crate) fn seal_in_place(self, message: &mut [u8]) {
        let (header, packet) = message.split_at_mut(ENVELOPE_LEN);
        header[0] = self.version;
        header[1..9].copy_from_slice(&self.group.to_be_bytes());
        header[9..].copy_from_slice(&checksum(self.group, packet).to_be_bytes());
    }

    /// Validates the envelope and returns the packet.
    ///
    /// # Errors
    ///
    /// Returns [`OpenError`] if the message is corrupt, or has another version or group.
    pub(crate) fn open(self, message: &[u8]) -> Result<&[u8], OpenError> {
        let (header, packet) = message
            .split_first_chunk::<ENVELOPE_LEN>()
            .ok_or(OpenError::Garbage)?;
        let [version, group @ .., c0, c1, c2, c3] = *header;
        if version != self.version {
            return Err(OpenError::OtherVersion(version));
        }
        let group = u64::from_be_bytes(group);
        // Verify the checksum first, so that a corrupt hash is not reported as another
        // group.
        if checksum(group, packet) != u32::from_be_bytes([c0, c1, c2, c3]) {
            return Err(OpenError::Garbage);
        }
        if group != self.group {
            return Err(OpenError::OtherGroup);
        }
        Ok(packet)
    }
}

#[expect(
    clippy::cast_possible_truncation,
    reason = "the checksum is the low half of the hash"
)]
fn checksum(group: u64, packet: &[u8]) -> u32 {
    xxh3_64_with_seed(packet, group) as u32
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn sealed_packet_round_trips(name: String, packet: Vec<u8>) {
            let envelope = Envelope::new(1, &name);
            let message = envelope.seal(&packet);
            prop_assert_eq!(message.len(), ENVELOPE_LEN + packet.len());
            prop_assert_eq!(envelope.open(&message), Ok(&packet[..]));
        }

        #[test]
        fn flipped_bit_is_detected(packet: Vec<u8>, bit: prop::sample::Index) {
            let envelope = Envelope::new(1, "ours");
            let mut message = envelope.seal(&packet);
            let bit = bit.index(message.len() * 8);
            message[bit / 8] ^= 1 << (bit % 8);
            prop_assert!(envelope.open(&message).is_err());
        }

        #[test]
        fn garbage_is_rejected(garbage: Vec<u8>) {
            prop_assert!(Envelope::new(1, "ours").open(&garbage).is_err());
        }
    }

    #[test]
    fn error_identifies_the_mismatch() {
        let ours = Envelope::new(1, "ours");
        let theirs = Envelope::new(1, "theirs");
        let mut message = theirs.seal(b"packet");
        assert_eq!(ours.open(&message), Err(OpenError::OtherGroup));
        message[ENVELOPE_LEN] ^= 1;
        assert_eq!(ours.open(&message), Err(OpenError::Garbage));
        let truncated = &message[..ENVELOPE_LEN - 1];
        assert_eq!(ours.open(truncated), Err(OpenError::Garbage));
        message[0] = 9;
        assert_eq!(ours.open(&message), Err(OpenError::OtherVersion(9)));
    }
}
