//! Randomness as labelled streams.

use std::fmt;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

/// A source of independent random streams.
pub trait Entropy {
    /// Returns the stream with the given label.
    ///
    /// In simulation, a stream is a function of the seed, node, incarnation and label, so
    /// creating one stream does not affect any other. In production, every call returns a
    /// fresh stream.
    fn stream(&self, label: &str) -> EntropyStream;
}

/// A stream of random numbers. Suitable for jitter, sampling and identifiers, but not for
/// cryptographic keys.
pub struct EntropyStream(ChaCha8Rng);

impl EntropyStream {
    /// Creates a stream from `seed`. A seed produces the same numbers on every platform and
    /// in every version of this crate.
    #[must_use]
    pub fn from_seed(seed: [u8; 32]) -> Self {
        Self(ChaCha8Rng::from_seed(seed))
    }

    /// Returns the next 64 random bits.
    pub fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Returns a number in `[0, bound)`, or 0 if `bound` is 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        // The high half of a widening product; the bias is below 2^-64 * bound.
        let wide = u128::from(self.next_u64()) * u128::from(bound);
        (wide >> 64) as u64
    }

    /// Returns a number in `[0, 1)`.
    pub fn unit(&mut self) -> f64 {
        (self.next_u64() >> 11) as f64 / (1_u64 << 53) as f64
    }

    /// Returns `true` with the given probability.
    pub fn chance(&mut self, probability: f64) -> bool {
        self.unit() < probability
    }

    /// Shuffles `items` in place.
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            let chosen = self.below(last as u64 + 1) as usize;
            items.swap(last, chosen);
        }
    }
}

impl fmt::Debug for EntropyStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EntropyStream").finish_non_exhaustive()
    }
}
