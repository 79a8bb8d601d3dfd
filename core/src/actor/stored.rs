//! A state that has yet to be decoded.

use std::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::ActorResult;
use crate::cluster::encoding::Encoded;

/// A stored state of another [version](super::ClusterActor::STATE_VERSION), for
/// [`migrate_state`](super::ClusterActor::migrate_state).
#[derive(Clone, Copy)]
pub struct StoredState<'a> {
    pub(super) version: u32,
    pub(super) encoded: Encoded<&'a [u8]>,
}

impl StoredState<'_> {
    /// Returns the [`STATE_VERSION`](super::ClusterActor::STATE_VERSION) of the release that stored it.
    #[must_use]
    pub const fn version(&self) -> u32 {
        self.version
    }

    /// Decodes the state as the type that it had in that release.
    ///
    /// # Errors
    ///
    /// Fails if the state is not a `T`, or has a field that `T` lacks.
    pub fn decode<T: Serialize + DeserializeOwned>(&self) -> ActorResult<T> {
        let (state, _) = self.encoded.load().map_err(|problem| problem.to_string())?;
        Ok(state)
    }
}

impl fmt::Debug for StoredState<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoredState")
            .field("version", &self.version())
            .finish_non_exhaustive()
    }
}
