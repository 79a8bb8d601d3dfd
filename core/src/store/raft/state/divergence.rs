//! Detecting that a replica has diverged from its leader, and halting it.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::runtime::{StorageError, file_format};
use crate::store::raft::storage::Files;

/// The number of recent hashes that are kept, for a leader's hash that arrives late.
const KEPT: usize = 256;

/// The hash of the state after the entry at `index` was applied.
#[derive(Debug, Clone, Copy)]
struct StateHash {
    index: u64,
    hash: u64,
}

/// The recent state hashes of a node.
#[derive(Debug, Default)]
pub(crate) struct StateHashes {
    recent: VecDeque<StateHash>,
    /// A hash of the leader at an index that this node has not applied yet.
    expected: Option<StateHash>,
}

impl StateHashes {
    /// Returns the last applied index and its hash, in the form that is sent to followers.
    pub(crate) fn latest(&self) -> Option<(u64, u64)> {
        self.recent.back().map(|own| (own.index, own.hash))
    }

    /// Records this node's hash. Returns `false` if the leader's differs.
    pub(crate) fn applied(&mut self, index: u64, hash: u64) -> bool {
        if self.recent.len() == KEPT {
            self.recent.pop_front();
        }
        self.recent.push_back(StateHash { index, hash });
        let expected = self.expected.take_if(|expected| expected.index <= index);
        expected.is_none_or(|expected| expected.index != index || expected.hash == hash)
    }

    /// Records the leader's hash. Returns `false` if this node's differs.
    pub(crate) fn compare(&mut self, index: u64, hash: u64) -> bool {
        if self.recent.back().is_none_or(|own| own.index < index) {
            // Replacing it would keep a lagging follower from ever reaching it.
            self.expected.get_or_insert(StateHash { index, hash });
            return true;
        }
        match self.recent.binary_search_by_key(&index, |own| own.index) {
            Ok(position) => self.recent[position].hash == hash,
            Err(_) => true,
        }
    }
}

/// The version of the `halted` file, which holds a [`Halt`].
const HALT_VERSION: u32 = 1;

/// The reason why a node has stopped serving. It does not repair itself, because its data may
/// be the only copy of acknowledged writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum Halt {
    #[error(
        "this node has stopped serving: its state differs from the leader's at entry {index}. {REMEDY}"
    )]
    Diverged { index: u64 },
    #[error(
        "this node has stopped serving: the leader would replace entry {index}, which is committed. {REMEDY}"
    )]
    Overwritten { index: u64 },
    #[error(
        "this node has stopped serving, and its file `halted` with the reason is damaged. {REMEDY}"
    )]
    Unreadable,
}

const REMEDY: &str = "Keep its data directory, which may hold writes that the other nodes lack, \
                      and start it on an empty one";

impl Halt {
    /// Reads the reason why an earlier run has stopped serving.
    pub(crate) async fn read(files: &Files) -> Result<Option<Self>, StorageError> {
        let bytes = files.read(&files.name("halted")?).await?;
        Ok(
            bytes
                .map(|bytes| file_format::decode(HALT_VERSION, &bytes).unwrap_or(Self::Unreadable)),
        )
    }

    /// Returns the contents of the file.
    pub(crate) fn encode(self) -> Vec<u8> {
        file_format::encode(HALT_VERSION, &self)
    }

    pub(crate) async fn write(self, files: &Files) -> Result<(), StorageError> {
        files.write(&files.name("halted")?, &self.encode()).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mismatch_is_found_whether_the_follower_is_ahead_or_behind() {
        let mut hashes = StateHashes::default();
        assert!(hashes.applied(1, 10) && hashes.applied(2, 20));
        assert!(hashes.compare(1, 10) && !hashes.compare(1, 11));
        assert!(hashes.compare(4, 41) && hashes.compare(5, 50));
        assert!(hashes.applied(3, 30));
        assert!(!hashes.applied(4, 40));
        // A snapshot skips the expected index.
        assert!(hashes.compare(6, 60) && hashes.applied(9, 90));
    }
}
