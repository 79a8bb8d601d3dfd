//! Key hashing.

use std::hash::Hasher as _;

use foldhash::SharedSeed;
use foldhash::quality::FoldHasher;

use crate::runtime::Entropy;

/// A key hasher with a per-backend seed, so that an attacker cannot precompute colliding
/// names. The same seed yields the same hashes on every 64-bit machine, which keeps
/// partitions identical in replays; `ahash` does not guarantee that. A timing attack on
/// lookups may still find collisions.
#[derive(Clone)]
pub(crate) struct KeyHash {
    first: u64,
    rest: SharedSeed,
}

impl KeyHash {
    /// Creates a hasher seeded from the entropy stream `label`.
    pub(crate) fn new<E: Entropy>(entropy: &E, label: &str) -> Self {
        let mut stream = entropy.stream(label);
        Self {
            first: stream.next_u64(),
            rest: SharedSeed::from_u64(stream.next_u64()),
        }
    }

    /// Returns the hash of a key.
    #[inline(always)]
    pub(crate) fn of(&self, scope: &str, name: &str) -> u64 {
        let mut hasher = FoldHasher::with_seed(self.first, &self.rest);
        hasher.write(scope.as_bytes());
        // The length separates scope and name, so that shifting their boundary changes the
        // hash.
        hasher.write_u64(scope.len() as u64);
        hasher.write(name.as_bytes());
        hasher.finish()
    }
}
