//! Randomness from the operating system.

use crate::runtime::EntropyStream;
use crate::sync::Mutex;

/// A source of distinct streams, seeded once from the operating system.
pub(super) struct Root(Mutex<EntropyStream>);

impl Root {
    pub(super) fn draw() -> Result<Self, getrandom::Error> {
        let mut seed = [0; 32];
        getrandom::fill(&mut seed)?;
        Ok(Self(Mutex::new(EntropyStream::from_seed(seed))))
    }

    pub(super) fn stream(&self) -> EntropyStream {
        let mut root = self.0.lock();
        let mut seed = [0; 32];
        for chunk in seed.chunks_exact_mut(8) {
            chunk.copy_from_slice(&root.next_u64().to_le_bytes());
        }
        EntropyStream::from_seed(seed)
    }
}
