//! Pseudorandom decisions computed as keyed hashes of logical coordinates.
//!
//! Every decision about a message or a write is a hash of the seed, the kind of decision,
//! the link or file, and an ordinal. There is no shared random stream, so removing one
//! fault does not change the others.

use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The key of a pseudorandom decision. Add coordinates, then sample a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Key(u64);

impl Key {
    /// Creates the root key for a seed and a kind of decision.
    #[must_use]
    pub fn new(seed: u64, decision: &str) -> Self {
        Self(xxh3_64_with_seed(decision.as_bytes(), seed))
    }

    /// Adds a numeric coordinate.
    #[must_use]
    pub const fn with(self, coordinate: u64) -> Self {
        // The splitmix64 finalizer: every input bit affects every output bit.
        let mut mixed = self.0 ^ coordinate.wrapping_add(0x9e37_79b9_7f4a_7c15);
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        Self(mixed ^ (mixed >> 31))
    }

    /// Adds a textual coordinate.
    #[must_use]
    pub fn with_text(self, coordinate: &str) -> Self {
        Self(xxh3_64_with_seed(coordinate.as_bytes(), self.0))
    }

    /// Returns 64 pseudorandom bits.
    #[must_use]
    pub const fn bits(self) -> u64 {
        self.0
    }

    /// Returns a pseudorandom number in `[0, 1)`.
    #[must_use]
    pub fn unit(self) -> f64 {
        (self.0 >> 11) as f64 / (1_u64 << 53) as f64
    }

    /// Returns a pseudorandom number in `0..bound`, or 0 if `bound` is 0.
    #[must_use]
    pub const fn below(self, bound: u64) -> u64 {
        ((self.0 as u128 * bound as u128) >> 64) as u64
    }

    /// Returns `true` with the given probability.
    #[must_use]
    pub fn chance(self, probability: f64) -> bool {
        self.unit() < probability
    }
}
