//! Snapshot files: each is written and synced before older ones are removed.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::consensus::Meta;
use super::snapshot_progress::{SavedSnapshots, SnapshotProgress};
use crate::runtime::{AnyRuntime, FileName, Storage, StorageError};

/// A snapshot could not be read or written.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum SnapshotFileError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// Synced data was lost.
    #[error(
        "the snapshot {file} is damaged: restore it, or remove all files of the store at this \
         node, which then gets a snapshot from the others"
    )]
    Damaged {
        /// The file.
        file: FileName,
    },
}

/// A snapshot with openraft's metadata.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Saved {
    pub(super) meta: Meta,
    #[serde(with = "whole")]
    pub(super) state: Vec<u8>,
}

/// Serializes a byte vector in bulk, in the same format as a sequence of bytes.
mod whole {
    use std::fmt;

    use serde::de::{Error, Visitor};
    use serde::{Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(bytes)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Vec<u8>, D::Error> {
        struct Bytes;

        impl Visitor<'_> for Bytes {
            type Value = Vec<u8>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes")
            }

            fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
                Ok(bytes.to_vec())
            }
        }

        deserializer.deserialize_bytes(Bytes)
    }
}

/// The snapshot files of one node.
#[derive(Clone)]
pub(super) struct SnapshotFiles<S = AnyRuntime> {
    storage: S,
    prefix: String,
    progress: SnapshotProgress,
}

impl<S: Storage> SnapshotFiles<S> {
    pub(super) fn new(storage: S, prefix: String) -> Self {
        Self {
            storage,
            prefix,
            progress: SnapshotProgress::default(),
        }
    }

    /// Returns a handle that tracks the last entry covered by a saved snapshot.
    pub(super) fn progress(&self) -> SavedSnapshots {
        self.progress.subscribe()
    }

    /// Loads the newest snapshot, if any, and saves it again: data that an earlier run
    /// failed to sync may be readable but not durable.
    pub(super) async fn open(&self) -> Result<Option<Saved>, SnapshotFileError> {
        let found = self.load().await?;
        if let Some(found) = &found {
            self.save(found).await?;
        }
        Ok(found)
    }

    /// Loads the newest snapshot, if any.
    pub(super) async fn load(&self) -> Result<Option<Saved>, SnapshotFileError> {
        let Some(file) = self.storage.list(&self.prefix).await?.pop() else {
            return Ok(None);
        };
        let bytes = self.storage.read(&file).await?;
        decode(&bytes)
            .map(Some)
            .ok_or(SnapshotFileError::Damaged { file })
    }

    /// Makes a snapshot durable, then removes older ones.
    pub(super) async fn save(&self, saved: &Saved) -> Result<(), SnapshotFileError> {
        let index = saved.meta.last_log_id.map_or(0, |log_id| log_id.index);
        // Zero-padded, so that the newest file sorts last.
        let file = FileName::new(format!("{}{index:020}", self.prefix))?;
        self.storage.replace(&file, &encode(saved)).await?;
        self.storage.sync(&file).await?;
        if let Some(last) = saved.meta.last_log_id {
            self.progress.advance(last);
        }
        for older in self.storage.list(&self.prefix).await? {
            if older < file {
                self.storage.remove(&older).await?;
            }
        }
        Ok(())
    }
}

fn encode(saved: &Saved) -> Vec<u8> {
    let content = postcard::to_allocvec(saved).expect("encoding a snapshot cannot fail");
    let mut bytes = xxh3_64(&content).to_le_bytes().to_vec();
    bytes.extend(content);
    bytes
}

fn decode(bytes: &[u8]) -> Option<Saved> {
    let (checksum, content) = bytes.split_first_chunk::<8>()?;
    (xxh3_64(content) == u64::from_le_bytes(*checksum))
        .then(|| postcard::from_bytes(content).ok())
        .flatten()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Mutex;

    use super::*;
    use crate::runtime::StorageOperation;
    use crate::testing::{read_damaged, run};

    /// A disk whose first sync fails. The affected data is lost in the next crash.
    #[derive(Default)]
    struct Failing {
        seen: Mutex<BTreeMap<FileName, Vec<u8>>>,
        unsynced: Mutex<BTreeMap<FileName, Vec<u8>>>,
        durable: Mutex<BTreeMap<FileName, Vec<u8>>>,
        failed: Mutex<bool>,
    }

    impl Failing {
        fn crash(&self) {
            *self.seen.lock().unwrap() = self.durable.lock().unwrap().clone();
        }
    }

    impl Storage for &Failing {
        async fn read(&self, file: &FileName) -> Result<Vec<u8>, StorageError> {
            let content = self.seen.lock().unwrap().get(file).cloned();
            content.ok_or_else(|| StorageError::NotFound { file: file.clone() })
        }

        async fn append(&self, _file: &FileName, _data: &[u8]) -> Result<(), StorageError> {
            unreachable!("a snapshot is written whole")
        }

        async fn replace(&self, file: &FileName, data: &[u8]) -> Result<(), StorageError> {
            for content in [&self.seen, &self.unsynced] {
                content.lock().unwrap().insert(file.clone(), data.to_vec());
            }
            Ok(())
        }

        async fn sync(&self, file: &FileName) -> Result<(), StorageError> {
            let unsynced = self.unsynced.lock().unwrap().remove(file);
            if !std::mem::replace(&mut *self.failed.lock().unwrap(), true) {
                return Err(StorageError::Io {
                    operation: StorageOperation::Sync,
                    file: file.to_string(),
                    reason: "a bad disk".to_owned(),
                });
            }
            let written = unsynced.map(|data| (file.clone(), data));
            self.durable.lock().unwrap().extend(written);
            Ok(())
        }

        async fn list(&self, _prefix: &str) -> Result<Vec<FileName>, StorageError> {
            Ok(self.seen.lock().unwrap().keys().cloned().collect())
        }

        async fn remove(&self, file: &FileName) -> Result<(), StorageError> {
            self.seen.lock().unwrap().remove(file);
            Ok(())
        }
    }

    #[test]
    fn the_bytes_of_a_state_are_written_as_a_list_of_them() {
        let saved = Saved {
            state: (0..=255).collect(),
            ..Saved::default()
        };
        let listed = postcard::to_allocvec(&(&saved.meta, &saved.state)).unwrap();
        assert_eq!(postcard::to_allocvec(&saved).unwrap(), listed);
        assert_eq!(decode(&encode(&saved)), Some(saved));
    }

    #[test]
    fn a_damaged_snapshot_is_refused_or_read_without_a_panic() {
        let saved = Saved {
            state: vec![7; 40],
            ..Saved::default()
        };
        let valid = encode(&saved);
        read_damaged(std::slice::from_ref(&valid), |bytes| drop(decode(bytes)));
        read_damaged(&[valid[8..].to_vec()], |content| {
            let checksum = xxh3_64(content).to_le_bytes();
            drop(decode(&[&checksum, content].concat()));
        });
    }

    #[test]
    fn a_snapshot_that_is_started_from_survives_a_crash_though_its_sync_had_failed() {
        run(0, async |_node| {
            let disk = Failing::default();
            let saved = Saved {
                state: vec![1, 2, 3],
                ..Saved::default()
            };
            let files = || SnapshotFiles::new(&disk, "snapshot-".to_owned());
            files().save(&saved).await.unwrap_err();
            assert_eq!(files().open().await.unwrap().as_ref(), Some(&saved));
            disk.crash();
            assert_eq!(files().open().await.unwrap(), Some(saved));
        });
    }
}
