//! Snapshot encoding: postcard in a versioned envelope with a checksum.
//!
//! | bytes | meaning |
//! |---|---|
//! | 8 | magic |
//! | 4 | version of the layout |
//! | 8 | length of the state |
//! | 8 | xxh3-64 of the state |
//! | | the state |
//!
//! Numbers are little-endian.

use xxhash_rust::xxh3::xxh3_64;

use super::apply::Machine;

const MAGIC: [u8; 8] = *b"sfstore\n";
const VERSION: u32 = 1;
const HEADER_LEN: usize = 28;

/// A snapshot could not be decoded. The current state is unchanged; retrying with the same
/// bytes fails again.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SnapshotError {
    /// The bytes are not a snapshot.
    #[error("the bytes are not a snapshot of a store")]
    Foreign,
    /// The snapshot was written by a later release.
    #[error(
        "the snapshot has format {found}, but this release reads {VERSION}: use the release that \
         wrote it"
    )]
    Version {
        /// The format version.
        found: u32,
    },
    /// The snapshot is truncated or has trailing bytes.
    #[error("the snapshot is damaged: it has {len} bytes of state instead of {expected}")]
    Length {
        /// The actual length, in bytes.
        len: usize,
        /// The length in the header, in bytes.
        expected: u64,
    },
    /// The checksum does not match.
    #[error("the snapshot is damaged: checksum mismatch")]
    Checksum,
    /// The checksum matches, but the state cannot be decoded.
    #[error("the state in the snapshot cannot be read: {reason}")]
    Malformed {
        /// The error of the decoder.
        reason: String,
    },
}

pub(super) fn encode(machine: &Machine) -> Vec<u8> {
    let state = postcard::to_vec(machine).expect("encoding the state cannot fail");
    let mut bytes = Vec::with_capacity(HEADER_LEN + state.len());
    bytes.extend(MAGIC);
    bytes.extend(VERSION.to_le_bytes());
    bytes.extend((state.len() as u64).to_le_bytes());
    bytes.extend(xxh3_64(&state).to_le_bytes());
    bytes.extend(state);
    bytes
}

pub(super) fn decode(bytes: &[u8]) -> Result<Machine, SnapshotError> {
    let (header, state) = bytes
        .split_first_chunk::<HEADER_LEN>()
        .ok_or(SnapshotError::Foreign)?;
    let (magic, rest) = header.split_at(8);
    if magic != MAGIC {
        return Err(SnapshotError::Foreign);
    }
    let [v0, v1, v2, v3, numbers @ ..] = rest else {
        return Err(SnapshotError::Foreign);
    };
    let found = u32::from_le_bytes([*v0, *v1, *v2, *v3]);
    if found != VERSION {
        return Err(SnapshotError::Version { found });
    }
    let (expected, checksum) = numbers.split_at(8);
    let expected = number(expected);
    let checksum = number(checksum);
    let len = state.len();
    if len as u64 != expected {
        return Err(SnapshotError::Length { len, expected });
    }
    if xxh3_64(state) != checksum {
        return Err(SnapshotError::Checksum);
    }
    postcard::from_bytes(state).map_err(|error| SnapshotError::Malformed {
        reason: error.to_string(),
    })
}

fn number(bytes: &[u8]) -> u64 {
    let folded = bytes.iter().rev();
    folded.fold(0, |number, byte| (number << 8) | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::limits::Limits;
    use crate::store::machine::Command;
    use crate::store::{Operation, Transaction};
    use crate::testing::read_damaged;

    #[test]
    fn damaged_snapshot_causes_no_panic() {
        let mut machine = Machine::new(Limits::default());
        for key in ["a", "b", "a"] {
            let put = Transaction::of([Operation::put(key, "value")]);
            machine.apply(Command::Transact(put).into());
        }
        let valid = machine.snapshot();
        read_damaged(std::slice::from_ref(&valid), |bytes| {
            drop(Machine::from_snapshot(bytes));
        });
        // Corrupt states with a valid header.
        read_damaged(&[valid[HEADER_LEN..].to_vec()], |state| {
            let mut bytes = valid[..12].to_vec();
            bytes.extend((state.len() as u64).to_le_bytes());
            bytes.extend(xxh3_64(state).to_le_bytes());
            bytes.extend(state);
            drop(Machine::from_snapshot(&bytes));
        });
    }
}
