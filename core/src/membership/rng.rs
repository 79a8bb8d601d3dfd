//! Adapts the runtime's entropy to the RNG trait that `foca` requires.

use std::convert::Infallible;

use rand_chacha::rand_core::TryRng;

use crate::runtime::EntropyStream;

/// An entropy stream as a random number generator.
#[derive(Debug)]
pub(super) struct Rng(pub(super) EntropyStream);

impl TryRng for Rng {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        // Either half is equally random.
        Ok((self.0.next_u64() >> 32) as u32)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(self.0.next_u64())
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        for chunk in bytes.chunks_mut(8) {
            let word = self.0.next_u64().to_le_bytes();
            chunk.copy_from_slice(&word[..chunk.len()]);
        }
        Ok(())
    }
}
