//! A combined digest of many runs.

use std::fmt;

use xxhash_rust::xxh3::Xxh3;

use crate::trace::Digest;

/// A digest over the trace digests and outcomes of a sweep's runs, which are added in
/// scenario order and then seed order.
#[derive(Clone)]
pub struct SweepDigest(Xxh3);

impl SweepDigest {
    /// Creates the digest of no runs.
    #[must_use]
    pub fn new() -> Self {
        Self(Xxh3::new())
    }

    /// Adds the next run: the index of its scenario, its seed, the digest of its trace, and
    /// the [key](crate::Outcome::key) of its outcome.
    pub fn add(&mut self, scenario: usize, seed: u64, digest: Digest, outcome: &str) {
        self.0.update(&(scenario as u64).to_le_bytes());
        self.0.update(&seed.to_le_bytes());
        self.0.update(&digest.0.to_le_bytes());
        self.0.update(outcome.as_bytes());
    }

    /// Returns the digest of all runs added so far.
    #[must_use]
    pub fn digest(&self) -> Digest {
        Digest(self.0.digest128())
    }
}

impl Default for SweepDigest {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for SweepDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SweepDigest").field(&self.digest()).finish()
    }
}
